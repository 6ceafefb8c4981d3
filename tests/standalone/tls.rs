//! Tests of the API with TLS: the real program on real sockets, with changing files.

use std::io::{Read, Write};
use std::net::TcpStream;
use std::path::Path;
use std::process::{Command, Output};
use std::sync::Arc;

use rcgen::{BasicConstraints, CertificateParams, CertifiedIssuer, IsCa, KeyPair};
use tokio_rustls::rustls::{ClientConfig, ClientConnection, RootCertStore, Stream};
use ureq::tls::{Certificate, RootCerts, TlsConfig};

use crate::server::{Place, Server, eventually};

type Issuer = CertifiedIssuer<'static, KeyPair>;

fn authority() -> Issuer {
    let mut params = CertificateParams::default();
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    CertifiedIssuer::self_signed(params, KeyPair::generate().unwrap()).unwrap()
}

/// Writes a certificate for `localhost` to `api.pem`, and its key.
fn write_pair(place: &Place, issuer: &Issuer) {
    let key = KeyPair::generate().unwrap();
    let certificate = CertificateParams::new(["localhost".to_owned()]).unwrap().signed_by(&key, issuer).unwrap();
    std::fs::write(place.path("api.pem"), certificate.pem()).unwrap();
    std::fs::write(place.path("api-key.pem"), key.serialize_pem()).unwrap();
}

/// The status and the text of a response, or the error.
fn ask(url: &str, authority: &[u8]) -> Result<(u16, String), String> {
    let trusted = RootCerts::new_with_certs(&[Certificate::from_der(authority).to_owned()]);
    let tls = TlsConfig::builder().root_certs(trusted).unversioned_rustls_crypto_provider(chrono_flow_platform::tls::provider());
    let config = ureq::Agent::config_builder().http_status_as_error(false).tls_config(tls.build());
    let agent: ureq::Agent = config.proxy(None).build().into();
    let mut answer = agent.get(url).call().map_err(|error| error.to_string())?;
    Ok((answer.status().as_u16(), answer.body_mut().read_to_string().unwrap()))
}

fn port(server: &Server) -> u16 {
    server.wait_log("  API   http").rsplit_once(':').unwrap().1.parse().unwrap()
}

fn program(args: &[&str], env: &[(&str, &str)]) -> Output {
    Command::new(env!("CARGO_BIN_EXE_chrono-flow")).args(args).envs(env.iter().copied()).output().unwrap()
}

fn text(path: &Path) -> &str {
    path.to_str().unwrap()
}

#[test]
fn the_api_shows_the_certificate_in_its_files_and_takes_a_new_one() {
    let (place, first, second) = (Place::new(), authority(), authority());
    write_pair(&place, &first);
    let (certificate, key) = (place.path("api.pem"), place.path("api-key.pem"));
    let flags = ["--http-cert-file", text(&certificate), "--http-key-file", text(&key)];
    let server = place.launch(&flags, &[]);
    let port = port(&server);
    let (secure, plain) = (format!("https://localhost:{port}"), format!("http://localhost:{port}"));
    let ready = format!("{secure}/readyz");
    eventually("the server is ready", || ask(&ready, first.der()).is_ok_and(|(status, _)| status == 200).then_some(()));
    let (status, says) = ask(&plain, first.der()).unwrap();
    assert!(status == 400 && says.contains("https://"), "{says}");

    let ca = place.path("ca.pem");
    std::fs::write(&ca, first.pem()).unwrap();
    let listed = program(&["--server", &secure, "--ca-file", text(&ca), "job", "list"], &[]);
    assert!(listed.status.success(), "{listed:?}");
    let refused = program(&["--server", &secure, "job", "list"], &[]);
    assert!(!refused.status.success() && String::from_utf8_lossy(&refused.stderr).contains("certificate"), "{refused:?}");
    let listen = format!("127.0.0.1:{port}");
    let health = program(&[&["healthcheck", "--ready", "--http-listen", &listen], &flags[..]].concat(), &[]);
    assert!(health.status.success(), "{health:?}");

    // The key of another certificate.
    std::fs::write(&key, KeyPair::generate().unwrap().serialize_pem()).unwrap();
    server.wait_log("the API keeps its old certificate");
    assert!(ask(&ready, first.der()).is_ok());

    write_pair(&place, &second);
    server.wait_log("the API now uses the new certificate");
    assert!(ask(&ready, second.der()).is_ok());
    assert!(ask(&ready, first.der()).unwrap_err().contains("certificate"));
}

