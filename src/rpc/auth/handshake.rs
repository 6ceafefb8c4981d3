//! The first messages on a connection: both sides check the protocol version, and the caller sends its name and the service that it wants.
//! With TLS, both are already identified (`credentials`). In plain text, which is for nodes of the previous version, both prove here that
//! they know the cluster secret.
//!
//! ```text
//! each side   magic 8 · version u32 · nonce 32                     the caller first
//! each side   proof 32 = HMAC-SHA256(secret, role · version · caller's nonce · acceptor's nonce)
//! caller      length u16 · Hello (postcard)
//! acceptor    length u16 · HelloReply (postcard)
//! ```
//!
//! - Numbers are little endian.
//! - A side without a secret uses an empty key. So if only one side has a secret, the proof fails.
//! - The caller proves first. If it fails, it gets zeros, so an unknown caller gets no data to guess the secret from.
//! - A proof is valid only for this connection and direction, because it includes both nonces and the role.
//! - A side that supports TLS says so at the end of its nonce. The proofs protect it, so an attacker can't force two nodes with TLS to use
//!   plain text.
//!
//! After a handshake in plain text, the connection is neither encrypted nor authenticated.

use std::fmt;
use std::io;
use std::time::Duration;

use hmac::{Hmac, Mac};
use rustix::rand::{GetRandomFlags, getrandom};
use serde::{Deserialize, Serialize};
use sha2::Sha256;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};

use crate::model::{ClusterId, NodeId, WorkerId};
use crate::rpc::services::wire::PROTOCOL_VERSION;

use super::secret::ClusterSecret;

/// The timeout of the handshake.
pub const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(5);
/// Maximum size of a hello or its reply.
pub const HELLO_BYTES_MAX: usize = 1024;
const MAGIC: [u8; 8] = *b"chronofl";
const NONCE_BYTES: usize = 32;
const PROOF_BYTES: usize = 32;
/// The end of the nonce if a side supports TLS. The rest is random.
const SPEAKS_TLS: [u8; 8] = *b"\0and TLS";

/// The caller, and the service that it wants.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Hello {
    /// None before the founding, and for a worker that has not joined a cluster.
    pub cluster: Option<ClusterId>,
    pub from: Name,
    /// The service that the caller wants.
    pub service: Service,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum Name {
    Controller(NodeId),
    Worker(WorkerId),
}

impl fmt::Display for Name {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Name::Controller(id) => write!(f, "controller {id}"),
            Name::Worker(id) => write!(f, "worker {id}"),
        }
    }
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum Service {
    /// A controller's service for workers.
    Controller,
    /// A worker's service for the leader.
    Worker,
    /// A controller's service for other controllers.
    Peer,
    /// Like `Peer`, on a separate connection for snapshots.
    PeerSnapshots,
    /// A controller's service for workers that show an invitation or need their next certificate.
    Join,
}

/// The acceptor's reply to a hello.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
enum HelloReply {
    Welcome,
    OtherCluster { ours: ClusterId },
    NotHere,
    NotForYou,
}

/// The proof of one side.
#[derive(Clone, Copy)]
pub(crate) struct Side<'a> {
    pub secret: Option<&'a ClusterSecret>,
    /// This side supports TLS, so plain text must be refused if the other side does, too.
    pub speaks_tls: bool,
}

impl Side<'_> {
    /// For TLS, which has already identified both sides.
    pub const PROVED: Side<'static> = Side { secret: None, speaks_tls: false };
}

