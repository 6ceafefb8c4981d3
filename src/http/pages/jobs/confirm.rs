//! The pages before and after an action on jobs: the question, and the report of what has failed.

use std::collections::BTreeSet;
use std::sync::Arc;

use crate::api::lookup;
use crate::context::Context;
use crate::message::form::Form;
use crate::message::problem::Problem;
use crate::message::reply::Answer;
use crate::message::request::Request;
use crate::pages::visit::Visit;
use chrono_flow_model::runs::ending;
use chrono_flow_model::{JobId, Run, RunState, Warning};
use chrono_flow_ui::{self as ui, Question};

/// How many names a confirmation lists.
const NAMES_SHOWN: usize = 20;
/// How many failures a report lists. This is more than the jobs of one page.
const FAILURES_SHOWN: usize = 100;
const ORPHANED: &str = "They stay, but no longer run by themselves until you change them. Their root does not wait for them, so it \
    can be done, and its last success moves on.";

/// `GET /ui/jobs/{id}/delete`
pub async fn deletion(context: Arc<Context>, request: Request) -> Answer {
    let id = lookup::load(&context, request.job_id()?).await?.0.id;
    ask(&Visit::of(&context, &request.headers), "delete", &[id], &format!("/ui/jobs/{id}"), false, &[])
}

/// Asks for confirmation, with the number of affected jobs. `are_parents`: their deletion was just refused because of their children.
pub fn ask(visit: &Visit, action: &str, ids: &[JobId], back: &str, mut are_parents: bool, warnings: &[Warning]) -> Answer {
    let has_parameters = |id: &JobId| visit.job(*id).is_some_and(|job| !job.spec.parameters.is_empty());
    let (verb, text) = match (action, ids.len()) {
        ("run", _) if ids.iter().any(has_parameters) => {
            ("Run", "Each job starts once, now, with the defaults of its parameters. A job does not start if a parameter has no default.")
        }
        ("run", _) => ("Run", "Each job starts once, now."),
        ("pause", _) => ("Pause", "Their schedules start no runs until you resume them. Running commands continue. Timers wait."),
        ("resume", _) => ("Resume", "Their schedules start runs again."),
        ("delete", 1) => ("Delete", "It starts no more runs. Running commands continue, and the history stays."),
        ("delete", _) => ("Delete", "They start no more runs. Running commands continue, and the history stays."),
        _ => return Err(Problem::malformed("the action of this form is unknown. Reload the page")),
    };
    let mut names: Vec<String> = ids.iter().filter_map(|id| Some(visit.job(*id)?.spec.name.into())).take(NAMES_SHOWN).collect();
    if ids.len() > names.len() {
        names.push(format!("and {} more", ids.len() - names.len()));
    }
    let what = if ids.len() == 1 { "this job".to_owned() } else { format!("these {} jobs", ids.len()) };
    let given = [("do", action.to_owned()), ("sure", "yes".to_owned()), (ui::BACK, back.to_owned())];
    let (mut forced, mut children) = (Vec::new(), BTreeSet::new());
    let mut dropped = Vec::new();
    for id in ids.iter().filter(|_| action == "delete") {
        let own = visit.context.engine.for_flows().dependants(*id);
        let queue = visit.context.engine.for_timers().timer_queue(*id);
        // Forcing it for its timers would spare the refusal that tells of children in other folders.
        are_parents |= queue.is_some() && own.is_empty() && visit.context.engine.for_flows().has_dependants(*id);
        forced.extend((are_parents || !own.is_empty() || queue.is_some()).then(|| ("force", id.to_string())));
        dropped.extend(queue.map(|queue| format!("{} of {}", queue.size_in_words(), queue.job_name)));
        children.extend(own);
    }
    ids.iter().filter_map(|id| visit.job(*id)).for_each(|job| _ = children.remove(&*job.spec.name));
    let mut warning = match ui::listed(children.into_iter()).as_str() {
        "" if !are_parents => String::new(),
        "" => format!("Jobs in other folders depend on {what}. {ORPHANED}"),
        names => format!("Other jobs depend on {what}: {names}. {ORPHANED}"),
    };
    if !dropped.is_empty() {
        warning += &format!(" This drops {}. Nobody is told that this work stays undone.", ui::listed(dropped.into_iter()));
    }
    let deleted =
        ids.iter().filter(|_| action == "delete").filter_map(|id| visit.context.engine.for_job_changes().allow_deletion(*id).ok());
    warning.extend(
        deleted.flat_map(|it| visit.context.engine.for_job_changes().warnings_before(&it)).take(NAMES_SHOWN).map(|it| format!(" {it}")),
    );
    warning.extend(warnings.iter().take(NAMES_SHOWN).map(|it| format!(" {} {}", it.text, it.remedy)));
    let anyway = if warning.is_empty() { "" } else { " anyway" };
    let question = Question {
        title: &format!("{verb} {what}?"),
        text: &format!("{text} {warning}"),
        names: &names,
        action: "/ui/do",
        fields: &ids.iter().map(|id| ("job", id.to_string())).chain(given).chain(forced).collect::<Vec<_>>(),
        yes: &format!("{verb} {what}{anyway}"),
        no: "Cancel",
        back,
    };
    visit.show("jobs", verb, &ui::confirm(&question))
}

/// Asks before the pause of a folder that would drop runs for good.
pub fn pause(visit: &Visit, form: &Form, warnings: &[String]) -> Answer {
    let sent = ["do", "folder", "reason", "until", "zone"].map(|name| (name, form.get(name).unwrap_or_default().to_owned()));
    let question = Question {
        title: "Pause the folder?",
        text: &warnings.join(" "),
        names: &[],
        action: "/ui/do",
        fields: &[&sent[..], &[("sure", "yes".to_owned()), (ui::BACK, form.back.clone())]].concat(),
        yes: "Pause anyway",
        no: "Cancel",
        back: &form.back,
    };
    visit.show("jobs", "Pause", &ui::confirm(&question))
}

/// Names the jobs for which an action failed, and the `held` runs, which are skipped or wait. If the action failed for all `total` jobs,
/// returns the first error.
pub fn report(visit: &Visit, failed: &[(JobId, Problem)], held: &[Run], total: usize, back: &str) -> Answer {
    if let Some((_, first)) = failed.first().filter(|_| failed.len() == total) {
        return Err(first.clone());
    }
    let name = |id: JobId| visit.job(id).map_or_else(|| format!("Job {id}"), |job| job.spec.name.to_string());
    let why = |run: &Run| match (run.state, &run.error) {
        (RunState::Queued, Some(wait)) => format!("Its run waits: {wait}."),
        _ => ending::sentence(run),
    };
    let all = failed.iter().map(|(id, problem)| (*id, problem.detail.clone())).chain(held.iter().map(|run| (run.job_id, why(run))));
    let all: Vec<(JobId, String)> = all.take(FAILURES_SHOWN).collect();
    let reasons: Vec<(String, &str)> = all.iter().map(|(id, why)| (name(*id), why.as_str())).collect();
    let title = match held {
        [] => format!("This did not work for {} of {total} jobs", failed.len()),
        _ => format!("{} of {total} jobs did not start now", failed.len() + held.len()),
    };
    visit.show("jobs", &title, &ui::partly_done(&title, &reasons, back))
}
