//! `/ui/audit`: the latest changes with their authors.

use std::sync::Arc;

use hyper::StatusCode;

use crate::http::api::rights::audit;
use crate::http::context::Context;
use crate::http::message::reply::Answer;
use crate::http::message::request::Request;
use crate::http::pages::visit::Visit;
use crate::ui;

/// How many records the page shows.
const SHOWN: u32 = 200;

/// `GET /ui/audit`
pub async fn read(context: Arc<Context>, request: Request) -> Answer {
    let visit = Visit::of(&context, &request.headers);
    let page = audit::page(&context, None, SHOWN).await?;
    visit.answer(StatusCode::OK, "audit", "Audit", &ui::audit(&page.records, page.is_from_ledger, &visit.clock))
}
