//! Jobs, and their next runs.
//!
//! - `batch`: several new jobs in one request. `shown_spec`: leaves the unused newer fields out of a job. `plan`: coming runs.
//! - `folders`: their settings, and the use of their policies. `timers`: later runs.

pub mod batch;
pub mod folders;
pub mod plan;
pub mod shown_spec;
pub mod timers;

use std::borrow::Cow;
use std::sync::LazyLock;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use chrono_flow_model::schedule::{self, Agenda, ClockChange, Entry};
use chrono_flow_model::time::HOUR_MS;
use chrono_flow_model::{Job, JobId, JobSpec, Occurrence, PausedBy, Revision, Run, RunId, RunState, UnixMs, WhenClosed, form, limits};

pub use self::folders::{FolderChanged, FolderListed};
use self::shown_spec::ShownSpec;
use super::calendars::{Exception, exceptions};
use super::open::Open;
use super::warnings::Warnings;
use crate::warnings::times::of_schedule;

/// The numbers of clock changes to describe, and to search for them.
const CLOCK_CHANGES: usize = 2;
const CLOCK_CHANGES_SEARCHED: usize = 6;
/// A clock change affects the runs within this time of it.
pub const CLOCK_CHANGE_MS: i64 = 2 * HOUR_MS;

/// A job with its state.
#[derive(Serialize, Deserialize, JsonSchema)]
pub struct JobView<Spec, Last = Occurrence> {
    /// The id of the job. It is never reused.
    pub id: JobId,
    #[serde(flatten)]
    pub spec: Spec,
    /// The schedule in words. null: the job has none.
    pub in_words: Option<String>,
    /// What the job does: `shell` for a command, `exec` or `http`.
    pub kind: Cow<'static, str>,
    /// When the job was created.
    pub created_at: UnixMs,
    /// When the job was last changed.
    pub updated_at: UnixMs,
    /// The number of the current version. Each change raises it.
    pub revision: Revision,
    /// This version applies to runs that are due after this time. Earlier runs use the previous version.
    #[serde(default)] // Release 1 does not send it.
    #[schemars(!default)]
    pub effective_from: UnixMs,
    /// When the job runs next. null: no run is due.
    pub next_fire_at: Option<UnixMs>,
    /// The folder pause that applies to the job.
    pub paused_by: Option<PausedBy>,
    /// Whether the job has had its last run, because `at` or `ends_at` has passed. false while a run waits for its start, and for
    /// 30 days after a pause has dropped the run for `at`.
    #[serde(default)] // Release 1 does not send it.
    #[schemars(!default)]
    pub is_done: bool,
    /// The newest run that was not skipped.
    pub last_run: Option<LastRun>,
    /// The newest occurrence that was not excused, or the one that keeps the job in trouble. Only with `?last_occurrence=true`, and only
    /// if there is one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub last_occurrence: Option<Last>,
    /// The names in `after` and `needs` whose jobs were deleted. Saving this job binds them to new jobs with these names. Only if
    /// there are any.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub deleted_links: Vec<String>,
    /// How many runs of a paused job may still start, because their workers have not confirmed that they won't.
    #[serde(default, skip_serializing_if = "is_default")]
    pub pending_revocations: u32,
    #[serde(flatten)]
    pub warnings: Warnings,
}

fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}

/// A summary of the newest run of a job.
#[derive(Serialize, Deserialize, JsonSchema)]
pub struct LastRun {
    pub id: RunId,
    #[schemars(with = "RunState")]
    pub state: Open<RunState>,
    pub scheduled_at: UnixMs,
    pub started_at: Option<UnixMs>,
    pub finished_at: Option<UnixMs>,
    pub exit_code: Option<i32>,
}

impl From<&Run> for LastRun {
    fn from(run: &Run) -> LastRun {
        LastRun {
            id: run.id,
            state: Open::Known(run.state),
            scheduled_at: run.scheduled_at,
            started_at: run.started_at,
            finished_at: run.finished_at,
            exit_code: run.exit_code,
        }
    }
}

