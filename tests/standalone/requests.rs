//! Tests of jobs that send HTTP requests, to servers that respond, return errors, or don't respond.

use std::io::{Read, Write};
use std::net::{TcpListener, TcpStream};
use std::sync::Arc;

use serde_json::{Value, json};
use tokio_rustls::rustls::{ServerConfig, ServerConnection, Stream};

use crate::api::{Api, Row};
use crate::server::Place;

/// More than the buffers of a connection hold.
const LONG_BYTES: usize = 12 << 20;

/// Reads a request with its body, by `Content-Length`.
pub fn read_request(stream: &mut impl Read) -> String {
    let mut bytes = Vec::new();
    let mut byte = [0];
    while !bytes.ends_with(b"\r\n\r\n") && stream.read(&mut byte).is_ok_and(|count| count == 1) {
        bytes.push(byte[0]);
    }
    let head = String::from_utf8(bytes).expect("text");
    let length = head.lines().find_map(|line| line.to_lowercase().strip_prefix("content-length: ")?.parse().ok()).unwrap_or(0);
    let mut body = vec![0; length];
    stream.read_exact(&mut body).expect("the whole body");
    head + std::str::from_utf8(&body).expect("text")
}

fn answer(mut stream: TcpStream) {
    let request = read_request(&mut stream);
    let reply = |status: &str, body: &str| format!("HTTP/1.1 {status}\r\ncontent-length: {}\r\nlocation: /good\r\n\r\n{body}", body.len());
    let path = request.split(' ').nth(1).unwrap_or_default().to_owned();
    let text = match path.as_str() {
        _ if path.starts_with("/good") => reply("200 OK", &request),
        "/broken" => reply("500 Internal Server Error", "it broke"),
        "/moved" => reply("302 Found", ""),
        "/astray?key=HIDDEN" => "HTTP/1.1 302 Found\r\ncontent-length: 0\r\nlocation: //[/?key=HIDDEN\r\n\r\n".to_owned(),
        "/quiet?key=HIDDEN" => reply("200 OK", ""),
        "/long" => reply("200 OK", &format!("first{}last", "x".repeat(LONG_BYTES))),
        "/cut" => reply("200 OK", &"x".repeat(200_000))[..150_000].to_owned(),
        "/odd" => format!("HTTP/1.1 200 OK\r\nX Powered By: a\r\n{}content-length: 0\r\n\r\n", "set-cookie: a=b\r\n".repeat(120)),
        "/latin" => return drop(stream.write_all(b"HTTP/1.1 302 Found\r\ncontent-length: 0\r\nlocation: /good\xe4\r\n\r\n")),
        "/endless" => {
            let _ = write!(stream, "HTTP/1.1 200 OK\r\n\r\n");
            while stream.write_all(&[b'x'; 65_536]).is_ok() {}
            return;
        }
        // Waits until the other side gives up.
        _ => return drop(stream.read(&mut [0])),
    };
    let _ = stream.write_all(text.as_bytes());
}

/// Starts a server whose response depends on the path.
fn serve() -> String {
    let listener = TcpListener::bind("127.0.0.1:0").expect("a free port");
    let url = format!("http://{}", listener.local_addr().expect("an address"));
    std::thread::spawn(move || listener.incoming().flatten().for_each(|stream| drop(std::thread::spawn(|| answer(stream)))));
    url
}

/// Runs a job with this request. Returns its result and its output.
fn ask(api: &Api, http: Value, more: Value) -> (Row, String) {
    let mut job = json!({"name": format!("{http} {more}").chars().take(200).collect::<String>().replace('/', "-"), "http": http});
    job.as_object_mut().unwrap().extend(more.as_object().unwrap().clone());
    let run = Row::read(&api.run_now(&api.create(job), None));
    (api.wait_ended(&run.id), api.output(&run.id))
}

