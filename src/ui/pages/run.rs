//! The page of a run: its events in order, and its output.

use maud::{Markup, html};

use crate::model::runs::ending::size;
use crate::model::{AuditRecord, JobSpec, Run, RunState, Trigger, UnixMs};
use crate::ui::output::{Sheet, lines};
use crate::ui::time::{Clock, span};
use crate::ui::widgets::{button, icon, note, state, word};

pub struct RunPage<'a> {
    pub run: &'a Run,
    /// The revision that ran, if it is known.
    pub spec: Option<&'a JobSpec>,
    /// The audit records about starting and cancelling it.
    pub audit: &'a [AuditRecord],
    /// The earlier run for which it waits.
    pub waits_for: Option<&'a Run>,
    /// A part of its output, or the reason why it can't be read.
    pub output: Result<&'a Sheet, &'a str>,
    /// The text of the search field.
    pub find: &'a str,
}

pub fn run(page: &RunPage, clock: &Clock) -> Markup {
    let run = page.run;
    html! {
        main #main {
            nav.crumbs aria-label="Folder" { a href="/ui/jobs" { "Jobs" } " / " a href={ "/ui/jobs/" (run.job_id) } { bdi { (run.job_name) } } " /" }
            header.title data-live="title" {
                h1 { (clock.when(run.scheduled_at)) }
                (state(run.state))
                div.actions {
                    @if !run.state.is_final() { (button("cancel", "run", run.id, "", &html! { "Cancel the run" })) }
                    (button("again", "run", run.id, "", &html! { (icon("run")) "Run the job again" }))
                }
            }
            div data-live="held" { (held(page, clock)) }
            div.told {
                section aria-labelledby="story" data-live="story" {
                    h2 #story { "What happened" }
                    (story(page, clock))
                    @if let Some(command) = page.spec.and_then(|spec| spec.command.as_deref()) {
                        details.fold { summary { "Command" } pre { (command) } }
                    }
                    dl.facts {
                        dt { "Started by" } dd { (started_by(page)) }
                        @if !run.parameters.is_empty() {
                            dt { "Parameters" }
                            dd.parameters { @for (name, value) in &run.parameters { p { code { (name) "=" bdi { (value) } } } } }
                        }
                        @if let Some(cpu_ms) = run.cpu_ms {
                            dt { "Processor time" } dd { (span(i64::try_from(cpu_ms).unwrap_or(i64::MAX))) }
                            dt { "Peak memory" } dd { (run.memory_peak_bytes.map_or("Too small to measure".to_owned(), size)) }
                        }
                        dt { "Version" } dd { a href={ "/ui/jobs/" (run.job_id) "/changes" } { (run.job_revision) } }
                        dt { "Run" } dd { code { (run.id) } }
                    }
                }
                (output(page))
            }
        }
    }
}

/// Says that a run does not start now. A user who has just pressed “Run now” expects that it does.
fn held(page: &RunPage, clock: &Clock) -> Markup {
    let run = page.run;
    html! {
        @if let Some(earlier) = page.waits_for {
            div.notice.queued role="status" {
                (icon("queued"))
                p { b { "This run waits" } " until " a href={ "/ui/runs/" (earlier.id) } { "the run of " (clock.when(earlier.scheduled_at)) } " has ended, as the job’s " code { "overlap" } " says." }
            }
        } @else if run.state == RunState::Skipped && run.trigger == Trigger::Manual {
            div.notice.skipped role="status" { (icon("skipped")) p { b { "This run was skipped" } ": " (note(run)) ". It will not start later." } }
        }
    }
}

