//! Judges the deadlines of `notify.finish_by`, and ends their alarms when the work is done (PROTOCOL K6).

use std::sync::Arc;

use crate::apply::messages;
use crate::occurrences::Remark;
use crate::occurrences::deadline::{Day, DeadlineUpdate, DueWork, Judged, Progress, Watch};
use crate::state::{Ledger, blank};
use chrono_flow_model::testing::mutation::{self, Mutation};
use chrono_flow_model::time::HOUR_MS;
use chrono_flow_model::{Cause, Event, JobId, OccurrenceResult, Run, RunState, Trigger, UnixMs};

use super::alarms::open_alarm;
use super::recovery::ping_checks;
use super::work::Work;

/// Input that is found this soon after a missed deadline is late for that one, and not early for the next.
const LATE_INPUT_MS: i64 = 12 * HOUR_MS;

/// Takes the result of a scheduled occurrence, before the health of its job does.
pub(super) fn note_for_deadline(ledger: &mut Ledger, work: &Work) {
    let job = work.job();
    let root = work.step.and_then(|step| ledger.group(step.group.flow)?.members.first());
    let is_root_excused = root.is_none_or(|root| root.verdict().result == OccurrenceResult::Excused);
    let progress = Progress::of(work.verdict, is_root_excused, work.at);
    if let Some(progress) = progress.filter(|progress| *progress != Progress::Empty || !ledger.occurrences().is_for_failure(job)) {
        let result = DueWork { times: work.times(), run: Some(work.run.id), verdict: work.verdict, progress };
        ledger.watches.change(job, |watch| watch.note(result));
    }
    // Work that is done sends the recovery itself. But an open poll that turns out idle can end the alarm, too.
    if let Some(made_up) = review_deadline(ledger, job, Some(work.due()))
        && !matches!(progress, Some(Progress::Done(_)))
    {
        tell_made_up(ledger, work.at, job, made_up);
    }
}

pub(crate) fn update_deadline(ledger: &mut Ledger, at: UnixMs, job: JobId, version: u64, update: DeadlineUpdate) {
    let Some(current) = ledger.watches.of(job).filter(|watch| watch.version == version).map(|watch| watch.day) else { return };
    match (update, current) {
        (DeadlineUpdate::Begin(day), None) => {
            let decided = ledger.decided_up_to(ledger.graph().root_of(job));
            ledger.watches.change(job, |watch| {
                watch.day = Some(day);
                watch.known_since = watch.known_since.min(decided.max(at) + 1);
            });
        }
        (DeadlineUpdate::Begin(day), Some(ahead)) if at < ahead.since => set_back(ledger, at, job, day),
        (DeadlineUpdate::Recall { since, mut results, ends }, _) => ledger.watches.change(job, |watch| {
            // The ledger's own result is never older than the one from the history.
            results.retain(|past| watch.results.iter().all(|own| own.times.last != past.times.last));
            results.into_iter().for_each(|past| watch.note(past));
            ends.into_iter().for_each(|end| watch.note_end(end));
            watch.known_since = watch.known_since.min(since);
        }),
        (DeadlineUpdate::Judge { next, undecided }, Some(day)) if day.deadline == next.since => {
            judge_day(ledger, at, job, day, next, undecided)
        }
        (DeadlineUpdate::Begin(_) | DeadlineUpdate::Judge { .. }, _) => {}
    }
}

/// Forgets the days that a wrong clock has reached. An alarm about one ends with the next success.
fn set_back(ledger: &mut Ledger, at: UnixMs, job: JobId, day: Day) {
    ledger.watches.change(job, |watch| {
        watch.day = Some(day);
        watch.last.take_if(|last| last.day.deadline > at);
        watch.results.retain(|result| result.times.last <= at);
        watch.ends.retain(|end| *end <= at);
    });
    if !ledger.watches.of(job).is_some_and(Watch::is_overdue) {
        ledger.alarms.drop_deadline(job);
    }
}

fn judge_day(ledger: &mut Ledger, at: UnixMs, job: JobId, day: Day, next: Day, undecided: Option<UnixMs>) {
    if let Some(due) = undecided.filter(|due| *due > ledger.decided_up_to(ledger.graph().root_of(job))) {
        ledger.watches.change(job, |watch| watch.note(DueWork::open(due, None)));
    }
    let work = if ledger.occurrences().lacks_results(job, day) { None } else { ledger.occurrences().deciding_work(job, day) };
    // The end of the work counts, so an outage over the deadline hides nothing.
    let judged = work.map(|work| Judged { day, is_met: work.done_at().is_some_and(|done| done <= day.deadline), work });
    ledger.watches.change(job, |watch| {
        watch.day = Some(if mutation::is(Mutation::DeadlineStays) { day } else { next });
        watch.last = judged.or(watch.last);
        watch.forget_before(watch.last.map_or(day.since, |last| last.day.since));
        if let Some(done) = work.and_then(|work| work.done_at()) {
            watch.note_end(done);
        }
    });
    let Some(judged) = judged else { return };
    if !judged.is_met {
        tell_missed_deadline(ledger, at, job, judged);
    }
    let made_up = if judged.work.done_at().is_some() { Some(judged) } else { review_deadline(ledger, job, None) };
    if let Some(made_up) = made_up {
        ledger.alarms.drop_deadline(job);
        tell_made_up(ledger, at, job, made_up);
    }
}

