//! Collects all runs of some occurrences, and has them judged.

use std::collections::{BTreeMap, BTreeSet};

use crate::state::shared::EngineState;
use chrono_flow_engine::query::live_runs;
use chrono_flow_engine::query::occurrences::live::{self, Sought, Today};
use chrono_flow_interface::EngineError;
use chrono_flow_ledger::Ledger;
use chrono_flow_model::occurrences::history::{self, Family};
use chrono_flow_model::schedule::{Due, JobFires};
use chrono_flow_model::{Date, JobId, Occurrence, OccurrenceResult, Run, RunId, RunState, TimerName, Trigger, UnixMs, Verdict};
use chrono_flow_store::{RunFilter, StoreError};

/// This many runs are read to find those of several skipped times that have run since.
const REPAIRS_MAX: u32 = 20_000;

/// Reads by one state of the ledger. A run that is recorded after that state is then in both.
pub struct Reader<'a> {
    pub inner: &'a EngineState,
    pub ledger: Ledger,
    /// Without the database, it fails. Otherwise it goes on with the ledger alone.
    pub needs_database: bool,
    pub is_from_ledger: bool,
    /// It reads all parts, and not only those that a verdict depends on.
    pub wants_parts: bool,
}

/// The runs that are read so far, and what they are complete for.
#[derive(Default)]
pub struct Found {
    pub runs: BTreeMap<RunId, Run>,
    pub read: Sought,
}

