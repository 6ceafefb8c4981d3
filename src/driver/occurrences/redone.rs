//! Finds the later run that may have done the work of an undone occurrence, although it is no repair.

use std::collections::HashMap;
use std::collections::hash_map::Entry;

use chrono_flow_engine::api::{EngineError, KeyFilter, OccurrenceQuery};
use chrono_flow_model::{JobId, Occurrence, OccurrenceResult, RunId};

use super::reader::Reader;

/// The search covers this many of the newest occurrences of a job.
const SEARCHED_MAX: usize = 50;

/// Reads the newest occurrences of each job once.
#[derive(Default)]
pub struct Redone(HashMap<JobId, Vec<Occurrence>>);

impl Redone {
    /// `family` begins with the root.
    pub async fn find(&mut self, reader: &mut Reader<'_>, family: &[Occurrence]) -> Result<Option<RunId>, EngineError> {
        let Some(root) = family.first().filter(|root| root.result.is_undone() && root.count == 1) else { return Ok(None) };
        let cause = root.step.as_ref().and_then(|step| step.job_id);
        let own = family.iter().find(|it| Some(it.job_id) == cause).unwrap_or(root);
        let all = OccurrenceQuery { job: Some(own.job_id), limit: SEARCHED_MAX, ..OccurrenceQuery::default() };
        if let Some(key) = &own.key {
            let query = OccurrenceQuery { key: KeyFilter::Only(key.clone()), since: Some(own.due_at + 1), ..all.clone() };
            if let Some(twin) = reader.page(&query).await?.occurrences.iter().find(|it| does_work_of(it, own)) {
                return Ok(Some(twin.run_id));
            }
        }
        let newest = match self.0.entry(own.job_id) {
            Entry::Occupied(known) => known.into_mut(),
            Entry::Vacant(place) => place.insert(reader.page(&all).await?.occurrences),
        };
        Ok(by_hand(own, newest))
    }
}

/// A manual run stands in for work only until the schedule runs again. For a timer, only parameters can show that it was meant.
fn by_hand(own: &Occurrence, newest_first: &[Occurrence]) -> Option<RunId> {
    let later = newest_first.iter().rev().filter(|it| it.due_at > own.due_at && it.key.is_none());
    let mut manual = later.take_while(|it| it.is_manual || own.key.is_some() || !it.result.has_run()).filter(|it| it.is_manual);
    manual.find(|it| does_work_of(it, own)).filter(|_| own.key.is_none() || !own.parameters.is_empty()).map(|it| it.run_id)
}

fn does_work_of(later: &Occurrence, own: &Occurrence) -> bool {
    // Work that has never started may lack the defaults.
    let has_same_values = later.parameters == own.parameters || own.result == OccurrenceResult::Missed && own.parameters.is_empty();
    later.verdict().is_success() && !later.is_repaired && has_same_values
}
