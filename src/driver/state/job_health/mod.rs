//! Watches runs end, for `/metrics`, traces and the log. Nothing here decides anything: alarms come from the ledger (PROTOCOL K2).
//!
//! Only the leader counts and logs an end, so that the sum over all controllers has it once. But every controller keeps the facts that
//! span several ends, because any of them may become the leader:
//!
//! - `last_success`: the newest success of each job.
//! - `flow_ends`: the start of each repair, and the moment at which a whole flow ends.

mod flow_ends;
mod last_success;

use std::borrow::Cow;
use std::sync::{Arc, Mutex, MutexGuard};

use foldhash::HashSet;

use crate::volatile::timeline::Timeline;
use chrono_flow_ledger::{Effect, Ledger};
use chrono_flow_model::runs::ending;
use chrono_flow_model::{JobId, Membership, Occurrence, Reason, Run, RunId, RunState, Trigger, Trouble, UnixMs};
use chrono_flow_platform::os::lock::Locked;
use chrono_flow_platform::telemetry::metrics;

use super::machine::Update;
use super::traces::Traces;
use flow_ends::{LastSteps, RoundStarts};
use last_success::LastSuccesses;

#[derive(Default)]
pub struct JobHealth {
    state: Mutex<State>,
    pub traces: Arc<Traces>,
    /// The troubles of jobs that name deleted jobs or missing locks or calendars. The monitor writes and reads them.
    pub broken_ties: Mutex<Vec<Trouble>>,
}

#[derive(Default)]
struct State {
    /// The index of the last entry at the last look.
    seen: u64,
    /// Whether this node was the leader at the last look.
    was_leader: bool,
    last_successes: LastSuccesses,
    round_starts: RoundStarts,
}

impl JobHealth {
    pub fn new(traces: Traces) -> JobHealth {
        JobHealth { traces: Arc::new(traces), ..JobHealth::default() }
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        // No code that can panic runs under this lock.
        self.state.locked()
    }

    /// Takes in the runs that ended between two states of the ledger. The main loop calls it for each update, so its cost must depend
    /// only on what has changed.
    pub fn look(&self, before: &Ledger, update: &Update, timeline: &Timeline) {
        let ledger = &update.ledger;
        let is_leader = update.status.first_own_applied;
        let mut state = self.lock();
        let seen = state.seen;
        // The update that makes this node the leader can have ends that the old leader has counted.
        let must_count = is_leader && state.was_leader;
        state.seen = ledger.applied();
        state.was_leader = is_leader;

        // The effects in between are lost, for example after a snapshot. Those ends stay uncounted.
        if update.must_rebuild {
            state.last_successes.doubt_all(ledger);
            return;
        }
        let mut changed_runs = HashSet::default();
        for effect in &update.effects {
            match effect {
                Effect::Run(run) => {
                    changed_runs.insert(*run);
                }
                Effect::Job(job) if !ledger.has_job(*job) => state.last_successes.forget(*job),
                _ => {}
            }
        }

        let mut last_steps = LastSteps::default();
        for row in ledger.unrecorded_after(seen).filter(|row| is_new_end(row, &changed_runs)) {
            let place = ledger.membership(row.id);
            let run = completed(ledger, row, place);
            state.last_successes.note(ledger, &run);
            if let Some(place) = place {
                state.round_starts.note(&run, place);
            }
            if must_count {
                count(before, &run);
                log_if_missed_or_lost(&run);
                self.traces.add(&run, timeline);
                if let Some(place) = place {
                    last_steps.note(&run, place);
                }
            }
        }
        for flow in last_steps.ended_flows(before, ledger, &state.round_starts) {
            metrics::flow_ended(flow.row.state, flow.duration_ms);
            self.traces.add(&flow.row, timeline);
        }
        state.round_starts.forget_ended(ledger);
    }

    /// When the newest occurrence ended that is done, as far as this controller knows.
    pub fn last_success(&self, job: JobId) -> Option<UnixMs> {
        self.lock().last_successes.finished_at(job)
    }

    /// Some if the history must tell the last success of a job. Give the number to `recall`, with the answer.
    pub fn doubts(&self, job: JobId) -> Option<u32> {
        self.lock().last_successes.doubts(job)
    }

    /// Takes the newest occurrence that is done in the history. It ends the `doubts` from before the history was read.
    pub fn recall(&self, job: JobId, doubts: u32, done: Option<&Occurrence>) {
        self.lock().last_successes.recall(job, doubts, done);
    }
}

/// A row is written again when its output arrives late. That has no effect on its run, and is no new end. A skipped fire has no effect
/// either, because it never was an open run.
fn is_new_end(row: &Run, changed_runs: &HashSet<RunId>) -> bool {
    row.state == RunState::Skipped || changed_runs.contains(&row.id)
}

/// A row of the ledger lacks its flow, its backfill and its move by a calendar. Most runs have none of them, and need no copy.
fn completed<'a>(ledger: &Ledger, row: &'a Run, place: Option<&Membership>) -> Cow<'a, Run> {
    let lacks_facts = place.is_some() || ledger.backfill_of(row.id).is_some() || !ledger.marks(row.job_id).is_empty();
    if lacks_facts { Cow::Owned(ledger.with_parameters(row.clone())) } else { Cow::Borrowed(row) }
}

fn count(before: &Ledger, run: &Run) {
    if run.is_part() {
        metrics::part_ended(run.state, run.reason);
    } else {
        metrics::run_ended(run.state, run.reason, run.skipped_count.unwrap_or(1));
    }
    // Retries and steps have the move of their fire too, but it counts once.
    if run.moved_from.is_some() && matches!(run.trigger, Trigger::Schedule | Trigger::CatchUp) {
        metrics::moved_run_ended();
    }
    // A whole fan-out has no command of its own.
    if let (Some(started_at), Some(finished_at)) = (run.started_at, run.finished_at)
        && !run.has_parts()
    {
        metrics::command_ended(start_delay_ms(before, run, started_at), finished_at.since(started_at));
    }
}

/// Only for a fire that was meant to start on time. A retry waits on purpose, and a run that is caught up is late by definition.
fn start_delay_ms(before: &Ledger, run: &Run, started_at: UnixMs) -> Option<i64> {
    if run.trigger != Trigger::Schedule {
        return None;
    }
    // Jitter and the wait at the gate are intended, and `start_at` includes them.
    let start_at = before.open_run(run.id).map_or(run.scheduled_at, |open| open.start_at);
    Some(started_at.since(start_at))
}

/// Workers log the runs that fail. But no worker sees a run that did not start, or was lost.
// Users filter the log by the path of this module, so this function stays in this file.
fn log_if_missed_or_lost(run: &Run) {
    let is_missed = !run.is_part() && (ending::is_missed(run) || run.reason == Some(Reason::QueueFull));
    let is_lost = run.state == RunState::Lost && !matches!(run.reason, Some(Reason::WorkerRestarted | Reason::Drained));
    if is_missed || is_lost {
        let reason = run.reason.map_or("", Reason::name);
        let count = run.skipped_count.map_or(String::new(), |count| format!(", {count} runs up to this one"));
        let why = run.error.as_ref().map_or(String::new(), |why| format!(": {why}"));
        log::warn!(job = run.job_name.as_str(), run:% = run.id; "{}, {reason}, was due at {}{count}{why}", run.state.name(), run.scheduled_at);
    }
}
