//! Remembers the fires that have moved (PROTOCOL J2), and those that users have asked to skip (J3).

use std::sync::Arc;

use crate::apply::turn::Turn;
use crate::command::{Decide, Effect, Reply, Skip, Unfit};
use crate::state::Ledger;
use chrono_flow_model::settings::{CALENDAR, MOVE, SKIP};
use chrono_flow_model::testing::mutation::{self, Mutation};
use chrono_flow_model::{JobId, Marks, Move, Reason, Run, SkipOrder, UnixMs, limits};

impl Ledger {
    pub fn marks(&self, job: JobId) -> Marks {
        self.calendars.marks.get(&job).cloned().unwrap_or_default()
    }

    /// The moves of all jobs. They are kept as long as the history.
    pub fn moves(&self) -> impl Iterator<Item = &Arc<Move>> {
        self.calendars.marks.values().flat_map(|marks| marks.moves_from.values())
    }

    /// The instant by the schedule of a run that a calendar has moved.
    pub(crate) fn moved_from(&self, run: &Run) -> Option<UnixMs> {
        if let Some((_, moved_from)) = self.past.members.get(&run.id) {
            return *moved_from;
        }
        if let Some(from) = self.membership(run.id).and_then(|place| self.flows.rounds.get(&place.id)?.moved_from) {
            return Some(from);
        }
        let moved = self.calendars.marks.get(&run.job_id)?.moves_to.get(&run.scheduled_at)?;
        let is_beside = self.rounds().any(|round| self.id_in_round(round, run.job_id, run.scheduled_at, 0) == run.id);
        (!is_beside).then_some(moved.from)
    }

    pub(super) fn decide_by_calendars(&mut self, turn: &mut Turn, decide: &Decide, moves: &[Move], skips: Vec<(Skip, String)>) -> Reply {
        let reply = self.decide(turn, decide);
        if reply == Reply::Done {
            moves.iter().filter(|_| !mutation::is(Mutation::ForgetsMoves)).for_each(|moved| self.keep_move(moved));
            skips.into_iter().for_each(|(skip, cause)| self.leave_out(turn, &skip, cause, decide.at));
        }
        reply
    }

    pub(crate) fn leave_out(&mut self, turn: &mut Turn, skip: &Skip, cause: String, at: UnixMs) {
        // A moved fire can be due at the instant of a closed one. Attempt 0 gives that one an id of its own.
        let round = self.rounds().next().unwrap_or(0);
        let id = self.id_in_round(round, skip.job, skip.to, (skip.reason == Reason::Requested).into());
        self.leave_skip(turn, skip, at, |row| (row.id, row.error) = (id, Some(cause)));
    }

    /// Stores a move that a lost ledger would have decided (PROTOCOL A5). If this one has passed its new instant, the fire is missed.
    pub(crate) fn move_late(&mut self, turn: &mut Turn, moved: &Move, at: UnixMs) {
        let Move { job_id: job, from, to, .. } = *moved;
        let missed = |at| Skip { job, from: at, to: at, count: 1, reason: Reason::Missed };
        let marks = self.marks(job);
        if !self.has_job(job) || marks.moves_from.contains_key(&from) {
            return;
        } else if marks.moves_to.contains_key(&to) {
            return self.decide_skip(turn, &missed(from), at);
        }
        self.keep_move(moved);
        if Some(to) > self.health().heir_after() && to <= self.decided_up_to(job) {
            self.decide_skip(turn, &missed(to), at);
        }
        turn.touch(Effect::Job(job));
        self.last_change = turn.index;
    }

    fn keep_move(&mut self, moved: &Move) {
        self.keep(MOVE.name, &key(moved.job_id, moved.from), serde_json::to_string(moved).ok());
    }

