//! The commands that we advise for work that is not done. Messages, pages, "Why?" and the client all take them from here. Pure.
//!
//! The advice needs no facts about steps, handlers or other runs: `repair` plans when it is called, and stops at a doubt. So a
//! command stays right however late it is pasted, and by however many people.

use std::fmt;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::schedule::{JobFires, LocalClock};
use crate::text::shell::{flag, operand};
use crate::time::DAY_MS;
use crate::{Date, Job, JobId, Occurrence, RunId, Times, UnixMs};

/// Above this many undone occurrences, `all` needs `since`.
pub const ALL_WITHOUT_SINCE_MAX: usize = 100;

/// A command to paste.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize, JsonSchema)]
pub struct Advice {
    /// The case in which the command is right, such as "If it did the work".
    pub case: String,
    /// The command.
    pub command: String,
    /// The API does not send it.
    #[serde(skip)]
    pub effect: Effect,
}

/// What the command of an advice does, so that a page can offer the same as a link. A step is given by its name.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub enum Effect {
    MarkDone {
        run: RunId,
        all_steps: bool,
    },
    RepairFrom(String),
    Again(String),
    Force,
    #[default]
    Other,
}

/// Names work of a job for `repair`.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Work {
    /// The undone occurrences of a day. It is easier to read than an id, and exact for a job that is due at most once a day.
    Day(Date),
    /// The occurrence that this run belongs to.
    Run(RunId),
    /// All that are not done.
    All,
    /// All that are not done, and were due at or after this time.
    Since(UnixMs),
}

impl Work {
    /// Names one occurrence: by its day if that is exact, and otherwise by its run. `root` is today's root of its flow, if the reader
    /// may see that.
    pub fn of(it: &Occurrence, root: Option<&Job>) -> Work {
        let fire = it.moved_from.unwrap_or(it.due_at);
        match (root, it.date) {
            (Some(root), Some(date)) if !it.is_manual && is_only_fire_of_day(root, fire) => Work::Day(date),
            _ => Work::Run(it.run_id),
        }
    }

    /// Names all undone work. Above a limit, `repair` wants to know since when.
    pub fn all(undone: impl IntoIterator<Item = Times>) -> Work {
        match undone.into_iter().reduce(Times::and) {
            Some(times) if times.count > ALL_WITHOUT_SINCE_MAX as u64 => Work::Since(times.first),
            _ => Work::All,
        }
    }
}

/// Whether its date names this fire, and no other work. Without a schedule, a date also means the manual runs and timers of that day.
pub fn is_only_fire_of_day(root: &Job, fire: UnixMs) -> bool {
    if root.spec.schedule.is_none() {
        return false;
    }
    let Ok(fires) = JobFires::since_ever(root) else { return false };
    let clock = LocalClock::of(&root.spec);
    let before = fires.last_between(fire - 2 * DAY_MS, fire - 1, 1).pop();
    let mut neighbors = before.into_iter().chain(fires.next_after(fire));
    fires.has(fire) && neighbors.all(|other| clock.date(other) != clock.date(fire))
}

impl Advice {
    /// `job` is any step of the flow.
    pub fn repair(job: &str, work: Work) -> Advice {
        let case = if matches!(work, Work::All | Work::Since(_)) { "To repair all that is not done" } else { "To repair it" };
        Advice { case: case.into(), command: repair_command(job, work, ""), effect: Effect::Other }
    }

    /// `from` and `is_again` are those of the request that was in doubt. Without them, the command would keep other work.
    pub fn force(job: &str, work: Work, from: Option<&str>, is_again: bool) -> Advice {
        let from = from.map(|step| format!(" {}", flag("--from", step))).unwrap_or_default();
        let again = if is_again { " --again" } else { "" };
        let command = repair_command(job, work, &format!("{from}{again} --force"));
        Advice { case: "To run it anyway".into(), command, effect: Effect::Force }
    }

