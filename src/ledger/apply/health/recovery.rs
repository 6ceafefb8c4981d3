//! Ends the alarm of a job after a success, and tells its targets (PROTOCOL K3). The recovery comes when its last problem is over.

use crate::apply::messages;
use crate::occurrences::{Alarm, Remark, is_slow};
use crate::state::Ledger;
use chrono_flow_model::{Event, JobHealth, Run, Trigger, Verdict};

use super::alarms::open_alarm;
use super::work::Work;

/// Handles a success of a job that has no undone work since. `ended_trouble` is the trouble that it has ended, with so many `failures`.
pub(super) fn tell_success(ledger: &mut Ledger, work: &Work, ended_trouble: Option<&JobHealth>, failures: u32) {
    let has_alarm = ledger.alarms.trouble(work.job()).is_some();
    // The leader finds slow runs while they are open. These can be over before it looks.
    let may_be_slow = work.run.trigger == Trigger::CatchUp || work.step.is_some();
    if has_alarm || may_be_slow {
        recover(ledger, work, ended_trouble, failures);
    }
    // A check shows the present, so the success of an old time turns it green only if it has ended the trouble.
    let is_newest = work.backfill().is_none() && !work.is_overtaken;
    if (is_newest && !work.is_partial && work.verdict.is_success()) || ended_trouble.is_some() {
        ping_checks(ledger, work);
    }
}

fn recover(ledger: &mut Ledger, work: &Work, ended_trouble: Option<&JobHealth>, failures: u32) {
    let job = work.job();
    let Some(mut rule) = ledger.notifications().rule_for(job) else { return ledger.alarms.end(job) };
    let report = work.report(ledger);
    let alarm = ledger.alarms.of(job).cloned();
    let told = ledger.alarms.told(job).to_vec();

    let mut slow_now = Vec::new();
    if work.is_live() && work.verdict != Verdict::NOT_NEEDED {
        slow_now.extend(rule.out_of_time(&report.detail.complete(Run::clone(&work.run)), work.at));
    }
    let stays_slow = alarm.as_ref().is_some_and(|alarm| leaves_slow(ledger, work, alarm));
    let is_overdue = alarm.as_ref().is_some_and(|alarm| alarm.deadline.is_some());
    // `Recovery` stands for a problem that may be told again.
    let stays = |event: &Event| {
        slow_now.contains(event) || (stays_slow && is_slow(*event)) || (is_overdue && matches!(event, Event::Overdue | Event::Recovery))
    };
    if !slow_now.is_empty() || told.iter().any(stays) {
        ledger.alarms.retain(job, stays);
        for event in &slow_now {
            open_alarm(ledger, work.at, *event, rule.clone(), &report);
        }
        return;
    }

    ledger.alarms.end(job);
    if told.is_empty() || !rule.on.contains(&Event::Recovery) {
        return;
    }
    // The other targets of a step have heard the cause, and get the recovery of that.
    if told == [Event::Missed]
        && let Some(alarm) = alarm
    {
        rule.to.retain(|target| alarm.has_heard(Event::Missed, target));
    }
    let left = ended_trouble.into_iter().flat_map(JobHealth::left).collect();
    messages::send_report(ledger, work.at, Event::Recovery, &rule, &report.with(Remark::Left(left)), failures);
}

/// Whether work that is in time says nothing about the slow work of an alarm.
fn leaves_slow(ledger: &Ledger, work: &Work, alarm: &Alarm) -> bool {
    let Some((_, slow)) = &alarm.slow else { return false };
    // The root alone is quick, but its flow was slow.
    if work.is_partial && slow.detail.flow.is_some() {
        return true;
    }
    let slow_due = slow.run.scheduled_at;
    let is_still_running = slow_due < work.due() && ledger.occurrences().is_open_at(work.job(), slow_due);
    slow_due > work.due() || is_still_running
}

/// Reports a success to Healthchecks, whatever the events of the rule are. A step leaves the checks of its root to that.
pub(super) fn ping_checks(ledger: &mut Ledger, work: &Work) {
    for target in ledger.notifications().checks_of(work.job()) {
        if work.job() != work.root {
            let is_of_root = ledger.notifications().rule_for(work.root).is_some_and(|rule| rule.to.contains(&target));
            if is_of_root || work.source.is_some_and(|run| !ledger.notifications().may_ping(run, &target)) {
                continue;
            }
        }
        messages::pass_check(ledger, &target, work.at, work.run.clone());
    }
}