    pub(super) fn order_skip(&mut self, turn: &mut Turn, order: &SkipOrder, is_undone: bool) -> Reply {
        let (job, marks) = (order.job_id, self.marks(order.job_id));
        // An edit may have moved the fire since the request was checked.
        let origin = order.moved_from.unwrap_or(order.at);
        let due = marks.moves_from.get(&origin).map_or(origin.min(order.at), |moved| moved.to);
        let is_same = |known: &Arc<SkipOrder>| known.moved_from == order.moved_from;
        match marks.skips.get(&order.at) {
            _ if !self.has_job(job) => return Reply::NoSuchJob,
            Some(known) if !is_undone && is_same(known) => return Reply::Done,
            _ if due <= self.decided_up_to(job) && !mutation::is(Mutation::SkipsTooLate) => return Unfit::TooLate.into(),
            None if marks.skips.len() >= limits::SKIPS_MAX && !is_undone => return Unfit::TooManySkips.into(),
            _ => {}
        }
        if is_undone {
            // Between edits, a fire can have got several orders.
            let of_fire = marks.skips.values().filter(|known| known.moved_from.unwrap_or(known.at) == origin);
            of_fire.for_each(|known| self.keep(SKIP.name, &key(job, known.at), None));
        } else {
            // Another fire was due at this time before an edit. It stays skipped.
            let displaced = marks.skips.get(&order.at).and_then(|known| {
                let at = known.moved_from.filter(|from| !marks.skips.contains_key(from))?;
                Some(SkipOrder { at, moved_from: None, ..SkipOrder::clone(known) })
            });
            displaced.iter().chain([order]).for_each(|order| self.keep(SKIP.name, &key(job, order.at), serde_json::to_string(order).ok()));
        }
        turn.touch(Effect::Job(job));
        self.last_change = turn.index;
        Reply::Done
    }

    /// A job is being deleted. Its moved fires that still wait land now, and are skipped (PROTOCOL B5).
    pub(crate) fn end_marks(&mut self, turn: &mut Turn, at: UnixMs, job: JobId) {
        let (marks, decided_up_to) = (self.marks(job), self.decided_up_to(job));
        for (moved, place) in marks.landing_after(decided_up_to).zip(1..) {
            let to = moved.to.min(at.max(decided_up_to) + place);
            self.keep_move(&Move { to, ..Move::clone(moved) });
            self.decide_skip(turn, &Skip { job, from: to, to, count: 1, reason: Reason::Deleted }, at);
        }
        marks.skips.keys().for_each(|at| self.keep(SKIP.name, &key(job, *at), None));
    }

    /// The instants after `from` are decided again (PROTOCOL H5).
    pub(crate) fn forget_moves_after(&mut self, from: UnixMs) {
        let early: Vec<String> = self.moves().filter(|it| it.from.min(it.to) > from).map(|it| key(it.job_id, it.from)).collect();
        early.iter().for_each(|key| self.keep(MOVE.name, key, None));
    }

    /// The kinds and keys of the revisions, moves and skips that no fire from `before` on depends on.
    #[doc(hidden)]
    pub fn marks_before(&self, before: UnixMs) -> impl Iterator<Item = (&'static str, String)> {
        let before = before.min(self.watermark);
        let moves = self.moves().filter(move |it| it.from.max(it.to) < before).map(|it| (MOVE.name, key(it.job_id, it.from)));
        // The fire of a skip may have moved since.
        let is_over = move |at: UnixMs| before.since(at) > i64::from(limits::MOVE_DAYS_MAX + 2) * limits::DAY_MS;
        let skips = self.calendars.marks.values().flat_map(|marks| marks.skips.values()).filter(move |it| it.instants().all(is_over));
        self.revisions_before(before).map(|key| (CALENDAR.name, key)).chain(moves).chain(skips.map(|it| (SKIP.name, key(it.job_id, it.at))))
    }

    pub(super) fn forget_marks(&mut self, before: UnixMs) -> Reply {
        self.marks_before(before).collect::<Vec<_>>().into_iter().for_each(|(kind, key)| self.keep(kind, &key, None));
        Reply::Done
    }
}

fn key(job: JobId, at: UnixMs) -> String {
    format!("job {job} at {at}")
}
