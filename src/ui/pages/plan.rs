//! The page with the plan for the next 24 hours: whether the workers have enough slots, and suggestions.

use maud::{Markup, html};

use crate::engine::api::{Peak, Plan};
use crate::model::UnixMs;
use crate::ui::charts::{FILLED, number, skyline};
use crate::ui::time::Clock;
use crate::ui::widgets::{icon, plural, query_value};

const MINUTE_MS: i64 = 60_000;

pub fn plan(plan: &Plan, clock: &Clock) -> Markup {
    let fullest = plan.peaks.first();
    let is_short = fullest.is_some_and(|peak| peak.at_once > plan.slots);
    html! {
        main #main {
            header.title { h1 { "The next 24 hours" } }
            p.lead {
                (number(plan.due as i64)) (plural(plan.due, " run is due. ", " runs are due. "))
                @match fullest {
                    Some(peak) if is_short => { "At " b { (clock.when(peak.at)) } ", more commands are due than there are slots. Some will start late." }
                    _ if plan.shortages.is_empty() => { "There are enough slots for " (plural(plan.due, "it.", "all of them.")) }
                    _ => { "There are enough slots, but not every worker can run every job. Some will start late, or not at all." }
                }
            }
            @if plan.due > 0 { (chart(plan, clock)) }
            @if !plan.peaks.is_empty() {
                h2 { "Peaks" }
                ol.peaks {
                    @for peak in &plan.peaks { li { b { (clock.hour(peak.at)) } (said(peak, plan.slots)) span {} } }
                }
            }
            @if !plan.shortages.is_empty() {
                h2 { "Jobs with too few slots" }
                ol.peaks {
                    @for short in &plan.shortages {
                        @let labels = short.labels.iter().map(|(name, value)| format!("{name}={value}")).collect::<Vec<_>>().join(", ");
                        @let with = if labels.is_empty() { labels } else { format!(" with {labels}") };
                        li {
                            b { (clock.hour(short.at)) }
                            p {
                                @if short.slots == 0 { b { "No worker" (with) " can run " (short.job) "." } " " (short.at_once) (plural(short.at_once, " command needs one.", " commands need one.")) }
                                @else { b { (short.at_once) (plural(short.slots, " commands need a slot, but there is ", " commands need a slot, but there are ")) (short.slots) "." } " They need workers" (with) " that can run " (short.job) "." }
                            }
                            span { a.button href="/ui/cluster" { "Show the workers" } }
                        }
                    }
                }
            }
            @if plan.due > 0 { (hours(plan, clock)) }
        }
    }
}

fn chart(plan: &Plan, clock: &Clock) -> Markup {
    let at_once: Vec<f64> = plan.at_once.iter().map(|count| f64::from(*count)).collect();
    let starts: Vec<f64> = plan.starts.iter().map(|count| f64::from(*count)).collect();
    let most = at_once.iter().copied().fold(1.0, f64::max);
    let limit = 200.0 - f64::from(plan.slots) / most * 200.0 * FILLED;
    let minutes = plan.at_once.len();
    let place = |minute: usize| format!("{:.2}%", minute as f64 / minutes as f64 * 100.0);
    let peak = plan.peaks.first();
    html! {
        figure.plan {
            figcaption { "Commands that run at once, based on their usual duration" }
            svg height="224" role="img" aria-label={ "Commands at once, by minute. The most is " (most) ", with " (plan.slots) (plural(plan.slots, " slot.", " slots.")) } {
                svg viewBox={ "0 0 " (minutes) " 200" } width="100%" height="200" preserveAspectRatio="none" { path.many d=(skyline(&at_once, 200.0)) {} }
                @if limit > 12.0 {
                    line.limit x2="100%" y1=(limit) y2=(limit) {}
                    text x="0" y=(limit - 6.0) { (plan.slots) (plural(plan.slots, " slot", " slots")) }
                }
                @if let Some(peak) = peak {
                    @let minute = (peak.at.since(plan.from) / MINUTE_MS) as usize;
                    text x=(place(minute)) y="10" text-anchor=[(minute > minutes * 2 / 3).then_some("end")] { (peak.at_once) " at " (clock.hour(peak.at)) }
                }
                line.base x2="100%" y1="200.5" y2="200.5" {}
                g.axis {
                    @for minute in (60..minutes).filter(|minute| clock.is_third_hour(at(plan, *minute))) {
                        text x=(place(minute)) y="220" { (clock.hour(at(plan, minute))) }
                    }
                }
            }
            figcaption { "Runs that start, by minute" }
            svg height="56" role="img" aria-label="Runs that start, by minute" {
                svg viewBox={ "0 0 " (minutes) " 56" } width="100%" height="56" preserveAspectRatio="none" { path.many d=(skyline(&starts, 56.0)) {} }
                line.base x2="100%" y1="56.5" y2="56.5" {}
            }
        }
    }
}

fn at(plan: &Plan, minute: usize) -> UnixMs {
    plan.from + minute as i64 * MINUTE_MS
}

fn said(peak: &Peak, slots: u32) -> Markup {
    let shown = peak.names.len().min(3);
    html! {
        p {
            b {
                (peak.at_once) @if peak.at_once == 1 { " command" } @else { " commands" }
                @if peak.at_once > slots { " for " (slots) (plural(slots, " slot, so ", " slots, so ")) (peak.at_once - slots) " must wait." } @else { ", and enough slots." }
            }
            br;
            (peak.jobs) @if peak.jobs == 1 { " job starts: " } @else { " jobs start: " }
            @for (place, name) in peak.names[..shown].iter().enumerate() {
                @if place > 0 { ", " }
                a href={ "/ui/jobs?name=" (query_value(name)) } { bdi { (name) } }
            }
            @if peak.jobs as usize > shown { ", …" }
            @if let Some(spread) = &peak.spread {
                br;
                (spread.jobs) " of them are scheduled for this minute. With " code { (spread.schedule) } " each job gets its own minute of the hour, and about " (spread.at_once) " run at once."
            }
        }
    }
}

fn hours(plan: &Plan, clock: &Clock) -> Markup {
    // The first hour is the rest of the current one.
    let first = (0..plan.at_once.len()).find(|minute| clock.is_hour(at(plan, *minute))).unwrap_or(0);
    let bounds: Vec<usize> = std::iter::once(0).chain((first..plan.at_once.len()).step_by(60)).chain([plan.at_once.len()]).collect();
    html! {
        details.fold {
            summary { "Hour by hour " span { "The forecast as a table" } }
            div {
                table {
                    thead { tr { th { "Hour" } th.num { "Runs" } th.num { "Most at once" } th { "At" } th { span.hidden { "Note" } } } }
                    tbody {
                        @for part in bounds.windows(2).filter(|part| part[0] < part[1]) {
                            @let fullest = (part[0]..part[1]).fold(part[0], |most, minute| if plan.at_once[minute] > plan.at_once[most] { minute } else { most });
                            @let most = plan.at_once[fullest];
                            tr {
                                td { (clock.when(at(plan, part[0]))) }
                                td.num { (number(plan.starts[part[0]..part[1]].iter().map(|count| i64::from(*count)).sum())) }
                                td.num { (most) }
                                td { (clock.hour(at(plan, fullest))) }
                                td.say { @if most > plan.slots { span.state.skipped { (icon("skipped")) (most - plan.slots) " must wait" } } }
                            }
                        }
                    }
                }
            }
        }
    }
}
