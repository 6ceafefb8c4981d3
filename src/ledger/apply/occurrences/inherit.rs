//! Takes over the troubles from before the ledger judged occurrences. That sends no message, and ends no alarm. Only the work
//! that a lost ledger had open is news.

use std::collections::BTreeSet;
use std::sync::Arc;

use crate::apply::turn::Turn;
use crate::command::{Gap, LostWork};
use crate::occurrences::{Alarm, Detail, Remark, Report};
use crate::state::{Ledger, blank};
use chrono_flow_model::{Event, JobHealth, JobId, JobTrouble, Reason, Run, RunId, RunState, Times, Trigger, Undone, UnixMs, Verdict};

use super::judge::judge;
use super::work::{Origin, Work};

/// The watermark is at most about this far ahead of the clock.
const LOOKED_AHEAD_MS: i64 = 5_000;

/// The cluster has reached level 7.
pub(crate) fn at_rise(ledger: &mut Ledger) {
    ledger.work.health.is_recalling = !ledger.jobs.is_empty();
    ledger.watch_folder("");
    for (job, trouble) in ledger.notifications.troubles.clone() {
        from_trouble(ledger, job, &trouble);
    }
    for retry in ledger.open.clone().values().filter(|run| run.trigger == Trigger::Retry) {
        if let Some(before) = retry.retry_of.filter(|_| !ledger.is_part(retry.id)) {
            let row = ledger.run(before).unwrap_or_else(|| failed_row(ledger, retry.job, before, retry.scheduled_at));
            ledger.work.before_retry.insert(retry.id, Arc::new(row));
        }
    }
    // Level 6 has only counted the failures of a backfill.
    for backfill in Vec::from_iter(ledger.open_backfills().map(|open| open.progress.clone()).filter(|it| it.failed > 0)) {
        let run = failed_row(ledger, backfill.job_id, backfill.id, backfill.from);
        let report = Report { detail: Detail::of(Verdict::of_run(&run)), run: Arc::new(run), is_partial: false };
        let remark = Remark::Backfill { count: backfill.failed, times: Vec::new() };
        ledger.work.of_backfills.insert((backfill.id, backfill.job_id), Arc::new(report.with(remark)));
    }
    for (id, flow) in Vec::from_iter(ledger.open_flows().map(|(id, flow)| (id, flow.clone()))) {
        let round = ledger.flows.round_mut(id);
        round.has_run = flow.ends().any(|end| end.verdict().result.has_run());
        round.judged = flow.members.iter().zip(0..).skip(1).filter(|(step, _)| step.end.is_some()).map(|(_, number)| number).collect();
        // A failure was told when it happened.
        if let Some((failed, step)) = flow.members.iter().zip(0..).find(|(step, _)| step.end.is_some_and(|end| end.state.is_failure())) {
            round.judged.extend([0]);
            from_open_flow(ledger, id, Verdict { step, ..failed.verdict() });
        }
    }
}

/// Level 6 has no trouble for a root whose targets have heard from its step.
fn from_open_flow(ledger: &mut Ledger, flow: RunId, verdict: Verdict) {
    if let Ok(work) = Work::of_step(ledger, ledger.watermark, (flow, 0), verdict, None)
        && !matches!(work.origin, Origin::Backfill(_))
        && ledger.has_job(work.job())
    {
        ledger.work.health.fail(work.job(), work.undone());
    }
}

/// Stands in for a row that only the database has.
fn failed_row(ledger: &Ledger, job: JobId, id: RunId, due: UnixMs) -> Run {
    Run { finished_at: Some(due), ..blank(id, job, ledger.jobs.get(&job), Trigger::Schedule, due, RunState::Failed) }
}

/// A guess, until [`from_history`] brings the times.
fn from_trouble(ledger: &mut Ledger, job: JobId, trouble: &JobTrouble) {
    let now = ledger.watermark;
    let oldest_open = ledger.oldest_open(job, ledger.root_of(job)).map_or(now, |open| open.min(now));
    let failed = trouble.run.filter(|_| trouble.failures > 0).map(|run| failed_row(ledger, job, run, run.instant()));
    let undone = |run: &Run, count| Undone {
        times: Times { count, ..Times::one(run.scheduled_at) },
        verdict: Verdict::of_run(run),
        run: run.id,
        is_partial: false,
    };
    if let Some(run) = &failed {
        ledger.work.health.inherit(job, JobHealth::inherited(undone(run, 1), trouble.failures));
    }
    // The time that was missed or slow is not known. Work that is open or still to come is not older.
    let recent = ledger.skipped_row(job, oldest_open.min(now - LOOKED_AHEAD_MS), Reason::Missed, now);
    // The end of the run that hangs is no recovery.
    let hanging = ledger.notifications.overlaps.get(&job).map(|hanging| ledger.skipped_row(job, hanging.due + 1, Reason::Overlap, now));
    if let Some(run) = hanging.as_ref().or(failed.is_none().then_some(&recent)).filter(|_| trouble.told.contains(&Event::Missed)) {
        ledger.work.health.fail(job, undone(run, 0));
    }

    let targets = ledger.rule_for(job).map(|rule| rule.to).unwrap_or_default();
    for &event in &trouble.told {
        match (event, &failed) {
            // This stands for a problem that may be told again.
            (Event::Recovery, Some(run)) => keep_alarm(ledger, Event::Failure, run, &[]),
            (Event::Recovery, None) => {}
            (Event::Failure, Some(run)) => keep_alarm(ledger, event, run, &targets),
            (Event::Missed, _) => keep_alarm(ledger, event, hanging.as_ref().unwrap_or(&recent), &targets),
            _ => keep_alarm(ledger, event, &recent, &targets),
        }
    }
}

