//! Counts the timers and deliveries that are not done, and tells their number (PROTOCOL K7).
//!
//! Each is work of its own, so the count falls only by its repair, or when somebody gives it up. The health of the schedule is apart.

use std::sync::Arc;

use crate::command::{PastTimer, Reply, Request};
use crate::occurrences::{Digest, Remark, Report, is_slow};
use crate::state::{Ledger, RequestResult};
use chrono_flow_model::testing::mutation::{self, Mutation};
use chrono_flow_model::{Concern, Event, JobHealth, JobId, Rule, TargetKind, TimerName, Undone, UnixMs};

use super::alarms::Alarms;
use super::work::Work;

#[doc(hidden)]
impl Ledger {
    /// The newest timer or delivery of a job that is not done, with the span and the count of all.
    pub fn undone_timers(&self, job: JobId) -> Option<Undone> {
        self.work.digests.get(&job)?.summary()
    }

    /// The name of that one, under the job that has the timer.
    pub fn newest_undone_timer(&self, job: JobId) -> Option<TimerName> {
        let digest = self.work.digests.get(&job)?;
        digest.newest().map(|(due, key)| TimerName { job: digest.root, due: *due, key: key.to_string() })
    }

    /// False for a timer that is done or dismissed, unless it was due among those that are only counted.
    pub fn may_count_timer(&self, timer: &TimerName) -> bool {
        self.work.digests.get(&timer.job).is_some_and(|digest| digest.may_count(&(timer.due, timer.key.as_str().into())))
    }

    /// The health of a job in trouble as users read it: with its timers.
    pub fn whole_health(&self, job: JobId) -> Option<Arc<JobHealth>> {
        let own = self.health().of(job).cloned();
        let Some(timers) = self.undone_timers(job) else { return own };
        Some(Arc::new(Arc::unwrap_or_clone(own.unwrap_or_default()).with_timers(timers)))
    }

    pub fn jobs_in_trouble(&self) -> impl Iterator<Item = (JobId, Arc<JobHealth>)> {
        let only_by_timers = self.work.digests.keys().copied().filter(|job| self.health().of(*job).is_none());
        self.health().iter().map(|(job, _)| job).chain(only_by_timers).filter_map(|job| Some((job, self.whole_health(job)?)))
    }

    /// See `OccurrenceCommand::RecallTimers`.
    pub fn recalled_timer(&self) -> Option<TimerName> {
        self.work.recalled_timer.clone().map(|(job, due, key)| TimerName { job, due, key })
    }
}

/// Takes the result of the timer or delivery with this key.
pub(super) fn judge(ledger: &mut Ledger, work: &Work, key: Arc<str>) {
    let job = work.job();
    let is_undone = work.verdict.leaves_timer_undone();
    // Somebody has cancelled it. If it was a repair, the earlier failure stays.
    if !is_undone && work.verdict.has_work_left() {
        return;
    }
    let was_undone = work.place.is_some_and(|(flow, _)| {
        let undone = &mut ledger.flows.round_mut(flow).undone;
        if is_undone { !undone.insert(job) } else { undone.remove(&job) }
    });
    let name = (work.due(), key);
    if ledger.work.digests.contains_key(&job) {
        digest_of(ledger, job).remove(&name, was_undone);
    }
    if is_undone {
        let event = if work.verdict.concern() == Concern::Failure { Event::Failure } else { Event::Missed };
        let report = work.report(ledger);
        let digest = digest_of(ledger, job);
        digest.add(name, event, report);
        if digest.root != job {
            digest.root = work.root;
        }
    } else if ledger.undone_timers(job).is_none() || mutation::is(Mutation::AnyTimerRecovers) {
        succeed(ledger, work);
    }
}

fn digest_of(ledger: &mut Ledger, job: JobId) -> &mut Digest {
    Arc::make_mut(ledger.work.digests.entry(job).or_default())
}

