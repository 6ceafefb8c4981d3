//! Applies the change of a setting, with its effects on runs, deadlines and incidents.

use std::collections::BTreeSet;

use crate::apply::{calendars, health, messages, requests, runs, settings};
use crate::command::{Effect, Reply, Request, SecretCommand, Unfit};
use crate::state::{Ledger, RequestResult, setting_bytes};
use chrono_flow_model::jobs::folder::lies_in;
use chrono_flow_model::settings::{FOLDER, LOCK, POLICY, WORKER_LABELS, sealed_at};
use chrono_flow_model::{Folder, JobId, Reason, UnixMs, level};

use super::turn::Turn;

pub(super) fn put(
    ledger: &mut Ledger,
    turn: &mut Turn,
    request: &Request,
    kind: Box<str>,
    key: Box<str>,
    value: Option<Box<str>>,
) -> Reply {
    if let Some(result) = requests::result_of(ledger, request) {
        return result.reply();
    }
    let bytes = |value: &str| setting_bytes(&kind, &key, value);
    let added = value.as_deref().map_or(0, bytes);
    if settings::lacks_room(ledger, added) {
        return Reply::Full;
    }
    if *kind == *LOCK.name && value.is_none() && ledger.jobs_with_lock(&key).next().is_some() {
        requests::remember(ledger, request, RequestResult::Unfit(Unfit::LockNamed));
        return Reply::Unfit(Unfit::LockNamed);
    }
    if *kind == *FOLDER.name {
        put_folder(ledger, turn, &key, value.as_deref());
    }
    if *kind == *POLICY.name || *kind == *WORKER_LABELS.name && !ledger.teams.policies.is_empty() {
        turn.touch(Effect::Policy);
    }
    let incidents = messages::incidents_under(ledger, &kind, &key);
    let deadline = ledger.occurrences().deadline_in(&kind, &key);
    settings::keep(ledger, &kind, &key, value.map(Into::into));
    settings::end_unsponsored(ledger, &kind, &key);
    if *kind == *POLICY.name {
        settings::count_jobs_of(ledger, &key);
    }
    if deadline != ledger.occurrences().deadline_in(&kind, &key) {
        health::watch_folder(ledger, &key);
    }
    messages::resolve_ended(ledger, ledger.watermark, incidents);
    turn.touch(Effect::Unrecorded);
    requests::remember(ledger, request, RequestResult::Done);
    Reply::Done
}

/// A pause takes back runs that have not started, like the pause of a job (PROTOCOL B5). It invalidates decisions that were made before
/// it.
fn put_folder(ledger: &mut Ledger, turn: &mut Turn, path: &str, value: Option<&str>) {
    ledger.last_change = turn.index;
    let pause = value.and_then(|value| serde_json::from_str::<Folder>(value).ok()?.pause);
    let Some(until) = pause.map(|pause| pause.until.unwrap_or(UnixMs::MAX)) else { return };
    let now = ledger.watermark;
    if ledger.level() >= level::PAUSES_OF_FOLDERS {
        let was_paused =
            ledger.value(FOLDER, path).and_then(|folder| folder.pause).is_some_and(|pause| pause.until.is_none_or(|until| until > now));
        if was_paused || until <= now {
            return;
        }
        let roots = ledger.ties.parents().filter(|job| ledger.parents_of(*job).next().is_none());
        for root in BTreeSet::from_iter(roots.filter(|job| ledger.jobs.get(job).is_some_and(|job| lies_in(job.head().name, path)))) {
            health::tell_cut_off(ledger, now, root, Some(path));
        }
    }
    let open = ledger.open_of_job.keys().map(|(job, _)| *job).chain(ledger.open_backfills().map(|open| open.progress.job_id));
    let jobs: BTreeSet<JobId> = open.chain(ledger.waiting.keys().map(|(job, ..)| *job)).collect();
    let lies_there = |job: &JobId| ledger.jobs.get(job).is_some_and(|job| lies_in(job.head().name, path));
    for job in jobs.into_iter().filter(lies_there).filter(|_| until > now).collect::<Vec<_>>() {
        runs::pause_runs(ledger, turn, now, job);
        calendars::stop_backfills(ledger, turn, now, job, Reason::Paused);
    }
}

pub(super) fn apply_secret(ledger: &mut Ledger, index: u64, command: SecretCommand) -> Reply {
    match command {
        SecretCommand::Reseal { path, salt, text } => {
            if ledger.value(sealed_at(&path), &path).is_some_and(|stored| stored.salt == salt) {
                settings::store(ledger, sealed_at(&path).name, &path, Some(text.into()));
            }
        }
        SecretCommand::Used(runs) => runs.iter().for_each(|(run, sources)| runs::note_sources(ledger, index, *run, sources)),
    }
    Reply::Done
}
