//! The page that asks before the selected cells of a grid are marked as done, and afterwards says what was refused.

use maud::{Markup, html};

use crate::pages::flow::is_final;
use crate::pages::occurrences::due;
use crate::sent::BACK;
use crate::time::Clock;
use crate::widgets::{icon, listed, mark, plural, prose};
use chrono_flow_api::views::runs::MARK_REASON_CHARS_MAX;
use chrono_flow_model::occurrences::occurrence::{MAY_BE_REPAIRED, redone_warning};
use chrono_flow_model::text::capital;
use chrono_flow_model::{Job, JobFlow, JobId, JobStep, Occurrence, On, Overlap, RunId, Verdict};

use super::mark::may_be_undone;

pub struct CellsPage<'a> {
    pub root: &'a Job,
    pub flow: &'a JobFlow,
    /// Oldest first.
    pub days: Vec<Day<'a>>,
    /// The user has confirmed before.
    pub is_answer: bool,
    /// Some later step has parameters.
    pub takes_values: bool,
    pub reason: &'a str,
    pub back: &'a str,
}

/// The selection in one column.
pub struct Day<'a> {
    pub run: RunId,
    pub occurrence: Occurrence,
    /// None stands for the whole flow.
    pub selected: Vec<Option<JobId>>,
    pub marked: Vec<JobId>,
    pub values: &'a str,
    pub stage: Stage,
}

impl Day<'_> {
    fn result_of(&self, step: &JobStep) -> Option<Verdict> {
        self.occurrence.steps.iter().find(|it| Some(it.job_id) == step.job_id).map(|it| it.verdict())
    }

    fn names(&self) -> String {
        let steps = self.occurrence.steps.iter().filter(|step| self.selected.contains(&Some(step.job_id)));
        let names = Vec::from_iter(steps.map(|step| step.job_name.clone()));
        if names.is_empty() || self.selected.contains(&None) { "the whole flow".to_owned() } else { listed(names.into_iter()) }
    }
}

pub enum Stage {
    Planned(DayPlan),
    Begun(DayPlan),
    Refused(String),
    /// The request failed in a way that does not say whether the repair has begun.
    InDoubt(String),
}

pub struct DayPlan {
    /// The form sends it back, to confirm exactly this plan.
    pub key: String,
    pub selected: Vec<String>,
    pub stale: Vec<String>,
    pub paused: Vec<String>,
    pub reused: Vec<String>,
    pub defaulted: Vec<String>,
    pub old_defaults: Vec<String>,
    pub undone_by: Vec<String>,
}

/// The part of a selected step in a repair.
#[derive(Clone, Copy, PartialEq)]
enum Part {
    Marked,
    Runs,
    AfterFailure,
    IfUndone,
    Last,
    Paused,
    Blocked,
}

const PARTS: [(Part, &str); 7] = [
    (Part::Marked, "Marked as done"),
    (Part::Runs, "Runs"),
    (Part::AfterFailure, "Runs only after a failure"),
    (Part::IfUndone, "Runs last, if any step is then not done"),
    (Part::Last, "Runs last, in any case"),
    (Part::Paused, "Paused, so it does not run"),
    (Part::Blocked, "Does not run: a parent is not done"),
];

pub fn cells(page: &CellsPage, clock: &Clock) -> Markup {
    let count = |is_so: fn(&Stage) -> bool| page.days.iter().filter(|day| is_so(&day.stage)).count();
    let planned = count(|stage| matches!(stage, Stage::Planned(_)));
    let begun = count(|stage| matches!(stage, Stage::Begun(_)));
    html! {
        main #main.start {
            nav.crumbs aria-label="Folder" { a href=(page.back) { bdi { (page.root.spec.name) } } " /" }
            h1 { "Mark as done" }
            @if page.is_answer {
                div.notice.skipped role="alert" {
                    (icon("warning"))
                    p {
                        b { (begun) " of " (page.days.len()) (plural(page.days.len(), " due time was", " due times were")) " marked." }
                        @if planned > 0 { " A plan is new, or has changed. Check it, and confirm it." }
                    }
                }
            }
            p { "The commands of marked steps do not run. Later steps run for the same due time, if the steps before them allow that." }
            @if planned > 1 && page.root.spec.overlap != Overlap::Allow {
                div.notice.skipped {
                    (icon("warning"))
                    p { "The " code { "overlap" } " of this job allows one flow at a time. While the first mark runs steps, the others are refused, and you can send them again." }
                }
            }
            form.fields #confirm-cells method="post" action="/ui/do" {
                input type="hidden" name="job" value=(page.root.id);
                input type="hidden" name="sure" value="yes";
                input type="hidden" name=(BACK) value=(page.back);
                ul.repairs { @for one in &page.days { (day(page, one, clock)) } }
                div.field { label { "Reason: how was the work done?" input name="reason" value=(page.reason) required maxlength=(MARK_REASON_CHARS_MAX) autocomplete="off"; } }
                p.actions {
                    button.primary[planned > 0] name="do" value="cells_mark" {
                        @if planned == 0 { "Check again" } @else { "Mark for " (planned) (plural(planned, " due time", " due times")) }
                    }
                    a.button href=(page.back) { "Back to the grid" }
                }
            }
        }
    }
}