impl<'a> JobView<ShownSpec<'a>> {
    /// The JSON schema of a job in responses.
    pub fn schema() -> &'static Value {
        static SCHEMA: LazyLock<Value> = LazyLock::new(form::schema_of::<JobView<&JobSpec>>);
        &SCHEMA
    }

    pub fn new(job: &'a Job, agenda: Option<Agenda>, last_run: Option<&Run>, now: UnixMs, paused_by: Option<PausedBy>) -> Self {
        let next_fire_at = next_fires(job, agenda, now, after_pause(now, paused_by.as_ref()), 1).first().copied();
        let is_paused = !job.spec.is_enabled || paused_by.is_some();
        let is_waiting = last_run.is_some_and(|run| matches!(run.state, RunState::Queued | RunState::Staged));
        let is_bounded = job.spec.at.is_some() || job.spec.ends_at.is_some();
        JobView {
            id: job.id,
            spec: ShownSpec(&job.spec),
            in_words: in_words(&job.spec),
            kind: job.spec.kind().into(),
            created_at: job.created_at,
            updated_at: job.updated_at,
            revision: job.revision,
            effective_from: job.effective_from,
            next_fire_at,
            paused_by,
            is_done: !is_paused && is_bounded && next_fire_at.is_none() && !is_waiting,
            last_run: last_run.map(LastRun::from),
            last_occurrence: None,
            deleted_links: Vec::new(),
            pending_revocations: 0,
            warnings: Warnings::default(),
        }
    }
}

/// For example `Weekdays at 08:00, Berlin time`.
pub fn in_words(spec: &JobSpec) -> Option<String> {
    let times = schedule::in_words(spec.schedule.as_deref()?, &spec.time_zone, schedule::seed(&spec.name)).ok()?;
    Some(times + &schedule::days_in_words(spec.calendar.as_deref(), spec.when_closed, &spec.business_days))
}

/// Whether the days of a job leave it the runs that a clock change affects.
pub fn is_affected(agenda: &Agenda, change: &ClockChange) -> bool {
    let (after, to) = (change.at - CLOCK_CHANGE_MS, change.at + CLOCK_CHANGE_MS);
    agenda.fires().between(after, to).next().is_none() || agenda.clone().walk(after, to).any(|entry| matches!(entry, Entry::Due(_)))
}

/// The earliest time at which a job may run: now, or the end of its folder's pause.
pub fn after_pause(now: UnixMs, pause: Option<&PausedBy>) -> UnixMs {
    pause.map_or(now, |pause| now.max(pause.until.map_or(UnixMs::MAX, |until| until - 1)))
}

/// The next runs after `after`, at most `count`. A paused job has none, and neither has a schedule that this program can't read.
pub fn next_fires(job: &Job, agenda: Option<Agenda>, now: UnixMs, after: UnixMs, count: usize) -> Vec<UnixMs> {
    let Some(agenda) = agenda.filter(|_| job.spec.is_enabled && after < UnixMs::MAX) else { return Vec::new() };
    agenda.runs(now.max(job.effective_from), after.max(job.effective_from)).map(|due| due.at).take(count).collect()
}

/// The response to the deletion of a job, if some of its runs may still start.
#[derive(Serialize, Deserialize)]
pub struct Deleted {
    pub pending_revocations: u32,
}

/// The next runs of a schedule.
#[derive(Serialize, Deserialize, JsonSchema)]
pub struct Next {
    /// The schedule in words. null: the job has none.
    pub in_words: Option<String>,
    /// The time zone of the schedule.
    #[serde(default)] // Release 1 does not send it.
    #[schemars(!default)]
    pub time_zone: Box<str>,
    /// The times of the next runs.
    pub next: Vec<UnixMs>,
    /// The runs that are skipped or moved, up to the last one in `next`. At most 1,000 entries, and only if there are any.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub exceptions: Vec<Exception>,
    /// The next two clock changes (daylight saving time) that affect the schedule.
    #[serde(default)] // Release 1 does not send it.
    #[schemars(!default)]
    pub clock_changes: Vec<ClockChange>,
    #[serde(flatten)]
    pub warnings: Warnings,
}

