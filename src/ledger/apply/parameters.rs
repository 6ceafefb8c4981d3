//! The parameters of runs, from the request until the database has the run.

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::command::Reply;
use crate::state::{Ledger, OpenRun};
use chrono_flow_model::runs::image_digest::DIGEST_ENTRY;
use chrono_flow_model::runs::timer::KEY_ENTRY;
use chrono_flow_model::secrets::split_sources;
use chrono_flow_model::{Run, RunId};

type Parameters = BTreeMap<String, String>;

/// The variables with which a target of kind `job` describes an event. They are about another job, so the run does not show them.
pub(super) const OF_EVENT: &str = "CHRONO_FLOW_EVENT";

impl Ledger {
    /// The parameters that a manual run was given.
    pub fn parameters(&self, run: RunId) -> Option<&Arc<Parameters>> {
        self.parameters.get(&run)
    }

    /// Adds the parameters, the groups and the move to a run of this ledger. Its row lacks them, because the format of rows is frozen.
    pub fn with_parameters(&self, run: Run) -> Run {
        let parameters =
            if run.state.is_final() { self.parameters(run.id).map(|kept| Parameters::clone(kept)) } else { self.used_by(run.id) };
        let (flow, backfill_id) = (self.membership(run.id).cloned().map(Box::new), self.backfill_of(run.id));
        let (mut parameters, secrets) = split_sources(parameters.unwrap_or_default());
        let key = parameters.remove(KEY_ENTRY);
        let image_digest = parameters.remove(DIGEST_ENTRY);
        Run { key, parameters, secrets, image_digest, flow, backfill_id, moved_from: self.moved_from(&run), ..run }
    }

    pub(super) fn set_parameters(&mut self, run: RunId, parameters: Parameters) -> Reply {
        if self.open.contains_key(&run) || self.waiting_runs.contains_key(&run) {
            self.parameters.insert(run, Arc::new(parameters));
        }
        Reply::Done
    }

    /// Only a run that has ended gets its digest, so no retry or later step inherits it with the parameters.
    pub(super) fn note_images(&mut self, index: u64, images: Vec<(RunId, String)>) -> Reply {
        for (run, digest) in images {
            if self.closed_at(run) == Some(index) {
                let mut parameters = self.parameters.remove(&run).map(Arc::unwrap_or_clone).unwrap_or_default();
                parameters.insert(DIGEST_ENTRY.to_owned(), digest);
                self.parameters.insert(run, Arc::new(parameters));
            }
        }
        Reply::Done
    }

    /// Keeps the values of a run that is about to end, for its row. Below level 4, other members would get a different ledger.
    pub(super) fn keep_parameters(&mut self, run: RunId) {
        match self.used_by(run).filter(|used| !used.is_empty() && self.level() >= 4) {
            Some(used) => drop(self.parameters.insert(run, Arc::new(used))),
            None => drop(self.parameters.remove(&run)),
        }
    }

    /// The values that the command of an open or waiting run gets: the given ones, and the defaults of the others.
    fn used_by(&self, run: RunId) -> Option<Parameters> {
        let job = match self.open.get(&run) {
            Some(open) => open.job(self)?,
            None => self.jobs.get(&self.waiting_run(run)?.job)?,
        };
        let given = self.parameters(run).into_iter().flat_map(|given| Parameters::clone(given));
        let key = self.key_of(run).map(|key| (KEY_ENTRY.to_owned(), key.to_owned()));
        let given = given.filter(|(name, _)| !name.starts_with(OF_EVENT)).chain(key);
        let defaults = job.parameters().into_iter().filter_map(|(name, default)| Some((name, default?)));
        Some(defaults.filter(|_| !self.has_lost_values(run)).chain(given).collect())
    }

    /// Whether a lost ledger may have given this run values. Its worker does not report them (PROTOCOL C7).
    pub(super) fn has_lost_values(&self, run: RunId) -> bool {
        let has_parameters = |run: &OpenRun| run.job(self).is_some_and(|job| !job.parameters().is_empty());
        self.is_adopted(run) && self.open.get(&run).is_some_and(|run| (run.is_by_hand || run.trigger.is_timer()) && has_parameters(run))
    }
}
