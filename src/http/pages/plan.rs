//! `/ui/plan`: how many commands run at once in the next 24 hours.

use std::sync::Arc;

use crate::context::Context;
use crate::message::reply::Answer;
use crate::message::request::Request;
use chrono_flow_ui as ui;

use super::visit::Visit;

/// `GET /ui/plan`
pub async fn read(context: Arc<Context>, request: Request) -> Answer {
    let visit = Visit::of(&context, &request.headers);
    visit.show("plan", "Plan", &ui::plan(&*context.engine.plan(context.now_to_show()).await?, &visit.clock))
}
