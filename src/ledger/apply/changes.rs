//! Changes of jobs: checks them, lets them take effect at the watermark, and records them (PROTOCOL A1 to A3, B3, B5).

use std::sync::Arc;

use crate::apply::{calendars, coverage, decide, flows, health, messages, requests, runs, settings};
use crate::command::{Change, Effect, Reply, Unfit, Write, Written};
use crate::packed::{Definition, Head, PackedJob};
use crate::state::{Ledger, RequestResult, change_bytes, name_hash};
use chrono_flow_model::testing::mutation::{self, Mutation};
use chrono_flow_model::{JobId, JobRecord, Overlap, Reason, SpecText, UnixMs, level};

use super::turn::Turn;

pub(super) fn write(ledger: &mut Ledger, turn: &mut Turn, write: Write) -> Reply {
    let has_unchecked_timers = std::mem::take(&mut turn.has_unchecked_timers);
    if !ledger.has_begun {
        return Reply::NotYet;
    }
    if let Some(result) = requests::result_of(ledger, &write.request) {
        return result.reply();
    }
    let reply = match &write.change {
        _ if has_unchecked_timers => Reply::Refused,
        Change::Create(definition) => create(ledger, turn, &write, definition),
        Change::Replace { job, expected, definition } => replace(ledger, turn, &write, *job, *expected, definition),
        Change::PutByName { expected, definition } => match (ledger.job_named(&definition.name).map(|job| job.head().id), expected) {
            (Some(job), _) => replace(ledger, turn, &write, job, *expected, definition),
            (None, Some(_)) => Reply::NoSuchJob,
            (None, None) => create(ledger, turn, &write, definition),
        },
        Change::Delete { job, expected } | Change::ForceDelete { job, expected } => delete(ledger, turn, &write, *job, *expected),
    };
    // Remembers refusals, too. After a refusal, the client may have done something else, so a repetition must not succeed.
    let result = match reply {
        Reply::Written(written) => RequestResult::Job(written),
        Reply::Stale { current } => RequestResult::Stale(current),
        Reply::NameTaken { by } => RequestResult::NameTaken(by),
        Reply::NoSuchJob => RequestResult::NoSuchJob,
        Reply::Unfit(unfit) => RequestResult::Unfit(unfit),
        _ => return reply,
    };
    requests::remember(ledger, &write.request, result);
    reply
}

fn create(ledger: &mut Ledger, turn: &mut Turn, write: &Write, definition: &Definition) -> Reply {
    let id = JobId(ledger.next_job);
    if let Some(refused) = refuses(ledger, write, id, definition) {
        return refused;
    }
    let definition = &match flows::bind(ledger, id, definition) {
        Ok(bound) => bound,
        Err(unfit) => return Reply::Unfit(unfit),
    };
    ledger.next_job += 1;
    let head = Head { created_at: write.at, ..first_head(ledger, write, id, definition) };
    enter(ledger, turn, &head, &definition.text, &write.author);
    Reply::Written(Written { job: id, revision: 1, effective_from: head.effective_from, is_new: true, is_changed: true })
}

fn replace(ledger: &mut Ledger, turn: &mut Turn, write: &Write, id: JobId, expected: Option<u64>, definition: &Definition) -> Reply {
    let Some(old) = ledger.jobs.get(&id).cloned() else { return Reply::NoSuchJob };
    let old_head = old.head();
    if expected.is_some_and(|expected| expected != old_head.revision) {
        return Reply::Stale { current: old_head.revision };
    }
    let written =
        Written { job: id, revision: old_head.revision, effective_from: old_head.effective_from, is_new: false, is_changed: false };
    let definition = &match flows::bind(ledger, id, definition) {
        Ok(bound) => bound,
        Err(unfit) => return Reply::Unfit(unfit),
    };
    if old.spec_text() == definition.text.as_str() {
        return Reply::Written(written);
    }
    if let Some(refused) = refuses(ledger, write, id, definition) {
        return refused;
    }
    let missed_up_to = if old_head.is_enabled && !definition.is_enabled { miss(ledger, turn, write, id) } else { None };
    let head = first_head(ledger, write, id, definition);
    let head = Head {
        revision: old_head.revision + 1,
        created_at: old_head.created_at,
        updated_at: write.at.max(old_head.updated_at),
        effective_from: missed_up_to.map_or(head.effective_from, |up_to| head.effective_from.max(up_to)),
        ..head
    };
    calendars::keep_day(ledger, write.at, &old, Some(&definition.text));
    let incidents = messages::incidents_of(ledger, id);
    enter(ledger, turn, &head, &definition.text, &write.author);
    messages::resolve_ended(ledger, write.at, incidents);
    if (old_head.overlap == Overlap::Allow) != (head.overlap == Overlap::Allow) {
        coverage::reset_coverage(ledger, id);
    }
    let is_held = |name: &str| ledger.paused_until(name).is_some_and(|until| write.at < until);
    let enters_pause = ledger.level() >= level::PAUSES_OF_FOLDERS && is_held(head.name) && !is_held(old_head.name);
    if old_head.is_enabled && !head.is_enabled || enters_pause {
        calendars::stop_backfills(ledger, turn, write.at, id, Reason::Paused);
        // The steps after a paused step get runs, which tell it.
        if ledger.graph().root_of(id) == id {
            health::tell_cut_off(ledger, write.at, id, None);
        }
    }
    if old_head.name != head.name {
        rename_links(ledger, turn, write, id, old_head.name, head.name);
        settings::follow_grants(ledger, turn, id, old_head.name);
        ledger.timers.rename_job(id, head.name);
    }
    if !definition.is_enabled || enters_pause {
        runs::pause_runs(ledger, turn, write.at, id);
    }
    Reply::Written(Written { revision: head.revision, effective_from: head.effective_from, is_changed: true, ..written })
}

