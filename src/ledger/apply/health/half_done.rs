//! Tells the targets of a root that a pause has stopped its flow half way (PROTOCOL I10).
//!
//! A pause is a request, so most flows that it stops send no message. But the author of a step with `flow_failure` wants all of the work
//! or none, and a pause does not start that step. A clean-up runs also after a pause, and may take the first half back.

use std::sync::Arc;

use crate::groups::Group;
use crate::kind::RunOrigin;
use crate::occurrences::Remark;
use crate::state::Ledger;
use chrono_flow_model::{Cause, Concern, Event, OccurrenceResult, Stage, Verdict, level};

use super::alarms::{tell_problem, tell_without_alarm};
use super::due_times::note_due_time;
use super::work::Work;

/// `work` is that of the root, and is judged already. `steps` are the verdicts on all steps of its flow.
pub(super) fn tell_if_half_done(ledger: &mut Ledger, flow: &Group, steps: &[Verdict], work: &Work) {
    let is_stopped_by_pause = work.verdict.result == OccurrenceResult::Incomplete && work.verdict.cause == Some(Cause::Paused);
    if ledger.level() < level::ROLL_BACKS || !is_stopped_by_pause || work.key.is_some() || !ledger.has_job(work.job()) {
        return;
    }
    // After a cancellation beside the pause, the roll-back has run. If only a final step was paused, the work is whole.
    let ordinary = &steps[..flow.before(Stage::AfterFailure).len()];
    let has_roll_back = flow.members.iter().any(|step| step.stage() == Stage::AfterFailure);
    let has_lost_work = flow.members.iter().any(|step| step.is_rolled_back());
    if !(has_roll_back || has_lost_work) || !Verdict::is_broken_off(ordinary) || Verdict::calls_for_roll_back(ordinary) {
        return;
    }

    let mut work = work.clone();
    let run = Arc::make_mut(&mut work.run);
    let cause = run.error.take().unwrap_or_else(|| "a pause has skipped some of its parts".to_owned());
    let effect = if has_lost_work { "its clean-up has taken back the work that was done" } else { "a pause starts no roll-back" };
    run.error = Some(format!("{cause}. So the flow is half done: {effect}"));

    let is_beside_due_time = work.origin == RunOrigin::Manual
        && work.step.is_some_and(|step| ledger.occurrences().is_beside_due_time(work.job(), step.group.flow, work.at));
    if is_beside_due_time {
        return tell_without_alarm(ledger, &work, Event::Missed, Remark::BesideDueTime);
    }
    if let Some(backfill) = work.backfill().filter(|id| ledger.open_backfill(*id).is_some()) {
        if ledger.has_targets() {
            ledger.backfill_failures.note(backfill, work.report(ledger));
        }
    } else if work.is_overtaken || ledger.health.is_overtaken(work.job(), work.due()) {
        tell_without_alarm(ledger, &work, Event::Missed, Remark::Overtaken);
    } else {
        ledger.health.fail(work.job(), work.undone());
        tell_problem(ledger, &work, Event::Missed);
    }
    if work.origin.is_for_due_time() {
        note_due_time(ledger, &work, Concern::Missed);
    }
}
