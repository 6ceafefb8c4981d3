//! The buttons for the timers and deliveries of a job that have ended with work left.

use std::time::Duration;

use tokio::time::Instant;

use crate::message::form::Form;
use crate::message::problem::Problem;
use crate::message::reply::{self, Answer};
use crate::pages::visit::Visit;
use chrono_flow_model::occurrences::repair::RepeatTimers;
use chrono_flow_model::{ErrorCode, JobId};
use chrono_flow_ui::{self as ui, Question};

/// After this time, no further repeat begins. Proxies often give up after a minute.
const REPEATING_MAX: Duration = Duration::from_secs(20);
/// The wait while too many repeats are open.
const PAUSE: Duration = Duration::from_millis(200);

pub async fn repeat(visit: &Visit<'_>, job: JobId, form: &Form) -> Answer {
    if form.get("sure").is_none() {
        let text = "Each runs again, with its key, its due time and its parameters. Results that are lost, unknown or from a backup \
                    are left out. After a final step or a roll-back, the work that has succeeded runs again too.";
        return ask(visit, job, form, "Repeat", text);
    }
    let context = visit.context;
    let until = Instant::now() + REPEATING_MAX;
    let mut total = context.engine.for_occurrences().repeat_timers(job, RepeatTimers::default(), context.caller.requester(None)).await?;
    while total.next.is_some() && Instant::now() < until {
        let request = RepeatTimers { cursor: total.next, ..RepeatTimers::default() };
        let more = context.engine.for_occurrences().repeat_timers(job, request, context.caller.requester(None)).await?;
        total.repeated += more.repeated;
        total.refused.extend(more.refused);
        total.next = more.next;
        if more.repeated == 0 {
            tokio::time::sleep(PAUSE).await;
        }
    }
    let left = match total.refused.first() {
        Some(first) => format!("Refused: {}, the first of them `{}`: {}", total.refused.len(), first.key, first.cause),
        None if total.next.is_some() => format!("More are left. `chrono-flow timer repeat {job}` has no time limit."),
        None if total.repeated == 0 => "They are being repeated already, or the history no longer has them.".to_owned(),
        None => return Ok(reply::redirect(&format!("/ui/jobs/{job}"))),
    };
    Err(Problem::new(ErrorCode::InvalidValue, format!("Repeated: {}. {left}", total.repeated)))
}

pub async fn dismiss(visit: &Visit<'_>, job: JobId, form: &Form) -> Answer {
    if form.get("sure").is_none() {
        return ask(visit, job, form, "Dismiss", "Their alarm ends, and their work stays undone.");
    }
    visit.context.engine.for_occurrences().dismiss_timers(job, visit.context.caller.requester(None)).await?;
    Ok(reply::redirect(&format!("/ui/jobs/{job}")))
}

fn ask(visit: &Visit, job: JobId, form: &Form, verb: &str, text: &str) -> Answer {
    let question = Question {
        title: &format!("{verb} the timers and deliveries that are not done?"),
        text,
        names: &[visit.job(job).ok_or_else(Problem::no_such_job)?.spec.name.into()],
        action: "/ui/do",
        fields: &[("job", job.to_string()), ("do", form.text("do").to_owned()), ("sure", "yes".to_owned()), (ui::BACK, form.back.clone())],
        yes: &format!("{verb} them"),
        no: "Cancel",
        back: &form.back,
    };
    visit.show("jobs", verb, &ui::confirm(&question))
}
