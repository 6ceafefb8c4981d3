//! The rules for messages below level 7. They follow single runs, and know nothing of occurrences.
//!
//! **Never change their behaviour.** Members of release 3 apply the same entries, and a log of that level is replayed at each start.
//! `dev/histories` fails if it changes, also through a function that this file calls. A new rule belongs in the other files of this folder.
//! Only `ends` and `clock` call this one, and only below level 7.
//!
//! Each job has a `JobTrouble`, which turns the end of a run into events. The root of a flow also reports for its later steps: their
//! failure at once, and its success only when the flow has succeeded. `JobTrouble::run` is then the id of that flow.

use std::sync::Arc;

use crate::apply::messages;
use crate::groups::Group;
use crate::messages::News;
use crate::state::Ledger;
use chrono_flow_model::notifications::rules::Overlaps;
use chrono_flow_model::runs::ending;
use chrono_flow_model::{Event, JobId, JobTrouble, Reason, Rule, Run, RunId, RunState, UnixMs, level};

/// Handles the end of a run that is not retried.
pub(super) fn tell_end_below_7(ledger: &mut Ledger, run: &Arc<Run>) {
    if ledger.level() < level::MESSAGES || !ledger.speaks_for_job(run) {
        return;
    }
    let at = run.finished_at.unwrap_or(run.scheduled_at);
    let open_flow = ledger.flows.open_flow_of(run.id);
    if run.state != RunState::Succeeded {
        tell_result(ledger, at, run);
    } else {
        let is_root_of_open_flow = open_flow.as_ref().is_some_and(|(_, step, _)| *step == 0);
        if !is_root_of_open_flow && !has_failed_flow(ledger, run.job_id) {
            tell_result(ledger, at, run);
            pass_checks(ledger, at, run);
        }
    }
    if let Some((id, _, flow)) = open_flow {
        tell_failure_of_step(ledger, at, id, &flow, run);
        if flow.has_all_ended() {
            tell_end_of_flow(ledger, at, &flow);
        }
    }
}

/// Handles an open run that is late, or takes too long.
pub(super) fn tell_slow_below_7(ledger: &mut Ledger, at: UnixMs, run: Arc<Run>, event: Event, rule: &Rule) {
    let mut trouble = trouble_of(ledger, run.job_id);
    let events = trouble.begin(event, rule);
    tell_events(ledger, at, &events, rule, &run, trouble.failures);
    ledger.alarms.set_trouble(run.job_id, trouble);
}

/// Gives the end of a run to the trouble of its own job.
fn tell_result(ledger: &mut Ledger, at: UnixMs, run: &Arc<Run>) {
    let job = run.job_id;
    let is_skipped_for_hung_run = Overlaps::concerns(run) && count_skip_below_7(ledger, run, at);
    // The end of the run that hung is no recovery. Otherwise a job that always hangs would be reported each time.
    let mut has_hung = false;
    if run.state != RunState::Skipped
        && let Some(skips) = ledger.overlap_skips.end(job)
    {
        has_hung = skips.due == run.scheduled_at && skips.is_hung(at);
    }
    if !is_skipped_for_hung_run && !JobTrouble::may_concern(run, ledger.alarms.trouble(job).is_some()) {
        return;
    }

    let Some(rule) = ledger.notifications().rule_for(job) else { return ledger.alarms.end(job) };
    let mut trouble = trouble_of(ledger, job);
    let failures_before = trouble.failures;
    // Only this copy has the place in the flow, because a snapshot would drop it from a message.
    let events = trouble.ended_after(&ledger.with_parameters(Run::clone(run)), &rule, has_hung);
    // A recovery names the failures that it ends.
    tell_events(ledger, at, &events, &rule, run, failures_before.max(trouble.failures));
    ledger.alarms.set_trouble(job, trouble);
}

