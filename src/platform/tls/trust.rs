//! The certificates that clients trust: those in a file, or those of the system. `verifier` checks a server against them.

use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use anyhow::{Context, Result, anyhow, bail};
use rustls_pki_types::CertificateDer;
use rustls_pki_types::pem::PemObject;
use tokio_rustls::rustls::client::WantsClientCert;
use tokio_rustls::rustls::{AlertDescription, CertificateError, ClientConfig, ConfigBuilder, Error, RootCertStore};

use crate::os::files;

pub use super::verifier::Check;
use super::verifier::Verifier;

/// The places where systems keep their trusted authorities: Debian and Alpine, Fedora and RHEL, openSUSE, BSD and macOS.
const SYSTEM_BUNDLES: [&str; 5] = [
    "/etc/ssl/certs/ca-certificates.crt",
    "/etc/pki/tls/certs/ca-bundle.crt",
    "/etc/pki/ca-trust/extracted/pem/tls-ca-bundle.pem",
    "/etc/ssl/ca-bundle.pem",
    "/etc/ssl/cert.pem",
];

/// The object identifiers of algorithms that OpenSSL has, and ring has not.
const UNSUPPORTED: [(&[u8], &str); 6] = [
    (b"\x2b\x81\x04\x00\x23", "a key on the curve P-521"),
    (b"\x2a\x86\x48\xce\x3d\x04\x03\x04", "ECDSA with SHA-512"),
    (b"\x2a\x86\x48\x86\xf7\x0d\x01\x01\x0a", "RSA-PSS with a key only for PSS, or with a salt that is not as long as its hash"),
    (b"\x2a\x86\x48\x86\xf7\x0d\x01\x01\x05", "SHA-1"),
    (b"\x2a\x86\x48\xce\x3d\x04\x01", "SHA-1"),
    (b"\x06\x03\x2b\x65\x71", "Ed448"),
];
const SIGNATURES: &str = "RSA with SHA-256 to SHA-512, P-256 or P-384 with SHA-256 or SHA-384, or Ed25519";

/// The paths in `SSL_CERT_FILE` and `SSL_CERT_DIR`.
#[derive(Clone, PartialEq, Eq, Hash)]
pub struct TrustPaths {
    file: Option<PathBuf>,
    directories: Vec<PathBuf>,
}

impl TrustPaths {
    pub fn of(variable: impl Fn(&str) -> Option<OsString>) -> TrustPaths {
        let variable = |name| variable(name).filter(|value| !value.is_empty());
        let directories = variable("SSL_CERT_DIR").iter().flat_map(std::env::split_paths).collect();
        TrustPaths { file: variable("SSL_CERT_FILE").map(PathBuf::from), directories }
    }
}

/// Trusted certificates. The default has none.
#[derive(Clone, Debug)]
pub struct Trust {
    pub certificates: Vec<CertificateDer<'static>>,
    pub roots: RootCertStore,
}

impl Default for Trust {
    fn default() -> Trust {
        Trust::of(Vec::new())
    }
}

impl Trust {
    /// A bundle may have certificates that can't be read. They are ignored.
    fn of(certificates: Vec<CertificateDer<'static>>) -> Trust {
        let mut roots = RootCertStore::empty();
        roots.add_parsable_certificates(certificates.iter().cloned());
        Trust { certificates, roots }
    }

    /// The certificates in a file (PEM).
    pub fn file(file: &Path) -> Result<Trust> {
        let trust = Trust::of(read(file).with_context(|| format!("can't read the CA file {}", file.display()))?);
        if trust.roots.is_empty() {
            let what = "contains no valid certificate; allowed: PEM with BEGIN CERTIFICATE";
            bail!("the CA file {} {what} ({} are not valid)", file.display(), trust.certificates.len());
        }
        Ok(trust)
    }

    /// The certificates in `SSL_CERT_FILE` or the system's bundle, and those in `SSL_CERT_DIR`. A system without any gets those of
    /// Mozilla. Errors name the variable and not its value, because not everybody who reads a job's output may see its variables.
    pub fn system() -> Result<Trust> {
        Trust::at(&TrustPaths::of(|name| std::env::var_os(name)))
    }

    /// Like [`Trust::system`], with the variables of a job.
    pub(crate) fn at(TrustPaths { file, directories }: &TrustPaths) -> Result<Trust> {
        let mut certificates = match file {
            Some(file) => {
                let found = Trust::of(read(file).map_err(|why| anyhow!("can't read the CA file in `SSL_CERT_FILE`: {why}"))?);
                if found.roots.is_empty() {
                    bail!("the CA file in `SSL_CERT_FILE` has no usable certificate");
                }
                found.certificates
            }
            None => SYSTEM_BUNDLES.iter().find_map(|file| read(Path::new(file)).ok()).unwrap_or_default(),
        };
        // As in OpenSSL, a directory may be missing, and may have other files.
        let entries = directories.iter().filter_map(|directory| directory.read_dir().ok()).flatten().flatten();
        certificates.extend(entries.map(|entry| entry.path()).filter(|file| file.is_file()).filter_map(|file| read(&file).ok()).flatten());
        let mut trust = Trust::of(certificates);
        if trust.roots.is_empty() {
            trust.roots.extend(webpki_roots::TLS_SERVER_ROOTS.iter().cloned());
        }
        Ok(trust)
    }

