//! The credentials of this node, and the check of other nodes.
//!
//! - **Mutual TLS.** The certificate names the node. Each service checks the caller: a worker can't use the services of controllers, and
//!   speaks only for itself. Nodes that share a secret sign their own certificates, by the authority of that secret. Invited workers don't
//!   know the secret. A controller signs for them, and the ledger knows whether they are revoked.
//! - **No fallback.** A node with a certificate refuses plain text in both directions, so an attacker can't make it use less than TLS.
//! - **Credentials can change** while the node is running, for example when the secret is replaced.
//!
//! Nodes without a secret are only for tests on one machine. They use plain text.

use std::io;
use std::path::PathBuf;
use std::sync::{Arc, RwLock};
use std::time::SystemTime;

use anyhow::{Context, Result};
use rustls_pki_types::ServerName;
use serde_bytes::ByteBuf;
use tokio::net::TcpStream;
use tokio::sync::{broadcast, watch};

use crate::link::Connection;
use crate::services::admission::{Admitted, life};
use chrono_flow_model::worker::RefusalCause;
use chrono_flow_model::{ClusterId, UnixMs, WorkerId};
use chrono_flow_platform::os::lock::RwLocked;
use chrono_flow_platform::os::movable::Movable;
use chrono_flow_platform::tls::authorities;
use chrono_flow_platform::tls::authority::{Certified, NodeKey};
use chrono_flow_platform::tls::certificate::{ShownCertificate, Source};

use super::callers::Callers;
use super::certificates::{Authorities, Origin, Tls, key_in, key_uri, uri, uris, uris_of, worker_in};
use super::ended::Ended;
use super::handshake::{self, HandshakeError, Hello, Name, Service, in_time};
use super::secret::ClusterSecret;

pub use super::certificates::key_text;

/// The first byte of a TLS connection (RFC 8446, 5.1). The handshake without TLS begins with a letter.
const TLS_FIRST_BYTE: u8 = 22;
/// This many refusals wait for their reader. Older ones are lost, but workers retry.
const REFUSED_MAX: usize = 64;

pub struct Credentials {
    pub name: Name,
    proof: RwLock<Arc<Proof>>,
    /// The open connections from other nodes.
    pub callers: Arc<Callers>,
    /// The workers that have a valid certificate, but fail in the handshake.
    #[doc(hidden)]
    pub refused: broadcast::Sender<(WorkerId, RefusalCause)>,
    /// Changes when this node trusts other authorities than before. All connections then start again.
    trust: watch::Sender<()>,
}

/// The current credentials of a node.
struct Proof {
    /// Set if this node's certificate comes from the secret. It can then sign for invited workers.
    secret: Option<Arc<ClusterSecret>>,
    tls: Option<Tls>,
}

/// The node at the other end of an incoming connection.
pub struct Caller {
    pub hello: Hello,
    /// The key of an invited worker. None if the node knows the cluster secret, or has no certificate.
    pub key: Option<Box<str>>,
}

/// A connection before its handshake.
pub struct Reached {
    pub stream: Connection,
    pub is_loopback: bool,
}

pub(crate) struct Accepted {
    pub caller: Caller,
    pub connection: Connection,
    /// The caller still uses the old cluster secret.
    pub has_old_secret: bool,
}

/// The files from a company's own authority (PEM).
#[derive(Clone, Debug, PartialEq)]
pub struct CredentialFiles {
    pub authorities: PathBuf,
    pub certificate: PathBuf,
    pub key: PathBuf,
}

impl Credentials {
    /// For a node with the cluster secret. Without a secret, it uses plain text, which is allowed only on loopback.
    pub fn new(secret: Option<Arc<ClusterSecret>>, name: Name) -> Result<Arc<Credentials>> {
        let tls = secret.as_deref().map(|secret| Tls::by_secret(secret, &name)).transpose()?;
        Ok(Credentials::with(secret, name, tls))
    }

