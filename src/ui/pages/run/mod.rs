//! The page of a run: the end of a failing output first, then its flow, its events and its output.
//!
//! - `page`: its data. `actions`: its buttons. `story`: its events.

mod actions;
mod page;
mod story;

use maud::{Markup, html};

use crate::markdown::description;
use crate::output::{Sheet, last_lines, lines};
use crate::time::Clock;
use crate::widgets::{for_viewers, icon, lock_link, program, prose, result, word};
use chrono_flow_model::jobs::spec::{HttpRequest, RequestPart, url_without_secrets};
use chrono_flow_model::runs::ending::{note, size, span};
use chrono_flow_model::{Action, JobSpec, OccurrenceResult, Run, RunState, Trigger};

use super::runs::{attempts, place};
use super::{backfills, flow, occurrences};
use actions::actions;
use page::later;
use story::{started_by, story};

pub use page::{Excerpt, RunPage};

/// With more attempts, only the story links to them.
const ATTEMPT_TABS_MAX: usize = 4;
/// A longer command is folded.
const OPEN_BYTES_MAX: usize = 600;
/// An output of this size has no line that fills a wide screen.
const BRIEF_BYTES_MAX: u64 = 1_500;

pub fn run(page: &RunPage, clock: &Clock) -> Markup {
    let run = page.run;
    let job = if page.job.is_some() { "/ui/jobs/" } else { "/ui/runs?job=" };
    html! {
        main #main {
            nav.crumbs aria-label="Folder" {
                a href="/ui/jobs" { "Jobs" } " / "
                @if let Some(root) = page.occurrences.first().filter(|root| root.job_id != run.job_id && root.date.is_some() && !root.steps.is_empty()) {
                    a href={ "/ui/jobs/" (root.job_id) } { "Flow " bdi { (root.job_name) } } " / "
                }
                a href={ (job) (run.job_id) } { bdi { (run.job_name) } } " /"
            }
            header.title.of-run data-live="title" {
                h1 { bdi { (run.job_name) } " " span { "for " (day(page, clock)) } }
                (status(page))
                @if run.attempt > 1 || later(page).next().is_some() { span.muted { "attempt " (run.attempt) } }
                @if run.is_part() {
                    span.muted {
                        (place(run))
                        @if let Some(whole) = page.step().and_then(|(.., step)| step.run.as_ref()) { " of " a href={ "/ui/runs/" (whole.id) } { "a fan-out" } }
                    }
                }
                (actions(page, clock))
            }
            div data-live="held" { (held(page, clock)) }
            div data-live="occurrence" {
                @for it in &page.overdue {
                    div.notice.failed {
                        (icon("failed"))
                        p { b { a href={ "/ui/jobs/" (it.job_id) } { bdi { (it.job_name) } } " is overdue" } ": its work was not done by " (it.finish_by) " (" (it.time_zone) ")." }
                    }
                }
                @if let Some(text) = &page.still_waiting { div.notice.skipped { (icon("warning")) p { (prose(text)) } } }
                @if let Some(root) = page.occurrences.first() { (occurrences::notice(root, Some(run), clock)) }
            }
            div data-live="excerpt" { @if let Some(it) = &page.excerpt { (excerpt(it, run)) } }
            @if !run.secrets.is_empty() {
                p.given #secrets {
                    span.muted { "Secrets" }
                    @for secret in &run.secrets {
                        " " code { bdi { (secret.path) } } " "
                        span.muted { @if let Some(at) = secret.changed_at { "stored " (clock.when(at)) } @else { "file on the worker" } }
                    }
                }
            }
            @if !run.parameters.is_empty() {
                p.given { span.muted { "Parameters" } @for (name, value) in &run.parameters { " " code { (name) "=" bdi { (value) } } } }
            }
            @if let Some(from) = run.moved_from {
                div.notice { (icon("arrow")) p { b { "Moved from " (clock.when(from)) } @if let Some(cause) = page.move_cause { ": " bdi { (prose(cause)) } } "." } }
            }
            div data-live="flow" {
                @if let Err(why) = page.flow { div.notice.skipped { (icon("skipped")) p { "Can’t read the flow of this run now: " (why) } } }
                @if let Some((whole, own, _)) = page.step() { (flow::of_run(whole, run, own, clock.now())) }
            }
            div.told {
                section aria-labelledby="story" data-live="story" {
                    h2 #story { "What happened" " " span { (clock.zone_words()) } }
                    (story(page, clock))
                }
                div.about {
                    @if let Some(text) = page.job.and_then(|job| job.spec.description.as_ref()) { (description(text)) }
                    @if let Some(spec) = page.spec { (work(spec)) }
                    dl.facts data-live="facts" {
                        dt { "Due" } dd { (clock.with_day(run.scheduled_at)) }
                        dt { "Started by" } dd { (started_by(page)) }
                        @if let Some(key) = &run.key { dt { "Key" } dd { code.parameters { bdi { (key) } } } }
                        @if let Some(id) = run.backfill_id { dt { "Backfill" } dd { a href=(backfills::runs_link(id)) { "Its progress and its runs" } } }
                        @if let Some(worker) = &run.worker_id { dt { "Worker" } dd { bdi { (worker) } } }
                        @if let Some(it) = page.spec.and_then(|spec| spec.container.as_ref()) { dt { "Image" } dd { code { (it.image) } } }
                        @if let Some(digest) = &run.image_digest { dt { "Digest" } dd { code { (digest) } } }
                        @if let Some(cpu_ms) = run.cpu_ms {
                            dt { "Processor time" } dd { (span(i64::try_from(cpu_ms).unwrap_or(i64::MAX))) }
                            dt { "Peak memory" } dd { (run.memory_peak_bytes.map_or("Too small to measure".to_owned(), size)) }
                        }
                        @for lock in page.spec.iter().flat_map(|spec| &spec.locks) { dt { "Lock" } dd { (for_viewers(&**lock, &html! { a href=(lock_link(lock)) { bdi { (lock) } } })) } }
                        dt { "Version" } dd { (version(page)) }
                        dt { "Run" } dd { code { (run.id) } }
                    }
                }
                @if page.is_fan_out() { div.parts data-live="parts" { (parts(page)) } } @else { (output(page)) }
            }
        }
    }
}

