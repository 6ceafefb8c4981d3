//! The part of a turn that concerns workers: which of them can get runs, and their orders. Its cost follows the work, not the workers.

use std::collections::BTreeSet;
use std::sync::Arc;

use crate::orders::delivery::OrderBatch;
use chrono_flow_engine::clock::Reading;
use chrono_flow_ledger::{Effect, Ledger, OpenRun, Session};
use chrono_flow_model::level::{CALENDARS, level_max};
use chrono_flow_model::settings::DRAINED;
use chrono_flow_model::text::lists::first_of;
use chrono_flow_model::text::shell::operand;
use chrono_flow_model::{Overlap, SessionId};

use super::Turns;

/// A worker that acknowledges orders more slowly gets new runs only if all others are slow, too.
const ANSWER_MS_MAX: i64 = 500;
/// The longest wait of orders for the database to supply a last success.
const COVERAGE_WAIT_MS: i64 = 1_000;
/// A view of the fleet is used a millisecond longer for this many workers.
const VIEWED_PER_MS: usize = 25;

impl Turns {
    /// Follows the sessions and their settings from an earlier ledger to the current one.
    pub(super) fn follow_workers(&mut self, before: &Ledger, now: Reading) {
        let (ledger, mut has_changed) = (&self.ledger, !before.all_settings().ptr_eq(self.ledger.all_settings()));
        for id in ledger.sessions_changed_since(before) {
            has_changed = true;
            self.volatile.workers.follow(ledger, id, now);
            if ledger.session(id).is_none() {
                self.busy.remove(&id);
                self.failing.remove(&id);
            }
        }
        if has_changed {
            let names: BTreeSet<&str> = ledger.settings_of(DRAINED.name).map(|(name, _)| name).collect();
            let sessions = ledger.sessions().take_while(|_| !names.is_empty());
            self.drained = sessions.filter(|session| names.contains(&*session.worker.0)).map(|session| session.id).collect();
            self.viewed_until_boot_ms = i64::MIN;
        }
    }

    /// Logs runs of lost workers, and the jobs that wait for them.
    pub(super) fn warn_of_lost_workers(&self, effects: &[Effect]) {
        let ended = effects.iter().filter_map(|effect| match effect {
            Effect::Session(id) if self.licence.is_some() => self.ledger.any_session(*id).filter(|session| session.ended_at.is_some()),
            _ => None,
        });
        for session in ended {
            if let Some(text) = lost_worker(&self.ledger, session) {
                log::warn!("{text}");
            }
        }
    }

    /// Brings `fleet` up to date.
    pub(super) fn view_fleet(&mut self, now: Reading) {
        if now.boot_ms < self.viewed_until_boot_ms {
            return;
        }
        self.viewed_until_boot_ms = now.boot_ms + (self.ledger.sessions_len() / VIEWED_PER_MS) as i64;
        let staging = &self.core.staging;
        let answers = |id: SessionId| match self.busy.get(&id) {
            Some(since) => !self.failing.contains(&id) && now.boot_ms - since.boot_ms <= ANSWER_MS_MAX,
            // If the failed orders are no longer needed, nothing would show that the worker answers again. So such a worker counts as
            // answering.
            None => !(self.failing.contains(&id) && staging.has_orders(id)),
        };
        self.fleet = self.volatile.workers.fleet(&self.ledger, staging, &self.core.full_workers, answers, now.boot_ms);
    }

    /// Whether the orders wait for a last success from the history (PROTOCOL J6). One server raises its level right after an upgrade.
    fn awaits_coverage(&mut self, now: Reading) -> bool {
        let ledger = &self.ledger;
        let is_rising = ledger.level() < CALENDARS && level_max() >= CALENDARS && self.status.members.len() == 1;
        let lacks = |job| ledger.is_unasked(job) || is_rising && ledger.is_strict(job);
        let is_lacking = (is_rising || ledger.unasked_jobs().next().is_some())
            && self.volatile.database.works()
            && ledger
                .open_runs()
                .filter(|run| !self.volatile.runs.has_started(run.id))
                .filter_map(|run| ledger.coverage_source(run))
                .any(lacks);
        self.lacking_since_boot_ms = is_lacking.then(|| self.lacking_since_boot_ms.unwrap_or(now.boot_ms));
        self.lacking_since_boot_ms.is_some_and(|since| now.boot_ms - since < COVERAGE_WAIT_MS)
    }

    /// The next orders for each worker without a batch in flight. Only applied decisions, and only by a leader with a licence (PROTOCOL B1,
    /// B2).
    pub(super) fn orders(&mut self, now: Reading) -> Vec<OrderBatch> {
        if !self.volatile.clocks.is_good() {
            return Vec::new(); // The duration until the start would be wrong.
        }
        if self.awaits_coverage(now) {
            return Vec::new();
        }
        self.core.staging.hand_back(&Vec::from_iter(self.volatile.workers.stopping().union(&self.drained).copied()));
        if now.boot_ms >= self.ask_back_at_boot_ms {
            if !self.core.stuck(now.wall, |run| self.volatile.runs.is_under_way(run, &self.ledger)).is_empty() {
                self.view_fleet(now);
                self.viewed_until_boot_ms = i64::MIN; // The next view knows the full workers.
            }
            self.core.staging.ask_again(|run| self.volatile.runs.has_started(run));
            self.core.ask_back_stuck(&self.ledger, now.wall, &self.fleet, |run| self.volatile.runs.is_under_way(run, &self.ledger));
            self.ask_back_at_boot_ms = now.boot_ms + self.core.stuck_in_ms(&self.ledger, now.wall);
        }
        let mut batches = Vec::new();
        // The result of its batch touches a busy session again.
        for id in self.core.staging.take_touched().into_iter().filter(|id| !self.busy.contains_key(id)) {
            let Some(session) = self.ledger.session(id) else { continue };
            if !self.volatile.workers.has_permit(id, now.boot_ms) || self.ledger.is_revoked(&session.worker) {
                self.core.staging.touch(id);
                continue;
            }
            let orders = self.core.staging.take_orders(id);
            if !orders.is_empty() {
                batches.push(OrderBatch::new(session.clone(), self.status.term, now, orders, &self.ledger));
            }
        }
        self.busy.extend(batches.iter().map(|batch| (batch.session.id, now)));
        batches
    }
}

/// Describes the effects of a silent worker: its runs, and the fires that wait for them. None if it has no runs.
fn lost_worker(ledger: &Ledger, session: &Session) -> Option<String> {
    const NAMED_MAX: usize = 10;
    let is_its = |run: &&Arc<OpenRun>| run.assigned.as_ref().is_some_and(|assigned| assigned.session == session.id);
    let (mut held, mut blocked) = (Vec::new(), BTreeSet::new());
    for (run, job) in ledger.open_runs().filter(is_its).filter_map(|run| Some((run, run.job(ledger)?.head()))) {
        held.push(format!("{} ({:?})", run.id, job.name));
        if job.overlap != Overlap::Allow {
            blocked.insert(format!("{:?}", job.name));
        }
    }
    let list = |names: Vec<String>| first_of(names, NAMED_MAX);
    if held.is_empty() {
        return None;
    }
    let waits =
        if blocked.is_empty() { String::new() } else { format!(". These jobs wait for them: {}", list(blocked.into_iter().collect())) };
    let worker = &session.worker;
    Some(format!(
        "worker {worker} does not respond, so the state of its runs is unknown: {}{waits}. If its machine is gone for good: \
         chrono-flow worker forget {}",
        list(held),
        operand(&worker.0)
    ))
}
