//! Decides which absent workers are missed. The facts are in the ledger, so no restart or takeover changes the answer. Pure.
//!
//! | stay | vanished | stopped in order | after a day |
//! |---|---|---|---|
//! | permanent | missed | missed after an hour, unless it is drained | still missed |
//! | expiring | missed | like a permanent one if a job has `each_worker` for it | given up |
//! | temporary | not missed | not missed | its key is deleted |

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use uuid::Uuid;

use chrono_flow_ledger::{Command, Ledger, Request, Session};
use chrono_flow_model::settings::ABSENCE;
use chrono_flow_model::testing::mutation::{self, Mutation};
use chrono_flow_model::time::{DAY_MS, HOUR_MS};
use chrono_flow_model::worker::{Absence, Stay, selects};
use chrono_flow_model::{JobSpec, SessionId, UnixMs, WorkerId};

/// Long enough for a reboot.
const STOPPED_MS_MAX: i64 = HOUR_MS;
/// A worker that was given up is remembered until a monthly job has run without it.
const GIVEN_UP_KEPT_MS: i64 = 35 * DAY_MS;
/// Maximum number of notes to delete in one entry.
const DELETED_MAX: usize = 1_000;

/// The notes for the sessions that these commands end or drop. `stopping` has those whose workers have announced a stop.
pub fn notes(ledger: &Ledger, commands: &[Command], stopping: &BTreeSet<SessionId>, now: UnixMs) -> Vec<Command> {
    let mut notes = Vec::new();
    for command in commands {
        match command {
            Command::EndSession { session, .. } if !stopping.contains(session) => {
                notes.extend(ledger.session(*session).map(|session| note(ledger, &session.worker, Some(&Absence::Vanished(session.id)))));
            }
            Command::ForgetSessions { sessions } => {
                notes.extend(sessions.iter().filter_map(|id| ledger.any_session(*id)).filter_map(|session| expiry(ledger, session, now)));
            }
            _ => {}
        }
    }
    notes
}

fn expiry(ledger: &Ledger, session: &Arc<Session>, now: UnixMs) -> Option<Command> {
    let worker = &session.worker;
    if ledger.workers().stay_of(worker) == Stay::Temporary {
        return Some(Command::ForgetWorker { at: now, worker: worker.clone(), author: "its invitation".into() });
    }
    let given_up = Absence::GivenUp { at: now, labels: ledger.labelled(session).labels.clone() };
    (!ledger.is_revoked(worker)).then(|| note(ledger, worker, Some(&given_up)))
}

/// Deletes the notes of workers that are back, forgotten, or long gone.
pub fn outdated_notes(ledger: &Ledger, now: UnixMs) -> Vec<Command> {
    let known = std::cell::LazyCell::new(|| BTreeSet::from_iter(ledger.sessions().map(|session| &session.worker)));
    let is_outdated = |(worker, absence): &(WorkerId, Absence)| match absence {
        Absence::Vanished(session) if mutation::is(Mutation::ForgetsVanished) => {
            ledger.any_session(*session).and_then(|it| it.ended_at).is_none_or(|at| now.since(at) > 100_000)
        }
        Absence::Vanished(session) => ledger.any_session(*session).is_none(),
        Absence::GivenUp { at, .. } => now.since(*at) > GIVEN_UP_KEPT_MS || known.contains(worker),
    };
    all(ledger).filter(is_outdated).take(DELETED_MAX).map(|(worker, _)| note(ledger, &worker, None)).collect()
}

fn all(ledger: &Ledger) -> impl Iterator<Item = (WorkerId, Absence)> {
    ledger.settings_of(ABSENCE.name).filter_map(|(name, text)| Some((WorkerId(name.to_owned()), serde_json::from_str(text).ok()?)))
}

fn note(ledger: &Ledger, worker: &WorkerId, absence: Option<&Absence>) -> Command {
    let name = format!("absence {} {} {} {worker}", ledger.number(), ledger.applied(), absence.is_some());
    let request = Request { id: Uuid::new_v5(&Uuid::nil(), name.as_bytes()), is_named: false };
    Command::put(request, ABSENCE, &worker.0, absence).expect("it has only numbers and texts")
}

/// Whether the end of this session is a trouble by now. `has_runs`: the state of some runs is unknown because of it.
pub fn is_missed(ledger: &Ledger, session: &Arc<Session>, has_runs: bool, now: UnixMs) -> bool {
    let worker = &session.worker;
    let has_vanished = ledger.value(ABSENCE, &worker.0) == Some(Absence::Vanished(session.id)) && !ledger.is_revoked(worker);
    let is_long_gone = session.ended_at.is_some_and(|at| now.since(at) >= STOPPED_MS_MAX) && !ledger.is_drained(worker);
    match ledger.workers().stay_of(worker) {
        Stay::Permanent => has_runs || has_vanished || is_long_gone,
        Stay::Expiring => has_runs || has_vanished || is_long_gone && is_owed_parts(ledger, session),
        Stay::Temporary => false,
    }
}

/// Whether a job with `each_worker` wants this worker. A weekly one would otherwise lose it between two runs, and nobody would hear of it.
fn is_owed_parts(ledger: &Ledger, session: &Arc<Session>) -> bool {
    let (worker, session) = (&session.worker, ledger.labelled(session));
    let for_each = ledger.tied_jobs().filter(|(_, ties)| ties.fan_out.is_some_and(|fan_out| fan_out.each_worker));
    let mut jobs = for_each
        .filter_map(|(job, _)| ledger.job(job))
        .filter(|job| job.spec.is_enabled && ledger.workers().runs_kind_of(&job.spec, &session));
    session.slots > 0 && !ledger.is_revoked(worker) && jobs.any(|job| would_get_part(ledger, &job.spec, worker, &session.labels))
}

fn would_get_part(ledger: &Ledger, job: &JobSpec, worker: &WorkerId, labels: &BTreeMap<String, String>) -> bool {
    selects(&job.worker_selector, worker, labels)
        && ledger.workers().allows_worker(&job.name, worker)
        && ledger.invited_worker(worker).is_none_or(|invited| invited.limits.allow(&job.name))
}

pub fn is_given_up(ledger: &Ledger, worker: &str) -> bool {
    matches!(ledger.value(ABSENCE, worker), Some(Absence::GivenUp { .. }))
}

/// The workers that would get a part of this job, had they not been given up.
pub fn given_up_for(ledger: &Ledger, job: &JobSpec) -> Vec<String> {
    let is_for_each = job.fan_out.as_ref().is_some_and(|fan_out| fan_out.each_worker);
    let had_part = |(worker, absence): &(WorkerId, Absence)| matches!(absence, Absence::GivenUp { labels, .. } if would_get_part(ledger, job, worker, labels));
    all(ledger).take_while(|_| is_for_each).filter(had_part).map(|(worker, _)| worker.0).collect()
}
