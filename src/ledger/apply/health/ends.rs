//! Queues the ends of runs, and finds the occurrences that each of them decides (PROTOCOL K1, K3).

use std::sync::Arc;

use crate::apply::run_end::{RunEnd, Sequel};
use crate::apply::turn::{Ended, Turn};
use crate::groups::MemberId;
use crate::kind::RunOrigin;
use crate::state::{Ledger, blank};
use chrono_flow_model::{Cause, OccurrenceResult, Reason, Run, RunId, RunState, Trigger, UnixMs, Verdict, level};

use super::below_7::tell_end_below_7;
use super::judge::judge;
use super::steps::{repair_ended, step_corrected, step_ended};
use super::work::{Blame, Work};

/// Takes the end of an open run.
pub(crate) fn run_ended(ledger: &mut Ledger, turn: &mut Turn, end: &RunEnd) {
    if ledger.level() < level::OCCURRENCES {
        match end.sequel {
            Sequel::Result => tell_end_below_7(ledger, &end.row),
            Sequel::TakenBack | Sequel::Spared | Sequel::Retry(_) => {}
        }
        return;
    }
    match end.sequel {
        // The work has no result yet.
        Sequel::Retry(_) => {}
        // A part counts only through the run of its fan-out.
        Sequel::Result | Sequel::TakenBack | Sequel::Spared if ledger.is_part(end.run.id) => {}
        Sequel::Result | Sequel::TakenBack | Sequel::Spared => {
            let row = end.counted_row(ledger);
            turn.ended.push(Ended { source: end.run.id, row, at: end.outcome.finished_at, is_by_hand: end.run.is_by_hand });
        }
    }
}

/// Takes the end of fires that never had an open run.
pub(crate) fn fire_skipped(ledger: &mut Ledger, turn: &mut Turn, row: Arc<Run>, at: UnixMs) {
    if ledger.level() < level::OCCURRENCES {
        return tell_end_below_7(ledger, &row);
    }
    turn.ended.push(Ended { source: row.id, is_by_hand: row.trigger == Trigger::Manual, row, at });
}

/// Takes a fire that a calendar has closed, or that was merged into another one. That is no work of its own.
pub(crate) fn fire_dropped(ledger: &mut Ledger, row: &Arc<Run>) {
    if ledger.level() < level::OCCURRENCES {
        tell_end_below_7(ledger, row);
    }
}

/// Takes a row that was written again. From level 7 on, `late_success` has judged it.
pub(crate) fn row_corrected(ledger: &mut Ledger, row: &Arc<Run>) {
    let was_reported = ledger.alarms.trouble(row.job_id).is_some_and(|trouble| trouble.run == Some(row.id));
    if ledger.level() < level::OCCURRENCES && row.state == RunState::Succeeded && was_reported {
        tell_end_below_7(ledger, row);
    }
}

/// Judges the queued ends.
pub(crate) fn judge_ends(ledger: &mut Ledger, turn: &mut Turn) {
    // All of them have left the open runs, so only this order shows which is older.
    turn.ended.sort_by_key(|ended| ended.row.scheduled_at);
    // A failure can skip a thousand steps at once. They share one look at their flow.
    let mut last_view = None;
    for ended in std::mem::take(&mut turn.ended) {
        match ledger.membership(ended.source) {
            None => judge_lone(ledger, turn, ended),
            Some(membership) => {
                let step = MemberId::of_step(membership.id, membership.step);
                let judged = step_ended(ledger, turn, ended.at, step, ended.row, &mut last_view);
                ledger.note_broken(ended.at, judged);
            }
        }
    }
}

/// Forgets the newest successes that no older work can overtake any more. All ends of the command must be judged.
pub(crate) fn forget_successes(ledger: &mut Ledger, turn: &mut Turn) {
    for (job, root) in std::mem::take(&mut turn.ahead) {
        let oldest_open = ledger.occurrences().oldest_open(job, root);
        ledger.health.forget_success(job, oldest_open);
    }
}

/// A lost run has turned out to be a success (PROTOCOL F3). That changes its occurrence, unless a later try has replaced it.
pub(crate) fn late_success(ledger: &mut Ledger, turn: &mut Turn, at: UnixMs, row: Arc<Run>, member: Option<MemberId>) {
    if let Some(step) = member.filter(|member| !member.is_part()) {
        let judged = step_corrected(ledger, turn, at, step, row);
        return ledger.note_broken(at, judged);
    }
    // The loss is still the result of its occurrence if health, the digest or `needs` still name this run.
    let is_blamed = ledger.health.of(row.job_id).is_some_and(|health| health.blames(row.id));
    let is_this_loss = |(run, verdict): (RunId, Verdict)| run == row.id && verdict.cause == Some(Cause::Lost) && verdict.step == 0;
    if is_blamed || undone_key(ledger, &row).is_some() || ledger.needed.verdicts(row.job_id).any(is_this_loss) {
        let is_by_hand = !ledger.is_of_schedule(&row) && !row.is_backfill();
        judge_lone(ledger, turn, Ended { source: row.id, is_by_hand, row, at });
    }
}

