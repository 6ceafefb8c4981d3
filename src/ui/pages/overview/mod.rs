//! The overview: the work that is not done, running commands, the next runs, and then the scheduler.
//!
//! - `attention`: the jobs that need it. `deadlines`: those of today. `runner`: the page that runners get instead.

pub mod attention;
pub mod deadlines;
pub mod runner;

use std::collections::BTreeSet;

use maud::{Markup, html};

use crate::charts::{Day, density};
use crate::time::{Clock, rough};
use crate::widgets::{self, button, icon, mark, name, plural};
use chrono_flow_api::views::jobs::plan::{Coming, Plan};
use chrono_flow_api::views::runs::FailedFlows;
use chrono_flow_api::views::status::ClusterInfo;
use chrono_flow_model::runs::ending::span;
use chrono_flow_model::trouble::{SINGLES_MAX, grouped};
use chrono_flow_model::{Backfill, Deadline, DeadlineState, JobId, Occurrence, Run, TroubleCode, WorkerInfo, WorkerState};

use attention::Concern;

pub const EARLIER_SHOWN: usize = 5;

pub struct Overview<'a> {
    pub has_jobs: bool,
    /// The newest undone run of each job in trouble, newest first.
    pub trouble: &'a [Run],
    /// The history behind each of `trouble`, in the same order.
    pub concerns: &'a [Concern],
    /// More jobs than those in `trouble` may need attention.
    pub has_more_trouble: bool,
    /// Other work that is not done, newest first.
    pub earlier: &'a [Occurrence],
    pub deadlines: &'a [Deadline],
    pub running: &'a [Run],
    /// Those that have not ended.
    pub backfills: &'a [Backfill],
    /// The plan for the next 24 hours, if it is ready.
    pub plan: Option<&'a Plan>,
    /// The usual durations of the running commands in milliseconds, if they are known.
    pub usual_ms: &'a [(JobId, u64)],
    pub day: &'a Day,
    /// Runs in this time that are marked in the chart.
    pub marks: &'a [Run],
    /// Runs in this time that were due and have no record.
    pub unexplained: usize,
    pub failed_flows: Option<FailedFlows>,
    pub next: &'a [Coming],
    pub cluster: &'a ClusterInfo,
    pub workers: &'a [WorkerInfo],
}

impl Overview<'_> {
    fn has_own_trouble(&self) -> bool {
        !self.cluster.troubles.is_empty() || self.unexplained > 0
    }

    /// The missed deadlines of jobs that have no other entry, for example because they were idle all night.
    fn only_overdue(&self) -> impl Iterator<Item = &Deadline> {
        self.deadlines.iter().filter(|it| it.state == DeadlineState::Overdue && self.trouble.iter().all(|run| run.job_id != it.job_id))
    }

    fn jobs_with_work_left(&self) -> usize {
        let mut jobs = BTreeSet::from_iter(self.trouble.iter().map(|run| run.job_id));
        jobs.extend(self.earlier.iter().map(|work| work.job_id));
        jobs.extend(self.only_overdue().map(|it| it.job_id));
        jobs.len()
    }
}

pub fn overview(page: &Overview, clock: &Clock) -> Markup {
    render(page, true, clock)
}

/// `has_counts` is false if `page.day` is empty because the database is unavailable.
pub fn render(page: &Overview, has_counts: bool, clock: &Clock) -> Markup {
    html! {
        main #main {
            @if page.has_jobs { (headline(page, clock)) } @else { (first_job()) }
            div data-live="troubles" {
                // The hold has a banner on every page.
                @let troubles = grouped(page.cluster.troubles.clone(), SINGLES_MAX);
                @for trouble in troubles.iter().filter(|trouble| !trouble.is(TroubleCode::OnHold)) { (widgets::trouble(trouble, clock)) }
            }
            @if page.has_jobs {
                div.columns {
                    section aria-labelledby="attention" {
                        (trouble(page, clock))
                        (running(page, clock))
                        (super::backfills::section("Backfills", page.backfills, clock))
                    }
                    div { (deadlines::today(page.deadlines, clock)) (next_runs(page, clock)) }
                }
                (balance(page, has_counts, clock))
            }
            (health(page))
        }
    }
}

fn headline(page: &Overview, clock: &Clock) -> Markup {
    let jobs = page.jobs_with_work_left();
    html! {
        div data-live="headline" {
            h1.headline {
                @if jobs > 0 {
                    b { (jobs) @if page.has_more_trouble { " or more" } (plural(jobs, " job", " jobs")) } (plural(jobs, " has", " have")) " work that is not done"
                } @else if page.has_own_trouble() {
                    "The scheduler needs attention"
                } @else {
                    "No job is failing"
                }
            }
            p.muted { "All times are in " (clock.zone_words()) "." }
        }
    }
}

fn next_runs(page: &Overview, clock: &Clock) -> Markup {
    html! {
        section aria-labelledby="next" data-live="next" {
            h2 #next { "Next runs " span { "each job once" } }
            ol.next {
                @for one in page.next {
                    li { time { (clock.soon(one.at)) } (name(one.job_id, &one.job_name)) span { (clock.distance(one.at.max(clock.now()))) } }
                }
            }
            @if page.next.is_empty() { p.muted { "No runs are due." } }
            @if let Some(peak) = page.plan.and_then(|plan| plan.peaks.first().filter(|peak| peak.at_once > plan.slots)) {
                p.muted { "At " (clock.when(peak.at)) ", " (peak.at_once) (plural(peak.at_once, " command is due, but there is no slot. ", " commands are due at once, but there are fewer slots. ")) a href="/ui/plan" { "Show the plan" } }
            }
        }
    }
}

