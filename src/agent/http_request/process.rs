//! The process for one request: the same executable with a hidden subcommand. It reads the request from standard input.

use std::io::{self, Write};
use std::process::ExitCode;

use anyhow::{Context, Result};
use serde::{Deserialize, Serialize};

use chrono_flow_model::{HttpRequest, Stream};

use super::exchange::{Clients, End, Sink, exchange};
use super::report::of_failure;

/// The hidden subcommand.
pub const SUBCOMMAND: &str = "http-request";

#[derive(Serialize, Deserialize)]
struct Order {
    request: HttpRequest,
    /// Only the process of release 3 uses it.
    bytes_max: u32,
}

/// Encodes a request for the standard input of the process. That prints the whole response, whatever `bytes_max` is.
pub fn encode(request: &HttpRequest, bytes_max: u32) -> Vec<u8> {
    serde_json::to_vec(&Order { request: request.clone(), bytes_max }).expect("a request is plain data")
}

/// The main function of the process. The exit code is 0 for an expected status, 1 for another one, and 2 without a whole response.
pub fn run_process() -> ExitCode {
    let end = run().inspect_err(|error| eprintln!("{}", of_failure(&format!("{error:#}"))));
    end.unwrap_or(End::NoResponse).exit_code().into()
}

fn run() -> Result<End> {
    let Order { request, .. } = serde_json::from_reader(io::stdin().lock()).context("can't read the request")?;
    let env = Vec::from_iter(std::env::vars_os().map(|(name, value)| (name.to_string_lossy().into(), value.to_string_lossy().into())));
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    Ok(runtime.block_on(exchange(&Clients::default(), &request, &env, &mut StandardStreams)))
}

struct StandardStreams;

impl Sink for StandardStreams {
    async fn write(&mut self, stream: Stream, bytes: &[u8]) -> io::Result<()> {
        match stream {
            Stream::Stdout => io::stdout().write_all(bytes).and_then(|()| io::stdout().flush()),
            Stream::Stderr => io::stderr().write_all(bytes),
        }
    }
}
