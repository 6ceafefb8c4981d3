//! The progress of backfills, with their buttons.

use maud::{Markup, html};

use crate::time::Clock;
use crate::widgets::{button, icon, mark, name, number, prose};
use chrono_flow_model::text::capital;
use chrono_flow_model::{Backfill, BackfillRequest, BackfillState, JobId, Only, RunId, UnixMs};

/// The values of `only` with their words, in the order of [`Only`].
pub const ONLY: [(&str, &str); 3] = [("missing", "Missing runs"), ("failed", "Failed runs"), ("all", "All runs")];

pub fn runs_link(id: RunId) -> String {
    format!("/ui/runs?backfill={id}")
}

/// The button that starts a backfill.
pub fn start(job: JobId, asked: &BackfillRequest, is_previewed: bool, label: &str) -> Markup {
    html! {
        form method="post" action="/ui/do" {
            input type="hidden" name="job" value=(job);
            input type="hidden" name="from" value=(asked.from);
            input type="hidden" name="until" value=(asked.until);
            input type="hidden" name="only" value=(ONLY[asked.only as usize].0);
            input type="hidden" name="parallel_max" value=(asked.parallel_max);
            @if is_previewed { input type="hidden" name="sure" value="yes"; }
            button.primary[is_previewed] name="do" value="backfill" { (icon("run")) (label) }
        }
    }
}

/// One missing run starts with one click. Anything more leads to the preview.
pub fn offer(job: JobId, from: UnixMs, until: UnixMs, only: Only) -> Markup {
    if only == Only::Missing && until <= from.plus_secs(1) {
        return start(job, &BackfillRequest { from, until, only, parallel_max: 1, dry_run: false }, false, "Backfill this run");
    }
    html! { a.button data-needs="operator" href=(preview_link(job, from, until, only)) { "Backfill…" } }
}

pub fn preview_link(job: JobId, from: UnixMs, until: UnixMs, only: Only) -> String {
    format!("/ui/jobs/{job}/backfill?from={from}&until={until}&only={}", ONLY[only as usize].0)
}

/// Shows nothing until there is one.
pub fn section(title: &str, backfills: &[Backfill], clock: &Clock) -> Markup {
    html! {
        div data-live="backfills" {
            @if !backfills.is_empty() { h2 { (title) } ul.backfills { @for backfill in backfills { (row(backfill, clock)) } } }
        }
    }
}

fn row(it: &Backfill, clock: &Clock) -> Markup {
    let (done, state) = (it.succeeded + it.failed, it.state.name());
    let share = |count: u64| format!("{:.2}%", count as f64 * 100.0 / it.total.max(done + it.open).max(1) as f64);
    let steer = |action: &str, word: &str| button(action, "backfill", it.id, "", &html! { (word) });
    html! {
        li data-key=(it.id) {
            div {
                (name(it.job_id, &it.job_name))
                p.muted { (ONLY[it.only as usize].1) " from " (clock.with_day(it.from)) " until " (clock.with_day(it.until)) ", by " bdi { (it.author) } }
            }
            div {
                p {
                    (mark(state, &capital(state))) " · "
                    a href=(runs_link(it.id)) { (number(it.succeeded as i64)) " of " (number(it.total as i64)) " done" }
                    @if it.failed > 0 { ", " (number(it.failed as i64)) " without success" }
                }
                svg width="100%" height="6" aria-hidden="true" {
                    rect width="100%" height="6" {}
                    @for (class, count) in [("running", done + it.open), ("failed", done), ("succeeded", it.succeeded)] { rect class=(class) width=(share(count)) height="6" {} }
                }
                @if let Some(cause) = &it.cause { p.muted { bdi { (prose(cause)) } } }
            }
            div.actions {
                @match it.state {
                    BackfillState::Running => { (steer("pause_backfill", "Pause")) (steer("cancel_backfill", "Cancel")) }
                    BackfillState::Paused => { (steer("resume_backfill", "Resume")) (steer("cancel_backfill", "Cancel")) }
                    BackfillState::Failed => { (offer(it.job_id, it.from, it.until, Only::Failed)) }
                    BackfillState::Cancelled | BackfillState::Succeeded => {}
                }
            }
        }
    }
}
