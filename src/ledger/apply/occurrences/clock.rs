//! The messages that only the time causes: slow work, deadlines of steps, and reminders. The leader watches the clock for them.

use std::sync::Arc;

use crate::occurrences::Report;
use crate::state::Ledger;
use chrono_flow_model::{Event, JobId, Rule, Run, RunId, UnixMs, Verdict};

use super::alarms::Alarms;
use super::digests;
use super::work::Work;

impl Ledger {
    /// The jobs whose reminder, deadline or digest is due.
    #[doc(hidden)]
    pub fn reminders(&self, now: UnixMs) -> impl Iterator<Item = JobId> {
        let deadlines = self.work.deadlines.iter().filter(move |(_, (at, _))| *at <= now).map(|(job, _)| *job);
        let digests = self.work.digests.keys().copied().filter(move |job| digests::due_message(self, *job, now).is_some());
        deadlines.chain(digests).chain(self.work.alarms.keys().copied().filter(move |job| reminding_rule(self, *job, now).is_some()))
    }
}

impl Alarms<'_> {
    /// Reports that the open run or flow with this id is late, or takes too long.
    pub fn tell_slow(&mut self, at: UnixMs, id: RunId, run: Run, event: Event, rule: Rule) {
        let work = Work { place: self.0.group(id).map(|_| (id, 0)), ..Work::of(Arc::new(run), Verdict::OPEN, at) };
        let report = work.report(self.0);
        self.open(at, event, rule, report);
    }
}

/// The rule of a job, if its reminder is due.
fn reminding_rule(ledger: &Ledger, job: JobId, now: UnixMs) -> Option<Rule> {
    let silent_ms = now.since(ledger.work.alarms.get(&job)?.told_at);
    ledger.rule_for_open(job).filter(|rule| rule.remind_after_ms.is_some_and(|after_ms| silent_ms >= after_ms))
}

pub(super) fn remind(ledger: &mut Ledger, at: UnixMs, job: JobId) {
    digests::tell(ledger, at, job);
    if let Some((_, report)) = ledger.work.deadlines.get(&job).filter(|(deadline, _)| *deadline <= at).cloned() {
        ledger.work.deadlines.remove(&job);
        if let Some(rule) = ledger.rule_for(job) {
            Alarms(ledger).open(at, Event::Overdue, rule, Report::clone(&report));
        }
    }
    let Some(mut rule) = reminding_rule(ledger, job, at) else { return };
    let Some(alarm) = ledger.work.alarms.get_mut(&job).map(Arc::make_mut) else { return };
    alarm.told_at = at;
    let problem = alarm.undone.iter().chain(&alarm.deadline).chain(&alarm.slow).find(|(event, _)| rule.on.contains(event));
    let Some((event, mut report)) = problem.cloned() else { return };
    // The other targets have heard the cause from another job. But if the rule has only new ones, somebody must hear it.
    if rule.to.iter().any(|target| alarm.heard.contains(&(event, target.clone()))) {
        rule.to.retain(|target| alarm.heard.contains(&(event, target.clone())));
    }
    alarm.heard.extend(rule.to.iter().map(|target| (event, target.clone())));
    report.detail.alarm_since = Some(alarm.since);
    let failures = ledger.health().failures(job);
    Alarms(ledger).send(at, event, &rule, &report, failures);
}

pub(super) fn overdue(ledger: &mut Ledger, at: UnixMs, flow: RunId, step: u32) {
    // The flow may have gone on since the leader looked.
    let Ok(mut work) = Work::of_step(ledger, at, (flow, step), Verdict::OPEN, None) else { return };
    let Some(rule) = ledger.rule_for(work.job()).filter(|_| !work.run.state.is_final()) else { return };
    Arc::make_mut(&mut work.run).error = Some("it waits for the steps before it".into());
    let report = work.report(ledger);
    Alarms(ledger).open(at, Event::Overdue, rule, report);
}
