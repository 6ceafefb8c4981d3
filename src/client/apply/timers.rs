//! Finds the steps of a plan that need `--force`, because timers or deliveries would be lost, and the hooks that it has broken.

use std::borrow::Cow;
use std::collections::HashMap;

use crate::api::{Api, Ask};
use crate::failure::Failure;
use crate::screen::note;
use chrono_flow_api::views::fields::field;
use chrono_flow_api::views::jobs::timers::TimerQueueView;
use chrono_flow_documents::existing::{self, There};
use chrono_flow_documents::kinds::{AFTER, HOOK, Kind};
use chrono_flow_documents::plan::{Action, Changes, Step};
use chrono_flow_model::hooks::{Hook, HookInfo};
use chrono_flow_model::{ErrorCode, JobId, JobSpec};

use super::existing::{add_all, list};

/// Adds the losses to the plan. Returns the refusal that each changed job would get.
pub fn losses(api: &Api, plan: &mut Changes, is_forced: bool) -> Result<HashMap<JobId, Failure>, Failure> {
    let queues = if plan.steps.iter().any(is_risky) { queues(api)? } else { HashMap::new() };
    let mut refusals = HashMap::new();
    for step in plan.steps.iter_mut().filter(|step| !queues.is_empty() && is_risky(step)) {
        let Some((job, _)) = step.known_job() else { continue };
        if step.action == Action::Delete {
            let Some(size) = queues.get(&job).map(TimerQueueView::size_in_words) else { continue };
            step.effects.push(format!("This drops {size}."));
            // The server's refusal would come after the later steps of the job are deleted.
            plan.undeletable.extend((!is_forced).then(|| format!("the job `{}` has {size}. --force deletes it anyway", step.name)));
            continue;
        }
        // The timers of its root count too, so the job needs no queue of its own.
        match api.call(&Ask::send("POST", format!("/jobs/{job}/preview"), Some(step.named_fields().into())).repeatable()) {
            Err(refusal) if refusal.is(ErrorCode::HasTimers) => {
                step.effects.push("This makes the parameters of waiting timers invalid.".to_owned());
                refusals.extend((!is_forced).then_some((job, refusal)));
            }
            Err(failure) if failure.is_retryable() => return Err(failure),
            _ => {}
        }
    }
    Ok(refusals)
}

/// Adds the hooks that these steps may break, and the later steps of their jobs. They only serve warnings, so an error adds nothing.
pub fn with_hooks<'a>(api: &Api, steps: &[Step], there: &'a There) -> Cow<'a, There> {
    let read = || {
        let kind = Kind::of_key(HOOK);
        let mut hooks = Vec::new();
        list(api, kind, None, |hook| hooks.push(hook)).ok()?;
        hooks.retain(|hook| hook[field!(Hook, job)].as_str().is_some_and(|job| there.contains_key(&(Kind::job().key, job.to_owned()))));
        let mut all = (!hooks.is_empty()).then(|| there.clone())?;
        hooks.into_iter().for_each(|hook| existing::add(&mut all, kind, hook));
        add_all(api, Kind::job(), &mut all).ok()?;
        Some(all)
    };
    steps.iter().any(is_risky).then(read).flatten().map_or(Cow::Borrowed(there), Cow::Owned)
}

/// Names the hooks that refuse their calls after these steps. An older server has no hooks.
pub fn warn_of_broken_hooks(api: &Api, steps: &[Step]) {
    if !steps.iter().any(|step| step.action == Action::Change && is_risky(step)) {
        return;
    }
    let hooks = api.get("/hooks").and_then(|list| list.read::<Vec<HookInfo>>()).unwrap_or_default();
    for (name, problem) in hooks.into_iter().filter_map(|hook| Some((hook.name, hook.problem?))) {
        note(format_args!("warning: hook `{name}` refuses its calls: {problem}"));
    }
}

fn is_risky(step: &Step) -> bool {
    let matters = |path: &str| path.starts_with(field!(JobSpec, parameters)) || path.starts_with(AFTER);
    step.kind.is_job() && (step.action == Action::Delete || step.changes.iter().any(|it| matters(&it.path)))
}

fn queues(api: &Api) -> Result<HashMap<JobId, TimerQueueView>, Failure> {
    let mut queues = HashMap::new();
    let listed = api.pages("/timers", &[], 0, |page| {
        queues.extend(page.read::<Vec<TimerQueueView>>()?.into_iter().map(|queue| (queue.job_id, queue)));
        Ok(())
    });
    match listed {
        Err(older) if older.is(ErrorCode::NoSuchPath) => Ok(queues),
        listed => listed.map(|_| queues),
    }
}
