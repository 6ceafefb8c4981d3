//! Gives the result of an occurrence to `needs`, to `finish_by` and to the health of its job (PROTOCOL K2, K3).
//!
//! A job is failing until a later occurrence succeeds, or somebody repairs it. Messages are the changes of that health.

use crate::apply::turn::Turn;
use crate::command::Effect;
use crate::kind::RunOrigin;
use crate::occurrences::Remark;
use crate::state::Ledger;
use chrono_flow_model::{Cause, Concern, Event, JobId, Reason, UnixMs, Verdict, level};

use super::alarms::{tell_problem, tell_without_alarm};
use super::deadlines::note_for_deadline;
use super::digests::judge_timer;
use super::due_times::{note_displaced, note_due_time, note_for_displaced};
use super::recovery::tell_success;
use super::work::Work;

pub(super) fn judge(ledger: &mut Ledger, turn: &mut Turn, work: &Work) {
    note_for_needs_and_deadline(ledger, turn, work);
    judge_health(ledger, turn, work);
}

/// A deleted job must get no new entries. A plain success makes none, and so saves this look.
fn is_of_deleted_job(ledger: &Ledger, work: &Work) -> bool {
    work.verdict != Verdict::DONE && !ledger.has_job(work.job())
}

pub(super) fn judge_health(ledger: &mut Ledger, turn: &mut Turn, work: &Work) {
    let job = work.job();
    if is_of_deleted_job(ledger, work) {
        return;
    }
    match &work.key {
        // No other work makes up for a timer, so these are counted apart.
        Some(key) => judge_timer(ledger, work, key.clone()),
        None if is_beside_due_time(ledger, work) => tell_beside_due_time(ledger, work),
        None if is_result_of_due_time(work) => {
            change_health(ledger, work);
            note_due_time(ledger, work, concern_of(work));
        }
        None => change_health(ledger, work),
    }
    if job == work.root {
        note_for_displaced(ledger, work);
    }
    // This may have been the last open work that is older than that success.
    if ledger.health.remembers_success(job) {
        turn.ahead.push((job, work.root));
    }
}

/// The night's billing has failed, and somebody tries it with `DRY_RUN=true`. That says nothing about the night.
fn is_beside_due_time(ledger: &Ledger, work: &Work) -> bool {
    if work.origin != RunOrigin::Manual {
        return false;
    }
    let flow_or_run = work.step.map(|step| step.group.flow).or(work.source);
    flow_or_run.is_some_and(|manual| ledger.occurrences().is_beside_due_time(work.job(), manual, work.at))
}

/// Such work leaves the health alone, but its failure must not pass in silence.
fn tell_beside_due_time(ledger: &mut Ledger, work: &Work) {
    match work.verdict.concern() {
        Concern::Failure => tell_without_alarm(ledger, work, Event::Failure, Remark::BesideDueTime),
        Concern::Missed => tell_without_alarm(ledger, work, Event::Missed, Remark::BesideDueTime),
        Concern::Success | Concern::Idle | Concern::GaveWay | Concern::Nothing => {}
    }
}

fn is_result_of_due_time(work: &Work) -> bool {
    // A backfill that could not start leaves the earlier result of its time.
    let is_unstarted_backfill = work.backfill().is_some() && work.job() == work.root && !work.verdict.result.has_run();
    work.origin.is_for_due_time() && !is_unstarted_backfill
}

pub(super) fn note_for_needs_and_deadline(ledger: &mut Ledger, turn: &mut Turn, work: &Work) {
    let job = work.job();
    if work.key.is_some() || !is_result_of_due_time(work) || is_of_deleted_job(ledger, work) {
        return;
    }
    if ledger.is_needed(job) {
        ledger.needed.note(job, work.times(), work.run.id, work.verdict);
        turn.touch(Effect::Waiting(job));
    }
    if ledger.watches.of(job).is_some() {
        note_for_deadline(ledger, work);
    }
}

