//! Likely mistakes in the policy of a folder, and in the jobs under it.

use crate::views::fields::field;
use crate::views::jobs::folders::{Limit, PolicyInfo, selector_in_words};
use chrono_flow_model::jobs::folder::is_path;
use chrono_flow_model::text::shell::operand;
use chrono_flow_model::trouble::some_names;
use chrono_flow_model::worker::selects;
use chrono_flow_model::{Code, JobSpec, Warning};

pub fn of_policy(info: &PolicyInfo) -> Vec<Warning> {
    let PolicyInfo { folder, policy, workers, ungranted_workers, .. } = info;
    let mut found = Vec::new();
    if workers.as_ref().is_some_and(|workers| workers.is_empty()) {
        let text =
            format!("No job of `{folder}` can run, because no connected worker qualifies for `{}`.", selector_in_words(&policy.workers));
        let remedy = "An admin grants labels with `worker invite` or `worker label`. Invitations and the policies above count, too.";
        found.push(Code::PolicyWithoutWorker.warn(text, remedy));
    }
    if let Some(first) = ungranted_workers.first() {
        let names = some_names(&Vec::from_iter(ungranted_workers.iter().map(ToString::to_string)));
        let text = format!(
            "These workers get no runs of `{folder}`, because they match only by their own `--label`, or by a name that they have chosen: {names}."
        );
        let labels = Vec::from_iter(policy.workers.iter().map(|(name, value)| operand(&format!("{name}={value}")).to_string())).join(" ");
        let remedy = format!("If you trust one, grant it the label: `chrono-flow worker label {} {labels}`.", operand(&first.0));
        found.push(Code::LabelNotGranted.warn(text, remedy));
    }
    for Limit { field, max, used } in info.limits() {
        if let Some(used) = used.filter(|used| *used as i64 > max) {
            let text = format!("`{folder}` already uses {used}, and its `{field}` is {max}.");
            found.push(
                Code::LimitExceeded.warn(text, "Nothing is stopped or deleted, but nothing is added until the use is below the limit."),
            );
        }
    }
    found
}

/// The warnings that a job does not silence. `old_name` is its name before this change. `policies` may have others, too.
pub fn of_job(spec: &JobSpec, old_name: Option<&str>, policies: &[PolicyInfo]) -> Vec<Warning> {
    let covering = || policies.iter().filter(|it| it.covers(&spec.name));
    let nowhere = covering().find_map(|it| runs_nowhere(spec, it));
    let lowest = covering().filter_map(|it| Some((it.policy.priority_max?, &it.folder))).min();
    let capped = lowest.filter(|(max, _)| spec.priority > *max).map(|(max, folder)| {
        let text = format!("Its runs have the priority {max}, which is the `priority_max` of the folder `{folder}`.");
        Code::PriorityCapped.warn(text, "Lower `priority`, or ask an admin for a higher limit.").at(field!(JobSpec, priority))
    });
    let outside = policies.iter().find_map(|it| outside(&spec.name, old_name, it));
    [nowhere, capped, outside].into_iter().flatten().filter(|warning| !warning.is_among(&spec.ignore_warnings)).collect()
}

fn runs_nowhere(spec: &JobSpec, info: &PolicyInfo) -> Option<Warning> {
    let workers = info.workers.as_ref()?;
    if workers.iter().any(|(worker, labels)| selects(&spec.worker_selector, worker, labels)) {
        return None;
    }
    let allowed = selector_in_words(&info.policy.workers);
    let text = format!("It can run nowhere. The policy of `{}` allows only workers with `{allowed}`, and none", info.folder);
    Some(if workers.is_empty() {
        Code::RunsNowhere.warn(format!("{text} is connected."), "Start such a worker, or ask an admin to grant these labels.")
    } else {
        let text = format!("{text} of them has `{}`.", selector_in_words(&spec.worker_selector));
        Code::RunsNowhere.warn(text, "Change `worker_selector`.").at(field!(JobSpec, worker_selector))
    })
}

fn outside(name: &str, old_name: Option<&str>, info: &PolicyInfo) -> Option<Warning> {
    let folder = &info.folder;
    let (text, remedy) = if !is_path(name) && info.covers(&without_blank_parts(name)) {
        (format!("A name with a blank part lies in no folder, so the policy of `{folder}` does not apply."), "Remove the blank part.")
    } else if old_name.is_some_and(|old| info.covers(old)) && !info.covers(name) {
        (format!("The job leaves `{folder}`, so the policy of that folder no longer applies."), "Check the policy of its new folder.")
    } else {
        return None;
    };
    Some(Code::OutsidePolicy.warn(text, remedy).at(field!(JobSpec, name)))
}

/// The path that a name such as `a//x` looks like.
pub fn without_blank_parts(name: &str) -> String {
    Vec::from_iter(name.split('/').filter(|part| !part.trim().is_empty())).join("/")
}
