//! Sets, replaces and deletes timers, and accepts deliveries (PROTOCOL M2, M3, M5, M6).

use crate::apply::turn::Turn;
use crate::command::{Reply, TimerChange, TimerResult};
use crate::state::Ledger;
use crate::timers::{Mark, Trace};
use chrono_flow_model::flows::values;
use chrono_flow_model::jobs::folder::top_of;
use chrono_flow_model::limits::{DELIVERY_KEPT_MS, TIMERS_BYTES_MAX, TIMERS_RESERVE_BYTES};
use chrono_flow_model::runs::timer::past_ms;
use chrono_flow_model::testing::mutation::{self, Mutation};
use chrono_flow_model::{JobId, Outcome, Reason, RunId, RunState, Timer, TimerEdit, Trigger};

impl TimerChange {
    /// A request for the owner's own timers, whose parameters were checked by this ledger.
    pub fn new(ledger: &Ledger, random: u64, job: JobId, owner: impl Into<String>, edits: Vec<TimerEdit>) -> TimerChange {
        let request = (ledger.applied, random);
        TimerChange {
            request,
            at: ledger.watermark,
            job,
            rules: ledger.timer_rules(job),
            owner: owner.into(),
            may_change_others: false,
            edits,
        }
    }

    /// Whether it can start anything. If not, it needs no good clock.
    pub fn may_fire(&self) -> bool {
        !self.edits.iter().all(|edit| matches!(edit, TimerEdit::Delete { .. }))
    }

    fn may_change(&self, timer: &Timer) -> bool {
        self.may_change_others || timer.owner == self.owner || mutation::is(Mutation::TimerOwnerNotChecked)
    }
}

impl Ledger {
    /// A number that changes with each revision of a job and of its later steps.
    #[doc(hidden)]
    pub fn timer_rules(&self, job: JobId) -> u64 {
        let heads = std::iter::once(job).chain(self.later_steps(job)).filter_map(|job| Some(self.jobs.get(&job)?.head()));
        heads.flat_map(|head| [head.id.0 as u64, head.revision]).fold(0, |sum, part| (sum ^ part).wrapping_mul(0x100_0000_01b3))
    }

    /// The folder of a job that has reached its `timers_max`, with that limit.
    #[doc(hidden)]
    pub fn folder_full_of_timers(&self, job: JobId) -> Option<(&str, u32)> {
        let policies = self.policies_of(self.jobs.get(&job)?.head().name);
        let mut limits = policies.filter_map(|(folder, policy)| Some((folder, policy.timers_max?)));
        limits.find(|(folder, max)| self.timers_in(folder) >= u64::from(*max) && !mutation::is(Mutation::TimersNotCounted))
    }

    /// The limit that keeps a job from getting one more timer.
    #[doc(hidden)]
    pub fn timer_limit(&self, job: JobId) -> Option<TimerResult> {
        self.folder_full_of_timers(job).map(|_| TimerResult::FolderFull).or_else(|| self.size_limit(job, true))
    }

    fn size_limit(&self, job: JobId, grows: bool) -> Option<TimerResult> {
        // Jobs count too, because both must fit into one snapshot.
        let bytes = self.timers.usage.bytes.saturating_add(self.jobs_bytes.min(TIMERS_BYTES_MAX / 4 * 3));
        let has_reserve = || {
            let top = self.jobs.get(&job).map_or("", |job| top_of(job.head().name));
            !top.is_empty() && self.timers.usage_in(top).bytes < TIMERS_RESERVE_BYTES && bytes < TIMERS_BYTES_MAX + TIMERS_BYTES_MAX / 4
        };
        if grows && bytes >= TIMERS_BYTES_MAX && !has_reserve() {
            return Some(TimerResult::ClusterFull);
        }
        self.timers.unrecorded.is_full().then_some(TimerResult::RecordFull)
    }

    pub(super) fn change_timers(&mut self, turn: &mut Turn, mut change: TimerChange) -> Reply {
        let TimerChange { request, job, .. } = change;
        if let Some(results) = self.timers.requests.results(request).filter(|_| !mutation::is(Mutation::RepeatsTimerChange)) {
            return Reply::Timers(results);
        }
        // An index that this log has not reached is from a lost ledger.
        if self.timers.requests.may_be_forgotten(request) || request.0 >= turn.index {
            return Reply::Refused;
        }
        if !self.has_begun {
            return Reply::NotYet;
        }
        let Some(current) = self.jobs.get(&job).map(|job| job.head().revision) else { return Reply::NoSuchJob };
        if change.may_fire() && change.rules != self.timer_rules(job) {
            return Reply::Stale { current };
        }
        if change.may_fire() && self.timers.queue(job).is_some_and(|queue| Some(self.watermark) < queue.closed_until) {
            return Reply::NotYet;
        }
        let edits = std::mem::take(&mut change.edits);
        let results = Vec::from_iter(edits.into_iter().map(|edit| self.edit_timer(turn, &change, edit)));
        self.timers.requests.remember(request, change.at, &results);
        Reply::Timers(results)
    }

