//! The grid of a root: steps down, occurrences across, and their durations above.
//!
//! A cell is a link, or a checkbox while the user selects. There are thousands, so `grid.css` draws their signs.

use maud::{Markup, html};

use crate::pages::flow::{labels, role};
use crate::pages::occurrences::due;
use crate::time::Clock;
use crate::widgets::{icon, number, plural};
use chrono_flow_api::grid::{Column, Grid, Mark, Row};
use chrono_flow_model::occurrences::occurrence::StepResult;
use chrono_flow_model::runs::ending::span;
use chrono_flow_model::{JobFlow, JobId, OccurrenceResult, UnixMs};

const BAR_HEIGHT: i64 = 56;

pub struct GridPage {
    pub root: JobId,
    pub grid: Grid,
    pub view: View,
    /// The database is down.
    pub is_from_ledger: bool,
}

#[derive(Clone, Copy, Default)]
pub struct View {
    /// None for the newest occurrences.
    pub until: Option<UnixMs>,
    pub is_selecting: bool,
}

impl View {
    pub fn address(self, root: JobId) -> String {
        let pairs = [self.until.map(|at| format!("until={at}")), self.is_selecting.then(|| "select=true".to_owned())];
        pairs.into_iter().flatten().zip(["?", "&"]).fold(format!("/ui/jobs/{root}"), |address, (pair, sign)| address + sign + &pair)
    }
}

pub fn section(page: &GridPage, flow: &JobFlow, clock: &Clock) -> Markup {
    let GridPage { root, ref grid, view, .. } = *page;
    html! {
        section.board aria-labelledby="grid" {
            header {
                h2 #grid { @if view.is_selecting { "Select steps, or whole flows" } @else { (summary(grid)) } }
                nav.actions aria-label="Grid" {
                    @if grid.older.is_some() { a.button href=(View { until: grid.older, ..view }.address(root)) { "Older" } }
                    @if view.until.is_some() { a.button href=(View { until: None, ..view }.address(root)) { "Newest" } }
                    a.button data-needs="operator" href={ (View { is_selecting: !view.is_selecting, ..view }.address(root)) "#grid" } {
                        @if view.is_selecting { "Stop selecting" } @else { "Select…" }
                    }
                }
            }
            a.jump href="#legend" { "Skip the grid" }
            @if view.is_selecting {
                form method="post" action="/ui/do" {
                    input type="hidden" name="job" value=(root);
                    (table(page, flow, clock))
                    div.bulk {
                        p.scripted role="status" { "0 selected" }
                        button.primary name="do" value="cells_repair" { "Repair…" }
                        button name="do" value="cells_mark" { "Mark as done…" }
                    }
                }
            } @else if !grid.columns.is_empty() {
                (table(page, flow, clock))
            }
            (legend(grid, flow, clock))
        }
    }
}

/// Such as `28 done · 2 failed`.
fn summary(grid: &Grid) -> String {
    let part = |mark: Mark| {
        let count: u64 = grid.columns.iter().filter(|column| Mark::of_flow(&column.occurrence) == mark).map(|column| column.count).sum();
        (count > 0).then(|| format!("{} {}", number(count as i64), mark.word().to_lowercase()))
    };
    grid.marks().into_iter().filter_map(part).reduce(|all, part| all + " · " + &part).unwrap_or("No older occurrences".to_owned())
}

fn class(mark: Mark) -> &'static str {
    match mark {
        Mark::Done => "succeeded",
        Mark::MarkedDone => "succeeded by-hand",
        Mark::Idle => "intended no-work",
        Mark::Running => "running",
        Mark::Waiting => "queued",
        Mark::Failed => "failed",
        Mark::Incomplete => "skipped in-part",
        Mark::Missed => "skipped",
        Mark::Excused => "intended",
        Mark::NotNeeded => "pending",
        Mark::Unknown => "lost",
    }
}

