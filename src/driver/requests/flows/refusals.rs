//! Puts the refusals of the ledger about edges, flows, locks, calendars and backfills into words.

use chrono_flow_engine::query::policies::Refusal;
use chrono_flow_interface::FlowError;
use chrono_flow_ledger::{Ledger, Unfit};
use chrono_flow_model::jobs::folder::split;
use chrono_flow_model::time::DAY_MS;
use chrono_flow_model::{Edge, ErrorCode, JobId, Need, UnixMs, form, limits};

/// This many names are searched for one that is near a wrong one.
const COMPARED_MAX: usize = 10_000;

/// The parts of a request that a refusal can refer to.
#[derive(Default)]
pub struct Subject {
    /// The job to delete.
    pub job: JobId,
    /// The name of the job to write.
    pub name: String,
    pub after: Vec<Edge>,
    pub needs: Vec<Need>,
    pub locks: Vec<Box<str>>,
    /// Whether the flow to resume has succeeded.
    pub has_succeeded: bool,
    pub calendar: Option<Box<str>>,
    /// The due time of the run to skip, and whether the skip is taken back.
    pub due: Option<(UnixMs, bool)>,
}

pub fn refusal(ledger: &Ledger, unfit: Unfit, subject: &Subject) -> FlowError {
    let no_job = |code, field: &str, place: u32, name: &str| FlowError {
        suggestion: nearest(name, ledger.jobs_after(JobId(0)).map(|job| job.head().name)),
        ..FlowError::new(code, format!("`{field}`: there is no job `{name}`"), "Create it first").at(format!("{field}[{place}]"))
    };
    let too_large = |field: &str, max: usize, what: &str| {
        let cause = format!("the flow would have more than {max} {what}, which is the limit");
        FlowError::new(ErrorCode::FlowTooLarge, cause, "Split it, and join the flows with `needs`").at(field)
    };
    let lock = |place: u32| subject.locks.get(place as usize).map_or("", |name| &**name);
    let calendar = subject.calendar.as_deref().unwrap_or_default();
    let too_many =
        |max: usize, what: &str, advice| FlowError::new(ErrorCode::LimitReached, format!("there are already {max} {what}"), advice);
    let folder = |bytes: u32| subject.name.get(..bytes as usize).unwrap_or_default();
    let by_policy = |code, refusal: Refusal| FlowError::new(code, refusal.cause, refusal.advice);
    match unfit {
        Unfit::FolderFull { folder_bytes, max } => by_policy(ErrorCode::FolderFull, Refusal::folder_full(folder(folder_bytes), max)),
        Unfit::PriorityTooHigh { folder_bytes, max } => {
            by_policy(ErrorCode::PriorityTooHigh, Refusal::priority_too_high(folder(folder_bytes), max)).at("priority")
        }
        Unfit::HasTimers(count) => FlowError::new(
            ErrorCode::HasTimers,
            format!("the job has timers or deliveries that have not ended: {count}"),
            "Wait for them, or force the deletion, which drops them",
        ),
        Unfit::NoSuchCalendar => {
            let cause = format!("`calendar`: there is no calendar `{calendar}`");
            let error = FlowError::new(ErrorCode::NoSuchCalendar, cause, "Create it first: chrono-flow calendar set NAME").at("calendar");
            FlowError { suggestion: nearest(calendar, ledger.calendars().map(|it| &*it.name)), ..error }
        }
        Unfit::CalendarNamed => {
            FlowError::new(ErrorCode::CalendarNamed, format!("jobs name the calendar `{calendar}`"), "Remove it from them first")
                .about(names(ledger, ledger.jobs_with_calendar(calendar).map(|job| job.id)))
        }
        Unfit::TooLate => match subject.due.unwrap_or_default() {
            (at, true) => {
                FlowError::new(ErrorCode::TooLate, format!("it is too late: the run of {at} is skipped"), "A backfill can still run it")
            }
            (at, false) => {
                FlowError::new(ErrorCode::TooLate, format!("it is too late to skip the run of {at}"), "If it has not ended, cancel it")
            }
        },
        Unfit::TooManyCalendars => too_many(limits::CALENDARS_MAX, "calendars, and this folder has no reserve left", "Delete some"),
        Unfit::TooManySkips => too_many(limits::SKIPS_MAX, "skips of this job, recent ones included", "Use a window of a calendar"),
        Unfit::TooManyBackfills => too_many(
            limits::OPEN_BACKFILLS_MAX,
            "open backfills, and this folder has no reserve left",
            "Wait for the end of one, or cancel it",
        ),
        Unfit::BackfillOverlaps(other) => FlowError::new(
            ErrorCode::BackfillOverlaps,
            format!("the backfill {other} has some of this time"),
            "Wait for its end, or cancel it",
        ),
        Unfit::BackfillEnded => {
            FlowError::new(ErrorCode::BackfillEnded, "the backfill has ended, or is cancelled", "Start a new one for the rest")
        }
        Unfit::NoSuchParent(place) => {
            no_job(ErrorCode::NoSuchParent, "after", place, subject.after.get(place as usize).map_or("", |it| &it.job))
        }
        Unfit::NoSuchNeed(place) => {
            no_job(ErrorCode::NoSuchNeed, "needs", place, subject.needs.get(place as usize).map_or("", |it| &it.job))
        }
        Unfit::NoSuchLock(place) => {
            let cause = format!("`locks`: there is no lock `{}`", lock(place));
            let error =
                FlowError::new(ErrorCode::NoSuchLock, cause, "Declare it first: chrono-flow lock set NAME").at(format!("locks[{place}]"));
            FlowError { suggestion: nearest(lock(place), ledger.locks().map(|(name, _)| name)), ..error }
        }
        Unfit::Cycle(parent) => {
            FlowError::new(ErrorCode::Cycle, "the job would wait for itself, in a cycle through this job", "Remove one of the edges")
                .at(if subject.after.is_empty() { "needs" } else { "after" })
                .about(names(ledger, [parent]))
        }
        Unfit::TwoRoots(one, other) => {
            let advice = "All steps must go back to one job. To wait for a job with its own schedule, use `needs`";
            FlowError::new(ErrorCode::TwoRoots, "the flow would have two roots", advice).at("after").about(names(ledger, [one, other]))
        }
        Unfit::TooManySteps => too_large("after", limits::STEPS_MAX, "steps after its root"),
        Unfit::TooManyEdges => too_large("after", limits::EDGES_MAX, "edges"),
        Unfit::TooManyShards => too_large("fan_out.shards", limits::FLOW_SHARDS_MAX, "shards"),
        Unfit::NameOfDeleted(child) => {
            let cause = "a job that waits for this one still uses the new name for a deleted job";
            FlowError::new(ErrorCode::NameOfDeleted, cause, "Remove the name there first").at("name").about(names(ledger, [child]))
        }
        Unfit::HasChildren => {
            let advice = match ledger.timers().len_of(subject.job) {
                0 => "Remove the name there, or force the deletion",
                _ => "Remove the name there, or force the deletion, which also drops the job's timers and deliveries",
            };
            FlowError::new(ErrorCode::HasChildren, "other jobs name this job in `after` or `needs`", advice)
                .about(names(ledger, ledger.dependants_of(subject.job)))
        }
        Unfit::LockNamed => {
            FlowError::new(ErrorCode::LockNamed, format!("jobs name the lock `{}`", lock(0)), "Remove it from their `locks` first")
                .about(names(ledger, ledger.jobs_with_lock(lock(0))))
        }
        Unfit::NotKept if subject.has_succeeded => FlowError::new(
            ErrorCode::NotResumable,
            "the flow has succeeded, so there is nothing to resume",
            "To run the same time again: chrono-flow repair JOB --run RUN --again",
        ),
        Unfit::NotKept => {
            let (days, size) = (limits::FLOW_KEPT_MS / DAY_MS, limits::KEPT_FLOWS_BYTES_MAX >> 20);
            let cause =
                format!("the flow is no longer kept. Flows are kept for {days} days, within {size} MiB and a reserve, and not in backups");
            FlowError::new(ErrorCode::NotResumable, cause, "To run what is left: chrono-flow repair JOB --run RUN")
        }
        Unfit::StillOpen => FlowError::new(ErrorCode::FlowOpen, "the flow is still running", "Wait for its end, or cancel it"),
        Unfit::OccurrenceOpen => FlowError::new(
            ErrorCode::OccurrenceOpen,
            "the work for this time is running, or can still go on by itself",
            "Wait for its end, or cancel it",
        ),
        Unfit::Outdated(newer) => FlowError::new(
            ErrorCode::NotResumable,
            format!("the later flow {newer} for the same time has done other steps"),
            "Resume that one",
        ),
        Unfit::RepairedMeanwhile => {
            FlowError::new(ErrorCode::RepairedMeanwhile, "another repair of this time has just ended", "Look at its result first")
        }
        Unfit::ParentNotDone => FlowError::new(
            ErrorCode::ParentNotDone,
            "a parent of this step has not ended as `after` demands, or had nothing to do",
            "Repeat from that parent, or mark it as done",
        ),
        Unfit::ValuesChanged(step) => FlowError::new(
            ErrorCode::ValuesChanged,
            "an earlier step has written other values since some parts of this step succeeded",
            "To run all its parts again: chrono-flow repair JOB --run RUN --from STEP",
        )
        .about(names(ledger, [step])),
        Unfit::AfterFinalStep(other) => FlowError::new(
            ErrorCode::AfterFinalStep,
            "no step can follow one with `flow_failure` or `flow_end`",
            "Put both commands into one step. A step with `flow_end` already runs after those with `flow_failure`",
        )
        .at("after")
        .about(names(ledger, [other])),
        Unfit::FinalStepOfStep(other) => FlowError::new(
            ErrorCode::NotARoot,
            "`flow_failure` and `flow_end` must name the root of the flow, and would name a step",
            "Name the root in that edge. To follow a single step, use `failure` or `done`",
        )
        .at("after")
        .about(names(ledger, [other])),
        Unfit::FinalStepRan(step) => FlowError::new(
            ErrorCode::FinalStepRan,
            "a final step has run, and may have undone the work of earlier steps",
            "Name the first step that must run again: chrono-flow repair JOB --run RUN --from STEP",
        )
        .about(names(ledger, [step])),
        Unfit::NoSuchStep => FlowError::no_such_step(),
        Unfit::Overlaps => FlowError::new(
            ErrorCode::FlowOverlaps,
            "another run of the root is open, and its `overlap` forbids a second one",
            "Wait for its end",
        ),
    }
}

/// The sorted names of those of these jobs that exist.
pub fn names(ledger: &Ledger, jobs: impl IntoIterator<Item = JobId>) -> Vec<String> {
    let mut names: Vec<String> = jobs.into_iter().filter_map(|job| Some(ledger.packed_job(job)?.head().name.to_owned())).collect();
    names.sort_unstable();
    names
}

/// Looks only in the folder of the wrong name, on which the guard has checked the rights.
fn nearest<'a>(wrong: &str, known: impl Iterator<Item = &'a str>) -> Option<String> {
    let (folder, rest) = split(wrong);
    let known: Vec<&str> = known.take(COMPARED_MAX).map(split).filter(|(own, _)| *own == folder).map(|(_, rest)| rest).collect();
    Some(format!("{}{}", wrong.strip_suffix(rest)?, form::nearest(rest, &known)?))
}
