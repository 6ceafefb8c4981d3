//! The size limit of all jobs. It is a flag, so the leader checks it: `apply` must give the same result on every controller.

use crate::state::queue::{Queue, definition_bytes};
use chrono_flow_interface::EngineError;
use chrono_flow_ledger::{Change, Command, Ledger};

/// More than the ledger keeps of a job beside its name and its text.
const HEAD_BYTES: usize = 40;
/// A pause adds a field, and must always work (PROTOCOL B5).
const PAUSE_BYTES: usize = r#""is_enabled":false,"#.len();

/// Refuses the waiting requests that would make the jobs larger than this. No proposal may be in flight.
pub fn refuse_excess(queue: &mut Queue, ledger: &Ledger, bytes_max: u64) {
    let mut room = bytes_max.saturating_sub(ledger.jobs_bytes());
    let is_excess = |commands: &[Command]| {
        let growth: usize = commands.iter().map(|command| growth(ledger, command)).sum();
        room.checked_sub(growth as u64).map(|rest| room = rest).is_none()
    };
    queue.refuse_if(is_excess, || {
        let mib = bytes_max >> 20;
        EngineError::Conflict(format!(
            "all jobs together would exceed their size limit of {mib} MiB. Delete some, or raise --max-jobs-mib. In a cluster, the flag of \
             the leader counts"
        ))
    });
}

fn growth(ledger: &Ledger, command: &Command) -> usize {
    let Command::Write(write) = command else { return 0 };
    let (new, old) = match &write.change {
        Change::Create(definition) => (definition, None),
        Change::Replace { job, definition, .. } => (definition, ledger.packed_job(*job)),
        Change::PutByName { definition, .. } => (definition, ledger.job_named(&definition.name)),
        Change::Delete { .. } | Change::ForceDelete { .. } => return 0,
    };
    let growth = old.map_or(HEAD_BYTES + definition_bytes(new), |old| {
        let pause = if old.head().is_enabled && !new.is_enabled { PAUSE_BYTES } else { 0 };
        definition_bytes(new).saturating_sub(old.head().name.len() + old.spec_text().len() + pause)
    });
    if ledger.has_made(&write.request) { 0 } else { growth }
}
