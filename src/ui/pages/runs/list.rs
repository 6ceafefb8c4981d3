//! A table of runs.

use maud::{Markup, html};

use crate::pages::backfills::runs_link;
use crate::pages::occurrences;
use crate::time::Clock;
use crate::widgets::{self, mark, name, parameters, plural, prose, result, unfold};
use chrono_flow_model::occurrences::history::Family;
use chrono_flow_model::runs::ending::{note, released_at, span};
use chrono_flow_model::{JobId, Occurrence, Run, RunState, UnixMs};

use super::attempts;
use super::groups::{self, Group, Kind};

/// A table of runs. Has a column for the job if `has_jobs` is true.
pub fn table(runs: &[Run], clock: &Clock, has_jobs: bool) -> Markup {
    with_retries(runs, &[], &[], clock, has_jobs)
}

/// `retries` are later attempts that `runs` may lack.
pub fn with_retries(runs: &[Run], retries: &[Run], families: &[Family], clock: &Clock, has_jobs: bool) -> Markup {
    let known: Vec<&Run> = runs.iter().chain(retries).filter(|run| run.retry_of.is_some()).collect();
    let groups = groups::fold(runs, families);
    let rows = |group: &Group| {
        let is_inner = !matches!(group.kind, Kind::Single);
        html! { @for run in &group.runs { (row(run, attempts::later(run, known.iter().copied()).last(), clock, has_jobs, is_inner)) } }
    };
    html! {
        table.rows.run-list {
            thead {
                tr {
                    th { "Due, " (clock.zone_words()) }
                    th { "Result" }
                    @if has_jobs { th { "Job" } }
                    th.num { "Took" }
                    th.num.wide { "Late by" }
                    th.wide { "Worker" }
                    th.say { span.hidden { "Note" } }
                }
            }
            @for (index, group) in groups.iter().enumerate() {
                tbody data-key=(key(group, &groups[index + 1..])) {
                    @match group.kind {
                        Kind::Single => {}
                        Kind::Flow(root, family) => (flow_row(root, family, &group.runs, clock)),
                        Kind::Idle(job) => (idle_row(job, &group.runs, clock, has_jobs)),
                    }
                    (rows(group))
                }
            }
        }
    }
}

/// Stays the same while runs join and leave the group, so that a refresh leaves it open.
fn key(group: &Group, older: &[Group]) -> String {
    match group.kind {
        Kind::Single => group.runs[0].id.to_string(),
        Kind::Flow(root, _) => format!("{}-{}{}", root.job_id, root.due_at.0, root.key.as_deref().unwrap_or_default()),
        Kind::Idle(job) => {
            let before = older.iter().flat_map(|group| &group.runs).find(|run| run.job_id == job);
            format!("idle-{job}-{}", before.map_or(0, |run| run.scheduled_at.0))
        }
    }
}

/// `runs` are those on this page.
fn flow_row(root: &Occurrence, family: &Family, runs: &[&Run], clock: &Clock) -> Markup {
    let label = match family.run(root.run_id).and_then(|run| run.flow.as_ref()).map(|place| (place.steps, place.parts)) {
        Some((1, Some(parts))) => format!("{parts} {}", plural(parts, "part", "parts")),
        _ => format!("{} {}", family.occurrences.len(), plural(family.occurrences.len(), "step", "steps")),
    };
    let repair = if family.run(root.run_id).is_some_and(Run::is_backfill) { "backfill" } else { "after a repair" };
    let is_cut = root.finished_at.is_some() && family.runs.iter().any(|run| runs.iter().all(|shown| shown.id != run.id));
    html! {
        tr data-key="flow" {
            td { a.name href={ "/ui/runs/" (root.run_id) } { time { (clock.when(root.due_at)) } } }
            td { (occurrences::result(root.verdict())) @if root.is_repaired { span.muted { " · " (repair) } } }
            td.full { (name(root.job_id, &root.job_name)) (unfold(&label, &root.job_name)) }
            td.num { (took(root.started_at, root.finished_at, clock)) }
            td.wide colspan="2" {}
            td.say {
                @if root.cause.is_some() { (prose(&root.text)) " " }
                (widgets::key(root.key.as_deref())) (parameters(&root.parameters))
                @if is_cut { " " span.muted { "This page has only some of its runs." } }
            }
        }
    }
}