/// Opens an alarm without a message, so that its reminders go on.
fn keep_alarm(ledger: &mut Ledger, event: Event, run: &Run, heard_by: &[Box<str>]) {
    let report = Report { run: Arc::new(run.clone()), detail: Detail::of(Verdict::of_run(run)), is_partial: false };
    let now = ledger.watermark;
    let alarm = Arc::make_mut(ledger.work.alarms.entry(run.job_id).or_insert_with(|| Arc::new(Alarm::new(now))));
    alarm.heard.extend(heard_by.iter().map(|target| (event, target.clone())));
    alarm.add(event, &report.with(Remark::Inherited));
}

pub(super) fn from_history(ledger: &mut Ledger, jobs: Vec<(JobId, JobHealth)>, is_last: bool) {
    if !ledger.health().is_recalling() {
        return;
    }
    for (job, health) in jobs {
        let failures = health.failures();
        let is_own = |newest: &Undone| newest.verdict.step == 0 || ledger.rule_for(job).is_some_and(|rule| rule.folder.is_none());
        let own = health.newest_failure().copied().filter(is_own);
        // The targets of a step may have heard only of its root.
        let missed = health.missed().filter(|_| failures == 0 && !ledger.is_step(job));
        if !ledger.has_job(job) || !ledger.work.health.inherit(job, health) || !ledger.health().is_heir() {
            continue;
        }
        // The lost ledger has probably told it. So the recovery is sent, and so is the next failure.
        if let Some(own) = own
            && ledger.rule_for(job).is_some_and(|rule| rule.on.contains(&Event::Failure) && failures >= rule.after_failures)
        {
            ledger.notifications.troubles.entry(job).or_default().tell_again();
            keep_alarm(ledger, Event::Failure, &failed_row(ledger, job, own.run, own.times.last), &[]);
        } else if let Some(due) = missed.filter(|_| ledger.rule_for(job).is_some_and(|rule| rule.on.contains(&Event::Missed))) {
            ledger.notifications.troubles.entry(job).or_default().tell_again();
            keep_alarm(ledger, Event::Missed, &ledger.skipped_row(job, due, Reason::Missed, due), &[]);
        }
    }
    ledger.work.health.is_recalling = !is_last;
}

/// Judges the occurrences whose ends no ledger will see.
pub(super) fn from_lost_ledger(ledger: &mut Ledger, turn: &mut Turn, at: UnixMs, lost: Vec<LostWork>, is_last: bool) {
    if !ledger.health().is_heir() {
        return;
    }
    for LostWork { run, verdict, is_manual, is_partial, is_overtaken } in lost {
        let job = run.job_id;
        let root = ledger.root_of(job);
        // A worker has brought it, or a repair has begun since the leader read the history.
        if ledger.is_open_at(job, run.scheduled_at) || ledger.work.repairs.verdict((root, run.scheduled_at), None).is_some() {
            continue;
        }
        let origin = if is_overtaken { Origin::Repair { is_overtaken } } else { Origin::Live };
        let blame = (job != root && !is_manual).then_some((root, verdict));
        // A step without a row has the id of its root's run, whose parameters are not for the targets of the step.
        let source = if job == root { run.id } else { RunId(uuid::Uuid::nil()) };
        judge(ledger, turn, &Work { source, origin, root, blame, is_manual, is_partial, ..Work::of(Arc::new(run), verdict, at) });
    }
    if is_last {
        ledger.work.health.heir_after = None;
        let open = BTreeSet::from_iter(ledger.work.adopted.keys().map(|run| run.instant()));
        ledger.work.lost_timers =
            std::mem::take(&mut ledger.work.lost_timers).into_iter().filter(|((_, due), ())| open.contains(due)).collect();
    }
}

/// Gives each fire the fate that a decision would have given it, except that none starts.
pub(super) fn from_gaps(ledger: &mut Ledger, turn: &mut Turn, at: UnixMs, gaps: Vec<Gap>) {
    if !ledger.health().is_heir() {
        return;
    }
    for gap in gaps {
        match gap {
            Gap::Unknown { fires, revision, newest_done } => {
                for job in ledger.later_steps(fires.job).into_iter().chain([fires.job]) {
                    ledger.work.health.keep_order(job, newest_done, None);
                }
                ledger.leave_skip(turn, &fires, at, |row| row.job_revision = revision);
            }
            Gap::LeftOut(fires, cause) => ledger.leave_out(turn, &fires, cause, at),
            Gap::Moved(moved) => ledger.move_late(turn, &moved, at),
        }
    }
}
