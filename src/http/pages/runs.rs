//! `/ui/runs`: the runs of all jobs.

use std::sync::Arc;

use maud::Markup;

use crate::http::api::lookup::history;
use crate::http::context::Context;
use crate::http::message::problem::Problem;
use crate::http::message::query::Query;
use crate::http::message::reply::Answer;
use crate::http::message::request::Request;
use crate::model::RunState;
use crate::store::RunFilter;
use crate::ui::{self, RunsPage};

use super::visit::Visit;

/// How many runs a page shows.
const RUNS_SHOWN: u32 = 100;
/// The states of runs that need attention.
pub const BAD: [RunState; 5] = [RunState::Failed, RunState::TimedOut, RunState::Skipped, RunState::Lost, RunState::Unreachable];

/// `GET /ui/runs`
pub async fn read(context: Arc<Context>, request: Request) -> Answer {
    let visit = Visit::of(&context, &request.headers);
    visit.show("runs", "Runs", &context.refreshes.share(visit.refresh_key(&request), content(&visit, &request.query)).await?)
}

async fn content(visit: &Visit<'_>, query: &Query) -> Result<Markup, Problem> {
    let show = query.one("show")?.unwrap_or_default();
    let states = match show {
        "running" => vec![RunState::Running, RunState::Unreachable],
        "failed" => vec![RunState::Failed, RunState::TimedOut, RunState::Lost],
        "skipped" => vec![RunState::Skipped],
        "bad" => BAD.to_vec(),
        _ => Vec::new(),
    };
    let filter = RunFilter { states, ..RunFilter::default() };
    let cursor = query.one("cursor")?.map(history::read_cursor).transpose()?;
    let (page, next) = history::page_at(&visit.context.store, &visit.context.engine, &filter, cursor, RUNS_SHOWN).await?;
    let next = next.map(|next| query.with_cursor(&next.to_string()));
    Ok(ui::runs(&RunsPage { show, runs: &page.runs, next, is_from_ledger: page.is_from_ledger }, &visit.clock))
}
