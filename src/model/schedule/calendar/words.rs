//! Says why a calendar skips or moves a fire. The history keeps these texts, so later edits don't change them.

use crate::UnixMs;
use crate::limits::MOVE_DAYS_MAX;
use crate::time::{DAY_MS, HOUR_S, MINUTE_S, SECOND_MS};

use super::rule::{Rule, Verdict};

impl Rule {
    /// Such as "25 December is Christmas Day in the calendar `de`".
    pub(super) fn closure(&self, at: UnixMs) -> String {
        let (date, name, calendar) = (self.date(at), &self.revision.name, &self.revision.calendar);
        let day = date.in_words();
        match (self.window(at).filter(|_| calendar.is_working(date)), calendar.holiday(date)) {
            (Some(window), _) => {
                let reason = if window.reason.is_empty() { String::new() } else { format!(" ({})", window.reason) };
                let until = window.until;
                format!("the calendar `{name}` has a window{reason} until {} {} ({})", self.date(until), self.time(until), self.zone.name())
            }
            (None, Some("")) => format!("{day} is closed in the calendar `{name}`"),
            (None, Some(holiday)) => format!("{day} is {holiday} in the calendar `{name}`"),
            (None, None) => format!("{day} is a {}, which is not a working day in the calendar `{name}`", date.weekday().in_words()),
        }
    }

    /// The cause of a fire that does not run, although no other run takes its place.
    pub(super) fn skipped(&self, at: UnixMs, verdict: Verdict, has_many_moves: bool) -> String {
        let closure = self.closure(at);
        match verdict {
            Verdict::TooFar => format!("{closure}; the run would move more than {MOVE_DAYS_MAX} days"),
            Verdict::OutsideLife => format!("{closure}; the run would move outside `starts_at` and `ends_at`"),
            Verdict::Move { to, .. } if to < at && !has_many_moves => {
                format!("{closure}; the run would move to {}, but that time passed before the last edit", self.place(at, to))
            }
            Verdict::Move { .. } => format!("{closure}; too many runs of the job have already moved"),
            _ => closure,
        }
    }

    /// Such as "the 28th", "3 January" or "06:00 on the 28th": only what differs from `from`.
    pub(super) fn place(&self, from: UnixMs, to: UnixMs) -> String {
        let (old, new) = (self.date(from).civil(), self.date(to).civil());
        let day = match new.day() {
            _ if old == new => return self.time(to),
            _ if old.month() != new.month() => self.date(to).in_words(),
            day @ (1 | 21 | 31) => format!("the {day}st"),
            day @ (2 | 22) => format!("the {day}nd"),
            day @ (3 | 23) => format!("the {day}rd"),
            day => format!("the {day}th"),
        };
        if self.time(from) == self.time(to) { day } else { format!("{} on {day}", self.time(to)) }
    }

    fn time(&self, at: UnixMs) -> String {
        let s = self.reading(at).rem_euclid(DAY_MS) / SECOND_MS;
        let seconds = if s % 60 == 0 { String::new() } else { format!(":{:02}", s % 60) };
        format!("{:02}:{:02}{seconds}", s / HOUR_S, s / MINUTE_S % 60)
    }
}
