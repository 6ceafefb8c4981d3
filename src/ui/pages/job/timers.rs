//! The tab with the timers and deliveries of a job, and the form that sets a timer.

use maud::{Markup, html};

use crate::time::Clock;
use crate::widgets::{icon, input, mark, parameters, query_value};
use chrono_flow_api::views::jobs::timers::{TimerState, TimerView};
use chrono_flow_model::Trigger;

use super::head::{JobPage, Tab, head};
use super::start::field;

pub struct TimerList {
    pub timers: Vec<TimerView>,
    /// The key that the reader has searched for, or an empty text.
    pub key: String,
    /// The cursor of the next page.
    pub next: Option<String>,
    /// The name of the reader. A runner can delete only its own timers.
    pub reader: String,
}

pub fn timers(page: &JobPage, list: &TimerList, clock: &Clock) -> Markup {
    let id = page.job.id;
    let address = format!("/ui/jobs/{id}/timers");
    html! {
        main #main {
            (head(page, clock, Tab::Timers))
            form.filters action=(address) role="search" aria-label="Timers" {
                input name="key" value=(list.key) aria-label="The whole key" placeholder="The whole key" spellcheck="false" autocomplete="off";
                button { "Find" }
                @if !list.key.is_empty() { a href=(address) { "All timers" } a href={ "/ui/runs?job=" (id) "&key=" (query_value(&list.key)) } { "Runs with this key" } }
                p { a.button data-needs="runner" href="#set" { "Set a timer" } }
            }
            div data-live="timers" {
                @if list.timers.is_empty() {
                    div.empty {
                        h2 { @if list.key.is_empty() { "No timer waits" } @else { "No timer with this key waits" } }
                        p { "A timer runs this job once, at a later time. When it has ended, its run has its key." }
                    }
                } @else {
                    table.rows.nodes {
                        thead { tr { th { "Due, " (clock.zone_words()) } th { "State" } th { "Key" } th { "Set by" } th { "Parameters" } th { span.hidden { "Actions" } } } }
                        tbody { @for timer in &list.timers { (row(timer, &list.reader, clock)) } }
                    }
                    @if let Some(next) = &list.next { p.first { a href={ (address) "?cursor=" (next) } { "Later timers" } } }
                }
            }
            section #set.start data-needs="runner" {
                h2 { "Set a timer" }
                @if page.ties.is_flow_forbidden {
                    div.notice.skipped { (icon("skipped")) p { "A timer also starts the steps after this job, and you may not start them." } }
                } @else { (form(page, clock)) }
            }
        }
    }
}

fn row(timer: &TimerView, reader: &str, clock: &Clock) -> Markup {
    let started = timer.run_id.filter(|_| timer.state == TimerState::Started);
    let is_delivery = timer.trigger == Trigger::Hook;
    let unwanted = timer.run_id.filter(|_| is_delivery).map_or_else(|| timer.key.clone(), |run| run.to_string());
    html! {
        tr data-key=[timer.run_id] {
            td { time { (clock.with_seconds(timer.at)) } " " span.muted { (clock.distance(timer.at)) } }
            td {
                @if let Some(run) = started { a href={ "/ui/runs/" (run) } { (mark("running", "Started")) } }
                @else if timer.state == TimerState::Due { (mark("queued", "Due")) }
                @else { (mark("staged", "Waiting")) }
            }
            td.labels { bdi { (timer.key) } }
            td { @if is_delivery { span.muted { "A hook" } } @else { bdi { (timer.set_by) } } }
            td.say { (parameters(&timer.parameters)) }
            td.end {
                @if started.is_none() {
                    form.actions method="post" action="/ui/timers" data-needs=(if timer.set_by == reader { "runner" } else { "operator" }) {
                        input type="hidden" name="job" value=(timer.job_id);
                        input type="hidden" name="unwanted" value=(unwanted);
                        button aria-label={ "Delete " (timer.key) } { "Delete…" }
                    }
                }
            }
        }
    }
}

fn form(page: &JobPage, clock: &Clock) -> Markup {
    html! {
        form.fields method="post" action="/ui/timers" {
            input type="hidden" name="job" value=(page.job.id);
            input type="hidden" name="zone" value=(clock.zone_id());
            (input("key", "Key", "", "Your name for it, such as `order-4711`. It replaces a timer with the same key."))
            (input("at", &format!("Due, {}", clock.zone_words()), "", "Such as `in 3d`, `tomorrow 08:00` or `2027-12-24 08:00`."))
            @for (index, parameter) in page.job.spec.declared().iter().enumerate() { (field(index, parameter, None, None)) }
            p.actions { button.primary { "Set the timer" } }
        }
    }
}
