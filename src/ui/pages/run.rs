//! The page of a run: its events in order, with the other attempts of its fire, and its output.

use maud::{Markup, html};

use crate::output::{Sheet, lines};
use crate::time::Clock;
use crate::widgets::{button, icon, lock_link, look, prose, result, word};
use chrono_flow_model::jobs::spec::{HttpRequest, RequestPart, url_without_secrets};
use chrono_flow_model::runs::ending::{note, size, span};
use chrono_flow_model::text::shell::quoted;
use chrono_flow_model::{AuditRecord, Flow, Job, JobSpec, Occurrence, OccurrenceResult, Only, Run, RunState, Step, Trigger, UnixMs};

use super::runs::{attempts, place, turn};
use super::{backfills, flow, occurrences};

/// With more attempts, only the story links to them.
const ATTEMPT_TABS_MAX: usize = 4;
/// A longer command is folded.
const OPEN_BYTES_MAX: usize = 600;

pub struct RunPage<'a> {
    pub run: &'a Run,
    /// The revision that ran, if it is known.
    pub spec: Option<&'a JobSpec>,
    /// The job as it is now. None if it was deleted.
    pub job: Option<&'a Job>,
    /// The runs of the job that were due at the same instant. The other attempts are among them.
    pub of_instant: &'a [Run],
    /// The audit records about starting and cancelling it.
    pub audit: &'a [AuditRecord],
    /// The earlier run for which it waits.
    pub waits_for: Option<&'a Run>,
    /// A part of its output, or the reason why it can't be read.
    pub output: Result<&'a Sheet, &'a str>,
    /// The reason why a calendar has moved it.
    pub move_cause: Option<&'a str>,
    /// Whether a backfill would make up for this skipped run.
    pub is_open_to_backfill: bool,
    /// The text of the search field.
    pub find: &'a str,
    /// The flow or fan-out that it belongs to, or the reason why that can't be read.
    pub flow: Result<Option<&'a Flow>, &'a str>,
    /// Those of the root and its steps that the reader may see, in the order of the steps.
    pub occurrences: &'a [Occurrence],
}

impl<'a> RunPage<'a> {
    fn occurrence(&self) -> Option<&'a Occurrence> {
        self.occurrences.iter().find(|it| it.job_id == self.run.job_id)
    }

    /// The flow, with the number and the step of the run.
    fn step(&self) -> Option<(&'a Flow, usize, &'a Step)> {
        let (flow, number) = (self.flow.ok()??, self.run.flow.as_ref()?.step as usize);
        Some((flow, number, flow.steps.get(number)?))
    }

    /// Whether the run has parts in place of an output, or is about to get them.
    fn is_fan_out(&self) -> bool {
        let may_spread = !self.run.is_part() && self.run.worker_id.is_none() && self.spec.is_some_and(|spec| spec.fan_out.is_some());
        self.run.has_parts() || may_spread
    }
}

