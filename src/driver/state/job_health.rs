//! Counts ended runs and tracks the last success of each job, for `/metrics` and the log. Every controller tracks, because any of them may
//! become the leader. Only the leader counts.

use std::sync::{Arc, Mutex, MutexGuard};

use foldhash::{HashMap, HashSet};

use crate::volatile::timeline::Timeline;
use chrono_flow_ledger::{Effect, Ledger};
use chrono_flow_model::occurrences::history::is_repair;
use chrono_flow_model::runs::ending;

use chrono_flow_model::{JobId, Membership, Occurrence, Reason, Run, RunId, RunState, Trigger, Trouble, UnixMs};
use chrono_flow_platform::os::lock::Locked;
use chrono_flow_platform::telemetry::metrics;

use super::machine::Update;
use super::traces::Traces;

#[derive(Default)]
pub struct JobHealth {
    state: Mutex<State>,
    pub traces: Arc<Traces>,
    /// The troubles of jobs that name deleted jobs or missing locks or calendars.
    pub broken_ties: Mutex<Vec<Trouble>>,
}

#[derive(Default)]
struct State {
    /// The index of the last entry that was counted.
    seen: u64,
    /// This node was the leader at the last look.
    led: bool,
    jobs: HashMap<JobId, LastSuccess>,
    /// The first turn after each resume of an open flow, or in a flow of a backfill. The ledger does not keep these times.
    began_at: HashMap<(RunId, u32), UnixMs>,
}

/// The newest occurrence of a job that is done as a whole. Small, because every job has one: times are in seconds since 1970.
#[derive(Clone, Copy, Default)]
struct LastSuccess {
    due_s: u32,
    /// 0 if there is none.
    finished_s: u32,
    /// Counts the changes that only the history can judge. 0: it is up to date.
    doubts: u32,
}

fn seconds(at: UnixMs) -> u32 {
    u32::try_from(at.0 / 1_000).unwrap_or_default()
}

impl State {
    fn note(&mut self, ledger: &Ledger, run: &Run) {
        // A poll must not cause a search through all its idle runs each time.
        if (run.is_idle() || run.reason == Some(Reason::Upstream)) && !is_repair(run) {
            return;
        }
        let has_edges = ledger.children_of(run.job_id).next().is_some() || ledger.parents_of(run.job_id).next().is_some();
        if has_edges || run.flow.is_some() || run.is_backfill() {
            for job in [run.job_id, ledger.root_of(run.job_id)] {
                self.jobs.entry(job).and_modify(|last| last.doubts = last.doubts.saturating_add(1));
            }
        } else if let Some(finished_at) = run.finished_at.filter(|_| run.state == RunState::Succeeded) {
            let last = self.jobs.entry(run.job_id).or_default();
            if seconds(run.scheduled_at) >= last.due_s {
                *last = LastSuccess { due_s: seconds(run.scheduled_at), finished_s: seconds(finished_at), doubts: 0 };
            }
        }
    }
}

impl JobHealth {
    pub fn new(traces: Traces) -> JobHealth {
        JobHealth { traces: Arc::new(traces), ..JobHealth::default() }
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        // No code that can panic runs under this lock.
        self.state.locked()
    }

    /// Counts the runs that ended between two states of the ledger.
    pub fn look(&self, before: &Ledger, update: &Update, timeline: &Timeline) {
        let (ledger, leads) = (&update.ledger, update.status.first_own_applied);
        let mut state = self.lock();
        let seen = std::mem::replace(&mut state.seen, ledger.applied());
        let is_leader = std::mem::replace(&mut state.led, leads) && leads;
        if update.must_rebuild {
            state.jobs.retain(|job, _| ledger.has_job(*job));
            state.jobs.values_mut().for_each(|last| last.doubts = last.doubts.saturating_add(1));
            return; // The effects in between are lost.
        }
        let mut touched = HashSet::default();
        for effect in &update.effects {
            match effect {
                Effect::Run(id) => drop(touched.insert(*id)),
                Effect::Job(id) if !ledger.has_job(*id) => {
                    state.jobs.remove(id);
                }
                _ => {}
            }
        }
        // A row that is written again with its late output is not a new end.
        let is_new = |run: &&Arc<Run>| run.state == RunState::Skipped || touched.contains(&run.id);

        let mut last_steps = HashMap::default();
        for run in ledger.unrecorded_after(seen).filter(is_new) {
            let place = ledger.membership(run.id);
            let has_more = place.is_some() || ledger.backfill_of(run.id).is_some() || !ledger.marks(run.job_id).is_empty();
            let member = has_more.then(|| ledger.with_parameters(Run::clone(run)));
            let run = member.as_ref().unwrap_or(run);
            let has_job = state.jobs.contains_key(&run.job_id) || ledger.has_job(run.job_id);
            if !run.is_part() && has_job {
                state.note(ledger, run);
            }
            if let Some(place) = place.filter(|place| place.resumes > 0 || run.is_backfill()) {
                let first = state.began_at.entry((place.id, place.resumes)).or_insert(place.released_at);
                *first = place.released_at.min(*first);
            }
            if is_leader {
                count(before, run);
                self.traces.add(run, timeline);
                last_steps.extend(place.filter(|_| !run.is_part()).zip(run.finished_at).map(|(place, at)| (place.id, (place, at))));
            }
        }
        for (place, at) in last_steps.into_values() {
            let Some(flow) = ended_flow(before, ledger, place, at) else { continue };
            let started_at = state.began_at.get(&(place.id, place.resumes)).copied();
            metrics::flow_ended(flow.state, started_at.is_none().then(|| at.since(flow.scheduled_at)));
            self.traces.add(&Run { started_at, ..flow }, timeline);
        }
        state.began_at.retain(|(flow, _), _| ledger.group(*flow).is_some_and(|flow| flow.ended_at.is_none()));
    }

