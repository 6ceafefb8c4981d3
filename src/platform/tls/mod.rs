//! TLS with rustls and ring. `trust` has the certificates that clients trust, and `verifier` checks servers against them, with `path` and
//! `fields`. `crypto` has the algorithms.
//! [`certificate`] has the certificate of this process, and `authority` the cluster's own certificate authorities.

pub mod authority;
pub mod certificate;
mod crypto;
mod fields;
mod path;
pub mod trust;
mod verifier;

use std::path::Path;

use anyhow::Result;
use rustls_pki_types::CertificateDer;
use tokio_rustls::rustls::{ClientConfig, RootCertStore};

pub use crypto::provider;
use trust::{Check, Trust};

/// A client that trusts the certificates in `file` (PEM), and checks the host name.
///
/// # Errors
///
/// The file can't be read, or has no usable certificate.
pub fn trusting_file(file: &Path) -> Result<ClientConfig> {
    Ok(Trust::file(file)?.client(Check::Name))
}

/// A client that trusts the authorities of the system, and checks the host name.
///
/// # Errors
///
/// The file in `SSL_CERT_FILE` can't be read, or has no usable certificate.
pub fn trusting_system() -> Result<ClientConfig> {
    Ok(Trust::system()?.client(Check::Name))
}

/// The authorities that the system trusts.
///
/// # Errors
///
/// As for [`trusting_system`].
pub fn system_authorities() -> Result<Vec<CertificateDer<'static>>> {
    Ok(Trust::system()?.certificates)
}

/// The authorities in a file (PEM).
///
/// # Errors
///
/// The file can't be read, or has no usable certificate.
pub fn authorities(file: &Path) -> Result<RootCertStore> {
    Ok(Trust::file(file)?.roots)
}
