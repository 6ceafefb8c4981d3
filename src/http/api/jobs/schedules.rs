//! The next runs of a job, of all jobs, or of a new expression.

use std::sync::Arc;

use hyper::StatusCode;

use crate::http::api::lookup;
use crate::http::context::Context;
use crate::http::message::job_json::Reading;
use crate::http::message::json;
use crate::http::message::problem::Problem;
use crate::http::message::reply::{self, Answer};
use crate::http::message::request::Request;
use crate::model::{Job, limits};
use crate::schedule::{self, JobFires, Schedule};
use crate::views::jobs::{Next, Preview, after_pause, in_words, next_fires, warnings};

/// How many clock changes are described.
const CLOCK_CHANGES: usize = 2;

/// `GET /next`: each job once.
pub async fn next(context: Arc<Context>, request: Request) -> Answer {
    let count = request.query.count("count", limits::PREVIEW_FIRES_DEFAULT, limits::PREVIEW_FIRES_MAX)?;
    let folder = lookup::folder(&context, &request.query).await?;
    let is_current = context.engine.catch_up().await;
    let mut response = reply::json(StatusCode::OK, &context.engine.coming(folder, context.now_to_show(), count as usize).await?)?;
    reply::mark(&mut response, is_current, false);
    Ok(response)
}

/// `GET /jobs/{id}/next`
pub async fn next_of_job(context: Arc<Context>, request: Request) -> Answer {
    let count = request.query.count("count", limits::PREVIEW_FIRES_DEFAULT, limits::PREVIEW_FIRES_MAX)?;
    let (job, is_current) = lookup::load(&context, request.job_id()?).await?;
    let mut response = reply::json(StatusCode::OK, &of_job(&context, &job, count))?;
    reply::mark(&mut response, is_current, false);
    Ok(response)
}

/// The next runs of a job. While it is paused, there are none, but the clock changes are still shown.
pub fn of_job(context: &Context, job: &Job, count: u32) -> Next {
    let now = context.now_to_show();
    let from = after_pause(now, context.engine.paused_by(&job.spec.name).as_ref());
    let clock_changes = JobFires::of(job).map_or(Vec::new(), |fires| fires.clock_changes(now, CLOCK_CHANGES));
    Next {
        in_words: in_words(&job.spec),
        time_zone: job.spec.time_zone.clone(),
        next: next_fires(job, from, count as usize),
        clock_changes,
        warnings: warnings(job.spec.schedule.as_deref()),
    }
}

/// `POST /schedules/preview`
pub async fn preview(context: Arc<Context>, mut request: Request) -> Answer {
    reply::json(StatusCode::OK, &of_text(json::read(request.object().await?, &context.present())?, context.reading())?)
}

/// The next runs of an expression.
pub fn of_text(preview: Preview, reading: Reading) -> Result<Next, Problem> {
    let Preview { schedule: text, time_zone, name, from, count } = preview;
    let (from, zone) = (from.unwrap_or(reading.now), schedule::zone_of(&text, time_zone.as_deref(), reading.time_zone));
    let seed = schedule::seed(&name);
    let schedule = Schedule::parse(&text, zone, seed, from)?;
    let fires = std::iter::successors(schedule.next_after(from), |fire| schedule.next_after(*fire));
    Ok(Next {
        in_words: schedule::in_words(&text, schedule.zone_name(), seed).ok(),
        time_zone: schedule.zone_name().into(),
        next: fires.take(count as usize).collect(),
        clock_changes: schedule.clock_changes(from, CLOCK_CHANGES),
        warnings: warnings(Some(&text)),
    })
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::model::UnixMs;

    fn fires(body: Value) -> Result<Vec<String>, (&'static str, Option<String>)> {
        let from = UnixMs::from_secs(1_790_000_000);
        let refused = |problem: Problem| (problem.code, problem.members.field);
        json::read(body.as_object().unwrap().clone(), &Default::default())
            .and_then(|preview| of_text(preview, Reading { now: from, time_zone: "UTC" }))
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
