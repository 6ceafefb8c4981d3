//! A server that responds as a test tells it to.

use std::io::{BufRead, BufReader, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::sync::{Arc, Mutex};

use serde_json::Value;

use crate::shell::Shell;

type Script = dyn Fn(&str, usize) -> (u16, Value) + Send + Sync;

/// Starts a server. `script` gets method and path of each request, and how often the same request came before. Returns a shell, and the
/// list of requests.
pub fn serve(script: impl Fn(&str, usize) -> (u16, Value) + Send + Sync + 'static) -> (Shell, Arc<Mutex<Vec<String>>>) {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let shell = Shell::at(&listener.local_addr().unwrap().to_string());
    let requests = Arc::new(Mutex::new(Vec::new()));
    let (seen, script): (_, Arc<Script>) = (requests.clone(), Arc::new(script));
    std::thread::spawn(move || {
        for client in listener.incoming().map_while(Result::ok) {
            let (seen, script) = (seen.clone(), script.clone());
            std::thread::spawn(move || answer(client, &seen, &*script));
        }
    });
    (shell, requests)
}

fn answer(mut client: TcpStream, seen: &Mutex<Vec<String>>, script: &Script) {
    let mut reader = BufReader::new(client.try_clone().unwrap());
    let mut lines = reader.by_ref().lines().map_while(Result::ok);
    let first = lines.next().unwrap_or_default();
    let heads: Vec<String> = lines.take_while(|line| !line.is_empty()).collect();
    let length = heads.iter().find_map(|line| line.to_lowercase().strip_prefix("content-length: ")?.parse().ok()).unwrap_or(0);
    let mut body = vec![0; length];
    reader.read_exact(&mut body).unwrap();
    let request = first.rsplit_once(' ').map_or(String::new(), |(request, _)| request.to_owned());
    let shown = format!("{request} {}", String::from_utf8_lossy(&body)).trim_end().to_owned();
    let before = {
        let mut seen = seen.lock().unwrap();
        seen.push(shown.clone());
        seen.iter().filter(|other| **other == shown).count() - 1
    };
    let (status, body) = script(&request, before);
    let body = if body.is_null() { String::new() } else { body.to_string() };
    let head = format!("HTTP/1.1 {status} -\r\nconnection: close\r\nretry-after: 1\r\ncontent-length: {}\r\n\r\n", body.len());
    let _ = client.write_all((head + &body).as_bytes());
}