/// Counts a run that was skipped because of an open one. Returns whether that one hangs.
fn count_skip_below_7(ledger: &mut Ledger, skipped: &Run, at: UnixMs) -> bool {
    let job = skipped.job_id;
    let open_flows = ledger.flows_of(job).map(|(_, flow)| flow.scheduled_at);
    let open_runs = ledger.open_runs_of(job).filter(|open| !ledger.stands_by(open)).map(|open| open.scheduled_at);
    let Some(open_due) = open_flows.chain(open_runs).next() else { return false };
    // A rule with `long_running` says itself how long a run may take.
    let asks_for_it = |rule: Rule| rule.on.contains(&Event::Missed) && !rule.on.contains(&Event::LongRunning);
    if ledger.level() < level::HUNG_RUNS || !ledger.notifications().rule_for(job).is_some_and(asks_for_it) {
        return false;
    }
    // The count is for one open run.
    if ledger.overlap_skips.of(job).is_some_and(|skips| skips.due != open_due) {
        ledger.overlap_skips.end(job);
    }
    ledger.overlap_skips.add(job, open_due, skipped.skipped_count.unwrap_or(1));
    ledger.overlap_skips.of(job).is_some_and(|skips| skips.is_hung(at))
}

/// Whether the last failure of a root was that of a later step. A success of the root alone does not end it.
fn has_failed_flow(ledger: &Ledger, job: JobId) -> bool {
    let Some(&JobTrouble { failures: 1.., run: Some(failed), .. }) = ledger.alarms.trouble(job) else { return false };
    let is_root = ledger.graph().has_children(job) && ledger.parents_of(job).next().is_none();
    is_root && ledger.group(failed).is_some()
}

/// Reports the first step of a flow that has failed or was missed, as a failure of its root.
fn tell_failure_of_step(ledger: &mut Ledger, at: UnixMs, id: RunId, flow: &Group, step: &Run) {
    let is_intended = matches!(step.reason, Some(Reason::Upstream | Reason::Paused | Reason::Superseded));
    let is_problem = step.state.is_failure() || (step.state == RunState::Skipped && !is_intended);
    if !is_problem {
        return;
    }
    let Some(mut rule) = ledger.notifications().rule_for(flow.job()) else { return };
    let Some(root) = ledger.notifications().root_row(flow, RunState::Failed, Some(at)) else { return };

    // The targets of the step have just heard it from the step.
    if let Some(own) = ledger.notifications().rule_for(step.job_id) {
        let is_told = if step.state.is_failure() {
            own.on.contains(&Event::Failure)
        } else {
            ending::is_missed(step) && own.on.contains(&Event::Missed)
        };
        if is_told {
            rule.to.retain(|target| !own.to.contains(target));
        }
    }
    let mut trouble = trouble_of(ledger, root.job_id);
    let is_flow_told = trouble.run == Some(id);
    if rule.to.is_empty() || is_flow_told {
        return;
    }

    let reason = step.reason.map(|reason| format!(" ({})", reason.name())).unwrap_or_default();
    let cause = format!("later in its flow, {} {}{reason}", ledger.name_for(root.job_id, &step.job_name), step.state.in_the_past());
    let root = Arc::new(Run { error: Some(cause), ..root });
    let events = trouble.ended(&root, &rule);
    tell_events(ledger, at, &events, &rule, &root, trouble.failures);
    trouble.run = Some(id);
    ledger.alarms.set_trouble(root.job_id, trouble);
}

/// Reports the success of a root, which has waited for the end of its flow.
fn tell_end_of_flow(ledger: &mut Ledger, at: UnixMs, flow: &Group) {
    let Some(root) = ledger.notifications().root_row(flow, RunState::Succeeded, Some(at)).map(Arc::new) else { return };
    match flow.state() {
        RunState::Succeeded => {
            tell_result(ledger, at, &root);
            pass_checks(ledger, at, &root);
        }
        // If the root has not reported the failure of this flow, its own success still ends its own problems.
        RunState::Failed if !has_failed_flow(ledger, root.job_id) => tell_result(ledger, at, &root),
        _ => {}
    }
}

fn trouble_of(ledger: &Ledger, job: JobId) -> JobTrouble {
    ledger.alarms.trouble(job).cloned().unwrap_or_default()
}

fn tell_events(ledger: &mut Ledger, at: UnixMs, events: &[Event], rule: &Rule, run: &Arc<Run>, failures: u32) {
    for &event in events {
        for target in &rule.to {
            messages::send(ledger, target, rule.folder.as_deref(), News { at, event, run: run.clone(), failures });
        }
    }
}

fn pass_checks(ledger: &mut Ledger, at: UnixMs, run: &Arc<Run>) {
    for target in ledger.notifications().checks_of(run.job_id) {
        if ledger.notifications().may_ping(run.id, &target) {
            messages::pass_check(ledger, &target, at, run.clone());
        }
    }
}
