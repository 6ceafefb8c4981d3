//! The parameters of runs, from the request until the database has the run.

use std::sync::Arc;

use crate::command::Reply;
use crate::open_run::OpenRun;
use crate::packed::PackedJob;
use crate::read::inputs::{Parameters, used_by};
use crate::state::Ledger;
use chrono_flow_model::runs::image_digest::DIGEST_ENTRY;
use chrono_flow_model::secrets::{SecretSource, join_sources};
use chrono_flow_model::{RunId, level};

pub(crate) fn set_parameters(ledger: &mut Ledger, run: RunId, parameters: Parameters) -> Reply {
    if ledger.open.contains_key(&run) || ledger.waiting_runs.contains_key(&run) {
        ledger.parameters.insert(run, Arc::new(parameters));
    }
    Reply::Done
}

/// Only a run that has ended gets its digest, so no retry or later step inherits it with the parameters.
pub(crate) fn note_images(ledger: &mut Ledger, index: u64, images: Vec<(RunId, String)>) -> Reply {
    for (run, digest) in images {
        if ledger.closed_at(run) == Some(index) {
            let mut parameters = ledger.parameters.remove(&run).map(Arc::unwrap_or_clone).unwrap_or_default();
            parameters.insert(DIGEST_ENTRY.to_owned(), digest);
            ledger.parameters.insert(run, Arc::new(parameters));
        }
    }
    Reply::Done
}

/// Like `keep_parameters`. Each end of a run comes here, and most runs have none.
pub(super) fn keep_used_parameters(ledger: &mut Ledger, run: &OpenRun) {
    let is_given = ledger.parameters.contains_key(&run.id);
    if is_given || run.job(ledger).is_some_and(PackedJob::may_have_parameters) || ledger.key_of(run.id).is_some() {
        keep_parameters(ledger, run.id);
    }
}

/// Replaces the given values of a run that is about to end by all that it has used, for its row.
pub(super) fn keep_parameters(ledger: &mut Ledger, run: RunId) {
    match used_by(ledger, run) {
        Some(used) if !used.is_empty() && ledger.level() >= level::PARAMETERS_OF_ENDED_RUNS => {
            ledger.parameters.insert(run, Arc::new(used))
        }
        _ => ledger.parameters.remove(&run),
    };
}

/// Only a run that has ended gets them, so no retry or later step inherits them with the parameters.
pub(crate) fn note_sources(ledger: &mut Ledger, index: u64, run: RunId, sources: &[SecretSource]) {
    if ledger.closed_at(run) == Some(index) {
        let parameters = ledger.parameters.remove(&run).map(Arc::unwrap_or_clone).unwrap_or_default();
        ledger.parameters.insert(run, Arc::new(join_sources(parameters, sources)));
    }
}
