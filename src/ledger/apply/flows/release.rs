//! Releases the members of a group whose turn has come (PROTOCOL I1, I3).

use std::sync::Arc;

use crate::apply::turn::Turn;
use crate::command::Effect;
use crate::groups::{Group, GroupId, Member, Seat, derived_id};
use crate::state::{Ledger, OpenRun};
use chrono_flow_model::runs::flow::is_failed_part;
use chrono_flow_model::testing::mutation::{self, Mutation};
use chrono_flow_model::{Membership, Outcome, Reason, RunState, StepEdge, Trigger, UnixMs};

impl Ledger {
    /// Lets all groups go on that the last command has changed.
    pub(crate) fn settle(&mut self, turn: &mut Turn) {
        while let Some((id, at)) = turn.unsettled.pop_last() {
            self.settle_group(turn, at, id);
        }
        while let Some((id, at)) = turn.backfills.pop_last() {
            self.settle_backfill(turn, at, id);
        }
    }

    fn settle_group(&mut self, turn: &mut Turn, at: UnixMs, id: GroupId) -> Option<()> {
        let group = self.flows.group_mut(id).filter(|group| group.ended_at.is_none())?;
        let is_beyond = |max: u32| group.ends().filter(|end| is_failed_part(end.state, end.reason)).count() > max as usize;
        if group.stop.is_none() && group.failures_max.is_some_and(is_beyond) && !mutation::is(Mutation::NeverHalts) {
            group.stop = Some((RunState::Skipped, Reason::Halted));
        }
        let open: Vec<_> = group.members.iter().filter_map(|member| member.open_run()).collect();
        let window = group.window.filter(|_| group.stop.is_none() && !mutation::is(Mutation::NoWindow));
        let mut room = window.map_or(usize::MAX, |window| (window.max(1) as usize).saturating_sub(open.len()));
        match group.stop {
            Some((RunState::Cancelled, reason)) => open.into_iter().for_each(|run| drop(self.cancel_run(turn, at, run, reason))),
            Some((_, reason)) => open.into_iter().for_each(|run| self.recall(turn, at, run, reason)),
            None => {}
        }
        // Steps come after their parents, so one pass also finds those that a skip in this pass sets free.
        let mut over = Vec::new();
        while room > 0
            && let Some(number) = next_ready(self.flows.groups.get(&id)?, &mut over)
        {
            let run = self.release(turn, at, id, number)?;
            room -= usize::from(self.open.contains_key(&run.id));
        }
        if self.flows.groups.get(&id)?.members.iter().all(|member| member.end.is_some()) {
            self.conclude(turn, at, id);
        }
        Some(())
    }

    /// Opens the run of a member, and ends it at once if it must not start.
    fn release(&mut self, turn: &mut Turn, at: UnixMs, id: GroupId, number: usize) -> Option<OpenRun> {
        let (flow, group) = (self.group(id.flow)?, self.flows.groups.get(&id)?);
        let member = group.members.get(number)?;
        let whole = id.step.and_then(|step| self.open.get(&flow.members.get(step as usize)?.run?));
        let (step, part) = id.step.map_or((number as u32, None), |step| (step, Some(number as u32)));
        let name = format!("{step} {} {}", part.map_or(-1, i64::from), group.resumes);
        let trigger = match (part, member.last) {
            (Some(_), _) => Trigger::FanOut,
            (None, Some(_)) => Trigger::Resume,
            (None, None) => Trigger::After,
        };
        let attempts_before = member.last.map_or(0, |last| last.attempt);
        let run = OpenRun {
            is_by_hand: whole.map_or(step == 0, |whole| whole.is_by_hand),
            // `at` may come from a bad clock. The leader sets the true start when it admits the run.
            start_at: whole.map_or(self.due_by(member.job, group.scheduled_at), |whole| whole.start_at),
            retry_of: member.last.map(|last| last.run),
            attempt: attempts_before.saturating_add(1),
            ..Ledger::first_attempt(derived_id(group.scheduled_at, id.flow, &name), member.job, trigger, group.scheduled_at)
        };
        let membership = Membership {
            id: id.flow,
            step,
            steps: flow.members.len() as u32,
            after: member.after.clone(),
            part,
            parts: part.map(|_| group.members.len() as u32),
            worker: member.worker.clone(),
            resumes: group.resumes,
            released_at: at.max(run.start_at),
        };
        let (objection, parameters) = (self.objection(at, group, member, &run), group.parameters.clone());
        self.parameters.extend(parameters.filter(|_| part.is_some() || step == 0).map(|given| (run.id, given)));
        self.flows.last_ticket = self.flows.last_ticket.saturating_add(1);
        self.flows.seats.insert(run.id, Arc::new(Seat { membership, ticket: self.flows.last_ticket, attempts_before }));
        self.flows.member_mut((id, number))?.run = Some(run.id);
        self.inherit_backfill(id.flow, run.id, run.scheduled_at);
        turn.touch(Effect::Decided(run.id, at));
        self.open(turn, run.clone(), None);
        let skip = |reason| Outcome::unstarted(RunState::Skipped, Some(reason), at);
        if let Some(outcome) = objection.or_else(|| self.meet_overlap(turn, at, &run).map(skip)) {
            self.end(turn, &run, &outcome);
            self.tell_end(run.id);
        }
        Some(run)
    }

    /// The end of a member that must not start.
    fn objection(&self, at: UnixMs, group: &Group, member: &Member, run: &OpenRun) -> Option<Outcome> {
        let skip = |reason, error| Some(Outcome { error, ..Outcome::unstarted(RunState::Skipped, Some(reason), at) });
        let broken = member.after.iter().find_map(|edge| {
            let parent = group.members.get(edge.step as usize)?;
            let state = parent.end.map(|end| end.state).filter(|state| !edge.on.holds(*state))?;
            let name = self.jobs.get(&parent.job).map_or(&*parent.name, |job| job.head().name);
            Some(format!("`{name}` {}", state.in_the_past()))
        });
        match (group.stop, self.jobs.get(&member.job), &member.missing_parent) {
            (Some((_, Reason::Upstream)), ..) => skip(Reason::Upstream, broken.or_else(|| Some("the root of its flow was skipped".into()))),
            (Some((state, reason)), ..) => Some(Outcome::unstarted(state, Some(reason), at)),
            _ if broken.is_some() => skip(Reason::Upstream, broken),
            (_, None, _) => skip(Reason::Deleted, None),
            (.., Some(parent)) => skip(Reason::Deleted, Some(format!("its parent `{parent}`, or a step before that, was deleted"))),
            (_, Some(job), _)
                if !run.is_by_hand && self.is_paused(job, at.max(run.start_at)) && !mutation::is(Mutation::RunsPausedStep) =>
            {
                skip(Reason::Paused, None)
            }
            _ => None,
        }
    }
}

/// Extends `over` up to the next pending member whose ancestors have all ended, and returns its number. `over` tells for each member
/// whether it has ended together with its ancestors: after a resume, a parent can have ended while its own parent runs again.
fn next_ready(group: &Group, over: &mut Vec<bool>) -> Option<usize> {
    loop {
        let member = group.members.get(over.len())?;
        let is_over = |edge: &StepEdge| over.get(edge.step as usize) != Some(&false);
        let is_free = member.after.iter().all(is_over) || mutation::is(Mutation::ReleasesAtFirstParent) && member.after.iter().any(is_over);
        if is_free && member.run.is_none() {
            return Some(over.len());
        }
        over.push(is_free && member.end.is_some());
    }
}
