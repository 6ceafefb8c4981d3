//! Tests of TLS between nodes, with attackers between two nodes, and with nodes that claim a wrong name.

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, SystemTime};

use chrono_flow_model::WorkerId;
use chrono_flow_platform::tls::authority::{Authority, Certified, new_node_key};
use chrono_flow_platform::tls::certificate::Shown;
use chrono_flow_rpc::auth::credentials::{CredentialFiles, Credentials};
use chrono_flow_rpc::auth::handshake::{Hello, Name, Service};
use chrono_flow_rpc::auth::secret::ClusterSecret;
use chrono_flow_rpc::link::Connection;
use chrono_flow_rpc::released::handshake::dial;
use chrono_flow_rpc::tcp::dial::TcpDial;
use chrono_flow_rpc::tcp::listen::Listener;
use futures::future::join_all;
use rcgen::{BasicConstraints, CertificateParams, CertifiedIssuer, IsCa, KeyPair, SanType};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;
use tokio_rustls::TlsConnector;
use tokio_rustls::rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use tokio_rustls::rustls::{ClientConfig, DigitallySignedStruct, Error, SignatureScheme};

use crate::process::{Process, SECRET};
use crate::proxy::Proxy;
use crate::support::{credentials, secret};

const SERVICES: &[Service] = &[Service::Controller, Service::Worker, Service::Peer, Service::Join];
/// How much TLS adds to each record (RFC 8446, 5.2).
const TLS_RECORD_BYTES: usize = 5 + 1 + 16;
const WORDS: &[u8] = b"the password of the database is xyzzy";

fn worker(secret: &Arc<ClusterSecret>, name: &str) -> Arc<Credentials> {
    Credentials::new(Some(secret.clone()), Name::Worker(WorkerId(name.into()))).unwrap()
}

/// Echoes data to accepted callers, and counts the received bytes.
async fn echo(credentials: Arc<Credentials>) -> (String, Arc<AtomicUsize>) {
    let listener = Listener::bind("127.0.0.1:0", credentials).await.unwrap();
    let (address, heard) = (listener.local_addr().unwrap().to_string(), Arc::new(AtomicUsize::new(0)));
    let counts = heard.clone();
    let serve = move |_, mut stream: Connection| {
        let heard = counts.clone();
        async move {
            let mut bytes = [0; 1024];
            while let Ok(count @ 1..) = stream.read(&mut bytes).await {
                heard.fetch_add(count, Ordering::Relaxed);
                if stream.write_all(&bytes[..count]).await.is_err() || stream.flush().await.is_err() {
                    return;
                }
            }
        }
    };
    tokio::spawn(async move { listener.run(SERVICES, watch::Sender::new(None).subscribe(), serve, std::future::pending()).await });
    (address, heard)
}

fn dialler(credentials: Arc<Credentials>) -> TcpDial {
    TcpDial::new(credentials, watch::Sender::new(None).subscribe())
}

async fn is_echoed(stream: &mut Connection) -> bool {
    let mut answer = [0; WORDS.len()];
    stream.write_all(WORDS).await.is_ok()
        && stream.flush().await.is_ok()
        && stream.read_exact(&mut answer).await.is_ok()
        && answer == *WORDS
}

/// A proxy that passes all data through `change`. Its first argument tells whether the data comes from the caller. If it returns false, the
/// connection is closed.
async fn middle(target: String, change: fn(bool, &mut [u8]) -> bool) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap().to_string();
    tokio::spawn(async move {
        while let Ok((one, _)) = listener.accept().await {
            let other = TcpStream::connect(&target).await.unwrap();
            tokio::spawn(async move {
                let ((mut up, mut to_one), (mut down, mut to_other)) = (one.into_split(), other.into_split());
                let pass = async |from: &mut tokio::net::tcp::OwnedReadHalf, to: &mut tokio::net::tcp::OwnedWriteHalf, is_up| {
                    let mut bytes = vec![0; 4096];
                    while let Ok(count @ 1..) = from.read(&mut bytes).await {
                        if !change(is_up, &mut bytes[..count]) {
                            return;
                        }
                        if to.write_all(&bytes[..count]).await.is_err() {
                            // This side has closed the connection. Its last words may still be on their way to the other one.
                            std::future::pending::<()>().await;
                        }
                    }
                };
                tokio::select! {
                    () = pass(&mut up, &mut to_other, true) => {}
                    () = pass(&mut down, &mut to_one, false) => {}
                }
            });
        }
    });
    address
}

