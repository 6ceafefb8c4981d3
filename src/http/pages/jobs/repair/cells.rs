//! Repairs or marks the selected cells of a grid. The cells of one column are one occurrence.
//!
//! A mark is made only if the user has seen its plan as it is now. All others are shown again.

use std::collections::{BTreeMap, BTreeSet};

use crate::api::lookup;
use crate::context::Context;
use crate::message::form::Form;
use crate::message::problem::Problem;
use crate::message::reply::{self, Answer};
use crate::pages::assets::hash;
use crate::pages::visit::Visit;
use chrono_flow_api::grid::COLUMNS_MAX;
use chrono_flow_interface::RepairPlan;
use chrono_flow_model::occurrences::occurrence::StepResult;
use chrono_flow_model::occurrences::repairs::RepairJob;
use chrono_flow_model::{JobId, Occurrence, RepairRequest, RunId};
use chrono_flow_ui::pages::repair::address;
use chrono_flow_ui::pages::repair::cells::{CellsPage, Day, DayPlan, Stage, cells};

use super::mark::values;

/// The selected steps of a column. None stands for its whole flow.
type Selected = BTreeSet<Option<JobId>>;

/// Leads to the plan for the selected columns.
pub fn repair(context: &Context, root: JobId, form: &Form) -> Answer {
    let columns = selection(form)?;
    let rows = Selected::from_iter(columns.values().flatten().copied());
    // "Run again" begins at the job of the page. That is the first selected step, unless a whole flow is selected.
    let steps = context.engine.for_flows().job_flow(root).steps;
    let first = steps.iter().filter_map(|step| step.job_id).find(|job| rows.contains(&Some(*job)));
    let job = first.filter(|_| !rows.contains(&None)).unwrap_or(root);
    Ok(reply::redirect(&address(job, &RepairJob { run: columns.into_keys().collect(), ..RepairJob::default() })))
}

pub async fn mark(visit: Visit<'_>, root: JobId, form: &Form) -> Answer {
    let context = visit.context;
    let (root, _) = lookup::load(context, root).await?;
    // All is read first, so that no error hides a repair that has begun.
    let mut columns = Vec::new();
    for (run, selected) in selection(form)? {
        let found = context.engine.for_occurrences().occurrences_with(run).await?.into_iter().find(|it| it.job_id == root.id);
        columns.push((run, found.ok_or_else(Problem::no_such_run)?, selected));
    }
    columns.sort_by_key(|(_, it, _)| it.due_at);

    let mut days: Vec<Day> = Vec::new();
    let mut outage = None;
    for (run, occurrence, selected) in columns {
        let values = form.text(&format!("values.{run}"));
        let marked = Vec::from_iter(steps(&occurrence, &selected).iter().map(|step| step.job_id));
        let result = match (&outage, request(&marked, form.text("reason"), values)) {
            // Each further repair would wait for seconds, and then fail, too.
            (Some(why), _) => Ok(Stage::Refused(format!("It was not tried, because of this error: {why}"))),
            (None, Ok(request)) => advance(context, run, request, form).await,
            (None, Err(problem)) => Err(problem),
        };
        let stage = result.unwrap_or_else(|problem| {
            outage = problem.status.is_server_error().then(|| problem.detail.clone());
            if outage.is_some() && form.get("sure").is_some() { Stage::InDoubt(problem.detail) } else { Stage::Refused(problem.detail) }
        });
        days.push(Day { run, occurrence, selected: Vec::from_iter(selected), marked, values, stage });
    }
    let back = form.back.replace("&select=true", "").replace("?select=true", "");
    if days.iter().all(|day| matches!(day.stage, Stage::Begun(_))) {
        return Ok(reply::redirect(&back));
    }
    let page = CellsPage {
        root: &root,
        flow: &context.engine.for_flows().job_flow(root.id),
        days,
        is_answer: form.get("sure").is_some(),
        takes_values: context.engine.for_flows().later_steps(root.id).iter().any(|step| !step.spec.parameters.is_empty()),
        reason: form.text("reason"),
        back: &back,
    };
    let visit = visit.about(&root.spec);
    visit.show("jobs", "Mark as done", &cells(&page, &visit.clock))
}

/// A cell is `RUN.JOB`, or `RUN` for a whole flow.
fn selection(form: &Form) -> Result<BTreeMap<RunId, Selected>, Problem> {
    let read = |cell: &str| match cell.split_once('.') {
        Some((run, job)) => Some((RunId(run.parse().ok()?), Some(JobId(job.parse().ok()?)))),
        None => Some((RunId(cell.parse().ok()?), None)),
    };
    let mut columns: BTreeMap<RunId, Selected> = BTreeMap::new();
    for cell in form.all("cell") {
        let (run, job) = read(cell).ok_or_else(|| Problem::malformed("a selected cell is not valid. Reload the page"))?;
        columns.entry(run).or_default().insert(job);
    }
    match columns.len() {
        0 => Err(Problem::malformed("no cell is selected. Select at least one")),
        1..=COLUMNS_MAX => Ok(columns),
        _ => Err(Problem::malformed(format!("too many columns are selected; allowed: {COLUMNS_MAX}"))),
    }
}

/// The selected steps, in the order of the flow. A mark leaves out those that are done or were not needed, unless that leaves none.
fn steps(it: &Occurrence, selected: &Selected) -> Vec<StepResult> {
    let mut steps = if it.steps.is_empty() { vec![StepResult::of(it)] } else { it.steps.clone() };
    steps.retain(|step| selected.contains(&None) || selected.contains(&Some(step.job_id)));
    let can_be_marked = |step: &StepResult| step.verdict().has_work_left() || step.verdict().is_idle();
    if steps.iter().any(can_be_marked) {
        steps.retain(can_be_marked);
    }
    steps
}

fn request(steps: &[JobId], reason: &str, typed: &str) -> Result<RepairRequest, Problem> {
    if steps.is_empty() {
        return Err(Problem::malformed("the flow of this time has none of the selected steps"));
    }
    Ok(RepairRequest::MarkDone { steps: steps.to_vec(), reason: reason.to_owned(), values: values(typed)? })
}

async fn advance(context: &Context, run: RunId, request: RepairRequest, form: &Form) -> Result<Stage, Problem> {
    let requester = context.caller.requester(None);
    let planned = context.engine.for_occurrences().preview_repair(run, request.clone(), &requester).await?;
    let RepairPlan { root, selected, stale, paused, reused, defaulted, old_defaults, undone_by, .. } = planned;
    // The end of the occurrence changes with each repair, so a form that is sent again repeats nothing.
    let key = hash(&format!("{:?}", (root.run_id, root.finished_at, &selected, &paused)));
    let plan = DayPlan { key, selected, stale, paused, reused, defaulted, old_defaults, undone_by };
    if !form.all("seen").any(|seen| seen == plan.key) {
        return Ok(Stage::Planned(plan));
    }
    context.engine.for_occurrences().repair(run, request, requester).await?;
    Ok(Stage::Begun(plan))
}