pub fn run(page: &RunPage, clock: &Clock) -> Markup {
    let run = page.run;
    let job = if page.job.is_some() { "/ui/jobs/" } else { "/ui/runs?job=" };
    html! {
        main #main {
            nav.crumbs aria-label="Folder" { a href="/ui/jobs" { "Jobs" } " / " a href={ (job) (run.job_id) } { bdi { (run.job_name) } } " /" }
            header.title data-live="title" {
                h1 { @if (clock.day(0)..clock.day(-1)).contains(&run.scheduled_at) { "Today, " } (clock.when(run.scheduled_at)) }
                (result(run))
                @if run.attempt > 1 || later(page).next().is_some() { span.muted { "attempt " (run.attempt) } }
                @if run.is_part() {
                    span.muted {
                        (place(run))
                        @if let Some(whole) = page.step().and_then(|(.., step)| step.run.as_ref()) { " of " a href={ "/ui/runs/" (whole.id) } { "a fan-out" } }
                    }
                }
                (actions(page, clock))
            }
            @if !run.parameters.is_empty() {
                p.given { span.muted { "Parameters" } @for (name, value) in &run.parameters { " " code { (name) "=" bdi { (value) } } } }
            }
            @if let Some(from) = run.moved_from {
                div.notice { (icon("arrow")) p { b { "Moved from " (clock.when(from)) } @if let Some(cause) = page.move_cause { ": " bdi { (prose(cause)) } } "." } }
            }
            div data-live="held" { (held(page, clock)) }
            div data-live="occurrence" {
                @if let Some(root) = page.occurrences.first() { (occurrences::notice(root, Some(run), clock)) }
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
                    @if let Some(spec) = page.spec { (work(spec)) }
                    dl.facts data-live="facts" {
                        dt { "Started by" } dd { (started_by(page)) }
                        @if let Some(id) = run.backfill_id { dt { "Backfill" } dd { a href=(backfills::runs_link(id)) { "Its progress and its runs" } } }
                        @if let Some(worker) = &run.worker_id { dt { "Worker" } dd { bdi { (worker) } } }
                        @if let Some(cpu_ms) = run.cpu_ms {
                            dt { "Processor time" } dd { (span(i64::try_from(cpu_ms).unwrap_or(i64::MAX))) }
                            dt { "Peak memory" } dd { (run.memory_peak_bytes.map_or("Too small to measure".to_owned(), size)) }
                        }
                        @for lock in page.spec.iter().flat_map(|spec| &spec.locks) { dt { "Lock" } dd { a href=(lock_link(lock)) { bdi { (lock) } } } }
                        dt { "Version" } dd { (version(page)) }
                        dt { "Run" } dd { code { (run.id) } }
                    }
                }
                @if page.is_fan_out() { div.parts data-live="parts" { (parts(page)) } } @else { (output(page)) }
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

/// The attempts after this one.
fn later<'a>(page: &RunPage<'a>) -> impl Iterator<Item = &'a Run> + use<'a> {
    attempts::later(page.run, page.of_instant.iter())
}

fn actions(page: &RunPage, clock: &Clock) -> Markup {
    let run = page.run;
    html! {
        div.actions {
            @if !run.state.is_final() { (button("cancel", "run", run.id, "", &html! { @if run.has_parts() { "Cancel all parts" } @else { "Cancel the run" } })) }
            @if page.step().is_some_and(|(flow, ..)| flow.is_resumable && flow.steps.len() == 1) {
                (button("resume_flow", "run", run.id, "primary", &html! { "Resume the fan-out" }))
            }
            @if let Some(job) = page.job {
                (repairs(page, clock))
                @if page.is_open_to_backfill { (backfills::offer(job.id, run.skipped_from.unwrap_or(run.scheduled_at), run.scheduled_at.plus_secs(1), Only::Missing)) }
                @if run.trigger == Trigger::Manual && run.flow.is_none() { (again(run, job)) }
                @else if run.is_backfill() {
                    @if let Some(root) = page.step().map_or(Some(job.id), |(flow, ..)| flow.steps[0].job_id) {
                        (backfills::offer(root, run.scheduled_at, run.scheduled_at.plus_secs(1), Only::All))
                    }
                } @else {
                    details.menu.others.again data-needs="operator" {
                        summary.button { "Run again for now" }
                        div { p.muted { "A new run for the present time. It does not do the work for " (clock.with_day(run.scheduled_at)) "." } (again(run, job)) }
                    }
                }
            }
        }
    }
}

/// The links to the repairs that keep the due time. A resume does less work, so it is the main action where there is one.
fn repairs(page: &RunPage, clock: &Clock) -> Markup {
    let run = page.run;
    let has_ended = page.occurrences.iter().all(|it| it.result != OccurrenceResult::Open);
    let Some(own) = page.occurrence().filter(|_| has_ended && run.skipped_count.is_none()) else { return html! {} };
    let is_main = own.result.is_undone() && !page.step().is_some_and(|(flow, ..)| flow.is_resumable);
    html! {
        a.button.primary[is_main] data-needs="operator" href={ "/ui/runs/" (run.id) "/repeat" } { "Repeat for " (super::occurrences::due(own, clock)) "…" }
        @if own.verdict().has_work_left() && own.step.is_none() && !run.is_part() {
            a.button data-needs="operator" href={ "/ui/runs/" (run.id) "/mark-done" } { "Mark as done…" }
        }
    }
}

/// The buttons for a new manual run.
fn again(run: &Run, job: &Job) -> Markup {
    let step = run.flow.as_ref().filter(|place| place.steps > 1).map(|place| place.step);
    let label = match (job.spec.fan_out, step) {
        (None, None) => "Run the job again",
        (None, Some(_)) => "Run only this job again",
        (Some(_), None) => "Run all parts again",
        (Some(_), Some(_)) => "Run only this job again, all parts",
    };
    html! {
        @if step == Some(0) { (button("again_flow", "run", run.id, "", &html! { (icon("run")) "Run the flow again" })) }
        (button("again", "run", run.id, "", &html! { (icon("run")) (label) }))
        @if !job.spec.parameters.is_empty() {
            a.button data-needs="operator" href={ "/ui/jobs/" (job.id) "/run?from=" (run.id) } { "Run again with other parameters…" }
        }
    }
}

fn version(page: &RunPage) -> Markup {
    let revision = page.run.job_revision;
    html! {
        @match page.job {
            None => { (revision) ", of a deleted job" }
            Some(job) => {
                a href={ "/ui/jobs/" (job.id) "/changes" } { (revision) }
                @if job.revision == revision { ", the current one" } @else { ", changed since" }
            }
        }
    }
}

/// The command, the program or the request of the version that ran.
fn work(spec: &JobSpec) -> Markup {
    let (kind, text) = match (&spec.http, &spec.exec) {
        (Some(http), _) => ("Request", request(http)),
        (None, Some(words)) => ("Program", words.iter().map(|word| quoted(word)).collect::<Vec<_>>().join(" ")),
        (None, None) => ("Command", spec.command.as_deref().unwrap_or_default().to_owned()),
    };
    html! { details.fold open[text.len() <= OPEN_BYTES_MAX] { summary { (kind) } pre { (text) } } }
}

/// Leaves out all values that may be credentials. Editors find them in the definition.
fn request(http: &HttpRequest) -> String {
    let secret = |part: RequestPart| http.secrets.get(&part).map(|name| format!("(the secret {name})"));
    let url = secret(RequestPart::Url).unwrap_or_else(|| url_without_secrets(&http.url));
    let of_secrets = http.secrets.keys().filter_map(|part| if let RequestPart::Header(name) = part { Some(name) } else { None });
    let header = |name: &String| format!("\n{name}: {}", secret(RequestPart::Header(name.clone())).as_deref().unwrap_or("***"));
    let headers: String = http.headers.keys().chain(of_secrets).map(header).collect();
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
        Trigger::After => "the end of the steps before it",
        Trigger::FanOut => "its fan-out",
        Trigger::Repeat => "a repeat of its due time",
        Trigger::MarkDone => "a mark by hand",
        Trigger::Resume => "a resume of its flow",
        Trigger::Backfill => "a backfill",
    }
}

