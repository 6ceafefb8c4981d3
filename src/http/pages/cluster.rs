//! `/ui/cluster`: the nodes of the cluster, with buttons to change its members.

use std::sync::Arc;

use serde_json::json;

use crate::http::api::cluster::clock;
use crate::http::context::Context;
use crate::http::message::json;
use crate::http::message::problem::Problem;
use crate::http::message::reply::{self, Answer};
use crate::http::message::request::Request;
use crate::model::{NodeId, WorkerId};
use crate::ui::{self, Question};
use crate::views::cluster::NewMember;

use super::visit::Visit;

const PAGE: &str = "/ui/cluster";

/// `GET /ui/cluster`
pub async fn read(context: Arc<Context>, request: Request) -> Answer {
    let (visit, engine) = (Visit::of(&context, &request.headers), &context.engine);
    let main = ui::cluster(&engine.cluster(), &engine.workers(), &visit.clock);
    visit.show("cluster", "Cluster", &main)
}

/// `GET /ui/cluster/forget`
pub async fn confirm_forgetting(context: Arc<Context>, request: Request) -> Answer {
    let worker = request.query.one("worker")?.unwrap_or_default().to_owned();
    let question = Question {
        title: &format!("Is the machine of {worker} gone for good?"),
        text: "Its open runs will count as lost, and jobs that wait for them continue. If a command is still running there, it may run twice. \
               You can't forget a worker that is still connected.",
        names: &[],
        action: PAGE,
        fields: &[("do", "forget".to_owned()), ("worker", worker)],
        yes: "Forget the worker",
        no: "Cancel",
        back: PAGE,
    };
    Visit::of(&context, &request.headers).show("cluster", "Forget a worker", &ui::confirm(&question))
}

/// `GET /ui/cluster/remove`
pub async fn confirm_removal(context: Arc<Context>, request: Request) -> Answer {
    let member: NodeId = request.query.value("member", "the number of a controller")?.unwrap_or_default();
    let question = Question {
        title: &format!("Remove controller {member}?"),
        text: "The cluster then has one copy of its data less. If this controller is the leader, another one takes over first. Stop its \
               process afterwards. To add it again, start it with an empty data directory.",
        names: &[],
        action: PAGE,
        fields: &[("do", "remove".to_owned()), ("member", member.to_string())],
        yes: "Remove the controller",
        no: "Cancel",
        back: PAGE,
    };
    Visit::of(&context, &request.headers).show("cluster", "Remove a controller", &ui::confirm(&question))
}

/// `GET /ui/cluster/forgive-clock`
pub async fn confirm_forgiving(context: Arc<Context>, request: Request) -> Answer {
    let wait = clock::wait(&context).await?;
    let Some(until) = wait.until else { return Ok(reply::redirect(PAGE)) };
    let runs: Vec<String> =
        wait.runs.iter().map(|run| format!("{} at {} ({})", run.job_name, run.scheduled_at, run.state.name())).collect();
    let ran = match (wait.is_complete, runs.is_empty()) {
        (false, _) => "The list of those that have run is not complete: there are more, or the database is down.",
        (true, true) => "None of them has run: all were skipped.",
        (true, false) => "Those listed above have run, or may have, and will run a second time. All others were skipped.",
    };
    let question = Question {
        title: &format!("Let the jobs run again that wait until {until}?"),
        text: &format!("Their times from now until then are already decided. Each of them will run again, with a new id. {ran}"),
        names: &runs,
        action: PAGE,
        fields: &[("do", "forgive_clock".to_owned()), ("until", until.to_string())],
        yes: "Lift the wait",
        no: "Cancel",
        back: PAGE,
    };
    Visit::of(&context, &request.headers).show("cluster", "Lift the wait", &ui::confirm(&question))
}

/// `POST /ui/cluster`
pub async fn change(context: Arc<Context>, request: Request) -> Answer {
    let form = request.form()?;
    let worker = || WorkerId(form.text("worker").to_owned());
    let member = || {
        form.text("member")
            .parse::<NodeId>()
            .ok()
            .filter(|id| *id > 0)
            .ok_or_else(|| Problem::malformed("the id of a controller must be a whole number from 1"))
    };
    let (engine, requester) = (&context.engine, context.caller.requester(None));
    match form.text("do") {
        "drain" => engine.drain_worker(worker(), true, requester).await?,
        "undrain" => engine.drain_worker(worker(), false, requester).await?,
        "forget" => engine.forget_worker(worker(), requester).await?,
        "add" => {
            let wish = json!({"id": member()?, "address": form.text("address")});
            let NewMember { id, address } = json::read(wish.as_object().cloned().unwrap_or_default(), &context.present())?;
            engine.add_member(id, address, requester).await?;
        }
        "remove" => engine.remove_member(member()?, requester).await?,
        "lead" => engine.transfer_leadership(Some(member()?), requester).await?,
        "forgive_clock" => {
            let until = form.text("until").parse().map_err(|_| Problem::malformed("the end of the wait is missing. Reload the page"))?;
            engine.forgive_clock(until, requester).await?;
        }
        "hand_over" => engine.transfer_leadership(None, requester).await?,
        _ => return Err(Problem::malformed("the action of this form is unknown. Reload the page")),
    }
    Ok(reply::redirect(PAGE))
}
