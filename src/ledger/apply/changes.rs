//! Changes of jobs and settings: checks them, lets them take effect at the watermark, and records them (PROTOCOL A1 to A3, B3, B5).

use std::collections::BTreeSet;
use std::sync::Arc;

use crate::apply::occurrences::Alarms;
use crate::command::{Change, Effect, Reply, Request, Unfit, Write, Written};
use crate::packed::{Definition, Head, PackedJob};
use crate::state::{Ledger, OpenRun, RequestResult, Waiting, change_bytes, name_hash, setting_bytes};
use chrono_flow_model::jobs::folder::lies_in;
use chrono_flow_model::level::{LARGE_CLUSTERS, OCCURRENCES};
use chrono_flow_model::settings::{FOLDER, LOCK, POLICY, WORKER_LABELS};
use chrono_flow_model::testing::mutation::{self, Mutation};
use chrono_flow_model::{Folder, JobId, JobRecord, Outcome, Overlap, Reason, RunId, RunState, SpecText, Trigger, UnixMs, limits};

use super::turn::Turn;

/// Maximum size of all settings. Below `LARGE_CLUSTERS`, the jobs count, too.
const CONFIGURED_BYTES_MAX: u64 = 512 * 1024 * 1024;
/// Maximum number of remembered requests. Those that expire first are dropped first.
const REQUESTS_MAX: usize = 1_000_000;

