//! Judges the deadlines of `notify.finish_by`, and ends their alarms when the work is done (PROTOCOL K6).

use std::collections::BTreeSet;
use std::sync::Arc;

use crate::occurrences::deadline::{Day, DeadlineUpdate, DueWork, Judged, Progress, Watch};
use crate::occurrences::{Remark, Report};
use crate::state::{Ledger, blank};
use chrono_flow_model::testing::mutation::{self, Mutation};
use chrono_flow_model::{Cause, Event, JobId, OccurrenceResult, On, Run, RunId, RunState, Trigger, UnixMs};

use super::alarms::Alarms;
use super::work::Work;

/// Input that is found this soon after a missed deadline is late for that one, and not early for the next.
const LATE_INPUT_MS: i64 = 12 * 3_600_000;

#[doc(hidden)]
impl Ledger {
    /// The work that would decide this day now.
    pub fn deciding_work(&self, job: JobId, day: Day) -> Option<DueWork> {
        self.watch(job)?.deciding(day, self.open_work(job))
    }

    /// Whether a result that only the history has could decide this day.
    pub fn lacks_results(&self, job: JobId, day: Day) -> bool {
        self.watch(job).is_some_and(Watch::needs_history) && !self.deciding_work(job, day).is_some_and(|work| work.is_decisive())
    }

    /// Whether a step runs only after a failure. It has no work until then.
    pub fn is_for_failure(&self, job: JobId) -> bool {
        let mut seen = BTreeSet::new();
        let mut next = vec![job];
        while let Some(step) = next.pop() {
            for (parent, on) in self.ties(step).into_iter().flat_map(|ties| &ties.after) {
                match on {
                    On::Failure | On::FlowFailure => return true,
                    On::Success => next.extend(seen.insert(parent.id).then_some(parent.id)),
                    On::Done | On::FlowEnd => {}
                }
            }
        }
        false
    }

    /// The scheduled occurrences of a job that have not ended. Until a backfill ends, the earlier result of its time counts.
    fn open_work(&self, job: JobId) -> impl Iterator<Item = DueWork> {
        let root = self.root_of(job);
        let is_sure = !self.is_for_failure(job);
        let lone = self.open_runs_of(job).filter(|run| !run.is_by_hand && self.membership(run.id).is_none());
        let waiting = self.waiting_of(root).filter(move |fire| is_sure && fire.trigger != Trigger::Manual);
        let flows = self.flows.open_of(root).filter(|(id, flow)| id.step.is_none() && self.is_of_due_time(id.flow, flow));
        let in_flows = flows.filter_map(move |(id, flow)| {
            let own = flow.members.iter().find(|member| member.job == job)?;
            let is_open = job == root || own.end.is_none() && (is_sure || own.run.is_some());
            let is_backfill = flow.resumes == 0 && self.backfill_of(id.flow).is_some();
            (is_open && !is_backfill).then_some(DueWork::open(flow.scheduled_at, own.run.or(flow.members.first()?.run)))
        });
        let others = lone.map(|run| (run.scheduled_at, run.id)).chain(waiting.map(|fire| (fire.scheduled_at, fire.id)));
        others.map(|(due, run)| DueWork::open(due, Some(run))).chain(in_flows).filter(|_| !mutation::is(Mutation::DeadlineIgnoresOpen))
    }
}

/// The deadline of one job.
pub(crate) struct DeadlineOf<'a> {
    pub ledger: &'a mut Ledger,
    pub job: JobId,
}