#[tokio::test]
async fn an_attacker_between_two_nodes_can_neither_read_nor_change_data() {
    let secret = secret(SECRET);
    let (address, heard) = echo(credentials(Some(secret.clone()), 2)).await;
    let proxy = Proxy::new(address.clone()).await;
    let recording = proxy.record();
    let mut stream = dialler(credentials(Some(secret.clone()), 1)).connect(&proxy.address, Service::Peer).await.unwrap();
    assert!(is_echoed(&mut stream).await);
    let said = recording.lock().unwrap().concat();
    assert!(said.len() > WORDS.len() && !said.windows(5).any(|part| part == b"xyzzy" || part == b"chron"), "{}", said.len());
    assert_eq!(heard.swap(0, Ordering::Relaxed), WORDS.len());

    // A wrong bit closes the connection, during the handshake and after it. No wrong data is accepted.
    let in_handshake = |is_up: bool, bytes: &mut [u8]| {
        bytes[bytes.len() - 1] ^= u8::from(is_up);
        true
    };
    let in_words = |_: bool, bytes: &mut [u8]| {
        bytes[bytes.len() / 2] ^= u8::from(bytes.len() == WORDS.len() + TLS_RECORD_BYTES);
        true
    };
    let dial = dialler(credentials(Some(secret), 1));
    assert!(dial.connect(&middle(address.clone(), in_handshake).await, Service::Peer).await.is_err());
    let mut stream = dial.connect(&middle(address, in_words).await, Service::Peer).await.unwrap();
    assert!(!is_echoed(&mut stream).await);
    assert_eq!(heard.load(Ordering::Relaxed), 0);
}

#[tokio::test]
async fn breaking_off_tls_does_not_lead_to_plain_text() {
    let secret = secret(SECRET);
    let (address, heard) = echo(credentials(Some(secret.clone()), 2)).await;
    let no_tls = |is_up: bool, bytes: &mut [u8]| !(is_up && bytes[0] == 22);
    let address = middle(address, no_tls).await;
    let error = dialler(credentials(Some(secret), 1)).connect(&address, Service::Peer).await.err().unwrap();
    assert!(error.to_string().contains("something between them"), "{error}");
    assert_eq!(heard.load(Ordering::Relaxed), 0);
}

#[tokio::test]
async fn each_service_accepts_only_the_right_kind_of_node() {
    let secret = secret(SECRET);
    let (controller, _) = echo(credentials(Some(secret.clone()), 1)).await;
    let (one, _) = echo(worker(&secret, "one")).await;
    let says = |error: io::Error, what: &str| assert!(error.to_string().contains(what), "{error}");
    let a_worker = dialler(worker(&secret, "two"));
    assert!(a_worker.connect(&controller, Service::Controller).await.is_ok());
    says(a_worker.connect(&controller, Service::Peer).await.err().unwrap(), "worker two may not use the service Peer");
    says(a_worker.connect(&one, Service::Worker).await.err().unwrap(), "worker two may not use the service Worker");
    assert!(dialler(worker(&secret, "one")).connect(&one, Service::Worker).await.is_ok(), "its own health");
    let a_controller = dialler(credentials(Some(secret.clone()), 2));
    assert!(a_controller.connect(&one, Service::Worker).await.is_ok());
    says(a_controller.connect(&one, Service::Peer).await.err().unwrap(), "another node has this address: chrono-flow:worker/one");
    let to_workers = a_controller.to(Service::Worker);
    assert!(to_workers.dial_worker(&one, &WorkerId("one".into())).await.is_ok());
    says(to_workers.dial_worker(&one, &WorkerId("two".into())).await.err().unwrap(), "another node");
}

#[tokio::test]
async fn certificates_of_a_custom_ca_identify_nodes_until_they_expire() {
    let dir = tempfile::tempdir().unwrap();
    let mut params = CertificateParams::default();
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    let issuer = CertifiedIssuer::self_signed(params, KeyPair::generate().unwrap()).unwrap();
    let ca = dir.path().join("ca.pem");
    std::fs::write(&ca, issuer.pem()).unwrap();
    let of = |id: u64, certified: u64, year: i32| {
        let (key, mut params) = (KeyPair::generate().unwrap(), CertificateParams::default());
        params.subject_alt_names = vec![SanType::URI(format!("chrono-flow:controller/{certified}").try_into().unwrap())];
        params.not_after = rcgen::date_time_ymd(year, 1, 1);
        let [certificate, private] = ["pem", "key"].map(|kind| dir.path().join(format!("{id}-{year}.{kind}")));
        std::fs::write(&certificate, params.signed_by(&key, &issuer).unwrap().pem()).unwrap();
        std::fs::write(&private, key.serialize_pem()).unwrap();
        let files = CredentialFiles { authorities: ca.clone(), certificate, key: private };
        Credentials::from_files(&files, Name::Controller(id)).map(|(credentials, _)| credentials)
    };
    let (address, _) = echo(of(1, 1, 4000).unwrap()).await;
    assert!(is_echoed(&mut dialler(of(2, 2, 4000).unwrap()).connect(&address, Service::Peer).await.unwrap()).await);
    let expired = dialler(of(2, 2, 2020).unwrap()).connect(&address, Service::Peer).await.err().unwrap();
    assert!(expired.to_string().contains("certificate"), "{expired}");
    let by_secret = dialler(credentials(Some(secret(SECRET)), 2));
    assert!(by_secret.connect(&address, Service::Peer).await.is_err());
    let stranger = || credentials(None, 2);
    assert!(dialler(stranger()).connect(&address, Service::Peer).await.is_err());
    let (plain, _) = echo(stranger()).await;
    assert!(dialler(of(2, 2, 4000).unwrap()).connect(&plain, Service::Peer).await.is_err());
    let wrong = of(2, 3, 4000).err().unwrap().to_string();
    assert!(wrong.contains("chrono-flow:controller/2"), "{wrong}");
}

