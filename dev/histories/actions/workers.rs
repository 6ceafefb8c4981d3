//! Workers come, restart, fall silent and are forgotten.

use std::collections::BTreeMap;

use chrono_flow_ledger::{Command, ForeignRun, Ledger};
use chrono_flow_model::{Epoch, Origin, RunId, UnixMs, WorkerId};
use uuid::Uuid;

use crate::world::{WORKERS, World};

pub fn open_session(world: &mut World, ledger: &Ledger, entry: &mut Vec<Command>) {
    let is_connected = |name: &str| ledger.sessions().any(|session| session.worker.0 == name);
    // The last worker stays away for long, so that it can join by an invitation.
    let absent = world.dice.one_of(WORKERS[..3].iter().copied().filter(|name| !is_connected(name)));
    let Some(name) = absent.or(world.dice.maybe(25, &WORKERS)) else { return };
    let worker = WorkerId(name.into());
    let earlier = ledger.sessions().chain(ledger.ended_sessions()).find(|session| session.worker == worker);
    let data_dir: Uuid = match earlier {
        Some(session) if world.dice.chance(90) => session.data_dir,
        _ => world.dice.uuid(),
    };
    let runs = runs_at(ledger, &worker);
    entry.push(Command::OpenSession {
        at: world.now,
        data_dir,
        address: String::new(),
        labels: BTreeMap::from([("zone".into(), world.dice.pick(&["east", "east", "west"]).into())]),
        slots: world.dice.weighted(&[(19, 8), (1, 0)]),
        not_started: world.dice.some_of(25, runs.clone()),
        held: world.dice.some_of(40, runs),
        unstarted_after: world.dice.pick(&[UnixMs::MIN, world.now - 2_000, world.now]),
        previous: if world.dice.chance(95) { ledger.newest_session(data_dir) } else { None },
        strangers: if earlier.is_none() { foreign_runs(world, &worker) } else { Vec::new() },
        worker,
    });
}

/// The ledger must refuse the second one, because the index of the entry is the id of a session.
pub fn open_two_sessions(world: &mut World, ledger: &Ledger, entry: &mut Vec<Command>) {
    open_session(world, ledger, entry);
    open_session(world, ledger, entry);
}

fn runs_at(ledger: &Ledger, worker: &WorkerId) -> Vec<(RunId, Epoch)> {
    ledger.open_runs().filter(|run| ledger.worker_of(run) == Some(worker)).map(|run| (run.id, run.epoch)).collect()
}

/// The runs that a worker has from the lost ledger.
fn foreign_runs(world: &mut World, worker: &WorkerId) -> Vec<ForeignRun> {
    let Some(lost) = &world.lost else { return Vec::new() };
    let mut runs = Vec::new();
    for run in lost.open_runs().filter(|run| lost.worker_of(run) == Some(worker)) {
        let Some(assigned) = &run.assigned else { continue };
        let origin = Origin {
            job: run.job,
            job_name: assigned.job.head().name.into(),
            revision: assigned.job.head().revision,
            trigger: run.trigger,
            is_by_hand: run.is_by_hand,
            retry_of: run.retry_of,
            scheduled_at: run.scheduled_at,
            attempt: run.attempt,
            dies_with_lease: assigned.dies_with_lease,
        };
        runs.push(ForeignRun { run: run.id, epoch: run.epoch, has_ended: world.dice.chance(20), origin });
    }
    runs
}

pub fn end_session(world: &mut World, ledger: &Ledger, entry: &mut Vec<Command>) {
    let Some(session) = world.session(ledger) else { return };
    entry.push(Command::EndSession { at: world.now, session, unstarted_after: world.now - world.dice.pick(&[0, 2_000, 15_000]) });
}

pub fn forget(world: &mut World, ledger: &Ledger, entry: &mut Vec<Command>) {
    if world.dice.chance(50) {
        entry.push(Command::ForgetSessions { sessions: ledger.ended_sessions().map(|session| session.id).collect() });
        return;
    }
    let silent = world.dice.one_of(ledger.ended_sessions()).map(|session| session.worker.clone());
    let worker = silent.unwrap_or(WorkerId(world.dice.pick(&WORKERS).into()));
    entry.push(Command::ForgetWorker { at: world.now, worker, author: "ann".into() });
}

/// Workers confirm that runs have not started, mostly those that the leader has asked for.
pub fn give_back(world: &mut World, ledger: &Ledger, entry: &mut Vec<Command>) {
    let mut runs = Vec::new();
    for run in ledger.open_runs().filter(|run| run.assigned.is_some()) {
        let is_asked_for = run.recalled.is_some() || run.cancel.is_some();
        if world.dice.chance(if is_asked_for { 80 } else { 20 }) {
            runs.push((run.id, run.epoch));
        }
    }
    if !runs.is_empty() {
        entry.push(Command::Unstarted { at: world.now, runs });
    }
}