/// Handles a success when all timers of its job are done.
fn succeed(ledger: &mut Ledger, work: &Work) {
    let job = work.job();
    if ledger.work.digests.contains_key(&job) {
        end(ledger, work.at, work.report(ledger).with(Remark::TimersDone));
    }
    // A timer that is in time ends an alarm about slow runs, but none about the results of other work.
    let is_only_slow = ledger.notifications.troubles.get(&job).is_none_or(|trouble| trouble.told.iter().all(|event| is_slow(*event)));
    if is_only_slow && work.verdict.is_success() && ledger.health().of(job).is_none() {
        Alarms(ledger).succeed(work, None, 0);
    }
}

/// Forgets the digest of the report's job, and tells the targets that have heard of it.
fn end(ledger: &mut Ledger, at: UnixMs, report: Report) {
    let job = report.run.job_id;
    let Some(sent) = ledger.work.digests.remove(&job).and_then(|digest| digest.sent.clone()) else { return };
    if let Some(mut rule) = ledger.rule_for(job).filter(|rule| rule.on.contains(&Event::Recovery)) {
        // PagerDuty has one incident for a job. If another alarm has ended meanwhile, that is still open.
        rule.to.retain(|target| sent.to.contains(target) || ledger.is_monitor(target, TargetKind::Pagerduty));
        Alarms(ledger).send(at, Event::Recovery, &rule, &report, 0);
    }
}

/// The rule and the content of a job's digest, if one is due.
pub(super) fn due_message(ledger: &Ledger, job: JobId, now: UnixMs) -> Option<(Rule, Event, &Report)> {
    let digest = ledger.work.digests.get(&job)?;
    let mut rule = ledger.rule_for(job)?;
    // The digest of a root stands for its steps.
    if let Some((of_root, its_rule)) =
        ledger.work.digests.get(&digest.root).filter(|_| digest.root != job).zip(ledger.rule_for(digest.root))
        && of_root.problem(&its_rule).is_some()
    {
        rule.to.retain(|target| !its_rule.to.contains(target));
    }
    let (event, report) = digest.problem(&rule)?;
    (!rule.to.is_empty() && digest.is_message_due(&rule, now)).then_some((rule, event, report))
}

pub(super) fn tell(ledger: &mut Ledger, at: UnixMs, job: JobId) {
    let Some((rule, event, report)) = due_message(ledger, job, at) else { return };
    let mut report = report.clone();
    let digest = digest_of(ledger, job);
    let count = digest.send(&rule, at);
    report.detail.alarm_since = digest.sent.as_ref().filter(|_| count.new == 0).map(|sent| sent.since);
    let report = report.with(Remark::Timers(digest.root, count));
    Alarms(ledger).send(at, event, &rule, &report, 1);
}

pub(super) fn dismiss(ledger: &mut Ledger, at: UnixMs, request: &Request, root: JobId) -> Reply {
    if let Some(result) = ledger.result_of(request) {
        return result.reply();
    }
    for job in [root].into_iter().chain(ledger.later_steps(root)) {
        if let Some(digest) = ledger.work.digests.get(&job).filter(|digest| job == root || digest.root == root)
            && let Some(example) = digest.example()
        {
            let report = example.clone().with(Remark::TimersDismissed(digest.count()));
            end(ledger, at, report);
        }
    }
    ledger.remember(request, RequestResult::Resumed);
    Reply::Done
}

pub(super) fn recall(ledger: &mut Ledger, up_to: (JobId, UnixMs, String), timers: Vec<PastTimer>) {
    if !ledger.health().is_heir() || ledger.work.recalled_timer.as_ref() >= Some(&up_to) {
        return;
    }
    ledger.work.recalled_timer = Some(up_to);
    for PastTimer { root, key, run, verdict } in timers {
        // A repair may have ended since the leader read the history.
        if ledger.has_job(run.job_id) && ledger.work.timer_repairs.verdict((root, run.scheduled_at), Some(&key)).is_none() {
            let key = Arc::<str>::from(key);
            judge(ledger, &Work { root, key: Some(key.clone()), ..Work::of(Arc::new(run), verdict, ledger.watermark) }, key);
        }
    }
}
