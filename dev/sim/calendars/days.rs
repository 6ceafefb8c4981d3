//! The rules of calendars for one fire at a time. All weekdays are working days, and users close only the two days around `MIDNIGHT`.

use chrono_flow_ledger::Ledger;
use chrono_flow_model::limits::DAY_MS;
use chrono_flow_model::{Calendar, Date, Job, UnixMs, WhenClosed};

use crate::clocks::DAY;

pub const ZONE: &str = "Etc/GMT+1";
/// The start of 1 January in that zone.
pub const MIDNIGHT: UnixMs = UnixMs(DAY.0 + 3_600_000);
/// The boot time at the start of a history.
pub const START_MS: u64 = 3_600_000 - 35_000;

pub fn date(at: UnixMs) -> Date {
    Date((DAY.0 + at.since(MIDNIGHT)).div_euclid(DAY_MS) as i32)
}

/// A job with its calendar.
pub struct Days {
    pub job: Job,
    calendar: Calendar,
}

impl Days {
    /// A backfill also runs what a window has skipped.
    pub fn for_past(mut self) -> Days {
        self.calendar.windows.retain(|_| self.job.spec.when_closed != WhenClosed::Skip);
        self
    }

    pub fn of(job: Job, ledger: &Ledger) -> Days {
        let revision = job.spec.calendar.as_deref().and_then(|name| ledger.calendar(name));
        Days { calendar: revision.map(|it| it.calendar.clone()).unwrap_or_default(), job }
    }

    pub fn is_closed(&self, at: UnixMs) -> bool {
        self.calendar.closed.contains_key(&date(at))
    }

    /// Whether `business_days` leaves a fire. 31 December can only be the last one, and 1 January the first.
    pub fn counts(&self, at: UnixMs) -> bool {
        let listed = &self.job.spec.business_days;
        listed.is_empty() || !self.is_closed(at) && listed.contains(if at < MIDNIGHT { &-1 } else { &1 })
    }

    /// The due time of a fire. None if it does not run.
    pub fn place(&self, fire: UnixMs) -> Option<UnixMs> {
        let (mut at, when_closed) = (fire, self.job.spec.when_closed);
        while when_closed == WhenClosed::Previous && self.is_closed(at) {
            at = at - DAY_MS;
        }
        loop {
            at = match self.calendar.windows.iter().find(|window| (window.from..window.until).contains(&at)) {
                _ if self.is_closed(at) => at + DAY_MS,
                Some(window) => window.until,
                None => return (self.counts(fire) && (at == fire || when_closed != WhenClosed::Skip)).then_some(at),
            };
        }
    }
}