/// The key of the timer that counts as not done because of this run.
fn undone_key(ledger: &Ledger, row: &Run) -> Option<Arc<str>> {
    ledger.digests.of(row.job_id)?.key_of(row)
}

/// Judges a run without a flow.
fn judge_lone(ledger: &mut Ledger, turn: &mut Turn, ended: Ended) {
    let Ended { row, source, at, is_by_hand } = ended;
    let job = row.job_id;
    let due = row.scheduled_at;
    let verdict = if row.is_part() { Verdict::of_stray_part(&row) } else { Verdict::of_run(&row) };
    if verdict.cause == Some(Cause::Restored) && is_harmless_gap(ledger, &row, at) {
        return;
    }

    // The backfill of a lost ledger has no id, so that of the run stands in for it.
    let backfill = if row.trigger == Trigger::Backfill { ledger.backfill_of(source).or(Some(source)) } else { ledger.backfill_of(source) };
    let key = ledger.key_of(source).map(Arc::from).or_else(|| undone_key(ledger, &row));
    let origin = match (&key, backfill) {
        (Some(_), _) => RunOrigin::Timer,
        (None, Some(backfill)) => RunOrigin::Backfill(backfill),
        // A worker has brought the run of a timer without its key. The history has that, and the digest is counted from there.
        (None, None) if ledger.earlier_ledger().has_lost_timer(job, due) && !ledger.is_of_schedule(&row) => return,
        (None, None) if is_by_hand => RunOrigin::Manual,
        (None, None) => RunOrigin::Fire,
    };

    let is_on_request = is_by_hand && backfill.is_none();
    // The repair of a lost ledger was for a whole flow, or may have been.
    let was_repair = matches!(row.trigger, Trigger::Resume | Trigger::Repeat);
    let is_partial = is_on_request && !was_repair && (ledger.graph().has_children(job) || ledger.graph().is_step(job));
    // A root without its flow was either skipped, or has succeeded so late that nothing is known of its steps (PROTOCOL F3).
    let lacks_flow = !is_on_request && ledger.graph().had_steps_at(job, due);
    let counted = if lacks_flow && verdict == Verdict::DONE { Verdict::NO_RECORD } else { verdict };
    let work = Work { source: Some(source), key, origin, is_partial, ..Work::of(row, counted, at) };
    judge(ledger, turn, &work);

    if backfill.is_some() {
        let result = if verdict.result.has_run() { Some(verdict) } else { None };
        repair_ended(ledger, turn, (job, due), None, result);
    } else if lacks_flow && !verdict.result.has_run() {
        judge_steps_of_skipped(ledger, turn, &work);
    }
}

/// Whether a fire with an unknown fate, after a restore, is no trouble.
fn is_harmless_gap(ledger: &Ledger, row: &Run, at: UnixMs) -> bool {
    // Nothing would have run in a pause, and no success could end the alarm.
    if ledger.packed_job(row.job_id).is_some_and(|job| ledger.is_paused(job, at)) {
        return true;
    }
    // A worker has brought the run of this very fire.
    let is_one_fire = row.skipped_count.is_none();
    is_one_fire
        && (ledger.occurrences().is_open_at(row.job_id, row.scheduled_at) || ledger.health.is_newest_done(row.job_id, row.scheduled_at))
}

/// A skipped root starts no flow, but each of its steps has an occurrence.
fn judge_steps_of_skipped(ledger: &mut Ledger, turn: &mut Turn, root: &Work) {
    let (unstarted, reason, error) = if root.verdict.result == OccurrenceResult::Unknown {
        (root.verdict, Reason::Unknown, None)
    } else {
        (Verdict::new(OccurrenceResult::Missed, Cause::Upstream), Reason::Upstream, Some("the root of its flow was skipped"))
    };
    let steps = ledger.graph().steps_at(root.job(), root.due());
    let tries = steps.iter().map(|step| (if step.after.is_empty() { root.verdict } else { unstarted }, &step.after[..]));
    for (step, verdict) in steps.iter().zip(Verdict::of_steps(tries)).skip(1) {
        let Some(job) = step.job_id else { continue };
        let run = Run {
            reason: Some(reason),
            error: error.map(String::from),
            finished_at: Some(root.at),
            skipped_from: root.run.skipped_from,
            skipped_count: root.run.skipped_count,
            ..blank(root.run.id, job, ledger.packed_job(job), Trigger::After, root.due(), RunState::Skipped)
        };
        let blame = Some(Blame { culprit: root.job(), flow: root.verdict });
        judge(ledger, turn, &Work { source: None, root: root.job(), blame, ..Work::of(Arc::new(run), verdict, root.at) });
    }
}
