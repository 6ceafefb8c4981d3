//! A server for notifications and the requests of jobs. It can also behave wrongly.

use std::io::{BufRead, BufReader, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use serde_json::Value;

/// How the server handles a request.
#[derive(Clone, Copy, PartialEq, Debug)]
pub enum Manner {
    Answers(u16),
    /// The status, lines for the head, and the body.
    Says(u16, &'static str, &'static str),
    /// Answers with this status if the request contains this text, otherwise with 200.
    Refuses(u16, &'static str),
    /// There is no response.
    Hangs,
    /// The response never ends.
    Endless,
    /// One manner for each request. The last one stays.
    InTurn(&'static [Manner]),
}

/// A received request.
#[derive(Clone, Debug)]
pub struct Letter {
    pub path: String,
    headers: Vec<(String, String)>,
    pub text: String,
    /// Whether the response was a success.
    pub is_taken: bool,
    pub at: Instant,
}

impl Letter {
    pub fn header(&self, name: &str) -> &str {
        self.headers.iter().find(|(known, _)| known == name).map_or("", |(_, value)| value)
    }

    #[track_caller]
    pub fn json(&self) -> Value {
        serde_json::from_str(&self.text).unwrap_or_else(|error| panic!("{error}: {}", self.text))
    }
}

pub struct Inbox {
    pub address: String,
    state: Arc<Mutex<(Manner, Vec<Letter>)>>,
}

impl Inbox {
    pub fn new(manner: Manner) -> Inbox {
        let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
        let address = listener.local_addr().expect("an address").to_string();
        let state = Arc::new(Mutex::new((manner, Vec::new())));
        let shared = state.clone();
        // Runs until the end of the test's process.
        std::thread::spawn(move || {
            for stream in listener.incoming().map_while(Result::ok) {
                let state = shared.clone();
                std::thread::spawn(move || serve(stream, &state));
            }
        });
        Inbox { address, state }
    }

    pub fn url(&self) -> String {
        format!("http://{}/hook/s3cret-path", self.address)
    }

    pub fn set(&self, manner: Manner) {
        self.state.lock().unwrap().0 = manner;
    }

    pub fn letters(&self) -> Vec<Letter> {
        self.state.lock().unwrap().1.clone()
    }

    /// The accepted requests.
    pub fn taken(&self) -> Vec<Letter> {
        self.letters().into_iter().filter(|letter| letter.is_taken).collect()
    }
}

/// None if the client has disconnected.
fn serve(stream: TcpStream, state: &Mutex<(Manner, Vec<Letter>)>) -> Option<()> {
    let mut reader = BufReader::new(stream.try_clone().ok()?);
    let mut line = String::new();
    reader.read_line(&mut line).ok()?;
    let path = line.split(' ').nth(1)?.to_owned();
    let mut headers = Vec::new();
    loop {
        let mut line = String::new();
        reader.read_line(&mut line).ok()?;
        let Some((name, value)) = line.trim_end().split_once(": ") else { break };
        headers.push((name.to_lowercase(), value.to_owned()));
    }
    let length = headers.iter().find(|(name, _)| name == "content-length").and_then(|(_, value)| value.parse().ok()).unwrap_or(0);
    let mut body = vec![0; length];
    reader.read_exact(&mut body).ok()?;
    let text = String::from_utf8(body).expect("text");
    let manner = {
        let mut state = state.lock().unwrap();
        let manner = match state.0 {
            Manner::Refuses(_, part) if !text.contains(part) => Manner::Answers(200),
            Manner::InTurn(all) => all[state.1.len().min(all.len() - 1)],
            manner => manner,
        };
        let is_taken = matches!(manner, Manner::Answers(200..=299) | Manner::Says(200..=299, ..));
        state.1.push(Letter { path: path.clone(), headers, text, is_taken, at: Instant::now() });
        manner
    };
    let mut stream = stream;
    match manner {
        // Like many servers, repeats the request in the error.
        Manner::Answers(status) | Manner::Refuses(status, _) => {
            let body = format!("no such thing: {path}");
            let head = format!("HTTP/1.1 {status} So\r\nlocation: http://127.0.0.1:1/\r\ncontent-length: {}\r\n\r\n", body.len());
            stream.write_all((head + &body).as_bytes()).ok()
        }
        Manner::Says(status, head, body) => {
            stream.write_all(format!("HTTP/1.1 {status} So\r\n{head}content-length: {}\r\n\r\n{body}", body.len()).as_bytes()).ok()
        }
        Manner::InTurn(_) => panic!("turns can't be nested"),
        Manner::Hangs => {
            stream.set_read_timeout(Some(Duration::from_secs(600))).ok()?;
            reader.read_exact(&mut [0]).ok()
        }
        Manner::Endless => {
            stream.write_all(b"HTTP/1.1 500 So\r\nx: ").ok()?;
            loop {
                stream.write_all(&[b'x'; 64 * 1024]).ok()?;
            }
        }
    }
}
