//! The page that explains why a job ran or did not run.

use maud::{Markup, html};

use crate::time::Clock;
use crate::widgets::{icon, prose, query_value, with_local_times};
use chrono_flow_model::runs::ending::{note, span};
use chrono_flow_model::{JobId, Occurrence, Only, Run, UnixMs};

use super::{backfills, occurrences};

/// An explanation from the API.
pub struct Explained<'a> {
    pub answer: &'a str,
    pub evidence: &'a [String],
    pub advice: &'a [String],
    pub run: Option<&'a Run>,
    pub blocked_by: Option<&'a Run>,
}

#[derive(Default)]
pub struct WhyPage<'a> {
    /// These two are the question.
    pub job: &'a str,
    pub at: &'a str,
    /// The names of jobs to suggest.
    pub names: &'a [String],
    pub id: Option<JobId>,
    pub told: Option<&'a Explained<'a>>,
    /// The reason why there is no explanation.
    pub trouble: Option<&'a str>,
    /// The backfill that makes up for the explained run: `from` and `until`.
    pub backfill: Option<(UnixMs, UnixMs)>,
    pub occurrence: Option<&'a Occurrence>,
    /// Recent skips of the job.
    pub skipped: &'a [Run],
}

/// `job` and `at` are the question. `trouble` is the reason why there is no explanation.
pub fn why(job: &str, at: &str, told: Option<&Explained>, trouble: Option<&str>, clock: &Clock) -> Markup {
    page(&WhyPage { job, at, told, trouble, ..WhyPage::default() }, clock)
}

pub fn page(page: &WhyPage, clock: &Clock) -> Markup {
    html! {
        main #main.prose {
            form.ask role="search" action="/ui/why" {
                h1 { "Why did or didn’t" }
                input name="job" value=(page.job) list="jobs" placeholder="a job" aria-label="Name or id of the job" autocomplete="off" required;
                datalist #jobs { @for name in page.names { option value=(name) {} } }
                span { "run at" }
                input name="at" value=(page.at) placeholder="21:36" aria-label={ "Date and time, " (clock.zone_words()) };
                span { span.muted { (clock.zone_words()) } "?" }
                button.primary { "Ask" }
            }
            @if let Some(trouble) = page.trouble {
                div.notice.failed role="alert" { (icon("failed")) p { (prose(trouble)) } }
            } @else if let Some(told) = page.told {
                (answer(told, page, clock))
            } @else {
                p.muted { (prose("Type a time such as `21:36`, `yesterday 08:00` or `2026-01-31 08:00`. Without a time, the answer is about the latest run.")) }
            }
            @if !page.skipped.is_empty() {
                h2 { "Other skipped runs of this job " span { "in the last 7 days" } }
                table.rows.skips {
                    thead { tr { th { "Due (" (clock.zone_words()) ")" } th { "Why" } } }
                    tbody {
                        @for run in page.skipped {
                            tr {
                                td { a href={ "/ui/why?job=" (run.job_id) "&at=" (query_value(&run.scheduled_at.to_string())) } { (clock.when(run.scheduled_at)) } }
                                td.say { (prose(&note(run))) }
                            }
                        }
                    }
                }
            }
        }
    }
}

fn answer(told: &Explained, page: &WhyPage, clock: &Clock) -> Markup {
    html! {
        section.answer aria-labelledby="answer" {
            h2 #answer { (with_local_times(told.answer, clock)) }
            @if let (Some(skipped), Some(running)) = (told.run, told.blocked_by) { (overlap(skipped, running, clock)) }
        }
        @if let Some(it) = page.occurrence { p.lead { (occurrences::result(it.verdict())) " " (occurrences::day(it, clock)) } }
        div.actions {
            @if let Some(run) = told.run { a.button href={ "/ui/runs/" (run.id) } { "Show this run" } }
            @if let Some(run) = told.blocked_by { a.button href={ "/ui/runs/" (run.id) } { "Show the run of " (clock.when(run.scheduled_at)) } }
            @if let Some((job, (from, until))) = page.id.zip(page.backfill) { (backfills::offer(job, from, until, Only::Missing)) }
            @if let Some(job) = page.id { a.button href={ "/ui/jobs/" (job) } { "Show the job" } }
        }
        @if !told.evidence.is_empty() {
            h2 { "Evidence" }
            ol.proof { @for line in told.evidence { li { span.staged { (icon("staged")) } p { b { (with_local_times(line, clock)) } } span {} } } }
        }
        @if !told.advice.is_empty() { h2 { "What you can do" } ul { @for line in told.advice { li { (prose(line)) } } } }
    }
}

/// Draws the run that was still running, and the place of the skipped one in it.
fn overlap(skipped: &Run, running: &Run, clock: &Clock) -> Markup {
    let (from, to) = (running.started_at.unwrap_or(running.scheduled_at), running.finished_at.unwrap_or(clock.now()));
    let share = (skipped.scheduled_at.since(from) as f64 / to.since(from).max(1) as f64).clamp(0.0, 0.99);
    let (place, is_late) = (format!("{:.2}%", share * 100.0), share > 0.5);
    let took = if running.finished_at.is_some() { "took" } else { "has run for" };
    let label = format!("The {} run {took} {}", clock.hour(running.scheduled_at), span(to.since(from)));
    html! {
        figure {
            svg height="56" role="img" aria-label={ (label) ". This run was due before its end." } {
                rect.many width="100%" height="24" {}
                text x="8" y="16" { (label) }
                rect.skipped x=(place) y="32" width="5" height="16" {}
                text x=(place) dx=(if is_late { -8 } else { 12 }) y="45" text-anchor=[is_late.then_some("end")] { "Due at " (clock.when(skipped.scheduled_at)) }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_in_a_sentence_are_shown_in_the_readers_zone() {
        let clock = Clock::new("2026-01-31T12:00:00Z".parse().unwrap(), "Europe/Berlin");
        let shown = with_local_times("`a` started at 2026-01-31T08:00:00.004Z, 4 ms after 2026-01-31T08:00:00Z.", &clock);
        assert_eq!(shown.into_string(), "<code>a</code> started at 09:00:00, 4 ms after 09:00:00.");
    }
}
