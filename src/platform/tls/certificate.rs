//! The certificate of this process, for clients of the API or for other nodes. It can change: files are read again, and the cluster's own
//! authority signs a new certificate for the API every day. Existing connections keep the old one.

use std::path::{Path, PathBuf};
use std::sync::{Arc, RwLock};
use std::time::{Duration, SystemTime};

use anyhow::{Context, Result};
use rustls_pki_types::pem::PemObject;
use rustls_pki_types::{CertificateDer, PrivateKeyDer};
use tokio::time::sleep;
use tokio_rustls::TlsAcceptor;
use tokio_rustls::rustls::client::ResolvesClientCert;
use tokio_rustls::rustls::server::{ClientHello, ResolvesServerCert};
use tokio_rustls::rustls::sign::CertifiedKey;
use tokio_rustls::rustls::{ServerConfig, SignatureScheme};

use x509_cert::der::Decode as _;

use crate::os::files;
use crate::os::lock::RwLocked;
use crate::tls::authority::{Authority, Certified};
use chrono_flow_model::UnixMs;

use super::provider;

/// How often to check the files. Certificate and key can't change at the same moment. If they don't match, they count only if they are the
/// same at the next check.
const LOOK_EVERY: Duration = Duration::from_secs(2);
const SIGN_EVERY: Duration = Duration::from_secs(86_400);

/// The source of a certificate.
pub enum Source {
    /// PEM files: the certificate with its chain, and its key.
    Files { certificate: PathBuf, key: PathBuf },
    /// The cluster's own authority, for an API with these names.
    Authority { authority: Box<Authority>, names: Vec<String> },
}

pub struct ShownCertificate {
    /// The owner of the certificate, for the log.
    whose: &'static str,
    source: Source,
    shown: Arc<Shown>,
    /// The last content of the files.
    read: Pair,
}

/// The content of the files with the certificate and its key.
#[derive(Clone, Default, PartialEq)]
struct Pair {
    certificate: Vec<u8>,
    key: Vec<u8>,
}

/// The current certificate. None if this process has none yet.
#[derive(Debug)]
pub struct Shown(RwLock<Option<Arc<CertifiedKey>>>);

fn end_of(certificate: &x509_cert::Certificate) -> UnixMs {
    UnixMs(i64::try_from(certificate.tbs_certificate().validity().not_after.to_unix_duration().as_millis()).unwrap_or(i64::MAX))
}

/// The first end among the authorities above a certificate: those in its own file, and their issuer in the file `authorities`.
pub fn authority_ends_at(certificate: &Path, authorities: &Path) -> Option<UnixMs> {
    let read = |path| {
        let pem = files::pem(path).unwrap_or_default();
        Vec::from_iter(CertificateDer::pem_slice_iter(&pem).flatten().filter_map(|der| x509_cert::Certificate::from_der(&der).ok()))
    };
    let chain = read(certificate);
    let issuer = chain.last()?.tbs_certificate().issuer();
    // The file may have an authority twice, before and after its renewal.
    let root = read(authorities).iter().filter(|root| root.tbs_certificate().subject() == issuer).map(end_of).max();
    chain[1..].iter().map(end_of).chain(root).min()
}

impl Shown {
    /// A certificate that does not change.
    ///
    /// # Errors
    ///
    /// Certificate and key don't match.
    pub fn fixed(certified: Certified) -> Result<Arc<Shown>> {
        Ok(Arc::new(Shown::new(certified_key(certified)?)))
    }

    pub fn nothing() -> Arc<Shown> {
        Arc::new(Shown(RwLock::new(None)))
    }

    fn new(certified: CertifiedKey) -> Shown {
        Shown(RwLock::new(Some(Arc::new(certified))))
    }

    /// The end of the certificate.
    pub fn ends_at(&self) -> Option<UnixMs> {
        x509_cert::Certificate::from_der(self.get()?.cert.first()?).ok().as_ref().map(end_of)
    }

    pub fn chain(&self) -> Vec<CertificateDer<'static>> {
        self.get().map(|certified| certified.cert.clone()).unwrap_or_default()
    }

    fn get(&self) -> Option<Arc<CertifiedKey>> {
        // Nothing that can panic happens under this lock.
        self.0.read_locked().clone()
    }
}

impl ResolvesServerCert for Shown {
    fn resolve(&self, _: ClientHello<'_>) -> Option<Arc<CertifiedKey>> {
        self.get()
    }
}

impl ResolvesClientCert for Shown {
    fn resolve(&self, _: &[&[u8]], _: &[SignatureScheme]) -> Option<Arc<CertifiedKey>> {
        self.get()
    }

    fn has_certs(&self) -> bool {
        self.get().is_some()
    }
}