fn day(page: &CellsPage, day: &Day, clock: &Clock) -> Markup {
    let due = due(&day.occurrence, clock);
    let reason = |why: &str| html! { p.muted { "Selected: " bdi { (day.names()) } } p { (prose(&capital(why))) } };
    let (class, word, content) = match &day.stage {
        Stage::Planned(it) => ("queued", "Planned", html! { (plan(page.flow, day, it)) input type="hidden" name="seen" value=(it.key); }),
        Stage::Begun(it) => ("running", "Begun", plan(page.flow, day, it)),
        Stage::Refused(why) => ("failed", "Refused", reason(why)),
        Stage::InDoubt(why) => ("lost", "It may have begun", reason(why)),
    };
    html! {
        li {
            h2 { a href={ "/ui/runs/" (day.run) } { (capital(&due)) } (mark(class, word)) }
            (content)
            @if !matches!(day.stage, Stage::Begun(_)) {
                @for job in &day.selected { input type="hidden" name="cell" value={ (day.run) @if let Some(job) = job { "." (job) } }; }
                @if page.takes_values {
                    div.field {
                        label {
                            "Values for later steps" span.hidden { " for " (due) }
                            textarea.mono name={ "values." (day.run) } rows="2" placeholder="NAME=value" spellcheck="false" { (day.values) }
                        }
                    }
                }
            }
        }
    }
}

fn plan(flow: &JobFlow, day: &Day, plan: &DayPlan) -> Markup {
    let parts = parts(flow, day, plan);
    let line = |words: &str, names: &[String]| {
        html! { @if !names.is_empty() { dt { (words) } dd { @for (at, name) in names.iter().enumerate() { @if at > 0 { ", " } bdi { (name) } } } } }
    };
    html! {
        dl {
            @for (part, words) in PARTS {
                (line(words, &Vec::from_iter(plan.selected.iter().zip(&parts).filter(|(_, own)| **own == part).map(|(name, _)| name.clone()))))
            }
            (line("Keeps its old result", &plan.stale))
            (line("Old value, unless a step writes it", &plan.reused))
            (line("Default, because it has no value", &plan.defaulted))
            (line("Old default, although it was edited", &plan.old_defaults))
        }
        @if day.occurrence.may_be_repaired { div.notice.skipped { (icon("warning")) p { (MAY_BE_REPAIRED) } } }
        @if let Some(later) = day.occurrence.redone_by { div.notice.skipped { (icon("warning")) p { (prose(&redone_warning(later))) } } }
        (may_be_undone(&plan.undone_by))
    }
}

/// One for each selected step. Their parents come before them.
fn parts(flow: &JobFlow, day: &Day, plan: &DayPlan) -> Vec<Part> {
    let mut known = vec![None; flow.steps.len()];
    let part = |name: &String| {
        let number = flow.steps.iter().position(|step| step.job_name.as_ref() == Some(name));
        let former = || day.occurrence.steps.iter().find(|step| step.job_name == *name).map(|step| step.job_id);
        let job = number.and_then(|number| flow.steps[number].job_id).or_else(former);
        let after = number.map_or(&[][..], |number| &flow.steps[number].after);
        let needs_failure = after.iter().any(|edge| {
            let parent = known.get(edge.step as usize).copied().flatten();
            matches!((edge.on, parent), (On::Failure, Some(_)) | (On::Success, Some(Part::AfterFailure)))
        });
        let is_blocked = after.iter().filter(|edge| edge.on == On::Success).any(|edge| match known[edge.step as usize] {
            Some(parent) => matches!(parent, Part::Paused | Part::Blocked),
            None => day.result_of(&flow.steps[edge.step as usize]).is_some_and(|parent| !parent.is_success()),
        });
        let part = match job {
            Some(job) if day.marked.contains(&job) => Part::Marked,
            _ if plan.paused.contains(name) => Part::Paused,
            _ if is_blocked => Part::Blocked,
            _ if needs_failure => Part::AfterFailure,
            _ if after.iter().any(|edge| edge.on == On::FlowFailure) => Part::IfUndone,
            _ if is_final(after) => Part::Last,
            _ => Part::Runs,
        };
        if let Some(number) = number {
            known[number] = Some(part);
        }
        part
    };
    plan.selected.iter().map(part).collect()
}
