//! The state of timers, as users see it.

use chrono_flow_ledger::{Ledger, TimerHold};
use chrono_flow_model::{JobId, RunId, Timer, UnixMs};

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
    /// This is the first of their runs. It waits for a worker, a lock, `needs` or `runs_max`.
    Run(RunId),
    /// Earlier ones keep the workers busy.
    Busy,
}

impl TimerInfo {
    pub fn of(ledger: &Ledger, timer: Timer) -> TimerInfo {
        TimerInfo { run: ledger.timers().is_released(&timer).then(|| timer.run_id()), timer }
    }
}

impl TimerQueue {
    /// `is_full`: the limit of unrecorded runs is reached.
    pub fn of(ledger: &Ledger, job: JobId, now: UnixMs, is_full: bool) -> Option<TimerQueue> {
        let state = ledger.timers();
        let len = Some(state.len_of(job)).filter(|len| *len > 0)?;
        let queued =
            || ledger.open_runs_of(job).filter(|run| run.trigger.is_timer() && run.assigned.is_none() && !ledger.is_spread(run.id));
        let first = queued().next();
        let due = state.due_len(job, now) + queued().filter(|run| run.scheduled_at <= now).count() as u64;
        let wait = match (ledger.timer_hold(job, now), first) {
            (Some(TimerHold::Restore), _) => TimerWait::Hold,
            (Some(TimerHold::Pause), _) => TimerWait::Paused,
            (_, Some(run)) => TimerWait::Run(run.id),
            _ if is_full => TimerWait::Database,
            (Some(TimerHold::Overlap), None) => TimerWait::Overlap,
            (None, None) => TimerWait::Busy,
        };
        let deliveries = state.deliveries_of(job);
        let next_at = first.map(|run| run.scheduled_at).into_iter().chain(state.next_at(job)).min();
        Some(TimerQueue { job, timers: len - deliveries, deliveries, due, next_at, wait: (due > 0).then_some(wait) })
    }
}