#[test]
fn http_2_is_supported_and_silent_clients_do_not_block_others() {
    let (place, issuer) = (Place::new(), authority());
    write_pair(&place, &issuer);
    let server = place.launch(&["--http-cert-file", "api.pem", "--http-key-file", "api-key.pem"], &[]);
    let port = port(&server);
    let mut roots = RootCertStore::empty();
    roots.add(issuer.der().clone()).unwrap();
    let provider = chrono_flow_platform::tls::provider();
    let config = ClientConfig::builder_with_provider(provider).with_safe_default_protocol_versions().unwrap();
    let mut config = config.with_root_certificates(roots).with_no_client_auth();
    let mut speaks = |offers: &[&[u8]]| {
        config.alpn_protocols = offers.iter().map(|offer| offer.to_vec()).collect();
        let mut connection = ClientConnection::new(Arc::new(config.clone()), "localhost".try_into().unwrap()).unwrap();
        let mut socket = TcpStream::connect(("127.0.0.1", port)).unwrap();
        let mut stream = Stream::new(&mut connection, &mut socket);
        stream.write_all(b"GET /healthz HTTP/1.1\r\nhost: localhost\r\nconnection: close\r\n\r\n").unwrap();
        let mut answer = Vec::new();
        let _ = stream.read_to_end(&mut answer);
        (connection.alpn_protocol().map(<[u8]>::to_vec), answer)
    };
    assert_eq!(speaks(&[b"h2", b"http/1.1"]).0.as_deref(), Some(b"h2".as_slice()));
    assert!(speaks(&[b"http/1.1"]).1.starts_with(b"HTTP/1.1 200"));

    // More connections than allowed. Some send nothing, some begin a handshake.
    let mut silent = Vec::new();
    for number in 0..600 {
        let mut stream = TcpStream::connect(("127.0.0.1", port)).unwrap();
        if number % 2 == 0 {
            let _ = stream.write_all(&[22, 3, 1, 2, 0, 1, 0, 1, 0xFC, 3, 3]);
        }
        silent.push(stream);
        if number % 100 == 99 {
            assert!(speaks(&[]).1.starts_with(b"HTTP/1.1 200"), "after {number}");
        }
    }
}

#[test]
fn beyond_loopback_the_api_speaks_tls_or_says_what_is_missing() {
    let place = Place::new();
    let mut bare = place.launch(&["--http-listen", "0.0.0.0:0"], &[]);
    assert_eq!(bare.wait_exit().code(), Some(1));
    let log = bare.log().join("\n");
    assert!(log.contains("--http-cert-file") && log.contains("--http-insecure"), "{log}");
    let behind_a_proxy = place.launch(&["--http-listen", "0.0.0.0:0", "--http-insecure"], &[]);
    assert!(ask(&format!("http://127.0.0.1:{}/healthz", port(&behind_a_proxy)), authority().der()).is_ok());

    // A controller has a secret, and therefore an authority.
    let place = Place::new();
    let env = [("CHRONO_FLOW_CLUSTER_SECRET", "a secret of this cluster")];
    let nowhere = "postgres://nobody@127.0.0.1:1/nothing";
    let flags = ["--role", "controller", "--node-id", "1", "--cluster", "1=127.0.0.1:1", "--rpc-listen", "127.0.0.1:0"];
    let flags =
        [&flags[..], &["--database-url", nowhere, "--http-listen", "0.0.0.0:0", "--http-host", "flow.example", "--http-open"]].concat();
    let controller = place.launch(&flags, &env);
    let port = port(&controller);
    let printed = program(&["ca"], &env);
    let ca = place.path("ca.pem");
    std::fs::write(&ca, printed.stdout).unwrap();
    for name in ["localhost", "127.0.0.1"] {
        let listed = program(&["--server", &format!("https://{name}:{port}"), "--ca-file", text(&ca), "cluster", "status"], &[]);
        assert!(listed.status.success(), "{listed:?}");
    }
    let of_another = program(&["ca"], &[("CHRONO_FLOW_CLUSTER_SECRET", "a secret of another one")]);
    std::fs::write(&ca, of_another.stdout).unwrap();
    let refused = program(&["--server", &format!("https://localhost:{port}"), "--ca-file", text(&ca), "cluster", "status"], &[]);
    assert!(!refused.status.success() && String::from_utf8_lossy(&refused.stderr).contains("certificate"), "{refused:?}");
}
