//! Keeps other work from hiding a due time: notes the due times that are not done, and tells of fires that give way (PROTOCOL K2, K3).
//!
//! Only the loss of a rare fire is worth a message. `apply` reads no schedule, because controllers can differ in their zone data. So it
//! notes each such fire, and the leader says which ones are rare.

use std::sync::Arc;

use crate::apply::messages;
use crate::kind::RunOrigin;
use crate::occurrences::{DisplacedFire, Remark};
use crate::state::Ledger;
use chrono_flow_model::testing::mutation::{self, Mutation};
use chrono_flow_model::{Concern, Event, JobId, Rule, UnixMs, level};

use super::work::Work;

/// Takes the result of a due time, after health has.
pub(super) fn note_due_time(ledger: &mut Ledger, work: &Work, concern: Concern) {
    if ledger.level() < level::UNDONE_DUE_TIMES {
        return;
    }
    let job = work.job();
    let is_healthy = ledger.health.of(job).is_none();
    match concern {
        Concern::Failure | Concern::Missed => ledger.undone_times.note_undone(job, work.due(), work.at),
        Concern::Success => ledger.undone_times.settle(job, work.due()),
        Concern::Idle if is_healthy => ledger.undone_times.settle(job, work.due()),
        Concern::Idle | Concern::GaveWay | Concern::Nothing => {}
    }
    // A time that keeps its job in trouble stays, however old it is.
    if is_healthy {
        ledger.undone_times.forget_old(job, work.at);
    }
}

/// Takes the times of a trouble from an earlier level or ledger. That does not say which ones were manual runs, so all count as due times.
pub(crate) fn inherit_due_times(ledger: &mut Ledger, job: JobId) {
    let Some(health) = ledger.health.of(job).cloned() else { return };
    if ledger.level() < level::UNDONE_DUE_TIMES || !ledger.occurrences().has_schedule(job) {
        return;
    }
    for times in health.left() {
        ledger.undone_times.note_undone(job, times.last, times.last);
    }
}

/// Takes work that `overlap` has skipped or stopped. Notes it if it is a fire, and a manual run, a timer or a delivery was in its way.
pub(super) fn note_displaced(ledger: &mut Ledger, work: &Work) {
    let job = work.job();
    let is_fire = work.origin == RunOrigin::Fire && job == work.root;
    if !is_fire || ledger.level() < level::DISPLACED_FIRES || !ledger.has_targets() || mutation::is(Mutation::GivesWayInSilence) {
        return;
    }
    let mut others = ledger.occurrences().other_work(job);
    // A manual run of a later step has replaced that step.
    if let Some(blame) = work.blame.filter(|blame| blame.culprit != job) {
        others.extend(ledger.occurrences().other_work(blame.culprit));
    }
    if others.is_empty() || rule_for_missed(ledger, job).is_none() {
        return;
    }
    let awaits = others.iter().find(|other| other.is_like_fire).map(|other| other.due);
    let report = Arc::new(work.report(ledger).with(Remark::Displaced));
    ledger.displaced_fires.note(DisplacedFire { report, at: work.at, awaits });
}

/// Takes any result of a root. It may be that of the run which does the work of a displaced fire, or that of the fire's repair.
pub(super) fn note_for_displaced(ledger: &mut Ledger, work: &Work) {
    let is_done = matches!(work.verdict.concern(), Concern::Success | Concern::Idle);
    if !work.origin.is_for_due_time() {
        ledger.displaced_fires.note_result(work.job(), work.due(), is_done);
    } else if is_done {
        ledger.displaced_fires.take(work.job(), work.due());
    }
}

/// Takes the leader's answer. The message opens no alarm, because no later run does the work of this time.
pub(crate) fn tell_displaced(ledger: &mut Ledger, at: UnixMs, job: JobId, due: UnixMs, is_rare: bool) {
    let Some(fire) = ledger.displaced_fires.take(job, due) else { return };
    if is_rare && let Some(rule) = rule_for_missed(ledger, job) {
        messages::send_notice(ledger, at, Event::Missed, &rule, &fire.report);
    }
}

fn rule_for_missed(ledger: &Ledger, job: JobId) -> Option<Rule> {
    ledger.notifications().rule_for(job).filter(|rule| rule.on.contains(&Event::Missed) && !rule.to.is_empty())
}
