//! TLS with rustls and ring, and the authorities that clients trust: those in a file, or those of the system. [`certificate`] has the
//! certificate of this process, and `authority` the cluster's own certificate authorities.

pub(crate) mod authority;
pub mod certificate;

use std::path::{Path, PathBuf};
use std::sync::Arc;

use anyhow::{Context, Result, bail};
use rustls_pki_types::CertificateDer;
use rustls_pki_types::pem::PemObject;
use tokio_rustls::rustls::crypto::{CryptoProvider, ring};
use tokio_rustls::rustls::{ClientConfig, RootCertStore};
use ureq::tls::{Certificate, RootCerts};

use crate::os::files;

/// The places where systems keep their trusted authorities: Debian and Alpine, Fedora and RHEL, openSUSE, BSD and macOS.
const SYSTEM_BUNDLES: [&str; 5] = [
    "/etc/ssl/certs/ca-certificates.crt",
    "/etc/pki/tls/certs/ca-bundle.crt",
    "/etc/pki/ca-trust/extracted/pem/tls-ca-bundle.pem",
    "/etc/ssl/ca-bundle.pem",
    "/etc/ssl/cert.pem",
];
/// The variable with the path of the bundle, as in OpenSSL.
const BUNDLE_VARIABLE: &str = "SSL_CERT_FILE";

pub fn provider() -> Arc<CryptoProvider> {
    Arc::new(ring::default_provider())
}

/// A client that trusts the authorities in `file` (PEM), and checks the host name.
///
/// # Errors
///
/// The file can't be read, or has no usable certificate.
pub fn trusting_file(file: &Path) -> Result<ClientConfig> {
    let builder = ClientConfig::builder_with_provider(provider()).with_safe_default_protocol_versions().context("TLS")?;
    Ok(builder.with_root_certificates(authorities(file)?).with_no_client_auth())
}

/// A client that trusts the authorities of the system, and checks the host name.
///
/// # Errors
///
/// The system has no bundle of authorities in the usual places.
pub fn trusting_system() -> Result<ClientConfig> {
    match system_bundle() {
        Some(file) => trusting_file(&file),
        None => {
            let places = SYSTEM_BUNDLES.join(", ");
            bail!("the system has no file with CA certificates (looked for {places} and ${BUNDLE_VARIABLE})")
        }
    }
}

/// The authorities that the system trusts.
///
/// # Errors
///
/// The system has no bundle of authorities in the usual places.
pub fn system_authorities() -> Result<Vec<CertificateDer<'static>>> {
    certificates(&system_bundle().context("can't find the CA certificates of the system")?)
}

/// The authorities that a client of the API trusts: those in `file`, otherwise those of the system, otherwise those of browsers.
///
/// # Errors
///
/// The file can't be read, or has no usable certificate.
pub fn trusted_by_clients(file: Option<&Path>) -> Result<RootCerts> {
    let Some(file) = file.map(Path::to_owned).or_else(system_bundle) else { return Ok(RootCerts::WebPki) };
    authorities(&file)?;
    let certificates: Vec<_> = certificates(&file)?.iter().map(|der| Certificate::from_der(der).to_owned()).collect();
    Ok(RootCerts::new_with_certs(&certificates))
}

fn system_bundle() -> Option<PathBuf> {
    let named = std::env::var_os(BUNDLE_VARIABLE).filter(|file| !file.is_empty()).map(PathBuf::from);
    named.or_else(|| SYSTEM_BUNDLES.map(PathBuf::from).into_iter().find(|file| file.is_file()))
}

/// The readable certificates in a file. A system's bundle may have invalid ones, which are ignored.
fn certificates(file: &Path) -> Result<Vec<CertificateDer<'static>>> {
    let pem = files::pem(file).with_context(|| format!("can't read the CA file {}", file.display()))?;
    Ok(CertificateDer::pem_slice_iter(&pem).filter_map(Result::ok).collect())
}

/// The authorities in a file (PEM).
///
/// # Errors
///
/// The file can't be read, or has no usable certificate.
pub fn authorities(file: &Path) -> Result<RootCertStore> {
    let mut roots = RootCertStore::empty();
    let (_, unusable) = roots.add_parsable_certificates(certificates(file)?);
    if roots.is_empty() {
        let what = "contains no valid certificate; allowed: PEM with BEGIN CERTIFICATE";
        bail!("the CA file {} {what} ({unusable} are not valid)", file.display());
    }
    Ok(roots)
}