fn table(page: &GridPage, flow: &JobFlow, clock: &Clock) -> Markup {
    let GridPage { grid, view, .. } = page;
    let names = labels(&Vec::from_iter(grid.rows.iter().map(|row| Some(&*row.name))));
    let days = Vec::from_iter(grid.columns.iter().map(|column| day(column, clock)));
    let may_select = |column: &Column| view.is_selecting && column.count == 1 && column.occurrence.result != OccurrenceResult::Open;
    let whole = grid.columns.iter().map(|column| &column.occurrence).filter(|it| Mark::of_flow(it) == Mark::Done && !it.is_partial);
    html! {
        div.matrix {
            table aria-label="Results by step and due time" {
                thead { (bars(grid, &days, clock)) (dates(grid, clock)) }
                tbody {
                    tr.whole #whole-flow {
                        th scope="row" { "Whole flow" }
                        @for (column, day) in grid.columns.iter().zip(&days) {
                            @let it = &column.occurrence;
                            @let title = format!("{day}: {}. {}", Mark::of_flow(it).word(), it.text.replace('`', ""));
                            td.(class(Mark::of_flow(it))).mended[it.is_repaired] {
                                @if may_select(column) { input type="checkbox" name="cell" value=(it.run_id) aria-label=(title); }
                                @else { a href={ "/ui/runs/" (it.step.as_ref().and_then(|step| step.run_id).unwrap_or(it.run_id)) } title=(title) {} }
                            }
                        }
                        td.wide { (median(whole.filter_map(|it| Some(it.finished_at?.since(it.started_at?))))) }
                    }
                    @for (row, name) in grid.rows.iter().zip(&names) {
                        tr {
                            (row_heading(row, name, flow))
                            @for ((cell, column), day) in row.cells.iter().zip(&grid.columns).zip(&days) {
                                @if let Some(step) = cell {
                                    @let mark = Mark::of_step(step);
                                    td.(class(mark)).mended[is_mended(step)] {
                                        @if may_select(column) {
                                            input type="checkbox" name="cell" value={ (column.occurrence.run_id) "." (row.job) } aria-label={ (name) ", " (day) ": " (mark.word()) };
                                        } @else {
                                            a href={ "/ui/runs/" (step.run_id) } title=(words(step)) {}
                                        }
                                    }
                                } @else { td {} }
                            }
                            td.wide { (median(row.cells.iter().flatten().filter(|step| Mark::of_step(step) == Mark::Done).filter_map(took_ms))) }
                        }
                    }
                }
            }
        }
    }
}

fn row_heading(row: &Row, label: &str, flow: &JobFlow) -> Markup {
    let remark = match row.step.map(|number| &flow.steps[number]) {
        None => Some("removed"),
        Some(step) if step.is_paused => Some("paused"),
        Some(step) => role(&step.after),
    };
    let page = if row.step.is_some() { "/ui/jobs/" } else { "/ui/runs?job=" };
    html! { th scope="row" { div { a.name href={ (page) (row.job) } title=(row.name) { bdi { (label) } } @if let Some(remark) = remark { " " small { (remark) } } } } }
}

fn day(column: &Column, clock: &Clock) -> String {
    let last = due(&column.occurrence, clock);
    match column.count {
        1 if let Some(key) = &column.occurrence.key => format!("{last}, {key}"),
        1 if column.occurrence.is_partial => format!("{last}, by hand, without later steps"),
        1 if column.occurrence.is_manual => format!("{last}, by hand"),
        1 => last,
        count => format!("{} times from {} to {last}", number(count as i64), clock.with_day(column.first_due_at)),
    }
}

fn is_mended(step: &StepResult) -> bool {
    step.is_repaired && step.result.has_run()
}

fn took_ms(step: &StepResult) -> Option<i64> {
    Some(step.finished_at?.since(step.started_at?))
}

