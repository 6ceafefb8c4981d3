//! Tests of the handshake: which callers are accepted, and the errors on both sides.

use std::fmt::Debug;
use std::time::{Duration, Instant};

use chrono_flow_model::{ClusterId, WorkerId};
use chrono_flow_rpc::auth::handshake::{HANDSHAKE_TIMEOUT, HELLO_BYTES_MAX, HandshakeError, Hello, Name, Service};
use chrono_flow_rpc::auth::secret::{ClusterSecret, SECRET_BYTES_MAX, SecretError};
use chrono_flow_rpc::released::handshake::{accept, dial};
use chrono_flow_rpc::services::wire::PROTOCOL_VERSION;
use tokio::io::{AsyncReadExt, AsyncWriteExt, duplex};

use crate::support::{CLUSTER, OTHER_CLUSTER, hello, secret};

const SERVICES: &[Service] = &[Service::Peer, Service::PeerSnapshots];
const GREETING_BYTES: usize = 8 + 4 + 32;
const PROOF_BYTES: usize = 32;

type Dialled = Result<(), HandshakeError>;
type Accepted = Result<Hello, HandshakeError>;

async fn meet(hello: Hello, cluster: Option<ClusterId>) -> (Dialled, Accepted) {
    let (mut one, mut other) = duplex(64);
    tokio::join!(dial(&mut one, None, &hello), accept(&mut other, None, cluster, SERVICES))
}

fn fails<T: Debug>(result: Result<T, HandshakeError>, says: &str) {
    let text = result.unwrap_err().to_string();
    assert!(text.contains(says), "{text}");
}

#[tokio::test]
async fn callers_of_this_cluster_or_of_none_are_accepted_and_identified() {
    for (ours, theirs) in [(None, None), (Some(CLUSTER), None), (None, Some(CLUSTER)), (Some(CLUSTER), Some(CLUSTER))] {
        let (dialled, accepted) = meet(hello(theirs), ours).await;
        dialled.unwrap();
        assert_eq!(accepted.unwrap(), hello(theirs));
    }
}

#[tokio::test]
async fn a_secret_is_never_used_in_plain_text_and_never_ignored() {
    let (secret, hello) = (secret("a secret of the cluster"), hello(None));
    let (mut one, mut other) = duplex(1024);
    let (dialled, accepted) = tokio::join!(dial(&mut one, Some(&secret), &hello), accept(&mut other, Some(&secret), None, SERVICES));
    fails(dialled, "accepts only TLS");
    fails(accepted, "accepts only TLS");
}

#[tokio::test]
async fn another_cluster_is_refused_by_name_on_both_sides() {
    let (dialled, accepted) = meet(hello(Some(OTHER_CLUSTER)), Some(CLUSTER)).await;
    fails(dialled, &format!("{CLUSTER}, not {OTHER_CLUSTER}"));
    fails(accepted, &format!("{OTHER_CLUSTER}, not {CLUSTER}"));
}

#[tokio::test]
async fn a_service_that_is_not_served_here_is_refused_by_name() {
    let worker = Hello { cluster: None, from: Name::Worker(WorkerId("w".into())), service: Service::Controller };
    let (dialled, accepted) = meet(worker, None).await;
    fails(dialled, "does not serve Controller");
    fails(accepted, "does not serve Controller");
}

/// The greeting of another version of the program.
fn greeting(version: u32) -> Vec<u8> {
    [b"chronofl".as_slice(), &version.to_le_bytes(), &[9; 32]].concat()
}

#[tokio::test]
async fn another_version_is_refused_by_name_on_both_sides() {
    let newer = PROTOCOL_VERSION + 1;
    let says = format!("uses version {newer} of the protocol, but this one uses version {PROTOCOL_VERSION}");
    let (mut one, mut other) = duplex(1024);
    one.write_all(&greeting(newer)).await.unwrap();
    fails(accept(&mut other, None, None, SERVICES).await, &says);
    let mut answer = [0; GREETING_BYTES];
    one.read_exact(&mut answer).await.unwrap();
    assert_eq!(answer[..12], greeting(PROTOCOL_VERSION)[..12], "the dialler is told the version too");

    let (mut one, mut other) = duplex(1024);
    other.write_all(&greeting(newer)).await.unwrap();
    fails(dial(&mut one, None, &hello(None)).await, &says);
}

#[tokio::test]
async fn other_protocols_are_recognized_by_their_first_bytes() {
    let (mut one, mut other) = duplex(1024);
    one.write_all(b"GET / HTTP/1.1\r\n\r\n").await.unwrap();
    fails(accept(&mut other, None, None, SERVICES).await, "is not a Chrono-Flow node");
    let (mut one, mut other) = duplex(1024);
    other.write_all(b"HTTP/1.1 400 Bad Request\r\n\r\n").await.unwrap();
    fails(dial(&mut one, None, &hello(None)).await, "is not a Chrono-Flow node");
    let (mut one, other) = duplex(1024);
    drop(other);
    fails(dial(&mut one, None, &hello(None)).await, "lost in the handshake");
}

