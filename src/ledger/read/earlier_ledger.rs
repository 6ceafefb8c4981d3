//! A ledger can replace one that was lost, or begin with a backup (PROTOCOL A5, A6, C7). This finds the work that began before it.

use serde::{Deserialize, Serialize};

use crate::open_run::OpenRun;
use crate::packed::PackedJob;
use crate::state::Ledger;
use crate::ties::Ties;
use chrono_flow_model::settings::{RESTORED, SETTINGS_ORIGIN};
use chrono_flow_model::{JobId, OccurrenceResult, Outcome, Reason, Run, RunId, RunState, TimerName, Trigger, UnixMs, Verdict, level};

impl EarlierLedger<'_> {
    /// Whether a run is a member of a group of a lost ledger (PROTOCOL C7). A retry would lack its values and its shard.
    pub(crate) fn is_stray(self, run: &OpenRun) -> bool {
        let is_step = matches!(run.trigger, Trigger::After | Trigger::Resume | Trigger::Repeat)
            || !run.is_by_hand && run.assigned_job().and_then(Ties::of).is_some_and(|it| !it.after.is_empty());
        let has_lost_backfill = run.trigger == Trigger::Backfill && self.ledger.backfill_of(run.id).is_none();
        let has_lost_timer = run.trigger.is_timer() && self.ledger.key_of(run.id).is_none();
        is_step && self.ledger.membership(run.id).is_none() || has_lost_backfill || has_lost_timer || self.is_stray_part(run)
    }

    pub(crate) fn is_stray_part(self, run: &OpenRun) -> bool {
        self.ledger.membership(run.id).is_none()
            && (run.trigger == Trigger::FanOut || run.assigned_job().and_then(Ties::of).is_some_and(|ties| ties.fan_out.is_some()))
    }

    /// Whether an open run comes from a lost ledger (PROTOCOL C7).
    pub fn is_adopted(self, run: RunId) -> bool {
        self.ledger.adopted.contains(run)
    }

    /// Whether the other parts or the later steps of a run were lost with a ledger (PROTOCOL C7). Only that ledger knew when a step joined
    /// its root, so all count that existed at the start. Nor does a worker know whether a manual run had a flow.
    pub(crate) fn has_lost_flow(self, run: &OpenRun, row: &Run) -> bool {
        if self.ledger.level() < level::LOST_FLOWS || self.ledger.membership(run.id).is_some() {
            return false;
        }
        self.is_adopted(row.id) && self.may_have_had_flow(row) || self.is_stray_part(run)
    }

    /// Gives a lost run its true outcome (PROTOCOL F3). If another ledger has started it, the same holds for its flow.
    pub fn with_late_outcome(self, mut row: Run, outcome: &Outcome) -> Run {
        // Its loss was told, and has decided about its flow. The work is still not done, so nothing may show it as excused.
        let verdict = Verdict::of_try(outcome.state, outcome.reason, outcome.started_at.is_some());
        if self.ledger.level() >= level::LATE_SUCCESSES && verdict.result == OccurrenceResult::Excused {
            return Run { error: Some("its worker has come back, and had not started it".into()), output_missing: None, ..row };
        }
        row.close(outcome);
        let is_alone = self.ledger.level() >= level::LOST_FLOWS && row.flow.is_none() && self.ledger.membership(row.id).is_none();
        let is_foreign = is_alone && row.started_at.is_some_and(|at| at < self.ledger.founded_at());
        let is_part = row.trigger == Trigger::FanOut || self.ledger.ties(row.job_id).is_some_and(|ties| ties.fan_out.is_some());
        if row.state == RunState::Succeeded && is_foreign && (is_part || self.may_have_had_flow(&row)) {
            row.reason = Some(Reason::FlowLost);
        }
        row
    }

    pub(crate) fn may_have_had_flow(self, row: &Run) -> bool {
        let started_at = row.started_at.or(row.finished_at);
        let mut steps = self.ledger.children_of(row.job_id).filter_map(|step| self.ledger.jobs.get(&step));
        let had_steps = steps.any(|step| Some(step.head().created_at) < started_at);
        // The retry of a part looks like any other, once an edit has removed `fan_out`.
        let is_edited = |job: &PackedJob| job.head().revision > 1 && job.head().effective_from >= row.scheduled_at;
        had_steps && !self.ledger.graph().is_step(row.job_id)
            || row.trigger == Trigger::Retry && self.ledger.jobs.get(&row.job_id).is_some_and(is_edited)
    }

    /// The row for a fire whose run had not ended at the backup. None if the fire is after the unknown time.
    pub fn unknown_row(self, job: JobId, scheduled_at: UnixMs, at: UnixMs) -> Option<Run> {
        (scheduled_at <= self.ledger.restored()?.resumed_after?)
            .then(|| self.ledger.ids().skipped_row(job, scheduled_at, Reason::Unknown, at))
    }

    pub fn settings_origin(self) -> Option<SettingsOrigin> {
        serde_json::from_str(self.ledger.setting(SETTINGS_ORIGIN.name, "")?).ok()
    }

    /// Whether the import of settings is over.
    pub fn has_its_settings(self) -> bool {
        self.ledger.has_begun || self.ledger.setting(SETTINGS_ORIGIN.name, "").is_some()
    }

    /// See `OccurrenceCommand::RecallTimers`.
    pub fn recalled_timer(self) -> Option<TimerName> {
        self.ledger.digests.recalled_up_to().cloned().map(|(job, due, key)| TimerName { job, due, key })
    }

    /// Whether a lost ledger may have given this run values. Its worker does not report them (PROTOCOL C7).
    pub(crate) fn has_lost_values(self, run: RunId) -> bool {
        let has_parameters = |run: &OpenRun| run.job(self.ledger).is_some_and(|job| !job.parameters().is_empty());
        self.is_adopted(run)
            && self.ledger.open.get(&run).is_some_and(|run| (run.is_by_hand || run.trigger.is_timer()) && has_parameters(run))
    }

    /// Whether another ledger may have started a timer of this job or its root at this time. Workers bring such runs without their keys.
    pub fn has_lost_timer(self, job: JobId, due: UnixMs) -> bool {
        let unsettled = self.ledger.timers.unsettled_up_to();
        if unsettled.is_none() && self.ledger.lost_timers.is_empty() {
            return false;
        }
        let is_unsettled =
            |job| self.ledger.timers.of(job, Some((due, 0))).next().is_some_and(|it| it.at == due && Some(it.number) <= unsettled);
        [job, self.ledger.graph().root_of(job)].into_iter().any(|job| self.ledger.lost_timers.contains(job, due) || is_unsettled(job))
    }
}

