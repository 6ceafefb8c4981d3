//! The part of a job's page that all tabs have: what the job does, when and where it runs, and who is told.

use maud::{Markup, html};

use crate::markdown::description;
use crate::pages::calendars::when_closed;
use crate::pages::coming::Exception;
use crate::pages::flow::after;
use crate::pages::occurrences;
use crate::pages::overview::deadlines;
use crate::time::Clock;
use crate::widgets::{
    button, calendar_link, for_viewers, icon, listed, mark, number, plural, program, prose, query_value, state, warnings, with_local_times,
};
use chrono_flow_api::views::jobs::timers::TimerQueueView;
use chrono_flow_model::Warning;
use chrono_flow_model::containers::Image;
use chrono_flow_model::input::numbers::Unit;
use chrono_flow_model::jobs::folder::{folders_of, split};
use chrono_flow_model::runs::ending::span;
use chrono_flow_model::time::SECOND_MS;
use chrono_flow_model::{
    Action, Backfill, Container, Deadline, DeadlineState, Event, Job, JobSpec, Occurrence, OccurrenceResult, PausedBy, Pull, Rule, Run,
    RunState, UnixMs, form,
};

use super::actions::actions;
use super::grid::GridPage;
use super::history::{History, Period};
use super::ties::{Ties, is_root};

/// The head cuts a longer command. The definition has all of it.
const LINES_SHOWN: usize = 6;
const CHARS_SHOWN: usize = 600;

pub struct JobPage<'a> {
    pub job: &'a Job,
    pub in_words: Option<String>,
    pub next: Vec<UnixMs>,
    pub exceptions: Vec<Exception>,
    /// Those that are open, or have just ended.
    pub backfills: Vec<Backfill>,
    /// Descriptions of the next clock changes.
    pub clock_changes: Vec<String>,
    pub paused_by: Option<PausedBy>,
    /// The newest runs, newest first.
    pub runs: &'a [Run],
    /// The latest run that was not skipped.
    pub last: Option<Run>,
    /// The occurrence that stands for the job, and its newest ones.
    pub occurrence: Option<Occurrence>,
    pub occurrences: &'a [Occurrence],
    /// The newest due time, if it is not done.
    pub undone_due: Option<Occurrence>,
    /// The number of workers that take runs, and have the labels that the job needs.
    pub workers: usize,
    /// The notifications, with inherited ones. It has no targets if the reader may not know them.
    pub rule: Option<Rule>,
    pub history: History,
    /// The job has no runs, and those up to this time were deleted.
    pub deleted_up_to: Option<UnixMs>,
    pub ties: Ties,
    pub warnings: Vec<Warning>,
    /// Its own, and for a root those of its steps.
    pub deadlines: Vec<Deadline>,
    /// On the first tab of a root, in place of `runs`, `occurrences` and `history`.
    pub grid: Option<GridPage>,
    pub timers: Option<TimerQueueView>,
    /// The number of timers and deliveries that have ended with work left.
    pub undone_timers: u64,
}

impl JobPage<'_> {
    pub(super) fn is_root(&self) -> bool {
        is_root(&self.ties.flow, self.job)
    }

    /// A manual run meets no deadline, so its success must not stand for the job.
    fn overdue_despite_success(&self) -> Option<&Deadline> {
        self.occurrence.as_ref().filter(|it| it.result == OccurrenceResult::Done)?;
        self.deadlines.iter().find(|it| it.state == DeadlineState::Overdue)
    }

    fn timing(&self, clock: &Clock) -> Markup {
        let otherwise = if self.timers.is_some() { "By timers, by hooks, or by hand" } else { "Only when somebody starts it" };
        prose(schedule(&self.job.spec, self.in_words.as_deref(), clock).as_deref().unwrap_or(otherwise))
    }
}

#[derive(Clone, Copy, PartialEq)]
pub enum Tab {
    Runs,
    Definition,
    Changes,
    Timers,
}

/// When a job runs, in words. None if it only runs when somebody starts it.
pub fn schedule(spec: &JobSpec, in_words: Option<&str>, clock: &Clock) -> Option<String> {
    let once = || spec.at.map(|at| format!("Once, at {}, {}", clock.when(at), clock.zone_words()));
    let step = || (!spec.after.is_empty()).then(|| after(spec.after.iter().map(|edge| (&*edge.job, edge.on))));
    in_words.or(spec.schedule.as_deref()).map(str::to_owned).or_else(once).or_else(step)
}

