//! `/ui/calendars`: shows and edits calendars. A form changes one part of the newest revision, so the edits of others stay.

use std::sync::Arc;

use hyper::StatusCode;
use serde_json::{Value, json};

use crate::context::Context;
use crate::message::form::Form;
use crate::message::json;
use crate::message::problem::Problem;
use crate::message::query::{Query, decode, not_allowed};
use crate::message::reply::{self, Answer};
use crate::message::request::Request;
use chrono_flow_interface::{CalendarChange, CalendarEffects, EngineError};
use chrono_flow_model::{Calendar, CalendarRevision, Date, ErrorCode, Window};
use chrono_flow_ui::pages::calendars::{CalendarPage, YEARS, calendar, calendars, day_in_words, question, week_in_words, year_link};
use chrono_flow_ui::{self as ui, Question, calendar_link};

use super::visit::Visit;

const JOBS_SHOWN: usize = 100;
/// The limit for the tries of an edit while others change the calendar.
const TRIES_MAX: usize = 20;

/// `GET /ui/calendars`: all calendars, or one `year` of one `calendar`, with the form of a `day`.
pub async fn read(context: Arc<Context>, request: Request) -> Answer {
    context.engine.for_cluster().catch_up().await;
    let visit = Visit::of(&context, &request.headers);
    match request.query.one("calendar")? {
        Some(name) => show(visit, &*find(&context, name)?, &request.query, None).await,
        None => visit.show("calendars", "Calendars", &calendars(&context.engine.for_calendars().calendars(), &visit.clock)),
    }
}

async fn show(visit: Visit<'_>, revision: &CalendarRevision, query: &Query, effects: Option<&CalendarEffects>) -> Answer {
    let (visit, name) = (visit.on(&revision.name), &revision.name);
    let (year, day) = place(&visit, query)?;
    let all = visit.context.engine.for_calendars().calendar_jobs(name).await;
    let jobs: Vec<_> = all.iter().take(JOBS_SHOWN).filter_map(|(id, _)| visit.job(*id)).collect();
    let page = CalendarPage { revision, year, day, jobs: &jobs, job_count: all.len(), effects };
    visit.show("calendars", name, &calendar(&page, &visit.clock))
}

fn place(visit: &Visit, query: &Query) -> Result<(i16, Option<Date>), Problem> {
    let (day, years) = (query.value::<Date>("day", "a date such as 2027-12-25")?, format!("{} to {}", YEARS.start(), YEARS.end()));
    let year = query.value("year", &years)?.unwrap_or(day.unwrap_or(visit.clock.today()).civil().year());
    if YEARS.contains(&year) { Ok((year, day)) } else { Err(not_allowed("year", &year.to_string(), &years)) }
}

/// `POST /ui/calendars`: changes or deletes a `calendar`, or creates one with a `name`.
pub async fn change(context: Arc<Context>, request: Request) -> Answer {
    let (visit, form) = (Visit::of(&context, &request.headers), request.form()?);
    let Some(name) = request.query.one("calendar")? else { return create(&context, form.text("name")).await };
    let address = year_link(name, place(&visit, &request.query)?.0);
    if form.text("do") == "delete" {
        return delete(&visit, name, form, &address).await;
    }
    for _ in 0..TRIES_MAX {
        context.engine.for_cluster().catch_up().await;
        let old = find(&context, name)?;
        let calendar = Some(edited(&context, &old.calendar, form)?);
        let change = CalendarChange { name: old.name.clone(), calendar, expected: Some(old.revision), is_dry_run: false };
        if form.get("sure").is_none()
            && let Some(effects) = set(&context, CalendarChange { is_dry_run: true, ..change.clone() }).await?
            && !(effects.skipped.is_empty() && effects.renumbered.is_empty())
        {
            return visit.show("calendars", name, &question(&effects, &address, &form.fields, &visit.clock));
        }
        let Some(effects) = set(&context, change).await? else { continue };
        if !effects.skipped.is_empty() || !effects.kept.is_empty() || !effects.renumbered.is_empty() {
            return show(visit, &effects.revision, &request.query, Some(&effects)).await;
        }
        return Ok(reply::redirect(&form.text("day").parse().map_or(address.clone(), |day: Date| format!("{address}#d{day}"))));
    }
    Err(Problem::stale("others keep changing the calendar, so nothing is saved. Try again"))
}

