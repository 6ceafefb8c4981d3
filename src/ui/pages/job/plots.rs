//! The duration and the lateness of the runs of a job: one dot for each run.

use std::collections::BTreeSet;

use maud::{Markup, html};

use crate::pages::runs::turn;
use crate::time::{Clock, rough};
use crate::widgets::number;
use chrono_flow_model::runs::ending::span;
use chrono_flow_model::time::{DAY_MS, HOUR_MS, MINUTE_MS, SECOND_MS};
use chrono_flow_model::{Run, RunState, UnixMs};

use super::history::History;

/// The size of the view box, its distance from the top, and its share of the width in per cent. The rest is for the scale.
const WIDTH: f64 = 400.0;
const HEIGHT: f64 = 96.0;
const TOP: f64 = 16.0;
const SHARE: f64 = 86.0;
/// Distances between the lines of an even scale.
const STEPS_MS: [i64; 25] = [
    1, 2, 5, 10, 20, 50, 100, 200, 500, 1_000, 2_000, 5_000, 10_000, 20_000, 60_000, 120_000, 300_000, 600_000, 1_200_000, 3_600_000,
    7_200_000, 14_400_000, 28_800_000, 43_200_000, DAY_MS,
];
/// The lines of a logarithmic scale.
const POWERS_MS: [i64; 10] = [1, 10, 100, 1_000, 10_000, 60_000, 600_000, 3_600_000, DAY_MS, 30 * DAY_MS];

struct Dot {
    at: UnixMs,
    ms: i64,
    has_failed: bool,
}

struct Scale {
    /// From the bottom to the top.
    lines: Vec<i64>,
    stretch: fn(i64) -> f64,
}

impl Scale {
    fn even(most: i64) -> Scale {
        let step = STEPS_MS.into_iter().find(|step| step * 3 >= most).unwrap_or((most / DAY_MS / 3 + 1) * DAY_MS);
        Scale { lines: (0..=((most + step - 1) / step).max(1)).map(|line| line * step).collect(), stretch: |ms| ms as f64 }
    }

    /// Most runs are late by milliseconds, and a few by minutes.
    fn logarithmic(most: i64) -> Scale {
        let last = POWERS_MS.iter().position(|line| *line >= most).unwrap_or(POWERS_MS.len() - 1).max(2);
        let inner = POWERS_MS[..last].iter().step_by(last.div_ceil(4)).take(last / last.div_ceil(4));
        Scale { lines: inner.chain([&POWERS_MS[last]]).copied().collect(), stretch: |ms| (ms.max(1) as f64).ln() }
    }

    fn y(&self, ms: i64) -> f64 {
        let (bottom, top) = ((self.stretch)(self.lines[0]), (self.stretch)(self.lines[self.lines.len() - 1]));
        HEIGHT * (1.0 - ((self.stretch)(ms) - bottom) / (top - bottom)).max(0.0)
    }
}

pub fn plots(history: &History, clock: &Clock) -> Markup {
    let runs = history.sample.as_ref().map_or(&history.runs, |sample| &sample.runs);
    let dots = |ms: fn(&Run) -> Option<i64>, marks_failures: bool| {
        let mut dots: Vec<Dot> = runs
            .iter()
            .filter_map(|run| Some(Dot { at: run.scheduled_at, ms: ms(run)?.max(0), has_failed: marks_failures && run.state.is_failure() }))
            .collect();
        dots.sort_unstable_by_key(|dot| dot.ms);
        dots
    };
    // The end of a lost run is not known, and a retry is always late.
    let took = dots(|run| Some(run.finished_at.filter(|_| run.state != RunState::Lost)?.since(run.started_at?)), true);
    let late = dots(|run| Some(run.started_at.filter(|_| run.attempt == 1)?.since(turn(run))), false);
    let Some(from) = took.iter().chain(&late).map(|dot| dot.at).min() else { return html! {} };
    let times = (from, history.period.bounds(clock).1.max(from + 1));
    html! {
        div.plots {
            (plot("Took", &took, Scale::even, times, clock))
            (plot("Started late by", &late, Scale::logarithmic, times, clock))
            @if let Some(sample) = &history.sample {
                p.muted {
                    "These two charts show a sample of " (number(sample.runs.len() as i64)) " runs: the last " (sample.each) " of every "
                    (rough(sample.part_ms)) ". Other runs may have been slower."
                }
            }
        }
    }
}

/// `dots` are sorted by their value.
fn plot(title: &str, dots: &[Dot], scale: fn(i64) -> Scale, (from, to): (UnixMs, UnixMs), clock: &Clock) -> Markup {
    let Some(most) = dots.last().map(|dot| dot.ms) else { return html! {} };
    let (scale, whole_ms) = (scale(most), to.since(from));
    let within = |percent: usize| span(dots[(dots.len() * percent).div_ceil(100) - 1].ms);
    let path = |has_failed: bool| -> String {
        let place = |dot: &Dot| ((dot.at.since(from) as f64 / whole_ms as f64).min(1.0) * WIDTH, scale.y(dot.ms));
        let places = dots.iter().filter(|dot| dot.has_failed == has_failed).map(place);
        let places: BTreeSet<(i64, i64)> = places.map(|(x, y)| (x.round() as i64, y.round() as i64)).collect();
        places.iter().map(|(x, y)| format!("M{x} {y}h0")).collect()
    };
    let label = |at: UnixMs| {
        if whole_ms > 3 * DAY_MS {
            clock.day_name(at)
        } else if whole_ms > DAY_MS {
            format!("{} {}", clock.day_name(at), clock.hour(at))
        } else {
            clock.hour(at)
        }
    };
    html! {
        figure.plot {
            figcaption {
                h2 { (title) } " "
                @if dots.len() == 1 { (span(most)) } @else {
                    "half within " (within(50)) @if dots.len() >= 100 { ", 99% within " (within(99)) } ", at most " (span(most))
                }
                @if dots.iter().any(|dot| dot.has_failed) { ". Failures are red." }
            }
            svg height="136" aria-hidden="true" {
                g.ticks {
                    @for ms in &scale.lines {
                        @let y = (TOP + scale.y(*ms)).round() + 0.5;
                        line x2="100%" y1=(y) y2=(y) {}
                        text x="100%" y=(y - 4.0) { (round(*ms)) }
                    }
                }
                svg viewBox={ "0 0 " (WIDTH) " " (HEIGHT) } y=(TOP) width={ (SHARE) "%" } height=(HEIGHT) preserveAspectRatio="none" {
                    path.dots.few[dots.len() < 100] d=(path(false)) {}
                    path.dots.few.failed d=(path(true)) {}
                }
                g.times {
                    @for third in 0..3 { text x=(format!("{:.1}%", SHARE * third as f64 / 3.0)) y="132" { (label(from + whole_ms * third / 3)) } }
                    text x={ (SHARE) "%" } y="132" { "now" }
                }
            }
        }
    }
}

/// A value of a scale, in the largest unit that divides it.
fn round(ms: i64) -> String {
    let units = [(DAY_MS, "d"), (HOUR_MS, "h"), (MINUTE_MS, "min"), (SECOND_MS, "s"), (1, "ms")];
    units.iter().find(|(size, _)| ms > 0 && ms % size == 0).map_or("0".to_owned(), |(size, unit)| format!("{} {unit}", ms / size))
}
