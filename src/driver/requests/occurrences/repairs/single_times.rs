//! Splits due times that were skipped together. The history has one row for all of them, but each gets its own repair.

use std::collections::BTreeSet;
use std::ops::Range;

use crate::occurrences::reader::{Found, Reader};
use chrono_flow_engine::query::occurrences::live::Sought;
use chrono_flow_engine::query::occurrences::repair::id_of_split_time;
use chrono_flow_interface::EngineError;
use chrono_flow_model::occurrences::history::Family;
use chrono_flow_model::occurrences::repairs::REPAIRS_MAX;
use chrono_flow_model::schedule::JobFires;
use chrono_flow_model::{Run, UnixMs};

/// The times of a family that lie in `span`, each with the repairs that it has had. Any other family comes back as it is. So does a
/// range whose times today's schedule does not give, which the planner then refuses.
pub(super) async fn of(reader: &mut Reader<'_>, family: Family, span: Range<UnixMs>) -> Result<Vec<Family>, EngineError> {
    let Some((row, first, count)) = family.runs.iter().find_map(|run| Some((run, run.skipped_from?, run.skipped_count?))) else {
        return Ok(vec![family]);
    };
    let last = row.scheduled_at;
    let fires = reader.ledger.job(row.job_id).and_then(|job| JobFires::since_ever(&job).ok());
    let Some(fires) = fires.filter(|fires| fires.range(first - 1, last) == Some((first, last, count))) else { return Ok(vec![family]) };

    // Twice the limit is enough to show that a request exceeds it, even if an earlier one has repaired as many as it could.
    let mut found = Found::default();
    for due in fires.last_between(first.max(span.start) - 1, last.min(span.end - 1), 2 * REPAIRS_MAX + 1) {
        let single =
            Run { id: id_of_split_time(row.job_id, due), scheduled_at: due, skipped_from: None, skipped_count: None, ..row.clone() };
        found.runs.insert(single.id, single);
    }
    let singles = BTreeSet::from_iter(found.runs.keys().copied());
    let mut families = reader.complete(found, Sought::default()).await?;
    families.retain(|family| family.runs.iter().any(|run| singles.contains(&run.id)));
    Ok(families)
}