/// The day that the command gets, such as `Thu 31 Dec 2026`. For a deleted job, the reader's day.
pub fn day(page: &RunPage, clock: &Clock) -> String {
    let date = page.occurrence().or(page.occurrences.first()).and_then(|it| it.date);
    date.unwrap_or_else(|| clock.date(page.run.scheduled_at)).civil().strftime("%a %-d %b %Y").to_string()
}

/// A root stands for its flow, so it is not green before that is done.
fn status(page: &RunPage) -> Markup {
    let run = page.run;
    let whole = page.occurrence().filter(|it| it.run_id == run.id && !it.steps.is_empty() && it.result != OccurrenceResult::Done);
    match whole.filter(|_| run.state == RunState::Succeeded) {
        Some(whole) => html! { (occurrences::result(whole.verdict())) span.muted { "its own command succeeded" } },
        None => result(run),
    }
}

fn excerpt(Excerpt { run, end }: &Excerpt, shown: &Run) -> Markup {
    html! {
        section.last-lines.failed[run.state.is_failure()].brief[run.output_bytes <= BRIEF_BYTES_MAX] aria-labelledby="excerpt" {
            header {
                h2 #excerpt {
                    @if run.id == shown.id { "End of the output" } @else { bdi { (run.job_name) } @if run.is_part() { ", " (place(run)) } }
                    " " span { (prose(&note(run))) }
                }
                a href={ @if run.id != shown.id { "/ui/runs/" (run.id) } "#output" } { "Whole output" }
            }
            @match end.as_ref().map(last_lines) {
                Some(Some(lines)) => { div tabindex="0" role="group" aria-label="Last lines" { (lines) } }
                Some(None) if run.output_missing.is_none() => { p.muted { "There is no output." } }
                _ => { p.muted { (run.output_missing.as_deref().unwrap_or("Can’t read the output now.")) } }
            }
        }
    }
}

fn parts(page: &RunPage) -> Markup {
    let parts = page.step().map_or(&[][..], |(.., step)| &step.parts);
    let is_each_worker = page.spec.and_then(|spec| spec.fan_out).is_some_and(|fan_out| fan_out.each_worker);
    html! {
        @if !parts.is_empty() { (flow::grid(parts, page.run, is_each_worker)) }
        @else if page.flow.is_ok() { p.flow.muted { "This fan-out has no parts" @if !page.run.state.is_final() { " yet" } "." } }
    }
}

