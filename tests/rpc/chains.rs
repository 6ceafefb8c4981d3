//! Holds the check of a server's certificate against `openssl verify`, on chains with one or more deviations.

use std::path::Path;
use std::process::Command;
use std::sync::Arc;

use proptest::prelude::*;
use proptest::strategy::ValueTree;
use proptest::test_runner::TestRunner;
use tokio_rustls::rustls::pki_types::pem::PemObject;
use tokio_rustls::rustls::pki_types::{CertificateDer, PrivateKeyDer};
use tokio_rustls::rustls::sign::{CertifiedKey, SingleCertAndKey};
use tokio_rustls::rustls::{ClientConnection, Connection, ServerConfig, ServerConnection};

use chrono_flow_platform::tls::{self, trust};

const HOST: &str = "db.example.org";
const RANDOM_CHAINS: usize = 120;
/// Stands for a certificate that has expired.
const EXPIRED: &str = "basicConstraints=critical,CA:TRUE#expired";
const UNKNOWN: &str = "1.2.3.4=critical,DER:0500";
/// The extensions of each certificate, separated by `;`. The first is the usual one. Without any, a certificate has version 1.
const AUTHORITIES: &[&str] = &[
    "basicConstraints=critical,CA:TRUE;keyUsage=keyCertSign",
    "",
    EXPIRED,
    "basicConstraints=CA:FALSE",
    "basicConstraints=CA:TRUE;nameConstraints=permitted;email:other.org",
    "nsCertType=sslCA",
    "subjectKeyIdentifier=hash",
    "keyUsage=keyCertSign",
    "basicConstraints=CA:TRUE,pathlen:0",
    "basicConstraints=CA:TRUE;keyUsage=digitalSignature",
    "basicConstraints=CA:TRUE;extendedKeyUsage=clientAuth",
    "basicConstraints=CA:TRUE;extendedKeyUsage=serverAuth",
    "basicConstraints=CA:TRUE;1.2.3.4=critical,DER:0500",
    "basicConstraints=CA:TRUE;nameConstraints=critical,permitted;DNS:example.org",
    "basicConstraints=CA:TRUE;nameConstraints=critical,permitted;DNS:other.org",
    "basicConstraints=CA:TRUE;nameConstraints=excluded;DNS:example.org",
];
const SERVERS: &[&str] = &[
    "subjectAltName=DNS:db.example.org",
    "",
    "subjectAltName=DNS:db.example.org#expired",
    "#expired",
    "basicConstraints=CA:FALSE",
    "basicConstraints=critical,CA:TRUE",
    "basicConstraints=critical,CA:TRUE;extendedKeyUsage=clientAuth",
    "basicConstraints=critical,CA:TRUE;1.2.3.4=critical,DER:0500",
    "subjectAltName=DNS:other.org",
    "subjectAltName=DNS:*.example.org",
    "subjectAltName=DNS:*.org",
    "subjectAltName=IP:192.0.2.1",
    "subjectAltName=email:a@example.org",
    "subjectAltName=DNS:db.example.org;keyUsage=keyCertSign",
    "subjectAltName=DNS:db.example.org;extendedKeyUsage=clientAuth",
    "subjectAltName=DNS:db.example.org;authorityKeyIdentifier=DER:30068004DEADBEEF",
    "subjectAltName=DNS:db.example.org;nsCertType=client",
    UNKNOWN,
];

/// The authorities from the root down, then the server. The CA file has the one at `trusted`.
#[derive(Debug)]
struct Chain {
    links: Vec<&'static str>,
    trusted: usize,
}

fn openssl(dir: &Path, arguments: &str) -> bool {
    let mut command = Command::new("openssl");
    // Otherwise `x509` spends most of its time on the authorities of the machine.
    command.env("SSL_CERT_FILE", "/dev/null");
    command.args(arguments.split_whitespace()).current_dir(dir).output().unwrap().status.success()
}

fn request(dir: &Path, name: &str, subject: &str, key: &str) {
    assert!(openssl(dir, &format!("req -new -newkey {key} -nodes -keyout {name}.key -subj /CN={subject} -out {name}.csr")));
}

