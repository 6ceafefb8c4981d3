//! Applies decisions: the fates of fires (PROTOCOL B2, B4, B7, B9), and of waiting fires.

use crate::apply::occurrences::Ends;
use crate::command::{Decide, Effect, Fate, Fire, Reply, Skip, WaitingFate};
use crate::state::{Floor, Ledger, OpenRun, PartialDecision, Waiting, WaitingKind};
use chrono_flow_model::testing::mutation::{self, Mutation};
use chrono_flow_model::{JobId, Reason, Run, RunId, RunState, Trigger, UnixMs};

use super::turn::Turn;

impl Ledger {
    pub(super) fn decide(&mut self, turn: &mut Turn, decide: &Decide) -> Reply {
        let follows = decide.after == self.last_change || mutation::is(Mutation::NoCompareAndSet);
        let goes_on = self.partial.is_none_or(|partial| partial.to == decide.to && decide.part.is_none_or(|part| part > partial.up_to));
        if !self.has_begun || !follows || !goes_on || decide.to < self.watermark {
            return Reply::Refused;
        }
        for skip in &decide.skips {
            self.decide_skip(turn, skip, decide.at);
        }
        for fire in &decide.fires {
            self.decide_fire(turn, fire, decide.at);
        }
        self.last_change = turn.index;
        self.partial = decide.part.map(|up_to| PartialDecision { to: decide.to, up_to });
        if self.partial.is_none() {
            self.watermark = decide.to + if mutation::is(Mutation::WatermarkTooFar) && decide.to > self.watermark { 1_000 } else { 0 };
            let watermark = self.watermark;
            self.floors.retain(|floor| floor.until > watermark);
            self.expire_flows();
        }
        Reply::Done
    }

    fn decide_fire(&mut self, turn: &mut Turn, fire: &Fire, at: UnixMs) {
        let Some(job) = self.jobs.get(&fire.job) else { return };
        let is_blocked = job.is_strict() && self.is_blocked(fire.job, job.head().overlap);
        let id = self.launch_id(fire.job, fire.scheduled_at);
        turn.touch(Effect::Decided(id, at));
        match fire.fate {
            Fate::Launch { session } if !is_blocked || mutation::is(Mutation::OverlapNotChecked) => {
                self.launch(turn, at, Ledger::first_attempt(id, fire.job, fire.trigger, fire.scheduled_at), session);
            }
            Fate::Delay { start_at } if !is_blocked => {
                let run = Ledger::first_attempt(id, fire.job, fire.trigger, fire.scheduled_at);
                self.launch(turn, at, OpenRun { start_at, ..run }, None);
            }
            _ => self.wait(turn, Ledger::deferred(id, fire.job, fire.trigger, fire.scheduled_at)),
        }
    }

    pub(super) fn decide_skip(&mut self, turn: &mut Turn, skip: &Skip, at: UnixMs) {
        self.leave_skip(turn, skip, at, |_| {});
    }

    pub(super) fn leave_skip(&mut self, turn: &mut Turn, skip: &Skip, at: UnixMs, complete: impl FnOnce(&mut Run)) {
        if skip.count == 0 || !self.jobs.contains_key(&skip.job) {
            return;
        }
        let mut row = self.skipped_row(skip.job, skip.to, skip.reason, at);
        if skip.count > 1 {
            row.skipped_from = Some(skip.from);
            row.skipped_count = Some(skip.count);
        }
        complete(&mut row);
        let id = row.id;
        turn.touch(Effect::Decided(id, at));
        let row = self.leave_row(turn, row);
        // A fire that a calendar closes or merges is no work of its own. A moved one can have the same instant.
        if !matches!(skip.reason, Reason::Calendar | Reason::Superseded) {
            Ends(self).queue_skip(turn, row, at);
        }
        self.tell_end(id);
    }

