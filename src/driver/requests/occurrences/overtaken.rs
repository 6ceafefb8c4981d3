//! Finds the steps of a repair that have a newer success (PROTOCOL K2).
//!
//! If Tuesday is done and the repair of Monday fails, that must open no alarm. The ledger does not keep the successes of a healthy
//! job, so the request reads them from the history, and brings them along as `Repair::overtaken`.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;

use crate::occurrences::reader::Reader;
use crate::state::shared::EngineState;
use chrono_flow_interface::EngineError;
use chrono_flow_model::{JobId, UnixMs};

/// Each step costs a query. A failed repair of a further step opens an alarm, even if a later time of that step is done.
const ASKED_STEPS_MAX: usize = 100;

/// For one due time. Not for timers: the success of one says nothing about another (PROTOCOL K7).
pub(super) async fn steps(inner: &EngineState, root: JobId, due: UnixMs) -> Result<Vec<JobId>, EngineError> {
    NewestDone::default().overtaken_steps(&mut Reader::strict(inner), root, due).await
}

/// The newest due time that is done, for each job that was looked up.
#[derive(Default)]
pub(super) struct NewestDone(BTreeMap<JobId, Option<UnixMs>>);

impl NewestDone {
    /// Ask for the oldest time first. Its queries then also serve the later ones.
    pub async fn overtaken_steps(&mut self, reader: &mut Reader<'_>, root: JobId, due: UnixMs) -> Result<Vec<JobId>, EngineError> {
        let later_steps = reader.ledger.later_steps(root).into_iter().take(ASKED_STEPS_MAX);
        let mut overtaken = Vec::new();
        for job in [root].into_iter().chain(later_steps) {
            let newest = match self.0.entry(job) {
                Entry::Occupied(known) => *known.get(),
                Entry::Vacant(place) => *place.insert(reader.newest_done(job, Some(due)).await?.map(|done| done.due_at)),
            };
            if newest > Some(due) {
                overtaken.push(job);
                // The success of a root covers all its steps. But a manual flow can begin at a step, whose success covers only itself.
                if !reader.ledger.graph().is_step(job) {
                    break;
                }
            }
        }
        Ok(overtaken)
    }
}
