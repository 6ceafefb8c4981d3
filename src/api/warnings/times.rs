//! The likely mistakes in the times of a job.

use chrono_flow_model::schedule::{self, Agenda, JobFires, LocalClock};
use chrono_flow_model::text::capital;
use chrono_flow_model::text::shell::operand;
use chrono_flow_model::time::{DAY_MS, HOUR_MS};
use chrono_flow_model::{CatchUp, Code, Date, Job, JobSpec, Overlap, UnixMs, Warning};

use super::ties::{Around, root};

/// The length of a day on which the clocks go back.
const DAY_MS_MAX: i64 = 25 * HOUR_MS;
/// The time from one such day before a period to its end touches at most this many periods.
const PERIODS_READ: usize = 3;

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

/// A skip names a time, so it misses a run to which an edit has given another one.
pub fn skip_lost(job: &Job, agenda: &Agenda, now: UnixMs) -> Option<Warning> {
    let next_run = |after: UnixMs| agenda.clone().without_skips().runs(now, after).next().map(|due| due.at);
    let is_fire = |at: UnixMs| agenda.fires().next_after(at - 1) == Some(at);
    let mut coming = agenda.marks().skips.range(now.max(job.effective_from) + 1..).map(|(_, skip)| skip);
    let lost = coming.find(|skip| !skip.instants().any(is_fire) && next_run(skip.at - 1) != Some(skip.at))?;
    let (name, at) = (operand(&job.spec.name), lost.at);
    let text = format!("`{}` has skipped the run of {at}, but the job is no longer due then. So that skip stops nothing.", lost.author);
    let remedy = format!("Skip the new time, if there is one. Then take the old skip back: `chrono-flow job skip --undo {name} {at}`.");
    Some(Code::SkipLost.warn(text, remedy).at("schedule")).filter(|warning| !warning.is_among(&job.spec.ignore_warnings))
}

#[derive(Clone, Copy)]
enum Period {
    Day,
    Week,
    Month,
}

impl Period {
    fn first_day(self, date: Date) -> Date {
        match self {
            Period::Day => date,
            Period::Week => date.plus(-i32::from(date.civil().weekday().to_monday_zero_offset())),
            Period::Month => Date::of(date.civil().first_of_month()),
        }
    }

    fn in_words(self) -> &'static str {
        match self {
            Period::Day => "today",
            Period::Week => "this week",
            Period::Month => "this month",
        }
    }

    /// Up to this many runs in a period, each is a piece of work of its own.
    fn runs_max(self) -> usize {
        match self {
            Period::Day => 6,
            Period::Week | Period::Month => 3,
        }
    }

    /// The runs of a job in the period around this date, by the job's own zone. None if it has many.
    fn few_runs(self, date: Date, job: &Job, around: &dyn Around, now: UnixMs) -> Option<Vec<UnixMs>> {
        let clock = LocalClock::of(&job.spec);
        let first = self.first_day(date);
        let period_of = |at: &UnixMs| self.first_day(clock.date(*at));
        let since = now - i64::from(clock.date(now).0 - first.0) * DAY_MS - DAY_MS_MAX;
        let runs = around.agenda(&Job { effective_from: since, ..job.clone() })?.runs(since, since).map(|due| due.at);
        let read_max = PERIODS_READ * self.runs_max();
        let mut runs = Vec::from_iter(runs.take_while(|at| period_of(at) <= first).take(read_max + 1));
        let is_whole = runs.len() <= read_max;
        runs.retain(|at| period_of(at) == first);
        (is_whole && runs.len() <= self.runs_max()).then_some(runs)
    }
}

/// For an edit that moves one of the few runs of a day, a week or a month across the present.
pub fn today_changed(old: &Job, new: &JobSpec, around: &dyn Around, now: UnixMs) -> Option<Warning> {
    let ignores = |warning: &Warning| warning.is_among(&new.ignore_warnings);
    let (name, is_step) = (operand(&new.name), !new.after.is_empty());
    // A careful user pauses a job for an edit, so a pause hides no warning.
    let paused_since = (!old.spec.is_enabled).then_some(old.updated_at);
    // A step runs at the times of its root.
    let timed = |spec: &JobSpec| match spec.after.first() {
        Some(parent) => root(&parent.job, around).map(|root| Job { id: root.id, spec: root.spec, ..*old }),
        None => Some(Job { spec: spec.clone(), ..*old }),
    };
    let is_moved = is_step || !old.spec.after.is_empty();
    if is_moved && old.spec.after == new.after {
        return None;
    }
    let (old, edited) = (&timed(&old.spec)?, timed(new)?);
    let new = &edited.spec;
    let keeps_times =
        old.spec.schedule == new.schedule && old.spec.time_zone == new.time_zone && old.spec.business_days == new.business_days;
    if keeps_times && old.spec.name == new.name {
        return None;
    }
    // The two zones can have different dates.
    let clocks = [&old.spec, new].map(LocalClock::of);
    let mut periods = [Period::Day, Period::Week, Period::Month].into_iter().flat_map(|period| clocks.map(|it| (period, it.date(now))));
    let (period, count, before, after) = periods.find_map(|(period, date)| {
        let before = period.few_runs(date, old, around, now)?;
        let after = period.few_runs(date, &edited, around, now).filter(|after| after.len() == before.len())?;
        let was_skipped = |at: UnixMs| at <= now && paused_since.is_some_and(|since| since < at);
        let mut pairs = before.iter().copied().zip(after).filter(|(before, _)| *before > old.created_at && !was_skipped(*before));
        let moved = pairs.find(|(before, after)| (*after > now) != (*before > now))?;
        Some((period.in_words(), before.len(), moved.0, moved.1))
    })?;
    let subject = if count == 1 { "The job" } else { "One time of the schedule" };

    let [old_time, new_time] =
        [(clocks[0], before), (clocks[1], after)].map(|(clock, at)| format!("{} at {}", clock.date(at), clock.time(at)));
    // An earlier revision may have had other times.
    let is_sure = (old.updated_at < before.min(after) || old.updated_at == old.created_at) && (new.is_enabled || after <= now);
    let cause = match () {
        () if is_moved => " A step runs at the times of its root.",
        () if keeps_times => " `H` depends on the name.",
        () => "",
    };
    let warning = if after > now {
        let runs = if is_sure { "runs" } else { "may run" };
        Code::TodayChanged.warn(
            format!("{subject} {runs} twice {period}: it was due on {old_time}, and is due again on {new_time}.{cause}"),
            if is_step {
                "If once is enough, make this change after that run of its new flow has begun.".to_owned()
            } else {
                format!("If once is enough, skip that run after this change: `chrono-flow job skip {name} {after}`.")
            },
        )
    } else {
        let does = if is_sure { "does" } else { "may" };
        let until = after.plus_secs(1);
        Code::TodayChanged.warn(
            format!("{subject} {does} not run {period}: it is no longer due on {old_time}, and {new_time} has passed.{cause}"),
            if is_step {
                format!("If it is needed, make this change after its old run, or start it by hand: `chrono-flow job run {name}`.")
            } else {
                format!("If it is needed, run it after this change: `chrono-flow job backfill --from {after} --until {until} {name}`.")
            },
        )
    };
    Some(warning.at(if is_step { "after" } else { "schedule" })).filter(|warning| !ignores(warning))
}
