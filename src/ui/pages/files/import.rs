//! The form for a pasted text, beside its plan or its result.

use maud::{Markup, html};

use crate::widgets::{copyable, icon, input, select};
use chrono_flow_documents::import::Importer;
use chrono_flow_documents::pasted::{FORMATS, Pasted, TEXT_BYTES_MAX};
use chrono_flow_documents::preview::{Outcome, Preview};

use super::pieces::{address, sentence, warning};
use super::plan;

pub enum Stage<'a> {
    Empty,
    /// There is no plan, for this reason.
    Refused(&'a str),
    /// `is_new`: the user wanted to apply another plan.
    Planned {
        preview: &'a Preview,
        is_new: bool,
    },
    Applied {
        preview: &'a Preview,
        outcomes: &'a [Outcome],
    },
}

pub fn page(pasted: &Pasted, stage: &Stage) -> Markup {
    let has_steps = matches!(stage, Stage::Planned { preview, .. } if !preview.steps.is_empty());
    html! {
        main #main.import {
            p.crumbs { a href=(address("/ui/jobs", &pasted.folder)) { "Jobs" } }
            header.title { h1 { "Import" } div.actions { a.button href=(address("/ui/export", &pasted.folder)) { "Export" } } }
            (headline(stage))
            form.halves method="post" action="/ui/import" {
                div.fields {
                    (source(pasted))
                    @if !pasted.converted.is_empty() { (yaml(pasted)) }
                    // Enter in a field presses the first button, so that one changes nothing.
                    p.actions { button.primary[!has_steps] name="do" value="plan" { "Show the plan" } }
                }
                section #plan aria-label="Plan" {
                    @match stage {
                        Stage::Empty | Stage::Refused(_) => (guide()),
                        Stage::Planned { preview, .. } => {
                            (plan::details(preview, None))
                            @if has_steps {
                                (reminder(pasted))
                                input type="hidden" name="plan" value=(preview.fingerprint);
                                p.actions { button.primary name="do" value="apply" { "Apply this plan" } span.muted { "It deletes nothing." } }
                            }
                        }
                        Stage::Applied { preview, outcomes } => {
                            (plan::details(preview, Some(outcomes)))
                            (reminder(pasted))
                            p.actions { a.button href=(address("/ui/jobs", pasted.importer().map_or("", |_| &pasted.folder))) { "Show the jobs" } }
                        }
                    }
                }
            }
        }
    }
}

fn headline(stage: &Stage) -> Markup {
    html! {
        @match stage {
            Stage::Empty => p.lead { "Paste a crontab, or the YAML of an export. You see the plan before anything changes." },
            Stage::Refused(why) => div.notice.failed role="alert" { (icon("failed")) p { (sentence(why)) } },
            Stage::Planned { preview, is_new } => {
                @if *is_new {
                    div.notice.skipped role="alert" {
                        (icon("skipped"))
                        p { b { "Nothing was applied." } " The text or the server has changed since the plan was shown. Check the new plan." }
                    }
                }
                (plan::summary(preview))
                @if let Some(yaml) = &preview.replaced {
                    div.notice.skipped role="alert" {
                        (icon("skipped"))
                        div { p { "You have changed the text or its settings, so it was converted again. This was your edited YAML:" } (copyable(yaml)) }
                    }
                }
            }
            Stage::Applied { preview, outcomes } => (plan::result(preview, outcomes)),
        }
    }
}

fn source(pasted: &Pasted) -> Markup {
    let formats: Vec<(&str, &str)> = FORMATS.iter().map(|(name, label, _)| (*name, *label)).collect();
    html! {
        (select("format", "Format", &pasted.format, &formats))
        div.foreign {
            (input("time_zone", "Time zone", &pasted.time_zone, "The zone in which the jobs run now."))
            (input("folder", "Folder", &pasted.folder, "The folder for the jobs. It may be empty, or new."))
            label.switch { input type="checkbox" name="paused" value="yes" checked[pasted.is_paused]; "Import the jobs paused" }
        }
        div.field {
            // Browsers drop the first line break.
            label { "Text" textarea.mono name="text" rows="14" wrap="off" spellcheck="false" autocomplete="off" { "\n" (pasted.text) } }
        }
        label.scripted.file { "Or read a file" input type="file" data-fills="text" data-bytes-max=(TEXT_BYTES_MAX); }
    }
}

fn yaml(pasted: &Pasted) -> Markup {
    html! {
        details.fold.converted open[pasted.is_edited()] {
            summary { "Edit the jobs as YAML" @if pasted.is_edited() { span { "edited" } } }
            p.field {
                textarea.mono name="yaml" rows="20" wrap="off" spellcheck="false" autocomplete="off" aria-label="The jobs as YAML" { "\n" (pasted.yaml) }
                small { "The plan is made from this YAML. After a change, show the plan again." }
                input type="hidden" name="converted" value=(pasted.converted);
            }
        }
    }
}

fn guide() -> Markup {
    html! {
        h2 { "How it works" }
        ol.guide {
            li { b { "Paste the text." } " A crontab is converted to YAML, which you can edit. Pasted YAML is taken as it is." }
            li { b { "Check the plan." } " It shows each new job and each changed field, the next runs, and the lines that can’t be used." }
            li { b { "Apply it." } " Jobs with the same name are replaced. This page deletes nothing." }
        }
    }
}

/// Importing a job does not stop it in the other program.
fn reminder(pasted: &Pasted) -> Markup {
    let (old, advice) = match pasted.importer() {
        None => return html! {},
        Some(Importer::Crontab(_)) => ("The old crontab still runs.", "Remove the imported lines from it"),
        Some(_) => ("The old scheduler still runs these jobs.", "Turn them off there"),
    };
    let then = if pasted.is_paused { " before you resume the jobs here." } else { ", or each job runs twice." };
    warning(&html! { b { (old) } " " (advice) (then) })
}