    /// The certificates in `file`, otherwise those of the system.
    pub fn file_or_system(file: Option<&Path>) -> Result<Trust> {
        file.map_or_else(Trust::system, Trust::file)
    }

    /// The settings of a client that has no certificate of its own.
    pub fn client(self, check: Check) -> ClientConfig {
        self.builder(check).with_no_client_auth()
    }

    /// The settings of a client, before its own certificate is added.
    pub fn builder(self, check: Check) -> ConfigBuilder<ClientConfig, WantsClientCert> {
        let builder = ClientConfig::builder_with_provider(super::crypto::provider()).with_safe_default_protocol_versions();
        let verifier = Arc::new(Verifier::new(self.certificates, self.roots, check));
        builder.expect("ring supports the default versions").dangerous().with_custom_certificate_verifier(verifier)
    }
}

fn read(file: &Path) -> std::io::Result<Vec<CertificateDer<'static>>> {
    let pem = files::pem(file)?;
    let all: Vec<_> = CertificateDer::pem_slice_iter(&pem).filter_map(Result::ok).collect();
    // Such a file can also say that a certificate must not be trusted.
    if all.is_empty() && String::from_utf8_lossy(&pem).contains("BEGIN TRUSTED CERTIFICATE") {
        let advice = "Convert it with `openssl x509 -in FILE -out NEW`";
        return Err(std::io::Error::other(format!("it has OpenSSL's own format, with BEGIN TRUSTED CERTIFICATE. {advice}")));
    }
    Ok(all)
}

/// Names the algorithm in the identifiers of a signature and its key (RFC 5280, section 4.1.1.2).
fn unsupported(identifiers: &[&[u8]]) -> String {
    let has = |oid: &[u8]| identifiers.iter().any(|identifier| identifier.windows(oid.len()).any(|part| part == oid));
    let name = UNSUPPORTED.iter().find(|(oid, _)| has(oid)).map_or("an algorithm", |(_, name)| name);
    format!("a certificate in its chain is signed with {name}, which is not supported. Use {SIGNATURES}")
}

fn of_other(error: &(dyn std::error::Error + 'static)) -> String {
    match error.downcast_ref() {
        Some(webpki::Error::UnsupportedCriticalExtension) => {
            "a certificate in its chain has a critical extension that is not supported, such as `certificatePolicies`".into()
        }
        Some(webpki::Error::NameConstraintViolation | webpki::Error::UnsupportedNameType) => {
            "its authority is limited to other names, or by `dirName`, which is not supported (name constraints)".into()
        }
        Some(other) => format!("its certificate is not valid ({other})"),
        None => error.to_string(),
    }
}

/// Says why a handshake has failed, and what to do. `trust_advice` ends the sentence "To trust this certificate or authority, …".
pub fn explain(error: &Error, trust_advice: &str) -> String {
    match error {
        Error::InvalidCertificate(CertificateError::UnknownIssuer | CertificateError::BadSignature) => {
            let causes = "its certificate is self-signed, or from an unknown authority, or it does not send its intermediate certificate";
            format!("{causes}. To trust this certificate or authority, {trust_advice}")
        }
        Error::InvalidCertificate(CertificateError::NotValidForNameContext { presented, .. }) if presented.is_empty() => {
            "its certificate has no alternative names. Issue one with the host in `subjectAltName`".into()
        }
        Error::InvalidCertificate(CertificateError::NotValidForNameContext { expected, presented }) => {
            format!("its certificate is not for {}, but for: {}. Use one of these names", expected.to_str(), presented.join(", "))
        }
        Error::InvalidCertificate(CertificateError::Expired | CertificateError::ExpiredContext { .. }) => {
            "its certificate has expired. Renew it, or check the clock of this machine".into()
        }
        Error::InvalidCertificate(CertificateError::NotValidYet | CertificateError::NotValidYetContext { .. }) => {
            "its certificate is not valid yet. Check the clock of this machine".into()
        }
        Error::InvalidCertificate(CertificateError::InvalidPurpose) => "its certificate is not for a server (key usage)".into(),
        Error::InvalidCertificate(CertificateError::UnsupportedSignatureAlgorithmContext { signature_algorithm_id, .. }) => {
            unsupported(&[signature_algorithm_id])
        }
        Error::InvalidCertificate(CertificateError::UnsupportedSignatureAlgorithmForPublicKeyContext {
            signature_algorithm_id,
            public_key_algorithm_id,
        }) => unsupported(&[signature_algorithm_id, public_key_algorithm_id]),
        Error::InvalidCertificate(CertificateError::Other(other)) => of_other(&*other.0),
        Error::InvalidMessage(_) => "it does not speak TLS on this port. Check the port, and the scheme of the URL".into(),
        Error::AlertReceived(AlertDescription::CertificateRequired) => "it asks for a certificate of the client".into(),
        Error::PeerIncompatible(_) | Error::AlertReceived(AlertDescription::ProtocolVersion | AlertDescription::HandshakeFailure) => {
            format!(
                "{error}. It must support TLS 1.3, or TLS 1.2 with ECDHE and AES-GCM or ChaCha20. Its key must be RSA, P-256, P-384 or Ed25519, and not P-521"
            )
        }
        _ => error.to_string(),
    }
}
