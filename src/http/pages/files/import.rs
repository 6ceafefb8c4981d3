//! `/ui/import`: shows the plan for a pasted text, and applies exactly that plan.
//!
//! The server keeps nothing between the two requests. It makes the plan again, and applies it only if it has the fingerprint in the form.

use std::sync::Arc;

use hyper::StatusCode;

use crate::api::jobs::pauses;
use crate::api::{lookup, targets};
use crate::context::Context;
use crate::message::form::Form;
use crate::message::problem::Problem;
use crate::message::reply::Answer;
use crate::message::request::Request;
use crate::pages::visit::Visit;
use chrono_flow_documents::calendars::effects;
use chrono_flow_documents::existing::hide_known_secrets;
use chrono_flow_documents::kinds::{CALENDAR, World};
use chrono_flow_documents::pasted::{FORMATS, Pasted};
use chrono_flow_documents::plan::Action;
use chrono_flow_documents::preview::Preview;
use chrono_flow_documents::rehearsal::Rehearsal;
use chrono_flow_interface::{EngineError, JobChange};
use chrono_flow_model::input::encoding::Text;
use chrono_flow_model::{ErrorCode, JobSpec};
use chrono_flow_platform::os::team_threads;
use chrono_flow_ui::pages::files::import::{self, Stage};

use super::time_limit::in_time;
use super::{existing, save, server};

/// `GET /ui/import`
pub async fn read(context: Arc<Context>, request: Request) -> Answer {
    let folder = if request.query.one("folder")? == Some("") { None } else { lookup::folder(&context, &request.query).await? };
    let time_zone = Visit::of(&context, &request.headers).clock.zone_id().to_owned();
    let pasted = Pasted { format: FORMATS[0].0.to_owned(), time_zone, folder: folder.unwrap_or_default(), ..Pasted::default() };
    show(&context, &request, StatusCode::OK, &pasted, &Stage::Empty)
}

/// `POST /ui/import`
pub async fn change(context: Arc<Context>, request: Request) -> Answer {
    let form = request.form()?;
    let pasted = pasted(form);
    let mut preview = match in_time(plan(&context, pasted.clone())).await {
        Ok(preview) => preview,
        Err(problem) => return show(&context, &request, problem.status, &pasted, &Stage::Refused(&problem.detail)),
    };
    let wants_apply = form.text("do") == "apply";
    if !wants_apply || form.text("plan") != preview.fingerprint {
        return show(&context, &request, StatusCode::OK, &preview.pasted, &Stage::Planned { preview: &preview, is_new: wants_apply });
    }
    // In its own task, so that a closed tab does not stop it halfway.
    let own = context.clone();
    let applying = team_threads::spawn(async move { (server::take_steps(&own, &mut preview.steps).await, preview) });
    let (outcomes, preview) = applying.await.map_err(Problem::internal)?;
    show(&context, &request, StatusCode::OK, &preview.pasted, &Stage::Applied { preview: &preview, outcomes: &outcomes })
}

fn show(context: &Arc<Context>, request: &Request, status: StatusCode, pasted: &Pasted, stage: &Stage) -> Answer {
    Visit::of(context, &request.headers).answer(status, "jobs", "Import", &import::page(pasted, stage))
}

fn pasted(form: &Form) -> Pasted {
    // Browsers end each line with CRLF.
    let lines = |name: &str| Text::from(form.get(name).unwrap_or_default()).to_string();
    Pasted {
        format: form.text("format").to_owned(),
        text: lines("text"),
        time_zone: form.text("time_zone").to_owned(),
        folder: form.text("folder").to_owned(),
        is_paused: !form.text("paused").is_empty(),
        yaml: lines("yaml"),
        converted: form.text("converted").to_owned(),
    }
}

async fn plan(context: &Arc<Context>, pasted: Pasted) -> Result<Preview, Problem> {
    let now = context.now_to_show();
    let mut read = pasted.read(now).map_err(|why| Problem::new(ErrorCode::InvalidValue, why))?;
    if !context.engine.for_cluster().catch_up().await {
        return Err(Problem::unavailable("there is no plan, because this controller has no contact with a leader. Try again soon"));
    }
    let there = server::look_up(context, &read.documents.read).await?;
    // The guard shows the stored secrets only to admins, so others learn nothing from this.
    hide_known_secrets(&mut read.documents.read, &there, |question| targets::same_secrets(context, question).unwrap_or_default());
    let mut rehearsal = Rehearsal::new(&context.caller.name, &there);
    rehearsal.rights = Some(context.caller.rights.clone());
    rehearsal.policies = context.engine.policies(None);
    rehearsal.targets = Some(context.engine.for_notifications().notifications().targets);
    let world = World { now, time_zone: context.settings.time_zone.to_string(), sees_secrets: existing::sees_secrets(context) };
    let mut preview = Preview::new(read, &there, &world, rehearsal, |id| {
        Some(context.engine.for_calendars().agenda(&context.engine.job(id)?, None)?.marks().clone())
    });
    for (step, row) in preview.steps.iter().zip(&mut preview.rows) {
        let job = ["env", "http", "container"].iter().any(|field| step.fields.contains_key(*field)).then(|| step.job()).flatten();
        row.notes.extend(job.iter().flat_map(|job| lookup::warnings::of_workers(context, job)).map(|warning| warning.to_string()));
        if let Some(spec) = step.job().filter(|job| step.changes_parameters_or_times() || !job.after.is_empty()) {
            row.notes.extend(notes_of_server(context, spec).await);
        }
        if step.kind.key == CALENDAR && step.action == Action::Change {
            let found = save::set_calendar(context, step, true).await?;
            row.notes = effects(&found.skipped, &found.kept, &found.renumbered, found.has_more);
        }
    }
    Ok(preview)
}

/// What the server would say to this job now, before the other steps of the plan.
async fn notes_of_server(context: &Arc<Context>, spec: JobSpec) -> Vec<String> {
    match context.engine.for_job_changes().allow(JobChange::PutByName { expected: None, spec }).await {
        Ok(allowed) => {
            let warnings = lookup::warnings::of_replacing(context, &allowed).into_iter();
            warnings.chain(pauses::of_replacing(context, &allowed).await).map(|warning| warning.to_string()).collect()
        }
        Err(EngineError::Forbidden(why)) => vec![format!("By itself, this change would be refused: {why}.")],
        Err(_) => Vec::new(),
    }
}
