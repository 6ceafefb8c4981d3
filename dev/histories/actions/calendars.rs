//! Writes calendars, skips single fires, and runs backfills.

use chrono_flow_ledger::{CalendarCommand, Command, Head, Ledger};
use chrono_flow_model::{Backfill, BackfillAction, BackfillState, Calendar, Only, SkipOrder, UnixMs, Window};

use super::rights;
use crate::world::{CALENDARS, DAY_MS, HOUR_MS, MINUTE_MS, World};

pub fn write(world: &mut World, ledger: &Ledger, entry: &mut Vec<Command>) {
    for name in world.dice.some_of(80, CALENDARS) {
        let mut calendar = Calendar::default();
        if world.dice.chance(60) {
            calendar.windows.push(Window { from: world.now - DAY_MS, until: world.now + HOUR_MS, reason: "maintenance".into() });
        }
        let is_deleted = ledger.calendar(name).is_some() && world.dice.chance(30);
        entry.push(Command::Calendar(CalendarCommand::Write {
            request: world.dice.request(),
            beyond: ledger.watermark() + world.dice.weighted(&[(19, 0), (1, 1)]),
            author: "ann".into(),
            name: name.into(),
            expected: world.dice.maybe(10, &[0, 1]),
            calendar: if is_deleted { None } else { Some(Box::new(calendar)) },
        }));
    }
    rights::maybe_audit(world, entry);
}

pub fn skip(world: &mut World, ledger: &Ledger, entry: &mut Vec<Command>) {
    let job_id = world.root(ledger);
    let now = world.now;
    let at = world.dice.pick(&[now - MINUTE_MS, now + MINUTE_MS, now + HOUR_MS]);
    let mut order = SkipOrder { job_id, at, moved_from: world.dice.maybe(40, &[at + DAY_MS]), author: "ann".into() };
    let marks = ledger.marks(job_id);
    if let Some(known) = world.dice.one_of(marks.skips.values())
        && world.dice.chance(70)
    {
        order.at = known.at;
        order.moved_from = world.dice.pick(&[known.moved_from, None]);
    }
    entry.push(Command::Calendar(CalendarCommand::Skip { request: world.dice.request(), order, is_undone: world.dice.chance(25) }));
}

pub fn forget(world: &mut World, _: &Ledger, entry: &mut Vec<Command>) {
    entry.push(Command::Calendar(CalendarCommand::Forget { before: world.now - world.dice.pick(&[0, MINUTE_MS]) }));
}

pub fn covered(world: &mut World, ledger: &Ledger, entry: &mut Vec<Command>) {
    let mut jobs = Vec::new();
    for job in ledger.unasked_jobs() {
        jobs.push((job, world.dice.maybe(70, &[world.now - MINUTE_MS])));
    }
    entry.push(Command::Calendar(CalendarCommand::Covered(jobs)));
}

pub fn start_backfill(world: &mut World, ledger: &Ledger, entry: &mut Vec<Command>) {
    let Some(job) = ledger.packed_job(world.root(ledger)).map(|job| job.head()) else { return };
    let from = world.recent_row(|row| row.job_id == job.id).map_or(world.now - HOUR_MS, |row| row.scheduled_at);
    let until = ledger.watermark() + world.dice.weighted(&[(19, 0), (1, 1)]);
    if from >= until {
        return;
    }
    let backfill = new_backfill(world, &job, from, until);
    let revision = job.revision + world.dice.weighted(&[(19, 0), (1, 1)]);
    let request = world.dice.request();
    entry.push(Command::Calendar(CalendarCommand::StartBackfill { request, backfill: Box::new(backfill), revision, took_ms: 1_000 }));
}

pub fn new_backfill(world: &mut World, job: &Head, from: UnixMs, until: UnixMs) -> Backfill {
    Backfill {
        id: world.dice.run_id(world.now),
        job_id: job.id,
        job_name: job.name.into(),
        from,
        until,
        only: world.dice.pick(&[Only::All, Only::Missing, Only::Failed]),
        parallel_max: world.dice.pick(&[1, 3]),
        state: BackfillState::Running,
        cause: None,
        cursor: from,
        total: 3,
        open: 0,
        succeeded: 0,
        failed: 0,
        author: "ann".into(),
        created_at: world.now,
        ended_at: None,
    }
}

pub fn release_instants(world: &mut World, ledger: &Ledger, entry: &mut Vec<Command>) {
    for open in ledger.open_backfills().filter(|open| ledger.room_of(open) > 0) {
        let backfill = &open.progress;
        let mut times = next_times(world, backfill);
        let until = times.get(ledger.room_of(open)).copied().unwrap_or(backfill.until);
        times.retain(|due| *due < until);
        let mut instants = Vec::new();
        for due in times {
            instants.push((due, world.dice.maybe(10, &[due - DAY_MS])));
        }
        entry.push(Command::Calendar(CalendarCommand::Release {
            at: world.now,
            backfill: backfill.id,
            from: backfill.cursor,
            until,
            instants,
        }));
    }
}

/// The cursor, and later times for which the job has had work. So the backfill meets live runs and repairs.
fn next_times(world: &mut World, backfill: &Backfill) -> Vec<UnixMs> {
    let of_job = world.rows.iter().filter(|row| row.job_id == backfill.job_id).map(|row| row.scheduled_at);
    let mut times = world.dice.some_of(50, of_job.filter(|due| (backfill.cursor..backfill.until).contains(due)));
    times.push(backfill.cursor);
    times.sort();
    times.dedup();
    times
}

pub fn steer(world: &mut World, ledger: &Ledger, entry: &mut Vec<Command>) {
    let is_any = world.dice.chance(15);
    let Some(backfill) = world.dice.one_of(ledger.backfills().filter(|backfill| is_any || backfill.ended_at.is_none())) else { return };
    let action = match backfill.state {
        BackfillState::Paused if world.dice.chance(75) => BackfillAction::Resume,
        _ => world.dice.pick(&[BackfillAction::Pause, BackfillAction::Cancel]),
    };
    let request = world.dice.request();
    entry.push(Command::Calendar(CalendarCommand::Steer { request, at: world.now, backfill: backfill.id, action, cause: None }));
}
