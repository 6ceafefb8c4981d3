//! Decides fires, and handles a wrong clock. It ignores the schedules: the ledger takes any instant, and no action has to wait for one.

use chrono_flow_ledger::{CalendarCommand, Command, Decide, Fate, Fire, Forgive, Ledger, Skip, Waiting, WaitingFate, WaitingKind};
use chrono_flow_model::level::CALENDARS;
use chrono_flow_model::{JobId, Move, Overlap, Reason, Trigger, UnixMs};

use crate::world::{HOUR_MS, MINUTE_MS, World, job_ids};

/// The level of `Fate::Delay`.
const DELAYS: u32 = 3;
/// With more open runs, few jobs fire. So the snapshots stay small.
const OPEN_RUNS_MAX: usize = 10;

pub fn decide(world: &mut World, ledger: &Ledger, entry: &mut Vec<Command>) {
    let mut decide =
        Decide { at: world.now, after: ledger.last_change(), to: ledger.watermark().max(world.now + 500), ..Decide::default() };
    if let Some(half) = ledger.half() {
        decide.to = half.to;
    } else if world.dice.chance(5) {
        decide.part = Some(JobId(world.dice.within(1..=4)));
    }
    let is_busy = ledger.open_runs_len() + ledger.waiting().count() > OPEN_RUNS_MAX;
    for job in world.dice.some_of(if is_busy { 10 } else { 60 }, job_ids(ledger)) {
        if is_due(ledger, &decide, job) {
            decide_job(world, ledger, &mut decide, job);
        }
    }
    if ledger.level() >= CALENDARS && world.dice.chance(12) {
        entry.push(with_calendar(world, ledger, decide));
    } else {
        entry.push(Command::Decide(decide));
    }
}

fn is_due(ledger: &Ledger, decide: &Decide, job: JobId) -> bool {
    let is_enabled = ledger.packed_job(job).is_some_and(|job| job.head().is_enabled);
    let is_step = ledger.ties(job).is_some_and(|ties| !ties.after.is_empty());
    let is_in_part = decide.part.is_none_or(|last| job <= last);
    is_enabled && !is_step && is_in_part && ledger.decided_up_to(job) < decide.to
}

fn decide_job(world: &mut World, ledger: &Ledger, decide: &mut Decide, job: JobId) {
    if world.dice.chance(12) {
        let from = world.dice.pick(&[decide.to, decide.to, ledger.decided_up_to(job) + 1]);
        let count = if from == decide.to { 1 } else { world.dice.pick(&[2, 5]) };
        let reason =
            world.dice.pick(&[Reason::Missed, Reason::Overlap, Reason::Overlap, Reason::Paused, Reason::Superseded, Reason::Unknown]);
        decide.skips.push(Skip { job, from, to: decide.to, count, reason });
        return;
    }
    let earlier = decide.to - 100;
    if earlier > ledger.decided_up_to(job) && world.dice.chance(8) {
        decide.fires.push(Fire { job, scheduled_at: earlier, trigger: Trigger::CatchUp, fate: fate(world, ledger, earlier) });
    }
    decide.fires.push(Fire { job, scheduled_at: decide.to, trigger: Trigger::Schedule, fate: fate(world, ledger, decide.to) });
}

fn fate(world: &mut World, ledger: &Ledger, due: UnixMs) -> Fate {
    match world.dice.within(0..=19) {
        0 => Fate::Defer,
        1 if ledger.level() >= DELAYS => Fate::Delay { start_at: due + 3_000 },
        2 => Fate::Launch { session: None },
        _ => Fate::Launch { session: world.session(ledger) },
    }
}

/// Says that a calendar has moved a fire of this decision to its instant, has moved another one away, and has closed a third.
fn with_calendar(world: &mut World, ledger: &Ledger, decide: Decide) -> Command {
    let moved = |job_id: JobId, from: UnixMs, to: UnixMs| Move { job_id, job_name: "moved".into(), from, to, cause: "a holiday".into() };
    let mut moves = Vec::new();
    if let Some(fire) = world.dice.one_of(&decide.fires) {
        moves.push(moved(fire.job, fire.scheduled_at - 20 * HOUR_MS, fire.scheduled_at));
    }
    if world.dice.chance(40) {
        moves.push(moved(world.root(ledger), decide.to - 1, decide.to + HOUR_MS));
    }
    let mut skips = Vec::new();
    if let Some(reason) = world.dice.maybe(50, &[Reason::Calendar, Reason::Requested]) {
        let at = decide.to - 2;
        skips.push((Skip { job: world.root(ledger), from: at, to: at, count: 1, reason }, "a holiday".into()));
    }
    Command::Calendar(CalendarCommand::Decide { decide, moves, skips })
}

pub fn resolve(world: &mut World, ledger: &Ledger, entry: &mut Vec<Command>) {
    let mut fires = Vec::new();
    for fire in world.dice.some_of(80, ledger.waiting()) {
        fires.push((fire.job, fire.scheduled_at, fire.id, waiting_fate(world, ledger, fire)));
    }
    if !fires.is_empty() {
        entry.push(Command::Resolve { at: world.now, fires });
    }
}

fn waiting_fate(world: &mut World, ledger: &Ledger, fire: &Waiting) -> WaitingFate {
    if ledger.has_open(fire.job) && world.dice.chance(75) {
        let overlap = ledger.packed_job(fire.job).map(|job| job.head().overlap);
        return match overlap {
            _ if fire.kind != WaitingKind::Deferred => {
                WaitingFate::Skip { reason: world.dice.pick(&[Reason::QueueFull, Reason::Superseded]) }
            }
            Some(Overlap::Replace) => WaitingFate::Replace,
            Some(Overlap::Skip) => WaitingFate::Skip { reason: Reason::Overlap },
            _ => WaitingFate::Queue,
        };
    }
    match world.dice.within(0..=9) {
        0 => WaitingFate::Skip { reason: Reason::Missed },
        1 if ledger.level() >= DELAYS => WaitingFate::Delay { start_at: world.now + 3_000 },
        2 | 3 => WaitingFate::CatchUp { session: world.session(ledger) },
        _ => WaitingFate::Launch { session: world.session(ledger) },
    }
}

/// The leader finds that its clock was ahead.
pub fn rewind(world: &mut World, ledger: &Ledger, entry: &mut Vec<Command>) {
    world.now = world.now - world.dice.pick(&[3_000, 20_000, 10 * MINUTE_MS]);
    entry.push(Command::Rewind { after: ledger.last_change(), to: world.now });
}

pub fn forgive(world: &mut World, ledger: &Ledger, entry: &mut Vec<Command>) {
    let Some(until) = ledger.waits_until(world.now) else { return };
    let times = if world.dice.chance(90) { Some((world.now, world.now + 500)) } else { None };
    entry.push(Command::ForgiveClock(Forgive { request: world.dice.request(), author: "ann".into(), until, times }));
}

/// An admin lets a restored cluster go on.
pub fn end_hold(world: &mut World, ledger: &Ledger, entry: &mut Vec<Command>) {
    if ledger.on_hold_since().is_some() || world.dice.chance(2) {
        entry.push(Command::Resume { after: world.dice.maybe(90, &[world.now + 2_000]) });
    }
}
