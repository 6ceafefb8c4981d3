//! Keeps the rows of ended runs until the database has them (PROTOCOL F2).

use std::collections::BTreeSet;
use std::sync::Arc;

use crate::apply::facts;
use crate::apply::turn::Turn;
use crate::command::{Effect, Lane, Reply};
use crate::state::{Ledger, Output, change_bytes};
use chrono_flow_model::{Run, RunId};

/// Maximum number of recorded runs with missing output. The oldest are forgotten first.
const OUTPUTS_MAX: usize = 100_000;

/// Keeps a row for the database. It replaces an earlier row of the same run.
pub(crate) fn add_row(ledger: &mut Ledger, turn: &mut Turn, row: Arc<Run>) {
    let place = turn.place();
    if let Some(older) = ledger.unrecorded_runs.insert(row.id, place).and_then(|older| ledger.unrecorded.remove(&older)) {
        ledger.unrecorded_counts.remove(&older.job_name);
    }
    ledger.unrecorded_counts.add(&row.job_name);
    ledger.unrecorded.insert(place, row);
}

pub(crate) fn recorded(ledger: &mut Ledger, turn: &mut Turn, lane: Lane, up_to: u64, without_output: &[RunId]) -> Reply {
    turn.touch(Effect::Unrecorded);
    match lane {
        Lane::Changes => {
            while let Some((place, change)) = ledger.changes.first().filter(|(place, _)| place.0 <= up_to) {
                let (place, bytes) = (*place, change_bytes(change));
                ledger.changes.remove(&place);
                ledger.changes_bytes = ledger.changes_bytes.saturating_sub(bytes);
            }
            ledger.recorded.changes = ledger.recorded.changes.max(up_to);
        }
        Lane::Runs => {
            let without_output = BTreeSet::from_iter(without_output);
            let rows = ledger.unrecorded.clone();
            // Often, few rows stay. New maps of those cost less than the removals.
            let stay = || rows.iter().rev().take_while(|(place, _)| place.0 > up_to);
            let are_replaced = rows.range(..=(up_to, u32::MAX)).count() > rows.len() / 2;
            if are_replaced {
                ledger.unrecorded = stay().map(|(place, run)| (*place, run.clone())).collect();
                ledger.unrecorded_runs = stay().map(|(place, run)| (run.id, *place)).collect();
            }
            for (place, run) in rows.range(..=(up_to, u32::MAX)) {
                if !are_replaced {
                    ledger.unrecorded.remove(place);
                    ledger.unrecorded_runs.remove(&run.id);
                }
                ledger.unrecorded_counts.remove(&run.job_name);
                facts::forget_recorded(ledger, run.id);
                keep_output(ledger, run, place.0, without_output.contains(&run.id));
            }
            ledger.coverage.note_recorded(up_to);
            ledger.recorded.runs = ledger.recorded.runs.max(up_to);
        }
    }
    Reply::Done
}

/// Notes a run whose worker must keep the output until the database has it.
fn keep_output(ledger: &mut Ledger, run: &Run, closed_at: u64, is_missing: bool) {
    match run.worker_id.as_ref().filter(|_| is_missing).cloned() {
        Some(worker) => {
            // If the row was written again, the index of the run's end stays.
            let closed_at = ledger.outputs.get(&run.id).map_or(closed_at, |known| known.closed_at);
            ledger.outputs.insert(run.id, Output { worker, closed_at });
            if let Some(oldest) = ledger.outputs.get_min().map(|(run, _)| *run).filter(|_| ledger.outputs.len() > OUTPUTS_MAX) {
                ledger.outputs.remove(&oldest);
            }
        }
        None => drop(ledger.outputs.remove(&run.id)),
    }
}

pub(crate) fn forget_output(ledger: &mut Ledger, run: RunId) -> Reply {
    // A row that is about to be written again still needs its output.
    if !ledger.unrecorded_runs.contains_key(&run) {
        ledger.outputs.remove(&run);
    }
    Reply::Done
}
