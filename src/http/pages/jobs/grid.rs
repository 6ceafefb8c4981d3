//! Reads the occurrences for the page of a job. One list has all cells of a grid.

use crate::context::Context;
use crate::message::problem::Problem;
use crate::pages::visit::Visit;
use chrono_flow_api::grid::{COLUMNS_MAX, Grid, folds};
use chrono_flow_interface::{OccurrencePage, OccurrenceQuery};
use chrono_flow_model::{Job, JobFlow, Occurrence, OccurrenceResult, Run, UnixMs};
use chrono_flow_store::RunFilter;
use chrono_flow_ui::pages::job::{GridPage, View};

/// To get past idle occurrences, a page reads up to about this many more runs.
const IDLE_RUNS_MAX: usize = 3_000;
/// The list of occurrences goes through all parts. With more parts than this, each occurrence is found by its run.
const PARTS_MAX: u32 = 100;
/// The search for the newest due time goes past this many manual runs and closed days.
const PASSED_OVER_MAX: usize = 10;

pub async fn read(visit: &Visit<'_>, root: &Job, flow: &JobFlow, view: View) -> Result<GridPage, Problem> {
    // One more shows whether there are older ones.
    let page = newest(visit, root, view.until, COLUMNS_MAX + 1, flow.steps.len()).await?;
    let unread = page.next.and(page.occurrences.last()).map(|oldest| oldest.due_at);
    let mut grid = Grid::new(flow, page.occurrences, COLUMNS_MAX);
    grid.older = grid.older.or(unread);
    Ok(GridPage { root: root.id, grid, view, is_from_ledger: page.is_from_ledger })
}

/// The occurrence that stands for the root, if it is simply the newest. That saves several queries.
pub fn last_if_all_is_well(context: &Context, page: &GridPage) -> Option<Occurrence> {
    let mut all = page.grid.columns.iter().map(|column| &column.occurrence);
    let newest = all.next_back().filter(|it| it.verdict().is_success() && page.view.until.is_none())?;
    let is_well =
        all.all(|it| it.result != OccurrenceResult::Open) && context.engine.for_occurrences().jobs_in_trouble(Some(page.root)).is_empty();
    is_well.then(|| newest.clone())
}

/// The newest due time of a job, if it is not done and nobody has cancelled it. A later manual run does not change that.
pub async fn undone_due(context: &Context, job: &Job) -> Option<Occurrence> {
    if job.spec.schedule.is_none() && job.spec.at.is_none() && job.spec.after.is_empty() {
        return None;
    }
    let query = OccurrenceQuery { limit: PASSED_OVER_MAX + 1, ..OccurrenceQuery::without_timers(job.id) };
    // A job can be started without this advice.
    let page = context.engine.for_occurrences().occurrences(query).await.ok()?;
    let newest = page.occurrences.into_iter().find(Occurrence::is_due_time)?;
    if newest.needs_repair() { Some(newest) } else { None }
}

/// Enough occurrences for `count` entries, if idle neighbours are one. Each has `steps` runs.
pub async fn newest(visit: &Visit<'_>, job: &Job, until: Option<UnixMs>, count: usize, steps: usize) -> Result<OccurrencePage, Problem> {
    if job.spec.fan_out.is_some() {
        let runs = visit.runs(&RunFilter { job: Some(job.id), until, ..RunFilter::default() }, 2 * count as u32).await?;
        if runs.iter().any(|run| run.flow.as_ref().and_then(|place| place.parts) > Some(PARTS_MAX)) {
            return Ok(OccurrencePage { occurrences: by_runs(visit.context, &runs, count).await?, ..OccurrencePage::default() });
        }
    }
    let engine = &visit.context.engine;
    let mut query = OccurrenceQuery { job: Some(job.id), until, limit: count, ..OccurrenceQuery::default() };
    let mut page = engine.for_occurrences().occurrences(query.clone()).await?;
    let mut left = IDLE_RUNS_MAX / steps.max(1);
    while left > 0 && page.next.is_some() && page.occurrences.chunk_by(folds).count() < count {
        query = OccurrenceQuery { after: page.next, limit: left.min(4 * query.limit), ..query };
        left -= query.limit;
        let more = engine.for_occurrences().occurrences(query.clone()).await?;
        page.occurrences.extend(more.occurrences);
        page.next = more.next;
        page.is_from_ledger |= more.is_from_ledger;
    }
    Ok(page)
}

async fn by_runs(context: &Context, runs: &[Run], count: usize) -> Result<Vec<Occurrence>, Problem> {
    let mut found = Vec::new();
    for run in runs {
        found.extend(context.engine.for_occurrences().occurrences_with(run.id).await?.into_iter().find(|it| it.job_id == run.job_id));
        found.dedup_by_key(|it| it.run_id);
        if found.len() == count {
            break;
        }
    }
    Ok(found)
}