/// Returns the missed deadline if work has now made up for it. The flow of the time that has `ended` can still be among the open ones.
fn review_deadline(ledger: &mut Ledger, job: JobId, ended: Option<UnixMs>) -> Option<Judged> {
    let watch = ledger.watches.of(job).filter(|watch| watch.is_overdue())?;
    let mut last = watch.last?;
    let own = watch.deciding(last.day, ledger.occurrences().open_work(job).filter(|open| Some(open.times.last) != ended));
    let later = watch.results.iter().copied().filter(|result| result.times.first >= last.day.deadline);
    let lacks_input = watch.lacks_input(last.day);
    last.work = own.into_iter().chain(later).find(|result| result.done_at().is_some()).or(own)?;
    ledger.watches.change(job, |watch| watch.last = Some(last));
    let done = last.work.done_at()?;
    let due = last.work.times.last;
    let is_late_input = lacks_input && due < last.day.deadline + LATE_INPUT_MS;
    ledger.watches.change(job, |watch| {
        watch.note_end(done);
        watch.made_up = is_late_input.then_some((last.day.deadline, due));
    });
    ledger.alarms.drop_deadline(job);
    Some(last)
}

/// Each missed deadline is news, also while the alarm of an earlier one is open.
fn tell_missed_deadline(ledger: &mut Ledger, at: UnixMs, job: JobId, judged: Judged) {
    let Some(rule) = ledger.notifications().rule_for(job) else { return };
    let report = deciding_work(ledger, at, job, judged).report(ledger).with(Remark::Deadline(Box::new(judged)));
    ledger.alarms.forget_heard(job, Event::Overdue);
    open_alarm(ledger, at, Event::Overdue, rule, &report);
}

/// Sends the recovery for work that has ended earlier, unless the job has another problem.
fn tell_made_up(ledger: &mut Ledger, at: UnixMs, job: JobId, judged: Judged) {
    let is_slow = ledger.alarms.of(job).is_some_and(|alarm| alarm.slow.is_some());
    if is_slow || ledger.health.of(job).is_some() || !ledger.was_told(job, Event::Overdue) {
        return;
    }
    ledger.alarms.end(job);
    let work = deciding_work(ledger, at, job, judged);
    if let Some(rule) = ledger.notifications().rule_for(job).filter(|rule| rule.on.contains(&Event::Recovery)) {
        let report = work.report(ledger).with(Remark::Deadline(Box::new(judged)));
        messages::send_report(ledger, at, Event::Recovery, &rule, &report, 0);
    }
    ping_checks(ledger, &work);
}

/// The work that a message about a deadline shows. It has a stand-in for a run that only the database has, or that is the root's.
fn deciding_work(ledger: &Ledger, at: UnixMs, job: JobId, judged: Judged) -> Work {
    let DueWork { run, verdict, .. } = judged.work;
    let due = judged.work.due_in(judged.day);
    let root = ledger.graph().root_of(job);
    let id = run.unwrap_or_else(|| ledger.ids().launch_id(root, due));
    if let Some(open) = ledger.open_run(id).filter(|open| open.job == job) {
        return Work { root, ..Work::of(Arc::new(open.to_run(ledger)), verdict, at) };
    }
    let state = match (verdict.result, verdict.cause) {
        (OccurrenceResult::Open, _) if run.is_some() => RunState::Queued,
        (OccurrenceResult::Done, _) => RunState::Succeeded,
        (_, Some(Cause::TimedOut)) => RunState::TimedOut,
        (_, Some(Cause::Lost)) => RunState::Lost,
        (OccurrenceResult::Failed | OccurrenceResult::Incomplete, _) => RunState::Failed,
        _ => RunState::Skipped,
    };
    let trigger = if root == job { Trigger::Schedule } else { Trigger::After };
    let stand_in = Run { finished_at: judged.work.done_at(), ..blank(id, job, ledger.packed_job(job), trigger, due, state) };
    Work { source: None, root, ..Work::of(Arc::new(stand_in), verdict, at) }
}