/// None if the calendar does not have the expected revision.
async fn set(context: &Context, change: CalendarChange) -> Result<Option<CalendarEffects>, Problem> {
    match context.engine.for_calendars().set_calendar(change, context.caller.requester(None)).await.map_err(Problem::from) {
        Err(problem) if problem.status == StatusCode::PRECONDITION_FAILED => Ok(None),
        result => result.map(Some),
    }
}

async fn create(context: &Context, name: &str) -> Answer {
    let change = CalendarChange { name: name.into(), calendar: Some(Calendar::default()), expected: Some(0), is_dry_run: false };
    let exists = || EngineError::Conflict(format!("there is already a calendar `{name}`. Choose another name, or edit that calendar"));
    Ok(reply::redirect(&calendar_link(&set(context, change).await?.ok_or_else(exists)?.revision.name)))
}

async fn delete(visit: &Visit<'_>, name: &str, form: &Form, address: &str) -> Answer {
    if form.get("sure").is_some() {
        set(visit.context, CalendarChange { name: name.into(), ..CalendarChange::default() }).await?;
        return Ok(reply::redirect("/ui/calendars"));
    }
    let question = Question {
        title: "Delete this calendar?",
        text: "Its holidays and windows are lost. It can only be deleted if no job has it.",
        names: &[name.into()],
        action: address,
        fields: &[("do", "delete".into()), ("sure", "yes".into())],
        yes: "Delete this calendar",
        no: "Cancel",
        back: address,
    };
    visit.show("calendars", name, &ui::confirm(&question))
}

/// The field `seen` has the edited part as the page showed it.
fn edited(context: &Context, old: &Calendar, form: &Form) -> Result<Calendar, Problem> {
    let (mut new, seen) = (old.clone(), decode(form.text("seen"), false).unwrap_or_default());
    let invalid = |why: String| Problem::new(ErrorCode::InvalidValue, why);
    let unchanged = |now: String| match now == seen {
        true => Ok(()),
        false => Err(Problem::stale(format!("Somebody has just changed this to {now}. Save again to replace their change."))),
    };
    match form.text("do") {
        action @ ("close" | "open" | "reset") => {
            let day: Date = form.text("day").parse().map_err(invalid)?;
            unchanged(day_in_words(old, day))?;
            new.closed.remove(&day);
            new.open.remove(&day);
            new.closed.extend((action == "close").then(|| (day, form.text("holiday").to_owned())));
            new.open.extend((action == "open").then_some(day));
        }
        "week" => {
            unchanged(week_in_words(old))?;
            new.weekdays = checked(context, json!({"weekdays": Vec::from_iter(form.all("weekdays"))}))?.weekdays;
            new.valid_until =
                Some(form.text("valid_until")).filter(|text| !text.is_empty()).map(str::parse).transpose().map_err(invalid)?;
        }
        "add_window" => {
            let clock = context.clock(form.get("zone"));
            let time = |name: &str| clock.read_typed(form.text(name)).map_err(|why| invalid(format!("`{name}`: {why}")));
            let (from, until) = (time("from")?, time("until")?);
            if until <= from {
                return Err(invalid(format!(
                    "The window must end after it begins: {} is not after {}.",
                    clock.when(until),
                    clock.when(from)
                )));
            }
            new.windows.extend(Some(Window { from, until, reason: form.text("reason").into() }).filter(|it| !old.windows.contains(it)));
        }
        "remove_window" => {
            let window: Option<Window> = serde_json::from_str(&seen).ok();
            let place = old.windows.iter().position(|it| Some(it) == window.as_ref());
            new.windows.remove(place.ok_or_else(|| Problem::stale("somebody has changed or removed this window. Reload the page"))?);
        }
        _ => return Err(Problem::malformed("the action of this form is unknown. Reload the page")),
    }
    checked(context, json!(new))
}

/// Applies the limits of the API.
fn checked(context: &Context, object: Value) -> Result<Calendar, Problem> {
    json::read(serde_json::from_value(object).map_err(Problem::internal)?, &context.present())
}

fn find(context: &Context, name: &str) -> Result<Arc<CalendarRevision>, Problem> {
    let missing = || Problem::new(ErrorCode::NoSuchCalendar, format!("there is no calendar `{name}`"));
    context.engine.for_calendars().calendar(name, None).ok_or_else(missing)
}
