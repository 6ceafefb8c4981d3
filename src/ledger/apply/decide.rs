//! Applies decisions: the fates of fires (PROTOCOL B2, B4, B7, B9), and of waiting fires.

use std::sync::Arc;

use crate::apply::{facts, flows, health, runs, timer_queues};
use crate::command::{Decide, Effect, Fate, Fire, Reply, Skip, WaitingFate};
use crate::open_run::{OpenRun, Waiting, WaitingKind};
use crate::state::{Floor, Ledger, PartialDecision};
use chrono_flow_model::testing::mutation::{self, Mutation};
use chrono_flow_model::{JobId, Reason, Run, RunId, RunState, Trigger, UnixMs};

use super::turn::Turn;

pub(super) fn decide(ledger: &mut Ledger, turn: &mut Turn, decide: &Decide) -> Reply {
    let follows = decide.after == ledger.last_change || mutation::is(Mutation::NoCompareAndSet);
    let goes_on = ledger.partial.is_none_or(|partial| partial.to == decide.to && decide.part.is_none_or(|part| part > partial.up_to));
    if !ledger.has_begun || !follows || !goes_on || decide.to < ledger.watermark {
        return Reply::Refused;
    }
    for skip in &decide.skips {
        decide_skip(ledger, turn, skip, decide.at);
    }
    for fire in &decide.fires {
        decide_fire(ledger, turn, fire, decide.at);
    }
    ledger.last_change = turn.index;
    ledger.partial = decide.part.map(|up_to| PartialDecision { to: decide.to, up_to });
    if ledger.partial.is_none() {
        ledger.watermark = decide.to + if mutation::is(Mutation::WatermarkTooFar) && decide.to > ledger.watermark { 1_000 } else { 0 };
        let watermark = ledger.watermark;
        ledger.floors.retain(|floor| floor.until > watermark);
        facts::forget_expired_flows(ledger);
    }
    Reply::Done
}

fn decide_fire(ledger: &mut Ledger, turn: &mut Turn, fire: &Fire, at: UnixMs) {
    let Some(job) = ledger.jobs.get(&fire.job) else { return };
    let is_blocked = job.is_strict() && ledger.is_blocked(fire.job, job.head().overlap);
    let id = ledger.ids().launch_id(fire.job, fire.scheduled_at);
    turn.touch(Effect::Decided(id, at));
    match fire.fate {
        Fate::Launch { session } if !is_blocked || mutation::is(Mutation::OverlapNotChecked) => {
            flows::launch(ledger, turn, at, OpenRun::first_attempt(id, fire.job, fire.trigger, fire.scheduled_at), session);
        }
        Fate::Delay { start_at } if !is_blocked => {
            let run = OpenRun::first_attempt(id, fire.job, fire.trigger, fire.scheduled_at);
            flows::launch(ledger, turn, at, OpenRun { start_at, ..run }, None);
        }
        _ => runs::wait(ledger, turn, Waiting::deferred(id, fire.job, fire.trigger, fire.scheduled_at)),
    }
}

pub(super) fn decide_skip(ledger: &mut Ledger, turn: &mut Turn, skip: &Skip, at: UnixMs) {
    leave_skip(ledger, turn, skip, at, |_| {});
}

pub(super) fn leave_skip(ledger: &mut Ledger, turn: &mut Turn, skip: &Skip, at: UnixMs, complete: impl FnOnce(&mut Run)) {
    if skip.count == 0 || !ledger.jobs.contains_key(&skip.job) {
        return;
    }
    let mut row = ledger.ids().skipped_row(skip.job, skip.to, skip.reason, at);
    if skip.count > 1 {
        row.skipped_from = Some(skip.from);
        row.skipped_count = Some(skip.count);
    }
    complete(&mut row);
    let row = Arc::new(row);
    turn.touch(Effect::Decided(row.id, at));
    runs::add_row(ledger, turn, row.clone());
    // A moved fire can have the same instant as one that a calendar has closed or merged.
    if matches!(skip.reason, Reason::Calendar | Reason::Superseded) {
        health::fire_dropped(ledger, &row);
    } else {
        health::fire_skipped(ledger, turn, row, at);
    }
}

