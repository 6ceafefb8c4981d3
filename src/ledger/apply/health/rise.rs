//! Turns the troubles of level 6 into health and alarms, when the cluster reaches level 7. That sends no message, and ends no alarm.
//!
//! Level 6 knows that a job has failed three times, but not for which times. So this file guesses, and the leader then brings the truth
//! from the `history`. It runs once in the life of a cluster, and is replayed from old logs: never change its behaviour.

use std::sync::Arc;

use crate::groups::{Group, MemberId, Round};
use crate::occurrences::{Remark, Report};
use crate::state::{Ledger, blank};
use chrono_flow_model::{
    Backfill, Event, JobHealth, JobId, JobTrouble, Reason, Run, RunId, RunState, Times, Trigger, Undone, UnixMs, Verdict,
};

use super::watches::watch_folder;
use super::work::Work;

/// The watermark is at most about this far ahead of the clock.
const LOOKED_AHEAD_MS: i64 = 5_000;

pub(crate) fn take_over_level_6(ledger: &mut Ledger) {
    ledger.health.set_recalling(ledger.job_count() > 0);
    watch_folder(ledger, "");
    for (job, trouble) in ledger.alarms.troubles().clone() {
        take_over_trouble(ledger, job, &trouble);
    }
    take_over_retries(ledger);
    take_over_backfills(ledger);
    let flows: Vec<(RunId, Arc<Group>)> = ledger.open_flows().map(|(id, flow)| (id, flow.clone())).collect();
    for (id, flow) in flows {
        take_over_flow(ledger, id, &flow);
    }
}

fn take_over_trouble(ledger: &mut Ledger, job: JobId, trouble: &JobTrouble) {
    let now = ledger.watermark;
    let mut failed = None;
    if let Some(id) = trouble.run
        && trouble.failures > 0
    {
        let row = failed_row(ledger, job, id, id.instant());
        ledger.health.inherit(job, JobHealth::inherited(undone_for(&row, 1), trouble.failures));
        failed = Some(row);
    }

    // The time that was missed or slow is not known. The next success must end the trouble, so it is put before all work that is to come.
    let oldest_open = ledger.occurrences().oldest_open(job, ledger.graph().root_of(job)).unwrap_or(now);
    let recent = ledger.ids().skipped_row(job, oldest_open.min(now - LOOKED_AHEAD_MS), Reason::Missed, now);
    // The end of a run that hangs is no recovery, so its skips are put just after it.
    let hanging = ledger.overlap_skips.of(job).map(|skips| ledger.ids().skipped_row(job, skips.due + 1, Reason::Overlap, now));
    let missed = hanging.as_ref().unwrap_or(&recent);
    // A failure with a real time is better than a guess.
    if trouble.told.contains(&Event::Missed) && (hanging.is_some() || failed.is_none()) {
        ledger.health.fail(job, undone_for(missed, 0));
    }

    let targets = ledger.notifications().rule_for(job).map(|rule| rule.to).unwrap_or_default();
    for &event in &trouble.told {
        match (event, &failed) {
            // This stands for a problem that may be told again, so no target has heard it.
            (Event::Recovery, Some(run)) => inherit_alarm(ledger, Event::Failure, run, &[]),
            (Event::Recovery, None) => {}
            (Event::Failure, Some(run)) => inherit_alarm(ledger, event, run, &targets),
            (Event::Missed, _) => inherit_alarm(ledger, event, missed, &targets),
            _ => inherit_alarm(ledger, event, &recent, &targets),
        }
    }
}

/// A count of 0 stands for no due time.
fn undone_for(run: &Run, count: u64) -> Undone {
    Undone { times: Times { count, ..Times::one(run.scheduled_at) }, verdict: Verdict::of_run(run), run: run.id, is_partial: false }
}

/// An open retry that never starts must leave the failure before it.
fn take_over_retries(ledger: &mut Ledger) {
    for run in ledger.open.clone().values() {
        if let Some(before) = run.retry_of
            && run.trigger == Trigger::Retry
            && !ledger.is_part(run.id)
        {
            let row = ledger.run(before).unwrap_or_else(|| failed_row(ledger, run.job, before, run.scheduled_at));
            ledger.retries.set_row_before(run.id, Arc::new(row));
        }
    }
}

/// Level 6 has only counted the failures of a backfill. Its report must include them.
fn take_over_backfills(ledger: &mut Ledger) {
    let backfills: Vec<Backfill> = ledger.open_backfills().map(|open| open.progress.clone()).collect();
    for backfill in backfills.iter().filter(|backfill| backfill.failed > 0) {
        let stand_in = Report::of(failed_row(ledger, backfill.job_id, backfill.id, backfill.from));
        ledger.backfill_failures.inherit(backfill.id, stand_in, backfill.failed);
    }
}

/// The steps that have ended were told, and so was the root if one of them has failed. None of them is judged again.
fn take_over_flow(ledger: &mut Ledger, id: RunId, flow: &Group) {
    let mut round = Round { has_run: flow.ends().any(|end| end.verdict().result.has_run()), ..Round::default() };
    let mut first_failure = None;
    for (member, step) in flow.members.iter().zip(0..) {
        let Some(end) = member.end else { continue };
        if step > 0 {
            round.judged.insert(step);
        }
        if end.state.is_failure() {
            round.judged.insert(0);
            first_failure.get_or_insert(Verdict { step, ..member.verdict() });
        }
    }
    ledger.flows.put_round(id, Arc::new(round));

    // Level 6 has no trouble for a root whose targets have heard from its step.
    if let Some(verdict) = first_failure
        && let Ok(work) = Work::of_step(ledger, ledger.watermark, MemberId::of_step(id, 0), verdict, None)
        && work.backfill().is_none()
        && ledger.has_job(work.job())
    {
        ledger.health.fail(work.job(), work.undone());
    }
}

/// Stands in for a row that only the database has.
pub(super) fn failed_row(ledger: &Ledger, job: JobId, id: RunId, due: UnixMs) -> Run {
    Run { finished_at: Some(due), ..blank(id, job, ledger.packed_job(job), Trigger::Schedule, due, RunState::Failed) }
}

/// Opens an alarm without a message, so that its reminders go on.
pub(super) fn inherit_alarm(ledger: &mut Ledger, event: Event, run: &Run, heard_by: &[Box<str>]) {
    ledger.alarms.inherit(ledger.watermark, event, &Report::of(run.clone()).with(Remark::Inherited), heard_by);
}