fn change_health(ledger: &mut Ledger, work: &Work) {
    let job = work.job();
    let concern = concern_of(work);
    // Only older work matters to a success, and the search costs as much as all the rest.
    let is_in_order = work.verdict == Verdict::DONE && !ledger.occurrences().has_open_before(work.due());
    let oldest_open = if is_in_order { None } else { ledger.occurrences().oldest_open(job, work.root) };

    // A job does not hang if one of its runs has ended, or none is open. A fire that is skipped by request beside an open one is neither.
    if concern != Concern::GaveWay && (work.verdict.result.has_run() || oldest_open.is_none()) {
        ledger.overlap_skips.end(job);
    }
    match concern {
        Concern::Success => succeed(ledger, work),
        Concern::Idle => idle(ledger, work),
        Concern::Failure => leave_undone(ledger, work, Event::Failure),
        Concern::Missed => leave_undone(ledger, work, Event::Missed),
        Concern::GaveWay => give_way(ledger, work, oldest_open),
        Concern::Nothing => {}
    }
    watch_left_out_step(ledger, work);
    if concern == Concern::Success && !work.is_partial {
        ledger.health.remember_success(job, work.due(), oldest_open);
    }
}

fn concern_of(work: &Work) -> Concern {
    // Yesterday's roll-back has failed, and today's flow is done and needs none. That ends the trouble of the roll-back, too.
    if work.verdict == Verdict::NOT_NEEDED && work.blame.is_some_and(|blame| blame.flow.is_success()) {
        return Concern::Success;
    }
    work.verdict.concern()
}

fn succeed(ledger: &mut Ledger, work: &Work) {
    let job = work.job();
    let failures = ledger.health.failures(job);
    let ended_trouble = ledger.health.succeed(job, work.due(), work.is_partial);
    if !work.is_partial {
        ledger.left_out_steps.note_success(job, work.due());
    }
    if ledger.health.of(job).is_none() {
        tell_success(ledger, work, ended_trouble.as_deref(), failures);
    }
}

/// Work that found nothing to do shows that its own command works, but nothing about the later steps (PROTOCOL I11).
fn idle(ledger: &mut Ledger, work: &Work) {
    let job = work.job();
    let failures = ledger.health.failures(job);
    let ended_trouble = ledger.health.change(job, |health| health.idle(work.due(), work.verdict, work.is_partial));
    if ledger.health.of(job).is_some() {
        return;
    }
    // A poll that finds no file is quick, however slow the load after it was.
    let is_slow = ledger.was_told(job, Event::Overdue) || ledger.was_told(job, Event::LongRunning);
    let may_be_slow_step = is_slow && ledger.graph().has_children(job);
    if ended_trouble.is_some() || (work.verdict.result.has_run() && !may_be_slow_step) {
        tell_success(ledger, work, ended_trouble.as_deref(), failures);
    }
}

/// Takes work that has failed, or was missed.
fn leave_undone(ledger: &mut Ledger, work: &Work, event: Event) {
    match work.origin {
        // A backfill opens no alarm, and leaves the health alone. It sends one message at its end (`report_backfill`). That of a lost
        // ledger has no end, so its work is told like any other.
        RunOrigin::Backfill(id) if !work.is_repair && ledger.open_backfill(id).is_some() => {
            if ledger.has_targets() {
                ledger.backfill_failures.note(id, work.report(ledger));
            }
        }
        RunOrigin::Fire | RunOrigin::Manual | RunOrigin::Timer | RunOrigin::Backfill(_) => fail(ledger, work, event),
    }
}

/// Puts the job in trouble, and opens its alarm.
fn fail(ledger: &mut Ledger, work: &Work, event: Event) {
    let job = work.job();
    // Monday's run fails after Tuesday's has succeeded. The job works, so one message is enough.
    if work.is_overtaken || ledger.health.is_overtaken(job, work.due()) {
        return tell_without_alarm(ledger, work, event, Remark::Overtaken);
    }
    let may_be_overtaken = may_have_unseen_success(ledger, work);
    // Live work gets its first result here. The time of a repair or a backfill may be counted already.
    if work.is_live() && ledger.level() >= level::LATE_FAILURES {
        ledger.health.fail_uncounted(job, work.undone());
    } else {
        ledger.health.fail(job, work.undone());
    }
    // The leader then looks into the history (`OccurrenceCommand::NewestDone`).
    if may_be_overtaken {
        ledger.health.doubt(job);
    }
    tell_problem(ledger, work, event);
}