/// `output.js` follows the run, and loads more lines when the user scrolls.
fn output(page: &RunPage) -> Markup {
    let run = page.run;
    let address = format!("/ui/runs/{}", run.id);
    let found = page.output.ok().and_then(Sheet::found);
    html! {
        section.output aria-labelledby="output" data-run=(run.id) data-open[!run.state.is_final()] {
            header {
                h2 #output { "Output" }
                form.search role="search" aria-label="Output" action=(address) {
                    (icon("search"))
                    input type="search" name="find" value=(page.find) placeholder="Find" aria-label="Find in the output" aria-keyshortcuts="/";
                    output { @if let Some((told, _)) = &found { (told) } }
                    input type="hidden" name="after" value=(found.map_or(0, |(_, line)| line));
                }
                label.switch hidden { input type="checkbox" role="switch"; "Follow" }
                a.end href={ (address) "?before=end" } { "To the end" }
                a href={ "/runs/" (run.id) "/output" } { "Plain text" }
            }
            @if let Some(missing) = &run.output_missing { p.more { (missing) } }
            div.sheets {
                @match page.output {
                    Ok(_) if run.started_at.is_none() && run.state.is_final() => { p.more { "The run did not start, so it has no output." } }
                    Ok(sheet) => { (lines(sheet)) }
                    Err(why) => { p.more { "Can’t read the output now: " (why) } }
                }
            }
        }
    }
}

/// The user who did this to the run.
fn who<'a>(page: &RunPage<'a>, action: &str) -> Option<&'a str> {
    page.audit.iter().find(|record| &*record.action == action).map(|record| &*record.actor)
}

fn started_by<'a>(page: &RunPage<'a>) -> &'a str {
    match page.run.trigger {
        Trigger::Schedule => "the schedule",
        Trigger::Manual => who(page, "run_job").unwrap_or("somebody"),
        Trigger::Retry => "a retry after a failed attempt",
        Trigger::CatchUp => "the schedule, late (catch-up of a missed run)",
    }
}

/// The steps before the start, in the order of time. The leader usually decides before a run is due, but later for a retry.
fn preparation(run: &Run) -> Vec<(UnixMs, Markup)> {
    let due = html! {
        b { "Due" }
        @if let Some(previous) = run.retry_of { p { "Attempt " (run.attempt) ", after " a href={ "/ui/runs/" (previous) } { "the previous attempt" } } }
    };
    let mut steps = vec![(run.scheduled_at, due)];
    steps.extend(run.decided_at.map(|at| (at, html! { b { "Decided" } })));
    steps.extend(run.staged_at.zip(run.worker_id.as_ref()).map(|(at, worker)| (at, html! { b { "Sent to " bdi { (worker) } } })));
    steps.sort_by_key(|(at, _)| *at);
    steps
}

fn story(page: &RunPage, clock: &Clock) -> Markup {
    let run = page.run;
    html! {
        ol.story {
            @for (at, step) in preparation(run) { li.staged { (icon("staged")) time { (clock.exactly(at)) } (step) } }
            @if let Some(started) = run.started_at {
                li.running {
                    (icon("running"))
                    time { (clock.exactly(started)) }
                    b { "Started, " (span(started.since(run.scheduled_at))) " late" }
                    @if let Some(worker) = &run.worker_id { p { "On " (worker) } }
                }
            }
            li class=(run.state.name()) {
                (icon(run.state.name()))
                time { @if let Some(finished) = run.finished_at { (clock.exactly(finished)) } }
                b {
                    (word(run.state))
                    @match (run.started_at, run.finished_at) {
                        (Some(started), Some(finished)) => { " after " (span(finished.since(started))) }
                        (Some(started), None) if run.state == RunState::Running => { " for " (span(clock.now().since(started))) }
                        _ => {}
                    }
                }
                @if let (RunState::Cancelled, Some(who)) = (run.state, who(page, "cancel_run")) { p { "By " bdi { (who) } } }
                @let note = note(run);
                @if !note.is_empty() { p { (note) } }
                @if run.state == RunState::Queued || run.state.is_final() && run.state != RunState::Succeeded { p { a href={ "/ui/why?job=" (run.job_id) "&at=" (run.scheduled_at) } { "Why?" } } }
            }
        }
    }
}
