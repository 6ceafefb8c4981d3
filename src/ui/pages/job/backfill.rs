//! The form of a backfill. Only its preview has the button that starts it.

use maud::{Markup, html};

use crate::pages::backfills::{ONLY, section, start};
use crate::time::Clock;
use crate::widgets::{icon, input, number, plural, select, with_local_times};
use chrono_flow_model::jobs::folder::split;
use chrono_flow_model::{Backfill, BackfillPreview, BackfillRequest, Job, Only};

use super::head::{command, crumbs};

const INSTANTS_SHOWN: usize = 7;

pub struct BackfillPage<'a> {
    pub job: &'a Job,
    /// The texts of `from`, `until`, `only` and `parallel_max`.
    pub typed: &'a [String; 4],
    /// None before the first question.
    pub preview: Option<Result<&'a (BackfillRequest, BackfillPreview), &'a str>>,
    pub backfills: &'a [Backfill],
}

pub fn backfill(page: &BackfillPage, clock: &Clock) -> Markup {
    let (job, [from, until, only, parallel_max]) = (page.job, page.typed);
    html! {
        main #main.prose.parameters {
            nav.crumbs aria-label="Folder" { (crumbs(&job.spec.name)) " " a href={ "/ui/jobs/" (job.id) } { bdi { (split(&job.spec.name).1) } } " /" }
            h1 { "Backfill" }
            p.lead {
                "Runs the job for past times of its schedule, the oldest first. Scheduled runs go first. A command finds its day in "
                code { "CHRONO_FLOW_DATE" } ", while " code { "date" } " gives today."
            }
            (command(job))
            @if let Some(Err(why)) = page.preview { div.notice.failed role="alert" { (icon("failed")) p { (with_local_times(why, clock)) } } }
            div.halves.first data-needs="operator" {
                form.fields #backfill action={ "/ui/jobs/" (job.id) "/backfill" } {
                    (input("from", &format!("From ({})", clock.zone_words()), from, "Such as `2026-01-05`, `monday` or `7d`."))
                    (input("until", "Until", until, "It is not included. If empty: now."))
                    (select("only", "Run", only, &ONLY))
                    (input("parallel_max", "Runs at once", parallel_max, "If empty: 1. More only if runs of the job may overlap."))
                    p.field { button.primary[!matches!(page.preview, Some(Ok(_)))] { "Show what would run" } }
                }
                @if let Some(Ok((asked, found))) = page.preview { (preview(job, asked, found, clock)) }
            }
            (section("Backfills of this job", page.backfills, clock))
        }
    }
}

fn preview(job: &Job, asked: &BackfillRequest, found: &BackfillPreview, clock: &Clock) -> Markup {
    let runs = |count: u64| format!("{} {}", number(count as i64), plural(count, "run", "runs"));
    let more = found.total.saturating_sub(INSTANTS_SHOWN as u64);
    html! {
        section.preview #previewed {
            h2 { @if found.total == 0 { "Nothing to run" } @else { (runs(found.total)) " would start" } }
            p.lead {
                "From " (clock.with_day(found.from)) " until " (clock.with_day(found.until)) ", the current schedule and calendar have " (runs(found.due)) "."
                @if asked.only != Only::All && found.due > 0 { " " (ONLY[asked.only as usize].1) ": " (number(found.total as i64)) "." }
            }
            ol.next { @for at in found.instants.iter().take(INSTANTS_SHOWN) { li { time { (clock.with_seconds(*at)) } span { (clock.distance(*at)) } } } }
            @if let Some(last) = found.last.filter(|_| more > 0) { p.muted { "And " (number(more as i64)) " more, up to " (clock.with_day(last)) "." } }
            @for warning in &found.warnings { div.notice.skipped { (icon("skipped")) p { (with_local_times(warning, clock)) } } }
            @if found.total > 0 {
                div.first { (start(job.id, &BackfillRequest { from: found.from, until: found.until, ..*asked }, true, &format!("Start {}", runs(found.total)))) }
            }
        }
    }
}
