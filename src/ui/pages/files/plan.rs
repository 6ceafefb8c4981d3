//! The plan for a pasted text, and its result.

use maud::{Markup, html};

use crate::widgets::{self, copyable, icon, mark, plural, prose};
use chrono_flow_documents::plan::{Action, Step};
use chrono_flow_documents::preview::{Messages, Outcome, Preview, Row};
use chrono_flow_model::jobs::folder;

use super::pieces::sentence;

/// For example `3 to create · 1 to change`. Leaves out counts of 0.
fn counts(counts: &[(usize, &str)]) -> Markup {
    html! {
        @for (index, (count, words)) in counts.iter().filter(|(count, _)| *count > 0).enumerate() {
            @if index > 0 { " · " }
            span { b { (count) } " " (words) }
        }
    }
}

pub fn summary(preview: &Preview) -> Markup {
    let new = preview.steps.iter().filter(|step| step.action == Action::Create).count();
    let (errors, warnings) = (preview.errors.count, preview.warnings.count);
    let all = [
        (new, "to create"),
        (preview.steps.len() - new, "to change"),
        (preview.unchanged, "up to date"),
        (errors, plural(errors, "error", "errors")),
        (warnings, plural(warnings, "warning", "warnings")),
    ];
    html! {
        p.lead role="status" {
            @if preview.steps.is_empty() { b { "No changes" } } @else { a href="#plan" { "The plan" } } ": " (counts(&all))
        }
    }
}

pub fn result(preview: &Preview, outcomes: &[Outcome]) -> Markup {
    let pairs = || preview.steps.iter().zip(outcomes);
    let done = |action| pairs().filter(|(step, outcome)| step.action == action && matches!(outcome, Outcome::Done { .. })).count();
    let failed = outcomes.iter().filter(|outcome| matches!(outcome, Outcome::Failed(_))).count() + preview.errors.count;
    let untried = outcomes.iter().filter(|outcome| matches!(outcome, Outcome::Untried)).count();
    let all = [
        (done(Action::Create), "created"),
        (done(Action::Change), "changed"),
        (preview.unchanged, "up to date"),
        (failed, "failed"),
        (untried, "not tried, because the time was up"),
    ];
    html! {
        @if failed + untried == 0 {
            div.notice.ready role="status" { (icon("succeeded")) p { "The plan is applied: " (counts(&all)) } }
        } @else {
            div.notice.failed role="alert" { (icon("failed")) p { "Not everything is applied: " (counts(&all)) ". " a href="#plan" { "See the result" } } }
        }
        @for (step, outcome) in pairs() {
            @if let Outcome::Done { signing_key: Some(key), .. } = outcome {
                div.notice.ready role="status" data-once {
                    (icon("succeeded"))
                    div { p { "This is the key of the " (step.kind.noun) " " bdi { (step.name) } ". Copy it now. It is shown only once." } (copyable(key)) }
                }
            }
        }
    }
}

/// Without outcomes, nothing is applied yet.
pub fn details(preview: &Preview, outcomes: Option<&[Outcome]>) -> Markup {
    html! {
        (messages("Errors", "These parts are left out.", "failed", &preview.errors))
        (messages("Warnings", "", "skipped", &preview.warnings))
        h2 { @if outcomes.is_some() { "Result" } @else { "Plan" } }
        @if preview.steps.is_empty() {
            p.muted {
                @if preview.errors.count == 0 { "The server already has everything in this text." }
                @else { "There is nothing to apply. Check that the format is right, and correct the errors." }
            }
        } @else {
            ol.steps {
                @for (index, (step, row)) in preview.steps.iter().zip(&preview.rows).enumerate() {
                    li { (one(step, row, outcomes.map(|outcomes| &outcomes[index]))) }
                }
            }
        }
    }
}

fn messages(title: &str, effect: &str, class: &str, messages: &Messages) -> Markup {
    html! {
        @if messages.count > 0 {
            h2 { (title) " " span { (effect) } }
            ul.messages {
                @for message in &messages.shown {
                    li class=(class) {
                        (icon(class))
                        div {
                            p { @if message.place.is_empty() { (sentence(&message.text)) } @else { b { (message.place) ":" } " " (prose(&message.text)) } }
                            @if let Some(quote) = &message.quote { pre { (quote) } }
                        }
                    }
                }
            }
            @if messages.count > messages.shown.len() { p.muted { "And " (messages.count - messages.shown.len()) " more." } }
        }
    }
}

fn one(step: &Step, row: &Row, outcome: Option<&Outcome>) -> Markup {
    let is_new = step.action == Action::Create;
    let job = match outcome {
        Some(Outcome::Done { job, .. }) => *job,
        _ => step.known_job().map(|(id, _)| id),
    };
    html! {
        div.head {
            @if let Some(id) = job { (widgets::name(id, &step.name)) }
            @else if step.kind.is_job() {
                @let (folder, own) = folder::split(&step.name);
                span.name { @if !folder.is_empty() { span { bdi { (folder) } "/" } } b { bdi { (own) } } }
            } @else { span.name { span { (step.kind.noun) " " } b { bdi { (step.name) } } } }
            @match outcome {
                None => span.muted { @if is_new { "New" } @else { "Changes" } },
                Some(Outcome::Done { .. }) => (mark("ready", if is_new { "Created" } else { "Changed" })),
                Some(Outcome::Failed(_)) => (mark("failed", "Failed")),
                Some(Outcome::Untried) => (mark("skipped", "Not tried")),
            }
        }
        @match outcome {
            None => (content(step, row)),
            Some(Outcome::Failed(why)) => p { (sentence(why)) },
            Some(_) => {},
        }
    }
}

/// Lines break only between two times.
fn runs(text: &str) -> Markup {
    html! { @for run in text.split_inclusive(", ") { span.run { (run.trim_end()) } " " } }
}

fn content(step: &Step, row: &Row) -> Markup {
    html! {
        @if let Some(words) = &row.in_words { p { (prose(words)) } }
        @if step.kind.is_job() {
            p.muted { @if row.is_paused { "Paused. Next runs if you resume it: " } @else { "Next runs: " } (runs(&row.runs)) }
            @if step.action == Action::Change && step.runs_before != step.runs_after { p.muted { "Before the change: " (runs(&step.runs_before)) } }
        }
        div.diff.mono {
            @for line in &row.diff {
                @let (sign, text) = line.split_at(2);
                @match sign { "+ " => ins { (text) }, "- " => del { (text) }, _ => span { (text) } }
            }
        }
        @for note in &row.notes { p.muted { (prose(note)) } }
    }
}
