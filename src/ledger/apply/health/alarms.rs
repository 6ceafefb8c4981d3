//! Tells the targets of a job about its problems (PROTOCOL K3).
//!
//! Invariants:
//! - A target hears each kind of problem of a job once, until the recovery.
//! - A target that hears of a cause does not also hear of its effects on the root, or on later steps, unless only their rules remind.

use std::collections::BTreeSet;
use std::sync::Arc;

use crate::apply::messages;
use crate::occurrences::{Remark, Report, is_slow};
use crate::state::Ledger;
use chrono_flow_model::jobs::folder::{lies_in, split};
use chrono_flow_model::{Backfill, Cause, Concern, Event, JobId, OccurrenceResult, Reason, Rule, Times, Undone, UnixMs, Verdict, level};

use super::work::{Blame, Work};

/// Reports work that is not done, by the rule of its job.
pub(super) fn tell_problem(ledger: &mut Ledger, work: &Work, event: Event) {
    let Some(mut rule) = ledger.notifications().rule_for(work.job()) else { return ledger.alarms.end(work.job()) };
    if event == Event::Failure && ledger.health.failures(work.job()) < rule.after_failures {
        return;
    }
    let reminds = rule.remind_after_ms.is_some();
    rule.to.retain(|target| !hears_cause(ledger, work, target) || (reminds && !is_reminded_of_cause(ledger, work, target)));
    open_alarm(ledger, work.at, event, rule, &work.report(ledger));
}

/// Sends a problem to those targets of the rule that have not heard it.
pub(super) fn open_alarm(ledger: &mut Ledger, at: UnixMs, event: Event, mut rule: Rule, report: &Report) {
    if !rule.on.contains(&event) || rule.to.is_empty() {
        return;
    }
    rule.to = ledger.alarms.raise(at, event, &rule, report);
    messages::send_report(ledger, at, event, &rule, report, ledger.health.failures(report.run.job_id));
}

/// Reports undone work that leaves the health of its job alone. `remark` says why.
pub(super) fn tell_without_alarm(ledger: &mut Ledger, work: &Work, event: Event, remark: Remark) {
    let Some(mut rule) = rule_for_notice(ledger, work, work.job(), event) else { return };
    // The step that has failed sends the same kind of message, and no alarm shows that.
    if let Some(blame) = work.blame
        && blame.flow.result == OccurrenceResult::Failed
        && let Some(of_culprit) = rule_for_notice(ledger, work, blame.culprit, Event::Failure)
    {
        rule.to.retain(|target| !of_culprit.to.contains(target));
    }
    if work.job() != work.root {
        rule.to.retain(|target| !hears_cause(ledger, work, target));
    }
    // Somebody who looks for the cause of an alarm by test runs must not page its targets with each of them.
    if remark == Remark::BesideDueTime
        && let Some(alarm) = ledger.alarms.of(work.job())
    {
        rule.to.retain(|target| !alarm.has_heard(event, target));
    }
    messages::send_notice(ledger, work.at, event, &rule, &work.report(ledger).with(remark));
}

fn rule_for_notice(ledger: &Ledger, work: &Work, job: JobId, event: Event) -> Option<Rule> {
    let rule = ledger.notifications().rule_for(job)?;
    // This failure stands alone, so it does not reach a higher `after_failures`. But whoever has started a repair wants to know.
    let is_too_few = event == Event::Failure && rule.after_failures != 1 && work.is_live();
    if rule.on.contains(&event) && !is_too_few { Some(rule) } else { None }
}

