//! Sends messages about jobs.
//!
//! Two kinds of targets keep a state. PagerDuty has an incident for each job, so each of its messages is about one job. Healthchecks has
//! one check for all its jobs, so its messages have the same subject, and arrive in order.

use std::sync::Arc;

use uuid::Uuid;

use crate::messages::{News, Sender};
use crate::occurrences::Report;
use crate::state::Ledger;
use chrono_flow_model::{Event, Rule, Run, TargetKind, UnixMs};

/// Healthchecks only logs a notice, and takes five pings a minute. So it gets none while this many messages wait.
const PINGS_MAX: u32 = 3;

/// Sends a problem or a recovery to all targets of a rule. `failures` is the number of failures in a row.
pub(crate) fn send_report(ledger: &mut Ledger, at: UnixMs, event: Event, rule: &Rule, report: &Report, failures: u32) {
    for target in &rule.to {
        if let Some(number) = send(ledger, target, rule.folder.as_deref(), News { at, event, run: report.run.clone(), failures }) {
            ledger.outbox.attach(number, report);
        }
    }
}

/// Sends a message that opens no alarm. It stands alone, so that a target with a state can tell it from one that does.
pub(crate) fn send_notice(ledger: &mut Ledger, at: UnixMs, event: Event, rule: &Rule, report: &Report) {
    for target in &rule.to {
        if ledger.outbox.waiting_for(target) >= PINGS_MAX && ledger.notifications().is_monitor(target, TargetKind::Healthchecks) {
            continue;
        }
        let number = ledger.outbox.post(sender(ledger), target, None, News { at, event, run: report.run.clone(), failures: 1 });
        ledger.outbox.attach(number, report);
    }
}

/// Returns the number of the message that has taken the run. `folder` is that of the rule.
pub(crate) fn send(ledger: &mut Ledger, target: &str, folder: Option<&str>, news: News) -> Option<u64> {
    let sender = sender(ledger);
    if ledger.notifications().is_monitor(target, TargetKind::Pagerduty) {
        return Some(ledger.outbox.page(sender, target, news));
    }
    if !ledger.notifications().is_monitor(target, TargetKind::Healthchecks) {
        return Some(ledger.outbox.post(sender, target, folder, news));
    }
    // A recovery needs no message of its own, because it is a success.
    if news.event == Event::Recovery { None } else { Some(ledger.outbox.fail_check(sender, target, news)) }
}

/// Reports a success to Healthchecks.
pub(crate) fn pass_check(ledger: &mut Ledger, target: &str, at: UnixMs, run: Arc<Run>) {
    ledger.outbox.pass_check(sender(ledger), target, at, run);
}

pub(super) fn sender(ledger: &Ledger) -> Sender {
    Sender { cluster: ledger.cluster.map_or(Uuid::nil(), |cluster| cluster.0), ledger_number: ledger.number, level: ledger.level() }
}
