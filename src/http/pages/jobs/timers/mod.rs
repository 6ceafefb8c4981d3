//! `/ui/jobs/{id}/timers`: lists, sets and deletes timers. `undone` dismisses those that have failed.

pub mod undone;

use std::sync::Arc;

use crate::api::jobs::timers::{cursor, edit_one, read_cursor};
use crate::context::Context;
use crate::message::form::Form;
use crate::message::problem::Problem;
use crate::message::query::Query;
use crate::message::reply::{self, Answer};
use crate::message::request::Request;
use crate::pages::visit::Visit;
use chrono_flow_api::views::escape::encode;
use chrono_flow_model::{ErrorCode, JobId, TimerEdit};
use chrono_flow_ui::pages::job::TimerList;
use chrono_flow_ui::{self as ui, Question};

use super::start;

const TIMERS_SHOWN: usize = 25;

pub fn list(visit: &Visit, job: JobId, query: &Query) -> Result<TimerList, Problem> {
    let engine = &visit.context.engine;
    let key = query.one("key")?.unwrap_or_default().trim();
    let (timers, next) = match key {
        "" => engine.for_timers().timers(job, read_cursor(query)?, TIMERS_SHOWN, visit.now()),
        key => (Vec::from_iter(engine.for_timers().timer(job, key, visit.now())), None),
    };
    Ok(TimerList { timers, key: key.to_owned(), next: next.map(cursor), reader: visit.context.caller.name.to_string() })
}

/// `POST /ui/timers`: sets the timer with `key`, or deletes the one in `unwanted`.
pub async fn change(context: Arc<Context>, request: Request) -> Answer {
    let form = request.form()?;
    let job = start::job_to_start(&context, form.text("job").parse().map(JobId).map_err(|_| Problem::no_such_job())?).await?;
    let address = format!("/ui/jobs/{}/timers", job.id);
    if let Some(key) = form.get("unwanted") {
        if form.get("sure").is_none() {
            return ask_to_delete(&Visit::of(&context, &request.headers), job.id, key, form);
        }
        edit_one(&context, job.id, TimerEdit::Delete { key: key.to_owned() }).await?;
        return Ok(reply::redirect(&address));
    }
    let at = context.clock(form.get("zone")).read_typed(form.text("at")).map_err(|why| Problem::new(ErrorCode::InvalidValue, why))?;
    let (parameters, mistakes) = start::values(&context, &job, form, None)?;
    if !mistakes.is_empty() {
        return Err(Problem::new(ErrorCode::InvalidValue, Vec::from_iter(mistakes.into_values()).join(" ")));
    }
    let key = form.text("key");
    edit_one(&context, job.id, TimerEdit::Set { key: key.to_owned(), at, parameters }).await?;
    Ok(reply::redirect(&format!("{address}?key={}", encode(key))))
}

/// No audit record or revision could bring it back.
fn ask_to_delete(visit: &Visit, job: JobId, key: &str, form: &Form) -> Answer {
    let question = Question {
        title: "Delete this timer?",
        text: "Its run will not start, and the application that has set it is not told.",
        names: &[key.to_owned()],
        action: "/ui/timers",
        fields: &[("job", job.to_string()), ("unwanted", key.to_owned()), ("sure", "yes".to_owned()), (ui::BACK, form.back.clone())],
        yes: "Delete the timer",
        no: "Keep it",
        back: &form.back,
    };
    visit.show("jobs", "Delete the timer", &ui::confirm(&question))
}
