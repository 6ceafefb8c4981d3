//! Kills a leader, and measures the takeover through the API of the other controllers.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc;
use std::time::{Duration, Instant};

use anyhow::{Context, Result};
use chrono_flow_model::UnixMs;

use crate::api::Api;
use crate::cluster::Cluster;
use crate::support::figures::percentile;
use crate::support::now;

/// How often the other controllers are asked. This is the precision of the results.
const LOOK_AGAIN: Duration = Duration::from_millis(1);
const PATIENCE: Duration = Duration::from_secs(30);

pub struct Takeover {
    /// When the leader was killed.
    pub at: UnixMs,
    pub killed_at: Instant,
    pub leader: u64,
    /// From the kill until the next leader has applied an entry of its own term.
    pub applied_ms: f64,
}

/// Kills the leader, and waits for the next one. Does not restart the process.
pub fn kill_leader(cluster: &mut Cluster) -> Result<Takeover> {
    let old = cluster.wait_ready()?;
    let (is_over, (sender, found)) = (AtomicBool::new(false), mpsc::channel());
    let mut survivors = Vec::new();
    for id in cluster.controllers.keys().copied().filter(|id| *id != old) {
        let api = cluster.api(id);
        let term = api.cluster()?["term"].as_u64().context("a term")?;
        survivors.push((id, api, term));
    }
    let (at, killed_at, next) = std::thread::scope(|scope| {
        for (id, api, term) in survivors {
            let (sender, is_over) = (sender.clone(), &is_over);
            scope.spawn(move || {
                if let Some(at) = watch(&api, id, term, is_over) {
                    let _ = sender.send((id, at));
                }
            });
        }
        let (at, killed_at) = (now(), Instant::now());
        let next = cluster.controllers[&old].kill().and_then(|()| found.recv_timeout(PATIENCE).context("nobody takes over"));
        is_over.store(true, Ordering::Relaxed);
        (at, killed_at, next)
    });
    cluster.controller(old)?.bury();
    let (leader, applied_at) = next?;
    Ok(Takeover { at, killed_at, leader, applied_ms: ms(applied_at.duration_since(killed_at)) })
}

/// Waits until the controller leads a later term and has applied another entry. Between the death of the old leader and the first entry of
/// the new term, no controller applies anything. So this is that entry.
fn watch(api: &Api, id: u64, term: u64, is_over: &AtomicBool) -> Option<Instant> {
    let mut applied_before = u64::MAX;
    while !is_over.load(Ordering::Relaxed) {
        if let Ok(view) = api.cluster() {
            let seen_at = Instant::now();
            let number = |name: &str| view[name].as_u64().unwrap_or(0);
            let leads = number("term") > term && view["leader"] == id;
            if leads && number("applied") > applied_before {
                return Some(seen_at);
            }
            if !leads {
                applied_before = number("applied");
            }
        }
        std::thread::sleep(LOOK_AGAIN);
    }
    None
}

pub fn ms(duration: Duration) -> f64 {
    duration.as_secs_f64() * 1000.0
}

/// The median, the 95th percentile, and the maximum.
pub fn spread(mut values: Vec<f64>) -> (f64, f64, f64) {
    values.sort_by(f64::total_cmp);
    (percentile(&values, 50.0), percentile(&values, 95.0), percentile(&values, 100.0))
}

/// How long a takeover may take: one and a half times the shortest election timeout, and a little more.
pub fn bound_ms(election_timeout_ms: u64) -> f64 {
    1.5 * election_timeout_ms as f64 + 100.0
}