/// Whether a later time may be done, although the ledger does not know it. It remembers a success only while older work is open.
fn may_have_unseen_success(ledger: &Ledger, work: &Work) -> bool {
    // If this time is undone already, the ledger has seen all later successes.
    if ledger.health.is_undone(work.job(), work.due()) {
        return false;
    }
    match work.origin {
        RunOrigin::Manual | RunOrigin::Timer | RunOrigin::Backfill(_) => true,
        RunOrigin::Fire => {
            // A worker can bring a run of a lost ledger after later ones have succeeded.
            let is_brought_late = work.due() < ledger.founded_at() && !ledger.health.is_replacing_ledger();
            work.is_repair || is_brought_late
        }
    }
}

/// Takes work that `overlap` has skipped or stopped. That is normal, unless no work of the job gets to its end for long.
fn give_way(ledger: &mut Ledger, work: &Work, oldest_open: Option<UnixMs>) {
    match work.origin {
        // No later fire does the work of a repair, or that of an old time.
        _ if work.is_repair || work.is_overtaken => fail(ledger, work, Event::Missed),
        RunOrigin::Backfill(_) => {}
        RunOrigin::Fire | RunOrigin::Manual | RunOrigin::Timer => {
            if count_skip(ledger, work, oldest_open) {
                fail(ledger, work, Event::Missed);
            } else {
                note_displaced(ledger, work);
            }
        }
    }
}

/// Counts an occurrence that has given way. Returns whether the job hangs, and its targets have not heard of that.
fn count_skip(ledger: &mut Ledger, work: &Work, oldest_open: Option<UnixMs>) -> bool {
    // A rule with `long_running` says itself how long a run may take. A run that is replaced never gets that far.
    let own_limit_ms = match ledger.notifications().rule_for(work.root) {
        Some(rule) if rule.on.contains(&Event::LongRunning) && work.verdict.cause != Some(Cause::Replaced) => {
            Some(rule.long_running_after_ms)
        }
        _ => None,
    };
    // A step with a blame has given way only because its flow has, as when the root was skipped. That counts once, on the root.
    let counted_job = if work.blame.is_some() { work.root } else { work.job() };
    if counted_job == work.job() {
        let since = match oldest_open {
            Some(open) if own_limit_ms.is_none() => open.min(work.due()),
            // The own limit counts from the first skip, because the open run may have waited in a queue.
            _ => work.due(),
        };
        ledger.overlap_skips.add(counted_job, since, work.times().count);
    }
    // A run that is stuck before its start never becomes `long_running`, so the limit alone is no reason for silence.
    if own_limit_ms.is_some() && ledger.was_told(work.root, Event::LongRunning) {
        return false;
    }
    ledger.overlap_skips.of(counted_job).is_some_and(|skips| skips.is_hung(work.at - own_limit_ms.unwrap_or(0)))
}

/// `overdue_after_s` means "done by then". If the flow has ended without this step, and nobody has heard of that, it is overdue at that
/// time.
fn watch_left_out_step(ledger: &mut Ledger, work: &Work) {
    let job = work.job();
    let is_left_out = match work.verdict.cause {
        Some(Cause::Upstream) => true,
        // The pause of the root itself excuses all. That of a later step does not.
        Some(Cause::Paused) => work.verdict.step > 0 || (job != work.root && work.run.reason == Some(Reason::Paused)),
        _ => false,
    };
    if !is_left_out || !work.is_live() || !ledger.alarms.told(job).is_empty() {
        return;
    }
    if let Some(rule) = ledger.notifications().rule_for(job)
        && rule.on.contains(&Event::Overdue)
    {
        ledger.left_out_steps.note(work.due() + rule.overdue_after_ms, work.report(ledger));
    }
}

/// Forgets the health and the alarms of a job that is deleted.
pub(crate) fn forget_job(ledger: &mut Ledger, job: JobId) {
    ledger.health.forget(job);
    ledger.alarms.end(job);
    ledger.overlap_skips.end(job);
    ledger.undone_times.forget_job(job);
    ledger.displaced_fires.forget_job(job);
    ledger.left_out_steps.forget_job(job);
    ledger.digests.end(job);
    ledger.watches.forget_job(job);
}
