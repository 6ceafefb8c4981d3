//! The arguments of the commands about the days of a job: `calendar` for calendars, and `fires` for previews, skips and backfills.

mod calendar;
mod fires;

pub use calendar::{CalendarCommand, CalendarImport, CalendarSet};
pub use fires::{BackfillCommand, JobBackfill, JobSkip, ScheduleCommand, ScheduleDays};