#[derive(Clone, Copy, Serialize, Deserialize)]
pub struct Restored {
    pub backup_at: UnixMs,
    /// Jobs fire after this instant. None while on hold.
    pub resumed_after: Option<UnixMs>,
}

/// The traces of the ledger before this one.
#[derive(Clone, Copy)]
pub struct EarlierLedger<'a> {
    pub(super) ledger: &'a Ledger,
}

impl Ledger {
    #[doc(hidden)]
    pub fn earlier_ledger(&self) -> EarlierLedger<'_> {
        EarlierLedger { ledger: self }
    }

    #[doc(hidden)]
    pub fn restored(&self) -> Option<Restored> {
        if self.settings.is_empty() {
            return None;
        }
        serde_json::from_str(self.setting(RESTORED.name, "")?).ok()
    }

    /// The time of the backup, while the ledger is on hold.
    pub fn on_hold_since(&self) -> Option<UnixMs> {
        self.restored().filter(|restored| restored.resumed_after.is_none()).map(|restored| restored.backup_at)
    }

    /// The end of the unknown time, as long as some of its fires have no fate.
    #[doc(hidden)]
    pub fn unknown_until(&self) -> Option<UnixMs> {
        Some(self.restored()?.resumed_after.unwrap_or(UnixMs::MAX)).filter(|until| self.watermark < *until)
    }
}

#[derive(Serialize, Deserialize)]
pub struct SettingsOrigin {
    /// The ledger that had the imported settings.
    pub ledger: Option<u64>,
    /// The kinds and keys of settings that it had, and the database has lost.
    pub missing: Vec<(Box<str>, Box<str>)>,
}
