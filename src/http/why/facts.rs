//! The facts about a job around an instant, and which of them concern this instant.

use std::sync::Arc;

use chrono_flow_api::views::jobs::timers::{TimerQueueView, TimerView};
use chrono_flow_model::jobs::folder::folders_of;
use chrono_flow_model::occurrences::repairs::OccurrenceRepair;
use chrono_flow_model::runs::flow::Flow;
use chrono_flow_model::schedule::{Agenda, JobFires};
use chrono_flow_model::time::MINUTE_MS;
use chrono_flow_model::{
    AuditRecord, CalendarRevision, Job, JobRecord, Move, Occurrence, PausedBy, Policy, Reason, Run, Times, Trigger, UnixMs, WorkerInfo,
};

/// The caller begins with [`Facts::new`], and adds the other facts where they matter.
#[derive(Default)]
pub struct Facts {
    /// The revisions of the job, newest first.
    pub records: Vec<JobRecord>,
    /// The instant to explain.
    pub at: UnixMs,
    pub now: UnixMs,
    /// The current pause of a folder of the job.
    pub paused_by: Option<PausedBy>,
    /// The current policies of its folders.
    pub policies: Vec<Policy>,
    /// The time of the backup, while the cluster is on hold after a restore.
    pub hold: Option<UnixMs>,
    /// The runs of the job at the instant, and before it.
    pub runs: Vec<Run>,
    /// The first attempts for the instant, if it counts again after a clock that was ahead.
    pub repeated: Vec<Run>,
    /// The last start of any job before an outage.
    pub last_start: Option<UnixMs>,
    /// The audit records of the folders of the job, around the instant.
    pub folder_changes: Vec<AuditRecord>,
    /// None if the job is deleted, or if the engine does not know the time.
    pub present: Option<Present>,
    /// The occurrences of the root and its steps for the instant, as the caller may see them.
    pub occurrences: Vec<Occurrence>,
    /// The flow of the instant, as the caller may see it.
    pub flow: Option<Flow>,
    /// The first part of the job in that flow that is queued.
    pub queued_part: Option<Run>,
    /// Today's root of the job's flow, if the caller may see it.
    pub root_job: Option<Job>,
    /// The dry run of a repair, if work is left and the caller may ask for one.
    pub repair: Option<OccurrenceRepair>,
    /// Whether the role of the caller allows no repair.
    pub needs_operator: bool,
    /// The last flow of a root before the instant.
    pub earlier_flow: Option<Flow>,
    /// For a step: the name of its root and the facts about it, if the caller may see it.
    pub root: Option<(String, Box<Facts>)>,
    /// Whether other jobs run after this one.
    pub has_later_steps: bool,
    /// The deleted jobs that it names in `after` and `needs`.
    pub deleted_links: Vec<String>,
    pub days: Days,
    /// The run of a backfill for which the run of the instant waits.
    pub held_by: Option<Run>,
    pub timers: Timers,
}

/// The facts about the timers and deliveries of a job.
#[derive(Default)]
pub struct Timers {
    pub queue: Option<TimerQueueView>,
    /// The first one of the time in question that has not started.
    pub waiting: Option<TimerView>,
    /// Whether that time has occurrences of others than the explained one.
    pub has_others: bool,
    /// The number that have ended with work left.
    pub undone: u64,
    /// The due times of all the job's work that is left, with that of its schedule.
    pub left: Vec<Times>,
}

/// The facts from the agenda of a job.
#[derive(Default)]
pub struct Days {
    /// By the job and the calendar of the instant.
    pub agenda: Option<Agenda>,
    /// The calendar of the instant, if the caller may see it.
    pub calendar: Option<Arc<CalendarRevision>>,
    /// The move to the instant, or else the one away from it.
    pub moved: Option<Arc<Move>>,
    /// The skip that awaits an instant in the future.
    pub coming_skip: Option<(Reason, String)>,
}

/// The job and the workers as they are now.
pub struct Present {
    pub job: Job,
    /// The time of the engine.
    pub now: UnixMs,
    pub workers: Vec<WorkerInfo>,
}

impl Facts {
    /// If a run was due within the minute `at`, the facts are about that run.
    pub fn new(records: Vec<JobRecord>, at: UnixMs, now: UnixMs, paused_by: Option<PausedBy>) -> Facts {
        let facts = Facts { records, at, now, paused_by, ..Facts::default() };
        Facts { at: facts.due().unwrap_or(at), ..facts }
    }

    /// The revision that was in force for a run at `at`.
    pub fn in_force(&self, at: UnixMs) -> Option<&JobRecord> {
        self.records.iter().find(|record| record.effective_from < at)
    }

    /// The newest revision at the instant, if it has `after`. A step does not wait for `effective_from`.
    pub fn as_step(&self) -> Option<&JobRecord> {
        let newest = self.records.iter().find(|record| record.updated_at <= self.at);
        newest.filter(|record| record.read_spec().is_some_and(|spec| !spec.after.is_empty()))
    }

    /// Whether somebody has started the first attempt.
    pub fn is_by_hand(&self) -> bool {
        self.runs.iter().any(|run| run.trigger == Trigger::Manual && self.is_about(run))
    }

    pub fn has_fire_or_run(&self) -> bool {
        self.due().is_some() || self.days.moved.is_some() || self.single_run().is_some()
    }

    /// The run that was due at this instant. If the instant is a whole minute, any run within it.
    pub(super) fn due(&self) -> Option<UnixMs> {
        let end = if self.at.0 % MINUTE_MS == 0 { self.at + (MINUTE_MS - 1) } else { self.at };
        self.first_due(self.at, end)
    }

