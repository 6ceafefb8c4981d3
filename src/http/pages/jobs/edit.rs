//! Data for the form of a job: the next runs of its schedule, and errors.

use std::sync::Arc;

use serde_json::{Map, Value};

use crate::http::Context;
use crate::http::api::jobs::schedules;
use crate::http::message::problem::Problem;
use crate::http::message::request::Request;
use crate::http::pages::Visit;
use crate::http::router::dispatch::Answer;
use crate::ui::{self, Ahead, Clock, Draft, Wrong};
use crate::views::jobs::Preview;

/// How many runs the form shows.
const RUNS_SHOWN: u32 = 5;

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
pub fn ahead(context: &Arc<Context>, fields: &Map<String, Value>) -> Result<Option<Ahead>, Problem> {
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
pub fn read_times(fields: &mut Map<String, Value>, clock: &Clock) {
    for name in ["at", "starts_at", "ends_at"] {
        let at = fields.get(name).and_then(Value::as_str).and_then(|typed| clock.read_typed(typed.trim()).ok());
        if let Some(at) = at {
            fields.insert(name.to_owned(), Value::String(at.to_string()));
        }
    }
}

pub fn wrong(problem: &Problem) -> Wrong<'_> {
    Wrong {
        field: problem.field_named().unwrap_or_default(),
        why: &problem.detail,
        place: problem.members.column.zip(problem.members.length),
    }
}
