//! Releases the members of a group whose turn has come (PROTOCOL I1, I3).

use std::sync::Arc;

use crate::apply::occurrences::Ends;
use crate::apply::turn::Turn;
use crate::command::Effect;
use crate::groups::{Broken, Group, GroupId, Member, Obstacle, RoundKind, Seat, derived_id};
use crate::state::{Ledger, OpenRun};
use chrono_flow_model::testing::mutation::{self, Mutation};
use chrono_flow_model::{Membership, Outcome, Reason, RunId, RunState, Stage, Trigger};

use super::late::spared;
use super::result::GroupTurn;

impl Ledger {
    /// Lets all groups go on that the last command has changed.
    pub(crate) fn settle(&mut self, turn: &mut Turn) {
        Ends(self).judge(turn);
        while let Some((id, at)) = turn.unsettled.pop_last() {
            let settled = GroupTurn { ledger: self, turn, at, id }.go_on();
            self.check(at, settled);
            Ends(self).judge(turn);
        }
        Ends(self).forget_order(turn);
        while let Some((id, at)) = turn.backfills.pop_last() {
            self.settle_backfill(turn, at, id);
        }
    }
}

impl GroupTurn<'_, '_> {
    fn go_on(&mut self) -> Result<(), Broken> {
        let Some(group) = self.ledger.flows.group_mut(self.id).filter(|group| group.ended_at.is_none()) else { return Ok(()) };
        group.halt_if_failing();
        let mut open = group.open_runs();
        let mut room = group.room(open.len());

        // A cancellation stops running members. Any other stop takes back only those that have not started.
        match group.stop {
            Some((RunState::Cancelled, reason)) => {
                let stage = |run: &RunId| self.ledger.membership(*run).map(|place| Stage::of(&place.after));
                open.retain(|run| !stage(run).is_some_and(|stage| self.ledger.flows.is_owed(self.id.flow, stage)));
                open.into_iter().for_each(|run| drop(self.ledger.cancel_run(self.turn, self.at, run, reason)))
            }
            Some((_, reason)) => open.into_iter().for_each(|run| self.ledger.recall(self.turn, self.at, run, reason)),
            None => {}
        }

        // Steps come after their parents, so one pass also finds those that a skip in this pass sets free.
        let mut over = Vec::new();
        while room > 0
            && let Some(number) = self.ledger.flows.group(self.id)?.next_ready(&mut over)
        {
            let run = self.release(number)?;
            room -= usize::from(self.ledger.open.contains_key(&run));
        }
        if self.ledger.flows.group(self.id)?.has_all_ended() { self.conclude() } else { Ok(()) }
    }

    /// Opens the run of a member, and ends it at once if it must not start.
    fn release(&mut self, number: usize) -> Result<RunId, Broken> {
        let (run, membership) = self.next_run(number)?;
        if Stage::of(&membership.after).is_final() {
            // The round learns only from this that a command was tried.
            Ends(self.ledger).judge(self.turn);
        }
        let group = self.ledger.flows.group(self.id)?;
        let member = group.member(number)?;
        let done = member.last.filter(|last| last.state == RunState::Succeeded && self.ledger.flows.is_resumed((self.id, number)));
        let objection = self.mark(number).or(self.objection(group, member, &run)).or(done.map(|lost| spared(self.at, lost)));
        // Later steps get their parameters at the gate.
        let mut given = group.parameters.clone().filter(|_| membership.part.is_some() || membership.step == 0);
        // The row of a skipped step shows its old defaults too. The next repeat reads them there.
        let round = self.ledger.flows.rounds.get(&self.id.flow);
        for (name, value) in round.and_then(|round| round.defaults.get(&membership.step)).into_iter().flatten() {
            Arc::make_mut(given.get_or_insert_default()).entry(name.clone()).or_insert_with(|| value.clone());
        }

        let GroupTurn { ref mut ledger, ref mut turn, at, id } = *self;
        ledger.parameters.extend(given.map(|given| (run.id, given)));
        ledger.flows.last_ticket = ledger.flows.last_ticket.saturating_add(1);
        let seat = Seat { membership, ticket: ledger.flows.last_ticket, attempts_before: run.attempt - 1 };
        ledger.flows.seats.insert(run.id, Arc::new(seat));
        ledger.flows.member_mut((id, number)).into_iter().for_each(|member| member.run = Some(run.id));
        ledger.inherit_backfill(id.flow, run.id, run.scheduled_at);
        turn.touch(Effect::Decided(run.id, at));
        ledger.open(turn, run.clone(), None);

        let skip = |reason| Outcome::unstarted(RunState::Skipped, Some(reason), at);
        if let Some(outcome) = objection.or_else(|| ledger.meet_overlap(turn, at, &run).map(skip)) {
            ledger.end(turn, &run, &outcome);
            ledger.tell_end(run.id);
        }
        Ok(run.id)
    }