#[tokio::test]
async fn nodes_connect_with_the_old_or_the_new_secret_during_a_rotation() {
    const NEW: &str = "another secret of the cluster";
    let (old, both, new) = (secret(SECRET), secret(&format!("{NEW}\nold: {SECRET}\n")), secret(NEW));
    let node = |secret: &Arc<ClusterSecret>, id| credentials(Some(secret.clone()), id);
    let (of_old, of_both, of_new) = (node(&old, 1), node(&both, 2), node(&new, 3));
    let callers = of_both.callers.clone();
    let [at_old, at_both, at_new] = [echo(of_old.clone()).await.0, echo(of_both.clone()).await.0, echo(of_new.clone()).await.0];
    let talk = async |from: &Arc<Credentials>, to: &str| dialler(from.clone()).connect(to, Service::Peer).await;
    assert!(talk(&of_both, &at_old).await.is_ok() && talk(&of_both, &at_new).await.is_ok());
    assert!(talk(&of_new, &at_both).await.is_ok() && callers.with_old_secret().is_empty());
    assert!(talk(&of_old, &at_new).await.is_err() && talk(&of_new, &at_old).await.is_err());
    let mut stream = talk(&of_old, &at_both).await.unwrap();
    assert!(is_echoed(&mut stream).await && callers.with_old_secret().concat().contains("controller 1"), "{:?}", callers.with_old_secret());

    // Removing the old secret closes all connections that used it. Only nodes with the new one can connect again.
    of_both.renew(&node(&new, 2));
    assert!(!is_echoed(&mut stream).await);
    assert!(talk(&of_old, &at_both).await.is_err());
    of_old.renew(&node(&both, 1));
    assert!(talk(&of_old, &at_both).await.is_ok() && talk(&of_new, &at_old).await.is_ok());
}

#[tokio::test]
async fn a_worker_sends_its_invitation_only_to_the_cluster_that_created_it() {
    let authority = Authority::of_nodes(SECRET.as_bytes()).key();
    let guest = || Credentials::invited(WorkerId("w".into()), vec![authority], None).unwrap();
    let (right, _) = echo(credentials(Some(secret(SECRET)), 2)).await;
    let (impostor, heard) = echo(credentials(Some(secret("a secret of another cluster")), 2)).await;
    let (plain, overheard) = echo(credentials(None, 2)).await;
    let refused = dialler(guest()).connect(&impostor, Service::Join).await.err().unwrap().to_string();
    assert!(refused.contains("the cluster that this invitation is for"), "{refused}");
    assert!(dialler(guest()).connect(&plain, Service::Join).await.is_err());
    for service in [Service::Controller, Service::Peer, Service::PeerSnapshots, Service::Worker] {
        assert!(dialler(guest()).connect(&right, service).await.is_err(), "{service:?}");
    }
    let flips = |is_up: bool, bytes: &mut [u8]| {
        bytes[bytes.len() - 1] ^= u8::from(!is_up);
        true
    };
    assert!(dialler(guest()).connect(&middle(right, flips).await, Service::Join).await.is_err());
    assert_eq!((heard.load(Ordering::Relaxed), overheard.load(Ordering::Relaxed)), (0, 0));
}

/// A caller with this certificate that trusts every server.
fn caller(certified: Certified) -> TlsConnector {
    let provider = chrono_flow_platform::tls::provider();
    let config = ClientConfig::builder_with_provider(provider).with_safe_default_protocol_versions().unwrap().dangerous();
    let config = config.with_custom_certificate_verifier(Arc::new(Anybody)).with_client_cert_resolver(Shown::fixed(certified).unwrap());
    TlsConnector::from(Arc::new(config))
}

