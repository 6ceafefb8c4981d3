//! Makes the command that resumes a flow (PROTOCOL I9, K4).
//!
//! The ledger keeps the flow, so a resume needs no planner, and works without the database. If the history answers in time, it adds
//! two things: a refusal if another repair has taken the place of this flow, and the steps that have a newer success.

use std::collections::BTreeMap;

use crate::occurrences::reader::{Reader, flow_of};
use crate::state::shared::EngineState;
use chrono_flow_interface::{EngineError, FlowError, Requester};
use chrono_flow_ledger::{Command, FlowCommand, OccurrenceCommand, Repair, RepairAction};
use chrono_flow_model::level::REPAIRS;
use chrono_flow_model::{ErrorCode, Flow, JobId, Occurrence, OccurrenceResult, RunState, TimerName, UnixMs};

use super::given_values::{self, HISTORY_WAIT};
use super::overtaken;

/// The facts from the history about the due time of a flow. Empty if the database does not answer.
#[derive(Default)]
struct History {
    root: Option<Occurrence>,
    overtaken: Vec<JobId>,
}

impl EngineState {
    pub(in crate::requests) async fn resume_command(
        &self,
        at: UnixMs,
        flow: &Flow,
        from: Option<JobId>,
        requester: &Requester,
    ) -> Result<Command, EngineError> {
        let request = self.request(requester);
        let mut reader = Reader::strict(self);
        let history = match tokio::time::timeout(HISTORY_WAIT, read_history(&mut reader, flow)).await {
            Ok(Ok(history)) => history,
            Ok(Err(_)) | Err(_) => History::default(),
        };
        // A request that is sent again must get its first answer from the ledger, whatever has happened since (PROTOCOL A3).
        let is_new_request = !reader.ledger.has_made(&request);
        if is_new_request && let Some(root) = &history.root {
            check_not_replaced(flow, root)?;
        }
        if reader.ledger.level() < REPAIRS {
            return Ok(Command::Flow(FlowCommand::Resume { at, request, flow: flow.id, from }));
        }

        let repair = Repair {
            at,
            request,
            flow: flow.id,
            action: RepairAction::Resume { from },
            past: None,
            checked_at: None,
            overtaken: history.overtaken,
            request_keys: Vec::new(),
            defaults: BTreeMap::new(),
        };
        // `apply` refuses a flow that is not resumable, and has the better reason.
        if is_new_request && flow.is_resumable {
            given_values::check(self, &reader.ledger, &repair, &[]).await.map_err(EngineError::Flow)?;
        }
        Ok(Command::Occurrence(OccurrenceCommand::Repair(Box::new(repair))))
    }
}

async fn read_history(reader: &mut Reader<'_>, flow: &Flow) -> Result<History, EngineError> {
    let root = flow.steps.first().and_then(|root| root.job_id).unwrap_or_default();
    let due = flow.scheduled_at;
    let mut history = History::default();
    let families = match reader.ledger.key_of(flow.id).map(str::to_owned) {
        Some(key) => reader.families_of([TimerName { job: root, due, key }]).await?,
        None => {
            let families = reader.families_at([(root, due)]).await?;
            history.overtaken = overtaken::steps(reader.inner, root, due).await?;
            families
        }
    };
    // A manual run can have the same due time, so look for the family that has this very flow.
    if let Some(family) = families.iter().find(|family| family.runs.iter().any(|run| flow_of(run) == Some(flow.id))) {
        history.root = family.of(root).cloned();
    }
    Ok(history)
}

/// A backfill or a whole repeat begins another flow for the same time, which then gives the result.
fn check_not_replaced(flow: &Flow, root: &Occurrence) -> Result<(), EngineError> {
    if root.flow_id == Some(flow.id) {
        return Ok(());
    }
    // This flow has succeeded, and its repeat has failed. The user sees a failure, and must learn which run has it.
    if root.result.is_undone() && flow.state == RunState::Succeeded {
        let cause = format!("this flow has succeeded, but a later repair of its time has not: run {}", root.run_id);
        return Err(FlowError::new(ErrorCode::NotResumable, cause, "Resume that run").into());
    }
    // The payments of Monday have failed, and a backfill has made them since. A resume would pay twice.
    if root.result == OccurrenceResult::Done {
        let cause = format!("a later repair has done the work for this time, in run {}", root.run_id);
        return Err(FlowError::new(ErrorCode::NotResumable, cause, "Nothing is left to do").into());
    }
    Ok(())
}