#[test]
fn a_request_succeeds_by_its_status_and_fails_like_a_command() {
    let (place, url) = (Place::new(), serve());
    let server = place.start();
    let api = server.api();

    let post = json!({"url": format!("{url}/good"), "method": "POST", "body": "{\"a\": 1}", "headers": {"X-Team": "ops"}});
    let (run, output) = ask(&api, post, json!({}));
    let lower = output.to_lowercase();
    assert_eq!((run.state.as_str(), run.exit_code), ("succeeded", Some(0)), "{output}");
    assert!(output.contains("POST /good HTTP/1.1") && output.ends_with("{\"a\": 1}"), "{output}");
    for header in [format!("idempotency-key: {}", run.id), "x-team: ops".into(), "content-type: application/json".into()] {
        assert!(lower.contains(&header), "{header}\n{output}");
    }
    assert!(output.contains("/good: 200 OK, after "), "{output}");

    let (run, output) = ask(&api, json!({"url": format!("{url}/broken")}), json!({}));
    assert_eq!((run.state.as_str(), run.exit_code), ("failed", Some(1)));
    assert!(output.contains("500 Internal Server Error") && output.contains("expected status: 200 to 299") && output.contains("it broke"));
    let error = "HTTP 500 Internal Server Error (expected status: 200 to 299)";
    assert_eq!(api.get(&format!("/runs/{}", run.id)).json()["error"], error);
    let page = api.get(&format!("/ui/runs/{}", run.id)).text;
    assert!(page.contains(error) && !page.contains("exit code 1"), "{page}");
    assert!(!server.wait_log(&format!("{} failed", run.id)).contains("exit code"));
    assert_eq!(ask(&api, json!({"url": format!("{url}/broken"), "expect_status": [500]}), json!({})).0.state, "succeeded");

    assert_eq!(ask(&api, json!({"url": format!("{url}/moved")}), json!({})).0.state, "failed");
    assert_eq!(ask(&api, json!({"url": format!("{url}/moved"), "follow_redirects": true}), json!({})).0.state, "succeeded");

    let (run, output) = ask(&api, json!({"url": "http://127.0.0.1:1/"}), json!({}));
    assert!(run.state == "failed" && run.exit_code == Some(2) && output.contains("Connection refused"), "{output}");

    assert_eq!(ask(&api, json!({"url": format!("{url}/hangs")}), json!({"timeout_s": 1})).0.state, "timed_out");
}

#[test]
fn output_and_log_show_neither_the_password_nor_the_query_of_a_url_nor_the_value_of_a_variable() {
    let (place, url) = (Place::new(), serve());
    let server = place.start();
    let api = server.api();
    let with_login = url.replace("://", "://alice:HIDDEN@");
    std::fs::write(place.path("HIDDEN.pem"), "").unwrap();
    let cases = [
        (format!("{with_login}/quiet?key=HIDDEN"), json!({}), format!("GET {url}/quiet?***: 200 OK")),
        (format!("{with_login}/astray?key=HIDDEN"), json!({}), "redirect".into()),
        ("http://alice:HIDDEN@127.0.0.1:1?key=HIDDEN".into(), json!({}), "Connection refused".into()),
        (url.replace("http", "https"), json!({"SSL_CERT_FILE": "/HIDDEN"}), "`SSL_CERT_FILE`: No such file".into()),
        (
            url.replace("http", "https"),
            json!({"SSL_CERT_FILE": place.path("HIDDEN.pem")}),
            "`SSL_CERT_FILE` has no usable certificate".into(),
        ),
    ];
    for (number, (url, env, expected)) in cases.into_iter().enumerate() {
        let (_, output) = ask(&api, json!({"url": url, "follow_redirects": true}), json!({"name": format!("job{number}"), "env": env}));
        assert!(output.contains(&expected) && !output.contains("HIDDEN"), "{output}");
    }
    server.wait_log("has no usable certificate");
    assert!(!server.log().join("\n").contains("HIDDEN"));
}

#[test]
fn url_headers_and_body_can_be_secrets_and_stay_hidden_if_the_server_repeats_them() {
    let (place, url) = (Place::new(), serve());
    let secrets = place.path("secrets");
    std::fs::create_dir(&secrets).unwrap();
    let hook = format!("{url}/good/T0HIDDEN?a=HIDDEN%21\n");
    for (name, text) in
        [("hook", hook.as_str()), ("token", "Bearer HIDDEN-1\n"), ("body", "{\"a\": \"HIDDEN\"}"), ("lines", "HIDDEN\nHIDDEN")]
    {
        std::fs::write(secrets.join(name), text).unwrap();
    }
    let server = place.start_with(&["--secrets-dir", secrets.to_str().unwrap()], &[]);
    let api = server.api();

    let headers = json!({"Authorization": {"secret": "token"}, "X-Team": "ops"});
    let http = json!({"url": {"secret": "hook"}, "method": "POST", "headers": headers, "body": {"secret": "body"}});
    let (run, output) = ask(&api, http.clone(), json!({"name": "all"}));
    assert_eq!(run.state, "succeeded", "{output}");
    for part in
        [&format!("POST {url}/***?***: 200 OK"), "POST ***?a=*** HTTP/1.1", "Authorization: ***\r", "application/json", "Length: 15"]
    {
        assert!(output.contains(part), "{part}\n{output}");
    }
    let stored = api.get("/jobs/by-name/all").json();
    assert!(["url", "headers", "body"].iter().all(|part| stored["http"][part] == http[part]), "{stored}");

    let plain = format!("{}/good?day=2026-01-31&api_key=HIDDEN", url.replace("://", "://alice:HIDDEN%40@"));
    let (_, echoed) = ask(&api, json!({"url": plain, "headers": {"X-Api-Key": "HIDDEN-2"}}), json!({"name": "plain"}));
    assert!(
        echoed.contains("X-Api-Key: ***\r")
            && echoed.contains("GET /good?day=2026-01-31&api_key=*** ")
            && echoed.contains("Authorization: Basic ***\r"),
        "{echoed}"
    );

    for (name, http, expected) in [
        ("missing", json!({"url": {"secret": "other"}}), "the secret `other` is missing"),
        ("no URL", json!({"url": {"secret": "token"}}), "the URL is not valid"),
        ("two lines", json!({"url": url, "headers": {"A": {"secret": "lines"}}}), "the header `A` contains a line break"),
    ] {
        let (run, _) = ask(&api, http, json!({"name": name}));
        let error = api.get(&format!("/runs/{}", run.id)).json()["error"].to_string();
        assert!(run.state == "failed" && error.contains(expected), "{error}");
    }
    assert!(!(output + &server.log().join("\n") + &api.get("/runs").text).contains("HIDDEN"));
}

