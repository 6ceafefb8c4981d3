//! The wait of jobs after a clock that was ahead, and the request that lifts it (PROTOCOL H4, H5).

use std::sync::Arc;

use hyper::StatusCode;

use crate::api::lookup::history;
use crate::context::Context;
use crate::message::json;
use crate::message::problem::Problem;
use crate::message::reply::{self, Answer};
use crate::message::request::Request;
use chrono_flow_api::views::cluster::{ClockWaitView, ForgiveClock};
use chrono_flow_model::{RunState, Trigger};
use chrono_flow_store::RunFilter;

/// How many runs are listed.
const RUNS_MAX: u32 = 1_000;

pub async fn wait(context: &Context) -> Result<ClockWaitView, Problem> {
    context.engine.for_cluster().catch_up().await;
    let now = context.now_to_show();
    let Some(wait) = context.engine.for_cluster().clock_wait() else {
        return Ok(ClockWaitView { now, until: None, jobs: 0, runs: Vec::new(), is_complete: true });
    };
    let filter = RunFilter { states: RunState::launched(), since: Some(now), ..RunFilter::default() };
    let mut page = history::page(&context.store, &context.engine, &filter, None, RUNS_MAX).await?;
    // Manual runs are not repeated, and jobs that were created after the jump don't wait.
    page.runs.retain(|run| run.trigger != Trigger::Manual && run.key.is_none());
    page.runs.retain(|run| context.engine.job(run.job_id).is_some_and(|job| job.effective_from >= run.scheduled_at));
    let is_complete = page.next.is_none() && !page.is_from_ledger;
    Ok(ClockWaitView { now, until: Some(wait.until), jobs: wait.jobs, runs: page.runs, is_complete })
}

/// `GET /cluster/clock-wait`
pub async fn read(context: Arc<Context>, _: Request) -> Answer {
    reply::json(StatusCode::OK, &wait(&context).await?)
}

/// `POST /cluster/forgive-clock`
pub async fn forgive(context: Arc<Context>, mut request: Request) -> Answer {
    let ForgiveClock { until } = json::read(request.object().await?, &context.present())?;
    context.engine.for_cluster().forgive_clock(until, context.caller.requester(request.key()?)).await?;
    reply::json(StatusCode::OK, &context.engine.for_cluster().cluster())
}
