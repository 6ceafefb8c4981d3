//! The page of runs: a list, or the result of a search in their output.
//!
//! - `filters`: the tabs and the form. `list`: the table. `matches`: the lines that a search has found.
//! - `attempts`: the attempts that belong together. `groups`: the runs that fold into one row.

pub mod attempts;
mod filters;
pub mod groups;
mod list;
mod matches;

use maud::{Markup, html};

use crate::output::Findings;
use crate::time::Clock;
use crate::widgets::{icon, prose};
use chrono_flow_model::occurrences::history::Family;
use chrono_flow_model::{Backfill, Run, UnixMs};

use list::moment;

pub use filters::{Choices, Filters};
pub use list::{place, table, turn, with_retries};

#[derive(Default)]
pub struct RunsPage<'a> {
    /// The open tab: the value of `show`.
    pub show: &'a str,
    pub filters: Filters<'a>,
    pub choices: Choices,
    /// The backfill of the filter, while it is remembered.
    pub backfill: Option<Backfill>,
    /// The instants that the filters `since` and `until` mean.
    pub since: Option<UnixMs>,
    pub until: Option<UnixMs>,
    /// No job has the name in the filter `job`, so the runs are those of jobs that once had it.
    pub is_job_gone: bool,
    /// The filter that can't be read, and the reason.
    pub wrong: Option<(&'a str, &'a str)>,
    pub runs: &'a [Run],
    /// Later attempts of the runs on the page. The filters may hide them.
    pub retries: &'a [Run],
    /// The flows and fan-outs that fold into one row each.
    pub families: &'a [Family],
    /// If the list stopped early: the instant at which it stopped.
    pub searched_to: Option<UnixMs>,
    /// The result of a search in the output. It takes the place of `runs`.
    pub findings: Option<&'a Findings>,
    /// The query for the next page.
    pub next: Option<String>,
    /// Whether there are earlier pages.
    pub is_continued: bool,
    /// The content costs too much to refresh itself.
    pub is_still: bool,
    pub is_from_ledger: bool,
}

pub fn runs(page: &RunsPage, clock: &Clock) -> Markup {
    let address = |query: &str| format!("/ui/runs?{query}");
    html! {
        main #main {
            header.title { h1 { "Runs" } }
            @if page.backfill.is_some() { (super::backfills::section("Of this backfill", page.backfill.as_slice(), clock)) }
            (filters::tabs(page.show, &page.filters))
            (filters::form(page.show, &page.filters, &page.choices, page.wrong.map(|(name, _)| name)))
            @if let Some((_, why)) = page.wrong {
                div.notice.failed #wrong role="alert" { (icon("failed")) p { (prose(why)) } }
            } @else {
                div data-live=[(!page.is_still).then_some("runs")] {
                    @if page.is_job_gone {
                        p.period { "No job is named " b { bdi { (page.filters.job) } } " now. The page shows the runs of deleted or renamed jobs that had exactly this name." }
                    }
                    (period(page, clock))
                    @if page.is_from_ledger { div.notice.skipped { (icon("skipped")) p { "The database is unreachable, so older runs are missing." } } }
                    @match page.findings {
                        Some(findings) => (matches::findings(findings, page.filters.text, page.retries, page.is_continued, clock)),
                        None => (listed(page, clock)),
                    }
                    @if page.is_continued || page.next.is_some() {
                        nav.pages aria-label="More runs" {
                            @if page.is_continued { a href=(address(&page.filters.query(page.show))) { "Back to the newest" } }
                            @if let Some(next) = &page.next {
                                a.button href=(address(next)) { @if page.findings.is_some() || page.searched_to.is_some() { "Search further back" } @else { "Older" } (icon("arrow")) }
                            }
                        }
                    }
                }
            }
        }
    }
}

/// Shows how the typed times were read: `21:36` may be today or yesterday.
fn period(page: &RunsPage, clock: &Clock) -> Markup {
    html! {
        @if page.since.is_some() || page.until.is_some() {
            p.period {
                "Due"
                @if let Some(since) = page.since { " from " (moment(since, clock)) }
                @if let Some(until) = page.until { " until " (moment(until, clock)) }
                " (" (clock.zone_words()) ")."
                @if page.since.zip(page.until).is_some_and(|(since, until)| since >= until) { " This period ends before it begins." }
            }
        }
    }
}

fn listed(page: &RunsPage, clock: &Clock) -> Markup {
    let is_filtered = !page.filters.query(page.show).is_empty();
    html! {
        @if !page.runs.is_empty() {
            @if page.is_still { p.period { "Few runs match, so this list does not refresh itself." } }
            (list::with_retries(page.runs, page.retries, page.families, clock, true))
        }
        @if let Some(at) = page.searched_to {
            div.notice role="status" {
                (icon("search"))
                p { @if page.runs.is_empty() { "No runs match" } @else { "No other runs match" } " back to " (moment(at, clock)) " (" (clock.zone_words()) "). Older runs were not checked yet." }
            }
        } @else if page.runs.is_empty() {
            div.empty {
                h2 { @if page.is_continued { "No older runs match" } @else if is_filtered { "No runs match" } @else { "No runs yet" } }
                p.actions { @if is_filtered { a.button href="/ui/runs" { "Show all runs" } } @else { a.button href="/ui/jobs" { "All jobs" } } }
            }
        }
    }
}