    /// The first fire in `from..=end`.
    pub(super) fn first_due(&self, from: UnixMs, end: UnixMs) -> Option<UnixMs> {
        // Each revision applies from its own instant up to that of the next one.
        let untils = [end].into_iter().chain(self.records.iter().map(|record| record.effective_from.min(end)));
        let mut in_order = self.records.iter().zip(untils).collect::<Vec<_>>().into_iter().rev();
        in_order.find_map(|(record, until)| {
            let job = job_of(record).filter(|_| record.effective_from < until && from <= until)?;
            JobFires::of(&job).ok()?.next_after(record.effective_from.max(from - 1)).filter(|due| *due <= until)
        })
    }

    /// Whether a row represents the run at this instant. A row for several runs stands only for the instants at which the job was due.
    pub fn is_about(&self, run: &Run) -> bool {
        let is_within = run.skipped_from.is_some_and(|from| (from..run.scheduled_at).contains(&self.at));
        let is_due = || self.due() == Some(self.at);
        match run.trigger {
            _ if run.is_part() || run.is_backfill() => false,
            // If a scheduled run has the same instant, the question is about that one.
            Trigger::Manual => run.scheduled_at == self.at && !is_due(),
            _ => run.scheduled_at == self.at || (is_within && is_due()),
        }
    }

    /// The last attempt. A worker may have reported a run of the time that a restore has left unknown. A run that has moved here
    /// counts more than the fire whose place it took.
    pub fn run(&self) -> Option<&Run> {
        // The steps of a repeated flow begin with attempt 1 again.
        let flow = self.occurrence().and_then(|it| it.flow_id);
        let counts = |run: &Run| run.flow.as_ref().is_some_and(|place| Some(place.id) == flow);
        let rank = |run: &&Run| (counts(run), run.attempt, run.reason != Some(Reason::Unknown), run.moved_from.is_some());
        self.runs.iter().filter(|run| self.is_about(run)).max_by_key(rank)
    }

    pub fn occurrence(&self) -> Option<&Occurrence> {
        let job = self.records.first()?.id;
        self.occurrences.iter().find(|it| it.job_id == job)
    }

    /// The folders whose pauses can explain this instant. The job may have moved since.
    pub fn folders_to_read(&self) -> Vec<String> {
        let may_be_paused = match self.run() {
            Some(run) => run.reason == Some(Reason::Paused),
            None => self.at > self.now && self.paused_by.is_some(),
        };
        let spec = self.in_force(self.at).filter(|_| may_be_paused).and_then(JobRecord::read_spec);
        spec.iter().flat_map(|spec| folders_of(&spec.name)).map(str::to_owned).collect()
    }

    /// Drops the rows that a wrong clock has left, for a job that no longer waits (PROTOCOL H5). Notes if the instant has two fates.
    pub fn drop_forgiven(&mut self, horizon: UnixMs) {
        let is_fate = |run: &&Run| self.is_about(run) && run.trigger != Trigger::Manual && run.key.is_none() && run.attempt == 1;
        let is_ahead = |run: &Run| run.finished_at.is_some_and(|at| at > horizon);
        let mut fates: Vec<Run> = self.runs.iter().filter(is_fate).cloned().collect();
        let has_one_ahead = fates.iter().any(is_ahead);
        fates.dedup_by_key(|run| (run.id, run.state));
        if fates.len() > 1 || has_one_ahead {
            self.repeated = fates;
        }
        self.runs.retain(|run| !is_ahead(run));
    }
}

/// The job in this revision. None if the revision has deleted it.
pub fn job_of(record: &JobRecord) -> Option<Job> {
    let spec = record.read_spec()?;
    let JobRecord { id, revision, created_at, updated_at, effective_from, .. } = *record;
    Some(Job { id, revision, created_at, updated_at, effective_from, spec })
}

#[cfg(test)]
mod tests {
    use super::*;
    use chrono_flow_model::{JobId, JobSpec, SpecText};

    #[test]
    fn a_minute_selects_its_first_run_by_the_job_version_of_that_time() {
        let minute = UnixMs(1_790_000_040_000);
        let record = |revision, from_ms: i64, schedule: &str, is_enabled| {
            let at = minute + from_ms;
            let spec = JobSpec { is_enabled, ..JobSpec::new("a", schedule, "true") };
            let spec = Some(SpecText::of(&spec).unwrap());
            JobRecord { id: JobId(1), revision, created_at: at, updated_at: at, effective_from: at, author: "x".into(), spec }
        };
        let due = |records: &[JobRecord], at_ms: i64| {
            let facts = Facts { records: records.to_vec(), at: minute + at_ms, now: minute, ..Facts::default() };
            facts.due().map(|due| due.since(minute))
        };
        let each_second = record(1, -9_500, "* * * * * *", true);
        let paused_later = [record(2, 26_500, "* * * * * *", false), each_second.clone()];
        assert_eq!([due(&paused_later, 0), due(&paused_later, 30_000), due(&paused_later, 100)], [Some(0), Some(30_000), None]);
        let moved = [record(2, 10_500, "40 * * * * *", true), record(1, -9_500, "30 * * * * *", true)];
        assert_eq!([due(&moved, 0), due(&moved, 30_000)], [Some(40_000), None], "the run at 30 s was not due any more");
        assert_eq!(due(&[each_second], -60_000), Some(-9_000), "the minute in which the job was created");
    }
}
