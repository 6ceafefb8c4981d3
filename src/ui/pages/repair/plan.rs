//! The page of a repair: what the planner would do for each occurrence, and one button that starts it. The page decides nothing.

use std::collections::BTreeSet;

use maud::{Markup, html};

use crate::pages::flow::is_final;
use crate::pages::occurrences::{due_on, look};
use crate::time::Clock;
use crate::widgets::{icon, input, key, mark, number, plural, prose, with_local_times};
use chrono_flow_api::grid::COLUMNS_MAX;
use chrono_flow_model::occurrences::repairs::{OccurrenceRepair, RepairJob, RepairState, Repairs};
use chrono_flow_model::text::capital;
use chrono_flow_model::{Job, JobFlow, OccurrenceResult, RunId};

use super::address::address;
use super::ways_out::doubts;

pub struct RepairPage<'a> {
    /// Any step of the flow. "Run again" begins there.
    pub job: &'a Job,
    /// The flow as it is now.
    pub flow: &'a JobFlow,
    pub asked: &'a RepairJob,
    pub repairs: &'a Repairs,
    pub visited: Visited,
    /// The key of the request that the button sends.
    pub request_key: &'a str,
    /// Tells the server which results the reader has seen.
    pub seen: Option<&'a str>,
}

/// The way in which the user has reached the page.
pub enum Visited {
    ByLink,
    /// A click on its button, which has not started all that the page showed.
    ByButton,
    /// A link that asks for more work than one repair takes. The text has the limit.
    OverLimit(String),
}

impl RepairPage<'_> {
    fn runs_in(&self, state: RepairState) -> Vec<RunId> {
        self.repairs.in_state(state).map(|it| it.run_id).collect()
    }
}

pub fn repair(page: &RepairPage, clock: &Clock) -> Markup {
    let job = page.job;
    let all = &page.repairs.occurrences;
    let is_over_limit = matches!(page.visited, Visited::OverLimit(_));
    html! {
        main #main.start {
            nav.crumbs aria-label="Folder" { a href={ "/ui/jobs/" (job.id) } { bdi { (job.spec.name) } } " /" }
            h1 { @if page.asked.again { "Run again" } @else { "Repair" } }
            (outcome(page))
            (introduction(page))
            @if page.asked.all || is_over_limit { (since(page, clock)) }
            @if !all.is_empty() { ul.repairs { @for it in all { (occurrence(page, it, clock)) } } }
            @else if !is_over_limit { p { b { "There is nothing to repair." } } }
            (form(page))
            // An address can't name more runs than a grid has.
            @if all.len() <= COLUMNS_MAX { (other_steps(page)) }
        }
    }
}

fn outcome(page: &RepairPage) -> Markup {
    let started = page.repairs.in_state(RepairState::Started).count();
    let text = match &page.visited {
        Visited::ByLink => return html! {},
        Visited::OverLimit(why) => prose(&capital(why)),
        Visited::ByButton if started == 0 => html! {
            b { "Nothing was started." } " This work has changed since you opened the page, perhaps because somebody else has repaired it."
        },
        Visited::ByButton => html! { b { (started) " of " (page.repairs.occurrences.len()) " repairs have started." } },
    };
    html! { div.notice.skipped role="alert" { (icon("warning")) p { (text) } } }
}

fn introduction(page: &RepairPage) -> Markup {
    html! {
        p {
            @if page.asked.again {
                b { "This does the work a second time. " } bdi { (page.job.spec.name) }
                @if page.flow.steps.len() > 1 { " and all steps after it run" } @else { " runs" } " again for the same due time,"
            } @else {
                "A repair runs what is not done, for its own due time,"
            }
            " with today’s version of each job."
            @if let Some(step) = &page.asked.from { " " b { bdi { (step) } } " and all steps after it run too, even if they are done." }
        }
    }
}

fn since(page: &RepairPage, clock: &Clock) -> Markup {
    let shown = page.asked.since.map(|at| clock.field_value(at)).unwrap_or_default();
    html! {
        details.fold open[page.asked.since.is_some() || matches!(page.visited, Visited::OverLimit(_))] {
            summary { "Leave out older work" }
            form.fields action={ "/ui/jobs/" (page.job.id) "/repair" } {
                input type="hidden" name="all" value="true";
                (input("since", &format!("Due since, {}", clock.zone_words()), &shown, "Such as `7d` or `2027-01-31 08:00`."))
                button #narrow { "Show the plan" }
            }
        }
    }
}

