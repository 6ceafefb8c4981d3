//! Remembers the fires that have moved (PROTOCOL J2), and those that users have asked to skip (J3).

use std::sync::Arc;

use crate::apply::turn::Turn;
use crate::apply::{decide, settings};
use crate::command::{Decide, Effect, Reply, Skip, Unfit};
use crate::read::calendars::mark_key;
use crate::state::Ledger;
use chrono_flow_model::settings::{MOVE, SKIP};
use chrono_flow_model::testing::mutation::{self, Mutation};
use chrono_flow_model::{JobId, Move, Reason, SkipOrder, UnixMs, limits};

pub(super) fn decide_by_calendars(
    ledger: &mut Ledger,
    turn: &mut Turn,
    decide: &Decide,
    moves: &[Move],
    skips: Vec<(Skip, String)>,
) -> Reply {
    let reply = decide::decide(ledger, turn, decide);
    if reply == Reply::Done {
        moves.iter().filter(|_| !mutation::is(Mutation::ForgetsMoves)).for_each(|moved| keep_move(ledger, moved));
        skips.into_iter().for_each(|(skip, cause)| leave_out(ledger, turn, &skip, cause, decide.at));
    }
    reply
}

pub(crate) fn leave_out(ledger: &mut Ledger, turn: &mut Turn, skip: &Skip, cause: String, at: UnixMs) {
    // A moved fire can be due at the instant of a closed one. Attempt 0 gives that one an id of its own.
    let round = ledger.ids().rounds().next().unwrap_or(0);
    let id = ledger.ids().id_in_round(round, skip.job, skip.to, (skip.reason == Reason::Requested).into());
    decide::leave_skip(ledger, turn, skip, at, |row| (row.id, row.error) = (id, Some(cause)));
}

/// Stores a move that a lost ledger would have decided (PROTOCOL A5). If this one has passed its new instant, the fire is missed.
pub(crate) fn move_late(ledger: &mut Ledger, turn: &mut Turn, moved: &Move, at: UnixMs) {
    let Move { job_id: job, from, to, .. } = *moved;
    let missed = |at| Skip { job, from: at, to: at, count: 1, reason: Reason::Missed };
    let marks = ledger.marks(job);
    if !ledger.has_job(job) || marks.moves_from.contains_key(&from) {
        return;
    } else if marks.moves_to.contains_key(&to) {
        return decide::decide_skip(ledger, turn, &missed(from), at);
    }
    keep_move(ledger, moved);
    if Some(to) > ledger.health().replacing_since() && to <= ledger.decided_up_to(job) {
        decide::decide_skip(ledger, turn, &missed(to), at);
    }
    turn.touch(Effect::Job(job));
    ledger.last_change = turn.index;
}

fn keep_move(ledger: &mut Ledger, moved: &Move) {
    settings::keep(ledger, MOVE.name, &mark_key(moved.job_id, moved.from), serde_json::to_string(moved).ok());
}

pub(super) fn order_skip(ledger: &mut Ledger, turn: &mut Turn, order: &SkipOrder, is_undone: bool) -> Reply {
    let (job, marks) = (order.job_id, ledger.marks(order.job_id));
    // An edit may have moved the fire since the request was checked.
    let origin = order.moved_from.unwrap_or(order.at);
    let due = marks.moves_from.get(&origin).map_or(origin.min(order.at), |moved| moved.to);
    let is_same = |known: &Arc<SkipOrder>| known.moved_from == order.moved_from;
    match marks.skips.get(&order.at) {
        _ if !ledger.has_job(job) => return Reply::NoSuchJob,
        Some(known) if !is_undone && is_same(known) => return Reply::Done,
        _ if due <= ledger.decided_up_to(job) && !mutation::is(Mutation::SkipsTooLate) => return Unfit::TooLate.into(),
        None if marks.skips.len() >= limits::SKIPS_MAX && !is_undone => return Unfit::TooManySkips.into(),
        _ => {}
    }
    if is_undone {
        // Between edits, a fire can have got several orders.
        let of_fire = marks.skips.values().filter(|known| known.moved_from.unwrap_or(known.at) == origin);
        of_fire.for_each(|known| settings::keep(ledger, SKIP.name, &mark_key(job, known.at), None));
    } else {
        // Another fire was due at this time before an edit. It stays skipped.
        let displaced = marks.skips.get(&order.at).and_then(|known| {
            let at = known.moved_from.filter(|from| !marks.skips.contains_key(from))?;
            Some(SkipOrder { at, moved_from: None, ..SkipOrder::clone(known) })
        });
        displaced
            .iter()
            .chain([order])
            .for_each(|order| settings::keep(ledger, SKIP.name, &mark_key(job, order.at), serde_json::to_string(order).ok()));
    }
    turn.touch(Effect::Job(job));
    ledger.last_change = turn.index;
    Reply::Done
}

/// A job is being deleted. Its moved fires that still wait land now, and are skipped (PROTOCOL B5).
pub(crate) fn end_marks(ledger: &mut Ledger, turn: &mut Turn, at: UnixMs, job: JobId) {
    let (marks, decided_up_to) = (ledger.marks(job), ledger.decided_up_to(job));
    for (moved, place) in marks.landing_after(decided_up_to).zip(1..) {
        let to = moved.to.min(at.max(decided_up_to) + place);
        keep_move(ledger, &Move { to, ..Move::clone(moved) });
        decide::decide_skip(ledger, turn, &Skip { job, from: to, to, count: 1, reason: Reason::Deleted }, at);
    }
    marks.skips.keys().for_each(|at| settings::keep(ledger, SKIP.name, &mark_key(job, *at), None));
}

/// The instants after `from` are decided again (PROTOCOL H5).
pub(crate) fn forget_moves_after(ledger: &mut Ledger, from: UnixMs) {
    let early: Vec<String> = ledger.moves().filter(|it| it.from.min(it.to) > from).map(|it| mark_key(it.job_id, it.from)).collect();
    early.iter().for_each(|key| settings::keep(ledger, MOVE.name, key, None));
}

pub(super) fn forget_marks(ledger: &mut Ledger, before: UnixMs) -> Reply {
    ledger.days().marks_before(before).collect::<Vec<_>>().into_iter().for_each(|(kind, key)| settings::keep(ledger, kind, &key, None));
    Reply::Done
}