    /// For a node with a certificate of a company's authority. The returned future keeps it up to date, and must run as long as the node.
    pub fn from_files(files: &CredentialFiles, name: Name) -> Result<(Arc<Credentials>, ShownCertificate)> {
        let source = Source::Files { certificate: files.certificate.clone(), key: files.key.clone() };
        let certificate = ShownCertificate::new("this node", source)?;
        let shown = certificate.shown();
        let expected = uri(&name);
        anyhow::ensure!(
            uris(&shown.chain()).contains(&expected),
            "the certificate in {} is not for this node. Its subject alternative names must contain the URI {expected}",
            files.certificate.display()
        );
        let tls = Tls::new(authorities(&files.authorities)?, &shown, Origin::Files, false)?;
        Ok((Credentials::with(None, name, Some(tls)), certificate))
    }

    /// For an invited worker that trusts these authorities. Without a certificate, it can only show its invitation.
    pub fn invited(worker: WorkerId, authorities: Vec<NodeKey>, certified: Option<Certified>) -> Result<Arc<Credentials>> {
        Ok(Credentials::with(None, Name::Worker(worker), Some(Tls::by_invitation(authorities, certified)?)))
    }

    fn with(secret: Option<Arc<ClusterSecret>>, name: Name, tls: Option<Tls>) -> Arc<Credentials> {
        let proof = RwLock::new(Arc::new(Proof { secret, tls }));
        Arc::new(Credentials {
            name,
            proof,
            callers: Arc::default(),
            refused: broadcast::Sender::new(REFUSED_MAX),
            trust: watch::Sender::new(()),
        })
    }

    fn proof(&self) -> Arc<Proof> {
        // No code that can panic runs under this lock.
        self.proof.read_locked().clone()
    }

    /// Uses the credentials of `other` from now on, and trusts the same authorities.
    pub fn renew(&self, other: &Credentials) {
        let (old, new) = (self.proof(), other.proof());
        *self.proof.write_locked() = new.clone();
        let believes = |proof: &Proof| proof.tls.as_ref().map(|tls| tls.authorities.clone());
        if believes(&old) != believes(&new) {
            self.trust.send_replace(());
        }
    }

    /// The cluster secret in its current state, if the certificate of this node comes from it.
    #[doc(hidden)]
    pub fn secret(&self) -> Option<Arc<ClusterSecret>> {
        self.proof().secret.clone()
    }

    /// Whether this node can check others at all.
    pub fn are_any(&self) -> bool {
        self.proof().tls.is_some()
    }

    /// The end of the node's own certificate.
    pub fn end_at(&self) -> Option<UnixMs> {
        self.proof().tls.as_ref()?.shown.ends_at()
    }

    /// The key by which workers recognize controllers. None if this node can't sign for workers.
    pub fn authority(&self) -> Option<NodeKey> {
        let proof = self.proof();
        let tls = proof.tls.as_ref().filter(|tls| tls.origin == Origin::Secret)?;
        tls.authorities.first().copied()
    }

    /// Signs a certificate for an invited worker.
    pub fn admit(&self, worker: &WorkerId, key: &NodeKey) -> Result<Admitted> {
        let proof = self.proof();
        let secret = proof.secret.as_deref().context("this controller can't sign certificates")?;
        let (authorities, life) = (Authorities::new(secret)?, life());
        let names = [uri(&Name::Worker(worker.clone())), key_uri(key)];
        let certificate = authorities.own.node_with_key(&names.each_ref().map(String::as_str), key, SystemTime::now() + life)?;
        let chain = [certificate].into_iter().chain(authorities.vouched).map(|certificate| ByteBuf::from(certificate.to_vec())).collect();
        Ok(Admitted { chain, life_ms: u64::try_from(life.as_millis())?, authorities: authorities.keys, labels: Default::default() })
    }