/// Claims to be controller 1.
async fn is_accepted(address: &str, caller: &TlsConnector) -> bool {
    let stream = TcpStream::connect(address).await.expect("the node listens");
    stream.set_nodelay(true).unwrap();
    let Ok(mut stream) = caller.connect("nobody".try_into().unwrap(), stream).await else { return false };
    dial(&mut stream, None, &Hello { cluster: None, from: Name::Controller(1), service: Service::Worker }).await.is_ok()
}

/// Sends these bytes. Returns whether the node keeps the connection, as it does with a member.
async fn stays_open(address: &str, bytes: &[u8]) -> bool {
    let mut stream = TcpStream::connect(address).await.expect("the node listens");
    let _ = stream.write_all(bytes).await;
    tokio::time::timeout(Duration::from_secs(30), stream.read_to_end(&mut Vec::new())).await.is_err()
}

#[derive(Debug)]
struct Anybody;

impl ServerCertVerifier for Anybody {
    fn verify_server_cert(
        &self,
        _: &rustls_pki_types::CertificateDer<'_>,
        _: &[rustls_pki_types::CertificateDer<'_>],
        _: &rustls_pki_types::ServerName<'_>,
        _: &[u8],
        _: rustls_pki_types::UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        Ok(ServerCertVerified::assertion())
    }
    fn verify_tls12_signature(
        &self,
        _: &[u8],
        _: &rustls_pki_types::CertificateDer<'_>,
        _: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        Ok(HandshakeSignatureValid::assertion())
    }
    fn verify_tls13_signature(
        &self,
        _: &[u8],
        _: &rustls_pki_types::CertificateDer<'_>,
        _: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        Ok(HandshakeSignatureValid::assertion())
    }
    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        vec![SignatureScheme::ED25519]
    }
}

/// How much memory a flood of refused connections may use.
const GROWTH_BYTES_MAX: u64 = 32 * 1024 * 1024;

/// `CHRONO_FLOW_STRANGERS` sets a higher number.
#[tokio::test(flavor = "multi_thread")]
async fn no_foreign_expired_replayed_or_malformed_connection_is_accepted_however_many_come() {
    const NAME: &str = "chrono-flow:controller/1";
    let mut process = Process::start().await;
    let ours = Authority::of_nodes(SECRET.as_bytes());
    let valid_until = |until| {
        let (private, public) = new_node_key().unwrap();
        Certified { chain: vec![ours.node_with_key(&[NAME], &public, until).unwrap()], key: private.try_into().unwrap() }
    };
    let day = Duration::from_secs(86_400);
    let member = caller(valid_until(SystemTime::now() + day));
    let strangers = [
        Authority::of_nodes(b"a secret of another cluster").node(NAME).unwrap(),
        Authority::of_api(SECRET.as_bytes()).node(NAME).unwrap(),
        ours.node("chrono-flow:controller/2").unwrap(),
        ours.node("chrono-flow:worker/w").unwrap(),
        ours.node("chrono-flow:controller/1/").unwrap(),
        valid_until(SystemTime::now() - day),
    ]
    .map(caller);
    let proxy = Proxy::new(process.address.clone()).await;
    let recording = proxy.record();
    assert!(is_accepted(&proxy.address, &member).await, "the test speaks the protocol");
    let replay = recording.lock().unwrap().concat();

    let before = process.resident();
    let number = std::env::var("CHRONO_FLOW_STRANGERS").map_or(2_000, |text| text.parse::<usize>().unwrap());
    for round in 0..number / 10 {
        // Changes the random bytes of the first message (RFC 8446, 4.1.2), or its type.
        let changed = |place: usize| {
            let mut bytes = replay.clone();
            bytes[place] ^= (round % 255 + 1) as u8;
            bytes
        };
        let texts = [replay.clone(), changed(11 + round % 32), changed(5), vec![0xff; 512]];
        let (accepted, open) = tokio::join!(
            join_all(strangers.iter().map(|stranger| is_accepted(&process.address, stranger))),
            join_all(texts.iter().map(|bytes| stays_open(&process.address, bytes))),
        );
        assert!(!accepted.contains(&true) && !open.contains(&true), "{accepted:?} {open:?}");
    }
    assert!(is_accepted(&process.address, &member).await, "members are still let in");
    let grown = process.resident().saturating_sub(before);
    println!("{number} connections were refused. Memory grew by {grown} bytes, and the log has {} lines", process.log().lines().count());
    assert!(!process.log().contains("Received a "), "the warnings of rustls have no limit");
    assert!(grown < GROWTH_BYTES_MAX, "{grown} bytes");
    process.is_well();
    process.stop().await;
}
