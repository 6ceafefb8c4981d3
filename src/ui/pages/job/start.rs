//! The form that runs a job with values for its parameters.

use maud::{Markup, html};

use crate::time::Clock;
use crate::widgets::icon;
use chrono_flow_model::jobs::folder::split;
use chrono_flow_model::{Job, Run};

use super::head::{Start, command, crumbs, starts};

/// The beginning of the name of a field with the value of a parameter.
pub const VALUE: &str = "value.";
/// The field with the names of the parameters that stay unset.
pub const UNSET: &str = "unset";

pub struct StartPage<'a> {
    pub job: &'a Job,
    /// The earlier run whose values fill the form.
    pub from: Option<&'a Run>,
    pub has_later_steps: bool,
}

pub fn start(page: &StartPage, clock: &Clock) -> Markup {
    let (job, declared) = (page.job, &page.job.spec.parameters);
    let dropped: Vec<&String> =
        page.from.iter().flat_map(|run| run.parameters.keys()).filter(|name| !declared.contains_key(*name)).collect();
    let [main, other] = starts(page.has_later_steps && job.spec.after.is_empty());
    let action = |start: &Start| if start.is_flow { "start_flow" } else { "start" };
    html! {
        main #main.start {
            nav.crumbs aria-label="Folder" { (crumbs(&job.spec.name)) " " a href={ "/ui/jobs/" (job.id) } { bdi { (split(&job.spec.name).1) } } " /" }
            h1 { (main.label) }
            (command(job))
            p.muted {
                @if declared.is_empty() { "This job has no parameters." } @else { "The command finds these values in its environment. They apply to this run only." }
                @if let Some(run) = page.from {
                    " The form has the values of " a href={ "/ui/runs/" (run.id) } { "the run at " (clock.when(run.scheduled_at)) ", " (clock.zone_words()) } "."
                }
            }
            @if !dropped.is_empty() {
                div.notice.skipped { (icon("skipped")) p { "The new run does not get these parameters, because the job no longer declares them:" @for name in dropped { " " code { (name) } } } }
            }
            form.fields method="post" action="/ui/do" {
                input type="hidden" name="job" value=(job.id);
                @if let Some(run) = page.from { input type="hidden" name="from" value=(run.id); }
                @for (index, (name, default)) in declared.iter().enumerate() {
                    (parameter(index, name, default.as_deref(), page.from.and_then(|run| run.parameters.get(name))))
                }
                p.actions {
                    button.primary name="do" value=(action(&main)) { (icon("run")) (main.label) }
                    @if page.has_later_steps { button name="do" value=(action(&other)) { (other.label) } }
                    a.button href={ "/ui/jobs/" (job.id) } { "Cancel" }
                }
            }
        }
    }
}

fn parameter(index: usize, name: &str, default: Option<&str>, earlier: Option<&String>) -> Markup {
    let (value, hint) = (earlier.map(String::as_str).or(default).unwrap_or_default(), format!("hint-{index}"));
    html! {
        div.field {
            label {
                code { (name) }
                // A field of one line would drop line breaks. Browsers drop the first one in a `textarea`.
                @if value.contains(['\n', '\r']) { textarea.mono name={ (VALUE) (name) } rows="4" aria-describedby=(hint) spellcheck="false" { "\n" (value) } }
                @else { input.mono name={ (VALUE) (name) } value=(value) aria-describedby=(hint) spellcheck="false" autocomplete="off"; }
            }
            small id=(hint) {
                @match default {
                    None => { "It has no default. Enter a value, or choose to run without it." }
                    Some("") => { "Default: empty" }
                    Some(default) => { "Default: " code.parameters { (default) } }
                }
            }
            @if default.is_none() { label.unset { input type="checkbox" name=(UNSET) value=(name); span { "Run without " code { (name) } } } }
        }
    }
}