    /// The handshake of the caller. `reach` opens a connection to `address`. `whom` is the only accepted node.
    #[doc(hidden)]
    pub async fn dial<F>(
        &self,
        address: &str,
        reach: impl Fn() -> F,
        hello: &Hello,
        whom: Option<&Name>,
    ) -> Result<Connection, HandshakeError>
    where
        F: Future<Output = io::Result<Reached>>,
    {
        let (trust, proof) = (self.trust.subscribe(), self.proof());
        let Reached { mut stream, is_loopback } = reach().await?;
        let Some(tls) = &proof.tls else {
            // Anybody on the way could pose as the controller, and run commands.
            if matches!(hello.service, Service::Orders | Service::Output) && !is_loopback {
                return Err(HandshakeError::OtherSecret);
            }
            handshake::dial(&mut stream, hello).await?;
            return Ok(stream);
        };
        // The name lets a shared port route the connection. Only the authority and the URI in the certificate are checked.
        let host = address.rsplit_once(':').and_then(|(host, _)| ServerName::try_from(host.to_owned()).ok());
        let name = host.unwrap_or(ServerName::IpAddress(std::net::Ipv4Addr::UNSPECIFIED.into()));
        match in_time(async { Ok(tls.connector.connect(name, stream).await?) }).await {
            Ok(stream) => tls.greet(stream, hello, whom, trust).await.map_err(|error| tls.judge(error)),
            // A node without TLS closes the connection without a word, and so does a node that stops.
            Err(HandshakeError::Io(error)) if is_cut_off(&error) => Err(handshake::refuse_acceptor(&mut reach().await?.stream).await),
            Err(error) => Err(tls.judge(error)),
        }
    }

    /// The handshake of the called side.
    pub(crate) async fn accept(
        &self,
        mut stream: TcpStream,
        cluster: Option<ClusterId>,
        services: &[Service],
    ) -> Result<Accepted, HandshakeError> {
        let (trust, proof) = (self.trust.subscribe(), self.proof());
        let Some(tls) = &proof.tls else {
            let may_ask = |hello: &Hello| self.may_ask(hello) && hello.service != Service::Join;
            let hello = handshake::accept(&mut stream, cluster, services, may_ask).await?;
            return Ok(Accepted { caller: Caller { hello, key: None }, connection: Box::new(Movable::new(stream)), has_old_secret: false });
        };
        let accepting = async {
            let mut first = [0];
            stream.peek(&mut first).await?;
            if first != [TLS_FIRST_BYTE] {
                return Err(handshake::refuse_caller(&mut stream).await);
            }
            let mut stream = tls.acceptor.accept(Movable::new(stream)).await?;
            let proved = uris_of(stream.get_ref().1);
            let has_old_secret = tls.is_by_old_secret(stream.get_ref().1);
            let is_named = |hello: &Hello| proved.contains(&uri(&hello.from)) || proved.is_empty() && hello.service == Service::Join;
            let hello = handshake::accept(&mut stream, cluster, services, |hello| self.may_ask(hello) && is_named(hello)).await;
            let hello = hello.inspect_err(|error| self.tell_refusal(&proved, error))?;
            let caller = Caller { hello, key: key_in(&proved) };
            Ok(Accepted { caller, connection: Box::new(Ended::new(stream, trust)), has_old_secret })
        };
        in_time(accepting).await.map_err(|error| tls.judge(error))
    }

    fn tell_refusal(&self, proved: &[String], error: &HandshakeError) {
        let cause = match *error {
            HandshakeError::OtherCluster { theirs, .. } => RefusalCause::OtherCluster(theirs),
            HandshakeError::OtherVersion { theirs, .. } => RefusalCause::OtherProtocol(theirs),
            _ => return,
        };
        if let Some(worker) = worker_in(proved) {
            let _ = self.refused.send((worker, cause));
        }
    }

    /// Whether the caller may use the service. A worker may call itself, for its health check.
    fn may_ask(&self, Hello { from, service, .. }: &Hello) -> bool {
        match service {
            Service::Controller | Service::Join | Service::Orders | Service::Output => matches!(from, Name::Worker(_)),
            Service::Peer | Service::PeerSnapshots => matches!(from, Name::Controller(_)),
            Service::Worker => matches!(from, Name::Controller(_)) || *from == self.name,
        }
    }
}

/// The other side has closed the connection without an answer.
fn is_cut_off(error: &io::Error) -> bool {
    use io::ErrorKind::{BrokenPipe, ConnectionAborted, ConnectionReset, UnexpectedEof};
    matches!(error.kind(), BrokenPipe | ConnectionAborted | ConnectionReset | UnexpectedEof)
}
