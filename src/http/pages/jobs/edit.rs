//! The form of a job: shows it with the next runs of its schedule, and saves it.

use std::sync::Arc;

use hyper::StatusCode;
use serde_json::{Map, Value};

use crate::engine::api::JobChange;
use crate::http::api::jobs::schedules;
use crate::http::api::lookup;
use crate::http::context::Context;
use crate::http::message::job_json;
use crate::http::message::problem::Problem;
use crate::http::message::reply::{self, Answer};
use crate::http::message::request::Request;
use crate::http::pages::visit::Visit;
use crate::model::{Job, JobId};
use crate::ui::{self, Ahead, Clock, Draft, Wrong};
use crate::views::jobs::Preview;

use super::job::written;

/// How many runs the form shows.
const RUNS_SHOWN: u32 = 5;

/// `GET /ui/new`
pub async fn new(context: Arc<Context>, request: Request) -> Answer {
    let visit = Visit::of(&context, &request.headers);
    let mut fields = Map::new();
    if let Some(folder) = request.query.one("folder")?.filter(|folder| !folder.is_empty()) {
        fields.insert("name".into(), format!("{folder}/").into());
    }
    visit.show("jobs", "New job", &ui::edit(&Draft { id: None, revision: None, fields: &fields, wrong: None, ahead: None }))
}

/// `GET /ui/jobs/{id}/edit`
pub async fn existing(context: Arc<Context>, request: Request) -> Answer {
    let mut visit = Visit::of(&context, &request.headers);
    let (job, _) = lookup::load(&context, request.job_id()?).await?;
    visit.offer_zone(&job.spec.time_zone);
    let fields = written(&job.spec)?;
    let ahead = ahead(&context, &fields).ok().flatten();
    let draft = Draft { id: Some(job.id.0), revision: Some(job.revision), fields: &fields, wrong: None, ahead: ahead.as_ref() };
    visit.show("jobs", &job.spec.name, &ui::edit(&draft))
}

/// `POST /ui/save`: creates a job, or replaces the job with this `id`.
pub async fn save(context: Arc<Context>, request: Request) -> Answer {
    let form = request.form()?;
    let id: Option<i64> = request.query.value("id", "the number of a job")?;
    let current = match id {
        Some(id) => Some(lookup::load(&context, JobId(id)).await?.0),
        None => None,
    };
    let known = current.as_ref().map(|job| written(&job.spec)).transpose()?.unwrap_or_default();
    let mut fields = ui::fields_of_form(&form.fields, &known);
    let mut visit = Visit::of(&context, &request.headers);
    if let Some(of_job) = form.all("time_zone").find(|zone| !zone.is_empty()) {
        visit.offer_zone(of_job);
    }
    read_times(&mut fields, &visit.clock);
    let revision = form.get("revision").and_then(|revision| revision.parse().ok());
    match save_job(&context, current.as_ref(), revision, fields.clone()).await {
        Ok(job) => Ok(reply::redirect(&format!("/ui/jobs/{job}"))),
        Err(problem) => {
            let (ahead, mut revision) = (ahead(&context, &fields).ok().flatten(), revision);
            let mut wrong = wrong(&problem);
            if problem.status == StatusCode::PRECONDITION_FAILED {
                wrong.why = "Somebody changed the job while you edited it. Save again to replace their version.";
                revision = context.engine.job(JobId(id.unwrap_or_default())).map(|job| job.revision);
            }
            let draft = Draft { id, revision, fields: &fields, wrong: Some(wrong), ahead: ahead.as_ref() };
            visit.answer(problem.status, "jobs", "Job", &ui::edit(&draft))
        }
    }
}

async fn save_job(
    context: &Context,
    current: Option<&Job>,
    revision: Option<u64>,
    mut fields: Map<String, Value>,
) -> Result<JobId, Problem> {
    if let Some(job) = current {
        fields.insert("is_enabled".into(), job.spec.is_enabled.into());
    }
    let spec = job_json::parse(&fields, current, context.reading())?;
    let change = match current {
        Some(job) => JobChange::Replace { id: job.id, expected: revision.or(Some(job.revision)), spec },
        None => JobChange::Create(spec),
    };
    let changed = context.engine.change(change, context.caller.requester(None)).await?;
    changed.job.map(|job| job.id).ok_or_else(Problem::no_such_job)
}

/// `GET /ui/preview`: the parts of the form that change while the user types a schedule.
pub async fn preview(context: Arc<Context>, request: Request) -> Answer {
    let mut fields = Map::new();
    for name in ["name", "schedule", "time_zone"] {
        if let Some(text) = request.query.one(name)?.filter(|text| !text.trim().is_empty()) {
            fields.insert(name.to_owned(), text.into());
        }
    }
    let ahead = ahead(&context, &fields);
    let draft = Draft {
        id: None,
        revision: None,
        fields: &fields,
        wrong: ahead.as_ref().err().map(wrong),
        ahead: ahead.as_ref().ok().and_then(Option::as_ref),
    };
    Visit::of(&context, &request.headers).show("jobs", "Preview", &ui::preview(&draft))
}

/// None if there is no schedule.
fn ahead(context: &Arc<Context>, fields: &Map<String, Value>) -> Result<Option<Ahead>, Problem> {
    let text = |name: &str| fields.get(name).and_then(Value::as_str).map(str::to_owned);
    let Some(schedule) = text("schedule") else { return Ok(None) };
    let reading = context.reading();
    let zone = crate::schedule::zone_of(&schedule, text("time_zone").as_deref(), reading.time_zone).map(str::to_owned);
    let prefix = schedule.split_whitespace().next().and_then(|first| first.split_once('=')).map(|(_, zone)| zone.to_owned());
    let clock = Clock::new(reading.now, zone.or(prefix).as_deref().unwrap_or("UTC"));
    let preview = Preview { schedule, time_zone: text("time_zone"), name: text("name").unwrap_or_default(), from: None, count: RUNS_SHOWN };
    let told = schedules::of_text(preview, reading)?;
    let clock_changes = told.clock_changes.into_iter().map(|change| change.in_words).collect();
    Ok(Some(Ahead {
        in_words: told.in_words,
        next: told.next,
        clock_changes,
        clock,
        plan: context.engine.known_plan(context.now_to_show()),
    }))
}

/// Reads typed times in the zone of `clock`. Invalid ones stay, so that the check of the job reports them.
fn read_times(fields: &mut Map<String, Value>, clock: &Clock) {
    for name in ["at", "starts_at", "ends_at"] {
        let at = fields.get(name).and_then(Value::as_str).and_then(|typed| clock.read_typed(typed).ok());
        if let Some(at) = at {
            fields.insert(name.to_owned(), Value::String(at.to_string()));
        }
    }
}

fn wrong(problem: &Problem) -> Wrong<'_> {
    Wrong {
        field: problem.field_named().unwrap_or_default(),
        why: &problem.detail,
        place: problem.members.column.zip(problem.members.length),
    }
}