/// The reason why a handshake failed.
#[derive(Debug, thiserror::Error)]
pub enum HandshakeError {
    #[error("the other side is not a Chrono-Flow node")]
    NotOurs,
    #[error("the other node uses version {theirs} of the protocol, but this one uses version {ours}. Upgrade the older node")]
    OtherVersion { ours: u32, theirs: u32 },
    #[error("the cluster secrets differ. Use the same secret on all nodes, or none (--cluster-secret-file)")]
    OtherSecret,
    #[error("the other node belongs to another cluster: {theirs}, not {ours}")]
    OtherCluster { ours: ClusterId, theirs: ClusterId },
    #[error("this address does not serve {service:?}")]
    NotHere { service: Service },
    #[error("{from} may not use the service {service:?}")]
    NotForYou { from: Name, service: Service },
    #[error("the other node doesn't support TLS, and --rpc-plain=false forbids plain text. Upgrade it")]
    Plain,
    #[error("both nodes support TLS, but something between them prevents it. This may be an attack")]
    BrokenOff,
    #[error("another node has this address: {found}")]
    SomebodyElse { found: String },
    #[error("there is no controller of the cluster that this invitation is for")]
    OtherInvitation,
    #[error(
        "the certificate of this worker is not valid any more: it has expired, or the cluster secret was replaced. Invite the worker \
         again: chrono-flow worker invite"
    )]
    InvitationOver,
    #[error("the nodes don't accept each other's certificates: {0}")]
    Untrusted(tokio_rustls::rustls::Error),
    #[error("the first message of the other side is not valid, or longer than {HELLO_BYTES_MAX} bytes")]
    Malformed,
    #[error("the other side did not finish the handshake within {} s", HANDSHAKE_TIMEOUT.as_secs())]
    TimedOut,
    #[error("the connection was lost in the handshake: {0}")]
    Io(#[from] io::Error),
}

impl HandshakeError {
    /// Whether somebody must fix the problem, because retrying does not help.
    pub fn is_lasting(&self) -> bool {
        !matches!(self, HandshakeError::TimedOut | HandshakeError::Io(_))
    }
}

impl From<HandshakeError> for io::Error {
    fn from(error: HandshakeError) -> io::Error {
        let kind = match &error {
            HandshakeError::NotOurs | HandshakeError::Malformed => io::ErrorKind::InvalidData,
            HandshakeError::OtherVersion { .. } | HandshakeError::NotHere { .. } => io::ErrorKind::Unsupported,
            HandshakeError::OtherSecret
            | HandshakeError::OtherCluster { .. }
            | HandshakeError::NotForYou { .. }
            | HandshakeError::Plain
            | HandshakeError::BrokenOff
            | HandshakeError::SomebodyElse { .. }
            | HandshakeError::OtherInvitation
            | HandshakeError::InvitationOver
            | HandshakeError::Untrusted(_) => io::ErrorKind::PermissionDenied,
            HandshakeError::TimedOut => io::ErrorKind::TimedOut,
            HandshakeError::Io(cause) => cause.kind(),
        };
        io::Error::new(kind, error)
    }
}

/// The handshake of the caller. Returns when the acceptor has accepted it.
pub async fn dial<S>(stream: &mut S, secret: Option<&ClusterSecret>, hello: &Hello) -> Result<(), HandshakeError>
where
    S: AsyncRead + AsyncWrite + Unpin,
{
    dial_as(stream, Side { secret, speaks_tls: false }, hello).await
}

