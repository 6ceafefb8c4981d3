//! Creates several jobs, with ids in their order.

use crate::requests::forward::FORWARDED_MAX;
use crate::state::queue::{ENTRY_BYTES_MAX, weight};
use crate::state::shared::EngineHandle;
use chrono_flow_interface::{Changed, EngineError, JobChange, Requester};
use chrono_flow_model::JobSpec;

use super::one::Prepared;

impl EngineHandle {
    /// The ledger applies the commands of an entry in their order, so many jobs share an entry and its fsync. An entry is proposed when the
    /// previous one is applied.
    pub(crate) async fn create_jobs(&self, jobs: Vec<(JobSpec, Requester)>) -> Vec<Result<Changed, EngineError>> {
        let (mut results, mut waiting) = (Vec::new(), Vec::new());
        for (place, (spec, requester)) in jobs.into_iter().enumerate() {
            match self.prepare(JobChange::Create(spec), requester).await {
                Ok(prepared) => waiting.push((place, prepared)),
                Err(error) => results.push((place, Err(error))),
            }
        }
        while !waiting.is_empty() {
            let mut entry: Vec<(usize, Prepared)> = waiting.drain(..fitting(&waiting, self.inner.shared.current().level())).collect();
            let commands = entry.iter_mut().flat_map(|(_, prepared)| std::mem::take(&mut prepared.commands)).collect();
            match self.inner.propose_each(commands).await {
                Ok(replies) => {
                    for ((place, prepared), reply) in entry.into_iter().zip(replies) {
                        results.push((place, self.finish(prepared, reply).await));
                    }
                }
                Err(error) => {
                    // After a temporary error, the caller repeats the request. Later jobs must not get their ids before that.
                    if !matches!(error, EngineError::Conflict(_)) {
                        entry.append(&mut waiting);
                    }
                    results.extend(entry.into_iter().map(|(place, _)| (place, Err(error.clone()))));
                }
            }
        }
        results.sort_by_key(|(place, _)| *place);
        results.into_iter().map(|(_, result)| result).collect()
    }
}

/// The number of first changes that fit into one entry: at least one. A job that needs a higher level than the cluster has would fail the
/// whole entry, so it shares none with the others.
fn fitting(waiting: &[(usize, Prepared)], level: u32) -> usize {
    let is_too_new = |prepared: &Prepared| prepared.commands[0].level() > level;
    let (mut count, mut bytes) = (0, 0);
    let fits = |(_, prepared): &&(usize, Prepared)| {
        (count, bytes) = (count + prepared.commands.len(), bytes + prepared.commands.iter().map(weight).sum::<usize>());
        count <= FORWARDED_MAX && bytes <= ENTRY_BYTES_MAX && is_too_new(prepared) == is_too_new(&waiting[0].1)
    };
    waiting.iter().take_while(fits).count().max(1)
}