fn first_head<'a>(ledger: &Ledger, write: &Write, id: JobId, definition: &'a Definition) -> Head<'a> {
    let effective_from = match () {
        () if mutation::is(Mutation::ChangesAtOnce) => write.at,
        () if mutation::is(Mutation::OneWatermarkForAll) => ledger.watermark,
        () => ledger.decided_up_to(id),
    };
    Head {
        id,
        revision: 1,
        created_at: write.at,
        updated_at: write.at,
        effective_from,
        is_enabled: definition.is_enabled,
        overlap: definition.overlap,
        on_worker_lost: definition.on_worker_lost,
        name: &definition.name,
    }
}

/// The reason why the job can't get this definition now.
fn refuses(ledger: &Ledger, write: &Write, id: JobId, definition: &Definition) -> Option<Reply> {
    if let Some(by) = ledger.job_named(&definition.name).map(|job| job.head().id).filter(|by| *by != id) {
        return Some(Reply::NameTaken { by });
    }
    if ledger.level() < level::LARGE_CLUSTERS && settings::lacks_room(ledger, definition.text.as_str().len() as u64) {
        return Some(Reply::Full);
    }
    if let Err(unfit) = ledger.policies().check_policies(id, definition) {
        return Some(unfit.into());
    }
    let is_early = ledger.decided_up_to(id) < write.beyond && !mutation::is(Mutation::ChangeNotRefused);
    (definition.is_enabled && is_early).then_some(Reply::NotYet)
}

/// Stores a new revision, and creates its record.
fn enter(ledger: &mut Ledger, turn: &mut Turn, head: &Head, text: &SpecText, author: &str) {
    let job = PackedJob::new(head, text);
    leave_change(ledger, turn, job.record(author));
    hold_job(ledger, turn, job);
    turn.edited.insert(head.id);
    ledger.last_change = turn.index;
}

pub(super) fn hold_job(ledger: &mut Ledger, turn: &mut Turn, job: PackedJob) {
    let Head { id, name, updated_at, .. } = job.head();
    let hash = name_hash(name);
    settings::count_job(ledger, name, 1);
    ledger.configured_bytes += job.bytes() as u64;
    ledger.jobs_bytes += job.bytes() as u64;
    let parents = Vec::from_iter(ledger.parents_of(id));
    flows::index_ties(ledger, id, Some(&job));
    let keeps_a_parent = ledger.level() >= level::PAST_OF_JOBS && ledger.parents_of(id).any(|parent| parents.contains(&parent));
    ledger.ties.set_joined_at(id, if keeps_a_parent { ledger.graph().joined_at(id) } else { None });
    let old_hash = ledger.jobs.insert(id, job).map(|old| uncount(ledger, &old));
    if old_hash != Some(hash) {
        old_hash.and_then(|old_hash| ledger.names.remove(&(old_hash, id)));
        ledger.names.insert((hash, id));
    }
    health::watch_job(ledger, id, updated_at);
    turn.touch(Effect::Job(id));
    turn.touch(Effect::Waiting(id)); // Waiting fires follow the new revision.
}

/// Takes a revision out of the sizes. Returns the hash of its name.
fn uncount(ledger: &mut Ledger, old: &PackedJob) -> u64 {
    ledger.configured_bytes -= old.bytes() as u64;
    ledger.jobs_bytes -= old.bytes() as u64;
    settings::count_job(ledger, old.head().name, -1);
    name_hash(old.head().name)
}

