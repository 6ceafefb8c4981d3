//! The run of a root, stretched over its flow: it can be late or take too long until the flow ends.

use crate::groups::Group;
use chrono_flow_model::runs::flow::flow_result;
use chrono_flow_model::{Run, RunId, RunState, Trigger, UnixMs};

use super::notifications::Notifications;

impl Notifications<'_> {
    /// The row of an open run or flow that can be late, or take too long.
    pub fn watched_run(self, id: RunId) -> Option<Run> {
        if self.ledger.backfill_of(id).is_some() {
            return None;
        }
        if let Some(flow) = self.ledger.group(id).filter(|flow| flow.ended_at.is_none()) {
            return Some(Run { error: Some("its flow has not ended".into()), ..self.root_row(flow, RunState::Running, None)? });
        }
        let mut run = self.ledger.run(id).filter(|run| !run.state.is_final() && self.ledger.speaks_for_job(run))?;
        if run.state == RunState::Queued && self.ledger.ties(run.job_id).is_some_and(|ties| ties.waits()) {
            run.error = Some("it waits for its `locks` or `needs`, a previous run, a retry, or a worker".into());
        }
        Some(run)
    }

    /// Whether the success of a run may turn a check green. A step leaves the checks of its root to the end of the flow, and says nothing
    /// after a failed ancestor.
    pub(crate) fn may_ping(self, run: RunId, target: &str) -> bool {
        let Some((_, step, flow)) = self.ledger.flows.open_flow_of(run).filter(|(_, step, _)| *step > 0) else { return true };
        let mut is_tainted: Vec<bool> = Vec::new();
        for member in flow.members.iter().take(step + 1) {
            let has_failed = flow_result(member.end.map(|end| (end.state, end.reason))) != RunState::Succeeded;
            let follows_failure = is_tainted[..flow.before(member.stage()).len()].contains(&true);
            is_tainted
                .push(has_failed || follows_failure || member.after.iter().any(|edge| is_tainted.get(edge.step as usize) == Some(&true)));
        }
        is_tainted.last() == Some(&false) && self.rule_for(flow.job()).is_none_or(|rule| rule.to.iter().all(|name| **name != *target))
    }

    /// The run of a root, stretched over its flow. None unless the root has succeeded, because it reports everything else itself.
    pub(crate) fn root_row(self, flow: &Group, state: RunState, finished_at: Option<UnixMs>) -> Option<Run> {
        let root = flow.members.first().filter(|root| root.has_succeeded())?;
        let end = root.end?;
        let trigger = match (flow.resumes, end.attempt) {
            (1.., _) => Trigger::Resume,
            (_, 2..) => Trigger::Retry,
            _ if self.ledger.ids().is_fire(end.run, root.job, flow.scheduled_at) => Trigger::Schedule,
            _ if flow.key().is_some() => Trigger::Timer,
            _ => Trigger::Manual,
        };
        Some(Run {
            job_name: self.ledger.jobs.get(&root.job)?.head().name.to_owned(),
            job_revision: root.revision,
            attempt: end.attempt,
            // The pause before a resume is no running time.
            started_at: end.started_at.filter(|_| flow.resumes == 0),
            finished_at,
            ..Run::blank(end.run, root.job, trigger, flow.scheduled_at, state)
        })
    }
}
