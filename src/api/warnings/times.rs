//! The likely mistakes in the times of a job.

use chrono_flow_model::runs::ending::capital;
use chrono_flow_model::schedule::{self, Agenda, JobFires, LocalClock};
use chrono_flow_model::{CatchUp, Code, Job, JobSpec, Overlap, UnixMs, Warning};

use super::ties::Around;

/// The length of a day on which the clocks go back.
const DAY_MS_MAX: i64 = 25 * 3_600_000;
/// A daily job has at most this many runs from one such day ago to the end of today.
const DAILY_RUNS_MAX: usize = 3;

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

/// For an edit that moves the only run of today across the present. It can't tell what has run if `old` is itself of today.
pub fn today_changed(old: &Job, new: &JobSpec, around: &dyn Around, now: UnixMs) -> Option<Warning> {
    if old.spec.schedule == new.schedule && old.spec.time_zone == new.time_zone || !old.spec.is_enabled || !new.is_enabled {
        return None;
    }
    let clock = LocalClock::of(new);
    let today = Some(clock.date(now)).filter(|today| clock.date(old.updated_at) < *today)?;
    let only_run = |spec: &JobSpec| {
        let since = now - DAY_MS_MAX;
        let runs = around.agenda(&Job { effective_from: since, spec: spec.clone(), ..*old })?.runs(since, since).map(|due| due.at);
        let runs = Vec::from_iter(runs.take_while(|at| clock.date(*at) <= today).take(DAILY_RUNS_MAX + 1));
        let is_only = runs.len() <= DAILY_RUNS_MAX && runs.iter().filter(|at| clock.date(**at) == today).count() == 1;
        runs.last().copied().filter(|_| is_only)
    };
    let before = only_run(&old.spec)?;
    let after = only_run(new).filter(|after| (*after > now) != (before > now))?;
    let [old_time, new_time] = [before, after].map(|at| clock.time(at));
    let warning = if after > now {
        let text = format!("The job runs twice today: it was due at {old_time}, and is due again at {new_time}.");
        Code::TodayChanged.warn(text, "If once is enough, skip its next run after this change.")
    } else {
        let text = format!("The job does not run today: it is no longer due at {old_time}, and {new_time} has passed.");
        Code::TodayChanged.warn(text, "Run the job by hand if it is needed.")
    };
    Some(warning.at("schedule")).filter(|warning| !warning.is_among(&new.ignore_warnings))
}