pub(crate) async fn dial_as<S>(stream: &mut S, side: Side<'_>, hello: &Hello) -> Result<(), HandshakeError>
where
    S: AsyncRead + AsyncWrite + Unpin,
{
    in_time(async {
        let ours = side.nonce()?;
        stream.write_all(&greeting(&ours)).await?;
        stream.flush().await?;
        let theirs = read_greeting(stream).await?;
        theirs.check_version()?;
        let proofs = Proofs { secret: side.secret, of_dialler: &ours, of_acceptor: &theirs.nonce };
        stream.write_all(&proofs.proof(Role::Dialler)).await?;
        stream.flush().await?;
        let mut proof = [0; PROOF_BYTES];
        stream.read_exact(&mut proof).await?;
        proofs.check(Role::Acceptor, &proof)?;
        side.check_tls(&theirs)?;
        write_small(stream, hello).await?;
        match read_small(stream).await? {
            HelloReply::Welcome => Ok(()),
            // The acceptor refuses only if the caller has named a cluster.
            HelloReply::OtherCluster { ours: theirs } => {
                Err(hello.cluster.map_or(HandshakeError::Malformed, |ours| HandshakeError::OtherCluster { ours, theirs }))
            }
            HelloReply::NotHere => Err(HandshakeError::NotHere { service: hello.service }),
            HelloReply::NotForYou => Err(HandshakeError::NotForYou { from: hello.from.clone(), service: hello.service }),
        }
    })
    .await
}

/// The handshake of the acceptor. Returns the hello of the accepted caller.
pub async fn accept<S>(
    stream: &mut S,
    secret: Option<&ClusterSecret>,
    cluster: Option<ClusterId>,
    services: &[Service],
) -> Result<Hello, HandshakeError>
where
    S: AsyncRead + AsyncWrite + Unpin,
{
    accept_as(stream, Side { secret, speaks_tls: false }, cluster, services, |_| true).await
}

/// Like `accept`. `may_ask` decides whether the caller may use the service.
pub(crate) async fn accept_as<S>(
    stream: &mut S,
    side: Side<'_>,
    cluster: Option<ClusterId>,
    services: &[Service],
    may_ask: impl Fn(&Hello) -> bool,
) -> Result<Hello, HandshakeError>
where
    S: AsyncRead + AsyncWrite + Unpin,
{
    in_time(async {
        let theirs = read_greeting(stream).await?;
        let ours = side.nonce()?;
        // Also sent to other versions, so that the caller can explain the problem.
        stream.write_all(&greeting(&ours)).await?;
        stream.flush().await?;
        theirs.check_version()?;
        let proofs = Proofs { secret: side.secret, of_dialler: &theirs.nonce, of_acceptor: &ours };
        let mut proof = [0; PROOF_BYTES];
        stream.read_exact(&mut proof).await?;
        if let Err(error) = proofs.check(Role::Dialler, &proof) {
            stream.write_all(&[0; PROOF_BYTES]).await?;
            return Err(error);
        }
        stream.write_all(&proofs.proof(Role::Acceptor)).await?;
        stream.flush().await?;
        side.check_tls(&theirs)?;
        let hello: Hello = read_small(stream).await?;
        let (answer, result) = match (cluster, hello.cluster) {
            (Some(ours), Some(theirs)) if ours != theirs => {
                (HelloReply::OtherCluster { ours }, Err(HandshakeError::OtherCluster { ours, theirs }))
            }
            _ if !services.contains(&hello.service) => (HelloReply::NotHere, Err(HandshakeError::NotHere { service: hello.service })),
            _ if !may_ask(&hello) => {
                let Hello { from, service, .. } = hello;
                (HelloReply::NotForYou, Err(HandshakeError::NotForYou { from, service }))
            }
            _ => (HelloReply::Welcome, Ok(hello)),
        };
        write_small(stream, &answer).await?;
        result
    })
    .await
}

pub(crate) async fn in_time<T>(handshake: impl Future<Output = Result<T, HandshakeError>>) -> Result<T, HandshakeError> {
    tokio::time::timeout(HANDSHAKE_TIMEOUT, handshake).await.unwrap_or(Err(HandshakeError::TimedOut))
}

impl Side<'_> {
    fn nonce(&self) -> io::Result<[u8; NONCE_BYTES]> {
        let mut nonce = [0; NONCE_BYTES];
        // Up to 256 bytes are never a partial read (getrandom(2)).
        getrandom(&mut nonce, GetRandomFlags::empty())?;
        if self.speaks_tls {
            nonce[NONCE_BYTES - SPEAKS_TLS.len()..].copy_from_slice(&SPEAKS_TLS);
        }
        Ok(nonce)
    }

    /// Refuses plain text if both sides support TLS. Call it after the proof, which protects the nonce.
    fn check_tls(&self, theirs: &Greeting) -> Result<(), HandshakeError> {
        if self.speaks_tls && theirs.nonce.ends_with(&SPEAKS_TLS) { Err(HandshakeError::BrokenOff) } else { Ok(()) }
    }
}

fn greeting(nonce: &[u8; NONCE_BYTES]) -> Vec<u8> {
    [MAGIC.as_slice(), &PROTOCOL_VERSION.to_le_bytes(), nonce].concat()
}

/// Has the same size in every version.
struct Greeting {
    version: u32,
    nonce: [u8; NONCE_BYTES],
}

impl Greeting {
    fn check_version(&self) -> Result<(), HandshakeError> {
        let (ours, theirs) = (PROTOCOL_VERSION, self.version);
        if ours == theirs { Ok(()) } else { Err(HandshakeError::OtherVersion { ours, theirs }) }
    }
}

async fn read_greeting(stream: &mut (impl AsyncRead + Unpin)) -> Result<Greeting, HandshakeError> {
    let mut magic = [0; MAGIC.len()];
    stream.read_exact(&mut magic).await?;
    if magic != MAGIC {
        return Err(HandshakeError::NotOurs);
    }
    let version = stream.read_u32_le().await?;
    let mut nonce = [0; NONCE_BYTES];
    stream.read_exact(&mut nonce).await?;
    Ok(Greeting { version, nonce })
}

