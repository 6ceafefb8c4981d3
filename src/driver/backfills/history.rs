//! Reads from the history which instants a backfill must run.

use std::collections::{BTreeMap, BTreeSet};

use crate::state::shared::EngineState;
use chrono_flow_engine::api::{EngineError, FlowError};
use chrono_flow_engine::query::calendars::backfill::reach_ms;
use chrono_flow_engine::query::{flow, live_runs};
use chrono_flow_ledger::Ledger;
use chrono_flow_model::schedule::Due;
use chrono_flow_model::{Job, JobId, Only, Reason, Run, RunState, Trigger, UnixMs};
use chrono_flow_store::{RunCursor, RunFilter};

const ROWS_MAX: u32 = 2_000;
/// The rows that are read around the instants, for runs that have moved.
const NEIGHBOURS_MAX: u32 = 500;

#[derive(Default)]
pub struct Chosen {
    pub instants: Vec<Due>,
    /// A run of the schedule or a backfill between the instants. So the schedule or the calendar was different at that time.
    pub stranger: Option<UnixMs>,
}

/// The facts about a span of time.
#[derive(Default)]
struct Past {
    /// For each instant, the run that is open or has ended last. Runs that never started don't count.
    runs: BTreeMap<UnixMs, Run>,
    /// The new instants of fires that have moved.
    moved: BTreeMap<UnixMs, UnixMs>,
    /// First and last instant of the times for which a restored server has no record.
    unknown: Vec<(UnixMs, UnixMs)>,
}

impl Past {
    fn add(&mut self, run: Run) {
        self.moved.extend(run.moved_from.filter(|_| run.state != RunState::Skipped).map(|from| (from, run.scheduled_at)));
        match run.state {
            _ if run.is_part() || run.trigger == Trigger::Manual => {}
            _ if run.reason == Some(Reason::Unknown) => self.unknown.push((run.skipped_from.unwrap_or(run.scheduled_at), run.scheduled_at)),
            RunState::Skipped => {}
            RunState::Cancelled if run.started_at.is_none() => {}
            _ if self.runs.get(&run.scheduled_at).is_some_and(|known| order(known) >= order(&run)) => {}
            _ => drop(self.runs.insert(run.scheduled_at, run)),
        }
    }
}

/// An open run comes after those that have ended.
fn order(run: &Run) -> (UnixMs, u32) {
    (run.finished_at.unwrap_or(UnixMs::MAX), run.attempt)
}

/// Filters instants, which must be in order. Fails with `EngineError::Flow` if the history can't know about one of them.
pub async fn choose(inner: &EngineState, job: &Job, only: Only, due: &[Due]) -> Result<Chosen, EngineError> {
    let Some((first, last)) = due.first().zip(due.last()).filter(|_| only != Only::All) else {
        return Ok(Chosen { instants: due.to_vec(), stranger: None });
    };
    // A fire may have run at its own instant, before its calendar was edited.
    let origins = || due.iter().filter_map(|due| due.moved_from);
    let ledger = inner.shared.ledger();
    let reach_ms = reach_ms(job, first.at, NEIGHBOURS_MAX);
    let (since, to) = (origins().fold(first.at, UnixMs::min) - reach_ms, origins().fold(last.at, UnixMs::max) + reach_ms);
    let mut past = read(inner, &ledger, job.id, since, to).await?;
    past.unknown.extend(ledger.restored().map(|it| (it.backup_at.max(job.created_at) + 1, it.resumed_after.unwrap_or(UnixMs::MAX))));
    // Read last, so that it covers the rows that were deleted meanwhile. A younger job has lost none.
    let cut_at = inner.volatile.database.note(inner.store.deleted_up_to().await)?.filter(|cut_at| *cut_at >= job.created_at);
    let (mut chosen, mut known) = (Chosen::default(), BTreeSet::new());
    for &Due { at, moved_from } in due {
        let places = [Some(at), moved_from, past.moved.get(&moved_from.unwrap_or(at)).copied()];
        known.extend(places.into_iter().flatten());
        let is_wanted = match places.iter().flatten().filter_map(|place| past.runs.get(place)).max_by_key(|run| order(run)) {
            Some(run) => only == Only::Failed && run.state.is_final() && has_failed(inner, &ledger, run).await?,
            None => {
                let deleted =
                    cut_at.filter(|cut_at| at <= *cut_at).map(|cut_at| format!("runs up to {cut_at} were deleted as old history"));
                let unknown = past.unknown.iter().find(|(from, to)| (*from..=*to).contains(&at));
                if let Some(cause) = deleted.or(unknown.map(|(from, to)| format!("a restore left the time from {from} to {to} unknown"))) {
                    let cause = format!("the history can't tell whether the job ran at {at}, because {cause}");
                    return Err(FlowError::new("history_unknown", cause, "Leave out that time, or set `only` to `all`").into());
                }
                only == Only::Missing
            }
        };
        chosen.instants.extend(is_wanted.then_some(Due { at, moved_from }));
    }
    let mut others = past.runs.range(first.at..=last.at).filter(|(at, _)| !known.contains(*at));
    chosen.stranger = others.find(|(_, run)| matches!(run.trigger, Trigger::Schedule | Trigger::Backfill)).map(|(at, _)| *at);
    Ok(chosen)
}

async fn read(inner: &EngineState, ledger: &Ledger, job: JobId, first: UnixMs, last: UnixMs) -> Result<Past, EngineError> {
    let filter = RunFilter { job: Some(job), states: Vec::new(), since: Some(first), until: Some(last + 1) };
    let (mut past, mut after, live) = (Past::default(), None, filter.clone());
    // Reads the ledger first. A run that is recorded in between is then in the database.
    let live = inner.look(ledger.clone(), move |ledger| live_runs::runs(ledger, &live, None, usize::MAX)).await;
    live.into_iter().for_each(|run| past.add(ledger.with_parameters(run)));
    loop {
        let rows = inner.volatile.database.note(inner.store.runs(&filter, after, ROWS_MAX).await)?;
        after = rows.get(ROWS_MAX as usize - 1).map(RunCursor::of);
        rows.into_iter().filter(|run| !ledger.has_run(run.id)).for_each(|run| past.add(run));
        if after.is_none() {
            return Ok(past);
        }
    }
}

async fn has_failed(inner: &EngineState, ledger: &Ledger, run: &Run) -> Result<bool, EngineError> {
    Ok(!matches!(state_with_flow(inner, ledger, run).await?, RunState::Succeeded | RunState::Running))
}

/// The state of a run, or that of its flow if it is a root.
pub async fn state_with_flow(inner: &EngineState, ledger: &Ledger, run: &Run) -> Result<RunState, EngineError> {
    let Some(id) = run.flow.as_ref().filter(|place| place.steps > 1).map(|place| place.id) else { return Ok(run.state) };
    let live = inner.look(ledger.clone(), move |ledger| flow::live_rows(ledger, id)).await;
    let live: Vec<Run> = live.into_iter().map(|run| ledger.with_parameters(run)).collect();
    let stored = inner.store.runs_of_flow(id, run.scheduled_at, None).await?;
    Ok(flow::view(ledger, id, stored.iter().chain(&live)).map_or(run.state, |flow| flow.state))
}
