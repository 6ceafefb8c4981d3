//! Counts the timers and deliveries that are not done, and tells their number (PROTOCOL K7).
//!
//! Each is work of its own, so the count falls only by its repair, or when somebody gives it up. The health of the schedule is apart.

use std::sync::Arc;

use crate::apply::{messages, requests};
use crate::command::{PastTimer, Reply, Request};
use crate::groups::Group;
use crate::kind::RunOrigin;
use crate::occurrences::{Remark, Report, is_slow};
use crate::state::{Ledger, RequestResult};
use chrono_flow_model::testing::mutation::{self, Mutation};
use chrono_flow_model::{Concern, Event, JobId, RunId, TargetKind, UnixMs};

use super::recovery::tell_success;
use super::work::Work;

/// Takes the result of the timer or delivery with this key.
pub(super) fn judge_timer(ledger: &mut Ledger, work: &Work, key: Arc<str>) {
    let job = work.job();
    let is_undone = work.verdict.leaves_timer_undone();
    // Somebody has cancelled it. If it was a repair, the earlier failure stays.
    if !is_undone && work.verdict.has_work_left() {
        return;
    }
    let mut was_undone = false;
    if let Some(step) = work.step {
        was_undone = ledger.flows.set_timer_undone(step.group.flow, job, is_undone);
    }
    let name = (work.due(), key);
    ledger.digests.remove(job, &name, was_undone);
    if is_undone {
        let event = if work.verdict.concern() == Concern::Failure { Event::Failure } else { Event::Missed };
        ledger.digests.add(work.root, name, event, work.report(ledger));
    } else if ledger.occurrences().undone_timers(job).is_none() || mutation::is(Mutation::AnyTimerRecovers) {
        all_timers_done(ledger, work);
    }
}

/// A repair goes by today's flow. A step that has left it has no occurrence for this timer any more, so it must not count it.
/// Its work was not done, so its targets hear that it is given up.
pub(super) fn release_former_steps(ledger: &mut Ledger, at: UnixMs, id: RunId, flow: &Group) {
    let (Some(key), Some(round)) = (flow.key(), ledger.flows.round(id)) else { return };
    let has_left = |job: &JobId| flow.members.iter().all(|step| step.job != *job);
    let former_steps = Vec::from_iter(round.undone.iter().copied().filter(has_left));
    for job in former_steps {
        ledger.flows.set_timer_undone(id, job, false);
        let example = ledger.digests.of(job).and_then(|digest| digest.example()).cloned();
        ledger.digests.remove(job, &(flow.scheduled_at, key.into()), true);
        if let Some(example) = example
            && ledger.occurrences().undone_timers(job).is_none()
        {
            end_digest(ledger, at, &example.with(Remark::TimersDismissed(1)));
        }
    }
}

fn all_timers_done(ledger: &mut Ledger, work: &Work) {
    let job = work.job();
    if ledger.digests.of(job).is_some() {
        end_digest(ledger, work.at, &work.report(ledger).with(Remark::TimersDone));
    }
    // A timer that is in time ends an alarm about slow runs, but none about the results of other work.
    let is_only_slow = ledger.alarms.told(job).iter().all(|event| is_slow(*event));
    if is_only_slow && work.verdict.is_success() && ledger.health.of(job).is_none() {
        tell_success(ledger, work, None, 0);
    }
}

/// Forgets the digest of the report's job, and tells the targets that have heard of it.
fn end_digest(ledger: &mut Ledger, at: UnixMs, report: &Report) {
    let job = report.run.job_id;
    let Some(sent) = ledger.digests.end(job) else { return };
    if let Some(mut rule) = ledger.notifications().rule_for(job).filter(|rule| rule.on.contains(&Event::Recovery)) {
        // PagerDuty has one incident for a job. If another alarm has ended meanwhile, that is still open.
        rule.to.retain(|target| sent.to.contains(target) || ledger.notifications().is_monitor(target, TargetKind::Pagerduty));
        messages::send_report(ledger, at, Event::Recovery, &rule, report, 0);
    }
}

pub(super) fn tell_digest(ledger: &mut Ledger, at: UnixMs, job: JobId) {
    let Some((rule, event, example)) = ledger.notifications().due_digest(job, at) else { return };
    let example = example.clone();
    let report = ledger.digests.send(&rule, at, example);
    messages::send_report(ledger, at, event, &rule, &report, 1);
}

pub(crate) fn dismiss_timers(ledger: &mut Ledger, at: UnixMs, request: &Request, root: JobId) -> Reply {
    if let Some(result) = requests::result_of(ledger, request) {
        return result.reply();
    }
    for job in [root].into_iter().chain(ledger.later_steps(root)) {
        if let Some(digest) = ledger.digests.of(job).filter(|digest| job == root || digest.root == root)
            && let Some(example) = digest.example()
        {
            let report = example.clone().with(Remark::TimersDismissed(digest.count()));
            end_digest(ledger, at, &report);
        }
    }
    requests::remember(ledger, request, RequestResult::Resumed);
    Reply::Done
}

/// Takes the next timers that the history has as not done.
pub(crate) fn recall_timers(ledger: &mut Ledger, up_to: (JobId, UnixMs, String), timers: Vec<PastTimer>) {
    if !ledger.health.is_replacing_ledger() || ledger.digests.recalled_up_to() >= Some(&up_to) {
        return;
    }
    ledger.digests.note_recalled(up_to);
    for PastTimer { root, key, run, verdict } in timers {
        // A repair may have ended since the leader read the history.
        if ledger.has_job(run.job_id) && ledger.repairs.verdict((root, run.scheduled_at), Some(&key)).is_none() {
            let key = Arc::<str>::from(key);
            let work =
                Work { root, origin: RunOrigin::Timer, key: Some(key.clone()), ..Work::of(Arc::new(run), verdict, ledger.watermark) };
            judge_timer(ledger, &work, key);
        }
    }
}
