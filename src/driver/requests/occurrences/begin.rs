//! Begins a repeat or a mark that was planned: proposes its command with a record for the audit, and reads the new result.

use crate::requests::flows::refusals::{Subject, names};
use crate::state::shared::EngineState;
use chrono_flow_interface::{EngineError, RepairPlan, Requester};
use chrono_flow_ledger::{Command, OccurrenceCommand, Repair, RepairAction};
use chrono_flow_model::{AuditObject, Occurrence, OccurrenceResult, Repaired, RunId, UnixMs, Verdict};

use super::reads::occurrences_with;

pub(super) async fn begin(inner: &EngineState, plan: RepairPlan, requester: &Requester) -> Result<Repaired, EngineError> {
    let RepairPlan { run, flow, root, command, stale, paused, reused, defaulted, old_defaults, undone_by, selected: _ } = plan;
    if let Some(repair) = command {
        propose(inner, repair, run, root.due_at, requester).await?;
    }
    // The repair has begun, so a failure to read it must not look like a refusal. The user would try again.
    let occurrences = occurrences_with(inner, run).await.unwrap_or_default();
    let occurrence = occurrences.into_iter().next().unwrap_or_else(|| reopened(root));
    Ok(Repaired {
        occurrence,
        flow_id: flow,
        stale,
        paused,
        reused,
        defaulted,
        old_defaults,
        undone_by,
        doubts: None,
        warnings: Vec::new(),
    })
}

async fn propose(inner: &EngineState, repair: Repair, run: RunId, due: UnixMs, requester: &Requester) -> Result<(), EngineError> {
    let action = match repair.action {
        RepairAction::MarkDone { .. } => "mark_done",
        RepairAction::RepeatFrom(_)
        | RepairAction::RepeatOnly(_)
        | RepairAction::RepeatRest(_)
        | RepairAction::Resume { .. }
        | RepairAction::Steps { .. } => "repeat_run",
    };
    let label = audit_label(inner, &repair.action, due);
    let object = AuditObject::Run { job: repair.action.job().unwrap_or_default(), label: &label, run };
    let audit = inner.audited(requester, action, object);
    inner.ask(Command::Occurrence(OccurrenceCommand::Repair(Box::new(repair))), audit, Subject::default()).await?;
    Ok(())
}

/// For example `load and 2 more, only what was left, due at …`.
fn audit_label(inner: &EngineState, action: &RepairAction, due: UnixMs) -> String {
    let first = names(&inner.shared.current(), action.job()).pop().unwrap_or_default();
    let more = action.jobs().len().saturating_sub(1);
    let others = if more > 0 { format!(" and {more} more") } else { String::new() };
    let extent = match action {
        RepairAction::RepeatOnly(_) => ", without later steps",
        RepairAction::RepeatRest(_) => ", only what was left",
        RepairAction::RepeatFrom(_) | RepairAction::Resume { .. } | RepairAction::MarkDone { .. } | RepairAction::Steps { .. } => "",
    };
    format!("{first}{others}{extent}, due at {due}")
}

/// Stands in for the occurrence if it can't be read after the repair has begun.
fn reopened(before: Occurrence) -> Occurrence {
    Occurrence {
        result: OccurrenceResult::Open,
        cause: None,
        step: None,
        finished_at: None,
        may_be_repaired: false,
        redone_by: None,
        text: Verdict::OPEN.sentence(None),
        ..before
    }
}
