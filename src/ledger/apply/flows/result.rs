//! Ends a group whose members have all ended, with one result (PROTOCOL I3).

use crate::apply::occurrences::Ends;
use crate::apply::turn::Turn;
use crate::command::Effect;
use crate::groups::{Broken, Group, GroupId};
use crate::state::Ledger;
use chrono_flow_model::level::OCCURRENCES;
use chrono_flow_model::{Reason, RunState, UnixMs};

/// Below level 7, a fan-out without other steps succeeds without these parts.
const EXCUSED_BELOW_7: &[Reason] = &[Reason::Drained, Reason::Overlap, Reason::QueueFull, Reason::Superseded];

/// One group, after a command has changed it.
pub(super) struct GroupTurn<'a, 't> {
    pub ledger: &'a mut Ledger,
    pub turn: &'a mut Turn<'t>,
    pub at: UnixMs,
    pub id: GroupId,
}

impl GroupTurn<'_, '_> {
    pub(super) fn conclude(&mut self) -> Result<(), Broken> {
        // The last steps are judged while their flow is still there.
        Ends(self.ledger).judge(self.turn);
        self.ledger.flows.group_mut(self.id).into_iter().for_each(|group| group.ended_at = Some(self.at));
        let group = self.ledger.flows.group(self.id)?.clone();
        self.ledger.flows.open.remove(&(group.job(), self.id));
        self.turn.touch(Effect::Waiting(group.job()));
        match self.id.step {
            Some(step) => self.end_fan_out(step, &group),
            None => self.end_flow(&group),
        }
    }

    /// Closes the run that stands for the parts.
    fn end_fan_out(&mut self, step: u32, parts: &Group) -> Result<(), Broken> {
        let GroupTurn { ref mut ledger, ref mut turn, at, id } = *self;
        let steps = ledger.flows.group(GroupId::of_flow(id.flow))?;
        let run = steps.member(step as usize)?.run.and_then(|run| ledger.open.get(&run));
        let run = run.ok_or(Broken("a fan-out has parts, but no open run"))?.clone();
        let excused = if ledger.level() < OCCURRENCES && steps.members.len() == 1 { EXCUSED_BELOW_7 } else { &[Reason::Drained] };
        let success = parts.success_of_parts(at).filter(|_| ledger.level() >= OCCURRENCES);
        let mut outcome = success.unwrap_or_else(|| parts.outcome_of_parts(excused, at));
        let lost = parts.with_late_successes().ends().filter(|end| end.state == RunState::Lost).count();
        if let Some(error) = outcome.error.as_mut().filter(|_| lost > 0 && ledger.level() >= OCCURRENCES) {
            *error += &format!(". {lost} of the parts may be done, because their worker was lost");
        }

        let first_start =
            if ledger.level() >= OCCURRENCES { parts.first_try() } else { parts.ends().filter_map(|end| end.started_at).min() };
        // `skipped` would say that nothing has started.
        if outcome.state == RunState::Skipped && first_start.is_some() && ledger.level() >= OCCURRENCES {
            outcome.state = RunState::Cancelled;
        }
        if outcome.state != RunState::Skipped {
            // After a resume, the first parts are older than this run.
            outcome.started_at = first_start.map(|first| first.max(run.start_at).min(at));
        }
        // Parts that could not start have no output that tells why, and mostly share their cause.
        if outcome.state == RunState::Failed && ledger.level() >= OCCURRENCES && parts.ends().all(|end| end.started_at.is_none()) {
            let rows = parts.members.iter().filter_map(|part| ledger.run(part.run?));
            if let Some(cause) = rows.filter(|row| row.state == RunState::Failed).find_map(|row| row.error) {
                outcome.error = outcome.error.map(|count| format!("{count}: {cause}"));
            }
        }
        ledger.close_run(turn, &run, &outcome);
        ledger.tell_end(run.id);
        Ok(())
    }

    /// Forgets a flow, unless it has work left to resume.
    fn end_flow(&mut self, flow: &Group) -> Result<(), Broken> {
        let GroupTurn { ref mut ledger, ref mut turn, at, id: GroupId { flow: id, .. } } = *self;
        ledger.note_flow_end(turn, at, id, flow);
        let has_work_left =
            if ledger.level() >= OCCURRENCES { Ends(ledger).end_round(turn, at, id)? } else { flow.state() != RunState::Succeeded };
        if has_work_left {
            let successes = ledger.flows.undo_unstarted_repair(id).unwrap_or_default();
            ledger.flows.keep_flow(at, id);
            for (row, values) in successes {
                turn.values.insert((row.id, 0), values);
                ledger.take_late_success(turn, at, &row);
            }
            ledger.expire_flows();
        } else {
            ledger.forget_flow(id);
        }
        Ok(())
    }
}