impl<'a> Reader<'a> {
    pub fn strict(inner: &'a EngineState) -> Reader<'a> {
        Reader { inner, ledger: inner.shared.ledger(), needs_database: true, is_from_ledger: false, wants_parts: false }
    }

    pub fn lenient(inner: &'a EngineState) -> Reader<'a> {
        Reader { needs_database: false, ..Reader::strict(inner) }
    }

    /// Runs a query. After an outage has shown, nobody waits for the database again.
    pub async fn stored<T: Default>(&mut self, query: impl Future<Output = Result<T, StoreError>>) -> Result<T, EngineError> {
        if self.is_from_ledger {
            return Ok(T::default());
        }
        match query.await {
            Err(StoreError::Unavailable(_)) if !self.needs_database => {
                self.is_from_ledger = true;
                Ok(T::default())
            }
            result => Ok(result?),
        }
    }

    /// The occurrences of these jobs for these due times, with those of their roots and steps.
    pub async fn families_at(&mut self, times: impl IntoIterator<Item = (JobId, UnixMs)>) -> Result<Vec<Family>, EngineError> {
        let with_roots = times.into_iter().flat_map(|(job, due)| [(job, due), (self.ledger.graph().root_of(job), due)]).collect();
        self.complete(Found::default(), Sought { times: with_roots, ..Sought::default() }).await
    }

    /// The occurrences of these timers and deliveries, with those of their roots and steps.
    pub async fn families_of(&mut self, timers: impl IntoIterator<Item = TimerName>) -> Result<Vec<Family>, EngineError> {
        let timers = BTreeSet::from_iter(timers);
        let mut families = self.complete(Found::default(), Sought { timers: timers.clone(), ..Sought::default() }).await?;
        families.retain(|family| family.runs.iter().filter_map(TimerName::of).any(|name| timers.contains(&name)));
        Ok(families)
    }

    pub async fn family_with(&mut self, run: RunId) -> Result<Family, EngineError> {
        let row = match self.ledger.run(run) {
            Some(live) => self.ledger.with_parameters(live),
            None => self.inner.store.run(run).await?.ok_or(EngineError::NoSuchRun)?,
        };
        let families = self.complete(Found { runs: BTreeMap::from([(run, row)]), ..Found::default() }, Sought::default()).await?;
        families.into_iter().find(|family| family.run(run).is_some()).ok_or(EngineError::NoSuchRun)
    }

    /// The flow of a step that has outlived it, as far as the history has it.
    pub async fn flow_of_stray(&mut self, step: &Run) -> Result<Option<Family>, EngineError> {
        let root = self.ledger.graph().root_of(step.job_id);
        Ok(self
            .families_at([(root, step.scheduled_at)])
            .await?
            .into_iter()
            .find(|family| family.of(root).is_some_and(|it| it.key.is_none())))
    }

    /// Follows the runs that were found to all others of their occurrences.
    pub async fn complete(&mut self, mut found: Found, mut next: Sought) -> Result<Vec<Family>, EngineError> {
        let store = &self.inner.store;
        loop {
            self.follow(&found, &mut next);
            let asked = std::mem::take(&mut next);
            let Sought { times, timers, flows } = &asked;
            if times.is_empty() && timers.is_empty() && flows.is_empty() {
                break;
            }
            if !timers.is_empty() {
                let rows = self.stored(store.runs_of_timers(timers)).await?;
                // A late result has no key in the ledger.
                let live = rows.iter().filter_map(|row| self.ledger.run(row.id)).collect();
                self.add_live(&mut found, live);
                self.add_stored(&mut found, rows);
            }
            if !times.is_empty() {
                let known =
                    found.runs.values().filter(|run| times.contains(&(run.job_id, run.scheduled_at)) && !self.ledger.has_run(run.id));
                let known = Vec::from_iter(known.map(|run| run.id));
                let rows = self.stored(store.runs_at(&Vec::from_iter(times.iter().copied()), &known)).await?;
                self.add_stored(&mut found, rows);
            }
            if !flows.is_empty() {
                let rows = self.stored(store.steps_of_flows(&Vec::from_iter(flows.iter().copied()))).await?;
                self.add_stored(&mut found, rows);
            }
            found.read.times.extend(times);
            found.read.timers.extend(timers.iter().cloned());
            found.read.flows.extend(flows);
            let live = self.inner.look(self.ledger.clone(), move |ledger| live::runs(ledger, &asked)).await;
            self.add_live(&mut found, live);
        }

        let with_parts = found.runs.values().filter(|run| history::needs_parts(run) || self.wants_parts && run.has_parts());
        for flow in BTreeSet::from_iter(with_parts.filter_map(flow_of)) {
            let rows = self.stored(store.runs_of_flow(flow, flow.instant(), None)).await?;
            self.add_stored(&mut found, rows);
        }
        let mut runs = Vec::from_iter(
            found.read.flows.iter().flat_map(|flow| live::stand_ins(&self.ledger, *flow, |run| found.runs.contains_key(&run))),
        );
        runs.extend(found.runs.into_values());
        let mut families = history::families(runs, &Today(&self.ledger));
        // The steps of a flow share their date, and the way to the root of a long chain is slow.
        let mut roots = BTreeMap::new();
        let backup_at = self.ledger.restored().map(|restored| restored.backup_at);
        for family in &mut families {
            backup_at.into_iter().for_each(|at| family.doubt_up_to(at));
            let found_by = family.found_by();
            let mut dates = BTreeMap::new();
            for it in &mut family.occurrences {
                let root = *roots.entry(it.job_id).or_insert_with(|| self.ledger.graph().root_of(it.job_id));
                it.date = *dates.entry((root, it.due_at, it.moved_from)).or_insert_with(|| self.date(it, found_by));
            }
        }
        Ok(families)
    }

    /// Adds what is still to read. A step leads to its flow, and the root of that to the other flows for its time or its timer.
    fn follow(&self, found: &Found, next: &mut Sought) {
        for root in found.runs.values().filter(|run| run.flow.as_ref().is_none_or(|place| place.step == 0)) {
            next.timers.extend(TimerName::of(root).filter(|name| !found.read.timers.contains(name)));
            // A retry that has outlived its ledger has no key (PROTOCOL C7).
            if root.key.is_none() || root.state.is_failure() && root.finished_at < Some(self.ledger.founded_at()) {
                next.times.extend(Some((root.job_id, root.scheduled_at)).filter(|time| !found.read.times.contains(time)));
            }
        }
        next.flows.extend(found.runs.values().filter_map(flow_of).filter(|flow| !found.read.flows.contains(flow)));
    }

    fn date(&self, it: &Occurrence, found_by: Option<RunId>) -> Option<Date> {
        let root = self.ledger.packed_job(self.ledger.graph().root_of(it.job_id))?;
        let origin = self.ledger.days().origin_of(root, Due { at: it.due_at, moved_from: it.moved_from }, found_by);
        Some(self.ledger.days().clock_of(root, it.due_at, found_by).date(origin))
    }

    pub fn add_stored(&self, found: &mut Found, rows: Vec<Run>) {
        for row in rows {
            let run = match found.runs.remove(&row.id) {
                Some(known) if self.ledger.has_run(row.id) => corrected(row, known),
                _ => row,
            };
            found.runs.insert(run.id, run);
        }
    }

    pub fn add_live(&self, found: &mut Found, runs: Vec<Run>) {
        let volatile = &self.inner.volatile;
        for run in runs {
            let run = volatile.timeline.complete(self.ledger.with_parameters(run));
            let run = if run.state.is_final() { run } else { volatile.runs.overlay(run, false) };
            let run = found.runs.remove(&run.id).into_iter().fold(run, |live, stored| corrected(stored, live));
            found.runs.insert(run.id, run);
        }
    }

    /// Takes the times that have run since out of several that were skipped together. None if none is left.
    pub async fn without_repaired(&mut self, mut skipped: Occurrence, root: JobId) -> Result<Option<Occurrence>, EngineError> {
        let Some(first) = skipped.first_due_at else { return Ok(Some(skipped)) };
        let filter = RunFilter { job: Some(root), states: RunState::launched(), since: Some(first), until: Some(skipped.due_at + 1) };
        let mut runs = self.stored(self.inner.store.runs(&filter, None, REPAIRS_MAX)).await?;
        runs.extend(self.inner.look(self.ledger.clone(), move |ledger| live_runs::runs(ledger, &filter, None, usize::MAX)).await);
        let has_begun = |result| !matches!(result, OccurrenceResult::Missed | OccurrenceResult::Excused);
        let repairs = runs.iter().filter(|run| matches!(run.trigger, Trigger::Backfill | Trigger::Repeat));
        let (begun, unstarted): (Vec<_>, Vec<_>) = repairs.partition(|run| has_begun(Verdict::of_run(run).result));
        let mut repaired = BTreeSet::from_iter(begun.iter().map(|run| run.scheduled_at));
        // A step with `on: done` also runs after a root that was cancelled before its start.
        let with_steps = Vec::from_iter(unstarted.iter().filter(|run| run.flow.is_some()).map(|run| (root, run.scheduled_at)));
        let families = self.families_at(with_steps).await?;
        let flows = families.iter().filter_map(|family| family.of(root));
        repaired.extend(flows.filter(|it| it.is_repaired && has_begun(it.result)).map(|it| it.due_at));
        if repaired.is_empty() {
            return Ok(Some(skipped));
        }
        // Today's schedule names the times, if it has not changed.
        let fires = self.ledger.job(root).and_then(|job| JobFires::since_ever(&job).ok());
        if let Some(fires) = fires.filter(|fires| fires.range(first - 1, skipped.due_at) == Some((first, skipped.due_at, skipped.count))) {
            let is_left = |at: &UnixMs| !repaired.contains(at);
            skipped.first_due_at = fires.between(first - 1, skipped.due_at).find(is_left);
            skipped.due_at = fires.last_between(first - 1, skipped.due_at, repaired.len() + 1).into_iter().rfind(is_left).unwrap_or(first);
        }
        skipped.count = skipped.count.saturating_sub(repaired.len() as u64);
        skipped.first_due_at.take_if(|first| *first == skipped.due_at);
        skipped.date = self.date(&skipped, None);
        Ok((skipped.count > 0).then_some(skipped))
    }
}

pub fn flow_of(run: &Run) -> Option<RunId> {
    run.flow.as_ref().map(|place| place.id)
}

/// The ledger's row of a run that was recorded before lacks these fields (PROTOCOL F3).
fn corrected(stored: Run, live: Run) -> Run {
    let has_lost_key = live.key.is_none() && stored.key.is_some();
    Run {
        key: live.key.or(stored.key),
        flow: live.flow.or(stored.flow),
        image_digest: live.image_digest.or(stored.image_digest),
        rolls_back: live.rolls_back || stored.rolls_back,
        backfill_id: live.backfill_id.or(stored.backfill_id),
        decided_at: live.decided_at.or(stored.decided_at),
        parameters: if live.parameters.is_empty() || has_lost_key { stored.parameters } else { live.parameters },
        secrets: if live.secrets.is_empty() { stored.secrets } else { live.secrets },
        ..live
    }
}