    /// The run of a member for this round, and its place.
    fn next_run(&self, number: usize) -> Result<(OpenRun, Membership), Broken> {
        let GroupTurn { ref ledger, at, id, .. } = *self;
        let flow = ledger.flows.group(GroupId::of_flow(id.flow))?;
        let group = ledger.flows.group(id)?;
        let member = group.member(number)?;
        let step = id.step.unwrap_or(number as u32);
        let part = id.step.map(|_| number as u32);
        // The run of the fan-out that a part belongs to.
        let whole = flow.member(step as usize)?.run.filter(|_| part.is_some()).and_then(|run| ledger.open.get(&run));

        let trigger = match ledger.flows.rounds.get(&id.flow).map(|round| &round.kind) {
            _ if part.is_some() => Trigger::FanOut,
            Some(RoundKind::MarkDone { steps, .. }) if steps.contains(&step) => Trigger::MarkDone,
            Some(RoundKind::Repeat) => Trigger::Repeat,
            _ if member.last.is_some() => Trigger::Resume,
            _ => Trigger::After,
        };
        let mut name = format!("{step} {} {}", part.map_or(-1, i64::from), group.resumes);
        name.extend(ledger.flows.rounds.get(&id.flow).and_then(|round| round.recalled_by).map(|request| format!(" {request}")));
        let run = OpenRun {
            is_by_hand: whole.map_or(step == 0, |whole| whole.is_by_hand),
            // `at` may come from a bad clock. The leader sets the true start when it admits the run.
            start_at: whole.map_or(ledger.due_by(member.job, group.scheduled_at), |whole| whole.start_at),
            retry_of: member.last.map(|last| last.run),
            attempt: member.last.map_or(1, |last| last.attempt.saturating_add(1)),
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
        Ok((run, membership))
    }

    /// The end of a step that somebody marks as done.
    fn mark(&self, number: usize) -> Option<Outcome> {
        let RoundKind::MarkDone { steps, note } = &self.ledger.flows.rounds.get(&self.id.flow)?.kind else { return None };
        let is_marked = self.id.step.is_none() && steps.contains(&(number as u32));
        is_marked.then(|| Outcome { error: Some(note.clone()), ..Outcome::unstarted(RunState::Succeeded, None, self.at) })
    }

    /// The end of a member that must not start. The first rule that applies gives the reason.
    fn objection(&self, group: &Group, member: &Member, run: &OpenRun) -> Option<Outcome> {
        let GroupTurn { ref ledger, at, .. } = *self;
        let skip = |reason, error| Some(Outcome { error, ..Outcome::unstarted(RunState::Skipped, Some(reason), at) });
        let is_owed = ledger.flows.is_owed(self.id.flow, member.stage());
        if let Some((state, reason)) = group.stop.filter(|(_, reason)| *reason != Reason::Upstream && !is_owed) {
            return Some(Outcome::unstarted(state, Some(reason), at));
        }
        let upstream = match group.obstacle(member) {
            Some(Obstacle::Parent(parent, end)) => {
                let name = ledger.jobs.get(&parent.job).map_or(&*parent.name, |job| job.head().name);
                Some(format!("`{name}` {}", end.in_the_past()))
            }
            Some(Obstacle::Idle) => Some("an earlier step had nothing to do".into()),
            Some(Obstacle::NoFailure) => Some("there is nothing to roll back".into()),
            None if is_owed => None,
            None if group.stop.is_some() => Some("the root of its flow was skipped".into()),
            None => member.stage().is_final().then(|| "no step before it has started".into()),
        };
        if upstream.is_some() {
            return skip(Reason::Upstream, upstream);
        }
        let Some(job) = ledger.jobs.get(&member.job) else { return skip(Reason::Deleted, None) };
        if let Some(parent) = &member.missing_parent {
            return skip(Reason::Deleted, Some(format!("its parent `{parent}`, or a step before that, was deleted")));
        }
        let ignores_pause = run.is_by_hand || ledger.outlasts_pause(self.id.flow);
        if !ignores_pause && ledger.is_paused(job, at.max(run.start_at)) && !mutation::is(Mutation::RunsPausedStep) {
            return skip(Reason::Paused, None);
        }
        None
    }
}
