//! Finds the calendars that end, the jobs whose calendar is missing, and the backfills that have stopped.

use serde::Deserialize;

use chrono_flow_engine::query::troubles::trouble;
use chrono_flow_ledger::{Ledger, PackedJob};
use chrono_flow_model::limits::CALENDAR_WARNING_DAYS;
use chrono_flow_model::time::DAY_MS;
use chrono_flow_model::{Backfill, Date, JobId, Trouble, TroubleCode, UnixMs};

/// The name of each calendar with `valid_until`, that day, and its end in UTC.
pub(super) fn ends(ledger: &Ledger) -> impl Iterator<Item = (&str, Date, UnixMs)> {
    ledger.calendars().filter_map(|it| it.calendar.valid_until.map(|last| (&*it.name, last, UnixMs((i64::from(last.0) + 1) * DAY_MS))))
}

pub(super) fn troubles(ledger: &Ledger, now: UnixMs) -> impl Iterator<Item = Trouble> {
    let mut near: Vec<_> = ends(ledger).filter(|(.., end)| end.since(now) <= i64::from(CALENDAR_WARNING_DAYS + 1) * DAY_MS).collect();
    near.sort_by_key(|(_, last, _)| *last);
    near.into_iter().map(move |(name, last, end)| {
        let (code, verb) = if now < end { (TroubleCode::CalendarEnds, "ends") } else { (TroubleCode::CalendarEnded, "has ended") };
        trouble(code, &format!("the calendar `{name}` {verb} on {last}"))
            .about(name)
            .means("After that day, only its `weekdays` count, so its jobs also run on holidays.")
            .advise("Add the next holidays, and set a later `valid_until`. If no job needs the calendar, delete it.")
    })
}

/// A backfill reports its failures only at its end, so nobody would hear of one that never ends.
pub(super) fn stopped_backfills(ledger: &Ledger, now: UnixMs) -> impl Iterator<Item = Trouble> {
    ledger.open_backfills().filter_map(move |open| {
        let Backfill { id, job_id, total, succeeded, failed, .. } = open.progress;
        let job = ledger.packed_job(job_id)?;
        let cause = open.progress.unasked_pause(ledger.is_paused(job, now))?;
        let name = job.head().name.to_owned();
        let found = trouble(TroubleCode::BackfillStopped, &format!("a backfill of `{name}` has stopped, because {cause}"))
            .about(id)
            .means(&format!("{succeeded} of its {total} times have succeeded, and {failed} have failed. It does not go on by itself."))
            .concerns("a backfill has stopped", [name]);
        Some(found.advise_command("Cancel it, or pause it on purpose. To go on", &format!("backfill resume {id}")))
    })
}

/// The jobs that name a missing calendar, each with that name. Reads every job, but parses only those that may be among them.
pub(super) fn missing(ledger: &Ledger) -> Vec<(String, String)> {
    let is_missing = |name: &str| ledger.calendar(name).is_none();
    let begins_so = |text: &str| String::deserialize(&mut serde_json::Deserializer::from_str(text)).is_ok_and(|name| is_missing(&name));
    let naming = |job: &PackedJob| Some((job.head().name.to_owned(), job.unpack().spec.calendar.filter(|name| is_missing(name))?.into()));
    let jobs = ledger.jobs_after(JobId(i64::MIN));
    jobs.filter(|job| job.text().as_str().split("\"calendar\":").skip(1).any(begins_so)).filter_map(naming).collect()
}