fn idle_row(job: JobId, runs: &[&Run], clock: &Clock, has_jobs: bool) -> Markup {
    let newest = runs.iter().find(|run| run.job_id == job).unwrap_or(&runs[0]);
    let times = unfold(&format!("{} times", runs.chunk_by(|one, next| one.scheduled_at == next.scheduled_at).count()), &newest.job_name);
    html! {
        tr data-key="idle" {
            td { a.name href={ "/ui/runs/" (newest.id) } { time { (clock.when(newest.scheduled_at)) } } }
            td { (mark("intended", "Idle")) @if !has_jobs { (times) } }
            @if has_jobs { td.full { (name(newest.job_id, &newest.job_name)) (times) } }
            td {}
            td.wide colspan="2" {}
            td.say.muted { "Nothing to do since " (clock.when(runs[runs.len() - 1].scheduled_at)) }
        }
    }
}

fn took(started: Option<UnixMs>, finished: Option<UnixMs>, clock: &Clock) -> Markup {
    html! { @if let Some(started) = started { (span(finished.unwrap_or(clock.now()).since(started))) @if finished.is_none() { " so far" } } }
}

/// `last` is the last attempt after this one.
fn row(run: &Run, last: Option<&Run>, clock: &Clock, has_jobs: bool, is_inner: bool) -> Markup {
    let said =
        [origin(run, clock), place(run), parameters(&run.parameters), prose(&note(run)), last.map(attempts::result).unwrap_or_default()];
    let said: Vec<Markup> = said.into_iter().filter(|part| !part.0.is_empty()).collect();
    html! {
        tr.recovered[last.is_some_and(|last| last.state == RunState::Succeeded)].inner[is_inner] {
            td { a.name href={ "/ui/runs/" (run.id) } { time { (clock.when(run.scheduled_at)) } } }
            td { (result(run)) @if run.attempt > 1 { " " span.muted { "· attempt " (run.attempt) } } }
            @if has_jobs { td.full { (name(run.job_id, &run.job_name)) } }
            td.num { (took(run.started_at, run.finished_at, clock)) }
            // Retries and backfills are late on purpose.
            td.num.wide { @if let (Some(started), None, false) = (run.started_at, run.retry_of, run.is_backfill()) { (span(started.since(turn(run)))) } }
            td.wide { @if let Some(worker) = &run.worker_id { bdi { (worker) } } }
            td.say { @for (index, part) in said.iter().enumerate() { @if index > 0 { " · " } (part) } }
        }
    }
}

fn origin(run: &Run, clock: &Clock) -> Markup {
    html! {
        (widgets::key(run.key.as_deref()))
        @if let Some(id) = run.backfill_id { a href=(runs_link(id)) { "backfill" } @if run.moved_from.is_some() { " · " } }
        @if let Some(from) = run.moved_from { "moved from " (clock.when(from)) }
    }
}

/// The instant from which a run is late. A step or a part first waits for its turn.
pub fn turn(run: &Run) -> UnixMs {
    released_at(run).map_or(run.scheduled_at, |at| at.max(run.scheduled_at))
}

/// Tells a fan-out from its parts. Empty for other runs.
pub fn place(run: &Run) -> Markup {
    html! {
        @match run.flow.as_ref().map(|place| (place.part, &place.worker, place.parts)) {
            Some((Some(_), Some(worker), _)) => { "part for " bdi { (worker) } }
            Some((Some(shard), ..)) => { "shard " (shard) }
            Some((.., Some(parts))) if run.error.is_none() => { (parts) (plural(parts, " part", " parts")) }
            _ => {}
        }
    }
}

/// A time in a sentence: `today, 14:32:07` or `Wed 16 Sep, 14:32`.
pub fn moment(at: UnixMs, clock: &Clock) -> Markup {
    html! { time { @if (clock.day(0)..clock.day(-1)).contains(&at) { "today, " } (clock.when(at)) } }
}
