//! Tests that a node with a secret refuses plain text in both directions, and that both sides learn why.

use chrono_flow_rpc::auth::handshake::{HandshakeError, Service};
use chrono_flow_rpc::released::handshake::accept;
use chrono_flow_rpc::services::wire::PROTOCOL_VERSION;
use chrono_flow_rpc::tcp::dial::TcpDial;
use hmac::{Hmac, KeyInit, Mac};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;

use crate::process::{Process, SECRET};
use crate::support::{credentials, secret, until};

const REFUSAL: &str = "the other node uses plain text, but this one accepts only TLS. Give it the cluster secret (--cluster-secret-file)";
const OTHER_VERSION: &str = "the other node uses version 1 of the protocol, but this one uses version 2. Upgrade the older node";
const NONCE: [u8; 32] = [9; 32];

fn greeting(version: u32) -> Vec<u8> {
    [b"chronofl".as_slice(), &version.to_le_bytes(), &NONCE].concat()
}

/// Reads a greeting of this version of the protocol, and returns its nonce.
async fn read_greeting(stream: &mut TcpStream) -> Vec<u8> {
    let mut theirs = [0; 44];
    stream.read_exact(&mut theirs).await.unwrap();
    assert_eq!(theirs[..12], greeting(PROTOCOL_VERSION)[..12]);
    theirs[12..].to_vec()
}

async fn rest(mut stream: TcpStream) -> Vec<u8> {
    let mut bytes = Vec::new();
    stream.read_to_end(&mut bytes).await.unwrap();
    bytes
}

/// Lets a node with the secret call a node without TLS, which closes the first connection and passes the second to `serve`. Returns the
/// caller's error, and the result of `serve`.
async fn call_plain_node<T>(serve: impl AsyncFnOnce(TcpStream) -> T) -> (String, T) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap().to_string();
    let serving = async {
        let first = accept(&mut listener.accept().await.unwrap().0, None, None, &[Service::Peer]).await;
        assert!(matches!(first, Err(HandshakeError::NotOurs)), "{first:?}");
        serve(listener.accept().await.unwrap().0).await
    };
    let dial = TcpDial::new(credentials(Some(secret(SECRET)), 1), watch::Sender::new(None).subscribe());
    let (dialled, served) = tokio::join!(dial.connect(&address, Service::Peer), serving);
    (dialled.err().expect("it is refused").to_string(), served)
}

#[tokio::test]
async fn a_caller_in_plain_text_is_refused_even_if_it_proves_the_secret() {
    let process = Process::start().await;
    let mut stream = TcpStream::connect(&process.address).await.unwrap();
    stream.write_all(&greeting(PROTOCOL_VERSION)).await.unwrap();
    let theirs = read_greeting(&mut stream).await;
    let proved = [b"chrono-flow dialler ".as_slice(), &PROTOCOL_VERSION.to_le_bytes(), &NONCE, &theirs].concat();
    let proof = Hmac::<sha2::Sha256>::new_from_slice(SECRET.as_bytes()).unwrap().chain_update(proved).finalize().into_bytes();
    stream.write_all(&proof).await.unwrap();
    assert_eq!(rest(stream).await, [0; 32]);
    until("the log names the cause", async || process.log().contains(REFUSAL)).await;
    process.stop().await;
}

#[tokio::test]
async fn a_called_node_without_a_secret_is_refused_and_both_sides_say_why() {
    let (error, accepted) = call_plain_node(async |mut stream| accept(&mut stream, None, None, &[Service::Peer]).await).await;
    assert!(error.starts_with(REFUSAL), "{error}");
    assert!(matches!(accepted, Err(HandshakeError::OtherSecret)), "{accepted:?}");
}

#[tokio::test]
async fn a_called_node_in_plain_text_gets_neither_a_proof_nor_a_hello() {
    let (error, heard) = call_plain_node(async |mut stream| {
        read_greeting(&mut stream).await;
        stream.write_all(&[greeting(PROTOCOL_VERSION), vec![7; 32]].concat()).await.unwrap();
        rest(stream).await
    })
    .await;
    assert!(error.starts_with(REFUSAL), "{error}");
    assert_eq!(heard, [0; 32]);
}

/// Release 1 has no TLS. It names both versions if it gets a greeting.
#[tokio::test]
async fn a_node_of_release_1_learns_the_version_in_both_directions() {
    let process = Process::start().await;
    let mut stream = TcpStream::connect(&process.address).await.unwrap();
    stream.write_all(&greeting(1)).await.unwrap();
    read_greeting(&mut stream).await;
    until("the log names the cause", async || process.log().contains(OTHER_VERSION)).await;
    process.stop().await;

    let (error, ()) = call_plain_node(async |mut stream| {
        read_greeting(&mut stream).await;
        stream.write_all(&greeting(1)).await.unwrap();
    })
    .await;
    assert_eq!(error, OTHER_VERSION);
}