/// Writes the files `ca`, `server` and `between`.
fn issue(dir: &Path, chain: &Chain, flags: &str) {
    let last = chain.links.len() - 1;
    let name = |index: usize| if index == last { "server".to_owned() } else { format!("a{index}") };
    for (index, link) in chain.links.iter().enumerate() {
        let (extensions, days) = link.strip_suffix("#expired").map_or((*link, 2), |extensions| (extensions, -1));
        std::fs::write(dir.join("extensions"), extensions.replace(';', "\n").replace("\nDNS", ";DNS").replace("\nemail", ";email"))
            .unwrap();
        let own = name(index);
        let signer = if index == 0 { format!("-signkey {own}.key") } else { format!("-CA {0} -CAkey {0}.key {flags}", name(index - 1)) };
        let extensions = if extensions.is_empty() { "" } else { "-extfile extensions" };
        // Longer than RFC 5280 allows.
        let serial = format!("0x{}", "7f".repeat(22));
        let arguments = format!("x509 -req -in {own}.csr {signer} -days {days} -set_serial {serial}0{index} {extensions} -out {own}");
        assert!(openssl(dir, &arguments), "{chain:?}");
    }
    let read = |index: usize| std::fs::read_to_string(dir.join(name(index))).unwrap();
    std::fs::write(dir.join("ca"), read(chain.trusted)).unwrap();
    // If the server's own certificate is trusted, nothing above it matters. OpenSSL would still follow a root that the server sends.
    let top = if chain.trusted == last { last } else { 0 };
    std::fs::write(dir.join("between"), (top..=last).rev().map(read).collect::<String>()).unwrap();
}

/// A handshake in memory. The error is the one that users see.
fn shake_hands(dir: &Path, check: trust::Check) -> Result<(), String> {
    let chain = CertificateDer::pem_file_iter(dir.join("between")).unwrap().map(Result::unwrap).collect();
    let key = tls::provider().key_provider.load_private_key(PrivateKeyDer::from_pem_file(dir.join("server.key")).unwrap()).unwrap();
    let server = ServerConfig::builder_with_provider(tls::provider()).with_safe_default_protocol_versions().unwrap();
    let server = server.with_no_client_auth().with_cert_resolver(Arc::new(SingleCertAndKey::from(CertifiedKey::new(chain, key))));
    let client = trust::Trust::file(&dir.join("ca")).map_err(|error| format!("{error:#}"))?.client(check);
    let mut from: Connection = ClientConnection::new(Arc::new(client), HOST.try_into().unwrap()).unwrap().into();
    let mut to: Connection = ServerConnection::new(Arc::new(server)).unwrap().into();
    while from.is_handshaking() || to.is_handshaking() {
        let mut bytes = Vec::new();
        while from.wants_write() {
            from.write_tls(&mut bytes).unwrap();
        }
        let mut rest = &bytes[..];
        while !rest.is_empty() {
            to.read_tls(&mut rest).unwrap();
            to.process_new_packets().map_err(|error| trust::explain(&error, ""))?;
        }
        std::mem::swap(&mut from, &mut to);
    }
    Ok(())
}

const P256: &str = "ec -pkeyopt ec_paramgen_curve:P-256";

