//! Gives the result of an occurrence to `needs` and to the health of its job. Messages are the changes of that health (PROTOCOL K2, K3).

use std::sync::Arc;

use crate::apply::turn::Turn;
use crate::command::Effect;
use crate::occurrences::{Remark, Report};
use crate::state::Ledger;
use chrono_flow_model::level::LATE_FAILURES;
use chrono_flow_model::notifications::rules::Overlaps;
use chrono_flow_model::{Cause, Concern, Event, Reason, RunId, UnixMs, Verdict};

use super::alarms::Alarms;
use super::deadlines::DeadlineOf;
use super::digests;
use super::work::{Origin, Work};

/// The report of a backfill names this many times.
const NAMED_MAX: usize = 20;

pub(super) fn judge(ledger: &mut Ledger, turn: &mut Turn, work: &Work) {
    let job = work.job();
    if work.verdict != Verdict::DONE && !ledger.has_job(job) {
        return;
    }
    if let Some(key) = work.key.clone() {
        // It may have been the oldest open run.
        if ledger.work.health.keep_order(job, None, None) {
            turn.ahead.push((job, work.root));
        }
        return digests::judge(ledger, work, key);
    }
    let is_unstarted_backfill = matches!(work.origin, Origin::Backfill(_)) && job == work.root && !work.verdict.result.has_run();
    if ledger.is_needed(job) && !work.is_manual && !is_unstarted_backfill {
        ledger.work.needed.note(job, work.times(), work.run.id, work.verdict);
        turn.touch(Effect::Waiting(job));
    }
    if ledger.watch(job).is_some() && !work.is_manual && !is_unstarted_backfill {
        DeadlineOf { ledger, job }.note(work);
    }

    // A flow that is done also ends the trouble of the steps that it did not need.
    let was_needless = work.verdict == Verdict::NOT_NEEDED && work.blame.is_some_and(|(_, flow)| flow.is_success());
    let concern = if was_needless { Concern::Success } else { work.verdict.concern() };
    // Only older work matters to a success, and the search costs as much as all the rest.
    let is_in_order = work.verdict == Verdict::DONE && !ledger.has_open_before(work.due());
    let oldest_open = if is_in_order { None } else { ledger.oldest_open(job, work.root) };
    if concern != Concern::GaveWay
        && (work.verdict.result.has_run() || oldest_open.is_none())
        && ledger.notifications.overlaps.contains_key(&job)
    {
        ledger.notifications.overlaps.remove(&job);
    }
    match (concern, work.origin) {
        (Concern::Success, _) => succeed(ledger, work),
        (Concern::Idle, _) => idle(ledger, work),
        // The backfill of a lost ledger makes no report, so its work is told like any other.
        (Concern::Failure | Concern::Missed, Origin::Backfill(id)) if ledger.open_backfill(id).is_some() => {
            keep_for_report(ledger, id, work)
        }
        (Concern::GaveWay, Origin::Backfill(_)) | (Concern::Nothing, _) => {}
        (Concern::Failure, _) => fail(ledger, work, Event::Failure),
        // No later fire does the work of a repair.
        (Concern::Missed, _) | (Concern::GaveWay, Origin::Repair { .. }) => fail(ledger, work, Event::Missed),
        (Concern::GaveWay, Origin::Live) => give_way(ledger, work, oldest_open),
    }
    set_deadline(ledger, work);

    let done = (concern == Concern::Success && !work.is_partial).then(|| work.due());
    if ledger.work.health.keep_order(job, done, oldest_open) {
        turn.ahead.push((job, work.root));
    }
}

fn succeed(ledger: &mut Ledger, work: &Work) {
    let job = work.job();
    let failures = ledger.health().failures(job);
    let ended = ledger.work.health.succeed(job, work.due(), work.is_partial);
    if !work.is_partial && ledger.work.deadlines.get(&job).is_some_and(|(_, report)| report.run.scheduled_at <= work.due()) {
        ledger.work.deadlines.remove(&job);
    }
    if ledger.health().of(job).is_none() {
        Alarms(ledger).succeed(work, ended.as_deref(), failures);
    }
}

/// Idle work ends no alarm that may be about a later step (PROTOCOL I11).
fn idle(ledger: &mut Ledger, work: &Work) {
    let job = work.job();
    let failures = ledger.health().failures(job);
    let ended = ledger.work.health.change(job, |health| health.idle(work.due(), work.verdict, work.is_partial));
    let is_slow = [Event::Overdue, Event::LongRunning].into_iter().any(|event| ledger.was_told(job, event));
    let is_flow_slow = is_slow && ledger.children_of(job).next().is_some();
    if ledger.health().of(job).is_none() && (ended.is_some() || work.verdict.result.has_run() && !is_flow_slow) {
        Alarms(ledger).succeed(work, ended.as_deref(), failures);
    }
}

