//! An edit of a calendar changes the numbers of its working days. That moves no fire, but a job with `business_days` gets other ones.

use crate::schedule::fires::JobFires;
use crate::{Date, Job, Move, UnixMs};

use super::agenda::Agenda;
use super::rule::Rule;

impl Agenda {
    /// The business days of `old` that change sides at `after`, or that leave a skip behind.
    pub fn renumbered(&self, old: &Agenda, job: &Job, after: UnixMs) -> Vec<Move> {
        let (Some(new), Some(old), Ok(fires)) = (&self.rule, &old.rule, JobFires::since_ever(job)) else { return Vec::new() };
        let first_fire = |date: Date| fires.next_after(new.start_of(date) - 1).filter(|at| new.date(*at) == date);
        let told = |from, to, cause| Move { job_id: job.id, job_name: job.spec.name.to_string(), from, to, cause };
        let crossed = job.spec.business_days.iter().filter_map(|number| {
            let [from, to] = [old, new].map(|rule| rule.numbered(*number, new.date(after)).and_then(first_fire));
            let (from, to) = from.zip(to).filter(|(from, to)| (*from <= after) != (*to <= after) && *from > job.created_at)?;
            let effect = if to <= after { "That has passed, so it gets no run" } else { "So it gets a second run this month" };
            let (was, is) = (new.date(from).in_words(), new.date(to).in_words());
            Some(told(from, to, format!("working day {number} changes from {was} to {is}. {effect}")))
        });
        let is_left = |at: &UnixMs| old.has_fires_on(old.date(*at)) && !new.has_fires_on(new.date(*at));
        let left = self.marks.skips.range(after + 1..).map(|(at, skip)| skip.moved_from.unwrap_or(*at)).filter(is_left).map(|at| {
            told(at, at, format!("{} is no longer in `business_days`. Its skip does not hold for another day", new.date(at).in_words()))
        });
        crossed.chain(left).collect()
    }
}

impl Rule {
    /// The working day with this number in the month of `date`.
    fn numbered(&self, number: i8, date: Date) -> Option<Date> {
        let month = Date::of(date.civil().first_of_month()).0..=Date::of(date.civil().last_of_month()).0;
        let mut days = month.map(Date).filter(|day| self.revision.calendar.is_working(*day));
        let passed = usize::from(number.unsigned_abs()).checked_sub(1)?;
        if number > 0 { days.nth(passed) } else { days.nth_back(passed) }
    }
}
