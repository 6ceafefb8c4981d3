//! The form that runs a job with values for its parameters.

use std::collections::BTreeMap;

use maud::{Markup, html};

use crate::markdown::description;
use crate::pages::occurrences::due;
use crate::time::Clock;
use crate::widgets::{icon, prose};
use chrono_flow_model::jobs::folder::split;
use chrono_flow_model::jobs::parameters::Parameter;
use chrono_flow_model::{Job, Occurrence, ParameterType, Run};

use super::actions::{Start, starts};
use super::head::{command, crumbs};

/// The beginning of the name of a field with the value of a parameter.
pub const VALUE: &str = "value.";
/// The field with the names of the parameters that stay unset.
pub const UNSET: &str = "unset";

/// Whether the reader can start the steps after the job too.
#[derive(PartialEq)]
pub enum LaterSteps {
    None,
    Allowed,
    Forbidden,
}

pub struct StartPage<'a> {
    pub job: &'a Job,
    /// The earlier run whose values fill the form.
    pub from: Option<&'a Run>,
    pub later_steps: LaterSteps,
    /// The newest due time, if it is not done.
    pub undone_due: Option<&'a Occurrence>,
    /// A sentence for each parameter whose value was refused.
    pub mistakes: &'a BTreeMap<String, String>,
}

pub fn start(page: &StartPage, clock: &Clock) -> Markup {
    let (job, declared) = (page.job, &page.job.spec.parameters);
    let dropped: Vec<&String> =
        page.from.iter().flat_map(|run| run.parameters.keys()).filter(|name| !declared.contains_key(*name)).collect();
    let [main, other] = starts(page.later_steps == LaterSteps::Allowed && job.spec.after.is_empty());
    let action = |start: &Start| if start.is_flow { "start_flow" } else { "start" };
    html! {
        main #main.start {
            nav.crumbs aria-label="Folder" { (crumbs(&job.spec.name)) " " a href={ "/ui/jobs/" (job.id) } { bdi { (split(&job.spec.name).1) } } " /" }
            h1 { "Run " bdi { (split(&job.spec.name).1) } }
            @if let Some(it) = page.undone_due {
                div.notice.skipped {
                    (icon("warning"))
                    div {
                        p { b { "The work for " (due(it, clock)) " is not done, and a new run will not get it done." } " A repair will." }
                        p data-needs="operator" { a.button href={ "/ui/runs/" (it.run_id) "/repair" } { "Repair…" } }
                    }
                }
            }
            @if let Some(text) = &job.spec.description { (description(text)) }
            p.muted {
                @if declared.is_empty() { "This job has no parameters." } @else { "These values apply to this run only." }
                @if let Some(run) = page.from {
                    " The form has the values of " a href={ "/ui/runs/" (run.id) } { "the run at " (clock.when(run.scheduled_at)) ", " (clock.zone_words()) } "."
                }
            }
            @if page.later_steps == LaterSteps::Forbidden {
                div.notice.skipped { (icon("skipped")) p { "Only this job will run. You may not start the steps after it." } }
            }
            @if !dropped.is_empty() {
                div.notice.skipped { (icon("skipped")) p { "The new run does not get these parameters, because the job no longer declares them:" @for name in dropped { " " code { (name) } } } }
            }
            @if !page.mistakes.is_empty() {
                div.notice.failed role="alert" {
                    (icon("failed"))
                    p {
                        "Nothing was started."
                        @for (index, parameter) in job.spec.declared().iter().enumerate() {
                            @if let Some(mistake) = page.mistakes.get(parameter.name) { br; a href={ "#value-" (index) } { (prose(mistake)) } }
                        }
                    }
                }
            }
            form.fields method="post" action="/ui/do" {
                input type="hidden" name=(crate::BACK) value={ "/ui/jobs/" (job.id) "/run" @if let Some(run) = page.from { "?from=" (run.id) } };
                input type="hidden" name="job" value=(job.id);
                @if let Some(run) = page.from { input type="hidden" name="from" value=(run.id); }
                @for (index, parameter) in job.spec.declared().iter().enumerate() {
                    (field(index, parameter, page.from.and_then(|run| run.parameters.get(parameter.name)), page.mistakes.get(parameter.name)))
                }
                p.actions {
                    button.primary name="do" value=(action(&main)) { (icon("run")) (main.label) }
                    @if page.later_steps == LaterSteps::Allowed { button name="do" value=(action(&other)) { (other.label) } }
                    a.button href={ "/ui/jobs/" (job.id) } { "Cancel" }
                }
            }
            (command(job))
        }
    }
}

