//! The processor time that masking adds to the output of a command.

use std::fs::File;
use std::io::Read;
use std::time::Duration;

use anyhow::{Result, ensure};
use base64::prelude::{BASE64_STANDARD, Engine};
use serde_json::{Value, json};

use crate::server::{self, Server};
use crate::support::figures::{Cpu, print_ratio, print_ratio_head};
use crate::support::{Effort, directory};

const LINES: usize = 2_000;
/// With its line break, each line has 32 characters. So the secret is near the limit of 64 KiB.
const LINE_CHARS: usize = 31;
const AIM: &str = "at most 3";

pub fn run(effort: Effort) -> Result<()> {
    let dir = directory()?;
    let megabytes: usize = effort.pick(200, 50);
    let server = Server::start(dir.path(), 4)?;
    send(&server, "PUT", "/secrets/bundle", &json!({"value": base64_lines(LINES, LINE_CHARS)?}))?;
    let encoded = dir.path().join("base64");
    std::fs::write(&encoded, base64_lines(megabytes * 1_000_000 / 77, 76)?)?;

    println!("\n## Masking: processor time of the server in ms for each MB of output, with a secret of {LINES} lines and without");
    print_ratio_head();
    let commands = [("seq", format!("seq {}", megabytes * 120_000)), ("base64", format!("cat '{}'", encoded.display()))];
    for (name, command) in commands {
        let plain = json!({"command": command});
        let masked = json!({"command": command, "env": {"BUNDLE": {"secret": "bundle"}}});
        let mut rounds = Vec::new();
        for _ in 0..effort.pick(7, 3) {
            rounds.push((ms_per_megabyte(&server, &masked)?, ms_per_megabyte(&server, &plain)?));
        }
        print_ratio(name, rounds, AIM);
    }
    server.stop()
}

fn ms_per_megabyte(server: &Server, job: &Value) -> Result<f64> {
    let job = send(server, "PUT", "/jobs/by-name/prints", job)?;
    let before = Cpu::of(server.pid())?;
    let mut run = send(server, "POST", &format!("/jobs/{}/run", job["id"]), &json!({}))?;
    let url = server.url(&format!("/runs/{}", run["id"].as_str().unwrap_or_default()));
    while run["finished_at"].is_null() {
        std::thread::sleep(Duration::from_millis(100));
        run = serde_json::from_str(&server::get(&url)?)?;
    }
    ensure!(run["state"] == "succeeded", "the run has not succeeded: {run}");
    Ok(Cpu::of(server.pid())?.since(before).own_ms * 1e6 / run["output_bytes"].as_f64().unwrap_or_default())
}

fn send(server: &Server, method: &str, path: &str, body: &Value) -> Result<Value> {
    let request = if method == "PUT" { ureq::put(server.url(path)) } else { ureq::post(server.url(path)) };
    let mut answer = request.header("content-type", "application/json").send(body.to_string())?;
    Ok(serde_json::from_str(&answer.body_mut().read_to_string()?)?)
}

/// Random text.
fn base64_lines(count: usize, chars: usize) -> Result<String> {
    let mut random = vec![0; count * chars * 3 / 4];
    File::open("/dev/urandom")?.read_exact(&mut random)?;
    let text = BASE64_STANDARD.encode(random);
    let lines = Vec::from_iter(text.as_bytes().chunks(chars));
    Ok(String::from_utf8(lines.join(&b'\n'))?)
}
