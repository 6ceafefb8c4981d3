//! Ends a group whose members have all ended, with one result (PROTOCOL I3).

use crate::apply::turn::Turn;
use crate::command::Effect;
use crate::groups::{End, Group, GroupId};
use crate::state::Ledger;
use chrono_flow_model::runs::flow::{flow_result, is_failed_part};
use chrono_flow_model::{Outcome, Reason, RunState, UnixMs};

/// The result of a fan-out names this many of its failed parts.
const NAMED_MAX: usize = 5;

impl Ledger {
    pub(super) fn conclude(&mut self, turn: &mut Turn, at: UnixMs, id: GroupId) -> Option<()> {
        self.flows.group_mut(id)?.ended_at = Some(at);
        let group = self.flows.groups.get(&id)?.clone();
        self.flows.open.remove(&(group.job(), id));
        turn.touch(Effect::Waiting(group.job()));
        if id.step.is_none() {
            self.note_flow_end(turn, at, id.flow, &group);
        }
        if let Some(step) = id.step {
            let flow = self.group(id.flow)?;
            let run = self.open.get(&flow.members.get(step as usize)?.run?)?.clone();
            let mut outcome = outcome_of_parts(&group, flow.members.len() > 1, at);
            // After a resume, the first parts are older than this run.
            let first_start = group.ends().filter_map(|end| end.started_at).min().filter(|_| outcome.state != RunState::Skipped);
            outcome.started_at = first_start.map(|first| first.max(run.start_at).min(at));
            self.close_run(turn, &run, &outcome);
            self.tell_end(run.id);
        } else if flow_result(group.ends().map(|end| (end.state, end.reason))) == RunState::Succeeded {
            self.forget_flow(id.flow);
        } else {
            self.keep_flow(at, id.flow);
            self.expire_flows();
        }
        Some(())
    }
}

/// A part that `overlap` has skipped is no failure. But the other steps of a flow must not take its work as done.
fn outcome_of_parts(group: &Group, has_other_steps: bool, at: UnixMs) -> Outcome {
    let is_failed = |end: &End| is_failed_part(end.state, end.reason);
    let is_excused = |end: &End| match end.reason {
        Some(Reason::Overlap | Reason::QueueFull | Reason::Superseded) => !has_other_steps,
        reason => reason == Some(Reason::Drained),
    };
    let cancelled = group.ends().find(|end| end.state == RunState::Cancelled);
    let skipped = || group.ends().filter(|end| end.state == RunState::Skipped && !is_failed(end));
    let (state, reason) = match (group.stop, cancelled, skipped().find(|end| !is_excused(end))) {
        (Some((RunState::Cancelled, reason)), Some(_), _) => (RunState::Cancelled, Some(reason)),
        _ if group.ends().any(|end| is_failed(&end)) => (RunState::Failed, None),
        (_, Some(end), _) | (.., Some(end)) => (end.state, end.reason),
        _ if group.members.iter().any(|part| part.has_succeeded()) => (RunState::Succeeded, None),
        _ => (RunState::Skipped, skipped().filter_map(|end| end.reason).find(|it| *it != Reason::Drained).or(Some(Reason::NoWorker))),
    };
    let failed = || group.members.iter().enumerate().filter(|(_, part)| part.end.as_ref().is_some_and(is_failed));
    let names = failed().take(NAMED_MAX).map(|(number, part)| part.worker.as_ref().map_or(format!("shard {number}"), |it| it.0.clone()));
    let names: Vec<String> = names.chain((failed().count() > NAMED_MAX).then(|| "…".into())).collect();
    let (all, names) = (group.members.len(), names.join(", "));
    let error = match (failed().count(), skipped().count()) {
        (0, 0) => None,
        (0, _) if reason == Some(Reason::NoWorker) => Some("all its workers were drained or forgotten".into()),
        (0, skipped) => Some(format!("{skipped} of {all} parts did not run")),
        (failed, 0) => Some(format!("{failed} of {all} parts failed ({names})")),
        (failed, skipped) => Some(format!("{failed} of {all} parts failed ({names}), and {skipped} more did not run")),
    };
    Outcome { error, ..Outcome::unstarted(state, reason, at) }
}
