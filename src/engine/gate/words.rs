//! Tells people which runs hold a lock, and what a run waits for.

use std::collections::{BTreeMap, BTreeSet};

use chrono_flow_ledger::{Ledger, OpenRun};
use chrono_flow_model::{Lock, LockInfo, LockUser, Per, RunId, UnixMs};

use super::gaps::{fire_in_the_way, last_places};
use super::places::{Places, rank};

/// A text names this many holders of a lock.
const NAMED_MAX: usize = 3;

/// All locks, by name, with their users.
pub fn lock_infos(ledger: &Ledger, now: UnixMs) -> Vec<LockInfo> {
    let user = |run: &OpenRun| LockUser {
        run_id: Some(run.id),
        job_id: Some(run.job),
        job_name: run.job(ledger).map(|job| job.head().name.to_owned()),
        worker_id: ledger.worker_of(run).or(ledger.bound_to(run.id)).cloned(),
        priority: ledger.ties(run.job).map_or(0, |ties| ties.priority),
        since: if run.assigned.is_some() { run.start_at } else { ledger.waits_since(run) },
    };
    let info = |name: &str, Lock { max, per }| {
        let holders = ledger.holders(name).map(|run| user(run)).collect();
        LockInfo { name: name.into(), max, per, jobs: Vec::new(), holders, queue: Vec::new() }
    };
    let mut locks: BTreeMap<&str, LockInfo> = ledger.locks().map(|(name, lock)| (name, info(name, lock))).collect();
    let mut line = Vec::new();
    for (job, ties) in ledger.tied_jobs().filter(|(_, ties)| !ties.locks.is_empty()) {
        for name in &ties.locks {
            locks.entry(name).and_modify(|lock| lock.jobs.extend(ledger.packed_job(job).map(|job| job.head().name.to_owned())));
        }
        let waiting = ledger.open_runs_of(job).filter(|run| is_waiting(ledger, run, now));
        line.extend(waiting.filter(|run| ledger.ahead_of(run).is_empty() && ledger.unmet_need(run, now).is_none()));
    }
    line.sort_by_cached_key(|run| rank(ledger, run));
    for run in line {
        for name in ledger.locks_for(run) {
            locks.entry(name).and_modify(|lock| lock.queue.push(user(run)));
        }
    }
    locks.into_values().collect()
}

fn is_waiting(ledger: &Ledger, run: &OpenRun, now: UnixMs) -> bool {
    run.assigned.is_none() && run.start_at <= now && ledger.is_gated(run) && !ledger.is_spread(run.id)
}

/// A clause about a run at the gate, such as "it waits for the lock `db`, held by `backup`". It names no job of another folder.
pub fn wait_of(ledger: &Ledger, run: RunId, now: UnixMs) -> Option<String> {
    let run = ledger.open_run(run).filter(|run| is_waiting(ledger, run, now))?;
    Some(format!("it waits for {}", awaited(ledger, run, now)))
}

pub(super) fn awaited(ledger: &Ledger, run: &OpenRun, now: UnixMs) -> String {
    if !ledger.ahead_of(run).is_empty() {
        return "an earlier run of the job (`overlap`)".into();
    }
    if let Some(other) = ledger.yields_to(run, now) {
        return other.into();
    }
    let filled = ledger.stands_by(run).then(|| last_places(ledger, run, &mut Places::default()));
    if let Some(((job, next), took_ms)) = filled.and_then(|locks| fire_in_the_way(ledger, run, &locks, now)) {
        let name = ledger.name_for(run.job, ledger.packed_job(job).map_or("", |job| job.head().name));
        let took_s = (took_ms / 1000).max(1);
        return format!("a gap between live runs: a run takes about {took_s} s, and {name} is due at {next}");
    }
    if let Some((link, within_s)) = ledger.unmet_need(run, now) {
        let last = match ledger.last_success(link.id).filter(|at| *at > UnixMs::MIN) {
            _ if !ledger.has_job(link.id) => "that job was deleted".into(),
            Some(at) => format!("the last one was at {at}"),
            None if ledger.last_success(link.id).is_none() => "the database has not told the last one yet".into(),
            None => "none is known".into(),
        };
        return format!("a success of `{}` that is at most {within_s} s old, and {last}", link.name);
    }
    let locks = ledger.locks_for(run);
    let any = if ledger.backfill_of(run.id).is_some() {
        "a slot that live runs don't need while it runs, at a matching worker of this version"
    } else {
        "a worker"
    };
    let worker = ledger.bound_to(run.id).map_or(any.into(), |worker| format!("the worker {worker}"));
    let full: Vec<String> = locks.iter().filter_map(|name| full_lock(ledger, run, name)).collect();
    match (full.is_empty(), locks.is_empty()) {
        (false, _) => full.join(", and for "),
        (true, false) => format!("its turn at `{}`, which an earlier run may have reserved, and for {worker}", locks.join("`, `")),
        (true, true) => worker,
    }
}

fn full_lock(ledger: &Ledger, run: &OpenRun, name: &str) -> Option<String> {
    let Lock { max, per } = ledger.lock(name).unwrap_or_default();
    if max == 0 {
        return Some(format!("the lock `{name}`, whose `max` is 0"));
    }
    let worker = ledger.bound_to(run.id).filter(|_| per == Per::Worker);
    let holders: Vec<_> = ledger.holders(name).filter(|holder| worker.is_none() || ledger.worker_of(holder) == worker).collect();
    let names: BTreeSet<String> = holders.iter().filter_map(|it| Some(ledger.name_for(run.job, it.job(ledger)?.head().name))).collect();
    let more = if names.len() > NAMED_MAX { " and others" } else { "" };
    let names: Vec<String> = names.into_iter().take(NAMED_MAX).collect();
    let silent = if holders.iter().any(|holder| ledger.is_unreachable(holder)) { " (a worker does not respond)" } else { "" };
    (holders.len() >= max as usize).then(|| format!("the lock `{name}`, held by {}{more}{silent}", names.join(", ")))
}