    fn edit_timer(&mut self, turn: &mut Turn, change: &TimerChange, edit: TimerEdit) -> TimerResult {
        let job = change.job;
        let timer = |trigger, at, key, parameters| Timer { job, at, number: 0, trigger, key, owner: change.owner.clone(), parameters };
        match edit {
            TimerEdit::Set { key, at, parameters } => self.set_timer(turn, change, timer(Trigger::Timer, at, key, parameters)),
            TimerEdit::Deliver { key, ids, parameters } => self.deliver(turn, timer(Trigger::Hook, change.at, key, parameters), &ids),
            TimerEdit::Delete { key } => match self.timers.get(job, &key).or_else(|| self.delivery(job, &key)) {
                None if self.timers.memory.has_key(job, &key) => TimerResult::TooLate,
                None => TimerResult::Missing,
                Some(old) if !change.may_change(&old) => TimerResult::NotOwner,
                Some(old) => self.withdraw(turn, change, &old).err().unwrap_or(TimerResult::Deleted),
            },
        }
    }

    /// The keys of deliveries need not be unique, so the id of its run names one.
    fn delivery(&self, job: JobId, run: &str) -> Option<Timer> {
        self.timers.of_run(job, RunId(run.parse().ok()?)).filter(|timer| timer.trigger == Trigger::Hook)
    }

    fn set_timer(&mut self, turn: &mut Turn, change: &TimerChange, mut new: Timer) -> TimerResult {
        let job = new.job;
        // This comes first, so that a late repetition does not replace the next timer with its key.
        let ended = self.timers.memory.of_timer(job, &new.key, new.at);
        if let Some(trace) = ended.filter(|_| !mutation::is(Mutation::ForgetsEndedTimers)) {
            return if trace == Trace::of_timer(job, &new.parameters) { TimerResult::Repeated } else { TimerResult::TooLate };
        }
        let old = self.timers.get(job, &new.key);
        let objection = match &old {
            Some(old) if !change.may_change(old) => Some(TimerResult::NotOwner),
            Some(old) if old.at == new.at && old.parameters == new.parameters => Some(TimerResult::Repeated),
            _ if new.at < change.at - past_ms() => Some(TimerResult::TooOld),
            Some(old) => self.size_limit(job, values::size(&new.parameters) > values::size(&old.parameters)),
            None => self.timer_limit(job),
        };
        if let Some(result) = objection.or_else(|| self.withdraw(turn, change, old.as_ref()?).err()) {
            return result;
        }
        let result = if old.is_some() { TimerResult::Replaced } else { TimerResult::Created };
        // An application can still delete its timer after an operator has moved it.
        new.owner = old.map_or(new.owner, |old| old.owner);
        self.add_timer(turn, new);
        result
    }

    /// Removes a timer, unless a worker may have started it.
    fn withdraw(&mut self, turn: &mut Turn, change: &TimerChange, timer: &Timer) -> Result<(), TimerResult> {
        if self.timers.is_released(timer) && !mutation::is(Mutation::DeletesStagedTimer) {
            let run = self.open.get(&timer.run_id()).filter(|run| run.assigned.is_none() && !self.is_spread(run.id));
            let run = run.cloned().ok_or(TimerResult::TooLate)?;
            let error = Some("its timer was replaced or deleted".to_owned());
            self.end(turn, &run, &Outcome { error, ..Outcome::unstarted(RunState::Skipped, Some(Reason::Requested), change.at) });
        }
        self.remove_timer(turn, timer);
        Ok(())
    }

    fn deliver(&mut self, turn: &mut Turn, delivery: Timer, ids: &[[u8; 16]]) -> TimerResult {
        if self.timers.delivered(ids).is_some() && !mutation::is(Mutation::ForgetsEndedTimers) {
            return TimerResult::Repeated;
        }
        if let Some(limit) = self.timer_limit(delivery.job) {
            return limit;
        }
        let delivery = self.add_timer(turn, delivery);
        ids.iter().for_each(|id| self.remember_delivery(&delivery, *id));
        TimerResult::Created
    }

    pub(super) fn remember_delivery(&mut self, delivery: &Timer, id: [u8; 16]) {
        self.timers.remember(delivery.job, Mark::of_delivery(id), Trace::Delivery(delivery.run_id()), delivery.at + DELIVERY_KEPT_MS);
    }
}
