//! Begins the repairs that were planned, the oldest first. Each gets a record in the audit.

use crate::requests::flows::refusals::{Subject, refusal};
use crate::state::shared::EngineState;
use chrono_flow_interface::{EngineError, FlowError, PlannedRepair, Requester};
use chrono_flow_ledger::{Command, OccurrenceCommand, Reply, Unfit};
use chrono_flow_model::occurrences::repairs::RepairState;
use chrono_flow_model::{AuditObject, ErrorCode};

/// A flow can have 1,000 steps, and an entry of the log must stay small.
const REPAIRS_PER_ENTRY_MAX: usize = 20;

/// Sets the new state of each plan that has a command.
pub(in crate::requests::occurrences) async fn begin(
    inner: &EngineState,
    plans: &mut [PlannedRepair],
    requester: &Requester,
) -> Result<(), EngineError> {
    let mut planned = Vec::from_iter(plans.iter_mut().filter(|plan| plan.command.is_some()));
    for plans in planned.chunks_mut(REPAIRS_PER_ENTRY_MAX) {
        let mut commands = Vec::new();
        for plan in plans.iter_mut() {
            let Some(queued) = plan.command.take() else { continue };
            plan.shown.flow_id = Some(queued.repair.flow);
            commands.push(Command::Occurrence(OccurrenceCommand::QueueRepair(Box::new(queued))));
            commands.extend(audit(inner, plan, requester));
        }
        for (plan, reply) in plans.iter_mut().zip(inner.propose_each(commands).await?) {
            take_reply(inner, plan, reply);
        }
    }
    Ok(())
}

fn audit(inner: &EngineState, plan: &PlannedRepair, requester: &Requester) -> Option<Command> {
    let shown = &plan.shown;
    let forced = if shown.doubts.is_empty() { "" } else { ", despite a doubt" };
    let label = format!("{}{forced}, due at {}", shown.job_name, shown.due_at);
    inner.audited(requester, "repair", AuditObject::Run { job: shown.job_id, label: &label, run: shown.run_id })
}

fn take_reply(inner: &EngineState, plan: &mut PlannedRepair, reply: Reply) {
    let ledger = inner.shared.current();
    let shown = &mut plan.shown;
    let error = match reply {
        Reply::Done => {
            shown.state = RepairState::Started;
            return;
        }
        // Two people have clicked on the same alert, and the other one was first.
        Reply::Unfit(Unfit::StillOpen | Unfit::OccurrenceOpen) => {
            let mut open = ledger.open_flows().filter(|(_, flow)| flow.job() == shown.job_id && flow.scheduled_at == shown.due_at);
            shown.flow_id = open.find(|(id, _)| ledger.key_of(*id) == shown.key.as_deref()).map(|(id, _)| id);
            shown.state = RepairState::Open;
            return;
        }
        // Its repair has even ended.
        Reply::Unfit(_) if ledger.occurrences().is_repaired_with(shown.job_id, shown.due_at, shown.key.as_deref()) => {
            shown.flow_id = None;
            shown.state = RepairState::Done;
            return;
        }
        Reply::Unfit(unfit) => refusal(&ledger, unfit, &Subject::default()),
        _ => FlowError::new(ErrorCode::Conflict, "the cluster has refused this repair", "Try again"),
    };
    shown.flow_id = None;
    shown.state = RepairState::Refused;
    plan.refusal = Some(error);
}
