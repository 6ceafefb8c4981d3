//! The meaning of `sslmode` and the other TLS parameters. It is that of libpq, with two stricter rules: `sslmode=require` without
//! `sslrootcert` checks authority and host name, and `--database-ca-file` always asks for TLS.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use anyhow::{Context, Result, anyhow, bail};
use rustls_pki_types::pem::PemObject;
use rustls_pki_types::{CertificateDer, PrivateKeyDer};
use tokio_rustls::rustls::sign::{CertifiedKey, SingleCertAndKey};
use tokio_rustls::rustls::{self, CertificateError, ClientConfig};
use x509_cert::Certificate;
use x509_cert::der::{Decode, Encode};

use super::url::Url;
use chrono_flow_platform::os::files;
use chrono_flow_platform::tls::trust::{self, Check, Trust};

/// Whether connections over TCP use TLS.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Encryption {
    Never,
    /// If the login in plain text fails.
    Second,
    /// Unless the login with TLS fails.
    First,
    Always,
}

/// The TLS settings. No file is read yet.
pub(super) struct Tls {
    pub(super) encryption: Encryption,
    /// The handshake begins without asking the server first.
    pub(super) is_direct: bool,
    check: Check,
    /// The trusted certificates and the name of their setting. None for those of the system.
    authorities: Option<(PathBuf, &'static str)>,
    /// The files with the certificate and the key of the client.
    identity: Option<(PathBuf, PathBuf)>,
    sends_name: bool,
}

impl Tls {
    /// The error continues the sentence "the database URL …".
    pub(super) fn of(url: &Url, ca_file: Option<&Path>, warnings: &mut Vec<String>) -> Result<Tls, String> {
        let root = url.get("sslrootcert");
        let mode = url.get("sslmode").unwrap_or(if root == Some("system") { "verify-full" } else { "prefer" });
        let (encryption, check) = meaning(mode, root, ca_file.is_some())?;
        let is_direct = url.get("sslnegotiation") == Some("direct");
        let unused = ["sslrootcert", "sslcert", "sslkey"].into_iter().filter(|name| mode == "disable" && url.get(name).is_some());
        for name in unused.chain((is_direct && encryption != Encryption::Always).then_some("sslnegotiation=direct")) {
            warnings.push(format!("`{name}` in the database URL has no effect with sslmode={mode}. Use sslmode=verify-full, or remove it"));
        }
        let identity = match (url.get("sslcert"), url.get("sslkey")) {
            _ if mode == "disable" || url.get("sslcertmode").is_some_and(|mode| mode.eq_ignore_ascii_case("disable")) => None,
            (None, Some(_)) => return Err("has `sslkey` without `sslcert`. Add sslcert=FILE with the certificate of this key".into()),
            (certificate, key) => certificate.map(|certificate| (certificate.into(), key.unwrap_or(certificate).into())),
        };
        let root = root.filter(|root| *root != "system").map(|root| (root.into(), "`sslrootcert` in the database URL"));
        Ok(Tls {
            encryption,
            is_direct: is_direct && encryption == Encryption::Always,
            check,
            authorities: root.or(ca_file.map(|file| (file.into(), "--database-ca-file"))),
            identity,
            sends_name: url.get("sslsni") != Some("0"),
        })
    }

    /// Reads the trusted certificates, and checks the files of the client.
    pub(super) fn load(&self) -> Result<ClientConfig> {
        let trust = match &self.authorities {
            _ if self.check == Check::Nothing => Trust::default(),
            Some((file, setting)) => Trust::file(file).map_err(|error| anyhow!("{error:#}. Check {setting}"))?,
            None => Trust::system()?,
        };
        let mut config = trust.client(self.check);
        config.enable_sni = self.sends_name;
        // Only a direct handshake needs it, and some proxies refuse protocols that they don't know.
        config.alpn_protocols.extend(self.is_direct.then(|| b"postgresql".to_vec()));
        self.with_identity(config)
    }

    /// Adds the certificate of the client. Each login reads it again, because it may have been renewed.
    pub(super) fn with_identity(&self, mut config: ClientConfig) -> Result<ClientConfig> {
        if let Some((certificate, key)) = &self.identity {
            config.client_auth_cert_resolver = Arc::new(SingleCertAndKey::from(identity(certificate, key)?));
        }
        Ok(config)
    }