impl DeadlineOf<'_> {
    fn change(&mut self, change: impl FnOnce(&mut Watch)) {
        if let Some(watch) = self.ledger.work.watches.get_mut(&self.job) {
            change(Arc::make_mut(watch));
        }
    }

    /// Takes the result of a scheduled occurrence, before the health of its job does.
    pub(super) fn note(&mut self, work: &Work) {
        let root = work.place.and_then(|(flow, _)| self.ledger.group(flow)?.members.first());
        let is_root_excused = root.is_none_or(|root| root.verdict().result == OccurrenceResult::Excused);
        let progress = Progress::of(work.verdict, is_root_excused, work.at);
        if let Some(progress) = progress.filter(|it| *it != Progress::Empty || !self.ledger.is_for_failure(self.job)) {
            self.change(|watch| watch.note(DueWork { times: work.times(), run: Some(work.run.id), verdict: work.verdict, progress }));
        }
        // Work that is done sends the recovery itself. But an open poll that turns out idle can end the alarm, too.
        if let Some(over) = self.review(Some(work.due())).filter(|_| !matches!(progress, Some(Progress::Done(_)))) {
            self.tell_over(work.at, over);
        }
    }

    pub fn update(&mut self, at: UnixMs, version: u64, update: DeadlineUpdate) {
        let Some(current) = self.ledger.watch(self.job).filter(|watch| watch.version == version).map(|watch| watch.day) else { return };
        match (update, current) {
            (DeadlineUpdate::Begin(day), None) => {
                let decided = self.ledger.decided_up_to(self.ledger.root_of(self.job));
                self.change(|watch| {
                    watch.day = Some(day);
                    watch.known_since = watch.known_since.min(decided.max(at) + 1);
                });
            }
            (DeadlineUpdate::Begin(day), Some(ahead)) if at < ahead.since => self.set_back(at, day),
            (DeadlineUpdate::Recall { since, mut results, ends }, _) => self.change(|watch| {
                // The ledger's own result is never older than the one from the history.
                results.retain(|past| watch.results.iter().all(|own| own.times.last != past.times.last));
                results.into_iter().for_each(|past| watch.note(past));
                ends.into_iter().for_each(|end| watch.note_end(end));
                watch.known_since = watch.known_since.min(since);
            }),
            (DeadlineUpdate::Judge { next, undecided }, Some(day)) if day.deadline == next.since => self.judge(at, day, next, undecided),
            (DeadlineUpdate::Begin(_) | DeadlineUpdate::Judge { .. }, _) => {}
        }
    }

    /// Forgets the days that a wrong clock has reached. An alarm about one ends with the next success.
    fn set_back(&mut self, at: UnixMs, day: Day) {
        self.change(|watch| {
            watch.day = Some(day);
            watch.last.take_if(|last| last.day.deadline > at);
            watch.results.retain(|it| it.times.last <= at);
            watch.ends.retain(|end| *end <= at);
        });
        if !self.ledger.watch(self.job).is_some_and(Watch::is_overdue) {
            Alarms(self.ledger).drop_deadline(self.job);
        }
    }

    fn judge(&mut self, at: UnixMs, day: Day, next: Day, undecided: Option<UnixMs>) {
        if let Some(due) = undecided.filter(|due| *due > self.ledger.decided_up_to(self.ledger.root_of(self.job))) {
            self.change(|watch| watch.note(DueWork::open(due, None)));
        }
        let work = self.ledger.deciding_work(self.job, day).filter(|_| !self.ledger.lacks_results(self.job, day));
        // The end of the work counts, so an outage over the deadline hides nothing.
        let judged = work.map(|work| Judged { day, is_met: work.done_at().is_some_and(|done| done <= day.deadline), work });
        self.change(|watch| {
            watch.day = Some(if mutation::is(Mutation::DeadlineStays) { day } else { next });
            watch.last = judged.or(watch.last);
            watch.forget_before(watch.last.map_or(day.since, |last| last.day.since));
            work.and_then(|work| work.done_at()).into_iter().for_each(|done| watch.note_end(done));
        });
        let Some(judged) = judged else { return };
        if !judged.is_met {
            let (_, report) = self.report(at, judged);
            Alarms(self.ledger).tell_deadline(at, report);
        }
        if let Some(over) = judged.work.done_at().map(|_| judged).or_else(|| self.review(None)) {
            Alarms(self.ledger).drop_deadline(self.job);
            self.tell_over(at, over);
        }
    }

    /// Returns the missed deadline if work has now made up for it. The flow of the time that has `ended` can still be among the open ones.
    fn review(&mut self, ended: Option<UnixMs>) -> Option<Judged> {
        let watch = self.ledger.watch(self.job).filter(|watch| watch.is_overdue())?;
        let mut last = watch.last?;
        let own = watch.deciding(last.day, self.ledger.open_work(self.job).filter(|open| Some(open.times.last) != ended));
        let later = watch.results.iter().copied().filter(|it| it.times.first >= last.day.deadline);
        let lacks_input = watch.lacks_input(last.day);
        last.work = own.into_iter().chain(later).find(|it| it.done_at().is_some()).or(own)?;
        self.change(|watch| watch.last = Some(last));
        let done = last.work.done_at()?;
        let due = last.work.times.last;
        let is_late_input = lacks_input && due < last.day.deadline + LATE_INPUT_MS;
        self.change(|watch| {
            watch.note_end(done);
            watch.made_up = is_late_input.then_some((last.day.deadline, due));
        });
        Alarms(self.ledger).drop_deadline(self.job);
        Some(last)
    }

    fn tell_over(&mut self, at: UnixMs, judged: Judged) {
        let (work, report) = self.report(at, judged);
        Alarms(self.ledger).end_deadline(&work, &report);
    }

    /// The message has a stand-in for a run that only the database has, or that is the root's.
    fn report(&self, at: UnixMs, judged: Judged) -> (Work, Report) {
        let DueWork { run, verdict, .. } = judged.work;
        let due = judged.work.due_in(judged.day);
        let state = match (verdict.result, verdict.cause) {
            (OccurrenceResult::Open, _) if run.is_some() => RunState::Queued,
            (OccurrenceResult::Done, _) => RunState::Succeeded,
            (_, Some(Cause::TimedOut)) => RunState::TimedOut,
            (_, Some(Cause::Lost)) => RunState::Lost,
            (OccurrenceResult::Failed | OccurrenceResult::Incomplete, _) => RunState::Failed,
            _ => RunState::Skipped,
        };
        let root = self.ledger.root_of(self.job);
        let id = run.unwrap_or_else(|| self.ledger.launch_id(root, due));
        let trigger = if root == self.job { Trigger::Schedule } else { Trigger::After };
        let own = self.ledger.open_run(id).filter(|open| open.job == self.job).map(|open| open.to_run(self.ledger));
        // The parameters of the root are not for the targets of a step.
        let source = if own.is_some() { id } else { RunId(uuid::Uuid::nil()) };
        let stand_in =
            || Run { finished_at: judged.work.done_at(), ..blank(id, self.job, self.ledger.packed_job(self.job), trigger, due, state) };
        let work = Work { source, root, ..Work::of(Arc::new(own.unwrap_or_else(stand_in)), verdict, at) };
        let report = work.report(self.ledger).with(Remark::Deadline(Box::new(judged)));
        (work, report)
    }
}