impl Ledger {
    pub(super) fn write(&mut self, turn: &mut Turn, write: Write) -> Reply {
        let has_unchecked_timers = std::mem::take(&mut turn.has_unchecked_timers);
        if !self.has_begun {
            return Reply::NotYet;
        }
        if let Some(result) = self.result_of(&write.request) {
            return result.reply();
        }
        let reply = match &write.change {
            _ if has_unchecked_timers => Reply::Refused,
            Change::Create(definition) => self.create(turn, &write, definition),
            Change::Replace { job, expected, definition } => self.replace(turn, &write, *job, *expected, definition),
            Change::PutByName { expected, definition } => match (self.job_named(&definition.name).map(|job| job.head().id), expected) {
                (Some(job), _) => self.replace(turn, &write, job, *expected, definition),
                (None, Some(_)) => Reply::NoSuchJob,
                (None, None) => self.create(turn, &write, definition),
            },
            Change::Delete { job, expected } | Change::ForceDelete { job, expected } => self.delete(turn, &write, *job, *expected),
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
        self.remember(&write.request, result);
        reply
    }

    // ---- requests

    /// The result of this request, if it was applied before (PROTOCOL A3). The watermark tells the age of requests, because only good
    /// clocks move it.
    pub(super) fn result_of(&mut self, request: &Request) -> Option<RequestResult> {
        while self.requests_by_age.first().is_some_and(|((until, _), ())| *until < self.watermark) {
            self.forget_oldest_request();
        }
        self.requests.get(&request.id).map(|(_, result)| *result).filter(|_| !mutation::is(Mutation::ForgetsRequests))
    }

    /// Like `result_of`, but does not delete expired requests.
    pub fn has_made(&self, request: &Request) -> bool {
        self.requests.get(&request.id).is_some_and(|(until, _)| *until >= self.watermark)
    }

    pub(super) fn remember(&mut self, request: &Request, result: RequestResult) {
        let is_kept = request.is_named
            && matches!(result, RequestResult::Run(_) | RequestResult::Job(_) | RequestResult::Stale(_) | RequestResult::Resumed);
        let kept_ms = if is_kept { limits::IDEMPOTENCY_KEY_KEPT_MS } else { limits::REQUEST_KEPT_MS };
        if self.requests.len() >= REQUESTS_MAX {
            self.forget_oldest_request();
        }
        let until = self.watermark + kept_ms;
        self.requests.insert(request.id, (until, result));
        self.requests_by_age.insert((until, request.id), ());
    }

    fn forget_oldest_request(&mut self) {
        if let Some(((until, id), ())) = self.requests_by_age.first().copied() {
            self.requests_by_age.remove(&(until, id));
            self.requests.remove(&id);
        }
    }

    // ---- jobs

    fn create(&mut self, turn: &mut Turn, write: &Write, definition: &Definition) -> Reply {
        let id = JobId(self.next_job);
        if let Some(refused) = self.refuses(write, id, definition) {
            return refused;
        }
        let definition = &match self.bind(id, definition) {
            Ok(bound) => bound,
            Err(unfit) => return Reply::Unfit(unfit),
        };
        self.next_job += 1;
        let head = Head { created_at: write.at, ..self.head(write, id, definition) };
        self.enter(turn, &head, &definition.text, &write.author);
        Reply::Written(Written { job: id, revision: 1, effective_from: head.effective_from, is_new: true, is_changed: true })
    }

    fn replace(&mut self, turn: &mut Turn, write: &Write, id: JobId, expected: Option<u64>, definition: &Definition) -> Reply {
        let Some(old) = self.jobs.get(&id).cloned() else { return Reply::NoSuchJob };
        let old_head = old.head();
        if expected.is_some_and(|expected| expected != old_head.revision) {
            return Reply::Stale { current: old_head.revision };
        }
        let written =
            Written { job: id, revision: old_head.revision, effective_from: old_head.effective_from, is_new: false, is_changed: false };
        let definition = &match self.bind(id, definition) {
            Ok(bound) => bound,
            Err(unfit) => return Reply::Unfit(unfit),
        };
        if old.spec_text() == definition.text.as_str() {
            return Reply::Written(written);
        }
        if let Some(refused) = self.refuses(write, id, definition) {
            return refused;
        }
        let missed_up_to = if old_head.is_enabled && !definition.is_enabled { self.miss(turn, write, id) } else { None };
        let head = self.head(write, id, definition);
        let head = Head {
            revision: old_head.revision + 1,
            created_at: old_head.created_at,
            updated_at: write.at.max(old_head.updated_at),
            effective_from: missed_up_to.map_or(head.effective_from, |up_to| head.effective_from.max(up_to)),
            ..head
        };
        self.keep_day(write.at, &old, Some(&definition.text));
        let incidents = self.incidents_of(id);
        self.enter(turn, &head, &definition.text, &write.author);
        self.resolve_ended(write.at, incidents);
        if (old_head.overlap == Overlap::Allow) != (head.overlap == Overlap::Allow) {
            self.reset_coverage(id);
        }
        let is_held = |name: &str| self.paused_until(name).is_some_and(|until| write.at < until);
        let enters_pause = self.level() >= OCCURRENCES && is_held(head.name) && !is_held(old_head.name);
        if old_head.is_enabled && !head.is_enabled || enters_pause {
            self.stop_backfills(turn, write.at, id, Reason::Paused);
            // The steps after a paused step get runs, which tell it.
            if self.root_of(id) == id {
                Alarms(self).tell_cut_off(write.at, id, None);
            }
        }
        if old_head.name != head.name {
            self.rename_links(turn, write, id, old_head.name, head.name);
            self.follow_grants(turn, id, old_head.name);
            self.timers.rename(id, Some(head.name));
        }
        if !definition.is_enabled || enters_pause {
            self.take_back(turn, write.at, id, Reason::Paused);
        }
        Reply::Written(Written { revision: head.revision, effective_from: head.effective_from, is_changed: true, ..written })
    }

    fn head<'a>(&self, write: &Write, id: JobId, definition: &'a Definition) -> Head<'a> {
        let effective_from = match () {
            () if mutation::is(Mutation::ChangesAtOnce) => write.at,
            () if mutation::is(Mutation::OneWatermarkForAll) => self.watermark,
            () => self.decided_up_to(id),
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
    fn refuses(&self, write: &Write, id: JobId, definition: &Definition) -> Option<Reply> {
        if let Some(by) = self.job_named(&definition.name).map(|job| job.head().id).filter(|by| *by != id) {
            return Some(Reply::NameTaken { by });
        }
        if self.level() < LARGE_CLUSTERS && self.lacks_room(definition.text.as_str().len() as u64) {
            return Some(Reply::Full);
        }
        if let Err(unfit) = self.check_policies(id, definition) {
            return Some(unfit.into());
        }
        let is_early = self.decided_up_to(id) < write.beyond && !mutation::is(Mutation::ChangeNotRefused);
        (definition.is_enabled && is_early).then_some(Reply::NotYet)
    }

    pub(super) fn lacks_room(&self, added_bytes: u64) -> bool {
        let exempt = if self.level() < LARGE_CLUSTERS { 0 } else { self.jobs_bytes };
        self.configured_bytes - exempt + added_bytes > CONFIGURED_BYTES_MAX
    }

    /// Stores a new revision, and creates its record.
    pub(super) fn enter(&mut self, turn: &mut Turn, head: &Head, text: &SpecText, author: &str) {
        let job = PackedJob::new(head, text);
        self.leave_change(turn, job.record(author));
        self.hold(turn, job);
        turn.edited.insert(head.id);
        self.last_change = turn.index;
    }

    pub(super) fn hold(&mut self, turn: &mut Turn, job: PackedJob) {
        let Head { id, name, updated_at, .. } = job.head();
        let hash = name_hash(name);
        self.count_job(name, 1);
        self.configured_bytes += job.bytes() as u64;
        self.jobs_bytes += job.bytes() as u64;
        let parents = Vec::from_iter(self.parents_of(id));
        self.index_ties(id, Some(&job));
        if self.level() >= OCCURRENCES && self.parents_of(id).any(|parent| parents.contains(&parent)) {
            self.work.joined.extend(self.joined_at(id).map(|since| (id, since)));
        } else if self.work.joined.contains_key(&id) {
            self.work.joined.remove(&id);
        }
        let old_hash = self.jobs.insert(id, job).map(|old| self.uncount(&old));
        if old_hash != Some(hash) {
            old_hash.and_then(|old_hash| self.names.remove(&(old_hash, id)));
            self.names.insert((hash, id));
        }
        self.watch_job(id, updated_at);
        turn.touch(Effect::Job(id));
        turn.touch(Effect::Waiting(id)); // Waiting fires follow the new revision.
    }

    /// Takes a revision out of the sizes. Returns the hash of its name.
    fn uncount(&mut self, old: &PackedJob) -> u64 {
        self.configured_bytes -= old.bytes() as u64;
        self.jobs_bytes -= old.bytes() as u64;
        self.count_job(old.head().name, -1);
        name_hash(old.head().name)
    }

    fn delete(&mut self, turn: &mut Turn, write: &Write, id: JobId, expected: Option<u64>) -> Reply {
        let Some(old) = self.jobs.get(&id).cloned() else { return Reply::NoSuchJob };
        let head = old.head();
        if expected.is_some_and(|expected| expected != head.revision) {
            return Reply::Stale { current: head.revision };
        }
        if matches!(write.change, Change::Delete { .. }) && self.dependants_of(id).next().is_some() {
            return Reply::Unfit(Unfit::HasChildren);
        }
        let timers = self.timers.len_of(id);
        if matches!(write.change, Change::Delete { .. }) && timers > 0 && !mutation::is(Mutation::DeletesJobWithTimers) {
            return Reply::Unfit(Unfit::HasTimers(timers));
        }
        let missed_up_to = if head.is_enabled { self.miss(turn, write, id) } else { None };
        let effective_from = missed_up_to.map_or(self.decided_up_to(id), |up_to| self.decided_up_to(id).max(up_to));
        self.take_back(turn, write.at, id, Reason::Deleted);
        self.stop_backfills(turn, write.at, id, Reason::Deleted);
        self.drop_timers(turn, id);
        self.end_marks(turn, write.at, id);
        self.keep_day(write.at, &old, None);
        self.work.joined.remove(&id);
        Alarms(self).tell_cut_off(write.at, id, None);
        let incidents = self.incidents_of(id);
        let hash = self.uncount(&old);
        self.names.remove(&(hash, id));
        self.jobs.remove(&id);
        self.index_ties(id, None);
        self.follow_grants(turn, id, head.name);
        self.reset_coverage(id);
        self.forget_trouble(id);
        self.resolve_ended(write.at, incidents);
        turn.touch(Effect::Job(id));
        let revision = head.revision + 1;
        let updated_at = write.at.max(head.updated_at);
        self.leave_change(turn, JobRecord { revision, updated_at, effective_from, spec: None, ..old.record(&write.author) });
        self.last_change = turn.index;
        Reply::Written(Written { job: id, revision, effective_from, is_new: false, is_changed: true })
    }

    /// Skips the due fires of a job that is being paused or deleted, if deciding has stopped. Returns the instant up to which they are
    /// skipped.
    fn miss(&mut self, turn: &mut Turn, write: &Write, id: JobId) -> Option<UnixMs> {
        let skip = write.missed.filter(|skip| skip.job == id && skip.from > self.decided_up_to(id))?;
        // A fire that has moved to the same instant gets the id of the first attempt.
        let attempt = u32::from(!self.marks(id).moves_to.contains_key(&skip.to));
        let row_id = self.id_in_round(self.rounds().next().unwrap_or(0), id, skip.to, attempt);
        self.leave_skip(turn, &skip, write.at, |row| row.id = row_id);
        Some(skip.to)
    }

    /// Takes back runs that have not started (PROTOCOL B5): immediately if no worker has them, otherwise when the worker confirms it. Only
    /// a deletion takes back manual runs.
    fn take_back(&mut self, turn: &mut Turn, at: UnixMs, id: JobId, reason: Reason) {
        let is_deleted = reason == Reason::Deleted;
        let waiting: Vec<Waiting> = self.waiting_of(id).filter(|fire| is_deleted || fire.trigger != Trigger::Manual).copied().collect();
        for fire in waiting.iter().filter(|_| !mutation::is(Mutation::LeavesWaiting)) {
            self.end_waiting(turn, fire, RunState::Skipped, reason, at);
        }
        for run in Vec::from_iter(self.open_runs_of(id).cloned()) {
            if !is_deleted && self.outlasts_pause(run.id) {
                self.hold_for_pause(turn, run.id);
            } else if is_deleted || !run.is_by_hand {
                self.recall(turn, at, run.id, reason);
            }
        }
    }

    pub(super) fn recall(&mut self, turn: &mut Turn, at: UnixMs, id: RunId, reason: Reason) {
        let Some(run) = self.open.get(&id).cloned() else { return };
        if run.assigned.is_none() || mutation::is(Mutation::SkipsWithoutProof) {
            self.end(turn, &run, &Outcome::unstarted(RunState::Skipped, Some(reason), at));
        } else if run.recalled != Some(reason) {
            self.change_run(turn, id, |run| run.recalled = Some(reason));
        }
    }

    pub(super) fn change_run(&mut self, turn: &mut Turn, id: RunId, change: impl FnOnce(&mut OpenRun)) {
        if let Some(run) = self.open.get_mut(&id) {
            change(Arc::make_mut(run));
            turn.touch(Effect::Run(id));
        }
    }

    pub(super) fn leave_change(&mut self, turn: &mut Turn, change: JobRecord) {
        self.changes_bytes += change_bytes(&change);
        self.changes.insert(turn.place(), Arc::new(change));
    }

    // ---- settings

    pub(super) fn put(&mut self, turn: &mut Turn, request: &Request, kind: Box<str>, key: Box<str>, value: Option<Box<str>>) -> Reply {
        if let Some(result) = self.result_of(request) {
            return result.reply();
        }
        let bytes = |value: &str| setting_bytes(&kind, &key, value);
        let added = value.as_deref().map_or(0, bytes);
        if self.lacks_room(added) {
            return Reply::Full;
        }
        if *kind == *LOCK.name && value.is_none() && self.jobs_with_lock(&key).next().is_some() {
            self.remember(request, RequestResult::Unfit(Unfit::LockNamed));
            return Reply::Unfit(Unfit::LockNamed);
        }
        if *kind == *FOLDER.name {
            self.put_folder(turn, &key, value.as_deref());
        }
        if *kind == *POLICY.name || *kind == *WORKER_LABELS.name && !self.teams.policies.is_empty() {
            turn.touch(Effect::Policy);
        }
        let incidents = self.incidents_under(&kind, &key);
        let deadline = self.deadline_in(&kind, &key);
        self.keep(&kind, &key, value.map(Into::into));
        self.end_unsponsored(&kind, &key);
        if *kind == *POLICY.name {
            self.count_jobs_of(&key);
        }
        if deadline != self.deadline_in(&kind, &key) {
            self.watch_folder(&key);
        }
        self.resolve_ended(self.watermark, incidents);
        turn.touch(Effect::Unrecorded);
        self.remember(request, RequestResult::Done);
        Reply::Done
    }
}

impl Ledger {
    /// A pause takes back runs that have not started, like the pause of a job (PROTOCOL B5). It invalidates decisions that were made before
    /// it.
    fn put_folder(&mut self, turn: &mut Turn, path: &str, value: Option<&str>) {
        self.last_change = turn.index;
        let pause = value.and_then(|value| serde_json::from_str::<Folder>(value).ok()?.pause);
        let Some(until) = pause.map(|pause| pause.until.unwrap_or(UnixMs::MAX)) else { return };
        let now = self.watermark;
        if self.level() >= OCCURRENCES {
            let was_paused =
                self.value(FOLDER, path).and_then(|folder| folder.pause).is_some_and(|pause| pause.until.is_none_or(|until| until > now));
            if was_paused || until <= now {
                return;
            }
            let roots = self.flows.children.iter().map(|(parent, _)| *parent).filter(|job| self.parents_of(*job).next().is_none());
            for root in BTreeSet::from_iter(roots.filter(|job| self.jobs.get(job).is_some_and(|job| lies_in(job.head().name, path)))) {
                Alarms(self).tell_cut_off(now, root, Some(path));
            }
        }
        let open = self.open_of_job.keys().chain(&self.past.of_job).map(|(job, _)| *job);
        let jobs: BTreeSet<JobId> = open.chain(self.waiting.keys().map(|(job, ..)| *job)).collect();
        let lies_there = |job: &JobId| self.jobs.get(job).is_some_and(|job| lies_in(job.head().name, path));
        for job in jobs.into_iter().filter(lies_there).filter(|_| until > now).collect::<Vec<_>>() {
            self.take_back(turn, now, job, Reason::Paused);
            self.stop_backfills(turn, now, job, Reason::Paused);
        }
    }
}

impl RequestResult {
    /// The reply to a repeated request.
    pub(super) fn reply(self) -> Reply {
        match self {
            RequestResult::Run(run) => Reply::Triggered { run, is_new: false },
            RequestResult::Job(written) => Reply::Written(written),
            RequestResult::Stale(current) => Reply::Stale { current },
            RequestResult::NameTaken(by) => Reply::NameTaken { by },
            RequestResult::NoSuchJob => Reply::NoSuchJob,
            RequestResult::Done | RequestResult::Resumed => Reply::Done,
            RequestResult::Unfit(unfit) => Reply::Unfit(unfit),
        }
    }
}
