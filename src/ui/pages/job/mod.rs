//! The page of a job, with tabs for its runs, its definition and its changes.
//!
//! - `head`: the part above the tabs. `actions`: its buttons. `ties`: its facts about other jobs and locks.
//! - `grid`: the first tab of a root, with the result of each step for each due time.
//! - `start`: the form that runs the job with parameters. `backfill`: the form that runs it for past times.
//! - `history`: the runs of a period. `days`: their chart. `plots`: their durations and their lateness.
//! - `versions`: the definition and its changes. `lines`: compares two texts.
//! - `timers`: the tab with the timers and deliveries that wait.

mod actions;
pub mod backfill;
mod days;
mod grid;
mod head;
mod history;
mod lines;
mod plots;
pub mod start;
mod ties;
mod timers;
mod versions;

use maud::{Markup, html};

use crate::time::Clock;
use crate::widgets::{self, icon, number, plural, query_value};
use chrono_flow_model::JobId;
use chrono_flow_model::fates::start_of;

use super::{backfills, coming, flow, occurrences, runs};

pub use backfill::{BackfillPage, backfill};
pub use grid::{GridPage, View};
pub use head::{JobPage, Tab, schedule};
pub use history::{History, Period, Sample};
pub use start::{LaterSteps, StartPage, UNSET, VALUE, start};
pub use ties::{Ties, has_later_steps, in_short, is_root};
pub use timers::{TimerList, timers};
pub use versions::{as_yaml, changes, definition};

pub fn job(page: &JobPage, clock: &Clock) -> Markup {
    page.grid.as_ref().map_or_else(|| with_charts(page, clock), |grid| with_grid(page, grid, clock))
}

fn with_grid(page: &JobPage, shown: &GridPage, clock: &Clock) -> Markup {
    let id = page.job.id;
    html! {
        main #main {
            (head::head(page, clock, Tab::Runs))
            // No column may move while the user selects.
            div data-live=[(!shown.view.is_selecting).then_some("grid")] {
                @if shown.is_from_ledger { div.notice.skipped { (icon("warning")) p { "The database is unreachable, so older results are missing." } } }
                @if !shown.grid.columns.is_empty() || shown.view.until.is_some() { (grid::section(shown, &page.ties.flow, clock)) }
                @else if !shown.is_from_ledger { (no_runs(page, clock)) }
            }
            (backfills::section("Backfills", &page.backfills, clock))
            div data-live="flow" { (flow::of_job(&page.ties.flow, id)) }
            h2 { "This job" }
            (head::command(page.job))
            (head::facts(page, clock))
            (coming::fold(&page.next, &page.exceptions, id, clock))
        }
    }
}

fn with_charts(page: &JobPage, clock: &Clock) -> Markup {
    let (history, id) = (&page.history, page.job.id);
    let chart = days::chart(history, clock);
    html! {
        main #main {
            (head::head(page, clock, Tab::Runs))
            (backfills::section("Backfills", &page.backfills, clock))
            (coming::fold(&page.next, &page.exceptions, id, clock))
            @if !page.is_root() { div data-live="flow" { (flow::of_job(&page.ties.flow, id)) } }
            div data-live="runs" {
                @if history.counted.is_none() {
                    div.notice.skipped { (icon("skipped")) p { "The database is unreachable, so the counts and older runs are missing." } }
                }
                @if page.runs.is_empty() && page.occurrences.is_empty() && chart.is_none() {
                    @if history.counted.is_some() { (no_runs(page, clock)) }
                } @else {
                    header.sum {
                        h2.tally { (balance(history, id, chart.is_some(), clock)) }
                        nav.choice aria-label="Period" {
                            @for period in Period::ALL {
                                a href={ "/ui/jobs/" (id) "?days=" (period.days()) } aria-current=[(period == history.period).then_some("true")] { (period.name()) }
                            }
                        }
                    }
                    @if let Some(chart) = chart { p.muted { (remarks(history, clock)) } (chart) }
                    div.columns {
                        section aria-labelledby="newest" {
                            h2 #newest { "History" }
                            @if !page.occurrences.is_empty() { (occurrences::table(page.occurrences, page.runs, clock)) }
                            details.fold open[page.occurrences.is_empty()] { summary { "Newest runs" } (runs::table(page.runs, clock, false)) }
                            p.first { a href={ "/ui/runs?job=" (id) } { "All runs of this job" } }
                        }
                        (plots::plots(history, clock))
                    }
                }
            }
        }
    }
}

fn no_runs(page: &JobPage, clock: &Clock) -> Markup {
    html! {
        div.empty.first {
            @if let Some(at) = page.deleted_up_to {
                h2 { "No runs in the history" }
                p { "Runs up to " (clock.when(at)) " were deleted as old." }
            } @else {
                h2 { "No runs yet" }
            }
            p {
                @match page.next.first().into_iter().chain(page.timers.iter().flat_map(|queue| &queue.next_at)).min() {
                    Some(next) => { "The next run " @if *next < clock.now() { "was" } @else { "is" } " due " (clock.distance(*next)) ". Its result will appear here." }
                    None if !page.job.spec.after.is_empty() => { "It runs when its turn in the flow comes." }
                    None if page.is_root() => { "No run is due. “Run the flow” starts one." }
                    None => { "No run is due. “Run now” starts one." }
                }
            }
        }
    }
}

/// The scheduled runs of the period.
fn balance(history: &History, job: JobId, has_runs: bool, clock: &Clock) -> Markup {
    let (total, since) = (history.total(), query_value(&clock.field_value(history.period.bounds(clock).0)));
    html! {
        @if total.due.max(total.recorded()) == 0 {
            @if !has_runs { "No runs in" } @else { "Runs of" } " the last " (history.period.name())
        } @else {
            // The failed runs of a flow belong to other jobs.
            @let own = if history.flows_since.is_some() { String::new() } else { format!("job={job}&") };
            (widgets::balance(total, history.unexplained, &format!("{own}since={since}&")))
            @if history.has_more_unexplained { " or more" }
        }
    }
}

fn remarks(history: &History, clock: &Clock) -> Markup {
    let (recovered, by_hand) = (history.recovered(), history.by_hand() as i64);
    html! {
        @if let Some((first, _)) = history.counted.iter().flatten().next() { "The numbers count the scheduled runs since " (clock.when(start_of(*first))) ". " }
        @if let Some(since) = history.flows_since { "Since " (clock.when(since)) ", results include the later steps. " }
        @if recovered > 0 { (number(recovered)) " succeeded only after a retry. " }
        @if history.sample.is_some() { "The chart has only scheduled runs, too. " }
        @else if by_hand > 0 { "The chart has " (number(by_hand)) (plural(by_hand, " run that was", " runs that were")) " started by hand or by an event. " }
        @if let Some(oldest) = history.runs.last().filter(|_| history.is_cut) { "Single runs are shown since " (clock.when(oldest.scheduled_at)) ". " }
        "Times are in " (clock.zone_words()) "."
    }
}
