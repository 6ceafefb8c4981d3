//! The rules for messages below level 7, which follow single runs. Never change them: members of release 3 apply the same entries, and a
//! log of that level is replayed at each start.

use std::sync::Arc;

use crate::groups::Group;
use crate::messages::{ALL, MONITORS_LEVEL};
use crate::state::Ledger;
use chrono_flow_model::level::OCCURRENCES;
use chrono_flow_model::notifications::rules::Overlaps;
use chrono_flow_model::runs::ending;
use chrono_flow_model::{Event, JobId, JobTrouble, Reason, Rule, Run, RunId, RunState, UnixMs};

impl Ledger {
    /// Handles the end of a run that is not retried.
    pub(crate) fn tell_end(&mut self, id: RunId) {
        if self.level() >= OCCURRENCES {
            return;
        }
        let newest = self.unrecorded.last().map(|(_, run)| run).filter(|run| run.id == id);
        let Some(run) = newest.or_else(|| self.unrecorded.get(self.unrecorded_runs.get(&id)?)).cloned() else { return };
        // Below this level, other members would get a different ledger.
        if self.level() < 3 || run.is_part() || self.is_part(id) || run.is_backfill() || self.backfill_of(id).is_some() {
            return;
        }
        let at = run.finished_at.unwrap_or(run.scheduled_at);
        RunAlarms(self).tell_end(at, &run);
    }

    /// A run that was reported as lost has succeeded.
    pub(crate) fn tell_correction(&mut self, run: &Run) {
        let is_it = |trouble: &JobTrouble| trouble.run == Some(run.id);
        if run.state == RunState::Succeeded && self.notifications.troubles.get(&run.job_id).is_some_and(is_it) {
            self.tell_end(run.id);
        }
    }
}

/// Tells the targets of a job about its single runs.
pub(crate) struct RunAlarms<'a>(pub &'a mut Ledger);

