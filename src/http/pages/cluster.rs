//! `/ui/cluster`: the nodes of the cluster, with buttons to change its members, and the invitations of workers.

use std::sync::Arc;

use serde_json::{Map, json};

use crate::api::cluster::{clock, invitations, worker};
use crate::context::Context;
use crate::message::json;
use crate::message::problem::Problem;
use crate::message::reply::{self, Answer};
use crate::message::request::Request;
use chrono_flow_api::views::cluster::{NewInvitation, NewMember};
use chrono_flow_model::input::words;
use chrono_flow_model::{NodeId, WorkerId};
use chrono_flow_ui::pages::cluster::invite::{InvitePage, invite, revoke_shared};
use chrono_flow_ui::{self as ui, Question};

use super::pairs::named_values;
use super::visit::Visit;

const PAGE: &str = "/ui/cluster";
const INVITE_PAGE: &str = "/ui/cluster/invite";

/// `GET /ui/cluster`
pub async fn read(context: Arc<Context>, request: Request) -> Answer {
    let (visit, engine) = (Visit::of(&context, &request.headers), &context.engine);
    let main = ui::cluster(&engine.for_cluster().cluster(), &engine.for_workers().workers(), &visit.clock);
    visit.show("cluster", "Cluster", &main)
}

/// `GET /ui/cluster/invite`
pub async fn invitations(context: Arc<Context>, request: Request) -> Answer {
    context.engine.for_cluster().catch_up().await;
    show_invitations(&context, &request, None)
}

fn show_invitations(context: &Arc<Context>, request: &Request, made: Option<(&str, &str, &[String])>) -> Answer {
    let visit = Visit::of(context, &request.headers);
    let invitations = invitations::listed(context);
    let page = InvitePage { refusal: context.engine.for_cluster().cluster().no_invitations, invitations: &invitations, made };
    visit.show("cluster", "Invite a worker", &invite(&page, &visit.clock))
}

/// `POST /ui/cluster/invite`. The response shows the invitation, because it must not appear in an address.
pub async fn create_invitation(context: Arc<Context>, request: Request) -> Answer {
    let form = request.form()?;
    let labels = named_values(form, "labels")?;
    let mut wish = Map::from_iter([("labels".into(), labels.into()), ("folders".into(), words::list(form.text("folders")).collect())]);
    for name in ["uses", "expires_at", "stay"].into_iter().filter(|name| !form.text(name).is_empty()) {
        wish.insert(name.into(), form.text(name).into());
    }
    let wish: NewInvitation = json::read(wish, &context.present())?;
    let labels = wish.labels.clone();
    let made = invitations::create(&context, form.text("worker").to_owned(), wish).await?;
    let line = format!("CHRONO_FLOW_INVITATION={} {}", made.invitation, made.command(&labels));
    show_invitations(&context, &request, Some((&made.worker, &line, &made.controllers)))
}

/// `GET /ui/cluster/labels`
pub async fn labels(context: Arc<Context>, request: Request) -> Answer {
    context.engine.for_cluster().catch_up().await;
    let worker = worker(&context, request.query.one("worker")?.unwrap_or_default())?;
    Visit::of(&context, &request.headers).show("cluster", "Labels of a worker", &ui::pages::cluster::labels::labels(&worker))
}

/// `POST /ui/cluster/labels`
pub async fn change_labels(context: Arc<Context>, request: Request) -> Answer {
    let (form, worker) = (request.form()?, request.query.one("worker")?.unwrap_or_default());
    let change = match (form.text("do"), form.text("unset")) {
        ("reset", _) => ("reset".into(), true.into()),
        (_, "") => ("set".into(), named_values(form, "set")?.into()),
        (_, name) => ("remove".into(), json!([name])),
    };
    let change = json::read(Map::from_iter([change]), &context.present())?;
    context.engine.for_workers().label_worker(WorkerId(worker.to_owned()), change, context.caller.requester(None)).await?;
    Ok(reply::redirect(&ui::pages::cluster::labels::address(worker)))
}

/// `GET /ui/cluster/revoke`
pub async fn confirm_revoking(context: Arc<Context>, request: Request) -> Answer {
    let worker = request.query.one("worker")?.unwrap_or_default().to_owned();
    let has_joined = context.engine.for_workers().invitations().iter().flat_map(|(_, joined)| joined).any(|known| known.0 == worker);
    let is_member = has_joined || context.engine.for_workers().workers().iter().any(|known| known.id.0 == worker && known.invited);
    if let Some(shared) = invitations::listed(&context).iter().find(|invitation| invitation.is_shared_by(&worker)) {
        return Visit::of(&context, &request.headers).show("cluster", "Revoke", &revoke_shared(&worker, &shared.worker));
    }
    let (title, text) = match is_member {
        true => (
            format!("Remove {worker} from the cluster?"),
            "It gets no more runs, and its running commands count as lost. Its invitation is revoked too. You can invite it again.",
        ),
        false => (
            format!("Revoke the invitations for {worker}?"),
            "No more workers can join by them. Workers with other names that have already joined stay.",
        ),
    };
    let fields = [("do", "revoke".to_owned()), ("worker", worker)];
    let back = if is_member { PAGE } else { INVITE_PAGE };
    let question = Question { title: &title, text, names: &[], action: PAGE, fields: &fields, yes: "Revoke", no: "Cancel", back };
    Visit::of(&context, &request.headers).show("cluster", "Revoke", &ui::confirm(&question))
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

/// `GET /ui/cluster/resume`
pub async fn confirm_resuming(context: Arc<Context>, request: Request) -> Answer {
    if context.engine.for_cluster().hold().is_none() {
        return Ok(reply::redirect(PAGE));
    }
    let question = Question {
        title: "Is the original stopped?",
        text: "This copy will run all jobs, send notifications and admit workers. If the original still runs, jobs run twice. Runs that \
               were due since the backup are not caught up, and the targets of their jobs hear that they may not be done.",
        names: &[],
        action: PAGE,
        fields: &[("do", "resume".to_owned())],
        yes: "End the hold",
        no: "Cancel",
        back: PAGE,
    };
    Visit::of(&context, &request.headers).show("cluster", "Resume", &ui::confirm(&question))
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
        "drain" => engine.for_workers().drain_worker(worker(), true, requester).await?,
        "undrain" => engine.for_workers().drain_worker(worker(), false, requester).await?,
        "forget" => engine.for_workers().forget_worker(worker(), requester).await?,
        "revoke_only" => engine.for_workers().revoke_only_worker(worker(), requester).await?,
        "revoke" => {
            engine.for_workers().revoke_worker(worker(), requester).await?;
            return Ok(reply::redirect(INVITE_PAGE));
        }
        "add" => {
            let wish = json!({"id": member()?, "address": form.text("address")});
            let NewMember { id, address } = json::read(wish.as_object().cloned().unwrap_or_default(), &context.present())?;
            engine.for_cluster().add_member(id, address, requester).await?;
        }
        "remove" => engine.for_cluster().remove_member(member()?, requester).await?,
        "lead" => engine.for_cluster().transfer_leadership(Some(member()?), requester).await?,
        "forgive_clock" => {
            let until = form.text("until").parse().map_err(|_| Problem::malformed("the end of the wait is missing. Reload the page"))?;
            engine.for_cluster().forgive_clock(until, requester).await?;
        }
        "resume" => drop(engine.for_cluster().resume(requester).await?),
        "hand_over" => engine.for_cluster().transfer_leadership(None, requester).await?,
        _ => return Err(Problem::malformed("the action of this form is unknown. Reload the page")),
    }
    Ok(reply::redirect(PAGE))
}
