//! `/calendars`. `skips` skips single runs, and `backfills` runs past instants.

pub mod backfills;
pub mod skips;

use std::sync::Arc;

use hyper::StatusCode;
use hyper::header::ETAG;
use serde_json::Value;

use crate::context::Context;
use crate::message::json;
use crate::message::problem::Problem;
use crate::message::reply::{self, Answer};
use crate::message::request::{Request, Tags};
use chrono_flow_api::parameters::{CALENDAR_AT, DRY_RUN};
use chrono_flow_api::views::calendars::{CalendarChanged, CalendarView};
use chrono_flow_api::views::fields::fields;
use chrono_flow_interface::{CalendarChange, CalendarEffects, EngineError};
use chrono_flow_model::text::alike::same;
use chrono_flow_model::{Calendar, CalendarRevision, Misfit, Revision, form};

/// `GET /calendars`
pub async fn list(context: Arc<Context>, _: Request) -> Answer {
    let is_current = context.engine.for_cluster().catch_up().await;
    current(
        &context.engine.for_calendars().calendars().iter().map(|stored| CalendarView::new(stored, None)).collect::<Vec<_>>(),
        is_current,
    )
}

/// `GET /calendars/{name}`
pub async fn read(context: Arc<Context>, request: Request) -> Answer {
    let (name, at) = (request.path_value(), request.query.instant(CALENDAR_AT, &context.present())?);
    let is_current = context.engine.for_cluster().catch_up().await;
    let stored = context.engine.for_calendars().calendar(name, at).ok_or_else(|| absent(&context, name, is_current))?;
    let mut response = current(&view(&context, &stored).await, is_current)?;
    reply::set(&mut response, ETAG, &format!("\"{}\"", stored.revision));
    Ok(response)
}

/// `PUT /calendars/{name}`
pub async fn replace(context: Arc<Context>, mut request: Request) -> Answer {
    let (mut body, is_dry_run) = (request.object().await?, request.query.boolean(DRY_RUN)? == Some(true));
    // A client may send back a response.
    if body.shift_remove("name").is_some_and(|name| !name.as_str().is_some_and(|name| same(name, request.path_value()))) {
        return Err(Misfit::value("name", "another name than in the path", "the name in the path, or no `name`").into());
    }
    let number = |value: Value| value.as_u64().ok_or_else(|| Misfit::value("revision", form::shown(&value), "the one that you have read"));
    let seen = body.shift_remove("revision").map(number).transpose()?;
    body.retain(|name, _| !fields!(CalendarView, effective_from, author, jobs, warnings).contains(&name.as_str()));
    body.retain(|name, _| !fields!(CalendarChanged, skipped, kept, renumbered, has_more).contains(&name.as_str()));
    let calendar: Calendar = json::read(body, &context.present())?;
    calendar.check()?;
    let asked = CalendarChange { name: request.path_value().to_owned(), calendar: Some(calendar), expected: seen, is_dry_run };
    let CalendarEffects { revision, is_new, skipped, kept, renumbered, has_more } = change(&context, request, asked).await?;
    let status = if is_new && !is_dry_run { StatusCode::CREATED } else { StatusCode::OK };
    let mut response =
        reply::json(status, &CalendarChanged { view: view(&context, &revision).await, skipped, kept, renumbered, has_more })?;
    if !is_dry_run {
        reply::set(&mut response, ETAG, &format!("\"{}\"", revision.revision));
    }
    Ok(response)
}

/// `DELETE /calendars/{name}`
pub async fn delete(context: Arc<Context>, mut request: Request) -> Answer {
    request.no_body().await?;
    let asked = CalendarChange { name: request.path_value().to_owned(), ..CalendarChange::default() };
    change(&context, request, asked).await?;
    Ok(reply::empty(StatusCode::NO_CONTENT))
}

/// Makes a change if the conditions of the client hold. A repeated request has already passed them.
async fn change(context: &Context, request: Request, mut change: CalendarChange) -> Result<CalendarEffects, Problem> {
    let (wanted, unwanted, requester) = (request.if_match()?, request.if_none_match()?, context.caller.requester(request.key()?));
    let is_current = context.engine.for_cluster().catch_up().await;
    let revision = context.engine.for_calendars().calendar(&change.name, None).map(|stored| stored.revision);
    let (matches, number) = (|tags: &Tags| tags.matches(revision), revision.unwrap_or(0));
    let holds = wanted.iter().all(matches) && !unwanted.iter().any(matches) && change.expected.is_none_or(|seen| seen == number);
    if !context.engine.is_repeated(&requester) {
        if revision.is_none() && change.calendar.is_none() || !holds && !is_current {
            return Err(absent(context, &change.name, is_current));
        } else if !holds {
            return Err(stale(number));
        }
    }
    change.expected = change.expected.or(wanted.or(unwanted).map(|_| number));
    context.engine.for_calendars().set_calendar(change, requester).await.map_err(|error| match error {
        EngineError::Stale { current } => stale(current),
        other => other.into(),
    })
}

async fn view(context: &Context, stored: &CalendarRevision) -> CalendarView {
    CalendarView::new(
        stored,
        Some(context.engine.for_calendars().calendar_jobs(&stored.name).await.into_iter().map(|(_, name)| name).collect()),
    )
}

/// A response that says if it may be outdated.
fn current(body: &impl serde::Serialize, is_current: bool) -> Answer {
    let mut response = reply::json(StatusCode::OK, body)?;
    reply::mark(&mut response, is_current, false);
    Ok(response)
}

fn absent(context: &Context, name: &str, is_current: bool) -> Problem {
    let unsure = || EngineError::NoLeader("this controller may not know the newest calendars".into());
    Problem::from(if is_current { context.engine.for_calendars().no_such_calendar(name).into() } else { unsure() })
}

fn stale(current: Revision) -> Problem {
    match current {
        0 => Problem::stale("the calendar does not exist"),
        _ => Problem::stale(format!("the calendar is at revision {current}")).with(|members| members.revision = Some(current)),
    }
}