#[test]
#[ignore = "needs OpenSSL"]
fn no_chain_is_accepted_that_openssl_refuses() {
    let folder = tempfile::tempdir().unwrap();
    let dir = folder.path();
    [("a0", "root"), ("a1", "middle"), ("a2", "low"), ("server", &format!("{HOST}/emailAddress=a@example.org"))]
        .iter()
        .for_each(|(name, subject)| request(dir, name, subject, P256));
    let (usual, mut chains) = (AUTHORITIES[0], Vec::new());
    for server in SERVERS {
        chains.extend([Chain { links: vec![server], trusted: 0 }, Chain { links: vec![usual, server], trusted: 0 }]);
    }
    for (odd, server) in AUTHORITIES.iter().flat_map(|odd| [SERVERS[0], SERVERS[1], SERVERS[4]].map(|server| (*odd, server))) {
        chains.extend([[odd, usual, server], [usual, odd, server]].map(|links| Chain { links: links.to_vec(), trusted: 0 }));
    }
    let mostly_usual = |all: &'static [&'static str]| prop_oneof![Just(all[0]), prop::sample::select(all)];
    let random = (prop::collection::vec(mostly_usual(AUTHORITIES), 1..4), mostly_usual(SERVERS), 0..4_usize);
    let mut runner = TestRunner::deterministic();
    for (mut links, server, trusted) in (0..RANDOM_CHAINS).map(|_| random.new_tree(&mut runner).unwrap().current()) {
        links.push(server);
        chains.push(Chain { trusted: trusted % links.len(), links });
    }
    let (mut wrong, mut accepted) = (Vec::new(), 0);
    for chain in &chains {
        issue(dir, chain, "");
        for (check, flags) in [(trust::Check::Name, format!("-verify_hostname {HOST}")), (trust::Check::Authority, String::new())] {
            // As curl, which ends a chain at any trusted certificate.
            let verify = format!("verify -partial_chain -purpose sslserver {flags} -trusted ca -untrusted between server");
            let is_accepted = shake_hands(dir, check).is_ok();
            accepted += usize::from(is_accepted);
            wrong.extend((is_accepted && !openssl(dir, &verify)).then(|| format!("{check:?} {chain:?}")));
        }
    }
    assert!(wrong.is_empty(), "{} of {accepted}:\n{}", wrong.len(), wrong.join("\n"));
    assert!(accepted > chains.len() / 2, "only {accepted} checks of {} chains have passed", chains.len());
}

#[test]
#[ignore = "needs OpenSSL"]
fn a_chain_that_only_openssl_accepts_is_refused_with_its_cause() {
    let folder = tempfile::tempdir().unwrap();
    let dir = folder.path();
    request(dir, "server", HOST, P256);
    let policies = "subjectAltName=DNS:db.example.org;certificatePolicies=critical,1.2.3";
    let by_directory = "basicConstraints=CA:TRUE;nameConstraints=critical,DER:3015a0133011a40f300d310b3009060355040613024445";
    for (key, flags, [authority, server], said) in [
        ("ec -pkeyopt ec_paramgen_curve:P-521", "", [AUTHORITIES[0], SERVERS[0]], "P-521, which is not supported"),
        (P256, "-sha512", [AUTHORITIES[0], SERVERS[0]], "ECDSA with SHA-512, which"),
        ("rsa:2048", "-sigopt rsa_padding_mode:pss -sigopt rsa_pss_saltlen:max", [AUTHORITIES[0], SERVERS[0]], "RSA-PSS"),
        (P256, "", [AUTHORITIES[0], policies], "`certificatePolicies`"),
        (P256, "", [by_directory, SERVERS[0]], "`dirName`"),
        (P256, "", [EXPIRED, SERVERS[0]], "the certificate of its authority has expired"),
    ] {
        request(dir, "a0", "root", key);
        issue(dir, &Chain { links: vec![authority, server], trusted: 0 }, flags);
        let refusal = shake_hands(dir, trust::Check::Name).unwrap_err();
        assert!(refusal.contains(said), "{said}: {refusal}");
    }
    assert!(openssl(dir, "x509 -in a0 -trustout -addtrust serverAuth -out ca"));
    assert!(shake_hands(dir, trust::Check::Name).unwrap_err().contains("openssl x509 -in FILE"));
}

#[test]
#[ignore = "needs OpenSSL"]
fn the_subject_of_the_authority_is_refused_only_for_a_server_that_webpki_refuses_too() {
    let folder = tempfile::tempdir().unwrap();
    let dir = folder.path();
    ["a0", "server"].iter().for_each(|name| request(dir, name, HOST, P256));
    let without_ids = "subjectAltName=DNS:db.example.org;subjectKeyIdentifier=none;authorityKeyIdentifier=none";
    issue(dir, &Chain { links: vec![AUTHORITIES[0], without_ids], trusted: 0 }, "");
    assert_eq!(shake_hands(dir, trust::Check::Name), Ok(()), "every release has accepted it, and its signature is valid");
    issue(dir, &Chain { links: vec![AUTHORITIES[0], ""], trusted: 0 }, "");
    assert!(!openssl(dir, "verify -trusted ca server"));
    assert!(shake_hands(dir, trust::Check::Name).unwrap_err().contains("the same subject as its authority"));
}
