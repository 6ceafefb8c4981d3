//! The first messages on a connection: both sides check the protocol version, and the caller sends its name and the service that it wants.
//! They are the same inside TLS, which has identified both sides (`credentials`), and in plain text between nodes without a secret.
//!
//! ```text
//! each side   magic 8 · version u32 · nonce 32                     the caller first
//! each side   proof 32 = HMAC-SHA256(empty key, role · version · caller's nonce · acceptor's nonce)
//! caller      length u16 · Hello (postcard)
//! acceptor    length u16 · HelloReply (postcard)
//! ```
//!
//! Numbers are little endian. The proof identifies nobody, because everybody can compute it. But every node expects it, and a side that
//! sends zeros in its place tells the other one that their secrets differ.
//!
//! A node with TLS never sends or reads a hello in plain text. It exchanges only the greeting and the zeros, so that both sides can log why
//! they don't talk ([`refuse_caller`], [`refuse_acceptor`]).

use std::convert::Infallible;
use std::fmt;
use std::io;
use std::time::Duration;

use hmac::{Hmac, KeyInit, Mac};
use rustix::rand::{GetRandomFlags, getrandom};
use serde::{Deserialize, Serialize};
use sha2::Sha256;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};

use crate::services::wire::PROTOCOL_VERSION;
use chrono_flow_model::{ClusterId, NodeId, WorkerId};

/// The timeout of the handshake.
pub const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(5);
/// Maximum size of a hello or its reply.
pub const HELLO_BYTES_MAX: usize = 1024;
const MAGIC: [u8; 8] = *b"chronofl";
const NONCE_BYTES: usize = 32;
const PROOF_BYTES: usize = 32;
/// Sent in place of a proof to refuse the other side.
const NO_PROOF: [u8; PROOF_BYTES] = [0; PROOF_BYTES];
/// The end of the nonce if a node with TLS greets in plain text.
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
    /// The worker offers its own service to the controller that it calls, for orders (`rpc::offers`).
    Orders,
    /// Like `Orders`, on a separate connection for output.
    Output,
}

