//! HTTP jobs beside curl: both get the same task, and the server must see the same requests. The proxy is a real Squid, and the
//! certificates and the TLS server are OpenSSL's.

use std::io::Write;
use std::net::{TcpListener, TcpStream};
use std::path::Path;
use std::process::{Child, Command, Output, Stdio};
use std::sync::{Arc, Mutex};

use chrono_flow_agent::http_request::{SUBCOMMAND, encode};
use serde_json::{Value, json};

use crate::requests::read_request;
use crate::wait::eventually;

type Env<'a> = &'a [(&'a str, &'a str)];

struct Running(Child);

impl Drop for Running {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

fn start(command: impl FnOnce(u16) -> Command) -> (Running, u16) {
    let port = TcpListener::bind("127.0.0.1:0").unwrap().local_addr().unwrap().port();
    let running = Running(command(port).stdout(Stdio::null()).stderr(Stdio::null()).spawn().expect("the program is installed"));
    eventually("the server listens", || TcpStream::connect(("127.0.0.1", port)).ok());
    (running, port)
}

fn job(http: &Value, env: Env) -> Output {
    let mut process = Command::new(env!("CARGO_BIN_EXE_chrono-flow"));
    process.arg(SUBCOMMAND).env_clear().envs(env.iter().copied()).stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
    let mut process = process.spawn().unwrap();
    process.stdin.take().unwrap().write_all(&encode(&serde_json::from_value(http.clone()).unwrap(), 100_000)).unwrap();
    process.wait_with_output().unwrap()
}

fn curl(url: &str, flags: &[&str], env: Env) -> Output {
    let mut curl = Command::new("/usr/bin/curl");
    curl.args(["-q", "-sSfgL", "--max-redirs", "10", url]).args(flags).env_clear().envs(env.iter().copied()).output().expect("curl")
}

/// The important parts of the requests that servers got.
#[derive(Clone, Default)]
struct Seen(Arc<Mutex<Vec<String>>>);

impl Seen {
    /// Starts a server. It answers `/STATUS/LOCATION` with a redirect.
    fn serve(&self) -> String {
        let (listener, seen) = (TcpListener::bind("127.0.0.1:0").unwrap(), self.clone());
        let place = listener.local_addr().unwrap().to_string();
        std::thread::spawn(move || {
            for mut stream in listener.incoming().flatten() {
                let request = read_request(&mut stream);
                let (head, body) = request.split_once("\r\n\r\n").unwrap_or_default();
                let header =
                    |name: &str| head.lines().filter_map(|line| line.split_once(": ")).find(|(key, _)| key.eq_ignore_ascii_case(name));
                let names = ["host", "authorization", "cookie", "x-team", "content-length", "transfer-encoding"];
                let (line, is_proxied) = (head.lines().next().unwrap_or_default(), header("via").is_some());
                seen.0
                    .lock()
                    .unwrap()
                    .push(format!("{line} {:?} {is_proxied} {body}", names.map(|name| header(name).map(|(_, value)| value))));
                let target = line.split(' ').nth(1).and_then(|path| path[1..].split_once('/'));
                let (status, location) = target.filter(|(status, _)| status.starts_with('3')).unwrap_or(("200", ""));
                let slash = if location.starts_with("http") { "" } else { "/" };
                let _ =
                    write!(stream, "HTTP/1.1 {status} X\r\nlocation: {slash}{location}\r\ncontent-length: 0\r\nconnection: close\r\n\r\n");
            }
        });
        place
    }

