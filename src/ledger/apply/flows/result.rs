//! Ends a group whose members have all ended, with one result (PROTOCOL I3).

use crate::apply::turn::Turn;
use crate::command::Effect;
use crate::groups::{Broken, Group, GroupId};
use crate::state::Ledger;
use chrono_flow_model::level::OCCURRENCES;
use chrono_flow_model::{Reason, RunId, RunState, UnixMs};

/// Below level 7, a fan-out without other steps succeeds without these parts.
const EXCUSED_BELOW_7: &[Reason] = &[Reason::Drained, Reason::Overlap, Reason::QueueFull, Reason::Superseded];

impl Ledger {
    pub(super) fn conclude(&mut self, turn: &mut Turn, at: UnixMs, id: GroupId) -> Result<(), Broken> {
        // The last steps are judged while their flow is still there.
        self.judge_ends(turn);
        self.flows.group_mut(id).into_iter().for_each(|group| group.ended_at = Some(at));
        let group = self.flows.group(id)?.clone();
        self.flows.open.remove(&(group.job(), id));
        turn.touch(Effect::Waiting(group.job()));
        match id.step {
            Some(step) => self.end_fan_out(turn, at, id.flow, step, &group),
            None => self.end_flow(turn, at, id.flow, &group),
        }
    }

    /// Closes the run that stands for the parts.
    fn end_fan_out(&mut self, turn: &mut Turn, at: UnixMs, flow: RunId, step: u32, parts: &Group) -> Result<(), Broken> {
        let steps = self.flows.group(GroupId::of_flow(flow))?;
        let run = steps.member(step as usize)?.run.and_then(|run| self.open.get(&run));
        let run = run.ok_or(Broken("a fan-out has parts, but no open run"))?.clone();
        let excused = if self.level() < OCCURRENCES && steps.members.len() == 1 { EXCUSED_BELOW_7 } else { &[Reason::Drained] };
        let mut outcome = parts.outcome_of_parts(excused, at);

        let first_start = if self.level() >= OCCURRENCES { parts.first_try() } else { parts.ends().filter_map(|end| end.started_at).min() };
        // `skipped` would say that nothing has started.
        if outcome.state == RunState::Skipped && first_start.is_some() && self.level() >= OCCURRENCES {
            outcome.state = RunState::Cancelled;
        }
        if outcome.state != RunState::Skipped {
            // After a resume, the first parts are older than this run.
            outcome.started_at = first_start.map(|first| first.max(run.start_at).min(at));
        }
        self.close_run(turn, &run, &outcome);
        self.tell_end(run.id);
        Ok(())
    }

    /// Forgets a flow, unless it has work left to resume.
    fn end_flow(&mut self, turn: &mut Turn, at: UnixMs, id: RunId, flow: &Group) -> Result<(), Broken> {
        self.note_flow_end(turn, at, id, flow);
        let has_work_left = if self.level() >= OCCURRENCES { self.end_round(turn, at, id)? } else { flow.state() != RunState::Succeeded };
        if has_work_left {
            self.keep_flow(at, id);
            self.expire_flows();
        } else {
            self.forget_flow(id);
        }
        Ok(())
    }
}
