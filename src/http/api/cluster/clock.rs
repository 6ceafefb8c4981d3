//! The wait of jobs after a clock that was ahead, and the request that lifts it (PROTOCOL H4, H5).

use std::sync::Arc;

use hyper::StatusCode;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::json;

use crate::http::Context;
use crate::http::api::runs::history;
use crate::http::message::problem::Problem;
use crate::http::message::request::Request;
use crate::http::message::{json, reply};
use crate::http::router::Answer;
use crate::model::{Run, RunState, Trigger, UnixMs};
use crate::store::RunFilter;

/// How many runs are listed.
const RUNS_MAX: u32 = 1_000;

/// The wait of jobs after a clock that was ahead.
#[derive(Serialize, JsonSchema)]
pub struct ClockWaitView {
    /// The present time. If the wait is lifted, the jobs run again from about this time on.
    pub now: UnixMs,
    /// When the wait ends by itself. If it is lifted, each time from `now` to `until` may run a second time. null: no job waits.
    pub until: Option<UnixMs>,
    /// How many jobs wait.
    pub jobs: u64,
    /// The runs for these times that were not skipped, newest first. Their commands have run, or may have.
    pub runs: Vec<Run>,
    /// Whether `runs` is complete. It is not if there are more than 1,000, or if the database is down.
    pub is_complete: bool,
}

/// A request to lift the wait.
#[derive(Deserialize, JsonSchema)]
#[schemars(example = json!({"until": "2027-12-25T12:00:02.25Z"}))]
pub struct ForgiveClock {
    /// `until` of the wait, from `GET /cluster/clock-wait`. If jobs wait until another time, the request is refused.
    until: UnixMs,
}

pub async fn wait(context: &Context) -> Result<ClockWaitView, Problem> {
    context.engine.catch_up().await;
    let now = context.now_to_show();
    let Some(wait) = context.engine.clock_wait() else {
        return Ok(ClockWaitView { now, until: None, jobs: 0, runs: Vec::new(), is_complete: true });
    };
    let filter = RunFilter { states: RunState::launched(), since: Some(now), ..RunFilter::default() };
    let mut page = history::page(&context.store, &context.engine, &filter, None, RUNS_MAX).await?;
    // Manual runs are not repeated, and jobs that were created after the jump don't wait.
    page.runs.retain(|run| run.trigger != Trigger::Manual);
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
    let ForgiveClock { until } = json::read(request.object().await?)?;
    context.engine.forgive_clock(until, request.requester()?).await?;
    reply::json(StatusCode::OK, &context.engine.cluster())
}
