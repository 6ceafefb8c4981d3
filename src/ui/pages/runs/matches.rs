//! The result of a search in the output: how far it looked, and the matching lines of each run.

use maud::{Markup, html};

use crate::output::{Findings, Match, RunMatches};
use crate::time::Clock;
use crate::widgets::{icon, name, number, plural, prose, query_value, state};
use chrono_flow_model::text::alike::{folded, places};
use chrono_flow_model::{Run, RunState, Stream};

use super::attempts;
use super::list::moment;

pub fn findings(findings: &Findings, text: &str, retries: &[Run], is_continued: bool, clock: &Clock) -> Markup {
    let count = findings.matches.len() as u64;
    html! {
        p.searched role="status" {
            b { @if count == 0 { "Not found" } @else { "Found in " (count) (plural(count, " run", " runs")) } "." }
            " Searched the output of " (number(findings.runs as i64)) @if is_continued { " more" } (plural(findings.runs, " run", " runs"))
            @match &findings.stop {
                Some((at, _)) => { ", back to " (moment(*at, clock)) }
                None if findings.is_from_ledger => {}
                None => ", back to the oldest that the filters allow",
            }
            ". Times are in " (clock.zone_words()) "."
        }
        (gaps(findings, clock))
        @for found in &findings.matches { (of_run(found, text, attempts::later(&found.run, retries.iter()).last(), clock)) }
    }
}

/// Names the runs in which the search may have missed the text.
fn gaps(findings: &Findings, clock: &Clock) -> Markup {
    let Findings { cut_runs, unreadable_runs, .. } = *findings;
    html! {
        @if !findings.gaps.is_empty() {
            details.fold.gaps open[unreadable_runs > 0] {
                summary {
                    "Some output was not searched"
                    span {
                        @if unreadable_runs > 0 { "It can’t be read for " (unreadable_runs) (plural(unreadable_runs, " run. ", " runs. ")) }
                        @if cut_runs > 0 { "A part was dropped in " (cut_runs) (plural(cut_runs, " run.", " runs.")) }
                    }
                }
                ul {
                    @for gap in &findings.gaps {
                        li {
                            a href={ "/ui/runs/" (gap.run.id) } { bdi { (gap.run.job_name) } ", " (clock.when(gap.run.scheduled_at)) } ": "
                            (prose(gap.error.as_deref().unwrap_or("a part of its output was dropped")))
                        }
                    }
                    @if cut_runs + unreadable_runs > findings.gaps.len() as u64 { li { "…" } }
                }
            }
        }
    }
}

/// `last` is the last attempt after this one.
fn of_run(RunMatches { run, lines, has_more }: &RunMatches, text: &str, last: Option<&Run>, clock: &Clock) -> Markup {
    html! {
        div.output.found {
            h2.recovered[last.is_some_and(|last| last.state == RunState::Succeeded)] {
                a.name href={ "/ui/runs/" (run.id) } { time { (clock.when(run.scheduled_at)) } }
                (name(run.job_id, &run.job_name))
                (state(run.state))
                @if run.attempt > 1 { span { "attempt " (run.attempt) } }
                @if let Some(last) = last { (attempts::result(last)) }
                @if let Some(worker) = &run.worker_id { span.worker.wide { bdi { (worker) } } }
            }
            ol {
                @for found in lines {
                    li.err[found.stream == Stream::Stderr] { a href={ (next_match(run, text, found.line.saturating_sub(1))) "#L" (found.line) } { (found.line) } (marked(found, text)) }
                }
            }
            @if let Some(last) = lines.last().filter(|_| *has_more) { p.more { a href=(next_match(run, text, last.line)) { (icon("search")) "More matches in this run" } } }
        }
    }
}

/// The page of a run at its first match after this line.
fn next_match(run: &Run, text: &str, after: u64) -> String {
    format!("/ui/runs/{}?find={}&after={after}", run.id, query_value(text))
}

fn marked(found: &Match, text: &str) -> Markup {
    let (mut pieces, mut end) = (Vec::new(), 0);
    for place in places(&found.text, &folded(text)) {
        // Two matches can share a letter: `ß` contains `s` twice.
        let begin = place.start.max(end);
        pieces.push((&found.text[end..begin], &found.text[begin..place.end]));
        end = place.end;
    }
    html! { @for (before, inside) in pieces { (before) mark { (inside) } } (&found.text[end..]) }
}