    /// Sets the watermark back. The existing jobs may have fired up to the old watermark, so they wait until that time (PROTOCOL H4).
    pub(super) fn rewind(&mut self, turn: &mut Turn, after: u64, to: UnixMs) -> Reply {
        let decided_up_to = self.partial.map_or(self.watermark, |partial| partial.to.max(self.watermark));
        if after != self.last_change || to >= decided_up_to {
            return Reply::Refused;
        }
        self.add_floor(Floor { until: self.watermark, up_to: JobId(self.next_job - 1) });
        if let Some(partial) = self.partial.take() {
            self.add_floor(Floor { until: partial.to, up_to: partial.up_to });
        }
        self.watermark = self.watermark.min(to);
        let watermark = self.watermark;
        self.floors.retain(|floor| floor.until > watermark);
        self.rewind_timers(turn);
        self.last_change = turn.index;
        Reply::Done
    }

    /// Drops floors that another one covers.
    fn add_floor(&mut self, floor: Floor) {
        let covers = |one: &Floor, other: &Floor| one.until >= other.until && one.up_to >= other.up_to;
        if !self.floors.iter().any(|known| covers(known, &floor)) {
            self.floors.retain(|known| !covers(&floor, known));
            self.floors.push(floor);
        }
    }

    pub(super) fn resolve(&mut self, turn: &mut Turn, at: UnixMs, fires: &[(JobId, UnixMs, RunId, WaitingFate)]) -> Reply {
        for (job, scheduled_at, id, fate) in fires {
            let Some(waiting) = self.waiting.get(&(*job, *scheduled_at, *id)).copied() else { continue };
            self.resolve_one(turn, at, &waiting, *fate);
        }
        Reply::Done
    }

    /// Whether open work keeps a waiting fire from its launch. `overlap` decides about a new one first.
    #[doc(hidden)]
    pub fn holds_up(&self, fire: &Waiting) -> bool {
        if fire.kind == WaitingKind::Deferred { self.has_open(fire.job) } else { self.is_taken(fire.job) }
    }

    fn resolve_one(&mut self, turn: &mut Turn, at: UnixMs, waiting: &Waiting, fate: WaitingFate) {
        match fate {
            WaitingFate::Launch { .. } | WaitingFate::CatchUp { .. } | WaitingFate::Delay { .. } => {
                let overlap = self.jobs.get(&waiting.job).map(|job| job.head().overlap);
                if self.holds_up(waiting) && overlap != Some(chrono_flow_model::Overlap::Allow) {
                    return;
                }
                let is_late = matches!(fate, WaitingFate::CatchUp { .. }) && waiting.trigger == Trigger::Schedule;
                let trigger = if is_late { Trigger::CatchUp } else { waiting.trigger };
                self.stop_waiting(turn, waiting);
                let run = Ledger::first_attempt(waiting.id, waiting.job, trigger, waiting.scheduled_at);
                match fate {
                    WaitingFate::Launch { session } | WaitingFate::CatchUp { session } => self.launch(turn, at, run, session),
                    WaitingFate::Delay { start_at } => self.launch(turn, at, OpenRun { start_at, ..run }, None),
                    _ => {}
                }
            }
            WaitingFate::Skip { reason } => self.end_waiting(turn, waiting, RunState::Skipped, reason, at),
            WaitingFate::Queue => self.set_kind(turn, waiting, WaitingKind::Queued),
            WaitingFate::Replace => {
                self.set_kind(turn, waiting, WaitingKind::Replacing);
                self.replace_open(turn, at, waiting.job);
                if mutation::is(Mutation::ReplacesAtOnce) {
                    self.stop_waiting(turn, waiting);
                    let run = Ledger::first_attempt(waiting.id, waiting.job, waiting.trigger, waiting.scheduled_at);
                    self.launch(turn, at, run, None);
                }
            }
        }
    }

    fn set_kind(&mut self, turn: &mut Turn, waiting: &Waiting, kind: WaitingKind) {
        self.waiting.insert((waiting.job, waiting.scheduled_at, waiting.id), Waiting { kind, ..*waiting });
        turn.touch(Effect::Waiting(waiting.job));
    }
}
