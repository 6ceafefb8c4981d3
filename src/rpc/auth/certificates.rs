//! TLS between nodes: the names in certificates, and the authorities that a node trusts.

use std::sync::Arc;

use anyhow::{Context, Result};
use rustls_pki_types::{CertificateDer, ServerName, UnixTime};
use tokio::sync::watch;
use tokio_rustls::rustls::client::Resumption;
use tokio_rustls::rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use tokio_rustls::rustls::server::WebPkiClientVerifier;
use tokio_rustls::rustls::server::danger::ClientCertVerifier;
use tokio_rustls::rustls::version::TLS13;
use tokio_rustls::rustls::{
    ClientConfig, CommonState, DigitallySignedStruct, Error as TlsError, RootCertStore, ServerConfig, SignatureScheme,
};
use tokio_rustls::{TlsAcceptor, TlsConnector};

use crate::link::Connection;
use chrono_flow_model::WorkerId;
use chrono_flow_platform::tls::authority::{Authority, Certified, NodeKey, anchor_of_nodes};
use chrono_flow_platform::tls::certificate::Shown;
use chrono_flow_platform::tls::provider;

use super::ended::Ended;
use super::handshake::{self, HandshakeError, Hello, Name, Service};
use super::secret::ClusterSecret;

const CONTROLLER: &str = "chrono-flow:controller/";
const WORKER: &str = "chrono-flow:worker/";
/// Only certificates of invited workers have this name, with their key. The ledger knows whether the key is still valid.
const KEY: &str = "chrono-flow:key/";

/// The source of this node's certificate. It decides what an error means.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Origin {
    Secret,
    /// A company's own authority.
    Files,
    Invitation,
    /// This node has no certificate yet. It will show an invitation.
    Guest,
}

pub struct Tls {
    pub connector: TlsConnector,
    pub acceptor: TlsAcceptor,
    pub origin: Origin,
    /// The keys of the trusted authorities, the current one first. Empty if a company's authority is used.
    pub authorities: Vec<NodeKey>,
    /// Set while the cluster secret is being replaced. Accepts only certificates by the new secret.
    newest: Option<Arc<dyn ClientCertVerifier>>,
    /// This node's own certificate.
    pub shown: Arc<Shown>,
}

/// The authorities that belong to a secret, including the old secret if it is being replaced.
pub struct Authorities {
    pub own: Authority,
    /// The new authority's certificate by the old one, for nodes that know only the old one.
    pub vouched: Option<CertificateDer<'static>>,
    pub keys: Vec<NodeKey>,
}

impl Authorities {
    pub fn new(secret: &ClusterSecret) -> Result<Authorities> {
        let own = Authority::of_nodes(secret.bytes());
        let old = secret.old().map(Authority::of_nodes);
        let vouched = old.as_ref().map(|old| old.vouch_for(&own)).transpose()?;
        let keys = [&own].into_iter().chain(&old).map(Authority::key).collect();
        Ok(Authorities { own, vouched, keys })
    }
}

impl Tls {
    /// For a node that signs its own certificate.
    pub fn by_secret(secret: &ClusterSecret, name: &Name) -> Result<Tls> {
        let Authorities { own, vouched, keys } = Authorities::new(secret)?;
        let mut certified = own.node(&uri(name))?;
        certified.chain.extend(vouched);
        // Workers without a certificate call controllers to get one.
        let takes_guests = matches!(name, Name::Controller(_));
        let tls = Tls::new(anchors(&keys), &Shown::fixed(certified)?, Origin::Secret, takes_guests)?;
        let newest = if keys.len() > 1 { Some(verifier(anchors(&keys[..1]), false)?) } else { None };
        Ok(Tls { newest, authorities: keys, ..tls })
    }

    /// For an invited worker. It may not have a certificate yet.
    pub fn by_invitation(authorities: Vec<NodeKey>, certified: Option<Certified>) -> Result<Tls> {
        let (shown, origin) = match certified {
            Some(certified) => (Shown::fixed(certified)?, Origin::Invitation),
            None => (Shown::nothing(), Origin::Guest),
        };
        let tls = Tls::new(anchors(&authorities), &shown, origin, false)?;
        Ok(Tls { authorities, ..tls })
    }

    pub fn new(roots: RootCertStore, shown: &Arc<Shown>, origin: Origin, takes_guests: bool) -> Result<Tls> {
        let verifier = verifier(roots, takes_guests)?;
        let client = ClientConfig::builder_with_provider(provider()).with_protocol_versions(&[&TLS13])?;
        let anyone = Arc::new(AnyNode(verifier.clone()));
        let mut client = client.dangerous().with_custom_certificate_verifier(anyone).with_client_cert_resolver(shown.clone());
        // Each connection must check both sides again.
        client.resumption = Resumption::disabled();
        let server = ServerConfig::builder_with_provider(provider()).with_protocol_versions(&[&TLS13])?;
        let mut server = server.with_client_cert_verifier(verifier).with_cert_resolver(shown.clone());
        server.send_tls13_tickets = 0;
        let (connector, acceptor) = (Arc::new(client).into(), Arc::new(server).into());
        Ok(Tls { connector, acceptor, origin, authorities: Vec::new(), newest: None, shown: shown.clone() })
    }

