//! Tells people which runs hold a lock, and what a run waits for.

use std::collections::{BTreeMap, BTreeSet};

use chrono_flow_ledger::{Ledger, OpenRun, RunOrigin};
use chrono_flow_model::jobs::spec_text::level_of;
use chrono_flow_model::level::OCCURRENCES;
use chrono_flow_model::time::SECOND_MS;
use chrono_flow_model::{JobId, JobSpec, Lock, LockInfo, LockUser, Per, RunId, Trigger, UnixMs, Verdict, Wait, WaitKind};

use super::gaps::{fire_in_the_way, last_places};
use super::parallel::{is_behind_parts, room_for_parts};
use super::places::{Places, rank};
use super::shares::Shares;
use crate::placement::lacking_worker;

/// A text names this many holders of a lock.
const NAMED_MAX: usize = 3;

/// All locks, by name, with their users.
pub fn lock_infos(ledger: &Ledger, now: UnixMs) -> Vec<LockInfo> {
    let user = |run: &OpenRun| LockUser {
        run_id: Some(run.id),
        job_id: Some(run.job),
        job_name: run.job(ledger).map(|job| job.head().name.to_owned()),
        worker_id: ledger.worker_of(run).or(ledger.gate().only_worker(run)).cloned(),
        priority: ledger.policies().priority_of(run.job),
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

/// The wait of a run at the gate, or of one that a policy or a flag keeps from all workers. It names no job of another folder.
pub fn wait_of(ledger: &Ledger, run: RunId, now: UnixMs) -> Option<Wait> {
    let run = ledger.open_run(run).filter(|run| run.assigned.is_none() && run.start_at <= now && !ledger.is_spread(run.id))?;
    if ledger.gate().is_held_by_pause(run, now) {
        return Some(wait(WaitKind::Pause, "the end of the pause of its job".to_owned()));
    }
    if ledger.is_gated(run) { Some(awaited(ledger, run, now)) } else { for_policy(ledger, run, now) }
}

/// The wait of a due run that needs only a worker, if older workers can't take it.
pub fn wait_for_upgrade(ledger: &Ledger, run: RunId, now: UnixMs) -> Option<Wait> {
    let run = ledger.open_run(run).filter(|run| run.assigned.is_none() && run.start_at <= now && !ledger.is_spread(run.id))?;
    let feature = new_feature(ledger, run)?;
    let usual = wait_of(ledger, run.id, now).unwrap_or_else(|| for_worker(ledger, run));
    let is_for_worker = matches!(usual.kind, WaitKind::Worker | WaitKind::OwnWorker | WaitKind::Turn);
    is_for_worker.then(|| Wait { text: format!("{}, and {feature}", usual.text), ..usual })
}

/// A clause such as "it waits for the lock `db`, held by `backup`".
pub fn clause(wait: &Wait) -> String {
    format!("it waits for {}", wait.text)
}

pub(super) fn awaited(ledger: &Ledger, run: &OpenRun, now: UnixMs) -> Wait {
    for_earlier_run(ledger, run)
        .or_else(|| for_live_runs(ledger, run, now))
        .or_else(|| for_need(ledger, run, now))
        .or_else(|| for_locks(ledger, run).filter(|wait| wait.kind == WaitKind::Lock))
        .or_else(|| for_policy(ledger, run, now))
        .or_else(|| for_locks(ledger, run))
        .unwrap_or_else(|| for_worker(ledger, run))
}

fn wait(kind: WaitKind, text: impl Into<String>) -> Wait {
    Wait { kind, text: text.into(), locks: Vec::new() }
}

fn for_earlier_run(ledger: &Ledger, run: &OpenRun) -> Option<Wait> {
    if !ledger.ahead_of(run).is_empty() {
        return Some(wait(WaitKind::Overlap, "an earlier run of the job (`overlap`)"));
    }
    let is_full = if ledger.is_part(run.id) { room_for_parts(ledger, run.job) == Some(0) } else { is_behind_parts(ledger, run) };
    is_full.then(|| wait(WaitKind::Overlap, "the parts of another run of the job (`parallel_max`)"))
}

fn for_live_runs(ledger: &Ledger, run: &OpenRun, now: UnixMs) -> Option<Wait> {
    if let Some(other) = ledger.yields_to(run, now) {
        return Some(wait(WaitKind::Backfill, other));
    }
    let filled = ledger.stands_by(run).then(|| last_places(ledger, run, &mut Places::default()))?;
    let ((job, next), took_ms) = fire_in_the_way(ledger, run, &filled, now)?;
    let name = ledger.name_for(run.job, ledger.packed_job(job).map_or("", |job| job.head().name));
    let took_s = (took_ms / SECOND_MS).max(1);
    Some(wait(WaitKind::Backfill, format!("a gap between live runs: a run takes about {took_s} s, and {name} is due at {next}")))
}

fn for_need(ledger: &Ledger, run: &OpenRun, now: UnixMs) -> Option<Wait> {
    let (link, within_s) = ledger.unmet_need(run, now)?;
    let text = match within_s {
        0 => format!("the work of `{}`{}", link.name, needed_occurrence(ledger, run, link.id)),
        _ => format!("a success of `{}` that is at most {within_s} s old, and {}", link.name, last_success(ledger, link.id)),
    };
    Some(wait(WaitKind::Needs, text))
}

fn needed_occurrence(ledger: &Ledger, run: &OpenRun, job: JobId) -> String {
    if !ledger.has_job(job) {
        return ", but that job was deleted".into();
    }
    let Some(awaited) = ledger.needed().awaited(run.id, job) else { return ", whose due time is still being looked up".into() };
    let Some(due) = awaited.due else { return ", but that job has no due time at or before that of this run".into() };
    // A repair opens an occurrence again.
    match if ledger.occurrences().is_open_at(job, due) { Some(Verdict::OPEN) } else { awaited.verdict } {
        Some(verdict) if verdict.is_idle() => format!(", which has had nothing to do since {due}"),
        Some(verdict) => format!(" due at {due}, whose result is `{}`", verdict.result.name()),
        None => format!(" due at {due}, of which no run is known"),
    }
}

fn last_success(ledger: &Ledger, job: JobId) -> String {
    match ledger.last_success(job) {
        _ if !ledger.has_job(job) => "that job was deleted".into(),
        None => "the database has not told the last one yet".into(),
        Some(at) if at > UnixMs::MIN => format!("the last one was at {at}"),
        Some(_) => "none is known".into(),
    }
}

fn for_locks(ledger: &Ledger, run: &OpenRun) -> Option<Wait> {
    let locks = Some(ledger.locks_for(run)).filter(|locks| !locks.is_empty())?;
    let (full, texts): (Vec<String>, Vec<String>) =
        locks.iter().filter_map(|name| Some((name.to_string(), full_lock(ledger, run, name)?))).unzip();
    if !full.is_empty() {
        return Some(Wait { kind: WaitKind::Lock, text: texts.join(", and for "), locks: full });
    }
    let worker = for_worker(ledger, run).text;
    Some(wait(WaitKind::Turn, format!("its turn at `{}`, which an earlier run may have reserved, and for {worker}", locks.join("`, `"))))
}

fn for_policy(ledger: &Ledger, run: &OpenRun, now: UnixMs) -> Option<Wait> {
    if let Some(full) = Shares::default().full(ledger, run, now) {
        return Some(wait(WaitKind::Policy, full.text(ledger)));
    }
    let job = ledger.job(run.job)?.spec;
    let Some(worker) = ledger.gate().only_worker(run) else {
        return lacking_worker(ledger, &job).or_else(|| for_end_of_drain(ledger, &job));
    };
    if let Some(why) =
        ledger.sessions().find(|it| it.worker == *worker).and_then(|session| ledger.workers().container_refusal(&job, session))
    {
        return Some(wait(WaitKind::OwnWorker, format!("the worker {worker}. There, {why}")));
    }
    let text = format!("the worker {worker}, which is not one of the `workers` in the policy of the job's folder");
    (!ledger.workers().allows_worker(&job.name, worker)).then(|| wait(WaitKind::Policy, text))
}

fn for_end_of_drain(ledger: &Ledger, job: &JobSpec) -> Option<Wait> {
    let (folder, _) = ledger.policies().policies_of(&job.name).find(|(_, policy)| !policy.workers.is_empty())?;
    let mut allowed = ledger
        .sessions()
        .filter(|it| ledger.workers().allows_worker(&job.name, &it.worker) && ledger.workers().matches(job, it))
        .peekable();
    let text = format!("a worker that the policy of `{folder}` allows, and that is not drained");
    (allowed.peek().is_some() && allowed.all(|it| ledger.is_drained(&it.worker))).then(|| wait(WaitKind::Policy, text))
}

fn for_worker(ledger: &Ledger, run: &OpenRun) -> Wait {
    match ledger.gate().only_worker(run) {
        Some(worker) if ledger.gate().pinned_to(run).is_some() => {
            let drain = if ledger.is_drained(worker) { ", which is drained" } else { "" };
            wait(WaitKind::OwnWorker, format!("the worker {worker} (`same_worker`){drain}"))
        }
        Some(worker) => wait(WaitKind::OwnWorker, format!("the worker {worker}")),
        None if ledger.backfill_of(run.id).is_some() => {
            wait(WaitKind::Worker, "a slot that live runs don't need while it runs, at a matching worker of this version")
        }
        None => wait(WaitKind::Worker, "a worker"),
    }
}

/// The reason why a run needs a worker of level 7.
fn new_feature(ledger: &Ledger, run: &OpenRun) -> Option<&'static str> {
    let job = ledger.packed_job(run.job)?;
    if run.trigger == Trigger::Repeat {
        Some("older ones can't run a repeat")
    } else if ledger.kind_of(run).origin == RunOrigin::Timer {
        Some("older ones can't run timers and hooks")
    } else if job.level() >= OCCURRENCES {
        Some("older ones don't know all fields of the job")
    } else if ledger.secrets().uses_stored_secrets(&job.unpack().spec) {
        Some("older ones can't receive stored secrets")
    } else if level_of(&job.unpack().spec) >= OCCURRENCES {
        Some("older ones don't set CHRONO_FLOW_DATE, CHRONO_FLOW_TIME_ZONE or CHRONO_FLOW_MOVED_FROM")
    } else {
        None
    }
}

fn full_lock(ledger: &Ledger, run: &OpenRun, name: &str) -> Option<String> {
    let Lock { max, per } = ledger.lock(name).unwrap_or_default();
    if max == 0 {
        return Some(format!("the lock `{name}`, whose `max` is 0"));
    }
    let worker = ledger.gate().only_worker(run).filter(|_| per == Per::Worker);
    let holders: Vec<_> = ledger.holders(name).filter(|holder| worker.is_none() || ledger.worker_of(holder) == worker).collect();
    let names: BTreeSet<String> = holders.iter().filter_map(|it| Some(ledger.name_for(run.job, it.job(ledger)?.head().name))).collect();
    let more = if names.len() > NAMED_MAX { " and others" } else { "" };
    let names: Vec<String> = names.into_iter().take(NAMED_MAX).collect();
    let silent = if holders.iter().any(|holder| ledger.is_unreachable(holder)) { " (a worker does not respond)" } else { "" };
    (holders.len() >= max as usize).then(|| format!("the lock `{name}`, held by {}{more}{silent}", names.join(", ")))
}