    /// Says why a handshake has failed, and what to set.
    pub(super) fn explain(&self, error: &rustls::Error) -> String {
        let advice = match &self.authorities {
            Some((file, setting)) => format!("add it to {}, the file of {setting}", file.display()),
            None => "get it as a PEM file from the operator of the database, and add sslrootcert=FILE to the URL, or set \
                     --database-ca-file FILE. Unlike in psql, sslmode=require checks the certificate"
                .into(),
        };
        let is_name = matches!(error, rustls::Error::InvalidCertificate(CertificateError::NotValidForNameContext { .. }));
        let otherwise = if is_name { ", or check only the authority: sslmode=verify-ca, with its certificate in sslrootcert" } else { "" };
        format!("the TLS handshake has failed: {}{otherwise}", trust::explain(error, &advice))
    }
}

fn meaning(mode: &str, root: Option<&str>, has_ca_file: bool) -> Result<(Encryption, Check), String> {
    let optional = if root.is_some() { Check::Authority } else { Check::Nothing };
    let refuse = |why: &str| Err(why.to_owned());
    match (mode, root, has_ca_file) {
        (_, Some(_), true) => refuse("has `sslrootcert`, and --database-ca-file is set too. Remove one of them"),
        ("disable", _, true) => refuse("has sslmode=disable, which contradicts --database-ca-file. Remove one of them"),
        ("verify-full", ..) => Ok((Encryption::Always, Check::Name)),
        (_, Some("system"), _) => refuse("needs sslmode=verify-full for sslrootcert=system: anybody can get a public certificate"),
        ("verify-ca", None, false) => refuse("has sslmode=verify-ca, but no authority. Add sslrootcert=FILE, or use sslmode=verify-full"),
        ("verify-ca", ..) | ("require", Some(_), _) => Ok((Encryption::Always, Check::Authority)),
        ("require", ..) | (_, _, true) => Ok((Encryption::Always, Check::Name)),
        ("prefer", ..) => Ok((Encryption::First, optional)),
        ("allow", ..) => Ok((Encryption::Second, optional)),
        _ => Ok((Encryption::Never, Check::Nothing)),
    }
}

fn identity(certificate: &Path, key: &Path) -> Result<CertifiedKey> {
    let (certificate_is, key_is) = (format!("{} (`sslcert`)", certificate.display()), format!("{} (`sslkey`)", key.display()));
    let pem = files::pem(certificate).with_context(|| format!("can't read {certificate_is}"))?;
    let chain: Vec<CertificateDer<'static>> = CertificateDer::pem_slice_iter(&pem).filter_map(Result::ok).collect();
    let Some(own) = chain.first().and_then(|der| Certificate::from_der(der).ok()) else {
        bail!("{certificate_is} contains no valid certificate; allowed: PEM with BEGIN CERTIFICATE");
    };
    let pem = files::pem(key).with_context(|| format!("can't read {key_is}"))?;
    if String::from_utf8_lossy(&pem).contains("ENCRYPTED") {
        bail!("the key in {key_is} is encrypted. Decrypt it with `openssl pkey -in KEY -out NEW_KEY`");
    }
    let der = PrivateKeyDer::from_pem_slice(&pem).map_err(|_| anyhow!("{key_is} contains no private key in PEM. Set sslkey=FILE"))?;
    let unusable = |_| anyhow!("the key in {key_is} is not usable; allowed: RSA with 2048 to 4096 bits, P-256, P-384 and Ed25519");
    let signer = chrono_flow_platform::tls::provider().key_provider.load_private_key(der).map_err(unusable)?;
    // rustls has this check too, but refuses certificates of version 1 in it.
    let public_key = own.tbs_certificate().subject_public_key_info().to_der().ok();
    if signer.public_key().is_some_and(|ours| Some(ours.to_vec()) != public_key) {
        bail!("the key in {key_is} does not belong to the certificate in {certificate_is}");
    }
    Ok(CertifiedKey::new(chain, signer))
}
