//! Tells `chrono-flow healthcheck` the health of a worker, which has no port. An abstract Unix socket serves it: like a port on loopback,
//! it belongs to the network namespace, and disappears with its process.

use std::fs;
use std::io::{self, Read};
use std::os::linux::net::SocketAddrExt;
use std::os::unix::fs::MetadataExt;
use std::os::unix::net::{SocketAddr, UnixListener, UnixStream};
use std::time::Duration;

use anyhow::{Context, Result, bail};
use sha2::{Digest, Sha256};
use tokio::io::AsyncWriteExt;
use tokio::sync::watch;

use crate::config::WorkerConfig;
use chrono_flow_agent::AgentStatus;

const READY: &str = "ready";
const ANSWER_BYTES_MAX: u64 = 4_096;
/// The pause if no connection can be accepted, for example because the process has no free file descriptors.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);

/// The socket of the worker with these settings, as they were given. A check that names the worker and its controllers needs no
/// `--data-dir`.
pub fn address(config: &WorkerConfig) -> io::Result<SocketAddr> {
    let worker = if config.name.is_empty() || config.controllers.is_empty() {
        let dir = fs::metadata(&config.data_dir)?;
        format!("{} {}", dir.dev(), dir.ino())
    } else {
        format!("{}/{}", config.name, config.rpc_listen)
    };
    SocketAddr::from_abstract_name(format!("chrono-flow/worker/{}", hex::encode(&Sha256::digest(worker)[..16])))
}

/// Answers each caller with one phrase, forever.
pub async fn serve(address: io::Result<SocketAddr>, status: watch::Receiver<AgentStatus>) {
    let bound = address.and_then(|address| UnixListener::bind_addr(&address));
    let listener = match bound.and_then(|bound| bound.set_nonblocking(true).and(tokio::net::UnixListener::from_std(bound))) {
        Ok(listener) => listener,
        Err(error) => return log::warn!("`chrono-flow healthcheck` can't reach this worker: {error}"),
    };
    loop {
        let Ok((mut caller, _)) = listener.accept().await else {
            tokio::time::sleep(ACCEPT_PAUSE).await;
            continue;
        };
        let status = status.borrow().clone();
        let answer = match &status {
            status if status.is_draining => "it is draining",
            status if status.session.is_none() => "it is not connected to a leader",
            status => status.trouble.as_deref().unwrap_or(READY),
        };
        // The answer fits into the buffer of a new socket, so no caller can hold this up.
        let _ = caller.write(answer.as_bytes()).await;
    }
}

/// Returns the health as a sentence. `is_ready` makes it an error if the worker takes no runs.
pub fn ask(config: &WorkerConfig, is_ready: bool, patience: Duration) -> Result<String> {
    let mut answer = String::new();
    let asked = address(config).and_then(|address| {
        let worker = UnixStream::connect_addr(&address)?;
        worker.set_read_timeout(Some(patience))?;
        worker.take(ANSWER_BYTES_MAX).read_to_string(&mut answer)
    });
    let asked = asked.map_err(|error| if error.kind() == io::ErrorKind::WouldBlock { io::ErrorKind::TimedOut.into() } else { error });
    asked.with_context(|| format!("no response from the worker with the data directory {}", config.data_dir.display()))?;
    match answer.as_str() {
        READY => Ok(answer),
        "" => bail!("the worker has stopped"),
        trouble if is_ready => bail!("not ready: {trouble}"),
        trouble => Ok(format!("alive, not ready: {trouble}")),
    }
}