/// The steps before the start, in the order of time. The leader usually decides before a run is due, but later for a retry.
fn preparation(run: &Run) -> Vec<(UnixMs, Markup)> {
    let mut steps = Vec::new();
    steps.extend(run.decided_at.map(|at| (at, html! { "Decided" })));
    steps.extend(run.staged_at.zip(run.worker_id.as_ref()).map(|(at, worker)| (at, html! { "Sent to " bdi { (worker) } })));
    steps.extend((run.retry_of.is_none() && !run.is_backfill()).then(|| (run.scheduled_at, html! { "Due" })));
    steps.extend((turn(run) > run.scheduled_at && run.retry_of.is_none()).then(|| (turn(run), html! { "Its turn came" })));
    steps.sort_by_key(|(at, _)| *at);
    steps
}

/// This attempt in detail, and each other one as a single step.
fn story(page: &RunPage, clock: &Clock) -> Markup {
    let run = page.run;
    let step = |at: UnixMs, what: Markup| html! { li.staged.detail { (icon("staged")) time { (clock.exactly(at)) } b { (what) } } };
    let timeout_ms = page.spec.and_then(|spec| spec.timeout_s).map(|seconds| i64::from(seconds) * 1_000);
    html! {
        ol.story {
            @if run.retry_of.is_some() && !run.is_backfill() { (step(run.scheduled_at, html! { "Due" })) }
            @for other in attempts::earlier(run, page.of_instant) { (other_attempt(other, clock)) }
            @for (at, what) in preparation(run) { (step(at, what)) }
            @if let Some(started) = run.started_at.filter(|_| run.trigger != Trigger::MarkDone) {
                li.running {
                    (icon("running"))
                    time { (clock.exactly(started)) }
                    b { @if run.retry_of.is_some() { "Attempt " (run.attempt) " started" } @else if run.is_backfill() { "Started" } @else { "Started, " (span(started.since(turn(run)))) " late" } }
                }
            }
            (end(page, clock))
            @if let (RunState::Running, Some(started), Some(ms)) = (run.state, run.started_at, timeout_ms) {
                li.queued.later {
                    (icon("queued"))
                    time { (clock.when(started + ms)) }
                    b { "Time limit" }
                    p { "If it is still running then, it is stopped." }
                }
            }
            @for other in later(page) { (other_attempt(other, clock)) }
        }
    }
}

/// The end of this attempt, or its present state.
fn end(page: &RunPage, clock: &Clock) -> Markup {
    let (run, note) = (page.run, note(page.run));
    html! {
        li class=(look(run)) {
            (icon(look(run)))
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
            @if !note.is_empty() { p { (prose(&note)) } }
            @if run.state == RunState::Queued || run.state.is_final() && run.state != RunState::Succeeded { p { a href={ "/ui/why?job=" (run.job_id) "&at=" (run.scheduled_at) } { "Why?" } } }
        }
    }
}

fn other_attempt(run: &Run, clock: &Clock) -> Markup {
    let note = note(run);
    html! {
        li class=(run.state.name()) {
            (icon(run.state.name()))
            time { @if let Some(at) = run.finished_at.or(run.started_at) { (clock.exactly(at)) } }
            b { (attempts::result(run)) }
            @if let (Some(started), Some(finished)) = (run.started_at, run.finished_at) {
                p { "After " (span(finished.since(started))) @if let Some(worker) = &run.worker_id { ", on " bdi { (worker) } } }
            }
            @if !note.is_empty() { p { (prose(&note)) } }
        }
    }
}