fn words(step: &StepResult) -> String {
    let mark = Mark::of_step(step);
    let mut words = mark.word().to_owned();
    words.extend(took_ms(step).filter(|_| mark != Mark::MarkedDone).map(|ms| format!(" after {}", span(ms))));
    words.extend(is_mended(step).then_some(", in a repair"));
    if matches!(mark, Mark::Incomplete | Mark::Missed | Mark::Excused | Mark::Unknown) {
        words += &format!(". {}", step.verdict().sentence(None).replace('`', ""));
    }
    words
}

fn median(durations_ms: impl Iterator<Item = i64>) -> String {
    let mut all = Vec::from_iter(durations_ms);
    all.sort_unstable();
    all.get(all.len() / 2).map(|ms| span(*ms)).unwrap_or_default()
}

fn bars(grid: &Grid, days: &[String], clock: &Clock) -> Markup {
    let took_ms = |Column { occurrence: it, .. }: &Column| {
        let end = if it.result == OccurrenceResult::Open { clock.now() } else { it.finished_at? };
        Some(end.since(it.started_at?).max(0))
    };
    let longest = grid.columns.iter().filter_map(took_ms).max();
    html! {
        tr.durations {
            th scope="row" { div { "Duration " small { (longest.map(span).unwrap_or_default()) } } }
            @for (column, day) in grid.columns.iter().zip(days) {
                td class=(class(Mark::of_flow(&column.occurrence))) {
                    @if let Some((ms, longest)) = took_ms(column).zip(longest) {
                        svg role="img" height=((ms * BAR_HEIGHT / longest.max(1)).max(2)) { title { (day) ": " (span(ms)) } }
                    }
                }
            }
            td.wide {}
        }
    }
}

/// Months above the job's days, or the reader's days above times.
fn dates(grid: &Grid, clock: &Clock) -> Markup {
    let is_daily = grid.is_daily();
    let date = |Column { occurrence: it, .. }: &Column, format: &str| {
        it.date.filter(|_| is_daily).unwrap_or_else(|| clock.date(it.due_at)).civil().strftime(format).to_string()
    };
    let [short, long] = if is_daily { ["%b", "%b %Y"] } else { ["%-d %b", "%a %-d %b"] };
    html! {
        tr.periods {
            td {}
            @for group in grid.columns.chunk_by(|one, next| date(one, long) == date(next, long)) {
                th scope="colgroup" colspan=(group.len()) { span { (date(&group[0], if group.len() > 2 { long } else { short })) } }
            }
            td.wide {}
        }
        tr.dates {
            td {}
            @for column in &grid.columns {
                th scope="col" {
                    small {
                        @if column.count > 1 { "×" (column.count) }
                        @else if column.occurrence.key.is_some() { (icon("queued")) span.hidden { "By a timer or hook" } }
                        @else if column.occurrence.is_manual { (icon("run")) span.hidden { "By hand" } }
                        @else if is_daily { (date(column, "%a")) }
                    }
                    @if is_daily { b { (date(column, "%-d")) } } @else { small { (clock.hour(column.occurrence.due_at)) } }
                }
            }
            th.wide scope="col" { "Median" }
        }
    }
}

fn legend(grid: &Grid, flow: &JobFlow, clock: &Clock) -> Markup {
    let hidden = flow.steps.iter().filter(|step| step.job_id.is_none()).count();
    html! {
        ul.signs #legend aria-label="Legend" {
            @for mark in grid.marks() { li class=(class(mark)) { i {} (mark.word()) } }
            @if grid.columns.iter().any(|column| column.occurrence.is_repaired) { li.succeeded.mended { i {} "By a repair" } }
            @if grid.columns.iter().any(|column| column.occurrence.is_manual && column.occurrence.key.is_none()) { li { (icon("run")) "Started by hand" } }
            @if grid.columns.iter().any(|column| column.occurrence.key.is_some()) { li { (icon("queued")) "Started by a timer or hook" } }
            @if !grid.is_daily() { li { "Times are in " (clock.zone_words()) "." } }
            @if hidden > 0 { li { "You may not see " (hidden) (plural(hidden, " more step.", " more steps.")) } }
        }
    }
}