#[test]
fn a_response_is_read_to_its_end_however_little_of_it_is_kept() {
    let (place, url) = (Place::new(), serve());
    let server = place.start();
    let get = |path: &str, more: Value| ask(&server.api(), json!({"url": format!("{url}/{path}")}), more);
    let (run, output) = get("long", json!({"max_output_bytes": 100_000}));
    assert_eq!(run.state, "succeeded");
    assert!(output.len() < 101_000 && output.contains("firstx") && output.contains("xlast"), "{}", output.len());
    let (run, output) = get("cut", json!({"max_output_bytes": 100_000}));
    assert!(run.exit_code == Some(2) && output.contains("the response with status 200 is cut off"), "{run:?}");
    assert_eq!(get("endless", json!({"max_output_bytes": 100_000, "timeout_s": 1})).0.state, "timed_out");
}

#[test]
fn headers_keep_their_spelling_and_odd_responses_count() {
    let (place, url) = (Place::new(), serve());
    let server = place.start();
    let headers = json!({"X-ACME-team": "a", "x-small": "b", "content-length": "0"});
    let (_, echoed) = ask(&server.api(), json!({"url": format!("{url}/latin"), "headers": headers, "follow_redirects": true}), json!({}));
    for part in ["GET /good%E4 HTTP", "\nX-ACME-team: a", "\nx-small: b", "\nHost: ", "\nIdempotency-Key: ", "\ntraceparent: "] {
        assert!(echoed.contains(part), "{part}\n{echoed}");
    }
    let (run, output) = ask(&server.api(), json!({"url": format!("{url}/odd")}), json!({}));
    assert_eq!(run.state, "succeeded", "{output}");
}

#[test]
fn a_host_name_needs_no_second_thread() {
    let (place, url) = (Place::new(), serve().replace("127.0.0.1", "localhost"));
    let server = place.start();
    // The limit needs a control group. Without one, the size of the stack keeps a thread from starting.
    let limited = json!({"processes_max": 1, "env": {"RUST_MIN_STACK": (1_u64 << 60).to_string()}});
    let (run, output) = ask(&server.api(), json!({"url": format!("{url}/good")}), limited);
    assert_eq!(run.state, "succeeded", "{output}");
}

#[test]
fn a_certificate_is_accepted_only_from_a_trusted_ca() {
    let place = Place::new();
    let key = rcgen::generate_simple_self_signed(["localhost".to_owned()]).unwrap();
    let trusted = place.path("trusted.pem");
    std::fs::write(&trusted, key.cert.pem()).unwrap();
    let provider = chrono_flow_platform::tls::provider();
    let config = ServerConfig::builder_with_provider(provider).with_safe_default_protocol_versions().unwrap().with_no_client_auth();
    let private = rustls_pki_types::PrivateKeyDer::try_from(key.signing_key.serialize_der()).unwrap();
    let config = Arc::new(config.with_single_cert(vec![key.cert.der().clone()], private).unwrap());
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let url = format!("https://localhost:{}/", listener.local_addr().unwrap().port());
    std::thread::spawn(move || {
        for mut stream in listener.incoming().flatten() {
            let mut connection = ServerConnection::new(config.clone()).unwrap();
            let mut stream = Stream::new(&mut connection, &mut stream);
            if read_request(&mut stream).starts_with("GET ") {
                let _ = stream.write_all(b"HTTP/1.1 200 OK\r\ncontent-length: 0\r\nconnection: close\r\n\r\n");
            }
        }
    });
    let server = place.start();
    let (run, output) = ask(&server.api(), json!({"url": url}), json!({}));
    assert!(run.state == "failed" && output.to_lowercase().contains("certificate"), "{output}");
    let (run, output) = ask(&server.api(), json!({"url": url}), json!({"env": {"SSL_CERT_FILE": trusted}}));
    assert_eq!(run.state, "succeeded", "{output}");
}
