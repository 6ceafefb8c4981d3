//! Health checks: whether the process is alive (`/healthz`), and whether it can do its work (`/readyz`). Also the start page of the API
//! (`/`).

use std::collections::BTreeMap;
use std::sync::Arc;

use hyper::StatusCode;
use serde_json::json;

use chrono_flow_api::parameters::NEEDS_WORKER;
use chrono_flow_model::{Code, ErrorCode};
use chrono_flow_platform::os::compat::Old;

use crate::context::Context;
use crate::message::problem::Problem;
use crate::message::reply::{self, Answer};
use crate::message::request::Request;

/// After how many seconds the client may retry.
const RETRY_S: u32 = 1;

/// Whether this path is answered even when all connections are in use.
pub fn is_probe(path: &str) -> bool {
    matches!(path, "/healthz" | "/readyz")
}

/// `GET /`: lists the main paths. Redirects browsers to the pages.
pub async fn index(context: Arc<Context>, request: Request) -> Answer {
    if request.wants_page() {
        return Ok(reply::redirect("/ui/"));
    }
    let paths = ["/jobs", "/runs", "/schedules/preview", "/workers", "/cluster", "/healthz", "/readyz"];
    let paths = paths.map(|path| context.site.outer(path));
    reply::json(StatusCode::OK, &json!({"name": "chrono-flow", "version": env!("CARGO_PKG_VERSION"), "paths": paths}))
}

/// `GET /healthz`
pub async fn alive(_: Arc<Context>, _: Request) -> Answer {
    reply::json(StatusCode::OK, &json!({"status": "ok"}))
}

/// `GET /readyz`: lists the parts of this controller that don't work, with the reasons. Warnings don't matter here.
pub async fn ready(context: Arc<Context>, request: Request) -> Answer {
    let needs_worker = request.query.boolean(NEEDS_WORKER)?;
    let readiness = context.engine.for_cluster().readiness(needs_worker.unwrap_or_else(|| Old::Readyz.is_on()));
    if readiness.is_ready {
        let mut warnings: Vec<String> = readiness.troubles.iter().map(|trouble| trouble.summary.clone()).collect();
        if readiness.lacks_worker && needs_worker.is_none() {
            let remedy = format!("To wait for one, ask for /readyz?worker=true, or set {} on the controllers.", Old::Readyz.setting());
            warnings.push(Code::NoWorker.warn("This controller is ready, but no worker takes runs.", remedy).to_string());
        }
        let mut body = json!({"status": "ready"});
        if !warnings.is_empty() {
            body["warnings"] = json!(warnings);
        }
        return reply::json(StatusCode::OK, &body);
    }
    let reasons: BTreeMap<String, String> =
        readiness.troubles.iter().rev().filter_map(|trouble| Some((trouble.blocks?.to_owned(), trouble.summary.clone()))).collect();
    let problem = Problem::new(ErrorCode::NotReady, "this controller is not ready");
    let problem = if reasons.is_empty() { problem } else { problem.with(|members| members.reasons = Some(reasons)) };
    Err(problem.retry_after(RETRY_S))
}