/// Whether a target gets the cause of this work from another job.
fn hears_cause(ledger: &Ledger, work: &Work, target: &str) -> bool {
    let Some(Blame { culprit, flow }) = work.blame else { return false };
    if culprit != work.job()
        && let Some(alarm) = ledger.alarms.of(culprit)
        && alarm.due == work.due()
        && alarm.heard.iter().any(|(event, name)| **name == *target && !is_slow(*event))
    {
        return true;
    }
    if work.job() == work.root {
        return false;
    }
    // A later step leaves it to the rule of its root, which may wait for `after_failures`.
    let event_of_root = match flow.concern() {
        Concern::Failure => Event::Failure,
        Concern::Missed => Event::Missed,
        // A root that gives way tells nothing until it hangs. That is too late for a step that is missed.
        Concern::GaveWay if work.verdict.concern() == Concern::GaveWay || !work.is_live() => Event::Missed,
        Concern::GaveWay | Concern::Success | Concern::Idle | Concern::Nothing => return has_heard_of_ancestor(ledger, work, target),
    };
    ledger.notifications().rule_for(work.root).is_some_and(|rule| rule.on.contains(&event_of_root) && names(&rule, target))
}

/// After a paused or replaced step, only the first one that did not run says so.
fn has_heard_of_ancestor(ledger: &Ledger, work: &Work, target: &str) -> bool {
    let ancestors = ledger.graph().with_ancestors(ledger.parents_of(work.job()));
    let mut alarms = ancestors.iter().filter_map(|job| ledger.alarms.of(*job));
    alarms.any(|alarm| alarm.due == work.due() && alarm.has_heard(Event::Missed, target))
}

/// Whether the job that tells the cause of this work also reminds a target of it.
fn is_reminded_of_cause(ledger: &Ledger, work: &Work, target: &str) -> bool {
    let others = work.blame.map(|blame| blame.culprit).into_iter().chain([work.root]).filter(|job| *job != work.job());
    let mut rules = others.filter_map(|job| ledger.notifications().rule_for(job));
    rules.any(|rule| rule.remind_after_ms.is_some() && names(&rule, target))
}

fn names(rule: &Rule, target: &str) -> bool {
    rule.to.iter().any(|name| **name == *target)
}

/// Sends each target one message about the failures of a backfill that has ended. That of the root goes first.
pub(crate) fn report_backfill(ledger: &mut Ledger, at: UnixMs, backfill: &Backfill) {
    let mut reports = ledger.backfill_failures.take(backfill.id);
    reports.sort_by_key(|report| report.run.job_id != backfill.job_id);
    let mut told = BTreeSet::new();
    for report in reports {
        let Some(mut rule) = ledger.notifications().rule_for(report.run.job_id) else { continue };
        // The report is about the first time. If that was missed, later ones may have failed.
        let is_missed = report.detail.verdict.concern() == Concern::Missed;
        let event = if is_missed && rule.on.contains(&Event::Missed) { Event::Missed } else { Event::Failure };
        if rule.on.contains(&event) {
            rule.to.retain(|target| told.insert(target.clone()));
            messages::send_notice(ledger, at, event, &rule, &report);
        }
    }
}

/// A job is being paused or deleted. Its later steps outside `folder` get no more runs, and their owners have not asked for that.
pub(crate) fn tell_cut_off(ledger: &mut Ledger, at: UnixMs, job: JobId, folder: Option<&str>) {
    if ledger.level() < level::OCCURRENCES || !ledger.graph().has_children(job) {
        return;
    }
    let Some(own) = ledger.packed_job(job).cloned() else { return };
    let folder = folder.unwrap_or(split(own.head().name).0);
    let is_foreign = |name: &str| split(name).0 != folder && (folder.is_empty() || !lies_in(name, folder));
    let verdict = Verdict::new(OccurrenceResult::Missed, Cause::Upstream);
    for step in ledger.later_steps(job) {
        if !ledger.packed_job(step).is_some_and(|step| is_foreign(step.head().name) && !ledger.is_paused(step, at)) {
            continue;
        }
        let work = Work::of(Arc::new(ledger.ids().skipped_row(step, at, Reason::Upstream, at)), verdict, at);
        // It stands for no due time. Only a later success ends it.
        ledger.health.fail(step, Undone { times: Times { count: 0, ..work.times() }, ..work.undone() });
        if let Some(rule) = ledger.notifications().rule_for(step) {
            open_alarm(ledger, at, Event::Missed, rule, &work.report(ledger).with(Remark::CutOff));
        }
    }
}
