//! Entry points for the fuzz targets: readers of data from clients.

use chrono_flow_api::views::jobs::JobView;
use chrono_flow_model::schedule::{Agenda, JobFires};
use chrono_flow_model::{Job, JobSpec, UnixMs};

use super::api::jobs::schedules;
use super::api::lookup::history;
use super::message::job_json::{self, Reading};
use super::message::json;
use super::message::query::{self, Query};

fn reading(now: UnixMs) -> Reading<'static> {
    Reading { now, time_zone: "UTC" }
}

/// Reads the body of `POST /jobs`, or of `PUT` if there is a current job.
pub fn read_job(body: &[u8], current: Option<&Job>, now: UnixMs) -> Option<JobSpec> {
    job_json::parse(&json::parse_object(body).ok()?, current, reading(now)).ok()
}

/// Reads the body of `PATCH /jobs/{id}`.
pub fn read_patch(body: &[u8], current: &Job, now: UnixMs) -> Option<JobSpec> {
    job_json::parse_patch(json::parse_object(body).ok()?, current, reading(now)).ok()
}

/// The response with a job.
pub fn show_job(job: &Job, now: UnixMs) -> Vec<u8> {
    let agenda = JobFires::of(job).ok().map(|fires| Agenda::new(job, fires, None, Default::default()));
    serde_json::to_vec(&JobView::new(job, agenda, None, now, None)).unwrap_or_default()
}

/// Reads the body of `POST /schedules/preview`. Returns the number of fires.
pub fn read_preview(body: &[u8], now: UnixMs) -> Option<usize> {
    schedules::by_calendar(json::read(json::parse_object(body).ok()?, &reading(now).present()).ok()?, None, reading(now))
        .ok()
        .map(|told| told.next.len())
}

/// Reads a query with the parameters of all lists, and a value from a path.
pub fn read_query(text: &str) {
    let _ = query::decode(text, false);
    let known = ["name", "enabled", "label", "state", "since", "until", "cursor", "limit", "count"];
    let Ok(query) = Query::parse(text, &known) else { return };
    let _ = (query.limit(), query.instant("since", &Default::default()), query.value::<bool>("enabled", ""));
    if let Ok(Some(cursor)) = query.one("cursor") {
        let _ = history::read_cursor(cursor);
    }
    // The query for the next page must be readable.
    let next = Query::parse(&query.with_cursor("j7"), &known);
    assert!(next.is_ok_and(|next| next.one("cursor") == Ok(Some("j7"))), "{text:?}");
}
