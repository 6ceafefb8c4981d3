//! The messages that only the time causes. `apply` reads no clock, so the leader watches it, and names the runs and jobs in a command.
//!
//! The state may have changed since the leader looked, so each function checks again.

use std::sync::Arc;

use crate::apply::messages;
use crate::groups::MemberId;
use crate::state::Ledger;
use chrono_flow_model::{Event, JobId, RunId, RunState, UnixMs, Verdict, level};

use super::alarms::open_alarm;
use super::below_7::tell_slow_below_7;
use super::digests::tell_digest;
use super::work::Work;

/// Reports that the open run or flow with this id is late, or takes too long. Only its worker knows `started_at`.
pub(crate) fn tell_slow(ledger: &mut Ledger, at: UnixMs, id: RunId, event: Event, started_at: Option<UnixMs>) {
    let Some(mut run) = ledger.notifications().watched_run(id) else { return };
    if started_at.is_some() {
        run.started_at = started_at;
        run.state = RunState::Running;
    }
    let Some(rule) = ledger.notifications().rule_for_open(run.job_id) else { return };
    if ledger.level() < level::OCCURRENCES {
        return tell_slow_below_7(ledger, at, Arc::new(run), event, &rule);
    }
    let mut work = Work::of(Arc::new(run), Verdict::OPEN, at);
    // A flow is slow as a whole, so the message is about its root.
    if ledger.group(id).is_some() {
        work.step = Some(MemberId::of_step(id, 0));
    }
    open_alarm(ledger, at, event, rule, &work.report(ledger));
}

/// Reports that a step is overdue before its turn has come: the mail is to be done by 06:00, and the load before it is still running.
pub(crate) fn tell_pending_step(ledger: &mut Ledger, at: UnixMs, step: MemberId) {
    let Ok(mut work) = Work::of_step(ledger, at, step, Verdict::OPEN, None) else { return };
    if work.run.state.is_final() {
        return;
    }
    let Some(rule) = ledger.notifications().rule_for(work.job()) else { return };
    Arc::make_mut(&mut work.run).error = Some("it waits for the steps before it".into());
    open_alarm(ledger, at, Event::Overdue, rule, &work.report(ledger));
}

/// Sends the messages of a job whose time has come. `Notifications::reminders` finds such jobs.
pub(crate) fn tell_due_messages(ledger: &mut Ledger, at: UnixMs, job: JobId) {
    tell_digest(ledger, at, job);
    tell_left_out_step(ledger, at, job);
    remind(ledger, at, job);
}

/// Reports that a step is overdue after its flow has ended without it.
fn tell_left_out_step(ledger: &mut Ledger, at: UnixMs, job: JobId) {
    let Some(report) = ledger.left_out_steps.take_overdue(job, at) else { return };
    if let Some(rule) = ledger.notifications().rule_for(job) {
        open_alarm(ledger, at, Event::Overdue, rule, &report);
    }
}

/// Repeats an alarm whose last message is older than `remind_after_s`.
fn remind(ledger: &mut Ledger, at: UnixMs, job: JobId) {
    let Some(mut rule) = ledger.notifications().reminding_rule(job, at) else { return };
    if let Some((event, report)) = ledger.alarms.remind(job, at, &mut rule) {
        messages::send_report(ledger, at, event, &rule, &report, ledger.health.failures(job));
    }
}