/// Sets the watermark back. The existing jobs may have fired up to the old watermark, so they wait until that time (PROTOCOL H4).
pub(super) fn rewind(ledger: &mut Ledger, turn: &mut Turn, after: u64, to: UnixMs) -> Reply {
    let decided_up_to = ledger.partial.map_or(ledger.watermark, |partial| partial.to.max(ledger.watermark));
    if after != ledger.last_change || to >= decided_up_to {
        return Reply::Refused;
    }
    add_floor(ledger, Floor { until: ledger.watermark, up_to: JobId(ledger.next_job - 1) });
    if let Some(partial) = ledger.partial.take() {
        add_floor(ledger, Floor { until: partial.to, up_to: partial.up_to });
    }
    ledger.watermark = ledger.watermark.min(to);
    let watermark = ledger.watermark;
    ledger.floors.retain(|floor| floor.until > watermark);
    timer_queues::rewind_timers(ledger, turn);
    ledger.last_change = turn.index;
    Reply::Done
}

/// Drops floors that another one covers.
fn add_floor(ledger: &mut Ledger, floor: Floor) {
    let covers = |one: &Floor, other: &Floor| one.until >= other.until && one.up_to >= other.up_to;
    if !ledger.floors.iter().any(|known| covers(known, &floor)) {
        ledger.floors.retain(|known| !covers(&floor, known));
        ledger.floors.push(floor);
    }
}

pub(super) fn resolve(ledger: &mut Ledger, turn: &mut Turn, at: UnixMs, fires: &[(JobId, UnixMs, RunId, WaitingFate)]) -> Reply {
    for (job, scheduled_at, id, fate) in fires {
        let Some(waiting) = ledger.waiting.get(&(*job, *scheduled_at, *id)).copied() else { continue };
        resolve_one(ledger, turn, at, &waiting, *fate);
    }
    Reply::Done
}

fn resolve_one(ledger: &mut Ledger, turn: &mut Turn, at: UnixMs, waiting: &Waiting, fate: WaitingFate) {
    match fate {
        WaitingFate::Launch { .. } | WaitingFate::CatchUp { .. } | WaitingFate::Delay { .. } => {
            let overlap = ledger.jobs.get(&waiting.job).map(|job| job.head().overlap);
            if ledger.gate().holds_up(waiting) && overlap != Some(chrono_flow_model::Overlap::Allow) {
                return;
            }
            let is_late = matches!(fate, WaitingFate::CatchUp { .. }) && waiting.trigger == Trigger::Schedule;
            let trigger = if is_late { Trigger::CatchUp } else { waiting.trigger };
            runs::stop_waiting(ledger, turn, waiting);
            let run = OpenRun::first_attempt(waiting.id, waiting.job, trigger, waiting.scheduled_at);
            match fate {
                WaitingFate::Launch { session } | WaitingFate::CatchUp { session } => flows::launch(ledger, turn, at, run, session),
                WaitingFate::Delay { start_at } => flows::launch(ledger, turn, at, OpenRun { start_at, ..run }, None),
                _ => {}
            }
        }
        WaitingFate::Skip { reason } => runs::end_waiting(ledger, turn, waiting, RunState::Skipped, reason, at),
        WaitingFate::Queue => set_kind(ledger, turn, waiting, WaitingKind::Queued),
        WaitingFate::Replace => {
            set_kind(ledger, turn, waiting, WaitingKind::Replacing);
            flows::replace_open(ledger, turn, at, waiting.job);
            if mutation::is(Mutation::ReplacesAtOnce) {
                runs::stop_waiting(ledger, turn, waiting);
                let run = OpenRun::first_attempt(waiting.id, waiting.job, waiting.trigger, waiting.scheduled_at);
                flows::launch(ledger, turn, at, run, None);
            }
        }
    }
}

fn set_kind(ledger: &mut Ledger, turn: &mut Turn, waiting: &Waiting, kind: WaitingKind) {
    ledger.waiting.insert((waiting.job, waiting.scheduled_at, waiting.id), Waiting { kind, ..*waiting });
    turn.touch(Effect::Waiting(waiting.job));
}
