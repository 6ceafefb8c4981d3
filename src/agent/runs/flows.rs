//! The values of runs (PROTOCOL I5), and the ends that other runs wait for.

use std::sync::Arc;

use chrono_flow_model::flows::member::{FLOW_ID_VARIABLE, SHARD_VARIABLE};
use chrono_flow_model::flows::values;
use chrono_flow_model::{Overlap, RunId, Trigger, Values};

use super::{Ended, Launch, Live, Phase, Record, Runs, Token};

/// The search for another part of a fan-out ends after this many runs.
const SEARCHED_RUNS_MAX: usize = 1_024;

impl Runs {
    /// Notes the values that a command has written, or why they can't be used. Call it before [`Runs::group_gone`], which may end the run.
    pub fn wrote(&mut self, token: Token, written: Result<Values, String>) {
        if let Some((_, _, live)) = self.live(token) {
            live.written = Some(written);
        }
    }

    /// Whether another run may start as soon as the leader has the end of this one.
    pub(super) fn is_awaited(&self, launch: &Launch) -> bool {
        let spec = &launch.spec;
        let is_sibling = |run: RunId| {
            let other = match self.held.get(&run).map(|held| &held.phase) {
                Some(Phase::Waiting(waiting)) => &waiting.launch,
                Some(Phase::Live(live)) => &live.waited.launch,
                Some(Phase::Ended { .. }) | None => return false,
            };
            other.origin.job == launch.origin.job && other.flow() == launch.flow()
        };
        let is_one_of_many = spec.parameters.contains_key(SHARD_VARIABLE)
            && spec.fan_out.as_ref().is_none_or(|fan_out| fan_out.parallel_max.is_none())
            && self.tokens.values().copied().chain(self.queue.runs()).take(SEARCHED_RUNS_MAX).any(is_sibling);
        // The retry of a backfill's run looks like that of a manual run.
        let may_be_backfill = launch.origin.trigger == Trigger::Backfill || launch.origin.is_by_hand && launch.origin.retry_of.is_some();
        let holds_up_timers = launch.origin.trigger.is_timer() && spec.overlap != Overlap::Allow;
        may_be_backfill || holds_up_timers || !spec.locks.is_empty() || launch.flow().is_some() && !is_one_of_many
    }
}

impl Launch {
    /// The priority for a slot. Ordinary runs must not overtake a holder of locks, because an urgent run may wait for those.
    pub(super) fn priority(&self) -> i32 {
        if self.spec.locks.is_empty() { self.spec.priority } else { self.spec.priority.max(0) }
    }

    /// The id of the run's flow.
    pub(crate) fn flow(&self) -> Option<&str> {
        self.spec.parameters.get(FLOW_ID_VARIABLE)?.as_deref()
    }
}

impl Live {
    /// The run ends before the guardian has read its file. A later step must not start without its values.
    pub(super) fn lose_values(&mut self, why: &str) {
        if self.is_in_flow && !self.group_gone {
            self.written.get_or_insert_with(|| Err(why.to_owned()));
        }
    }

    /// The values of a successful command, or the error of its run.
    pub(super) fn take_values(&mut self) -> Result<Values, String> {
        let written = self.written.take().transpose().map_err(|why| values::refusal(&why))?;
        // Release 2 can't read a journal with values, and a worker may go back to it while the cluster has no flows.
        Ok(written.filter(|_| self.is_in_flow || self.is_kept).unwrap_or_default())
    }
}

impl Ended {
    /// The values come first, so a journal that breaks off never has a success without them.
    pub(super) fn records(self: &Arc<Ended>) -> impl Iterator<Item = Record> + use<> {
        let values = (!self.values.is_empty()).then(|| Record::Values { run: self.run, values: self.values.clone() });
        let image = self.image.clone().map(|digest| Record::Image { run: self.run, digest });
        super::secrets_record(self.run, &self.secrets).into_iter().chain(values).chain([Record::Ended(self.clone())]).chain(image)
    }
}
