//! Calls `POST /jobs/{id}/repairs`.

use serde::Deserialize;
use serde_json::{Value, json};

use crate::api::{Api, Ask};
use crate::commands::find_job::Found;
use crate::failure::Failure;
use chrono_flow_api::views::summaries::RepairSummary;
use chrono_flow_model::occurrences::repairs::{RepairJob, RepairState};

/// The plan for one occurrence.
pub(super) struct Entry {
    pub plan: RepairSummary,
    /// The same with all fields, for programs.
    pub json: Value,
}

impl Entry {
    pub fn is(&self, state: RepairState) -> bool {
        self.plan.state == state
    }

    /// Whether the server leaves this work undone. A state of a newer server counts as that.
    pub fn is_left_out(&self) -> bool {
        match self.plan.state.known() {
            Some(RepairState::Planned | RepairState::Started | RepairState::Done | RepairState::Open) => false,
            Some(RepairState::InDoubt | RepairState::Refused) | None => true,
        }
    }
}

#[derive(Deserialize)]
struct Answer {
    occurrences: Vec<Value>,
}

/// A doubt is no error here: the server has then started nothing, and the entries say why.
pub(super) fn send(api: &Api, job: &Found, asked: &RepairJob) -> Result<Vec<Entry>, Failure> {
    let ask = Ask::send("POST", format!("{}/repairs", job.path()), Some(json!(asked)));
    let ask = if asked.dry_run { ask.repeatable() } else { ask.idempotent() };
    let occurrences = match api.call(&ask) {
        Ok(answer) => answer.read::<Answer>()?.occurrences,
        Err(Failure::Refused(problem)) if !problem.occurrences.is_empty() => problem.occurrences,
        Err(failure) => return Err(failure.or_server_is_older()),
    };
    let mut entries = Vec::new();
    for json in occurrences {
        let plan = RepairSummary::deserialize(&json).map_err(Failure::of_response)?;
        entries.push(Entry { plan, json });
    }
    Ok(entries)
}