/// Sends single bytes at this interval, or all at once.
async fn is_given_up_in_time(bytes: Vec<u8>, every: Option<Duration>) {
    let (mut one, mut other) = duplex(1024);
    let sending = tokio::spawn(async move {
        match every {
            None => one.write_all(&bytes).await.unwrap(),
            Some(every) => {
                for byte in bytes {
                    tokio::time::sleep(every).await;
                    if one.write_all(&[byte]).await.is_err() {
                        return None;
                    }
                }
            }
        }
        Some(one)
    });
    let since = Instant::now();
    fails(accept(&mut other, None, None, SERVICES).await, "did not finish the handshake within 5 s");
    let took = since.elapsed();
    assert!((HANDSHAKE_TIMEOUT..HANDSHAKE_TIMEOUT + Duration::from_secs(3)).contains(&took), "{took:?}");
    drop(other);
    drop(sending.await);
}

#[tokio::test]
async fn a_peer_that_says_nothing_or_stops_half_way_is_given_up_in_time() {
    let no_proof = [greeting(PROTOCOL_VERSION), vec![0; PROOF_BYTES - 1]].concat();
    tokio::join!(
        is_given_up_in_time(vec![], None),
        is_given_up_in_time(b"chro".to_vec(), None),
        is_given_up_in_time(greeting(PROTOCOL_VERSION), None),
        is_given_up_in_time(no_proof, None),
        // Single bytes don't extend the timeout.
        is_given_up_in_time(greeting(PROTOCOL_VERSION), Some(Duration::from_millis(500))),
    );
}

/// Sends the caller's proof, and then `bytes` in place of the hello.
async fn after_the_proof(bytes: &[u8]) -> Accepted {
    use hmac::{Hmac, KeyInit, Mac};
    let (mut one, mut other) = duplex(8 * 1024);
    let dialling = async {
        let ours = greeting(PROTOCOL_VERSION);
        one.write_all(&ours).await.unwrap();
        let mut theirs = [0; GREETING_BYTES];
        one.read_exact(&mut theirs).await.unwrap();
        let proof = Hmac::<sha2::Sha256>::new_from_slice(&[])
            .unwrap()
            .chain_update(b"chrono-flow dialler ")
            .chain_update(PROTOCOL_VERSION.to_le_bytes())
            .chain_update(&ours[12..])
            .chain_update(&theirs[12..])
            .finalize()
            .into_bytes();
        one.write_all(&proof).await.unwrap();
        one.write_all(bytes).await.unwrap();
    };
    let (accepted, ()) = tokio::join!(accept(&mut other, None, None, SERVICES), dialling);
    accepted
}

#[tokio::test]
async fn a_hello_that_is_too_long_or_malformed_is_refused() {
    let sound = postcard::to_vec(&hello(None)).unwrap();
    let framed = |length: usize, body: &[u8]| [&(length as u16).to_le_bytes(), body].concat();
    assert!(after_the_proof(&framed(sound.len(), &sound)).await.is_ok(), "the test speaks the protocol");
    fails(after_the_proof(&framed(HELLO_BYTES_MAX + 1, &[])).await, "longer than 1024 bytes");
    fails(after_the_proof(&framed(65_535, &[])).await, "longer than 1024 bytes");
    fails(after_the_proof(&framed(3, &[0xFF; 3])).await, "is not valid");
    let (mut one, mut other) = duplex(1024);
    let long = Hello { from: Name::Worker(WorkerId("w".repeat(2_000))), ..hello(None) };
    let dialling = async {
        let result = dial(&mut one, None, &long).await;
        drop(one);
        result
    };
    let (dialled, _) = tokio::join!(dialling, accept(&mut other, None, None, SERVICES));
    fails(dialled, "longer than 1024 bytes");
}

#[test]
fn a_secret_is_read_without_its_newline_and_never_shown() {
    assert!(secret("a secret of the cluster\n") == secret("a secret of the cluster"));
    assert!(secret("a secret of the cluster\r\n") == secret("a secret of the cluster"));
    assert!(secret("a secret of the cluster\n\n") != secret("a secret of the cluster"));
    assert_eq!(format!("{:?}", secret("a secret of the cluster")), "ClusterSecret(…)");
    let read = |text: &str| {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(file.path(), text).unwrap();
        ClusterSecret::read(file.path())
    };
    assert!(matches!(read("only fifteen ch\n"), Err(SecretError::TooShort { bytes: 15, .. })));
    assert!(read(&format!("{}\n", "x".repeat(SECRET_BYTES_MAX))).is_ok());
    assert!(matches!(read(&"x".repeat(SECRET_BYTES_MAX + 1)), Err(SecretError::TooLong { .. })));
    let missing = ClusterSecret::read("/no/such/file".as_ref()).unwrap_err().to_string();
    assert!(missing.contains("/no/such/file"), "{missing}");
}
