//! The form that marks the work of a run as done.

use maud::{Markup, html};

use crate::pages::job::has_later_steps;
use crate::pages::occurrences::{due, notice};
use crate::time::Clock;
use crate::widgets::{icon, input, listed};
use chrono_flow_model::{JobFlow, Occurrence, On, Run};

pub struct MarkPage<'a> {
    pub run: &'a Run,
    /// That of the root, or of the first step that the reader may see.
    pub occurrence: Option<&'a Occurrence>,
    /// The flow as it is now. Empty if the run was started without other steps.
    pub flow: &'a JobFlow,
    /// The mark is for all steps that are not done.
    pub all_steps: bool,
    /// From the plan of the mark: the later steps that are paused, and the final steps that may have undone earlier ones.
    pub paused: &'a [String],
    pub undone_by: &'a [String],
}

pub fn mark_done(page: &MarkPage, clock: &Clock) -> Markup {
    let run = page.run;
    let has_later_steps = !page.all_steps && has_later_steps(page.flow, run.job_id);
    let has_clean_up = page.flow.steps.iter().flat_map(|step| &step.after).any(|edge| edge.on == On::FlowEnd);
    html! {
        main #main.start {
            nav.crumbs aria-label="Folder" { a href={ "/ui/jobs/" (run.job_id) } { bdi { (run.job_name) } } " /" }
            h1 { "Mark as done for " (page.occurrence.map_or_else(|| clock.with_day(run.scheduled_at), |it| due(it, clock))) }
            @if let Some(it) = page.occurrence { (notice(it, None, clock)) }
            @if page.all_steps {
                p { "This records that somebody did the work of " b { "all steps that are not done" } " by hand. Their commands don’t run." }
                @if has_clean_up { p { "A step with " code { "flow_end" } " runs once more, as after each repair." } }
            } @else {
                p {
                    "This records that somebody did the work of " b { bdi { (run.job_name) } } " by hand. Its command does not run."
                    @if has_later_steps {
                        " The steps that wait for its success then start. If they are done too, "
                        a href={ "/ui/runs/" (run.id) "/mark-done?all_steps=true" } { "mark all steps" } "."
                    }
                }
            }
            @if !page.paused.is_empty() { p { "These steps are paused, and will not run: " b { bdi { (listed(page.paused.iter().cloned())) } } "." } }
            (may_be_undone(page.undone_by))
            form.fields method="post" action="/ui/do" {
                input type="hidden" name="run" value=(run.id);
                @if page.all_steps { input type="hidden" name="all_steps" value="true"; }
                (input("reason", "Reason", "", "Say how the work was done. The history shows it with your name."))
                @if has_later_steps {
                    div.field {
                        label { "Values for later steps" textarea.mono name="values" rows="3" aria-describedby="values-hint" spellcheck="false" {} }
                        small #values-hint { "One " code { "NAME=value" } " on each line, as the command would have written them. A parameter without a value gets its default." }
                    }
                }
                p.actions { button.primary name="do" value="mark_done" { "Mark as done" } }
            }
            p { a href={ "/ui/runs/" (run.id) } { "Back to the run" } }
        }
    }
}

/// The steps after a mark build on the work of earlier ones.
pub(super) fn may_be_undone(undone_by: &[String]) -> Markup {
    html! {
        @if !undone_by.is_empty() {
            div.notice.skipped {
                (icon("warning"))
                p { b { bdi { (listed(undone_by.iter().cloned())) } } " ran, and may have undone earlier steps. Those keep their results, and don’t run again." }
            }
        }
    }
}