fn version(page: &RunPage) -> Markup {
    let revision = page.run.job_revision;
    html! {
        @match page.job {
            None => { (revision) ", of a deleted job" }
            Some(job) => {
                (for_viewers(revision, &html! { a href={ "/ui/jobs/" (job.id) "/changes" } { (revision) } }))
                @if job.revision == revision { ", the current one" } @else { ", changed since" }
            }
        }
    }
}

/// The command, the program or the request of the version that ran.
fn work(spec: &JobSpec) -> Markup {
    let (kind, text) = match spec.action() {
        Some(Action::Http(http)) => ("Request", request(http)),
        Some(Action::Command(command)) => ("Command", command.to_owned()),
        Some(Action::Exec(_)) | None => program(spec),
    };
    html! { details.fold open[text.len() <= OPEN_BYTES_MAX] { summary { (kind) } pre { (text) } } }
}

/// Leaves out all values that may be credentials. Editors find them in the definition.
fn request(http: &HttpRequest) -> String {
    let secret = |part: RequestPart| http.secrets.get(&part).map(|name| format!("(the secret {name})"));
    let url = secret(RequestPart::Url).unwrap_or_else(|| url_without_secrets(&http.url));
    let header = |name: &String| format!("\n{name}: {}", secret(RequestPart::Header(name.clone())).as_deref().unwrap_or("***"));
    let headers: String = http.headers.keys().chain(http.secret_headers()).map(header).collect();
    let body = if http.has_body() { "\n\n(with a body)" } else { "" };
    format!("{} {url}{headers}{body}", format!("{:?}", http.method).to_uppercase())
}

/// Says that a run does not start now, which a user expects after “Run now”, or that a later attempt has the result.
fn held(page: &RunPage, clock: &Clock) -> Markup {
    let run = page.run;
    html! {
        @if let Some(earlier) = page.waits_for {
            div.notice.queued role="status" {
                (icon("queued"))
                p { b { "This run waits" } " until " a href={ "/ui/runs/" (earlier.id) } { "the run of " (clock.when(earlier.scheduled_at)) } " has ended, as the job’s " code { "overlap" } " says." }
            }
        } @else if let Some(wait) = &run.waits_for {
            div.notice.queued role="status" { (icon("queued")) p { b { "This run has not started" } ": it waits for " (prose(&wait.text)) "." } }
        } @else if let (RunState::Staged, Some(why)) = (run.state, &run.error) {
            div.notice.queued { (icon("queued")) p.parameters { b { "This run has not started" } ": " (prose(why.trim_end_matches('.'))) "." } }
        } @else if run.state == RunState::Skipped && run.trigger == Trigger::Manual {
            div.notice.skipped role="status" { (icon("skipped")) p { b { "This run was skipped" } ": " (prose(&note(run))) ". It will not start later." } }
        } @else if let Some(last) = later(page).last().filter(|_| page.occurrence().is_none_or(|own| !own.is_repaired)) {
            div class={ "notice " (last.state.name()) } role="status" {
                (icon(last.state.name()))
                p { "This is not the last attempt. " b { (attempts::result(last)) } "." }
            }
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
                div data-live="attempts" { (attempt_tabs(page)) }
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
                    Ok(_) if run.started_at.is_none() && run.state == RunState::Lost => {
                        p.more { "No output has arrived. The command may have run all the same." }
                    }
                    Ok(_) if run.started_at.is_none() && run.state.is_final() => { p.more { "The run did not start, so it has no output." } }
                    Ok(sheet) => { (lines(sheet)) }
                    Err(why) => { p.more { "Can’t read the output now: " (why) } }
                }
            }
        }
    }
}

fn attempt_tabs(page: &RunPage) -> Markup {
    let all: Vec<&Run> = attempts::earlier(page.run, page.of_instant).into_iter().chain([page.run]).chain(later(page)).collect();
    html! {
        @if (2..=ATTEMPT_TABS_MAX).contains(&all.len()) {
            nav.choice aria-label="Attempts" {
                @for run in all {
                    a class=(run.state.name()) href={ "/ui/runs/" (run.id) } aria-current=[(run.id == page.run.id).then_some("page")] {
                        (icon(run.state.name())) span { span.wide { "Attempt " } (run.attempt) } span.hidden { (word(run.state)) }
                    }
                }
            }
        }
    }
}