impl Alarms<'_> {
    /// Each missed deadline is news, also while the alarm of an earlier one is open.
    fn tell_deadline(&mut self, at: UnixMs, report: Report) {
        let Some(rule) = self.0.rule_for(report.run.job_id) else { return };
        if let Some(alarm) = self.0.work.alarms.get_mut(&report.run.job_id) {
            Arc::make_mut(alarm).heard.retain(|(event, _)| *event != Event::Overdue);
        }
        self.open(at, Event::Overdue, rule, report);
    }

    /// From now on, a success can end the alarm.
    pub(super) fn drop_deadline(&mut self, job: JobId) {
        if let Some(alarm) = self.0.work.alarms.get_mut(&job) {
            Arc::make_mut(alarm).deadline = None;
        }
    }

    /// Sends the recovery for work that has ended earlier, unless the job has another problem.
    fn end_deadline(&mut self, work: &Work, report: &Report) {
        let job = work.job();
        let is_slow = self.0.work.alarms.get(&job).is_some_and(|alarm| alarm.slow.is_some());
        if is_slow || self.0.health().of(job).is_some() || !self.0.was_told(job, Event::Overdue) {
            return;
        }
        self.forget(job);
        if let Some(rule) = self.0.rule_for(job).filter(|rule| rule.on.contains(&Event::Recovery)) {
            self.send(work.at, Event::Recovery, &rule, report, 0);
        }
        self.ping(work);
    }
}
