//! Reads what the guards of a repeat need, and has the words for their refusals.

use crate::occurrences::reader::Reader;
use crate::occurrences::redone::Redone;
use chrono_flow_engine::query::occurrences::repair::{Guard, Planner};
use chrono_flow_interface::{EngineError, FlowError};
use chrono_flow_model::occurrences::history::Family;
use chrono_flow_model::occurrences::occurrence::redone_warning;
use chrono_flow_model::occurrences::repair::{ALLOW_REPAIRED_FIELD, RepeatGuards};
use chrono_flow_model::{ErrorCode, RepairRequest, RunId, UnixMs};

/// `family` is that of `run`, which the request names.
pub(super) async fn check(
    reader: &mut Reader<'_>,
    family: &Family,
    run: RunId,
    asked: &RepairRequest,
    guards: RepeatGuards,
    now: UnixMs,
) -> Result<(), EngineError> {
    let run = family.run(run).ok_or(EngineError::NoSuchRun)?;
    let mut root = family.occurrences.first().ok_or(EngineError::NoSuchRun)?.clone();
    root.redone_by = Redone::default().find(reader, &family.occurrences).await?.map(|later| later.run);
    let planner = Planner { ledger: &reader.ledger, family, root: &root, now };
    planner.check_guards(run, asked, guards).map_err(|guard| in_words(guard).into())
}

fn in_words(guard: Guard) -> FlowError {
    match guard {
        Guard::RepairedSince(run) => FlowError::new(
            ErrorCode::DoneAlready,
            format!("a repair has done this work since. To run it once more, name its run: {run}"),
            "Nothing was started",
        ),
        Guard::Repaired => FlowError::new(ErrorCode::DoneAlready, "a repair has done this work already", "Allow that to run it once more")
            .at(ALLOW_REPAIRED_FIELD),
        Guard::Redone(later) => FlowError::new(
            ErrorCode::HistoryUnknown,
            format!("this work may be done. {}", redone_warning(later).trim_end_matches('.')),
            "To repeat it anyway, add --unknown",
        ),
        Guard::Unknown => FlowError::new(
            ErrorCode::HistoryUnknown,
            "this work may be done, because its result is unknown or from a backup",
            "Check it. To repeat it, add --unknown",
        ),
        Guard::RootIsStep => FlowError::new(
            ErrorCode::IsStep,
            "the first job of this work follows another job today. A repeat would begin without that step and its values",
            "To run today's flow for this time, backfill its root. To repeat the work as it was, name its first job with --from",
        ),
        Guard::LostParts => FlowError::new(
            ErrorCode::HistoryUnknown,
            "parts were lost, and may be done",
            "Check them: `chrono-flow flow show RUN` names their workers. To run them with the rest, add --unknown",
        ),
    }
}
