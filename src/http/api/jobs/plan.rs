//! The plan for the next 24 hours. Calculating it reads every job, so all callers within some minutes get the same plan.

use std::sync::{Arc, Mutex, PoisonError};

use hyper::StatusCode;

use crate::engine::api::Plan;
use crate::http::Context;
use crate::http::message::problem::Problem;
use crate::http::message::reply;
use crate::http::message::request::Request;
use crate::http::pages::Visit;
use crate::http::router::Answer;
use crate::model::UnixMs;
use crate::ui;

/// The maximum age of a plan. An older one is still shown while a new one is calculated.
const FRESH_MS: i64 = 300_000;
const SHOWN_MS: i64 = 3_600_000;

#[derive(Default)]
pub struct Kept {
    plan: Mutex<Option<(UnixMs, Arc<Plan>)>>,
    making: Arc<tokio::sync::Mutex<()>>,
}

impl Kept {
    fn get(&self, now: UnixMs, age_ms_max: i64) -> Option<Arc<Plan>> {
        let kept = self.plan.lock().unwrap_or_else(PoisonError::into_inner);
        kept.as_ref().filter(|(at, _)| now.since(*at).abs() <= age_ms_max).map(|(_, plan)| plan.clone())
    }
}

/// Returns the plan, or the last one while a new one is calculated.
pub async fn current(context: &Arc<Context>) -> Result<Arc<Plan>, Problem> {
    let now = context.now_to_show();
    if let Some(known) = known(context) {
        return Ok(known);
    }
    let _making = context.plan.making.lock().await;
    match known(context) {
        Some(plan) => Ok(plan),
        None => make(context, now).await,
    }
}

/// Returns the last plan immediately. If it is old or missing, starts a new one in the background.
pub fn known(context: &Arc<Context>) -> Option<Arc<Plan>> {
    // Callers need rights on all jobs.
    context.caller.rights.everywhere()?;
    let now = context.now_to_show();
    if context.plan.get(now, FRESH_MS).is_none()
        && let Ok(making) = context.plan.making.clone().try_lock_owned()
    {
        let context = context.clone();
        tokio::spawn(async move {
            if let Err(problem) = make(&context, now).await {
                log::debug!("can't calculate the plan: {}", problem.detail);
            }
            drop(making);
        });
    }
    context.plan.get(now, SHOWN_MS)
}

async fn make(context: &Context, now: UnixMs) -> Result<Arc<Plan>, Problem> {
    let plan = Arc::new(context.engine.plan(now).await?);
    *context.plan.plan.lock().unwrap_or_else(PoisonError::into_inner) = Some((now, plan.clone()));
    Ok(plan)
}

/// `GET /plan`
pub async fn read(context: Arc<Context>, _: Request) -> Answer {
    reply::json(StatusCode::OK, &*current(&context).await?)
}

/// `GET /ui/plan`
pub async fn page(context: Arc<Context>, request: Request) -> Answer {
    let visit = Visit::of(&context, &request.headers);
    visit.show("plan", "Plan", &ui::plan(&*current(&context).await?, &visit.clock))
}
