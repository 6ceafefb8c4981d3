//! A small HTTP server on loopback whose responses a test decides, with or without TLS.

use std::collections::HashMap;
use std::io::{BufRead, BufReader, Read, Write};
use std::net::TcpListener;
use std::sync::{Arc, Mutex};
use std::time::Instant;

use rustls_pki_types::PrivateKeyDer;
use tokio_rustls::rustls::server::WebPkiClientVerifier;
use tokio_rustls::rustls::{RootCertStore, ServerConfig, ServerConnection, StreamOwned};

#[derive(Clone, Debug)]
pub struct Request {
    /// The path and the query.
    pub target: String,
    headers: HashMap<String, String>,
    pub body: String,
    pub at: Instant,
}

impl Request {
    pub fn header(&self, name: &str) -> &str {
        self.headers.get(name).map_or("", String::as_str)
    }
}

/// The status, further header lines, and the body. With the status 0, the server closes the connection instead.
pub type Reply = (u16, &'static str, String);

pub type Certified = rcgen::CertifiedKey<rcgen::KeyPair>;

pub fn self_signed() -> Certified {
    rcgen::generate_simple_self_signed(["127.0.0.1".to_owned()]).unwrap()
}

/// The settings of a server with this certificate. With `client`, it accepts only clients with that one.
pub fn tls(own: &Certified, client: Option<&Certified>) -> ServerConfig {
    let builder = ServerConfig::builder_with_provider(chrono_flow_platform::tls::provider()).with_safe_default_protocol_versions().unwrap();
    let verifier = client.map_or_else(WebPkiClientVerifier::no_client_auth, |client| {
        let mut roots = RootCertStore::empty();
        roots.add(client.cert.der().clone()).unwrap();
        WebPkiClientVerifier::builder_with_provider(roots.into(), chrono_flow_platform::tls::provider()).build().unwrap()
    });
    let key = PrivateKeyDer::Pkcs8(own.signing_key.serialize_der().into());
    builder.with_client_cert_verifier(verifier).with_single_cert(vec![own.cert.der().clone()], key).unwrap()
}

pub struct FarSide {
    /// Scheme, address and port.
    pub url: String,
    requests: Arc<Mutex<Vec<Request>>>,
}

impl FarSide {
    /// `answer` gets each request, and the URL of this server. The server runs until the end of the test's process.
    pub fn start(tls: Option<ServerConfig>, mut answer: impl FnMut(&Request, &str) -> Reply + Send + 'static) -> FarSide {
        let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
        let url = format!("{}://{}", if tls.is_some() { "https" } else { "http" }, listener.local_addr().unwrap());
        let far_side = FarSide { url: url.clone(), requests: Arc::default() };
        let (tls, requests) = (tls.map(Arc::new), far_side.requests.clone());
        let mut answer = move |request: Request| {
            requests.lock().unwrap().push(request.clone());
            answer(&request, &url)
        };
        std::thread::spawn(move || {
            for stream in listener.incoming().map_while(Result::ok) {
                match &tls {
                    Some(tls) => serve(StreamOwned::new(ServerConnection::new(tls.clone()).unwrap(), stream), &mut answer),
                    None => serve(stream, &mut answer),
                };
            }
        });
        far_side
    }

    pub fn requests(&self) -> Vec<Request> {
        self.requests.lock().unwrap().clone()
    }
}

/// None if the connection has ended early.
fn serve(stream: impl Read + Write, answer: &mut impl FnMut(Request) -> Reply) -> Option<()> {
    let mut stream = BufReader::new(stream);
    let head: Vec<String> = stream.by_ref().lines().map_while(Result::ok).take_while(|line| !line.is_empty()).collect();
    let target = head.first()?.split(' ').nth(1)?.to_owned();
    let headers = head.iter().filter_map(|line| line.split_once(": ")).map(|(name, value)| (name.to_lowercase(), value.to_owned()));
    let headers: HashMap<String, String> = headers.collect();
    let mut body = vec![0; headers.get("content-length").map_or(0, |length| length.parse().unwrap())];
    stream.read_exact(&mut body).ok()?;
    let reply = answer(Request { target, headers, body: String::from_utf8(body).expect("text"), at: Instant::now() });
    let (status, more, body) = Some(reply).filter(|(status, ..)| *status != 0)?;
    let response = format!("HTTP/1.1 {status} So\r\nconnection: close\r\n{more}content-length: {}\r\n\r\n{body}", body.len());
    stream.get_mut().write_all(response.as_bytes()).and_then(|()| stream.get_mut().flush()).ok()
}
