//! The first page of those who may only start jobs: these jobs, and their newest runs.

use maud::{Markup, html};

use crate::markdown::description;
use crate::pages::runs;
use crate::time::Clock;
use crate::widgets::{icon, name, plural};
use chrono_flow_model::occurrences::history::Family;
use chrono_flow_model::{Job, Run};

pub struct OwnJobs<'a> {
    pub jobs: &'a [Job],
    pub has_more: bool,
    pub newest: &'a [Run],
    pub families: &'a [Family],
    /// The database is down.
    pub is_from_ledger: bool,
}

pub fn own_jobs(page: &OwnJobs, clock: &Clock) -> Markup {
    let OwnJobs { jobs, has_more, newest, families, is_from_ledger } = *page;
    html! {
        main #main.own-jobs {
            h1 { (plural(jobs.len(), "Your job", "Your jobs")) }
            @if jobs.is_empty() { p.muted { "You may start no job. If you had one, it was moved or deleted. Ask the person who gave you access." } }
            @for job in jobs {
                article {
                    h2 { (name(job.id, &job.spec.name)) }
                    @if let Some(text) = &job.spec.description { (description(text)) }
                    a.button.primary href={ "/ui/jobs/" (job.id) "/run" } { (icon("run")) "Run…" span.hidden { " " (job.spec.name) } }
                }
            }
            @if has_more { p { a href="/ui/jobs" { "All your jobs" } } }
            section data-live="runs" aria-label="Newest runs" {
                @if is_from_ledger {
                    div.notice.skipped { (icon("skipped")) p { "The database is unreachable, so earlier runs are missing here. Don’t start them again." } }
                }
                @if !newest.is_empty() { h2 { "Newest runs" } (runs::with_retries(newest, &[], families, clock, jobs.len() > 1)) }
            }
        }
    }
}
