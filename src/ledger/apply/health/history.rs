//! Takes what the leader has read in the history: after the rise to level 7, and when this ledger replaces a lost one (PROTOCOL A5, K2).
//!
//! Old troubles send no message, because their targets have heard them. Only the work that a lost ledger had open is news.

use std::sync::Arc;

use crate::apply::turn::Turn;
use crate::command::LostWork;
use crate::kind::RunOrigin;
use crate::state::Ledger;
use chrono_flow_model::{Event, JobHealth, JobId, Reason, UnixMs};

use super::due_times::inherit_due_times;
use super::judge::judge;
use super::stand_ins::{failed_row, inherit_alarm};
use super::work::{Blame, Work};

/// Takes the troubles that jobs had before this ledger judged.
pub(crate) fn recall_troubles(ledger: &mut Ledger, jobs: Vec<(JobId, JobHealth)>, is_last: bool) {
    if !ledger.health.is_recalling() {
        return;
    }
    for (job, health) in jobs {
        if !ledger.has_job(job) {
            continue;
        }
        let is_new = ledger.health.inherit(job, health.clone());
        inherit_due_times(ledger, job);
        // After a rise, the alarms of level 6 are still there.
        if is_new && ledger.health.is_replacing_ledger() {
            guess_alarm(ledger, job, &health);
        }
    }
    ledger.health.set_recalling(!is_last);
}

/// Opens the alarm that the lost ledger has probably had. So the recovery is sent, and so is the next failure.
fn guess_alarm(ledger: &mut Ledger, job: JobId, health: &JobHealth) {
    let Some(rule) = ledger.notifications().rule_for(job) else { return };
    let failures = health.failures();
    if let Some(failure) = health.newest_failure() {
        // With the rule of a folder, the targets of a root have heard of a later step from that step.
        let was_told_by_this_job = failure.verdict.step == 0 || rule.folder.is_none();
        if was_told_by_this_job && rule.on.contains(&Event::Failure) && failures >= rule.after_failures {
            ledger.alarms.tell_again(job);
            inherit_alarm(ledger, Event::Failure, &failed_row(ledger, job, failure.run, failure.times.last), &[]);
        }
    }
    // The targets of a step may have heard only of its root.
    if let Some(due) = health.missed()
        && failures == 0
        && !ledger.graph().is_step(job)
        && rule.on.contains(&Event::Missed)
    {
        ledger.alarms.tell_again(job);
        inherit_alarm(ledger, Event::Missed, &ledger.ids().skipped_row(job, due, Reason::Missed, due), &[]);
    }
}

/// Judges the occurrences that were open in the lost ledger, and whose ends no ledger will see.
pub(crate) fn judge_lost_work(ledger: &mut Ledger, turn: &mut Turn, at: UnixMs, lost: Vec<LostWork>, is_last: bool) {
    if !ledger.health.is_replacing_ledger() {
        return;
    }
    for LostWork { run, verdict, is_manual, is_partial, is_overtaken } in lost {
        let job = run.job_id;
        let due = run.scheduled_at;
        let root = ledger.graph().root_of(job);
        // A worker has brought it, or a repair has begun since the leader read the history.
        if ledger.occurrences().is_open_at(job, due) || ledger.repairs.verdict((root, due), None).is_some() {
            continue;
        }
        let mut work = Work { root, is_partial, is_overtaken, ..Work::of(Arc::new(run), verdict, at) };
        if is_manual {
            work.origin = RunOrigin::Manual;
        }
        if job != root {
            // A step without a row has the id of its root's run.
            work.source = None;
            if !is_manual {
                work.blame = Some(Blame { culprit: root, flow: verdict });
            }
        }
        judge(ledger, turn, &work);
    }
    if is_last {
        ledger.health.set_replacing_since(None);
        ledger.lost_timers.retain_adopted(&ledger.adopted);
    }
}

/// Takes the newest time of a job that is done in the history. `fail` has asked for it.
pub(crate) fn note_newest_done(ledger: &mut Ledger, turn: &mut Turn, job: JobId, done: Option<UnixMs>) {
    ledger.health.settle(job, done);
    turn.ahead.push((job, ledger.graph().root_of(job)));
}