pub fn head(page: &JobPage, clock: &Clock, tab: Tab) -> Markup {
    let (job, spec) = (page.job, &page.job.spec);
    html! {
        nav.crumbs aria-label="Folder" { (crumbs(&spec.name)) }
        header.title {
            h1 { bdi { (split(&spec.name).1) } }
            span data-live="state" {
                @match &page.last {
                    _ if !spec.is_enabled => { (mark("paused", "Paused")) }
                    Some(run) if run.state == RunState::Running => {
                        (mark("running", &format!("Running for {}", span(clock.now().since(run.started_at.unwrap_or(run.scheduled_at))))))
                    }
                    last => {
                        @if let Some(deadline) = page.overdue_despite_success() { (deadlines::state(deadline)) }
                        @else if let Some(it) = &page.occurrence { (occurrences::result(it.verdict())) " " (occurrences::day(it, clock)) }
                        @else if let Some(run) = last { (state(run.state)) }
                    }
                }
            }
            (actions(job, &page.ties, page.undone_due.as_ref()))
        }
        @if page.is_root() { (summary(page, clock)) }
        @if let Some(text) = &spec.description { (description(text)) }
        @if !page.is_root() { (command(job)) }
        @if let Some(pause) = &page.paused_by {
            div.notice.paused {
                (icon("paused"))
                p {
                    "The folder " b { (pause.folder) } " is paused"
                    @if let Some(until) = pause.until { " until " (clock.when(until)) ", " (clock.zone_words()) }
                    @if let Some(reason) = &pause.reason { ": " (reason) } "."
                }
            }
        }
        (warnings(&page.warnings))
        (page.ties.warning())
        div.undone data-live="undone" {
            @if let Some(it) = &page.undone_due {
                (occurrences::notice(it, None, clock))
            } @else if let Some(it) = page.occurrence.as_ref().filter(|it| it.result.is_undone()) {
                (occurrences::notice(it, None, clock))
                a.button data-needs="operator" href={ "/ui/runs/" (it.run_id) "/repair" } { "Repair…" }
            }
        }
        div data-live="backlog" { (timer_notices(page, clock)) }
        @if !page.is_root() { (facts(page, clock)) }
        (tabs(page, tab))
    }
}

fn timer_notices(page: &JobPage, clock: &Clock) -> Markup {
    let id = page.job.id;
    html! {
        @if page.undone_timers > 0 {
            div.undone {
                div.notice.failed {
                    (icon("failed"))
                    p {
                        (number(page.undone_timers as i64)) (plural(page.undone_timers, " timer or delivery is", " timers or deliveries are")) " not done. "
                        // The failed runs of a flow can belong to other jobs.
                        a href={ "/ui/runs?show=bad" @if !page.is_root() { "&job=" (id) } } { "Show the runs" }
                    }
                }
                a.button data-needs="operator" href={ "/ui/jobs/" (id) "/repair?all=true" } { "Repair all…" }
                (button("dismiss_timers", "job", id, "", &html! { "Dismiss…" }))
            }
        }
        @if let Some((queue, delay)) = page.timers.as_ref().and_then(|queue| Some((queue, queue.waits_for.as_ref()?))) {
            div.notice.skipped {
                (icon("queued"))
                p {
                    (with_local_times(&queue.in_words(), clock))
                    @if let Some(run) = delay.run_id { " " a href={ "/ui/runs/" (run) } { "Show the first run" } }
                }
            }
        }
    }
}

/// A root has its other facts below the grid.
fn summary(page: &JobPage, clock: &Clock) -> Markup {
    html! {
        p.muted data-live="summary" {
            (page.timing(clock))
            @if let Some(next) = page.next.first() { " · next " (clock.distance(*next)) }
            @for it in page.deadlines.iter().filter(|it| it.job_id == page.job.id) { " · finish by " (it.finish_by) " " (deadlines::state(it)) }
        }
    }
}

