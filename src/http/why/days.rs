//! Explains the effects of calendars, `business_days`, skips and backfills.

use std::sync::Arc;

use jiff::tz::TimeZone;

use chrono_flow_api::views::calendars::{BackfillOffer, exceptions};
use chrono_flow_api::views::runs::Explanation;
use chrono_flow_model::input::times;
use chrono_flow_model::limits::MOVE_DAYS_MAX;
use chrono_flow_model::occurrences::history::is_repair;
use chrono_flow_model::runs::ending;
use chrono_flow_model::schedule::{Agenda, Entry};
use chrono_flow_model::text::capital;
use chrono_flow_model::text::shell::operand;
use chrono_flow_model::time::{DAY_MS, MINUTE_MS};
use chrono_flow_model::{CalendarRevision, Date, Job, Reason, Run, RunState, UnixMs};

use super::facts::Facts;

/// No move is longer, and no gap between business days of the same number.
const REACH_MS: i64 = (MOVE_DAYS_MAX as i64 + 7) * DAY_MS;
/// An answer looks at this many moves and skips of a day.
const OTHERS_MAX: usize = 4;

impl Facts {
    /// `asked` is the time of the question. If it is a whole minute, the facts can turn to a run that has moved into it.
    pub fn add_agenda(&mut self, agenda: Agenda, fires_after: UnixMs, asked: UnixMs) {
        let (last, mut marks, mut skips) = (self.last_meant(), agenda.marks().clone(), Vec::new());
        for entry in agenda.clone().walk(self.now.max(fires_after).max(asked - REACH_MS), last) {
            match entry {
                Entry::Moved(moved) => marks.add(&Arc::new(agenda.coming_move(moved.from, moved.to))),
                Entry::Skipped { fires, reason, cause } if fires.next_after(asked - 1).is_some() => skips.push((fires, reason, cause)),
                _ => {}
            }
        }
        let landing = marks.landing_after(asked - 1).next().filter(|moved| moved.to <= last);
        let leaving = marks.moves_from.get_next(&asked).map(|(_, moved)| moved).filter(|moved| moved.from <= last);
        self.at = landing.map(|moved| moved.to).or(leaving.map(|moved| moved.from)).unwrap_or(self.at);
        // Only a user can skip a run that has moved here. Other skips are about the fire of the schedule.
        let skip = skips.into_iter().find(|(fires, reason, _)| fires.has(self.at) && (landing.is_none() || *reason == Reason::Requested));
        self.days.coming_skip = skip.map(|(_, reason, cause)| (reason, cause));
        (self.days.moved, self.days.agenda) = (landing.or(leaving).cloned(), Some(agenda));
    }

    /// The instant, or the end of its minute if no run was due in it.
    pub fn last_meant(&self) -> UnixMs {
        let is_vague = self.at.0 % MINUTE_MS == 0 && self.days.moved.is_none() && self.due().is_none();
        if is_vague { self.at + (MINUTE_MS - 1) } else { self.at }
    }

    /// The new time of a run that has moved away from the instant.
    pub fn moved_to(&self) -> Option<UnixMs> {
        self.days.moved.as_ref().map(|moved| moved.to).filter(|to| *to != self.at)
    }

    /// If nothing was due at the instant: the fires of its day, in the zone of the job, that the calendar may have moved or skipped.
    pub fn others_of_day(&self) -> Option<Vec<UnixMs>> {
        let is_idle = self.run().is_none() && self.due().is_none() && self.days.moved.is_none();
        let spec = self.in_force(self.at).or(self.records.last())?.read_spec().filter(|spec| is_idle && spec.calendar.is_some())?;
        let day = times::present(self.at, TimeZone::get(&spec.time_zone).ok()?);
        let [first, last] = [day.start_of_day().ok()?, day.end_of_day().ok()?].map(|at| UnixMs(at.timestamp().as_millisecond()));
        let closed = self.days.agenda.iter().flat_map(|agenda| exceptions(agenda, first - 1, first - 1, last, OTHERS_MAX)).map(|it| it.at);
        // The calendar may have changed during the day, so the first fire counts in any case.
        Some(self.first_due(first, last).into_iter().chain(closed.filter(|at| (first..=last).contains(at))).collect())
    }

    /// The sentence about a move or a skip by the calendar, for a question about another time of the day.
    pub fn aside(&self) -> Option<String> {
        let recorded = self.run().and_then(|run| run.reason.zip(run.error.clone()));
        let (fate, cause) = match (&self.days.moved, recorded.or_else(|| self.days.coming_skip.clone())) {
            (Some(moved), _) if moved.to != self.at => ("has another time", moved.cause.clone()),
            (_, Some((Reason::Calendar | Reason::Superseded, cause))) => {
                (if self.at > self.now { "will be skipped" } else { "was skipped" }, cause)
            }
            _ => return None,
        };
        Some(format!("That day's run of {} {fate}, because {cause}.", self.at))
    }

    /// The last run of a backfill for the instant.
    pub fn backfilled(&self) -> Option<&Run> {
        let meant = self.at..=self.last_meant();
        let later = self.runs.iter().filter(|run| run.is_backfill() && !run.is_part() && meant.contains(&run.scheduled_at));
        later.max_by_key(|run| (run.finished_at.unwrap_or(UnixMs::MAX), run.attempt))
    }