impl ShownCertificate {
    /// # Errors
    ///
    /// There is no usable certificate.
    pub fn new(whose: &'static str, source: Source) -> Result<ShownCertificate> {
        let (read, first) = match &source {
            Source::Files { certificate, key } => {
                let pair = Pair::read(certificate, key)?;
                let certified = pair.certified().with_context(|| format!("{} and {}", certificate.display(), key.display()))?;
                (pair, certified)
            }
            Source::Authority { authority, names } => (Pair::default(), sign(authority, names)?),
        };
        Ok(ShownCertificate { whose, source, shown: Arc::new(Shown::new(first)), read })
    }

    pub fn shown(&self) -> Arc<Shown> {
        self.shown.clone()
    }

    /// Accepts TLS connections for HTTP/1.1 and HTTP/2.
    pub fn api_acceptor(&self) -> TlsAcceptor {
        let builder = ServerConfig::builder_with_provider(provider()).with_safe_default_protocol_versions().expect("ring has them");
        let mut config = builder.with_no_client_auth().with_cert_resolver(self.shown.clone());
        config.alpn_protocols = vec![b"h2".to_vec(), b"http/1.1".to_vec()];
        Arc::new(config).into()
    }

    /// Renews the certificate, forever. Invalid files change nothing, and are logged once.
    pub async fn keep_current(mut self) {
        loop {
            match &self.source {
                Source::Authority { authority, names } => {
                    sleep(SIGN_EVERY).await;
                    match sign(authority, names) {
                        Ok(certified) => self.show(certified),
                        Err(error) => log::warn!("{} keeps its certificate: {error:#}", self.whose),
                    }
                }
                Source::Files { certificate, key } => {
                    let (certificate, key) = (certificate.clone(), key.clone());
                    self.look(&certificate, &key).await;
                }
            }
        }
    }

    async fn look(&mut self, certificate: &Path, key: &Path) {
        sleep(LOOK_EVERY).await;
        let pair = Pair::read_again(certificate, key).await;
        if pair == self.read {
            return;
        }
        let mut certified = pair.certified();
        if certified.is_err() {
            sleep(LOOK_EVERY).await;
            if Pair::read_again(certificate, key).await != pair {
                return;
            }
            certified = pair.certified();
        }
        match certified {
            Ok(certified) => {
                self.show(certified);
                log::info!("{} now uses the new certificate in {}", self.whose, certificate.display());
            }
            Err(error) => {
                let files = format!("{} and {}", certificate.display(), key.display());
                log::warn!("{} keeps its old certificate, because the new one is not valid: {files}: {error:#}", self.whose);
            }
        }
        self.read = pair;
    }

    fn show(&self, certified: CertifiedKey) {
        *self.shown.0.write_locked() = Some(Arc::new(certified));
    }
}

impl Pair {
    fn read(certificate: &Path, key: &Path) -> Result<Pair> {
        let read = |file: &Path| files::pem(file).with_context(|| format!("can't read {}", file.display()));
        Ok(Pair { certificate: read(certificate)?, key: read(key)? })
    }

    /// Reads the files. A file that can't be read counts as empty.
    async fn read_again(certificate: &Path, key: &Path) -> Pair {
        let read = |file: PathBuf| tokio::task::spawn_blocking(move || files::pem(&file).unwrap_or_default());
        Pair { certificate: read(certificate.into()).await.unwrap_or_default(), key: read(key.into()).await.unwrap_or_default() }
    }

    fn certified(&self) -> Result<CertifiedKey> {
        anyhow::ensure!(!self.certificate.is_empty() && !self.key.is_empty(), "a file is empty, or can't be read");
        let chain: Vec<_> = CertificateDer::pem_slice_iter(&self.certificate).collect::<Result<_, _>>().context("the certificate")?;
        anyhow::ensure!(!chain.is_empty(), "the certificate is not valid; allowed: PEM with BEGIN CERTIFICATE");
        let is_encrypted = ["BEGIN ENCRYPTED", "4,ENCRYPTED"].iter().any(|mark| String::from_utf8_lossy(&self.key).contains(mark));
        let key = match PrivateKeyDer::from_pem_slice(&self.key) {
            Ok(key) => key,
            Err(_) if is_encrypted => anyhow::bail!("the key is encrypted. Remove its passphrase: openssl pkey -in FILE -out NEW"),
            Err(_) => anyhow::bail!("the key is not valid; allowed: PEM with BEGIN PRIVATE KEY"),
        };
        CertifiedKey::from_der(chain, key, &provider()).context("the key does not belong to the certificate, or is of an unknown kind")
    }
}

fn sign(authority: &Authority, names: &[String]) -> Result<CertifiedKey> {
    certified_key(authority.server(names, SystemTime::now())?)
}

fn certified_key(Certified { chain, key }: Certified) -> Result<CertifiedKey> {
    CertifiedKey::from_der(chain, key, &provider()).context("the certificate")
}
