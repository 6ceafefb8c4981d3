//! Tells the targets of a job when its health changes (PROTOCOL K3).
//!
//! Invariants:
//! - A target hears each kind of problem of a job once, until the recovery.
//! - A target that hears of a cause does not also hear of its effects on the root, or on later steps, unless only their rules remind.

use std::collections::BTreeSet;
use std::sync::Arc;

use crate::messages::{ALL, About};
use crate::occurrences::{Alarm, Remark, Report, is_slow};
use crate::state::Ledger;
use chrono_flow_model::jobs::folder::{lies_in, split};
use chrono_flow_model::level::OCCURRENCES;
use chrono_flow_model::{
    Backfill, Cause, Concern, Event, JobHealth, JobId, OccurrenceResult, Reason, Rule, Run, TargetKind, Times, Trigger, Undone, UnixMs,
    Verdict,
};

use super::work::{Origin, Work};

/// Healthchecks only logs a notice, and takes five pings a minute. So it gets none while this many messages wait.
const PINGS_MAX: u32 = 3;

pub(crate) struct Alarms<'a>(pub &'a mut Ledger);

impl Alarms<'_> {
    /// Reports work that is not done, by the rule of its job.
    pub(super) fn raise(&mut self, work: &Work, event: Event) {
        let Some(mut rule) = self.0.rule_for(work.job()) else { return self.forget(work.job()) };
        if event == Event::Failure && self.0.health().failures(work.job()) < rule.after_failures {
            return;
        }
        rule.to.retain(|target| !self.hears_cause(work, target) || rule.remind_after_ms.is_some() && !self.is_reminded(work, target));
        let report = work.report(self.0);
        self.open(work.at, event, rule, report);
    }

    /// Reports work that has failed after a later success. It opens no alarm.
    pub(super) fn tell_once(&mut self, work: &Work, event: Event) {
        let rule_of = |job: JobId, event: Event| {
            let is_enough = |rule: &Rule| event != Event::Failure || rule.after_failures == 1 || work.origin != Origin::Live;
            self.0.rule_for(job).filter(|rule| rule.on.contains(&event) && is_enough(rule))
        };
        let Some(mut rule) = rule_of(work.job(), event) else { return };
        let of_step =
            work.blame.filter(|(_, flow)| flow.result == OccurrenceResult::Failed).and_then(|(step, _)| rule_of(step, Event::Failure));
        let is_later_step = work.job() != work.root;
        rule.to.retain(|target| {
            !(of_step.as_ref().is_some_and(|rule| rule.to.contains(target)) || is_later_step && self.hears_cause(work, target))
        });
        let report = work.report(self.0).with(Remark::Overtaken);
        self.notice(work.at, event, &rule, &report);
    }

    /// Whether a target gets the cause of this work from another job.
    fn hears_cause(&self, work: &Work, target: &str) -> bool {
        let Some((culprit, flow)) = work.blame else { return false };
        let has_heard = |alarm: &Arc<Alarm>| alarm.heard.iter().any(|(event, name)| **name == *target && !is_slow(*event));
        let is_told = |alarm: &&Arc<Alarm>| alarm.due == work.due() && culprit != work.job();
        if self.0.work.alarms.get(&culprit).filter(is_told).is_some_and(has_heard) {
            return true;
        }
        // A later step leaves it to the rule of its root, which may wait for `after_failures`.
        let event = match flow.concern() {
            _ if work.job() == work.root => return false,
            Concern::Failure => Event::Failure,
            Concern::Missed => Event::Missed,
            // A root that gives way tells nothing until it hangs. That is too late for a step that is missed.
            Concern::GaveWay if work.verdict.concern() == Concern::GaveWay || work.origin != Origin::Live => Event::Missed,
            Concern::GaveWay | Concern::Success | Concern::Idle | Concern::Nothing => return self.heard_of_parent(work, target),
        };
        self.0.rule_for(work.root).is_some_and(|rule| rule.on.contains(&event) && rule.to.iter().any(|name| **name == *target))
    }

    /// Whether the job that tells the cause of this work also reminds a target of it.
    fn is_reminded(&self, work: &Work, target: &str) -> bool {
        let tellers = work.blame.map(|(culprit, _)| culprit).into_iter().chain([work.root]).filter(|job| *job != work.job());
        let mut rules = tellers.filter_map(|job| self.0.rule_for(job));
        rules.any(|rule| rule.remind_after_ms.is_some() && rule.to.iter().any(|name| **name == *target))
    }

    /// After a paused or replaced step, only the first one that did not run says so.
    fn heard_of_parent(&self, work: &Work, target: &str) -> bool {
        let earlier = self.0.with_ancestors(self.0.parents_of(work.job()));
        let mut alarms = earlier.iter().filter_map(|job| self.0.work.alarms.get(job));
        alarms.any(|alarm| alarm.due == work.due() && alarm.heard.contains(&(Event::Missed, target.into())))
    }

    /// Sends a problem to those targets of the rule that have not heard it.
    pub(super) fn open(&mut self, at: UnixMs, event: Event, mut rule: Rule, report: Report) {
        let job = report.run.job_id;
        if !rule.on.contains(&event) || rule.to.is_empty() {
            return;
        }
        let is_new = !self.0.notifications.troubles.entry(job).or_default().begin(event, &rule).is_empty();
        let alarm = Arc::make_mut(self.0.work.alarms.entry(job).or_insert_with(|| Arc::new(Alarm::new(at))));
        rule.to.retain(|target| alarm.heard.insert((event, target.clone())) || is_new);
        if !rule.to.is_empty() {
            alarm.told_at = at;
        }
        alarm.add(event, &report);
        self.send(at, event, &rule, &report, self.0.health().failures(job));
    }

    /// Handles a success of a job that has no undone work since. `ended` is the trouble that it has ended.
    pub(super) fn succeed(&mut self, work: &Work, ended: Option<&JobHealth>, failures: u32) {
        let has_alarm = self.0.notifications.troubles.contains_key(&work.job());
        // The leader finds slow runs while they are open. These can be over before it looks.
        let may_be_slow = work.run.trigger == Trigger::CatchUp || work.place.is_some();
        if has_alarm || may_be_slow {
            self.recover(work, ended, failures);
        }
        let is_current =
            matches!(work.origin, Origin::Live | Origin::Repair { is_overtaken: false }) && !work.is_partial && work.verdict.is_success();
        if is_current || ended.is_some() {
            self.ping(work);
        }
    }

    fn recover(&mut self, work: &Work, ended: Option<&JobHealth>, failures: u32) {
        let job = work.job();
        let Some(mut rule) = self.0.rule_for(job) else { return self.forget(job) };
        let report = work.report(self.0);
        let alarm = self.0.work.alarms.get(&job).cloned();

        // Slowness ends with work that is in time, and not older than the slow one, once that has ended.
        let is_timed = work.origin == Origin::Live && work.verdict != Verdict::NOT_NEEDED;
        let slow_now = Vec::from_iter(rule.out_of_time(&report.detail.complete(Run::clone(&work.run)), work.at).filter(|_| is_timed));
        let is_behind = |due: UnixMs| due > work.due() || due < work.due() && self.0.is_open_at(job, due);
        let slow = alarm.as_ref().and_then(|alarm| alarm.slow.as_ref());
        let stays_slow = slow.is_some_and(|(_, slow)| is_behind(slow.run.scheduled_at) || work.is_partial && slow.detail.flow.is_some());
        let is_overdue = alarm.as_ref().is_some_and(|alarm| alarm.deadline.is_some());
        let stays = |event: &Event| {
            slow_now.contains(event) || stays_slow && is_slow(*event) || is_overdue && matches!(event, Event::Overdue | Event::Recovery)
        };

        let told = self.0.notifications.troubles.get(&job).map(|trouble| trouble.told.clone()).unwrap_or_default();
        if !slow_now.is_empty() || told.iter().any(stays) {
            self.0.notifications.troubles.entry(job).or_default().told.retain(stays);
            self.0.work.alarms.get_mut(&job).into_iter().for_each(|alarm| Arc::make_mut(alarm).retain(stays));
            return slow_now.iter().for_each(|event| self.open(work.at, *event, rule.clone(), report.clone()));
        }
        self.forget(job);
        if !told.is_empty() && rule.on.contains(&Event::Recovery) {
            // The other targets of a step have heard the cause, and get the recovery of that.
            if let Some(alarm) = alarm.filter(|_| told == [Event::Missed]) {
                rule.to.retain(|target| alarm.heard.contains(&(Event::Missed, target.clone())));
            }
            let left = ended.into_iter().flat_map(JobHealth::left).collect();
            self.send(work.at, Event::Recovery, &rule, &report.with(Remark::Left(left)), failures);
        }
    }

    /// Reports a success to Healthchecks, whatever the events of the rule are. A step leaves the checks of its root to that.
    pub(super) fn ping(&mut self, work: &Work) {
        for target in self.0.checks_of(work.job()) {
            let is_of_root = || self.0.rule_for(work.root).is_some_and(|rule| rule.to.contains(&target));
            if work.job() == work.root || !is_of_root() && self.0.may_ping(work.source, &target) {
                self.0.collect(&target, work.at, Event::Recovery, ALL, (work.run.clone(), 0));
            }
        }
    }

    pub(super) fn send(&mut self, at: UnixMs, event: Event, rule: &Rule, report: &Report, failures: u32) {
        for target in &rule.to {
            if let Some(number) = self.0.tell_target(target, at, event, rule.folder.as_deref(), (report.run.clone(), failures)) {
                self.attach(number, report);
            }
        }
    }

    /// Sends a message that opens no alarm. It stands alone, so that a target with a state can tell it from one that does.
    fn notice(&mut self, at: UnixMs, event: Event, rule: &Rule, report: &Report) {
        for target in &rule.to {
            let is_busy = self.0.notifications.targets.get(target).is_some_and(|delivery| delivery.waiting >= PINGS_MAX);
            if is_busy && self.0.is_monitor(target, TargetKind::Healthchecks) {
                continue;
            }
            let run = (report.run.clone(), 1);
            if !self.0.is_full(target) {
                let number = self.0.add(target.clone(), at, About::Jobs { event, folder: None, runs: vec![run], count: 1 }, false);
                self.attach(number, report);
            } else {
                let number = self.0.count_beyond_limit(target, at, event, run);
                self.attach(number, report);
            }
        }
    }

    /// Keeps the detail for the run that a message has just taken.
    fn attach(&mut self, number: u64, report: &Report) {
        if let Some(message) = self.0.notifications.messages.get(&number)
            && let About::Jobs { runs, count, .. } = &message.about
            && (*count == runs.len() as u64 || runs.last().is_some_and(|(last, _)| Arc::ptr_eq(last, &report.run)))
        {
            self.0.work.details.insert(
                (message.id, runs.len().saturating_sub(1) as u32),
                (report.run.job_id, report.run.id, Arc::new(report.detail.clone())),
            );
        }
    }

    pub(super) fn forget(&mut self, job: JobId) {
        if self.0.notifications.troubles.contains_key(&job) {
            self.0.notifications.troubles.remove(&job);
            self.0.work.alarms.remove(&job);
        }
    }

    /// Sends each target one message about the failures of a backfill that has ended. That of the root goes first.
    pub fn report_backfill(&mut self, at: UnixMs, backfill: &Backfill) {
        let kept = self.0.work.of_backfills.range((backfill.id, JobId(i64::MIN))..=(backfill.id, JobId(i64::MAX)));
        let mut reports: Vec<Arc<Report>> = kept.map(|(_, report)| report.clone()).collect();
        reports.sort_by_key(|report| report.run.job_id != backfill.job_id);
        let mut heard = BTreeSet::new();
        for report in reports {
            self.0.work.of_backfills.remove(&(backfill.id, report.run.job_id));
            let event = if report.detail.verdict.concern() == Concern::Missed { Event::Missed } else { Event::Failure };
            let Some(mut rule) = self.0.rule_for(report.run.job_id) else { continue };
            // Later times of the backfill may have ended in the other way.
            if let Some(event) = [event, Event::Failure].into_iter().find(|event| rule.on.contains(event)) {
                rule.to.retain(|target| heard.insert(target.clone()));
                self.notice(at, event, &rule, &report);
            }
        }
    }

    /// A job is being paused or deleted. Its later steps outside `folder` get no more runs, and their owners have not asked for that.
    pub fn tell_cut_off(&mut self, at: UnixMs, job: JobId, folder: Option<&str>) {
        let Some(own) =
            self.0.jobs.get(&job).filter(|_| self.0.level() >= OCCURRENCES && self.0.children_of(job).next().is_some()).cloned()
        else {
            return;
        };
        let folder = folder.unwrap_or(split(own.head().name).0);
        let verdict = Verdict::new(OccurrenceResult::Missed, Cause::Upstream);
        for step in self.0.later_steps(job) {
            let is_foreign = |name: &str| split(name).0 != folder && (folder.is_empty() || !lies_in(name, folder));
            if !self.0.jobs.get(&step).is_some_and(|it| is_foreign(it.head().name) && !self.0.is_paused(it, at)) {
                continue;
            }
            let work = Work::of(Arc::new(self.0.skipped_row(step, at, Reason::Upstream, at)), verdict, at);
            // It stands for no due time. Only a later success ends it.
            self.0
                .work
                .health
                .fail(step, Undone { times: Times { count: 0, ..work.times() }, verdict, run: work.run.id, is_partial: false });
            if let Some(rule) = self.0.rule_for(step) {
                let report = work.report(self.0).with(Remark::CutOff);
                self.open(at, Event::Missed, rule, report);
            }
        }
    }
}