fn balance(page: &Overview, has_counts: bool, clock: &Clock) -> Markup {
    html! {
        div data-live="balance" {
            h2 { "Scheduled runs of the last 24 hours " span { "without repeats and backfills" } }
            @if has_counts {
                p.balance { (widgets::balance(page.day.total(), page.unexplained, "since=24h&")) }
            } @else {
                p.muted { "These runs can't be counted while the database is unavailable." }
            }
            (super::flow::failures(page.failed_flows, "24 hours", clock))
            @if has_counts { (density(page.day, page.marks, clock)) }
        }
    }
}

/// Shown if there are no jobs. Leads to the first one.
fn first_job() -> Markup {
    html! {
        div.empty {
            h1 { "Create your first job" }
            p { "A job has a command and a schedule. This page then shows its runs and their results." }
            p.actions { a.button.primary data-needs="editor" href="/ui/new" { (icon("plus")) "New job" } a.button data-needs="editor" href="/ui/import" { "Import a crontab" } }
            p { "Or in a terminal:" }
            pre { "chrono-flow job create date-printer \\\n  --schedule '*/10 * * * * *' --command date" }
        }
    }
}

fn health(page: &Overview) -> Markup {
    let taking = page.workers.iter().filter(|worker| worker.state == WorkerState::Ready).count();
    let (busy, slots) = page.workers.iter().fold((0, 0), |(busy, slots), worker| (busy + worker.running, slots + worker.slots));
    html! {
        div data-live="health" {
            p.health {
                @match page.cluster.leader {
                    Some(leader) => { (mark("ready", &format!("Controller {leader} is the leader"))) }
                    None => { (mark("failed", "No leader")) }
                }
                span { (taking) " of " (page.workers.len()) (plural(page.workers.len(), " worker", " workers")) (plural(taking, " takes runs", " take runs")) }
                span { (busy) " of " (slots) (plural(slots, " slot busy", " slots busy")) }
                a href="/ui/cluster" { "Cluster" }
            }
        }
    }
}

fn trouble(page: &Overview, clock: &Clock) -> Markup {
    let count = page.trouble.len() + page.only_overdue().count();
    html! {
        div data-live="attention" {
            h2 #attention { "Needs attention " span { (count) @if page.has_more_trouble { " or more" } } }
            @if count > 0 {
                table.rows.attention {
                    thead.hidden { tr { th { "Result" } th { "Job and what happened" } th { "Run" } } }
                    tbody {
                        @for deadline in page.only_overdue() { (attention::overdue_row(deadline)) }
                        @for (index, run) in page.trouble.iter().enumerate() {
                            (attention::row(run, page.concerns.get(index).unwrap_or(&Concern::default()), clock))
                        }
                    }
                }
                @if page.has_more_trouble { p { a href="/ui/jobs?last=bad" { "Show all jobs that need attention" } } }
            } @else if page.has_own_trouble() || page.failed_flows.is_some() || page.jobs_with_work_left() > 0 {
                p.muted { "No job is known to fail, but the other problems on this page need attention." }
            } @else {
                p.muted { "All is well. Days that were left undone more than a week ago are on the page of their job." }
            }
            @if !page.earlier.is_empty() {
                h2 { "Earlier work that is still not done" @if page.earlier.len() == EARLIER_SHOWN { " " span { "the newest " (EARLIER_SHOWN) } } }
                table.rows.attention {
                    thead.hidden { tr { th { "Result" } th { "Job and what happened" } th { "Run" } } }
                    tbody { @for work in page.earlier { (attention::earlier_row(work, clock)) } }
                }
            }
        }
    }
}

fn running(page: &Overview, clock: &Clock) -> Markup {
    html! {
        div data-live="running" {
            h2 { "Running now " span { (page.running.len()) } }
            @if page.running.is_empty() { p.muted { "No command is running." } }
            table.rows hidden[page.running.is_empty()] {
                thead.hidden { tr { th { "Job" } th { "Worker" } th { "Running for" } th { "Against the usual" } th { "Usually" } th { "Stop" } } }
                tbody {
                    @for run in page.running {
                        @let took_ms = clock.now().since(run.started_at.unwrap_or(run.scheduled_at));
                        @let usual_ms = page.usual_ms.iter().find(|(job, _)| *job == run.job_id).map(|(_, ms)| *ms as i64);
                        tr {
                            td.job { (name(run.job_id, &run.job_name)) }
                            td.wide.muted { @if let Some(worker) = &run.worker_id { (worker) } @else { (super::runs::place(run)) } }
                            td.num { a href={ "/ui/runs/" (run.id) } { (span(took_ms)) } }
                            td.grow { @if let Some(usual_ms) = usual_ms { (pace(took_ms, usual_ms)) } }
                            td.wide.muted { @if let Some(usual_ms) = usual_ms { "usually about " @if usual_ms < 1_000 { (span(usual_ms)) } @else { (rough(usual_ms)) } } }
                            td.end { (button("cancel", "run", run.id, "quiet", &html! { "Cancel" span.hidden { " " (run.job_name) } })) }
                        }
                    }
                }
            }
        }
    }
}

/// Compares the duration of a running command with its usual one, which is marked.
fn pace(took_ms: i64, usual_ms: i64) -> Markup {
    const NOTCH: i64 = 75;
    let now = (took_ms.max(0) * NOTCH / usual_ms.max(1)).min(120);
    html! {
        svg.pace width="120" height="8" aria-hidden="true" {
            path d="M0 4H120" {}
            path.now d={ "M0 4H" (now.min(NOTCH)) } {}
            @if now > NOTCH { path.over d={ "M75 4H" (now) } {} }
            path.notch d="M75 0v8" {}
        }
    }
}