pub(super) fn field(index: usize, parameter: Parameter, earlier: Option<&String>, mistake: Option<&String>) -> Markup {
    let Parameter { name, default, rule } = parameter;
    html! {
        div.field data-key=(name) {
            label for={ "value-" (index) } {
                code { (name) }
                @if default.is_none() && rule.is_some() { " " span.muted { @if parameter.needs_value() { "required" } @else { "optional" } } }
            }
            (control(index, parameter, earlier.map(String::as_str).or(default).unwrap_or_default(), mistake.is_some()))
            div id={ "hint-" (index) } {
                @if let Some(mistake) = mistake { small.mistake { (prose(mistake)) } }
                @if let Some(help) = rule.and_then(|rule| rule.description.as_ref()) { small.help { bdi { (help.trim()) } } }
                @else if let Some(pattern) = rule.and_then(|rule| rule.pattern.as_ref()) { small { "Pattern: " code { (pattern) } } }
                @match default {
                    None => { @if rule.is_none() { small { "It has no default. Enter a value, or choose to run without it." } } }
                    Some("") => { small { "Default: empty" } }
                    Some(default) => { small { "Default: " code.parameters { (default) } } }
                }
            }
            @if default.is_none() && rule.is_none() { label.unset { input type="checkbox" name=(UNSET) value=(name); span { "Run without " code { (name) } } } }
        }
    }
}

/// The server checks the value, because the patterns of browsers differ from ours.
fn control(index: usize, parameter: Parameter, value: &str, is_wrong: bool) -> Markup {
    let mut choices: Vec<&str> = parameter.rule.iter().flat_map(|rule| &rule.choices).map(String::as_str).collect();
    let kind = parameter.rule.map(|rule| rule.kind).unwrap_or_default();
    if choices.is_empty() && kind == ParameterType::Boolean {
        choices = vec!["true", "false"];
    }
    let input_type = match kind {
        // The rule has changed since an earlier run. A browser would drop the value in silence.
        _ if !value.is_empty() && parameter.check(Some(value)).is_err() => None,
        ParameterType::Integer => Some("number"),
        ParameterType::Date => Some("date"),
        ParameterType::Text | ParameterType::Boolean => None,
    };
    let id = format!("value-{index}");
    let name = format!("{VALUE}{}", parameter.name);
    let hint = format!("hint-{index}");
    let invalid = is_wrong.then_some("true");
    html! {
        @if !choices.is_empty() {
            select id=(id) name=(name) aria-describedby=(hint) aria-invalid=[invalid] {
                // A browser takes the first option if none is selected, which after an error must not be a value that nobody chose.
                @if (parameter.default.is_none() || is_wrong) && !choices.contains(&"") {
                    option value="" { @if parameter.is_optional() && parameter.default.is_none() { "Not set" } @else { "Choose…" } }
                }
                @if !value.is_empty() && !choices.contains(&value) { option value=(value) selected { (value) " (no longer allowed)" } }
                @for choice in choices { option value=(choice) selected[choice == value] { @if choice.is_empty() { "Empty" } @else { (choice) } } }
            }
        // A field of one line would drop line breaks. Browsers drop the first one in a `textarea`.
        } @else if value.contains(['\n', '\r']) {
            textarea.mono id=(id) name=(name) rows="4" aria-describedby=(hint) aria-invalid=[invalid] spellcheck="false" { "\n" (value) }
        } @else {
            input.mono id=(id) name=(name) value=(value) type=[input_type] aria-describedby=(hint) aria-invalid=[invalid]
                spellcheck="false" autocomplete="off" autocapitalize="off" autocorrect="off";
        }
    }
}