    /// The run that leads to the occurrence. A backfill takes its time out of those that were skipped together.
    pub fn single_run(&self) -> Option<&Run> {
        self.run().filter(|run| run.skipped_count.is_none()).or(self.backfilled()).or(self.run())
    }

    /// The past time in which the job did not run. Only the engine knows whether a backfill would fill it.
    pub fn gap(&self) -> Option<BackfillOffer> {
        let (from, last) = match self.run() {
            Some(run) if run.skipped_count.is_none() && self.occurrence().is_some_and(|it| it.result.has_run()) => return None,
            Some(run) if run.state == RunState::Skipped => (run.skipped_from.unwrap_or(run.scheduled_at), run.scheduled_at),
            Some(_) => return None,
            None => (self.due()?, self.at),
        };
        (from < self.now).then(|| BackfillOffer { from, until: last.plus_secs(1) })
    }
}

/// Puts a move before the answer, and a backfill after it.
pub fn explain_days(facts: &Facts, explanation: &mut Explanation) {
    if let Some(moved) = &facts.days.moved {
        let cause = capital(&moved.cause);
        explanation.answer = if moved.to == facts.at { format!("{cause}. {}", explanation.answer) } else { format!("{cause}.") };
        explanation.evidence.push(format!("Its time by the schedule is {}, and by the calendar {}.", moved.from, moved.to));
    }
    if let Some(CalendarRevision { name, revision, author, .. }) = facts.days.calendar.as_deref() {
        explanation.evidence.push(format!("The calendar `{name}`: version {revision}, by {author}."));
    }
    if let Some((other, backfill)) = facts.held_by.as_ref().and_then(|other| Some((other, other.backfill_id?))) {
        explanation.answer += &format!(" A backfill is running {}, and the runs of this job must not overlap.", other.scheduled_at);
        explanation.advice.push(format!("It starts after that run. To stop the backfill: `chrono-flow backfill cancel {backfill}`."));
        explanation.blocked_by = Some(other.clone());
    }
    if let Some(run) = facts.backfilled() {
        explain_backfill(explanation, run);
    }
}

fn explain_backfill(explanation: &mut Explanation, run: &Run) {
    let deed = match run.started_at {
        None => "has a run for this time",
        start if explanation.run.as_ref().is_some_and(|repair| is_repair(repair) && repair.finished_at.or(repair.started_at) > start) => {
            "had started it before that"
        }
        _ => "started it later",
    };
    explanation.answer += &format!(" A backfill {deed}. {}", ending::sentence(run));
    let start = run.started_at.map_or(String::new(), |at| format!(", started at {at}"));
    explanation.evidence.push(format!("The run of the backfill: {}{start}.", run.id));
    explanation.advice.extend(run.backfill_id.map(|id| format!("To see the backfill: `chrono-flow backfill show {id}`.")));
}

/// Explains an instant without a run, if the agenda leaves out its fire.
pub fn explain_left_out(facts: &Facts, explanation: &mut Explanation, job: &Job, agenda: &Agenda) -> Option<String> {
    let (at, spec) = (facts.at, &job.spec);
    if let Some((reason, cause)) = &facts.days.coming_skip {
        explanation.advice.extend(match reason {
            Reason::Requested => Some(format!("To let it run: `chrono-flow job skip {} {at} --undo`.", job.id)),
            _ => spec.calendar.as_deref().map(show_calendar),
        });
        return Some(format!("It will be skipped, because {cause}."));
    }
    if facts.days.moved.is_some() || !agenda.fires().has(at) || agenda.unmoved(at - 1, at).has(at) {
        return None;
    }
    explain_neighbors(facts, explanation, job, agenda);
    let date = Date::of(times::present(at, TimeZone::get(&spec.time_zone).unwrap_or(TimeZone::UTC)).date());
    let calendar = facts.days.calendar.clone().or_else(|| spec.calendar.is_none().then(Arc::default));
    let day = calendar.map_or("none of them".to_owned(), |stored| match stored.calendar.business_day(date) {
        Some((from_start, from_end)) => format!("working day {from_start} of its month ({from_end} from the end)"),
        None => "not a working day".to_owned(),
    });
    Some(format!("It has no run on that day: `business_days` is {:?}, and {} is {day}.", spec.business_days, date.in_words()))
}

/// Names the runs before and after the instant.
pub fn explain_neighbors(facts: &Facts, explanation: &mut Explanation, job: &Job, agenda: &Agenda) {
    let (at, is_plain) = (facts.at, job.spec.calendar.is_none() && job.spec.business_days.is_empty());
    let known_from = facts.days.calendar.iter().map(|calendar| calendar.effective_from).fold(job.effective_from, UnixMs::max);
    let after = if is_plain { known_from } else { known_from.max(at - REACH_MS) };
    let before = agenda.clone().due_between(after, at).last_between(after, at, 1).pop();
    explanation.evidence.extend(before.map(|before| format!("It was due before, at {before}.")));
    explanation.evidence.extend(agenda.clone().runs(facts.now, at).next().map(|next| format!("It is due next at {}.", next.at)));
}

pub fn show_calendar(name: &str) -> String {
    format!("To see the calendar: `chrono-flow calendar show {}`.", operand(name))
}
