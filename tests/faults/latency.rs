//! Controllers that are far apart. A proxy delays their traffic, because not every kernel has `tc netem`.

use std::collections::BTreeSet;
use std::io::{Read, Write};
use std::net::{Shutdown, SocketAddr, TcpListener, TcpStream};
use std::sync::mpsc;
use std::thread;
use std::time::{Duration, Instant};

use serde_json::json;

use crate::cluster::{Cluster, Options};

const ONE_WAY: Duration = Duration::from_millis(100);
const CHUNKS_IN_FLIGHT_MAX: usize = 1_024;
/// More seconds than a permit lasts. To renew a permit, the leader must confirm that it still leads.
const FIRES: usize = 12;

/// Forwards connections with a delay, until the process ends.
fn proxy(front: SocketAddr, back: SocketAddr) {
    let listener = TcpListener::bind(front).expect("a free port");
    thread::spawn(move || {
        for client in listener.incoming().map_while(Result::ok) {
            let Ok(server) = TcpStream::connect(back) else { continue };
            delay(&client, &server);
            delay(&server, &client);
        }
    });
}

/// Copies one direction. Reading continues while earlier bytes wait, so delays don't add up.
fn delay(from: &TcpStream, to: &TcpStream) {
    let [mut from, mut to] = [from, to].map(|stream| stream.try_clone().expect("a second handle"));
    let _ = to.set_nodelay(true);
    let (sender, chunks) = mpsc::sync_channel::<(Instant, Vec<u8>)>(CHUNKS_IN_FLIGHT_MAX);
    thread::spawn(move || {
        let mut buffer = [0; 16 * 1024];
        loop {
            let count = from.read(&mut buffer).unwrap_or(0);
            if count == 0 || sender.send((Instant::now() + ONE_WAY, buffer[..count].to_vec())).is_err() {
                break;
            }
        }
    });
    thread::spawn(move || {
        for (due, bytes) in chunks {
            thread::sleep(due.saturating_duration_since(Instant::now()));
            if to.write_all(&bytes).is_err() {
                break;
            }
        }
        let _ = to.shutdown(Shutdown::Both);
    });
}

#[test]
#[ignore = "needs PostgreSQL"]
fn jobs_keep_firing_with_round_trips_of_200_ms_between_controllers() {
    let mut cluster = Cluster::prepare(Options { workers: 1, ..Options::default() });
    let mut direct = Vec::new();
    for id in 1..=3 {
        let front: SocketAddr = cluster.rpc_address(id).parse().expect("an address");
        let back = SocketAddr::new(front.ip(), front.port() + 10);
        proxy(front, back);
        cluster.controller(id).set_flag("--rpc-listen", &back.to_string());
        // The default timeout must be enough.
        cluster.controller(id).take_flag("--election-timeout-ms");
        direct.push(back.to_string());
    }
    cluster.worker("worker-1").set_flag("--controllers", &direct.join(","));
    cluster.start_all();
    cluster.wait_ready();

    let job = cluster.api().put(json!({"name": "tick", "schedule": "* * * * * *", "command": cluster.witness.command("")}));
    let starts = cluster.witness.wait_starts(&job, FIRES);
    let instants: BTreeSet<i64> = starts.iter().map(|line| line.at_ms).collect();
    assert_eq!(instants.len(), starts.len(), "a fire started twice: {starts:?}");
    cluster.check_one_leader_a_term();
}
