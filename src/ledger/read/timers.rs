//! Says whether a job may get another timer, and whether its timers may start (PROTOCOL M).

use crate::command::TimerResult;
use crate::state::Ledger;
use crate::timers::TimerState;
use chrono_flow_model::jobs::folder::top_of;
use chrono_flow_model::limits::{TIMERS_BYTES_MAX, TIMERS_RESERVE_BYTES};
use chrono_flow_model::testing::mutation::{self, Mutation};
use chrono_flow_model::{JobId, UnixMs};

impl<'a> TimerRules<'a> {
    /// A number that changes with each revision of a job and of its later steps.
    pub fn version(self, job: JobId) -> u64 {
        let heads = std::iter::once(job).chain(self.ledger.later_steps(job)).filter_map(|job| Some(self.ledger.jobs.get(&job)?.head()));
        heads.flat_map(|head| [head.id.0 as u64, head.revision]).fold(0, |sum, part| (sum ^ part).wrapping_mul(0x100_0000_01b3))
    }

    /// The folder of a job that has reached its `timers_max`, with that limit.
    pub fn folder_full_of_timers(self, job: JobId) -> Option<(&'a str, u32)> {
        let policies = self.ledger.policies().policies_of(self.ledger.jobs.get(&job)?.head().name);
        let mut limits = policies.filter_map(|(folder, policy)| Some((folder, policy.timers_max?)));
        limits.find(|(folder, max)| self.ledger.timers.len_in(folder) >= u64::from(*max) && !mutation::is(Mutation::TimersNotCounted))
    }

    /// The limit that keeps a job from getting one more timer.
    pub fn timer_limit(self, job: JobId) -> Option<TimerResult> {
        self.folder_full_of_timers(job).map(|_| TimerResult::FolderFull).or_else(|| self.size_limit(job, true))
    }

    pub(crate) fn size_limit(self, job: JobId, grows: bool) -> Option<TimerResult> {
        // Jobs count too, because both must fit into one snapshot.
        let bytes = self.ledger.timers.bytes().saturating_add(self.ledger.jobs_bytes.min(TIMERS_BYTES_MAX / 4 * 3));
        let has_reserve = || {
            let top = self.ledger.jobs.get(&job).map_or("", |job| top_of(job.head().name));
            !top.is_empty()
                && self.ledger.timers.usage_in(top).bytes < TIMERS_RESERVE_BYTES
                && bytes < TIMERS_BYTES_MAX + TIMERS_BYTES_MAX / 4
        };
        if grows && bytes >= TIMERS_BYTES_MAX && !has_reserve() {
            return Some(TimerResult::ClusterFull);
        }
        self.ledger.timers.unrecorded().is_full().then_some(TimerResult::RecordFull)
    }

    pub fn timer_hold(self, job: JobId, now: UnixMs) -> Option<TimerHold> {
        let packed = self.ledger.jobs.get(&job)?;
        let is_behind_fire =
            || self.ledger.waiting_of(job).next().is_some_and(|fire| Some(fire.scheduled_at) <= self.ledger.timers.next_at(job));
        if !self.ledger.has_begun || self.ledger.unknown_until().is_some() || self.ledger.timers.unsettled_up_to().is_some() {
            Some(TimerHold::Restore)
        } else if self.ledger.is_paused(packed, now) {
            Some(TimerHold::Pause)
        } else {
            // The fan-outs of fires can follow each other without a gap. So the parts of a timer meet theirs one by one.
            let is_behind_timer =
                || self.ledger.flows.open_of(job).any(|(id, _)| id.step.is_some() && self.ledger.key_of(id.flow).is_some());
            let is_busy = || self.ledger.gate().is_taken(job) || is_behind_timer() || is_behind_fire();
            (packed.is_strict() && is_busy()).then_some(TimerHold::Overlap)
        }
    }
}

/// The limits and holds of timers.
#[derive(Clone, Copy)]
pub struct TimerRules<'a> {
    pub(super) ledger: &'a Ledger,
}

impl Ledger {
    #[doc(hidden)]
    pub fn timer_rules(&self) -> TimerRules<'_> {
        TimerRules { ledger: self }
    }

    #[doc(hidden)]
    pub fn timers(&self) -> &TimerState {
        &self.timers
    }
}

/// The reason why no timer of a job can be released.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum TimerHold {
    Restore,
    Pause,
    Overlap,
}
