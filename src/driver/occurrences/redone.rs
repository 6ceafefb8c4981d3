//! Finds the later run that may do or have done the work of an undone occurrence, although it is no repair.

use std::collections::HashMap;
use std::collections::hash_map::Entry;

use chrono_flow_engine::query::occurrences::repair::Later;
use chrono_flow_interface::{EngineError, KeyFilter, OccurrenceQuery};
use chrono_flow_model::{JobId, Occurrence, OccurrenceResult, UnixMs};

use super::reader::Reader;

/// The search covers this many of the newest occurrences of a job.
const SEARCHED_MAX: usize = 50;
/// That for a repair covers more, because it begins with the day of the oldest work.
const SEARCHED_SINCE_MAX: usize = 5_000;
/// Each step costs a search.
const SEARCHED_STEPS_MAX: usize = 100;

fn later_of(later: &Occurrence, own: &Occurrence) -> Later {
    let is_flow = later.flow_id.is_some() && (!later.is_partial || later.steps.len() > 1);
    Later { run: later.run_id, job: own.job_id, has_steps: is_flow && does_work_of(later, own), has_done_all: false }
}

/// Reads the newest occurrences of each job once.
#[derive(Default)]
pub struct Redone {
    since: Option<UnixMs>,
    newest: HashMap<JobId, Vec<Occurrence>>,
}

impl Redone {
    pub fn since(since: UnixMs) -> Redone {
        Redone { since: Some(since), newest: HashMap::new() }
    }

    /// Newest first.
    pub async fn newest(&mut self, reader: &mut Reader<'_>, job: JobId) -> Result<&[Occurrence], EngineError> {
        let limit = if self.since.is_some() { SEARCHED_SINCE_MAX } else { SEARCHED_MAX };
        Ok(match self.newest.entry(job) {
            Entry::Occupied(known) => known.into_mut(),
            Entry::Vacant(place) => {
                place.insert(reader.page(&OccurrenceQuery { since: self.since, limit, ..newest_of(job) }).await?.occurrences)
            }
        })
    }

    /// The search of `repair`. Unlike `find`, it looks at each step that has work left, and judges a manual run with its whole flow.
    pub async fn find_for_any_step(&mut self, reader: &mut Reader<'_>, family: &[Occurrence]) -> Result<Option<Later>, EngineError> {
        let Some(root) = family.first() else { return Ok(None) };
        if is_left(root)
            && let Some(later) = set_again(reader, root).await?
        {
            return Ok(Some(later));
        }
        let cause = step_with_cause(family).filter(|_| is_left(root));
        let left = family.iter().skip(1).filter(|step| step.result != OccurrenceResult::Open && step.verdict().has_work_left());
        for own in cause.into_iter().chain(left.take(SEARCHED_STEPS_MAX)) {
            self.newest(reader, root.job_id).await?;
            self.newest(reader, own.job_id).await?;
            let of_root = &self.newest[&root.job_id];
            let Some(later) = by_hand_where(own, &self.newest[&own.job_id], |it| is_for_same_work(it, root, of_root)) else { continue };
            // The manual flow has begun at the root, or at this step.
            let flow = of_root.iter().find(|it| it.flow_id.is_some() && it.flow_id == later.flow_id).unwrap_or(later);
            let has_done = |job: &JobId| flow.steps.iter().any(|step| step.job_id == *job && step.verdict().is_success());
            let has_done_all = Some(own) == cause && root.steps_left().iter().all(has_done);
            return Ok(Some(Later { has_done_all, ..later_of(later, own) }));
        }
        Ok(None)
    }

    /// `family` begins with the root.
    pub async fn find(&mut self, reader: &mut Reader<'_>, family: &[Occurrence]) -> Result<Option<Later>, EngineError> {
        let Some(root) = family.first().filter(|root| is_left(root)) else { return Ok(None) };
        if let Some(later) = set_again(reader, root).await? {
            return Ok(Some(later));
        }
        let own = step_with_cause(family).unwrap_or(root);
        let newest = self.newest(reader, own.job_id).await?;
        Ok(by_hand_where(own, newest, |_| true).map(|later| later_of(later, own)))
    }
}

fn is_left(root: &Occurrence) -> bool {
    let has_work_left = root.result.is_undone() || root.result == OccurrenceResult::Excused && root.verdict().has_work_left();
    has_work_left && root.count == 1
}

fn step_with_cause(family: &[Occurrence]) -> Option<&Occurrence> {
    let root = family.first()?;
    let cause = root.step.as_ref().and_then(|step| step.job_id);
    Some(family.iter().find(|it| Some(it.job_id) == cause).unwrap_or(root))
}

/// A step alone can't tell. It may have been skipped in all nights since, and `-p DRY_RUN=true` may have reached only the root.
fn is_for_same_work(manual_step: &Occurrence, root: &Occurrence, of_root: &[Occurrence]) -> bool {
    let is_between = |it: &&Occurrence| root.due_at < it.due_at && it.due_at < manual_step.due_at;
    let has_schedule_run_since = root.key.is_none() && of_root.iter().filter(is_between).any(|it| !it.is_manual && it.result.has_run());
    let manual_root = of_root.iter().find(|it| it.flow_id.is_some() && it.flow_id == manual_step.flow_id);
    !has_schedule_run_since && manual_root.is_none_or(|it| it.may_have_parameters_of(root))
}

fn newest_of(job: JobId) -> OccurrenceQuery {
    OccurrenceQuery { job: Some(job), limit: SEARCHED_MAX, ..OccurrenceQuery::default() }
}

/// A timer with the same key would have replaced this one, had it come in time. So its parameters and its result don't matter.
async fn set_again(reader: &mut Reader<'_>, root: &Occurrence) -> Result<Option<Later>, EngineError> {
    let Some(key) = &root.key else { return Ok(None) };
    let query = OccurrenceQuery { key: KeyFilter::Only(key.clone()), since: Some(root.due_at + 1), ..newest_of(root.job_id) };
    let started = reader.page(&query).await?.occurrences.into_iter().find(|it| it.result != OccurrenceResult::Excused);
    let waiting = reader.ledger.timers().get(root.job_id, key).filter(|timer| timer.at != root.due_at);
    Ok(started.map(|later| later_of(&later, root)).or(waiting.map(|timer| Later {
        run: timer.run_id(),
        job: root.job_id,
        has_steps: false,
        has_done_all: true,
    })))
}

/// A manual run stands in for work only until the schedule runs again. For a timer, only parameters can show that it was meant.
fn by_hand_where<'a>(own: &Occurrence, newest_first: &'a [Occurrence], counts: impl Fn(&Occurrence) -> bool) -> Option<&'a Occurrence> {
    let later = newest_first.iter().rev().filter(|it| it.due_at > own.due_at && it.key.is_none());
    let mut manual = later.take_while(|it| it.is_manual || own.key.is_some() || !it.result.has_run()).filter(|it| it.is_manual);
    manual.find(|it| does_work_of(it, own) && counts(it)).filter(|_| own.key.is_none() || !own.parameters.is_empty())
}

fn does_work_of(later: &Occurrence, own: &Occurrence) -> bool {
    // Its own command counts, and not the steps after it.
    let verdict = later.steps.first().map_or(later.verdict(), |step| step.verdict());
    (verdict.is_success() || verdict.result == OccurrenceResult::Open) && later.may_have_parameters_of(own)
}
