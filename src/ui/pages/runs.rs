//! Lists of runs.

use maud::{Markup, html};

use crate::model::Run;
use crate::ui::time::{Clock, span};
use crate::ui::widgets::{icon, name, note, state};

/// How much of a parameter a row shows.
const VALUE_CHARS_SHOWN: usize = 40;

pub struct RunsPage<'a> {
    /// The open tab: the value of `show`.
    pub show: &'a str,
    pub runs: &'a [Run],
    /// The query for the next page.
    pub next: Option<String>,
    pub is_from_ledger: bool,
}

pub const TABS: &[(&str, &str)] =
    &[("", "All"), ("running", "Running"), ("failed", "Failed"), ("skipped", "Skipped"), ("bad", "Failed, lost or skipped")];

pub fn runs(page: &RunsPage, clock: &Clock) -> Markup {
    html! {
        main #main {
            header.title { h1 { "Runs" } }
            nav.tabs aria-label="Result" {
                @for (show, word) in TABS {
                    a href={ "/ui/runs?show=" (show) } aria-current=[(*show == page.show).then_some("page")] { (word) }
                }
            }
            div data-live="runs" {
                @if page.is_from_ledger { div.notice.skipped { (icon("skipped")) p { "The database is unreachable, so older runs are missing." } } }
                (table(page.runs, clock, true))
                @if page.runs.is_empty() { p.muted { "No runs match." } }
                @if let Some(next) = &page.next { nav.pages aria-label="More runs" { a.button href={ "/ui/runs?" (next) } { "Older" (icon("arrow")) } } }
            }
        }
    }
}

/// A table of runs. Has a column for the job if `has_jobs` is true.
pub fn table(runs: &[Run], clock: &Clock, has_jobs: bool) -> Markup {
    html! {
        table.rows {
            thead {
                tr {
                    th { "Due" }
                    th { "Result" }
                    @if has_jobs { th { "Job" } }
                    th.num.wide { "Late by" }
                    th.num { "Took" }
                    th.wide { "Worker" }
                    th.say { span.hidden { "Note" } }
                }
            }
            tbody {
                @for run in runs {
                    tr {
                        td { a.name href={ "/ui/runs/" (run.id) } { time { (clock.when(run.scheduled_at)) } } }
                        td { (state(run.state)) @if run.attempt > 1 { " " span.muted { "attempt " (run.attempt) } } }
                        @if has_jobs { td.full { (name(run.job_id, &run.job_name)) } }
                        td.num.wide { @if let Some(started) = run.started_at { (span(started.since(run.scheduled_at))) } }
                        td.num {
                            @match (run.started_at, run.finished_at) {
                                (Some(started), Some(finished)) => { (span(finished.since(started))) }
                                (Some(started), None) => { (span(clock.now().since(started))) " so far" }
                                _ => {}
                            }
                        }
                        td.wide { @if let Some(worker) = &run.worker_id { (worker) } }
                        td.say { (parameters(run)) (note(run)) }
                    }
                }
            }
        }
    }
}

/// The page of the run has the whole values.
fn parameters(run: &Run) -> Markup {
    html! {
        @for (name, value) in &run.parameters {
            @let start: String = value.chars().take(VALUE_CHARS_SHOWN).collect();
            code.parameters { (name) "=" bdi { (start) } @if start.len() < value.len() { "…" } } " "
        }
    }
}
