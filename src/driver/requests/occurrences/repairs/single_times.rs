//! Splits due times that were skipped together. The history has one row for all of them, but each gets its own repair.

use std::collections::BTreeSet;
use std::ops::Range;

use uuid::Uuid;

use crate::occurrences::reader::{Found, Reader};
use chrono_flow_engine::query::occurrences::live::Sought;
use chrono_flow_interface::EngineError;
use chrono_flow_model::occurrences::history::Family;
use chrono_flow_model::occurrences::repairs::REPAIRS_MAX;
use chrono_flow_model::schedule::JobFires;
use chrono_flow_model::{JobId, Run, RunId, UnixMs};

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
        // Revision 0 says that the history has no such row, so that no advice names it.
        let single =
            Run { id: id(row.job_id, due), scheduled_at: due, skipped_from: None, skipped_count: None, job_revision: 0, ..row.clone() };
        found.runs.insert(single.id, single);
    }
    let singles = BTreeSet::from_iter(found.runs.keys().copied());
    let mut families = reader.complete(found, Sought::default()).await?;
    families.retain(|family| family.runs.iter().any(|run| singles.contains(&run.id)));
    Ok(families)
}

/// Stands for the run of one such time, in plans and requests.
pub(super) fn id(job: JobId, due: UnixMs) -> RunId {
    RunId::at(due, Uuid::new_v5(&Uuid::nil(), format!("skipped time of job {job}").as_bytes()).as_u128())
}