fn tabs(page: &JobPage, tab: Tab) -> Markup {
    let link = |name: &str, rest: &str, is_current: bool| {
        html! { a data-needs=[(rest == "/changes").then_some("viewer")] href={ "/ui/jobs/" (page.job.id) (rest) } aria-current=[is_current.then_some("page")] { (name) } }
    };
    html! {
        nav.tabs aria-label="This job" {
            @if page.is_root() {
                (link("Grid", "", page.grid.is_some()))
                (link("Runs", &format!("?days={}", Period::default().days()), tab == Tab::Runs && page.grid.is_none()))
            } @else { (link("Runs", "", tab == Tab::Runs)) }
            (link("Timers", "/timers", tab == Tab::Timers))
            (link("Definition", "/definition", tab == Tab::Definition))
            (link("Changes", "/changes", tab == Tab::Changes))
        }
    }
}

pub fn crumbs(name: &str) -> Markup {
    let folders: Vec<&str> = folders_of(name).collect();
    html! {
        a href="/ui/jobs" { "Jobs" } " /"
        @for folder in folders.iter().rev() { " " a href={ "/ui/jobs?folder=" (query_value(folder)) } { bdi { (split(folder).1) } } " /" }
    }
}

/// The beginning of the command, the program or the request.
pub fn command(job: &Job) -> Markup {
    let (kind, text) = match job.spec.action() {
        Some(Action::Command(command)) => ("Command", command.trim_end().to_owned()),
        Some(Action::Exec(_)) | None => program(&job.spec),
        Some(Action::Http(request)) => ("Request", format!("{} {}", value_name(request.method), request.public_url())),
    };
    let start: String = text.split_inclusive('\n').take(LINES_SHOWN).flat_map(str::chars).take(CHARS_SHOWN).collect();
    html! {
        div.command {
            span { (kind) }
            pre { @if start.starts_with('\n') { "\n" } (start.trim_end()) @if start.len() < text.len() { " …" } }
            @if start.len() < text.len() { a href={ "/ui/jobs/" (job.id) "/definition" } { "Show all" } }
            @else if let Some(shell) = &job.spec.shell { span { "in " code { (shell) } } }
        }
    }
}

pub fn facts(page: &JobPage, clock: &Clock) -> Markup {
    let spec = &page.job.spec;
    html! {
        dl.facts.of-job data-live="facts" {
            div {
                dt { "Schedule" }
                @if spec.after.is_empty() { dd { (page.timing(clock)) } }
                @else { dd { (page.ties.parents(spec)) } }
                @if let Some(text) = &spec.schedule { dd.muted.parameters { code { (text.trim()) } } }
                @if let Some(at) = spec.starts_at.filter(|at| *at > clock.now()) { dd.muted { "From " (clock.when(at)) ", " (clock.zone_words()) } }
                @if let Some(at) = spec.ends_at { dd.muted { "Until " (clock.when(at)) ", " (clock.zone_words()) } }
            }
            @if let Some(name) = &spec.calendar {
                div { dt { "Calendar" } dd { (for_viewers(name.to_string(), &html! { a href=(calendar_link(name)) { bdi { (name) } } })) } dd.muted { (when_closed(spec)) } }
            }
            @if let Some((first, more)) = page.next.split_first() {
                div {
                    dt { (plural(page.next.len(), "Next run, ", "Next runs, ")) (clock.zone_words()) }
                    dd { time { (clock.when(*first)) } " " (clock.distance(*first)) }
                    @if !more.is_empty() { dd.muted { @for (index, at) in more.iter().take(2).enumerate() { @if index > 0 { " · " } time { (clock.when(*at)) } } } }
                }
            }
            @if let Some(queue) = &page.timers {
                div {
                    dt { "Waiting" }
                    dd { a href={ "/ui/jobs/" (page.job.id) "/timers" } { (queue.size_in_words()) } }
                    @if let Some(at) = queue.next_at { dd.muted { "First due " (clock.distance(at)) } }
                }
            }
            @for it in &page.deadlines {
                div { dt { "Deadline" @if it.job_id != page.job.id { " of " bdi { (it.job_name) } } } (deadlines::of_job(it, clock)) }
            }
            @if let Some(it) = &spec.container { div { dt { "Image" } (container(it)) } }
            div { dt { "Runs on" } (place(spec, page.workers)) }
            (page.ties.facts(spec))
            div {
                dt { "Notifies" }
                @if page.rule.is_some() || page.ties.reporting_root.is_none() { (notified(page.rule.as_ref())) }
                (page.ties.reported_by_root())
            }
            div {
                dt { "Limits" }
                dd { @match spec.timeout_s { Some(s) => { "Stops after " (Unit::Seconds.show(s.into())) } None => { "No time limit" } } }
                dd.muted { @match spec.retry.max_attempts { 1 => { "No retries" } attempts => { "Up to " (attempts) " attempts" } } }
            }
            @if !spec.idle_exit_codes.is_empty() {
                div { dt { "Nothing to do" } dd { "Exit code " (listed(spec.idle_exit_codes.iter().map(ToString::to_string))) } }
            }
            div { dt { "If it is still running" } (choice("overlap", &value_name(spec.overlap))) }
            @if spec.schedule.is_some() || spec.at.is_some() { div { dt { "Missed runs that start late" } (choice("catch_up", &value_name(spec.catch_up))) } }
            @if !spec.labels.is_empty() {
                div {
                    dt { "Labels" }
                    dd { @for (name, value) in &spec.labels { @let label = format!("{name}={value}"); a href={ "/ui/jobs?label=" (query_value(&label)) } { code { (label) } } " " } }
                }
            }
            @if !page.clock_changes.is_empty() {
                div.clocks { dt { "When the clocks change" } @for change in &page.clock_changes { dd { (change) } } }
            }
        }
    }
}

