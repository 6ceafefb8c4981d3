//! The next runs of a job, of all jobs, or of a new expression.

use std::sync::Arc;

use hyper::StatusCode;

use crate::api::lookup;
use crate::context::Context;
use crate::message::job_json::Reading;
use crate::message::json;
use crate::message::problem::Problem;
use crate::message::reply::{self, Answer};
use crate::message::request::Request;
use chrono_flow_api::parameters::COUNT;
use chrono_flow_api::views::jobs::{Next, Preview, after_pause};
use chrono_flow_model::jobs::rules;
use chrono_flow_model::schedule::{self, Agenda, JobFires, Schedule};
use chrono_flow_model::{CalendarRevision, Job, JobId, JobSpec, Marks, UnixMs, limits};

/// `GET /next`: each job once.
pub async fn next(context: Arc<Context>, request: Request) -> Answer {
    let count = request.query.count(COUNT, limits::PREVIEW_FIRES_DEFAULT, limits::PREVIEW_FIRES_MAX)?;
    let folder = lookup::folder(&context, &request.query).await?;
    let is_current = context.engine.for_cluster().catch_up().await;
    let mut response = reply::json(StatusCode::OK, &context.engine.coming(folder, context.now_to_show(), count as usize).await?)?;
    reply::mark(&mut response, is_current, false);
    Ok(response)
}

/// `GET /jobs/{id}/next`
pub async fn next_of_job(context: Arc<Context>, request: Request) -> Answer {
    let count = request.query.count(COUNT, limits::PREVIEW_FIRES_DEFAULT, limits::PREVIEW_FIRES_MAX)?;
    let (job, is_current) = lookup::load(&context, request.job_id()?).await?;
    let mut response = reply::json(StatusCode::OK, &of_job(&context, &job, count))?;
    reply::mark(&mut response, is_current, false);
    Ok(response)
}

/// The next runs of a job.
pub fn of_job(context: &Context, job: &Job, count: u32) -> Next {
    let now = context.now_to_show();
    let from = after_pause(now, context.engine.paused_by(&job.spec.name).as_ref());
    let warnings = lookup::warnings::of_job(context, job).into_iter().collect();
    Next { warnings, ..Next::of(job, context.engine.for_calendars().agenda(job, None), now, from, count as usize) }
}

/// `POST /schedules/preview`
pub async fn preview(context: Arc<Context>, mut request: Request) -> Answer {
    let preview: Preview = json::read(request.object().await?, &context.present())?;
    let is_current = preview.calendar.is_none() || context.engine.for_cluster().catch_up().await;
    let mut response = reply::json(StatusCode::OK, &of_text(&context, preview)?)?;
    reply::mark(&mut response, is_current, false);
    Ok(response)
}

/// The next runs of an expression.
pub fn of_text(context: &Context, preview: Preview) -> Result<Next, Problem> {
    let calendar = preview.calendar.as_deref().map(|name| context.engine.for_calendars().named_calendar(name)).transpose()?;
    by_calendar(preview, calendar, context.reading())
}

pub fn by_calendar(preview: Preview, calendar: Option<Arc<CalendarRevision>>, reading: Reading) -> Result<Next, Problem> {
    let Preview { schedule: text, time_zone, name, from, count, when_closed, business_days, .. } = preview;
    // A new job gets no moved runs from the time before it. With `from`, the job may be older.
    let effective_from = from.map_or(reading.now, |_| UnixMs::MIN);
    let (from, zone) = (from.unwrap_or(reading.now), schedule::zone_of(&text, time_zone.as_deref(), reading.time_zone));
    let time_zone = Schedule::parse(&text, zone, schedule::seed(&name), from)?.zone_name().into();
    let named = calendar.as_ref().map(|calendar| calendar.name.as_str().into());
    let mut spec = JobSpec { time_zone, calendar: named, when_closed, business_days, ..JobSpec::new("preview", &text, "true") };
    rules::check(&mut spec, &Default::default(), None, reading.now)?;
    spec.name = name.into();
    let job = Job { id: JobId(0), revision: 1, created_at: from, updated_at: from, effective_from, spec };
    let agenda = Agenda::new(&job, JobFires::of(&job)?, calendar, Marks::default());
    Ok(Next::of(&job, Some(agenda), effective_from, from, count as usize))
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn fires(body: Value) -> Result<Vec<String>, (&'static str, Option<String>)> {
        let from = UnixMs::from_secs(1_790_000_000);
        let refused = |problem: Problem| (problem.code, problem.members.field);
        json::read(body.as_object().unwrap().clone(), &Default::default())
            .and_then(|preview| by_calendar(preview, None, Reading { now: from, time_zone: "UTC" }))
            .map(|told| told.next.iter().map(UnixMs::to_string).collect())
            .map_err(refused)
    }

    #[test]
    fn a_preview_begins_after_from() {
        let body = json!({"schedule": "0 0 * * *", "time_zone": "Europe/Berlin", "from": "2027-01-31T23:00:00Z", "count": 2});
        assert_eq!(fires(body), Ok(vec!["2027-02-01T23:00:00Z".into(), "2027-02-02T23:00:00Z".into()]));
        assert_eq!(fires(json!({"schedule": "* * * * *"})).unwrap().len(), 10);
        let every = json!({"schedule": "@every 1h30m", "from": "2027-01-01T00:10:00Z", "count": 1});
        assert_eq!(fires(every), Ok(vec!["2027-01-01T01:40:00Z".into()]));
    }

    #[test]
    fn a_bad_preview_names_its_field() {
        let refused = |code, field: &str| Err((code, Some(field.to_owned())));
        assert_eq!(fires(json!({})), refused("missing_field", "schedule"));
        assert_eq!(fires(json!({"schedule": "61 * * * *"})), refused("invalid_schedule", "schedule"));
        assert_eq!(fires(json!({"schedule": "* * * * *", "time_zone": "Mars/Olympus"})), refused("invalid_schedule", "time_zone"));
        assert_eq!(fires(json!({"schedule": "* * * * *", "count": 1001})), refused("invalid_value", "count"));
        assert_eq!(fires(json!({"schedule": "* * * * *", "count": 0})), refused("invalid_value", "count"));
        assert_eq!(fires(json!({"schedule": "* * * * *", "from": "soon"})), refused("invalid_value", "from"));
        assert_eq!(fires(json!({"schedule": "* * * * *", "cuont": 1})), refused("unknown_field", "cuont"));
    }
}
