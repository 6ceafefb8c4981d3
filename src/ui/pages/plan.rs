//! The page with the plan for the next 24 hours: whether the workers have enough slots, and suggestions.

use std::ops::Range;

use maud::{Markup, html};

use crate::time::Clock;
use crate::widgets::{icon, number, plural, query_value};
use chrono_flow_api::views::jobs::plan::{Peak, Plan};
use chrono_flow_model::UnixMs;
use chrono_flow_model::time::MINUTE_MS;

/// A column for each minute would be narrower than a pixel.
const COLUMN_MINUTES: i64 = 15;

pub fn plan(plan: &Plan, clock: &Clock) -> Markup {
    let fullest = plan.peaks.first();
    let is_short = fullest.is_some_and(|peak| peak.at_once > plan.slots);
    html! {
        main #main {
            header.title { h1 { "The next 24 hours" } }
            p.lead {
                (number(plan.due as i64)) (plural(plan.due, " run is due. ", " runs are due. "))
                @match fullest {
                    Some(peak) if is_short => { "At " b { (clock.hour(peak.at)) } " " (clock.zone_words()) ", more commands are due than there are slots. Some will start late." }
                    _ if plan.shortages.is_empty() => { "There are enough slots for " (plural(plan.due, "it.", "all of them.")) }
                    _ => { "There are enough slots, but not every worker can run every job. Some will start late, or not at all." }
                }
            }
            @if plan.due > 0 { (chart(plan, clock)) }
            @if !plan.peaks.is_empty() {
                h2 { "Peaks " span { (clock.zone_words()) } }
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
    let minutes = plan.at_once.len();
    // The columns begin at full quarters, so the first and the last one may be narrower.
    let is_bound = |minute: &usize| *minute == 0 || *minute == minutes || at(plan, *minute).0 / MINUTE_MS % COLUMN_MINUTES == 0;
    let bounds: Vec<usize> = (0..=minutes).filter(is_bound).collect();
    let columns = |values: &[u32], of: fn(&[u32]) -> u32| -> Vec<Column> {
        bounds.windows(2).map(|part| (part[0]..part[1], of(&values[part[0]..part[1]]))).collect()
    };
    let at_once = columns(&plan.at_once, |values| values.iter().copied().max().unwrap_or(0));
    let starts = columns(&plan.starts, |values| values.iter().sum());
    let most = highest(&at_once);
    // Far more slots than commands would flatten the chart.
    let shows_slots = plan.slots > 0 && plan.slots <= most.saturating_mul(2);
    let scale = Scale::of(if shows_slots { most.max(plan.slots) } else { most }, 4, 176.0);
    let place = |minute: usize| format!("{:.2}%", minute as f64 / minutes as f64 * 100.0);
    let slots = format!("{} {}", number(plan.slots.into()), plural(plan.slots, "slot", "slots"));
    let axis = |y: f64| {
        let hours = (30..minutes.saturating_sub(30)).filter(|minute| clock.is_third_hour(at(plan, *minute)));
        html! { g.axis { @for minute in hours { text x=(place(minute)) y=(y) { (clock.hour(at(plan, minute))) } } } }
    };
    let short: Vec<Column> = at_once.iter().filter(|(_, count)| *count > plan.slots).cloned().collect();
    let peak = plan.peaks.first().map(|peak| ((peak.at.since(plan.from) / MINUTE_MS) as usize, peak));
    // The label of the slots keeps away from that of the peak.
    let is_late = peak.is_some_and(|(minute, _)| minute > minutes / 2);
    let below = Scale::of(highest(&starts), 2, 64.0);
    html! {
        figure.plan {
            figcaption { "The most commands at once in each quarter of an hour, if they take as long as usual. The workers have " (slots) ". Times are in " (clock.zone_words()) "." }
            svg height="216" role="img" aria-label={ "Commands at once. The most is " (most) ", with " (slots) "." } {
                (scale.draw(minutes, &[("many", &at_once, 0), ("skipped", &short, plan.slots)]))
                @if shows_slots {
                    line.limit x2="100%" y1=(scale.y(plan.slots)) y2=(scale.y(plan.slots)) {}
                    text x=(if is_late { "0" } else { "100%" }) y=(scale.y(plan.slots) - 5.0) text-anchor=[(!is_late).then_some("end")] { (slots) }
                }
                @if let Some((minute, peak)) = peak {
                    text x=(place(minute)) y=(scale.y(peak.at_once) - 5.0) text-anchor=[is_late.then_some("end")] { (number(peak.at_once.into())) " at " (clock.hour(peak.at)) }
                }
                (axis(212.0))
            }
            figcaption { "Runs that start in each quarter of an hour" }
            svg height="104" role="img" aria-label={ "Runs that start in a quarter of an hour. The most is " (highest(&starts)) "." } {
                (below.draw(minutes, &[("many", &starts, 0)]))
                (axis(100.0))
            }
        }
    }
}

/// Some minutes of the plan, and their value.
type Column = (Range<usize>, u32);

fn highest(columns: &[Column]) -> u32 {
    columns.iter().map(|(_, count)| *count).max().unwrap_or(0)
}

/// A vertical scale with lines at round numbers.
struct Scale {
    step: u32,
    top: u32,
    height: f64,
}

impl Scale {
    /// The room above the highest line, for its labels.
    const MARGIN: f64 = 16.0;

    fn of(most: u32, steps_max: u32, height: f64) -> Scale {
        let mut round = (0..9).flat_map(|power| [1, 2, 5].map(|digit| digit * 10_u32.pow(power)));
        let step = round.find(|step| most.div_ceil(*step) <= steps_max).unwrap_or(most);
        Scale { step, top: most.max(1).next_multiple_of(step), height }
    }

    fn y(&self, count: u32) -> f64 {
        (Scale::MARGIN + self.height * (1.0 - f64::from(count) / f64::from(self.top))).round()
    }

    /// Each layer has a class, its columns, and the number at which they begin.
    fn draw(&self, minutes: usize, layers: &[(&str, &[Column], u32)]) -> Markup {
        let path = |columns: &[Column], base: u32| -> String {
            let column = |(span, count): &Column| format!("M{} {}V{}H{}V{1}z", span.start, self.y(base), self.y(*count), span.end);
            columns.iter().filter(|(_, count)| *count > base).map(column).collect()
        };
        let bottom = self.y(0);
        html! {
            @for count in (0..=self.top).step_by(self.step as usize) {
                line.base x2="100%" y1=(self.y(count) + 0.5) y2=(self.y(count) + 0.5) {}
                text.scale x="-8" y=(self.y(count) + 4.0) { (number(count.into())) }
            }
            svg viewBox={ "0 0 " (minutes) " " (bottom) } width="100%" height=(bottom) preserveAspectRatio="none" shape-rendering="crispEdges" {
                @for (class, columns, base) in layers { path class=(class) d=(path(columns, *base)) {} }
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
                    thead { tr { th { "Hour (" (clock.zone_words()) ")" } th.num { "Runs" } th.num { "Most at once" } th { "At" } th { span.hidden { "Note" } } } }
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