impl Next {
    /// The runs after `after`. A paused job has none, but its clock changes are still shown.
    pub fn of(job: &Job, agenda: Option<Agenda>, now: UnixMs, after: UnixMs, count: usize) -> Next {
        let mut told = Next {
            in_words: in_words(&job.spec),
            time_zone: job.spec.time_zone.clone(),
            next: next_fires(job, agenda.clone(), now, after, count),
            exceptions: Vec::new(),
            clock_changes: Vec::new(),
            warnings: of_schedule(job, agenda.as_ref().filter(|_| after < UnixMs::MAX), after).into_iter().collect(),
        };
        let Some(agenda) = agenda else { return told };
        let changes = agenda.fires().clock_changes(if after < UnixMs::MAX { after } else { now }, CLOCK_CHANGES_SEARCHED);
        told.clock_changes = changes.into_iter().filter(|change| is_affected(&agenda, change)).take(CLOCK_CHANGES).collect();
        if job.spec.is_enabled && after < UnixMs::MAX {
            let (now, after) = (now.max(job.effective_from), after.max(job.effective_from));
            let to = told.next.last().copied().filter(|_| told.next.len() == count).unwrap_or(UnixMs::MAX);
            let max = if told.next.is_empty() { count } else { limits::PREVIEW_FIRES_MAX as usize };
            told.exceptions = exceptions(&agenda, now, after, to, max);
        }
        told
    }
}

/// A schedule to test.
#[derive(Default, Serialize, Deserialize, JsonSchema)]
#[schemars(example = json!({"schedule": "0 9 * * MON", "time_zone": "Europe/Berlin"}))]
pub struct Preview {
    /// The schedule, as in a job.
    #[schemars(length(min = 1), extend("x-max-bytes" = limits::SCHEDULE_BYTES_MAX))]
    pub schedule: String,
    /// The time zone.
    #[serde(default)]
    #[schemars(length(min = 1, max = limits::NAME_CHARS_MAX))]
    pub time_zone: Option<String>,
    /// The name of the job. The value of `H` depends on it.
    #[serde(default)]
    #[schemars(length(max = limits::NAME_CHARS_MAX))]
    pub name: String,
    /// List runs after this time. `@every` counts from it. null: now.
    #[serde(default)]
    pub from: Option<UnixMs>,
    /// The maximum number of runs.
    #[serde(default = "preview_count")]
    #[schemars(range(min = 1, max = limits::PREVIEW_FIRES_MAX))]
    pub count: u32,
    /// The name of a calendar, as in a job.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = limits::NAME_CHARS_MAX))]
    pub calendar: Option<String>,
    /// The fate of a run that is due while the calendar is closed.
    #[serde(default, skip_serializing_if = "is_default")]
    pub when_closed: WhenClosed,
    /// The working days of the month, as in a job.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 62), inner(range(min = limits::BUSINESS_DAY_MIN, max = 31)))]
    pub business_days: Vec<i8>,
}

fn preview_count() -> u32 {
    limits::PREVIEW_FIRES_DEFAULT
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOW: UnixMs = UnixMs::from_secs(1_790_000_000);

    fn fires(spec: &JobSpec, now: UnixMs, count: usize) -> Vec<UnixMs> {
        let job = Job { id: JobId(7), revision: 3, created_at: NOW, updated_at: NOW, effective_from: NOW, spec: spec.clone() };
        next_fires(&job, Some(Agenda::new(&job, schedule::JobFires::of(&job).unwrap(), None, Default::default())), now, now, count)
    }

    #[test]
    fn the_next_fire_lies_within_the_jobs_span_and_after_its_revision() {
        let mut spec = JobSpec::new("n", "0 * * * *", "true");
        let hour = UnixMs::from_secs(1_790_002_800);
        let next = |spec: &JobSpec, now| fires(spec, now, 1).first().copied();
        assert_eq!(next(&spec, NOW), Some(hour));
        assert_eq!(next(&spec, UnixMs(0)), Some(hour), "this revision has no fires before its time");
        spec.starts_at = Some(hour.plus_secs(3_600));
        assert_eq!(next(&spec, NOW), spec.starts_at, "the first instant is part of the span");
        spec.ends_at = spec.starts_at.map(|start| start + 1);
        assert_eq!(fires(&spec, NOW, 5).len(), 1, "the last is not");
        spec.is_enabled = false;
        assert_eq!(next(&spec, NOW), None);
    }
}