#[derive(Clone, Copy)]
enum Role {
    Dialler,
    Acceptor,
}

struct Proofs<'a> {
    secret: Option<&'a ClusterSecret>,
    of_dialler: &'a [u8; NONCE_BYTES],
    of_acceptor: &'a [u8; NONCE_BYTES],
}

impl Proofs<'_> {
    fn mac(&self, role: Role) -> Hmac<Sha256> {
        let key = self.secret.map_or([].as_slice(), ClusterSecret::bytes);
        let label = match role {
            Role::Dialler => b"chrono-flow dialler ",
            Role::Acceptor => b"chrono-flow acceptor",
        };
        let mac = Hmac::<Sha256>::new_from_slice(key).expect("HMAC takes keys of any length (RFC 2104)");
        mac.chain_update(label).chain_update(PROTOCOL_VERSION.to_le_bytes()).chain_update(self.of_dialler).chain_update(self.of_acceptor)
    }

    fn proof(&self, role: Role) -> [u8; PROOF_BYTES] {
        self.mac(role).finalize().into_bytes().into()
    }

    /// Compares in constant time.
    fn check(&self, role: Role, proof: &[u8; PROOF_BYTES]) -> Result<(), HandshakeError> {
        self.mac(role).verify_slice(proof).map_err(|_| HandshakeError::OtherSecret)
    }
}

async fn write_small(stream: &mut (impl AsyncWrite + Unpin), what: &impl Serialize) -> Result<(), HandshakeError> {
    let bytes = postcard::to_stdvec(what).map_err(|_| HandshakeError::Malformed)?;
    let length = u16::try_from(bytes.len()).ok().filter(|length| usize::from(*length) <= HELLO_BYTES_MAX);
    let length = length.ok_or(HandshakeError::Malformed)?;
    stream.write_all(&[length.to_le_bytes().as_slice(), &bytes].concat()).await?;
    Ok(stream.flush().await?)
}

async fn read_small<T: for<'de> Deserialize<'de>>(stream: &mut (impl AsyncRead + Unpin)) -> Result<T, HandshakeError> {
    let length = usize::from(stream.read_u16_le().await?);
    if length > HELLO_BYTES_MAX {
        return Err(HandshakeError::Malformed);
    }
    let mut bytes = vec![0; length];
    stream.read_exact(&mut bytes).await?;
    postcard::from_bytes(&bytes).map_err(|_| HandshakeError::Malformed)
}

#[cfg(test)]
mod tests {
    use super::*;
    use uuid::Uuid;

    fn hex(bytes: &[u8]) -> String {
        bytes.iter().map(|byte| format!("{byte:02x}")).collect()
    }

    #[test]
    fn the_handshake_format_does_not_change() {
        let (dialler, acceptor) = ([1; NONCE_BYTES], [2; NONCE_BYTES]);
        assert_eq!(hex(&greeting(&dialler)), format!("6368726f6e6f666c{:02x}000000{}", PROTOCOL_VERSION, "01".repeat(32)));
        let proofs = Proofs { secret: None, of_dialler: &dialler, of_acceptor: &acceptor };
        assert_eq!(hex(&proofs.proof(Role::Dialler)), "9c3db645a1567ae48e9371c2a464258457ee391367d8953e7086c06a17ddbf60");
        assert_eq!(hex(&proofs.proof(Role::Acceptor)), "01d20022b3bf4655915717aa9119cbfec32af513779ace8edfb3f9e3ee98f4ad");
        let hello = Hello { cluster: Some(ClusterId(Uuid::from_u128(1))), from: Name::Controller(2), service: Service::PeerSnapshots };
        let id = "00000000000000000000000000000001";
        assert_eq!(hex(&postcard::to_stdvec(&hello).unwrap()), format!("0110{id}000203"));
        let hello = Hello { cluster: None, from: Name::Worker(WorkerId("w".into())), service: Service::Controller };
        assert_eq!(hex(&postcard::to_stdvec(&hello).unwrap()), "0001017700");
        let reply = HelloReply::OtherCluster { ours: ClusterId(Uuid::from_u128(1)) };
        assert_eq!(hex(&postcard::to_stdvec(&reply).unwrap()), format!("0110{id}"));
    }
}
