//! The policies that apply to a folder, their use, and the form for its own.

use maud::{Markup, html};

use crate::widgets::{input, listed, mark, number, query_value, warnings};
use chrono_flow_api::policy_warnings::of_policy;
use chrono_flow_api::views::fields::field;
use chrono_flow_api::views::jobs::folders::{Limit, PolicyInfo, selector_in_words};
use chrono_flow_model::Policy;

pub const WORKERS: &str = field!(Policy, workers);
/// The numbers of a policy: field, label and hint.
pub const LIMITS: [(&str, &str, &str); 4] = [
    (field!(Policy, runs_max), "Runs at once", "Further runs wait. A lower number stops no running command."),
    (field!(Policy, jobs_max), "Jobs", "Further jobs are refused. A lower number deletes none."),
    (field!(Policy, priority_max), "Highest priority", "With 0, no job of this folder goes before ordinary jobs."),
    (field!(Policy, timers_max), "Timers", "Further timers and calls of hooks are refused. A lower number deletes none."),
];

pub fn address(folder: &str) -> String {
    format!("/ui/policy?folder={}", query_value(folder))
}

/// One line for each policy, above the jobs of a folder.
pub fn summary(folder: &str, policies: &[PolicyInfo]) -> Markup {
    html! {
        @for info in policies {
            p.counts {
                a href=(address(folder)) { "Policy of " bdi { (info.folder) } } " "
                @if let Some(workers) = &info.workers {
                    span { "Workers: " @if workers.is_empty() { (no_worker()) } @else { (number(workers.len() as i64)) } } " "
                }
                @for limit in info.limits() { span { (label(&limit)) ": " (usage(&limit)) } " " }
            }
        }
    }
}

pub fn page(folder: &str, policies: &[PolicyInfo]) -> Markup {
    html! {
        main #main.settings {
            nav.crumbs aria-label="Path" {
                a href="/ui/jobs" { "Jobs" } " / " a href={ "/ui/jobs?folder=" (query_value(folder)) } { bdi { (folder) } } " /"
            }
            header.title { h1 { "Policy of the folder" } }
            p.lead { "An admin sets these limits. They cover all jobs in the folder and its subfolders together." }
            div data-live="policies" {
                @if policies.is_empty() { p.muted { "No policy applies to this folder." } }
                @for info in policies.iter().rev() {
                    h2 { @if info.folder == folder { "Limits and their use" } @else { "Shared with all of " bdi { (info.folder) } } }
                    (warnings(&of_policy(info)))
                    (table(info))
                }
            }
            section data-needs="admin" { h2 { "Change the policy" } (form(folder, policies.iter().find(|it| it.folder == folder))) }
        }
    }
}

fn table(info: &PolicyInfo) -> Markup {
    html! {
        table.rows.nodes {
            thead { tr { th { "Limit" } th { "Now" } } }
            tbody {
                @if let Some(workers) = &info.workers {
                    tr {
                        td { b { "Workers" } " with " code { bdi { (selector_in_words(&info.policy.workers)) } } }
                        td.say { @if workers.is_empty() { (no_worker()) } @else { bdi { (listed(workers.keys().map(ToString::to_string))) } } }
                    }
                }
                @for limit in info.limits() { tr { td { b { (label(&limit)) } " " code.muted { (limit.field) } } td.say { (usage(&limit)) } } }
            }
        }
    }
}

fn no_worker() -> Markup {
    mark("failed", "none qualifies")
}

fn label(limit: &Limit) -> &'static str {
    LIMITS.iter().find(|(field, ..)| *field == limit.field).map_or(limit.field, |(_, label, _)| label)
}

fn usage(limit: &Limit) -> Markup {
    let Some(used) = limit.used else { return html! { (limit.max) } };
    let text = format!("{} of {}", number(used as i64), number(limit.max));
    if limit.is_reached() {
        mark("skipped", &format!("{text}, full"))
    } else {
        html! { (text) }
    }
}

fn form(folder: &str, own: Option<&PolicyInfo>) -> Markup {
    let selector = own.map(|own| selector_in_words(&own.policy.workers)).unwrap_or_default();
    let max = |field: &str| Some(own?.limits().find(|limit| limit.field == field)?.max.to_string());
    html! {
        p.muted { "An empty field sets no limit." }
        form.fields method="post" action=(address(folder)) {
            (input(WORKERS, "Workers", &selector, "Such as `team=billing` or `worker=db-1`. Only labels that an admin has granted count."))
            @for (field, label, hint) in LIMITS { (input(field, label, &max(field).unwrap_or_default(), hint)) }
            p.actions.full {
                button.primary { "Save the policy" }
                @if own.is_some() { button name="clear" value="yes" { "Remove the policy" } }
            }
        }
    }
}
