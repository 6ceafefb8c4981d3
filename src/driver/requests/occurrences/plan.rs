//! Checks a repeat or a mark, and makes its plan (PROTOCOL K4). It changes nothing.
//!
//! The rules are in the engine's `Planner`, which is pure. This file reads the history for it, and adds the checks that need more
//! reads. All checks use one state of the ledger, and `apply` refuses the command if another repair has ended since then.

use crate::occurrences::reader::{Reader, flow_of};
use crate::occurrences::redone::Redone;
use crate::requests::flows::refusals::{Subject, refusal};
use crate::requests::old_defaults;
use crate::state::shared::EngineState;
use chrono_flow_engine::query::occurrences::live::Today;
use chrono_flow_engine::query::occurrences::repair::{Objection, Planner, new_flow_id};
use chrono_flow_engine::query::recorded::ON_HOLD;
use chrono_flow_interface::{EngineError, RepairPlan, Requester};
use chrono_flow_ledger::Request;
use chrono_flow_model::occurrences::history::Family;
use chrono_flow_model::{Occurrence, RepairRequest, RunId, UnixMs};

use super::objections::in_words;
use super::{given_values, guards, overtaken};

/// The work that a request means.
struct Work {
    family: Family,
    /// The run of `family` that the repair is about.
    run: RunId,
}

pub(super) async fn plan(
    inner: &EngineState,
    run: RunId,
    asked: RepairRequest,
    requester: &Requester,
    now: UnixMs,
) -> Result<RepairPlan, EngineError> {
    let request = inner.request(requester);
    inner.catch_up().await;
    let mut reader = Reader { wants_parts: true, ..Reader::strict(inner) };
    if reader.ledger.on_hold_since().is_some() {
        return Err(EngineError::Conflict(ON_HOLD.into()));
    }

    let named = reader.family_with(run).await?;
    let asked = match asked {
        // A request that is sent again must get its first answer, although it has done the work by now (PROTOCOL A3).
        RepairRequest::Guarded(repeat, _) if reader.ledger.occurrences().has_repaired(&request) => *repeat,
        RepairRequest::Guarded(repeat, guards) => {
            guards::check(&mut reader, &named, run, &repeat, guards, now).await?;
            *repeat
        }
        unguarded => unguarded,
    };
    let Work { mut family, run } = read_work(&mut reader, named, run, &asked).await?;
    if asked.is_mark() {
        note_later_flow(&mut reader, &mut family).await?;
    }
    let row = family.run(run).ok_or(EngineError::NoSuchRun)?;
    let root = family.occurrences.first().ok_or(EngineError::NoSuchRun)?;
    if reader.ledger.occurrences().has_repaired(&request) {
        return Ok(plan_of_repeated_request(&family, root, run, request));
    }
    let overtaken = match root.key {
        Some(_) => Vec::new(),
        None => overtaken::steps(inner, root.job_id, root.due_at).await?,
    };

    let field_with_step = if matches!(asked, RepairRequest::RepeatOnly(_)) { "only" } else { "from" };
    let planner = Planner { ledger: &reader.ledger, family: &family, root, now };
    let mut plan =
        planner.plan(row, asked, request, &requester.author).map_err(|objection| in_words(&reader, objection, field_with_step))?;
    check_obstacles(&reader, &plan)?;
    keep_old_values(&reader, &family, &mut plan).await?;
    if let Some(repair) = &mut plan.command {
        repair.overtaken = overtaken;
    }
    Ok(plan)
}

/// Usually that is `family`, which has the named run.
///
/// The exception is a step that has outlived its flow: `load` still ran when the ledger was lost (PROTOCOL C7). Repeated alone, it
/// would begin a flow without its parents, and for the day of its own zone. So a repeat means the flow of its root for that time. A
/// mark is refused, because nobody knows which other steps have run.
async fn read_work(reader: &mut Reader<'_>, family: Family, run: RunId, asked: &RepairRequest) -> Result<Work, EngineError> {
    if !family.is_stray(&Today(&reader.ledger)) {
        return Ok(Work { family, run });
    }
    let step = family.run(run).ok_or(EngineError::NoSuchRun)?;
    match reader.flow_of_stray(step).await? {
        Some(family) if !asked.is_mark() => Ok(Work { run: family.occurrences[0].run_id, family }),
        _ => Err(in_words(reader, Objection::StepsUnknown, "from").into()),
    }
}

/// `load` has failed, somebody has started a manual flow that also sent the mail, and now marks `load` as done. With `redone_by`, the
/// planner refuses a mark that would start `mail` again. A manual run of `load` alone is no obstacle.
async fn note_later_flow(reader: &mut Reader<'_>, family: &mut Family) -> Result<(), EngineError> {
    let has_later_steps = family.occurrences.len() > 1;
    if !has_later_steps {
        return Ok(());
    }
    let later = Redone::default().find(reader, &family.occurrences).await?;
    family.occurrences[0].redone_by = later.filter(|later| later.has_steps).map(|later| later.run);
    Ok(())
}

/// The client has lost the answer, and sends its request again (PROTOCOL A3). The plan only names the flow that the first one began.
fn plan_of_repeated_request(family: &Family, root: &Occurrence, run: RunId, request: Request) -> RepairPlan {
    // A whole repeat has begun a flow of its own, and a later one may count by now.
    let own_flow = new_flow_id(root, request);
    let has_own_flow = family.runs.iter().any(|run| flow_of(run) == Some(own_flow));
    RepairPlan {
        run,
        flow: if has_own_flow { own_flow } else { root.flow_id.unwrap_or(run) },
        root: root.clone(),
        command: None,
        selected: Vec::new(),
        stale: Vec::new(),
        paused: Vec::new(),
        reused: Vec::new(),
        defaulted: Vec::new(),
        old_defaults: Vec::new(),
        undone_by: Vec::new(),
    }
}

/// Refuses what `apply` would refuse at this moment, such as a repeat that `overlap` forbids. So a preview shows that too.
fn check_obstacles(reader: &Reader<'_>, plan: &RepairPlan) -> Result<(), EngineError> {
    let Some(repair) = &plan.command else { return Ok(()) };
    match reader.ledger.occurrences().obstacle_to(repair) {
        Some(unfit) => Err(refusal(&reader.ledger, unfit, &Subject::default()).into()),
        None => Ok(()),
    }
}

/// After an edit, the work must still get the values that it had: those that it was given, and the old defaults. Only the earlier
/// revisions tell them apart, and the planner can't read those.
async fn keep_old_values(reader: &Reader<'_>, family: &Family, plan: &mut RepairPlan) -> Result<(), EngineError> {
    let Some(repair) = &mut plan.command else { return Ok(()) };
    given_values::check(reader.inner, &reader.ledger, repair, &family.runs).await.map_err(EngineError::Flow)?;
    let notable = old_defaults::keep(reader.inner, &reader.ledger, repair, family).await.map_err(EngineError::Flow)?;

    let mut defaulted = notable.unwritten;
    defaulted.extend(plan.defaulted.drain(..));
    plan.defaulted = defaulted.into_iter().collect();
    // The planner takes any value that differs from today's default for one that a step has written.
    plan.reused.retain(|name| !notable.old_defaults.contains(name));
    plan.old_defaults = notable.old_defaults.into_iter().collect();
    Ok(())
}
