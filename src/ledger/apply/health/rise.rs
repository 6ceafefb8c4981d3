//! Turns the state of level 6 into health and alarms, when the cluster reaches level 7. That sends no message, and ends no alarm.
//!
//! Level 6 knows that a job has failed three times, but not for which times. So this file guesses, and the leader then brings the truth
//! from the `history`. A guess only has to keep the alarm open until the next real success.
//!
//! Old logs replay this, so its results must stay. `dev/histories` raises the level in its histories, and fails if they change, also
//! through a function that this file calls. A new field of health needs nothing here: it begins with its default.

use std::sync::Arc;

use crate::groups::{Group, MemberId, Round};
use crate::occurrences::Report;
use crate::state::Ledger;
use chrono_flow_model::{Backfill, Event, JobHealth, JobId, JobTrouble, Reason, Run, RunId, Times, Trigger, Undone, UnixMs, Verdict};

use super::stand_ins::{failed_row, inherit_alarm};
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

/// The runs that stand in for the problems of one job.
struct Guesses {
    /// Its last failure, if it is failing. Level 6 has the id of that run, and the id has the due time.
    failed: Option<Run>,
    /// A skip just after the due time of the run that hangs, if one does. So the end of that run is no recovery, but the next one is.
    behind_hung_run: Option<Run>,
    /// A skip before all open and future work, for a problem whose time is not known. So the next success ends it.
    recent: Run,
}

fn take_over_trouble(ledger: &mut Ledger, job: JobId, trouble: &JobTrouble) {
    let guesses = guess_runs(ledger, job, trouble);
    take_over_health(ledger, job, trouble, &guesses);
    take_over_alarm(ledger, job, trouble, &guesses);
}

fn guess_runs(ledger: &Ledger, job: JobId, trouble: &JobTrouble) -> Guesses {
    let skip_at = |due: UnixMs, reason: Reason| ledger.ids().skipped_row(job, due, reason, ledger.watermark);
    let mut recent_due = ledger.watermark - LOOKED_AHEAD_MS;
    if let Some(open_due) = ledger.occurrences().oldest_open(job, ledger.graph().root_of(job)) {
        recent_due = recent_due.min(open_due);
    }
    let failed = match trouble.run {
        Some(id) if trouble.failures > 0 => Some(failed_row(ledger, job, id, id.instant())),
        _ => None,
    };
    let behind_hung_run = ledger.overlap_skips.of(job).map(|skips| skip_at(skips.due + 1, Reason::Overlap));
    Guesses { failed, behind_hung_run, recent: skip_at(recent_due, Reason::Missed) }
}

/// Puts the job in trouble. Otherwise any end of one of its runs would count as its recovery.
fn take_over_health(ledger: &mut Ledger, job: JobId, trouble: &JobTrouble, guesses: &Guesses) {
    if let Some(failed) = &guesses.failed {
        ledger.health.inherit(job, JobHealth::inherited(undone_for(failed, 1), trouble.failures));
    }
    if !trouble.told.contains(&Event::Missed) {
        return;
    }
    if let Some(skip) = &guesses.behind_hung_run {
        ledger.health.fail(job, undone_for(skip, 0));
    } else if guesses.failed.is_none() {
        // With a failure, the job is in trouble already, and for a real time.
        ledger.health.fail(job, undone_for(&guesses.recent, 0));
    }
}

/// Gives each reported event a run for its reminders. Level 6 does not know who has heard it, so all of today's targets count.
fn take_over_alarm(ledger: &mut Ledger, job: JobId, trouble: &JobTrouble, guesses: &Guesses) {
    let targets = ledger.notifications().rule_for(job).map(|rule| rule.to).unwrap_or_default();
    for &event in &trouble.told {
        let known_run = match event {
            Event::Failure => guesses.failed.as_ref(),
            Event::Missed => guesses.behind_hung_run.as_ref(),
            Event::Late | Event::LongRunning | Event::Overdue => None,
            // In `told`, this means that the job has got other targets, which have not heard of its failure yet.
            Event::Recovery => {
                if let Some(failed) = &guesses.failed {
                    inherit_alarm(ledger, Event::Failure, failed, &[]);
                }
                continue;
            }
        };
        inherit_alarm(ledger, event, known_run.unwrap_or(&guesses.recent), &targets);
    }
}

/// With a count of 0, it keeps the job in trouble, but no message lists its guessed time as undone.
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

/// Gives an open flow the round that it would have by now, so that no step is told twice.
fn take_over_flow(ledger: &mut Ledger, id: RunId, flow: &Group) {
    let mut round = Round { has_run: flow.ends().any(|end| end.verdict().result.has_run()), ..Round::default() };
    // Level 6 has told each later step at its end. It has told the root only if a step has failed.
    for (member, step) in flow.members.iter().zip(0..).skip(1) {
        if member.end.is_some() {
            round.judged.insert(step);
        }
    }
    let first_failure = flow.members.iter().zip(0..).find(|(member, _)| member.end.is_some_and(|end| end.state.is_failure()));
    if first_failure.is_some() {
        round.judged.insert(0);
    }
    ledger.flows.put_round(id, Arc::new(round));
    if let Some((member, step)) = first_failure {
        fail_root(ledger, id, Verdict { step, ..member.verdict() });
    }
}

/// The load has failed, and has the same targets as its root. Level 6 has then kept no trouble for the root, but level 7 shows it as
/// failing.
fn fail_root(ledger: &mut Ledger, flow: RunId, verdict: Verdict) {
    let Ok(work) = Work::of_step(ledger, ledger.watermark, MemberId::of_step(flow, 0), verdict, None) else { return };
    // The failure of a backfill is in its report, and a deleted job has no health.
    if work.backfill().is_none() && ledger.has_job(work.job()) {
        ledger.health.fail(work.job(), work.undone());
    }
}