impl RunAlarms<'_> {
    fn tell_end(&mut self, at: UnixMs, run: &Arc<Run>) {
        // A root has succeeded only when its flow has.
        let is_early = || self.0.flows.open_flow_of(run.id).is_some_and(|(_, step, _)| step == 0) || self.has_failed_flow(run.job_id);
        if run.state != RunState::Succeeded {
            self.tell_result(at, run);
        } else if !is_early() {
            self.tell_result(at, run);
            self.ping_checks(at, run);
        }
        self.tell_root(at, run);
    }

    fn tell_result(&mut self, at: UnixMs, run: &Arc<Run>) {
        let is_skipped_by_hung_run = Overlaps::concerns(run) && self.count_overlap(run, at);
        let overlaps = (run.state != RunState::Skipped).then(|| self.0.notifications.overlaps.remove(&run.job_id)).flatten();
        if is_skipped_by_hung_run || JobTrouble::may_concern(run, self.0.notifications.troubles.contains_key(&run.job_id)) {
            self.tell_trouble(at, run, overlaps.is_some_and(|overlaps| overlaps.due == run.scheduled_at && overlaps.is_hung(at)));
        }
    }

    /// Counts a run that was skipped because of an open one. Returns whether that one hangs.
    fn count_overlap(&mut self, skipped: &Run, at: UnixMs) -> bool {
        let job = skipped.job_id;
        let flows = self.0.flows_of(job).map(|(_, flow)| flow.scheduled_at);
        let Some(due) = flows.chain(self.0.open_runs_of(job).filter(|open| !self.0.stands_by(open)).map(|open| open.scheduled_at)).next()
        else {
            return false;
        };
        // A rule with `long_running` says itself how long a run may take.
        let asks = |rule: Rule| rule.on.contains(&Event::Missed) && !rule.on.contains(&Event::LongRunning);
        if self.0.level() < MONITORS_LEVEL || !self.0.rule_for(job).is_some_and(asks) {
            return false;
        }
        let before = self.0.notifications.overlaps.get(&job).filter(|known| known.due == due).map_or(0, |known| known.count);
        let overlaps = Overlaps { due, count: before.saturating_add(skipped.skipped_count.unwrap_or(1)) };
        self.0.notifications.overlaps.insert(job, overlaps);
        overlaps.is_hung(at)
    }

    fn tell_trouble(&mut self, at: UnixMs, run: &Arc<Run>, has_hung: bool) {
        let mut trouble = self.0.notifications.troubles.get(&run.job_id).cloned().unwrap_or_default();
        let Some(rule) = self.0.rule_for(run.job_id) else {
            self.0.notifications.troubles.remove(&run.job_id);
            return;
        };
        let failures_before = trouble.failures;
        // Only this copy has the place in the flow, because a snapshot would drop it from a message.
        let events = trouble.ended_after(&self.0.with_parameters(Run::clone(run)), &rule, has_hung);
        let failures = failures_before.max(trouble.failures);
        self.keep_trouble(run.job_id, trouble);
        events.into_iter().for_each(|event| self.tell_jobs(at, event, &rule, run, failures));
    }

    pub(crate) fn keep_trouble(&mut self, job: JobId, trouble: JobTrouble) {
        match trouble.is_over() {
            true => drop(self.0.notifications.troubles.remove(&job)),
            false => drop(self.0.notifications.troubles.insert(job, trouble)),
        }
    }

    /// Whether the last failure of a root was that of a later step. A success of the root alone does not end it.
    fn has_failed_flow(&self, job: JobId) -> bool {
        let failed = self.0.notifications.troubles.get(&job).filter(|trouble| trouble.failures > 0).and_then(|trouble| trouble.run);
        let is_root = || self.0.children_of(job).next().is_some() && self.0.parents_of(job).next().is_none();
        failed.is_some_and(|id| self.0.group(id).is_some() && is_root())
    }

    /// Reports the end of a step by the rule of its root.
    fn tell_root(&mut self, at: UnixMs, step: &Run) -> Option<()> {
        let (id, _, flow) = self.0.flows.open_flow_of(step.id)?;
        let is_intended = matches!(step.reason, Some(Reason::Upstream | Reason::Paused | Reason::Superseded));
        if step.state.is_failure() || step.state == RunState::Skipped && !is_intended {
            self.fail_root(at, id, &flow, step);
        }
        let result = flow.has_all_ended().then(|| flow.state())?;
        let root = Arc::new(self.0.root_row(&flow, RunState::Succeeded, Some(at))?);
        // If the root has not reported the failure of this flow, its own success still ends its own problems.
        if result == RunState::Succeeded || result == RunState::Failed && !self.has_failed_flow(root.job_id) {
            self.tell_result(at, &root);
        }
        (result == RunState::Succeeded).then(|| self.ping_checks(at, &root))
    }

    fn fail_root(&mut self, at: UnixMs, id: RunId, flow: &Group, step: &Run) -> Option<()> {
        let (mut rule, root) = (self.0.rule_for(flow.job())?, self.0.root_row(flow, RunState::Failed, Some(at))?);
        let event = if step.state.is_failure() { Some(Event::Failure) } else { ending::is_missed(step).then_some(Event::Missed) };
        if let Some(own) = self.0.rule_for(step.job_id).filter(|own| event.is_some_and(|event| own.on.contains(&event))) {
            rule.to.retain(|target| !own.to.contains(target));
        }
        let mut trouble = self.0.notifications.troubles.get(&root.job_id).cloned().unwrap_or_default();
        if rule.to.is_empty() || trouble.run == Some(id) {
            return None;
        }
        let reason = step.reason.map_or(String::new(), |reason| format!(" ({})", reason.name()));
        let cause = format!("later in its flow, {} {}{reason}", self.0.name_for(root.job_id, &step.job_name), step.state.in_the_past());
        let root = Arc::new(Run { error: Some(cause), ..root });
        let events = trouble.ended(&root, &rule);
        events.into_iter().for_each(|event| self.tell_jobs(at, event, &rule, &root, trouble.failures));
        trouble.run = Some(id);
        self.keep_trouble(root.job_id, trouble);
        Some(())
    }

    pub(crate) fn tell_jobs(&mut self, at: UnixMs, event: Event, rule: &Rule, run: &Arc<Run>, failures: u32) {
        for target in &rule.to {
            self.0.tell_target(target, at, event, rule.folder.as_deref(), (run.clone(), failures));
        }
    }

    fn ping_checks(&mut self, at: UnixMs, run: &Arc<Run>) {
        for target in self.0.checks_of(run.job_id) {
            if self.0.may_ping(run.id, &target) {
                self.0.collect(&target, at, Event::Recovery, ALL, (run.clone(), 0));
            }
        }
    }
}
