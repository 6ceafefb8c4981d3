//! Takes over the troubles from before the ledger judged occurrences. That sends no message, and ends no alarm.

use std::sync::Arc;

use crate::occurrences::{Alarm, Detail, Report};
use crate::state::{Ledger, blank};
use chrono_flow_model::{Event, JobHealth, JobId, JobTrouble, Reason, Run, RunId, RunState, Times, Trigger, Undone, UnixMs, Verdict};

/// The watermark is at most about this far ahead of the clock.
const LOOKED_AHEAD_MS: i64 = 5_000;

impl Ledger {
    /// The cluster has reached level 7.
    pub(crate) fn begin_to_judge(&mut self) {
        self.work.health.is_recalling = !self.jobs.is_empty();
        for (job, trouble) in self.notifications.troubles.clone() {
            from_trouble(self, job, &trouble);
        }
        for retry in self.open.clone().values().filter(|run| run.trigger == Trigger::Retry) {
            if let Some(before) = retry.retry_of.filter(|_| !self.is_part(retry.id)) {
                let row = self.run(before).unwrap_or_else(|| failed_row(self, retry.job, before, retry.scheduled_at));
                self.work.before_retry.insert(retry.id, Arc::new(row));
            }
        }
        for (id, flow) in Vec::from_iter(self.open_flows().map(|(id, flow)| (id, flow.clone()))) {
            let round = self.flows.round_mut(id);
            round.has_run = flow.ends().any(|end| end.verdict().result.has_run());
            round.judged = flow.members.iter().zip(0..).skip(1).filter(|(step, _)| step.end.is_some()).map(|(_, number)| number).collect();
            // A failure was told when it happened.
            round.judged.extend(flow.ends().any(|end| end.state.is_failure()).then_some(0));
        }
    }
}

/// Stands in for a row that only the database has.
fn failed_row(ledger: &Ledger, job: JobId, id: RunId, due: UnixMs) -> Run {
    Run { finished_at: Some(due), ..blank(id, job, ledger.jobs.get(&job), Trigger::Schedule, due, RunState::Failed) }
}

fn from_trouble(ledger: &mut Ledger, job: JobId, trouble: &JobTrouble) {
    let now = ledger.watermark;
    let oldest_open = ledger.oldest_open(job, ledger.root_of(job)).map_or(now, |open| open.min(now));
    let failed = trouble.run.filter(|_| trouble.failures > 0);
    let run = match (failed, ledger.notifications.overlaps.get(&job)) {
        (Some(run), _) => failed_row(ledger, job, run, run.instant()),
        // The end of the run that hangs is no recovery.
        (None, Some(hanging)) => ledger.skipped_row(job, hanging.due + 1, Reason::Overlap, now),
        // The missed time is not known. Work that is open or still to come is later.
        (None, None) => ledger.skipped_row(job, oldest_open.min(now - LOOKED_AHEAD_MS), Reason::Missed, now),
    };
    let verdict = Verdict::of_run(&run);
    let is_undone = failed.is_some() || trouble.told.contains(&Event::Missed);
    if is_undone {
        let times = Times { count: failed.is_some().into(), ..Times::one(run.scheduled_at) };
        let newest = Undone { times, verdict, run: run.id, is_partial: false, repaired: None };
        ledger.work.health.inherit(job, JobHealth::inherited(newest, trouble.failures));
    }
    if let Some(event) = trouble.told.iter().copied().rfind(|event| *event != Event::Recovery) {
        let targets = ledger.rule_for(job).map(|rule| rule.to).unwrap_or_default();
        let heard = trouble.told.iter().flat_map(|event| targets.iter().map(|target| (*event, target.clone()))).collect();
        let slow = (!is_undone).then_some(run.scheduled_at);
        let report = Report { run: Arc::new(run), detail: Detail::of(verdict) };
        ledger.work.alarms.insert(job, Arc::new(Alarm { heard, since: now, told_at: now, event, report, slow }));
    }
}

pub(super) fn from_history(ledger: &mut Ledger, jobs: Vec<(JobId, JobHealth)>, is_last: bool) {
    if !ledger.health().is_recalling() {
        return;
    }
    for (job, health) in jobs {
        let failures = health.failures();
        let is_own = health
            .newest()
            .is_some_and(|newest| newest.verdict.step == 0 || ledger.rule_for(job).is_some_and(|rule| rule.folder.is_none()));
        if !ledger.has_job(job) || !ledger.work.health.inherit(job, health) || !ledger.health().is_heir {
            continue;
        }
        // The lost ledger has probably told it. So the recovery is sent, and so is the next failure.
        if is_own && ledger.rule_for(job).is_some_and(|rule| rule.on.contains(&Event::Failure) && failures >= rule.after_failures) {
            ledger.notifications.troubles.entry(job).or_default().tell_again();
        }
    }
    ledger.work.health.is_recalling = !is_last;
}