fn fail(ledger: &mut Ledger, work: &Work, event: Event) {
    if work.origin == (Origin::Repair { is_overtaken: true }) || ledger.health().is_overtaken(work.job(), work.due()) {
        return Alarms(ledger).tell_once(work, event);
    }
    // If this time is undone already, the ledger has seen all later successes.
    let is_known = ledger.health().of(work.job()).is_some_and(|health| health.left().any(|times| times.contains(work.due())));
    // Live work gets its first result here. The time of a repair or a backfill may be counted already.
    if work.origin == Origin::Live && ledger.level() >= LATE_FAILURES {
        ledger.work.health.fail_uncounted(work.job(), work.undone());
    } else {
        ledger.work.health.fail(work.job(), work.undone());
    }
    // A worker can bring a run of a lost ledger after later ones have succeeded.
    let is_brought_late = work.due() < ledger.founded_at() && !ledger.health().is_heir();
    if !is_known && (work.origin != Origin::Live || work.is_manual || is_brought_late) {
        ledger.work.health.doubt(work.job());
    }
    Alarms(ledger).raise(work, event);
}

/// Counts an occurrence that `overlap` has skipped or stopped. If no work of the job gets to its end for long, it hangs.
fn give_way(ledger: &mut Ledger, work: &Work, oldest_open: Option<UnixMs>) {
    // A step that only shares the fate of its root goes by the count of that.
    let counted = if work.blame.is_some() { work.root } else { work.job() };
    // A rule with `long_running` says itself how long a run may take. A run that is replaced never gets that far.
    let rule = ledger.rule_for(work.root).filter(|rule| rule.on.contains(&Event::LongRunning));
    let own_limit_ms = rule.filter(|_| work.verdict.cause != Some(Cause::Replaced)).map(|rule| rule.long_running_after_ms);
    if counted == work.job() {
        // That limit counts from the first skip, because the open run may have waited in a queue.
        let open_since = oldest_open.filter(|_| own_limit_ms.is_none());
        let first = Overlaps { due: open_since.map_or(work.due(), |open| open.min(work.due())), count: 0 };
        let row = ledger.notifications.overlaps.entry(counted).or_insert(first);
        row.count = row.count.saturating_add(work.times().count);
    }
    let is_hung = ledger.notifications.overlaps.get(&counted).is_some_and(|row| row.is_hung(work.at - own_limit_ms.unwrap_or(0)));
    // A run that is stuck before its start never becomes `long_running`.
    let is_told = own_limit_ms.is_some() && ledger.was_told(work.root, Event::LongRunning);
    if is_hung && !is_told {
        fail(ledger, work, Event::Missed);
    }
}

/// A backfill opens no alarm. It reports its failures at its end.
fn keep_for_report(ledger: &mut Ledger, backfill: RunId, work: &Work) {
    if !ledger.has_targets() {
        return;
    }
    let key = (backfill, work.job());
    let kept = ledger.work.of_backfills.get(&key);
    let (count, mut times) = match kept.and_then(|report| report.detail.remark.clone()) {
        Some(Remark::Backfill { count, times }) => (count, times),
        _ => (0, Vec::new()),
    };
    // A report without times is from before the upgrade, and has no real run.
    let first = kept.filter(|_| !times.is_empty()).map_or_else(|| work.report(ledger), |report| Report::clone(report));
    times.extend((times.len() < NAMED_MAX).then(|| work.due()));
    ledger.work.of_backfills.insert(key, Arc::new(first.with(Remark::Backfill { count: count.saturating_add(1), times })));
}

/// `overdue_after_s` means "done by then". So it also holds for a flow that has ended early, if nobody has heard of that.
fn set_deadline(ledger: &mut Ledger, work: &Work) {
    let job = work.job();
    let is_left_out = match work.verdict.cause {
        Some(Cause::Upstream) => true,
        // The pause of the root itself excuses all.
        Some(Cause::Paused) => work.verdict.step > 0 || job != work.root && work.run.reason == Some(Reason::Paused),
        _ => false,
    };
    if !is_left_out || work.origin != Origin::Live || ledger.notifications.troubles.get(&job).is_some_and(|it| !it.told.is_empty()) {
        return;
    }
    if let Some(rule) = ledger.rule_for(job).filter(|rule| rule.on.contains(&Event::Overdue))
        && ledger.work.deadlines.get(&job).is_none_or(|(earlier, _)| work.due() + rule.overdue_after_ms < *earlier)
    {
        let report = Arc::new(work.report(ledger));
        ledger.work.deadlines.insert(job, (work.due() + rule.overdue_after_ms, report));
    }
}