fn container(container: &Container) -> Markup {
    html! {
        dd { code { (container.image) } }
        dd.muted {
            @match container.pull {
                _ if Image::parse(&container.image).is_ok_and(|image| image.is_local()) => { "Never pulled" }
                Pull::Missing => { "Pulled if it is missing" }
                Pull::Always => { "Pulled before each run" }
                Pull::Never => { "Never pulled" }
            }
            @if let Some(login) = &container.login { ", with the secret " code { (login.secret) } }
        }
        @for mount in &container.mounts { dd.muted { "Mounts " code { (mount) } } }
        @if let Some(network) = &container.network { dd.muted { "Network " code { (network) } } }
        @if let Some(template) = &container.template { dd.muted { "Pod template " code { (template) } } }
    }
}

fn place(spec: &JobSpec, workers: usize) -> Markup {
    html! {
        dd {
            @if spec.worker_selector.is_empty() { "Any worker" @if spec.name.contains('/') { " that serves its folder" } }
            @else { "Workers with" }
            @for (name, value) in &spec.worker_selector { " " code { (name) "=" (value) } }
            @if spec.container.is_some() { ", if the container is allowed there" }
            @if let Some(user) = &spec.user { ", as " code { (user) } }
            @if let Some(directory) = &spec.working_dir { ", in " code { (directory) } }
        }
        @if spec.same_worker { dd { "Its steps run on the same worker" } }
        @if workers == 0 { dd { (mark("skipped", "None is ready")) } } @else { dd.muted { (workers) (plural(workers, " is ready", " are ready")) } }
    }
}

fn notified(rule: Option<&Rule>) -> Markup {
    let Some(rule) = rule else { return html! { dd { "Nobody" } } };
    let event = |event: &Event| match event {
        Event::Failure if rule.after_failures > 1 => format!("{} failures in a row", rule.after_failures),
        Event::Failure | Event::Recovery => event.name().to_owned(),
        Event::Missed | Event::Late | Event::Overdue => format!("{} runs", event.name()),
        Event::LongRunning => "long runs".to_owned(),
    };
    html! {
        dd {
            @if rule.to.is_empty() { "Others" } @else { bdi { (rule.to.join(", ")) } }
            @match rule.folder.as_deref() {
                None => {}
                Some("") => { ", as for all jobs" }
                Some(folder) => { ", as set on the folder " bdi { (folder) } }
            }
        }
        dd.muted { "Of " (rule.on.iter().map(event).collect::<Vec<_>>().join(", ")) }
        @if let Some(ms) = rule.remind_after_ms { dd.muted { "Reminds every " (Unit::Seconds.show(ms / SECOND_MS)) } }
    }
}

/// The name of a value of an enum in the API.
fn value_name(value: impl serde::Serialize) -> String {
    serde_json::json!(value).as_str().unwrap_or_default().to_owned()
}

/// Describes the value of a field, with the text from its type.
fn choice(field: &str, value: &str) -> Markup {
    let choices = form::choices(&JobSpec::schema()["properties"][field]);
    let meaning = choices.into_iter().find(|(name, _)| *name == value).map_or(value, |(_, meaning)| meaning.trim_end_matches('.'));
    html! { dd { (prose(meaning)) } dd.muted { code { (field) ": " (value) } } }
}