    /// Sends the hello after the other side was identified.
    pub async fn greet(
        &self,
        mut stream: tokio_rustls::client::TlsStream<Connection>,
        hello: &Hello,
        whom: Option<&Name>,
        trust: watch::Receiver<()>,
    ) -> Result<Connection, HandshakeError> {
        let proved = uris_of(stream.get_ref().1);
        let is_right = match (whom, hello.service) {
            (Some(name), _) => proved.contains(&uri(name)),
            (None, Service::Worker) => proved.iter().any(|uri| uri.starts_with(WORKER)),
            (None, _) => proved.iter().any(|uri| uri.starts_with(CONTROLLER)),
        };
        if !is_right {
            return Err(HandshakeError::SomebodyElse { found: proved.join(", ") });
        }
        handshake::dial(&mut stream, hello).await?;
        Ok(Box::new(Ended::new(stream, trust)))
    }

    /// Whether the other side still uses the old cluster secret.
    pub fn is_by_old_secret(&self, connection: &CommonState) -> bool {
        match (&self.newest, connection.peer_certificates()) {
            (Some(newest), Some([first, chain @ ..])) => newest.verify_client_cert(first, chain, UnixTime::now()).is_err(),
            _ => false,
        }
    }

    /// Converts a TLS error to one that explains the cause.
    pub fn judge(&self, error: HandshakeError) -> HandshakeError {
        let HandshakeError::Io(cause) = &error else { return error };
        let Some(cause) = cause.get_ref().and_then(|cause| cause.downcast_ref::<TlsError>()) else { return error };
        let is_refusal = matches!(cause, TlsError::InvalidCertificate(_) | TlsError::AlertReceived(_) | TlsError::NoCertificatesPresented);
        match (self.origin, cause) {
            (Origin::Secret, _) if is_refusal => HandshakeError::OtherSecret,
            (Origin::Invitation, _) if is_refusal => HandshakeError::InvitationOver,
            (Origin::Guest, _) if is_refusal => HandshakeError::OtherInvitation,
            (_, TlsError::InvalidMessage(_)) => HandshakeError::NotOurs,
            _ => HandshakeError::Untrusted(cause.clone()),
        }
    }
}

fn anchors(authorities: &[NodeKey]) -> RootCertStore {
    RootCertStore { roots: authorities.iter().map(anchor_of_nodes).collect() }
}

fn verifier(roots: RootCertStore, takes_guests: bool) -> Result<Arc<dyn ClientCertVerifier>> {
    let builder = WebPkiClientVerifier::builder_with_provider(Arc::new(roots), provider());
    let builder = if takes_guests { builder.allow_unauthenticated() } else { builder };
    builder.build().context("the authorities")
}

/// The URI of a node in certificates.
pub fn uri(name: &Name) -> String {
    match name {
        Name::Controller(id) => format!("{CONTROLLER}{id}"),
        Name::Worker(id) => {
            let mut uri = WORKER.to_owned();
            for byte in id.0.bytes() {
                match byte {
                    b'a'..=b'z' | b'A'..=b'Z' | b'0'..=b'9' | b'-' | b'.' | b'_' | b'~' => uri.push(char::from(byte)),
                    _ => uri.push_str(&format!("%{byte:02X}")),
                }
            }
            uri
        }
    }
}

/// The URI of an invited worker's key in its certificate. The ledger stores the key in the same form.
pub fn key_uri(key: &NodeKey) -> String {
    format!("{KEY}{}", key_text(key))
}

pub fn key_text(key: &NodeKey) -> String {
    hex::encode(key)
}

/// The key that is named in a certificate.
pub fn key_in(uris: &[String]) -> Option<Box<str>> {
    uris.iter().find_map(|uri| uri.strip_prefix(KEY)).map(Into::into)
}

/// The worker that a certificate names.
pub fn worker_in(uris: &[String]) -> Option<WorkerId> {
    let name = uris.iter().find_map(|uri| uri.strip_prefix(WORKER))?;
    percent_encoding::percent_decode_str(name).decode_utf8().ok().map(|name| WorkerId(name.into()))
}

/// The URIs in the other side's certificate. Empty if it has none.
pub fn uris_of(connection: &CommonState) -> Vec<String> {
    uris(connection.peer_certificates().unwrap_or_default())
}

pub fn uris(chain: &[CertificateDer<'_>]) -> Vec<String> {
    let certificate = chain.first().and_then(|certificate| webpki::EndEntityCert::try_from(certificate).ok());
    certificate.map(|certificate| certificate.valid_uri_names().map(str::to_owned).collect()).unwrap_or_default()
}

/// Accepts every node of the cluster, like the acceptor does. Its name is checked later. Host names are not checked, because they may
/// change.
#[derive(Debug)]
struct AnyNode(Arc<dyn ClientCertVerifier>);

impl ServerCertVerifier for AnyNode {
    fn verify_server_cert(
        &self,
        certificate: &CertificateDer<'_>,
        chain: &[CertificateDer<'_>],
        _: &ServerName<'_>,
        _: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, TlsError> {
        self.0.verify_client_cert(certificate, chain, now).map(|_| ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, TlsError> {
        self.0.verify_tls12_signature(message, certificate, signature)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, TlsError> {
        self.0.verify_tls13_signature(message, certificate, signature)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.0.supported_verify_schemes()
    }
}