fn occurrence(page: &RepairPage, it: &OccurrenceRepair, clock: &Clock) -> Markup {
    let state = match it.state {
        RepairState::Started => mark("running", "Started"),
        _ => mark(look(it.result), &capital(it.result.name())),
    };
    let day = capital(&due_on(it.due_at, it.date, clock));
    // A time that was skipped together with others has no run of its own.
    let has_run = it.result.has_run() || it.result == OccurrenceResult::Open;
    html! {
        li {
            h2 { b { @if has_run { a href={ "/ui/runs/" (it.run_id) } { (day) } } @else { (day) } " " (key(it.key.as_deref())) } (state) }
            @match it.state {
                RepairState::Done => { p { "There is nothing to repair." } }
                RepairState::Open => { p { "This work or its repair is under way, so nothing more starts." } }
                RepairState::Refused => {}
                RepairState::Planned | RepairState::Started | RepairState::InDoubt => { dl.kept { (steps("Keep", &it.keep)) (steps("Run", &it.run)) } }
            }
            @if let Some(refusal) = &it.refusal {
                div.notice.failed { (icon("failed")) p { b { "This can’t be repaired now. " } (with_local_times(&capital(&refusal.text), clock)) } }
            }
            (doubts(page.job.id, page.flow, page.asked, it))
        }
    }
}

fn steps(label: &str, names: &[String]) -> Markup {
    html! {
        @if !names.is_empty() {
            dt { (label) }
            dd { @for (at, name) in names.iter().enumerate() { @if at > 0 { ", " } bdi { (name) } } }
        }
    }
}

/// It names each planned occurrence, so it starts none that the reader has not seen.
fn form(page: &RepairPage) -> Markup {
    let (job, asked) = (page.job.id, page.asked);
    let planned = page.runs_in(RepairState::Planned);
    let done = page.runs_in(RepairState::Done);
    let total = page.repairs.occurrences.len();
    let others = html! {
        @if !asked.again && (1..=COLUMNS_MAX).contains(&done.len()) {
            a.button href=(address(job, &RepairJob { run: done.clone(), again: true, ..RepairJob::default() })) {
                @if done.len() == total { "Run again…" } @else { "Run the done " (plural(done.len(), "one", "ones")) " again…" }
            }
        }
        a.button href={ "/ui/jobs/" (job) } { "Back to the job" }
    };
    if planned.is_empty() {
        return html! { p.actions { (others) } };
    }
    html! {
        @if planned.len() > 1 { p.muted { "The oldest goes first, and the others wait as " code { "overlap" } " says." } }
        form method="post" action="/ui/do" {
            input type="hidden" name="job" value=(job);
            input type="hidden" name="request_key" value=(page.request_key);
            @for run in &planned { input type="hidden" name="run" value=(run); }
            @if let Some(seen) = page.seen { input type="hidden" name="seen" value=(seen); }
            @if let Some(step) = &asked.from { input type="hidden" name="from" value=(step); }
            @if asked.again { input type="hidden" name="again" value="true"; }
            @if asked.force { input type="hidden" name="force" value="true"; }
            p.actions {
                button.primary name="do" value="repair" { (icon("run")) (label(asked, planned.len(), total)) }
                (others)
            }
        }
    }
}

/// Such as `Repair`, `Repair all 10` or `Run 8 of 10 again`.
fn label(asked: &RepairJob, planned: usize, total: usize) -> String {
    let mut label = String::from(if asked.again { "Run" } else { "Repair" });
    if planned < total {
        label += &format!(" {} of {}", number(planned as i64), number(total as i64));
    } else if total > 1 {
        label += &format!(" all {}", number(total as i64));
    }
    if asked.again {
        label += " again";
    }
    if asked.force {
        label += " anyway";
    }
    label
}

/// The links to the plans that begin at another step.
fn other_steps(page: &RepairPage) -> Markup {
    let is_undone = |it: &&OccurrenceRepair| matches!(it.state, RepairState::Planned | RepairState::InDoubt | RepairState::Refused);
    let undone = Vec::from_iter(page.repairs.occurrences.iter().filter(is_undone));
    if undone.is_empty() {
        return html! {};
    }
    let same = RepairJob { run: undone.iter().map(|it| it.run_id).collect(), again: page.asked.again, ..RepairJob::default() };
    let kept: BTreeSet<&String> = undone.iter().flat_map(|it| &it.keep).collect();
    // A refused plan lists no steps, and an earlier first step may help it.
    let are_all_refused = undone.iter().all(|it| it.state == RepairState::Refused);
    let mut links = Vec::new();
    for step in page.flow.steps.iter().filter(|step| !is_final(&step.after)) {
        let (Some(job), Some(name)) = (step.job_id, &step.job_name) else { continue };
        // A fan-out that runs keeps its parts that are done.
        let keeps_work = kept.contains(name) || step.fan_out.is_some() || (are_all_refused && page.flow.steps.len() > 1);
        if page.asked.again && job != page.job.id {
            links.push((name, address(job, &same)));
        } else if !page.asked.again && keeps_work && page.asked.from.as_ref() != Some(name) {
            links.push((name, address(page.job.id, &RepairJob { from: Some(name.clone()), ..same.clone() })));
        }
    }
    html! {
        @if page.asked.from.is_some() { p { a href=(address(page.job.id, &same)) { "Keep all that is done" } } }
        @if !links.is_empty() {
            details.fold.first-step {
                summary { @if page.asked.again { "Begin at another step" } @else { "Run done steps too" } }
                div {
                    p.muted { "Choose the first step. It runs with all its parts, and so do all steps after it. You see the plan first." }
                    ul { @for (name, link) in links { li { a href=(link) { bdi { (name) } } } } }
                }
            }
        }
    }
}
