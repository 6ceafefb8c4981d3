//! Notifications about a flow. For them, the run of a root lasts until its flow ends, and fails when a step does.
//!
//! Invariants:
//! - A target that a step reports its failure to does not also get it from the root.
//! - The targets of the root get no output of a step, and no name from another folder.

use std::sync::Arc;

use crate::groups::Group;
use crate::state::Ledger;
use chrono_flow_model::runs::ending;
use chrono_flow_model::runs::flow::flow_result;
use chrono_flow_model::{Event, JobId, Reason, Run, RunId, RunState, Trigger, UnixMs};

impl Ledger {
    /// The row of an open run or flow that can be late, or take too long.
    #[doc(hidden)]
    pub fn watched_run(&self, id: RunId) -> Option<Run> {
        if self.backfill_of(id).is_some() {
            return None;
        }
        if let Some(flow) = self.group(id).filter(|flow| flow.ended_at.is_none()) {
            return Some(Run { error: Some("its flow has not ended".into()), ..self.root_row(flow, RunState::Running, None)? });
        }
        let mut run = self.run(id).filter(|run| !run.state.is_final() && !run.is_backfill() && !run.is_part() && !self.is_part(id))?;
        if run.state == RunState::Queued && self.ties(run.job_id).is_some_and(|ties| ties.waits()) {
            run.error = Some("it waits for its `locks` or `needs`, a previous run, a retry, or a worker".into());
        }
        Some(run)
    }

    /// The id of the flow, the number of the step, and all steps, if the run is one of several steps of an open flow.
    pub(crate) fn open_flow_of(&self, run: RunId) -> Option<(RunId, usize, Arc<Group>)> {
        let place = self.membership(run).filter(|place| place.steps > 1)?;
        Some((place.id, place.step as usize, self.group(place.id).filter(|flow| flow.ended_at.is_none())?.clone()))
    }

    /// Whether the last failure of a root was that of a later step. A success of the root alone does not end it.
    pub(crate) fn has_failed_flow(&self, job: JobId) -> bool {
        let failed = self.notifications.troubles.get(&job).filter(|trouble| trouble.failures > 0).and_then(|trouble| trouble.run);
        let is_root = || self.children_of(job).next().is_some() && self.parents_of(job).next().is_none();
        failed.is_some_and(|id| self.group(id).is_some() && is_root())
    }

    /// Reports the end of a step by the rule of its root.
    pub(crate) fn tell_root(&mut self, at: UnixMs, step: &Run) -> Option<()> {
        let (id, _, flow) = self.open_flow_of(step.id)?;
        let is_intended = matches!(step.reason, Some(Reason::Upstream | Reason::Paused | Reason::Superseded));
        if step.state.is_failure() || step.state == RunState::Skipped && !is_intended {
            self.fail_root(at, id, &flow, step);
        }
        let result = result_of(&flow)?;
        let root = Arc::new(self.root_row(&flow, RunState::Succeeded, Some(at))?);
        // If the root has not reported the failure of this flow, its own success still ends its own problems.
        if result == RunState::Succeeded || result == RunState::Failed && !self.has_failed_flow(root.job_id) {
            self.tell_result(at, &root);
        }
        (result == RunState::Succeeded).then(|| self.ping_checks(at, &root))
    }

    fn fail_root(&mut self, at: UnixMs, id: RunId, flow: &Group, step: &Run) -> Option<()> {
        let (mut rule, root) = (self.rule_for(flow.job())?, self.root_row(flow, RunState::Failed, Some(at))?);
        let event = if step.state.is_failure() { Some(Event::Failure) } else { ending::is_missed(step).then_some(Event::Missed) };
        if let Some(own) = self.rule_for(step.job_id).filter(|own| event.is_some_and(|event| own.on.contains(&event))) {
            rule.to.retain(|target| !own.to.contains(target));
        }
        let mut trouble = self.notifications.troubles.get(&root.job_id).cloned().unwrap_or_default();
        if rule.to.is_empty() || trouble.run == Some(id) {
            return None;
        }
        let reason = step.reason.map_or(String::new(), |reason| format!(" ({})", reason.name()));
        let cause = format!("later in its flow, {} {}{reason}", self.name_for(root.job_id, &step.job_name), step.state.in_the_past());
        let root = Arc::new(Run { error: Some(cause), ..root });
        let events = trouble.ended(&root, &rule);
        events.into_iter().for_each(|event| self.tell_jobs(at, event, &rule, &root, trouble.failures));
        trouble.run = Some(id);
        self.keep_trouble(root.job_id, trouble);
        Some(())
    }

    /// Whether the success of a run may turn a check green. A step leaves the checks of its root to the end of the flow, and says nothing
    /// after a failed ancestor.
    pub(crate) fn may_ping(&self, run: RunId, target: &str) -> bool {
        let Some((_, step, flow)) = self.open_flow_of(run).filter(|(_, step, _)| *step > 0) else { return true };
        let mut is_tainted: Vec<bool> = Vec::new();
        for member in flow.members.iter().take(step + 1) {
            let has_failed = flow_result(member.end.map(|end| (end.state, end.reason))) != RunState::Succeeded;
            is_tainted.push(has_failed || member.after.iter().any(|edge| is_tainted.get(edge.step as usize) == Some(&true)));
        }
        is_tainted.last() == Some(&false) && self.rule_for(flow.job()).is_none_or(|rule| rule.to.iter().all(|name| **name != *target))
    }

    /// The run of a root, stretched over its flow. None unless the root has succeeded, because it reports everything else itself.
    fn root_row(&self, flow: &Group, state: RunState, finished_at: Option<UnixMs>) -> Option<Run> {
        let root = flow.members.first().filter(|root| root.has_succeeded())?;
        let end = root.end?;
        let trigger = match (flow.resumes, end.attempt) {
            (1.., _) => Trigger::Resume,
            (_, 2..) => Trigger::Retry,
            _ if self.rounds().any(|round| self.id_in_round(round, root.job, flow.scheduled_at, 1) == end.run) => Trigger::Schedule,
            _ => Trigger::Manual,
        };
        Some(Run {
            job_name: self.jobs.get(&root.job)?.head().name.to_owned(),
            job_revision: root.revision,
            attempt: end.attempt,
            // The pause before a resume is no running time.
            started_at: end.started_at.filter(|_| flow.resumes == 0),
            finished_at,
            ..Run::blank(end.run, root.job, trigger, flow.scheduled_at, state)
        })
    }
}

/// None while a step has not ended.
fn result_of(flow: &Group) -> Option<RunState> {
    flow.members.iter().all(|member| member.end.is_some()).then(|| flow_result(flow.ends().map(|end| (end.state, end.reason))))
}