fn delete(ledger: &mut Ledger, turn: &mut Turn, write: &Write, id: JobId, expected: Option<u64>) -> Reply {
    let Some(old) = ledger.jobs.get(&id).cloned() else { return Reply::NoSuchJob };
    let head = old.head();
    if expected.is_some_and(|expected| expected != head.revision) {
        return Reply::Stale { current: head.revision };
    }
    if matches!(write.change, Change::Delete { .. }) && ledger.dependants_of(id).next().is_some() {
        return Reply::Unfit(Unfit::HasChildren);
    }
    let timers = ledger.timers.len_of(id);
    if matches!(write.change, Change::Delete { .. }) && timers > 0 && !mutation::is(Mutation::DeletesJobWithTimers) {
        return Reply::Unfit(Unfit::HasTimers(timers));
    }
    let missed_up_to = if head.is_enabled { miss(ledger, turn, write, id) } else { None };
    let effective_from = missed_up_to.map_or(ledger.decided_up_to(id), |up_to| ledger.decided_up_to(id).max(up_to));
    runs::recall_all(ledger, turn, write.at, id);
    calendars::stop_backfills(ledger, turn, write.at, id, Reason::Deleted);
    ledger.timers.forget_job(turn.index, id);
    calendars::end_marks(ledger, turn, write.at, id);
    calendars::keep_day(ledger, write.at, &old, None);
    ledger.ties.set_joined_at(id, None);
    health::tell_cut_off(ledger, write.at, id, None);
    let incidents = messages::incidents_of(ledger, id);
    let hash = uncount(ledger, &old);
    ledger.names.remove(&(hash, id));
    ledger.jobs.remove(&id);
    flows::index_ties(ledger, id, None);
    settings::follow_grants(ledger, turn, id, head.name);
    coverage::reset_coverage(ledger, id);
    health::forget_job(ledger, id);
    messages::resolve_ended(ledger, write.at, incidents);
    turn.touch(Effect::Job(id));
    let revision = head.revision + 1;
    let updated_at = write.at.max(head.updated_at);
    leave_change(ledger, turn, JobRecord { revision, updated_at, effective_from, spec: None, ..old.record(&write.author) });
    ledger.last_change = turn.index;
    Reply::Written(Written { job: id, revision, effective_from, is_new: false, is_changed: true })
}

/// Skips the due fires of a job that is being paused or deleted, if deciding has stopped. Returns the instant up to which they are
/// skipped.
fn miss(ledger: &mut Ledger, turn: &mut Turn, write: &Write, id: JobId) -> Option<UnixMs> {
    let skip = write.missed.filter(|skip| skip.job == id && skip.from > ledger.decided_up_to(id))?;
    // A fire that has moved to the same instant gets the id of the first attempt.
    let attempt = u32::from(!ledger.marks(id).moves_to.contains_key(&skip.to));
    let row_id = ledger.ids().id_in_round(ledger.ids().rounds().next().unwrap_or(0), id, skip.to, attempt);
    decide::leave_skip(ledger, turn, &skip, write.at, |row| row.id = row_id);
    Some(skip.to)
}

pub(super) fn leave_change(ledger: &mut Ledger, turn: &mut Turn, change: JobRecord) {
    ledger.changes_bytes += change_bytes(&change);
    ledger.changes.insert(turn.place(), Arc::new(change));
}

/// Gives each dependant of a renamed job a revision with the new name.
fn rename_links(ledger: &mut Ledger, turn: &mut Turn, write: &Write, id: JobId, old: &str, new: &str) {
    for child in ledger.dependants_of(id) {
        let Some(job) = ledger.jobs.get(&child).cloned() else { continue };
        let (mut spec, mut links) = (job.unpack().spec, job.text().links());
        let names = spec.after.iter_mut().map(|edge| &mut edge.job).chain(spec.needs.iter_mut().map(|need| &mut need.job));
        names.filter(|name| ***name == *old).for_each(|name| *name = new.into());
        links.remove(old);
        links.insert(new.into(), id);
        let Ok(text) = job.text().replacing(&spec) else { continue };
        let head = job.head();
        let effective_from = ledger.decided_up_to(child).max(head.effective_from);
        let head = Head { revision: head.revision + 1, updated_at: write.at.max(head.updated_at), effective_from, ..head };
        enter(ledger, turn, &head, &text.with_links(&links), &write.author);
    }
}
