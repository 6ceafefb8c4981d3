//! Jobs created and edited a second at the leader, beside puts of the same texts at the leader of etcd.

use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::TcpStream;

use crate::api::Api;
use crate::cluster::{Cluster, ELECTION_TIMEOUT_MS, wait_for};
use crate::jobs::job;
use crate::support::Effort;
use crate::support::figures::{print_ratio, print_ratio_head};
use crate::support::versus::body;

use super::etcd::Etcd;

pub const CONNECTIONS: usize = 64;
const REQUESTS: usize = 100 * CONNECTIONS;

pub fn run(effort: Effort) -> Result<()> {
    println!("\n## Writes: jobs a second over {CONNECTIONS} connections, {REQUESTS} in each turn\n");
    let (etcd, cluster) = (Etcd::start()?, Cluster::start(4, ELECTION_TIMEOUT_MS)?);
    let (api, mut rounds) = (cluster.api(cluster.wait_ready()?), Vec::new());
    // The answer to an edit has the last run, and an empty history would spare its query.
    api.post("/jobs", r#"{"name": "first", "schedule": "@yearly", "command": ":"}"#)?;
    api.run(1)?;
    let recorded =
        |count: usize| wait_for("the audit", Duration::from_millis(50), || Ok(cluster.database.count("audit")? as usize >= count));
    for round in 0..effort.pick(11, 3) {
        let numbers = || round * REQUESTS..(round + 1) * REQUESTS;
        let created = rate(&api, numbers().map(|n| ("POST /jobs".into(), body(&job(n)))))?;
        recorded((2 * round + 1) * REQUESTS)?;
        let edited = rate(&api, numbers().map(|n| (format!("PATCH /jobs/{}", n + 2), r#"{"command": ": edited"}"#.into())))?;
        recorded((2 * round + 2) * REQUESTS)?;
        rounds.push((created, edited, rate(&etcd.leader, numbers().map(|n| Etcd::put(&job(n).name, &body(&job(n)))))?));
    }
    print_ratio_head();
    print_ratio("creations, against etcd's puts", rounds.iter().map(|(created, _, put)| (*created, *put)), "at least 2");
    print_ratio("edits, against creations", rounds.iter().map(|(created, edited, _)| (*edited, *created)), "at least 0.9");
    Ok(())
}

/// The client shares the processors with the servers, so it has one thread and does as little as it can.
pub fn rate(api: &Api, requests: impl Iterator<Item = (String, String)>) -> Result<f64> {
    let headers = format!("HTTP/1.1\r\nhost: {}\r\ncontent-type: application/json\r\ncontent-length:", api.address);
    let requests: Vec<String> = requests.map(|(line, body)| format!("{line} {headers} {}\r\n\r\n{body}", body.len())).collect();
    let (runtime, began) = (tokio::runtime::Builder::new_current_thread().enable_all().build()?, Instant::now());
    runtime.block_on(futures::future::try_join_all(requests.chunks(requests.len() / CONNECTIONS).map(|part| send(&api.address, part))))?;
    Ok(requests.len() as f64 / began.elapsed().as_secs_f64())
}

async fn send(address: &str, requests: &[String]) -> Result<()> {
    let mut stream = BufReader::new(TcpStream::connect(address).await?);
    for request in requests {
        stream.write_all(request.as_bytes()).await?;
        let mut head = String::new();
        while stream.read_line(&mut head).await? > 2 {}
        head.make_ascii_lowercase();
        let mut body = vec![0; head.lines().find_map(|line| line.strip_prefix("content-length: ")).unwrap_or("0").parse()?];
        stream.read_exact(&mut body).await?;
        let body = String::from_utf8(body)?;
        // A batch has its errors in the body.
        ensure!(head.starts_with("http/1.1 20") && !body.contains(r#""error":{"#), "{head}{body}");
    }
    Ok(())
}
