//! Whoever sees a job sees its timers with their parameters, like its runs. Runners change their own timers, and operators all.
//!
//! A timer belongs to the name of its caller, so a new token with the same name takes over the timers of the old one.

use chrono_flow_api::views::jobs::timers::{TimerDelay, TimerDelayKind, TimerQueueView, TimerState, TimerView};
use chrono_flow_api::views::open::Open;
use chrono_flow_interface::{EngineError, Relation, TimerEdited, TimerInfo, TimerQueue, TimerWait};
use chrono_flow_model::limits::PAGE_BYTES_MAX;
use chrono_flow_model::runs::size;
use chrono_flow_model::{JobId, Permit, Permits, Timer, TimerEdit, UnixMs};

use super::checks::Outcome;
use super::topics::TimerGuard;

/// A position in the timers of a job: a time and a number.
pub type TimerCursor = (UnixMs, u64);

/// A page is read in pieces of this many timers, because each may have 64 KiB of parameters.
const TIMERS_AT_ONCE: usize = 32;

impl TimerGuard<'_> {
    /// Returns one result for each edit.
    pub async fn edit_timers(&self, job: JobId, edits: Vec<TimerEdit>) -> Outcome<Vec<Outcome<TimerEdited>>> {
        // Only a refusal waits for the leader. A step that this controller doesn't know yet is like one that is added later.
        let own = match self.need_to_edit(job, &edits) {
            Ok(own) => own,
            Err(_) => self.for_flows().need_current().await.and_then(|()| self.need_to_edit(job, &edits))?,
        };
        let engine = self.engine.get()?;
        let results = engine.edit_timers(job, edits, self.caller.name.to_string(), own.has(Permit::Operate)).await?;
        let by_step = results.iter().find_map(|result| match result {
            Err(EngineError::Flow(error)) if !error.jobs.is_empty() => Some(error),
            _ => None,
        });
        if let Some(error) = by_step {
            engine.note_refused_timer(job, error).await;
        }
        Ok(results.into_iter().map(|result| result.map_err(|error| self.for_flows().show_error(error))).collect())
    }

    fn need_to_edit(&self, job: JobId, edits: &[TimerEdit]) -> Outcome<Permits> {
        if self.caller.may_do_all() {
            return Ok(self.caller.rights.over_all());
        }
        let name = self.job_names(&[job]).pop().ok_or(EngineError::NoSuchJob)?;
        let own = self.caller.rights.over_job(&name);
        self.need(own, Permit::Start, "this job")?;
        if !edits.iter().all(|edit| matches!(edit, TimerEdit::Delete { .. })) {
            self.for_flows().need_on_all(&self.engine.get()?.related(Relation::Later(job)), Permit::Start, "all later steps")?;
        }
        Ok(own)
    }

    pub fn timer(&self, job: JobId, key: &str, now: UnixMs) -> Option<TimerView> {
        self.engine.read(|engine| engine.timer(job, key)).filter(|_| self.sees(job)).map(|info| self.timer_view(info, now))
    }

    /// A page of the timers and deliveries of a job, and the cursor of the next page.
    pub fn timers(&self, job: JobId, after: Option<TimerCursor>, limit: usize, now: UnixMs) -> (Vec<TimerView>, Option<TimerCursor>) {
        let mut page = Vec::new();
        let mut bytes = 0;
        let mut last = after;
        while self.sees(job) {
            let found = self.engine.read(|engine| engine.timers(job, last, TIMERS_AT_ONCE));
            if found.is_empty() {
                break;
            }
            for info in found {
                if page.len() >= limit || bytes >= PAGE_BYTES_MAX {
                    return (page, last);
                }
                bytes += size::of_values(&info.timer.parameters);
                last = Some((info.timer.at, info.timer.number));
                page.push(self.timer_view(info, now));
            }
        }
        (page, None)
    }

    /// The queue of one job, or of all, by id.
    pub fn timer_queues(&self, job: Option<JobId>) -> Vec<TimerQueueView> {
        let mut queues = self.engine.read(|engine| engine.timer_queues(job));
        queues.sort_unstable_by_key(|queue| queue.job);
        let show = |TimerQueue { job, timers, deliveries, due, next_at, wait }| {
            let job_name = String::from(self.job_names(&[job]).pop()?);
            let waits_for = wait.map(|wait| self.delay(&job_name, wait));
            Some(TimerQueueView { job_id: job, job_name, timers, deliveries, due, next_at, waits_for })
        };
        queues.into_iter().filter_map(show).collect()
    }

    /// None if the job has no timers and no deliveries.
    pub fn timer_queue(&self, job: JobId) -> Option<TimerQueueView> {
        self.timer_queues(Some(job)).pop()
    }

    /// The number of timers and deliveries that have ended with work left.
    pub fn undone_timers(&self, job: JobId) -> u64 {
        self.for_occurrences().jobs_in_trouble(Some(job)).iter().map(|(_, health)| health.timers()).sum()
    }

    /// For all folders together.
    pub fn timer_memory(&self) -> Option<usize> {
        self.inspects_all().then(|| self.engine.read(|engine| engine.timer_memory()))
    }

    fn timer_view(&self, info: TimerInfo, now: UnixMs) -> TimerView {
        // A run that has left the ledger has ended.
        let has_started = |run| self.live_run(run).is_none_or(|run| run.started_at.is_some() || run.state.is_final());
        let state = if info.run.is_some_and(has_started) {
            TimerState::Started
        } else if info.timer.at <= now {
            TimerState::Due
        } else {
            TimerState::Waiting
        };
        let run_id = Some(info.timer.run_id());
        let Timer { job, at, trigger, key, owner, parameters, .. } = info.timer;
        TimerView { job_id: job, key, at, parameters, trigger: Open::Known(trigger), set_by: owner, state: Open::Known(state), run_id }
    }

    fn delay(&self, job: &str, wait: TimerWait) -> TimerDelay {
        let delay = |kind, text: &str| TimerDelay { kind: Open::Known(kind), text: text.to_owned(), run_id: None };
        match wait {
            TimerWait::Hold => delay(TimerDelayKind::Hold, "the end of the hold after a restore"),
            TimerWait::Paused => match self.paused_by(job) {
                Some(pause) => delay(TimerDelayKind::Pause, &format!("the end of the pause of the folder `{}`", pause.folder)),
                None => delay(TimerDelayKind::Pause, "the end of the job's pause"),
            },
            TimerWait::Overlap => delay(TimerDelayKind::Overlap, "the previous run, because `overlap` allows one at a time"),
            TimerWait::Database => delay(TimerDelayKind::Database, "the database"),
            TimerWait::Busy => delay(TimerDelayKind::Busy, "free slots of workers"),
            TimerWait::Run(id) => {
                let wait = self.live_run(id).and_then(|run| run.waits_for);
                TimerDelay { run_id: Some(id), ..delay(TimerDelayKind::Run, wait.as_ref().map_or("a worker", |wait| &wait.text)) }
            }
        }
    }
}