/// The acceptor's reply to a hello.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
enum HelloReply {
    Welcome,
    OtherCluster { ours: ClusterId },
    NotHere,
    NotForYou,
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
    #[error(
        "the other node uses plain text, but this one accepts only TLS. Give it the cluster secret (--cluster-secret-file), an invitation \
         or a certificate. If it has one, upgrade it"
    )]
    Plain,
    #[error("both nodes support TLS, but the handshake was cut off. If this repeats, something between them blocks it")]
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
pub async fn dial<S>(stream: &mut S, hello: &Hello) -> Result<(), HandshakeError>
where
    S: AsyncRead + AsyncWrite + Unpin,
{
    in_time(async {
        let ours = random_nonce()?;
        let theirs = greet_acceptor(stream, &ours).await?;
        let proofs = Proofs { of_dialler: &ours, of_acceptor: &theirs };
        send(stream, &proofs.proof(Role::Dialler)).await?;
        if read_proof(stream).await? != proofs.proof(Role::Acceptor) {
            return Err(HandshakeError::OtherSecret);
        }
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

/// The handshake of the acceptor. Returns the hello of the accepted caller. `may_ask` decides whether the caller may use the service.
pub async fn accept<S>(
    stream: &mut S,
    cluster: Option<ClusterId>,
    services: &[Service],
    may_ask: impl Fn(&Hello) -> bool,
) -> Result<Hello, HandshakeError>
where
    S: AsyncRead + AsyncWrite + Unpin,
{
    in_time(async {
        let ours = random_nonce()?;
        let theirs = greet_caller(stream, &ours).await?;
        let proofs = Proofs { of_dialler: &theirs, of_acceptor: &ours };
        if read_proof(stream).await? != proofs.proof(Role::Dialler) {
            send(stream, &NO_PROOF).await?;
            return Err(HandshakeError::OtherSecret);
        }
        send(stream, &proofs.proof(Role::Acceptor)).await?;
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

/// Refuses a caller that has begun in plain text although this node uses TLS. Returns the reason.
pub(crate) async fn refuse_caller(stream: &mut (impl AsyncRead + AsyncWrite + Unpin)) -> HandshakeError {
    let Err(reason) = in_time::<Infallible>(async {
        check_lacks_tls(&greet_caller(stream, &nonce_of_tls()).await?)?;
        // Closing with unread data would reset the connection, and the caller could miss the answer.
        read_proof(stream).await?;
        send(stream, &NO_PROOF).await?;
        Err(HandshakeError::Plain)
    })
    .await;
    reason
}

/// Finds out why an acceptor has closed a TLS connection without an answer, and refuses it. Needs a new connection. Returns the reason.
pub(crate) async fn refuse_acceptor(stream: &mut (impl AsyncRead + AsyncWrite + Unpin)) -> HandshakeError {
    let Err(reason) = in_time::<Infallible>(async {
        check_lacks_tls(&greet_acceptor(stream, &nonce_of_tls()).await?)?;
        send(stream, &NO_PROOF).await?;
        // The acceptor logs the reason only if it can send its answer.
        read_proof(stream).await?;
        Err(HandshakeError::Plain)
    })
    .await;
    reason
}

pub(crate) async fn in_time<T>(handshake: impl Future<Output = Result<T, HandshakeError>>) -> Result<T, HandshakeError> {
    tokio::time::timeout(HANDSHAKE_TIMEOUT, handshake).await.unwrap_or(Err(HandshakeError::TimedOut))
}

type Nonce = [u8; NONCE_BYTES];

fn random_nonce() -> io::Result<Nonce> {
    let mut nonce = [0; NONCE_BYTES];
    // Up to 256 bytes are never a partial read (getrandom(2)).
    getrandom(&mut nonce, GetRandomFlags::empty())?;
    Ok(nonce)
}

fn nonce_of_tls() -> Nonce {
    let mut nonce = [0; NONCE_BYTES];
    nonce[NONCE_BYTES - SPEAKS_TLS.len()..].copy_from_slice(&SPEAKS_TLS);
    nonce
}

/// If the other side has TLS too, its settings are not the problem.
fn check_lacks_tls(theirs: &Nonce) -> Result<(), HandshakeError> {
    if theirs.ends_with(&SPEAKS_TLS) { Err(HandshakeError::BrokenOff) } else { Ok(()) }
}

/// Exchanges greetings with the acceptor, and returns its nonce.
async fn greet_acceptor(stream: &mut (impl AsyncRead + AsyncWrite + Unpin), ours: &Nonce) -> Result<Nonce, HandshakeError> {
    send(stream, &greeting(ours)).await?;
    read_greeting(stream).await?.check_version()
}

/// Exchanges greetings with the caller, and returns its nonce.
async fn greet_caller(stream: &mut (impl AsyncRead + AsyncWrite + Unpin), ours: &Nonce) -> Result<Nonce, HandshakeError> {
    let theirs = read_greeting(stream).await?;
    // Also sent to other versions, so that the caller can explain the problem.
    send(stream, &greeting(ours)).await?;
    theirs.check_version()
}

fn greeting(nonce: &Nonce) -> Vec<u8> {
    [MAGIC.as_slice(), &PROTOCOL_VERSION.to_le_bytes(), nonce].concat()
}

/// Has the same size in every version.
struct Greeting {
    version: u32,
    nonce: Nonce,
}

impl Greeting {
    fn check_version(self) -> Result<Nonce, HandshakeError> {
        let (ours, theirs) = (PROTOCOL_VERSION, self.version);
        if ours == theirs { Ok(self.nonce) } else { Err(HandshakeError::OtherVersion { ours, theirs }) }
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
    of_dialler: &'a Nonce,
    of_acceptor: &'a Nonce,
}

impl Proofs<'_> {
    fn proof(&self, role: Role) -> [u8; PROOF_BYTES] {
        let label = match role {
            Role::Dialler => b"chrono-flow dialler ",
            Role::Acceptor => b"chrono-flow acceptor",
        };
        let mac = Hmac::<Sha256>::new_from_slice(&[]).expect("HMAC takes keys of any length (RFC 2104)");
        let mac = mac.chain_update(label).chain_update(PROTOCOL_VERSION.to_le_bytes());
        mac.chain_update(self.of_dialler).chain_update(self.of_acceptor).finalize().into_bytes().into()
    }
}

async fn read_proof(stream: &mut (impl AsyncRead + Unpin)) -> io::Result<[u8; PROOF_BYTES]> {
    let mut proof = [0; PROOF_BYTES];
    stream.read_exact(&mut proof).await?;
    Ok(proof)
}

async fn send(stream: &mut (impl AsyncWrite + Unpin), bytes: &[u8]) -> io::Result<()> {
    stream.write_all(bytes).await?;
    stream.flush().await
}

async fn write_small(stream: &mut (impl AsyncWrite + Unpin), what: &impl Serialize) -> Result<(), HandshakeError> {
    let bytes = postcard::to_vec(what).map_err(|_| HandshakeError::Malformed)?;
    let length = u16::try_from(bytes.len()).ok().filter(|length| usize::from(*length) <= HELLO_BYTES_MAX);
    let length = length.ok_or(HandshakeError::Malformed)?;
    Ok(send(stream, &[length.to_le_bytes().as_slice(), &bytes].concat()).await?)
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
        assert_eq!(hex(&nonce_of_tls()[24..]), "00616e6420544c53");
        let proofs = Proofs { of_dialler: &dialler, of_acceptor: &acceptor };
        assert_eq!(hex(&proofs.proof(Role::Dialler)), "9c3db645a1567ae48e9371c2a464258457ee391367d8953e7086c06a17ddbf60");
        assert_eq!(hex(&proofs.proof(Role::Acceptor)), "01d20022b3bf4655915717aa9119cbfec32af513779ace8edfb3f9e3ee98f4ad");
        let hello = Hello { cluster: Some(ClusterId(Uuid::from_u128(1))), from: Name::Controller(2), service: Service::PeerSnapshots };
        let id = "00000000000000000000000000000001";
        assert_eq!(hex(&postcard::to_vec(&hello).unwrap()), format!("0110{id}000203"));
        let hello = Hello { cluster: None, from: Name::Worker(WorkerId("w".into())), service: Service::Controller };
        assert_eq!(hex(&postcard::to_vec(&hello).unwrap()), "0001017700");
        let reply = HelloReply::OtherCluster { ours: ClusterId(Uuid::from_u128(1)) };
        assert_eq!(hex(&postcard::to_vec(&reply).unwrap()), format!("0110{id}"));
    }
}
