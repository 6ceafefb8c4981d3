//! Gives up the timers and deliveries of a job that have ended with work left.

use crate::message::form::Form;
use crate::message::problem::Problem;
use crate::message::reply::{self, Answer};
use crate::pages::visit::Visit;
use chrono_flow_model::JobId;
use chrono_flow_ui::{self as ui, Question};

pub async fn dismiss(visit: &Visit<'_>, job: JobId, form: &Form) -> Answer {
    if form.get("sure").is_none() {
        return ask(visit, job, form);
    }
    visit.context.engine.for_occurrences().dismiss_timers(job, visit.context.caller.requester(None)).await?;
    Ok(reply::redirect(&format!("/ui/jobs/{job}")))
}

fn ask(visit: &Visit, job: JobId, form: &Form) -> Answer {
    let question = Question {
        title: "Dismiss the timers and deliveries that are not done?",
        text: "Their alarm ends, and their work stays undone.",
        names: &[visit.job(job).ok_or_else(Problem::no_such_job)?.spec.name.into()],
        action: "/ui/do",
        fields: &[("job", job.to_string()), ("do", form.text("do").to_owned()), ("sure", "yes".to_owned()), (ui::BACK, form.back.clone())],
        yes: "Dismiss them",
        no: "Cancel",
        back: &form.back,
    };
    visit.show("jobs", "Dismiss", &ui::confirm(&question))
}
