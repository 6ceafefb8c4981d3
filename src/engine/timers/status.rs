//! The state of timers, as users see it.

use chrono_flow_ledger::{Ledger, RunOrigin, TimerHold};
use chrono_flow_model::time::secs_to_ms;
use chrono_flow_model::{Event, JobId, Rule, Run, RunId, Timer, UnixMs};

use crate::wide::Width;

#[derive(Clone, PartialEq, Debug)]
pub struct TimerInfo {
    pub timer: Timer,
    /// Its first run, once that is opened.
    pub run: Option<RunId>,
}

/// The timers and deliveries of one job that have not ended.
#[derive(Clone, PartialEq, Debug)]
pub struct TimerQueue {
    pub job: JobId,
    pub timers: u64,
    pub deliveries: u64,
    /// Those of both that are due, and that no worker has got.
    pub due: u64,
    /// The earliest time of those that no worker has got. It can be in the future.
    pub next_at: Option<UnixMs>,
    /// None if none is due.
    pub wait: Option<TimerWait>,
}

/// The reason why due timers wait.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum TimerWait {
    /// The cluster is on hold after a restore.
    Hold,
    /// The job or its folder is paused.
    Paused,
    /// The job runs one at a time.
    Overlap,
    /// Too many runs wait for the database.
    Database,
    /// This is the first of their runs, or a later step of an earlier timer. It can't start yet.
    Run(RunId),
    /// Earlier ones keep the workers busy, or the job is wide and waits its turn.
    Busy,
}

impl TimerInfo {
    pub fn of(ledger: &Ledger, timer: Timer) -> TimerInfo {
        TimerInfo { run: ledger.timers().is_released(&timer).then(|| timer.run_id()), timer }
    }
}

impl TimerQueue {
    pub fn of(ledger: &Ledger, job: JobId, now: UnixMs, unrecorded_max: u64) -> Option<TimerQueue> {
        let state = ledger.timers();
        let len = Some(state.len_of(job)).filter(|len| *len > 0)?;
        let queued =
            || ledger.open_runs_of(job).filter(|run| run.trigger.is_timer() && run.assigned.is_none() && !ledger.is_spread(run.id));
        let first = queued().next();
        let due = state.due_len(job, now) + queued().filter(|run| run.scheduled_at <= now).count() as u64;
        let is_full =
            || ledger.unrecorded_len() >= unrecorded_max || Width::of_flow(ledger, job).waits_for_database(ledger, job, unrecorded_max);
        let wait = match (ledger.timer_rules().timer_hold(job, now), first) {
            (Some(TimerHold::Restore), _) => TimerWait::Hold,
            (Some(TimerHold::Pause), _) => TimerWait::Paused,
            (_, Some(run)) => TimerWait::Run(run.id),
            _ if due > 0 && is_full() => TimerWait::Database,
            (Some(TimerHold::Overlap), None) => waiting_step(ledger, job, now).map_or(TimerWait::Overlap, TimerWait::Run),
            (None, None) => TimerWait::Busy,
        };
        let deliveries = state.deliveries_of(job);
        let next_at = first.map(|run| run.scheduled_at).into_iter().chain(state.next_at(job)).min();
        Some(TimerQueue { job, timers: len - deliveries, deliveries, due, next_at, wait: (due > 0).then_some(wait) })
    }
}

/// A later step that keeps the flow of this root open, and can't start.
fn waiting_step(ledger: &Ledger, root: JobId, now: UnixMs) -> Option<RunId> {
    let mut open = ledger.later_steps(root).into_iter().flat_map(|step| ledger.open_runs_of(step));
    open.find(|run| {
        run.assigned.is_none() && run.start_at <= now && !ledger.is_spread(run.id) && ledger.kind_of(run).origin == RunOrigin::Timer
    })
    .map(|run| run.id)
}

/// The event for an open run or flow that keeps timers waiting, where a fire would be missed. A rule with that event has its own time.
pub fn stall(ledger: &Ledger, rule: &Rule, run: &Run, now: UnixMs) -> Option<Event> {
    if ledger.timers().is_empty() || !rule.on.contains(&Event::Missed) {
        return None;
    }
    let is_long = |since: UnixMs| now.since(since) > rule.long_running_after_ms;
    let event = match run.started_at {
        Some(started_at) => {
            let has_due = ledger.timers().next_at(run.job_id).is_some_and(|at| at <= now);
            (has_due && is_long(started_at) && ledger.timer_rules().timer_hold(run.job_id, now) == Some(TimerHold::Overlap))
                .then_some(Event::LongRunning)
        }
        None => {
            let open =
                ledger.open_run(run.id).filter(|open| ledger.kind_of(open).has_open_timer && !ledger.gate().is_held_by_pause(open, now))?;
            let is_late = if open.assigned.is_some() {
                // In a backlog, it is usual to wait for a slot.
                is_long(open.start_at)
            } else {
                let spec = ledger.job(open.job)?.spec;
                let limit_s = if ledger.is_gated(open) { spec.wait_max_s.max(spec.start_deadline_s) } else { spec.start_deadline_s };
                now.since(open.start_at) > secs_to_ms(limit_s)
            };
            is_late.then_some(Event::Late)
        }
    };
    event.filter(|event| !rule.on.contains(event))
}