    /// Runs a task with both programs. Returns what the servers saw of the job, and its standard error.
    fn compare(&self, http: &Value, flags: &[&str], env: Env) -> (Vec<String>, String) {
        let take = || std::mem::take(&mut *self.0.lock().unwrap());
        let (of_curl, by_curl) = (curl(http["url"].as_str().unwrap(), flags, env), take());
        let (of_job, by_job) = (job(http, env), take());
        let said = String::from_utf8(of_job.stderr).unwrap();
        assert_eq!((of_job.status.success(), &by_job), (of_curl.status.success(), &by_curl), "{http} {env:?}\n{said}");
        (by_job, said)
    }
}

#[test]
#[ignore = "needs curl"]
fn redirects_credentials_and_empty_bodies_are_those_of_curl() {
    let (seen, dir) = (Seen::default(), tempfile::tempdir().unwrap());
    let (one, other, file) = (seen.serve(), seen.serve(), dir.path().join("body"));
    std::fs::write(&file, "{}").unwrap();
    let headers = json!({"Authorization": "Bearer a", "Cookie": "b=c", "X-Team": "ops"});
    for status in [301, 302, 303, 307, 308] {
        for location in ["end".to_owned(), format!("http://{other}/end"), format!("http://{other}/307/http://{one}/end")] {
            for (method, flags) in [("GET", &[][..]), ("POST", &["-d", "{}"]), ("PUT", &["-T", file.to_str().unwrap(), "-H", "Expect:"])] {
                let body = (method != "GET").then_some("{}");
                let url = format!("http://{one}/{status}/{location}");
                let http = json!({"url": url, "method": method, "body": body, "headers": headers, "follow_redirects": true});
                let flags = [flags, &["-H", "Authorization: Bearer a", "-H", "Cookie: b=c", "-H", "X-Team: ops"]].concat();
                let (requests, said) = seen.compare(&http, &flags, &[]);
                assert_eq!(said.contains("becomes a GET"), !requests[1].starts_with(method), "{said}");
                assert_eq!(said.contains("`authorization` is not sent"), location != "end", "{said}");
            }
        }
    }
    for path in ["a?b='c'&d={e}", "302/end?b='c'", &format!("302/http://{other}/end"), &"302/".repeat(10), &"302/".repeat(11)] {
        seen.compare(&json!({"url": format!("http://alice:p%40ss@{one}/{path}"), "follow_redirects": true}), &[], &[]);
    }
    for method in ["POST", "PUT", "PATCH"] {
        seen.compare(&json!({"url": format!("http://{one}/"), "method": method}), &["-X", method, "-d", ""], &[]);
    }
    seen.compare(&json!({"url": format!("http://{one}/308/end"), "method": "DELETE", "follow_redirects": true}), &["-X", "DELETE"], &[]);
}

fn openssl(dir: &Path, script: &str) {
    let script = format!("key='-newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes'; {script}");
    let output = Command::new("sh").args(["-ec", &script]).current_dir(dir).output().unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
}

fn serve_tls(dir: &Path, name: &str, flags: &[&str]) -> (Running, u16) {
    start(|port| {
        let mut server = Command::new("openssl");
        server.args(["s_server", "-www", "-accept", &format!("127.0.0.1:{port}"), "-cert", &format!("{name}.pem"), "-key", "server.key"]);
        server.args(flags).current_dir(dir);
        server
    })
}

#[test]
#[ignore = "needs curl and OpenSSL"]
fn a_certificate_is_trusted_if_curl_trusts_it() {
    let dir = tempfile::tempdir().unwrap();
    openssl(
        dir.path(),
        "openssl req -x509 $key -keyout ca.key -out ca.pem -subj /CN=CA
         openssl req -x509 $key -keyout twin.key -out twin.pem -subj /CN=CA
         openssl req -x509 $key -keyout limited.key -out limited.pem -subj /CN=Limited -addext 'nameConstraints=permitted;DNS:corp.example'
         openssl req -x509 $key -keyout server.key -out own.pem -subj /CN=x -addext subjectAltName=DNS:localhost
         openssl req -x509 -key server.key -out own-cn.pem -subj /CN=localhost
         openssl req -x509 -key server.key -out own-other.pem -subj /CN=localhost -addext subjectAltName=DNS:other.example
         echo basicConstraints=CA:FALSE > v3
         sign() { out=$1 name=$2 ca=$3; shift 3
           openssl req -new -key server.key -subj /CN=$name | openssl x509 -req -CA $ca.pem -CAkey $ca.key -out $out.pem \"$@\"; }
         sign v1 localhost ca; sign v1-old localhost ca -days -1; sign v1-other other ca; sign cn localhost ca -extfile v3
         sign v1-limited db.other.example limited
         own() { out=$1; shift; openssl req -x509 -key server.key -out $out.pem -subj /CN=localhost \"$@\"; }
         own for-clients -addext extendedKeyUsage=clientAuth; own for-signing -addext keyUsage=keyCertSign
         own marked -CA ca.pem -CAkey ca.key -addext extendedKeyUsage=serverAuth
         root() { out=$1; shift; openssl req -x509 $key -keyout $out.key -out $out.pem -subj /CN=$out \"$@\"; }
         root leaf -config /dev/null -addext basicConstraints=CA:FALSE; sign by-leaf localhost leaf -extfile v3
         root for-mail -addext extendedKeyUsage=emailProtection; sign by-mail localhost for-mail
         root long -set_serial 0x$(printf 7%.0s $(seq 44)) -addext 'nameConstraints=permitted;DNS:corp.example'
         sign by-long db.other.example long -extfile v3
         mkdir directory; cp ca.pem directory; openssl rehash directory",
    );
    for (server, trusted, refusal) in [
        ("own", "own", ""),
        ("own-cn", "own-cn", ""),
        ("v1", "ca", ""),
        ("cn", "ca", ""),
        ("own", "ca", "name its file in `SSL_CERT_FILE`"),
        ("own-cn", "own", "self-signed, or from an unknown authority"),
        ("v1", "twin", "unknown authority"),
        ("cn", "twin", "unknown authority"),
        ("v1-limited", "limited", "unknown authority"),
        ("own-other", "own-other", "is not for localhost, but for: other.example"),
        ("v1-other", "ca", "is not for localhost, but for: other"),
        ("v1-old", "ca", "has expired"),
        ("marked", "ca", ""),
        ("by-leaf", "leaf", "unknown authority"),
        ("by-mail", "for-mail", "may not sign for servers"),
        ("for-clients", "for-clients", "not for a server"),
        ("for-signing", "for-signing", "not for a server"),
        ("by-long", "long", "(name constraints)"),
    ] {
        // The two versions check the server's signature in different ways.
        for version in ["-tls1_3"].into_iter().chain(refusal.is_empty().then_some("-tls1_2")) {
            let (_server, port) = serve_tls(dir.path(), server, &[version]);
            let file = dir.path().join(format!("{trusted}.pem"));
            let env = [("SSL_CERT_FILE", file.to_str().unwrap())];
            let (_, said) = Seen::default().compare(&json!({"url": format!("https://localhost:{port}/")}), &[], &env);
            assert!(said.contains(if refusal.is_empty() { "200 OK" } else { refusal }), "{server} {trusted}: {said}");
        }
    }
    let ((_server, port), directory) = (serve_tls(dir.path(), "cn", &[]), dir.path().join("directory"));
    let env = [("SSL_CERT_DIR", directory.to_str().unwrap())];
    assert!(Seen::default().compare(&json!({"url": format!("https://localhost:{port}/")}), &[], &env).1.contains("200 OK"));
}

#[test]
#[ignore = "needs curl, OpenSSL and Squid"]
fn squid_gets_the_requests_that_it_gets_from_curl() {
    let (seen, dir) = (Seen::default(), tempfile::tempdir().unwrap());
    let place = seen.serve();
    openssl(dir.path(), "openssl req -x509 $key -keyout server.key -out own.pem -subj /CN=localhost");
    let ((_allowed, allowed), (_forbidden, forbidden)) = (serve_tls(dir.path(), "own", &[]), serve_tls(dir.path(), "own", &[]));
    let (_squid, port) = start(|port| {
        // As by default, Squid allows tunnels only to one port. The login is `alice:p@ss`.
        let rules = format!(
            "http_port 127.0.0.1:{port}\nacl tls port {allowed}\nacl login req_header Proxy-Authorization YWxpY2U6cEBzcw==\n\
             http_access deny CONNECT !tls\nhttp_access allow login to_localhost\ncache deny all\ncache_mem 0\npid_filename none\n\
             access_log none\ncache_log /dev/null\npinger_enable off\nvisible_hostname localhost\n"
        );
        std::fs::write(dir.path().join("squid.conf"), rules).unwrap();
        let mut squid = Command::new("/usr/sbin/squid");
        squid.args(["-N", "-n", &format!("test{port}"), "-f"]).arg(dir.path().join("squid.conf"));
        squid
    });
    let proxy = &*format!("http://alice:p%40ss@127.0.0.1:{port}");
    let (by_address, by_name) = (format!("http://{place}/"), format!("http://{}/", place.replace("127.0.0.1", "localhost")));
    for (url, env, is_proxied) in [
        (&by_address, &[("http_proxy", proxy)][..], true),
        (&by_address, &[("ALL_PROXY", &proxy["http://".len()..])], true),
        (&by_address, &[("HTTP_PROXY", proxy)], false),
        (&by_address, &[("https_proxy", proxy)], false),
        (&by_address, &[("http_proxy", proxy), ("NO_PROXY", "a.example, 127.0.0.0/8")], false),
        (&by_address, &[("http_proxy", proxy), ("no_proxy", "localhost"), ("NO_PROXY", "*")], true),
        (&by_name, &[("http_proxy", proxy), ("no_proxy", ".LOCALHOST")], false),
        (&by_name, &[("http_proxy", proxy), ("no_proxy", "host,127.0.0.1")], true),
    ] {
        let (requests, said) = seen.compare(&json!({"url": url, "method": "POST", "body": "a"}), &["-d", "a"], env);
        assert!(requests[0].ends_with(&format!("{is_proxied} a")), "{env:?}: {requests:?}");
        assert_eq!(said.contains("`HTTP_PROXY` has no effect"), env[0].0 == "HTTP_PROXY", "{said}");
    }
    let own = dir.path().join("own.pem");
    let env = [("HTTPS_PROXY", proxy), ("ALL_PROXY", "127.0.0.1:1"), ("SSL_CERT_FILE", own.to_str().unwrap())];
    assert!(seen.compare(&json!({"url": format!("https://localhost:{allowed}/")}), &[], &env).1.contains("200 OK"));
    let (_, said) = seen.compare(&json!({"url": format!("https://localhost:{forbidden}/")}), &[], &env);
    assert!(
        said.contains("the proxy in `HTTPS_PROXY` does not connect") && said.contains("403 Forbidden") && !said.contains("alice"),
        "{said}"
    );
}

#[test]
#[ignore = "needs curl and MicroSocks"]
fn a_socks_proxy_works_as_with_curl() {
    let seen = Seen::default();
    let url = format!("http://{}/", seen.serve());
    let (_proxy, port) = start(|port| {
        let mut proxy = Command::new("microsocks");
        proxy.args(["-i", "127.0.0.1", "-p", &port.to_string(), "-u", "alice", "-P", "p@ss"]);
        proxy
    });
    for (proxy, count) in [("socks5://alice:p%40ss@", 1), ("socks5h://alice:p%40ss@", 1), ("socks5://alice:wrong@", 0), ("socks5://", 0)] {
        assert_eq!(
            seen.compare(&json!({"url": url}), &[], &[("all_proxy", &format!("{proxy}127.0.0.1:{port}"))]).0.len(),
            count,
            "{proxy}"
        );
    }
}
