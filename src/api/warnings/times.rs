//! The likely mistakes in the times of a job.

use chrono_flow_model::runs::ending::capital;
use chrono_flow_model::schedule::{self, Agenda, JobFires};
use chrono_flow_model::{CatchUp, Code, Job, Overlap, UnixMs, Warning};

/// Those that a preview of the schedule can have, too.
pub fn of_schedule(job: &Job, agenda: Option<&Agenda>, after: UnixMs) -> Vec<Warning> {
    let of_days = agenda.and_then(|agenda| never_runs(agenda, after).or_else(|| missed_day(agenda, after)));
    job.spec.schedule.as_deref().and_then(foreign).into_iter().chain(of_days).collect()
}

pub fn foreign(expression: &str) -> Option<Warning> {
    let text = format!("{}.", capital(&schedule::foreign_warning(expression)?));
    Some(Code::ForeignSchedule.warn(text, "Check the next runs.").at("schedule"))
}

fn never_runs(agenda: &Agenda, after: UnixMs) -> Option<Warning> {
    let is_barren = agenda.fires().next_after(after).is_some() && agenda.clone().without_skips().runs(after, after).next().is_none();
    let text = "The job has no coming run, because `calendar` or `business_days` leave out all its times.";
    is_barren.then(|| Code::NoComingRun.warn(text, "Choose a schedule that is due on working days.").at("schedule"))
}

fn missed_day(agenda: &Agenda, after: UnixMs) -> Option<Warning> {
    let date = agenda.first_missed_day(after)?;
    let text = format!("The job does not run on {date}, which is one of its `business_days`, because its schedule is not due on that day.");
    Some(
        Code::BusinessDayMissed
            .warn(text, "Use a daily schedule such as `0 18 * * *`. `business_days` chooses the days.")
            .at("business_days"),
    )
}

pub(super) fn catch_up_defeated(job: &Job, now: UnixMs) -> Option<Warning> {
    let spec = &job.spec;
    if spec.catch_up != CatchUp::All || spec.schedule.is_none() {
        return None;
    }
    let late_max = || {
        let in_window = JobFires::of(job).map_or(0, |fires| fires.count_between(now, now.plus_secs(spec.catch_up_window_s.into())));
        in_window.min(spec.catch_up_max.into())
    };
    // One of them runs, and the others wait.
    let room = u64::from(spec.queue_max) + 1;
    let warning = match spec.overlap {
        Overlap::Replace => Code::CatchUpDefeated.warn(
            "With `overlap: replace`, the last missed run replaces the others, so `catch_up: all` does not do their work.",
            "Set `overlap: queue_all` to run them in turn, or `catch_up: last`.",
        ),
        Overlap::QueueAll if late_max() > room => Code::CatchUpDefeated.warn(
            format!("`catch_up: all` can start {} missed runs, but the queue takes {room}. The newest are skipped.", late_max()),
            format!("Raise `queue_max`, or set `catch_up_max: {room}`."),
        ),
        _ => return None,
    };
    Some(warning.at("catch_up"))
}

/// The effects of a save on the runs that a calendar moves. `old` is the agenda of the previous version.
pub fn of_moves(job: &Job, agenda: &Agenda, old: Option<&Agenda>, now: UnixMs) -> Vec<Warning> {
    let (spec, after) = (&job.spec, now.max(job.effective_from));
    let mut lost = agenda.moved_into_past(after, old).filter(|_| spec.is_enabled);
    let first_lost = lost.next().map(|first| {
        let more = if lost.next().is_some() { " So are later ones." } else { "" };
        Code::MovedRunLost
            .warn(format!("The run of {} is skipped: {}.{more}", first.from, first.cause), "Run the job by hand if it is needed.")
    });
    let waiting = agenda.marks().landing_after(after).filter(|moved| moved.from <= job.effective_from);
    let mut waiting = waiting.filter(|moved| agenda.marks().skip_at(moved.to).is_none());
    let first_waiting = waiting.next().map(|first| {
        let fate = if spec.is_enabled { "It still runs then, unless you skip it." } else { "It is skipped if the job is paused then." };
        let more = if waiting.next().is_some() { " More moved runs wait after it." } else { "" };
        Code::MovedRunWaits.warn(format!("The run of {} has already moved to {}.{more}", first.from, first.to), fate)
    });
    first_lost.into_iter().chain(first_waiting).filter(|warning| !warning.is_among(&spec.ignore_warnings)).collect()
}