    pub fn last_success(&self, job: JobId) -> Option<UnixMs> {
        self.lock().jobs.get(&job).filter(|last| last.finished_s > 0).map(|last| UnixMs::from_secs(last.finished_s.into()))
    }

    /// Set if the history must tell the last success of a job. Give it to `recall` with the answer.
    pub fn doubts(&self, job: JobId) -> Option<u32> {
        Some(self.lock().jobs.entry(job).or_insert(LastSuccess { doubts: 1, ..LastSuccess::default() }).doubts).filter(|doubts| *doubts > 0)
    }

    /// If the history has no success, the known one stays, because retention may have deleted it.
    pub fn recall(&self, job: JobId, doubts: u32, done: Option<&Occurrence>) {
        let mut state = self.lock();
        let Some(last) = state.jobs.get_mut(&job).filter(|last| last.doubts > 0) else { return };
        last.doubts = last.doubts.saturating_sub(doubts);
        if let Some(done) = done {
            last.due_s = seconds(done.due_at);
            last.finished_s = seconds(done.finished_at.unwrap_or(done.due_at));
        }
    }
}

/// A row for the flow of a step that ended at `at`, if the flow has ended between these two states.
fn ended_flow(before: &Ledger, ledger: &Ledger, place: &Membership, at: UnixMs) -> Option<Run> {
    let (old, kept) = (before.group(place.id), ledger.group(place.id));
    let had_ended = old.is_some_and(|old| old.ended_at.is_some() && old.resumes >= place.resumes);
    let flow = kept.or(old).filter(|_| !had_ended && kept.is_none_or(|kept| kept.ended_at.is_some()))?;
    // The ledger forgets a flow when it succeeds.
    let state = kept.map_or(RunState::Succeeded, |kept| kept.state());
    Some(Run {
        job_name: flow.members.first()?.name.to_string(),
        flow: Some(Box::new(place.clone())),
        finished_at: Some(at),
        ..Run::blank(place.id, flow.job(), Trigger::Schedule, flow.scheduled_at, state)
    })
}

fn count(before: &Ledger, run: &Run) {
    match run.is_part() {
        true => metrics::part_ended(run.state, run.reason),
        false => metrics::run_ended(run.state, run.reason, run.skipped_count.unwrap_or(1)),
    }
    if run.moved_from.is_some() && matches!(run.trigger, Trigger::Schedule | Trigger::CatchUp) {
        metrics::moved_run_ended();
    }
    warn(run);
    if let (Some(started_at), Some(finished_at)) = (run.started_at, run.finished_at)
        && !run.has_parts()
    {
        // Jitter, waits at the gate and the delays of retries are intended. A run that is caught up is late by definition.
        let start_at = before.open_run(run.id).map_or(run.scheduled_at, |open| open.start_at);
        let delay_ms = (run.trigger == Trigger::Schedule).then(|| started_at.since(start_at));
        metrics::command_ended(delay_ms, finished_at.since(started_at));
    }
}

/// Logs runs that did not start or were lost. Workers log those that fail.
fn warn(run: &Run) {
    let is_missed = !run.is_part() && (ending::is_missed(run) || run.reason == Some(Reason::QueueFull));
    let is_lost = run.state == RunState::Lost && !matches!(run.reason, Some(Reason::WorkerRestarted | Reason::Drained));
    if is_missed || is_lost {
        let reason = run.reason.map_or("", Reason::name);
        let count = run.skipped_count.map_or(String::new(), |count| format!(", {count} runs up to this one"));
        let why = run.error.as_ref().map_or(String::new(), |why| format!(": {why}"));
        log::warn!(job = run.job_name.as_str(), run:% = run.id; "{}, {reason}, was due at {}{count}{why}", run.state.name(), run.scheduled_at);
    }
}
