//! `/ui/locks`: shows, saves and deletes locks.

use std::sync::Arc;

use crate::context::Context;
use crate::message::json;
use crate::message::problem::Problem;
use crate::message::reply::{self, Answer};
use crate::message::request::Request;
use chrono_flow_interface::EngineError;
use chrono_flow_model::{ErrorCode, LockInfo};
use chrono_flow_ui::lock_link;
use chrono_flow_ui::pages::locks::{ROWS_SHOWN, lock, locks};

use super::visit::Visit;

/// `GET /ui/locks`: all locks, or one `lock`.
pub async fn read(context: Arc<Context>, request: Request) -> Answer {
    context.engine.for_cluster().catch_up().await;
    let visit = Visit::of(&context, &request.headers);
    let Some(name) = request.query.one("lock")? else { return visit.show("locks", "Locks", &locks(&context.engine.for_flows().locks())) };
    let found = find(&context, name)?;
    let jobs: Vec<_> = found.jobs.iter().take(ROWS_SHOWN).filter_map(|name| context.engine.job_named(name)).collect();
    let visit = visit.on(&found.name);
    visit.show("locks", &found.name, &lock(&found, &jobs, &visit.clock))
}

/// `POST /ui/locks`: changes or deletes a `lock`, or creates one with a `name`.
pub async fn change(context: Arc<Context>, request: Request) -> Answer {
    let form = request.form()?;
    context.engine.for_cluster().catch_up().await;
    let name = match (form.get("lock"), form.text("name")) {
        (Some(name), _) => find(&context, name)?.name,
        (None, name) if find(&context, name).is_ok() => {
            return Err(EngineError::Conflict(format!("there is already a lock `{name}`. Choose another name, or edit that lock")).into());
        }
        (None, name) => name.to_owned(),
    };
    let fields = ["max", "per"].into_iter().map(|field| (field.to_owned(), form.text(field).into())).collect();
    let (lock, next) = match form.get("delete") {
        Some(_) => (None, "/ui/locks".to_owned()),
        None => (Some(json::read(fields, &context.present())?), lock_link(&name)),
    };
    context.engine.for_flows().set_lock(name, lock, context.caller.requester(None)).await?;
    Ok(reply::redirect(&next))
}

fn find(context: &Context, typed: &str) -> Result<LockInfo, Problem> {
    let name = context.engine.for_flows().lock_meant(typed);
    let found = context.engine.for_flows().locks().into_iter().find(|lock| lock.name == name);
    found.ok_or_else(|| Problem::new(ErrorCode::NoSuchLock, format!("there is no lock `{name}`")))
}