    /// For work that a handler may have taken back, or whose values are gone.
    pub fn repair_from(job: &str, work: Work, step: &str) -> Advice {
        let command = repair_command(job, work, &format!(" {}", flag("--from", step)));
        Advice { case: "To run that work again too".into(), command, effect: Effect::RepairFrom(step.into()) }
    }

    /// For work that is done, if it can't run again from a later step.
    pub fn again(step: &str, work: Work) -> Advice {
        let command = repair_command(step, work, " --again");
        Advice { case: "To run that work again too".into(), command, effect: Effect::Again(step.into()) }
    }

    /// `run` is that of the step that is not done.
    pub fn mark_done(run: RunId) -> Advice {
        let command = format!("chrono-flow run mark-done {run} --reason 'done by hand'");
        Advice { case: "If the work is done".into(), command, effect: Effect::MarkDone { run, all_steps: false } }
    }

    /// For a flow whose later steps may have run too.
    pub fn mark_all_steps(run: RunId) -> Advice {
        let command = format!("{} --all-steps", Advice::mark_done(run).command);
        Advice { case: "If all steps are done".into(), command, effect: Effect::MarkDone { run, all_steps: true } }
    }

    /// For times that were skipped together, which have one record for all.
    pub fn backfill(root: JobId, first: UnixMs, last: UnixMs) -> Advice {
        let command = format!("chrono-flow job backfill {root} --from {first} --until {}", last.plus_secs(1));
        Advice { case: "To run these times".into(), command, effect: Effect::Other }
    }

    /// As a sentence, with the command marked as code.
    pub fn in_prose(&self) -> String {
        format!("{}: `{}`.", self.case, self.command)
    }
}

impl fmt::Display for Advice {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "{}: {}", self.case, self.command)
    }
}

/// `options` is empty, or begins with a blank.
fn repair_command(job: &str, work: Work, options: &str) -> String {
    let (day, selection) = match work {
        Work::Day(date) => (format!(" {date}"), String::new()),
        Work::Run(run) => (String::new(), format!(" --run {run}")),
        Work::All => (String::new(), " --all".to_owned()),
        Work::Since(first) => (String::new(), format!(" --all --since {first}")),
    };
    // After the `--` that such a name needs, no flag is read.
    if job.starts_with('-') {
        return format!("chrono-flow repair{selection}{options} {}{day}", operand(job));
    }
    format!("chrono-flow repair {}{day}{selection}{options}", operand(job))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::JobSpec;

    fn is_alone(schedule: &str, fire: &str) -> bool {
        let spec = JobSpec { time_zone: "Europe/Berlin".into(), ..JobSpec::new("a", schedule, "true") };
        let at = UnixMs(1_790_000_000_000);
        let root = Job { id: JobId(1), revision: 1, created_at: at, updated_at: at, effective_from: at, spec };
        is_only_fire_of_day(&root, fire.parse().unwrap())
    }

    #[test]
    fn a_date_names_work_only_if_it_is_the_only_due_time_of_its_day() {
        assert!(is_alone("0 2 * * *", "2026-01-05T02:00:00+01:00"));
        assert!(is_alone("0 12 * * *", "2026-03-29T12:00:00+02:00"), "23 hours after the fire before");
        assert!(!is_alone("0 0,23 * * *", "2026-01-05T00:00:00+01:00"));
        assert!(!is_alone("0 0,23 * * *", "2026-01-05T23:00:00+01:00"));
        assert!(!is_alone("0 3 * * *", "2026-01-05T02:00:00+01:00"), "the schedule was edited");
    }

    #[test]
    fn a_name_that_looks_like_a_flag_comes_after_the_options() {
        assert_eq!(Advice::force("etl/night load", Work::All, None, false).command, "chrono-flow repair 'etl/night load' --all --force");
        assert_eq!(Advice::force("-load", Work::All, None, false).command, "chrono-flow repair --all --force -- -load");
    }
}
