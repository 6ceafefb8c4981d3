//! Charts of runs over the last 24 hours, for all jobs and for single jobs in tables. One unit of width is five minutes.

use std::collections::BTreeSet;

use maud::{Markup, html};

use chrono_flow_model::fates::{start_of, step_of};
use chrono_flow_model::runs::ending::note;
use chrono_flow_model::{Fates, Run, RunState, UnixMs};

use super::time::Clock;
use super::widgets::{number, plural, prose, word};

/// The number of five-minute steps in 24 hours.
pub const DAY: i32 = 288;
/// Up to this number, the successful runs of a job are drawn separately. More become a band.
const TICKS_MAX: usize = 72;
/// How much of its height a skyline uses. The rest is for labels.
pub const FILLED: f64 = 0.82;
/// The height of the chart for all jobs.
const HEIGHT: f64 = 80.0;

/// Selects one of the counts.
type Read = fn(&Fates) -> i64;

/// The results that are counted.
pub const RESULTS: [(RunState, Read); 6] = [
    (RunState::Succeeded, |fates| fates.succeeded),
    (RunState::Failed, |fates| fates.failed),
    (RunState::TimedOut, |fates| fates.timed_out),
    (RunState::Lost, |fates| fates.lost),
    (RunState::Skipped, |fates| fates.skipped),
    (RunState::Cancelled, |fates| fates.cancelled),
];

/// The last 24 hours in five-minute steps.
pub struct Day {
    /// The first step.
    pub from: i32,
    /// Leaves out steps without runs.
    pub steps: Vec<(i32, Fates)>,
}

impl Day {
    pub fn total(&self) -> Fates {
        self.steps.iter().fold(Fates::default(), |mut total, (_, fates)| {
            total += *fates;
            total
        })
    }
}

/// A stepped line in a view box of this height. Each value has a width of one unit.
pub fn skyline(values: &[f64], height: f64) -> String {
    let most = values.iter().copied().fold(1.0, f64::max);
    let (mut path, mut last) = (format!("M0 {height}"), f64::NAN);
    for (place, value) in values.iter().enumerate() {
        let y = ((height - value / most * height * FILLED) * 10.0).round() / 10.0;
        if y != last {
            path += &if place == 0 { format!("V{y}") } else { format!("H{place}V{y}") };
            last = y;
        }
    }
    path + &format!("H{}V{height}z", values.len())
}

/// The chart for all jobs: how many runs were due, and the problems.
pub fn density(day: &Day, marks: &[Run], clock: &Clock) -> Markup {
    let mut due = vec![0.0; DAY as usize];
    for (step, fates) in &day.steps {
        if let Some(place) = usize::try_from(step - day.from).ok().filter(|place| *place < due.len()) {
            due[place] = fates.due.max(fates.recorded()) as f64;
        }
    }
    let fullest = (0..due.len()).fold(0, |most, place| if due[place] > due[most] { place } else { most });
    let percent = |step: f64| format!("{:.2}%", step / f64::from(DAY) * 100.0);
    html! {
        figure.density {
            svg height="128" role="group" aria-label="Runs of the last 24 hours in intervals of five minutes, with failed and skipped runs" {
                svg viewBox={ "0 0 " (DAY) " 80" } width="100%" height="80" preserveAspectRatio="none" { path.many d=(skyline(&due, HEIGHT)) {} }
                @if due[fullest] > 1.0 {
                    text x=(percent(fullest as f64)) y="10" text-anchor=[(fullest > 200).then_some("end")] {
                        (number(due[fullest] as i64)) (plural(due[fullest] as i64, " run at ", " runs at ")) (clock.hour(start_of(day.from + fullest as i32)))
                    }
                }
                line.base x2="100%" y1="80.5" y2="80.5" {}
                g.axis {
                    @for step in (0..DAY - 12).filter(|step| clock.is_third_hour(start_of(day.from + step))) {
                        text x=(percent(f64::from(step))) y="126" { (clock.hour(start_of(day.from + step))) }
                    }
                    text.now x="100%" y="126" { "now" }
                }
                @for run in marks { (mark_of(run, day.from, clock)) }
            }
            figcaption.results {
                span { i {} "Runs per five minutes" }
                span { i.failed {} "Failed or timed out" }
                span { i.skipped {} "Skipped" }
                span { i.lost {} "Lost or unreachable" }
            }
        }
    }
}

/// A marked run: a link with a tooltip.
fn mark_of(run: &Run, first: i32, clock: &Clock) -> Markup {
    let place = |at: UnixMs| (at.since(start_of(first)) as f64 / (f64::from(DAY) * 3_000.0)).clamp(0.0, 99.7);
    let (from, to) = (place(run.skipped_from.unwrap_or(run.scheduled_at)), place(run.scheduled_at));
    let x = format!("{from:.2}%");
    let width = if to - from > 0.4 { format!("{:.2}%", to - from) } else { "4".to_owned() };
    html! {
        a class=(run.state.name()) href={ "/ui/runs/" (run.id) } {
            @match run.state {
                RunState::Skipped => { rect x=(x) y="97.5" width=(width) height="11" {} }
                RunState::Cancelled => { rect x=(x) y="102.5" width="4" height="6" {} }
                RunState::Lost | RunState::Unreachable => { line x1=(x) x2=(x) y1="96" y2="109" {} }
                _ => { rect x=(x) y="96" width="3" height="13" {} }
            }
            foreignObject x=(x) y="114" width="1" height="1" {
                p.end[from > 60.0] { (clock.when(run.scheduled_at)) " " b { (word(run.state)) } ": " bdi { (run.job_name) } ", " (prose(&note(run))) }
            }
        }
    }
}

/// The labelled hours above the strips of a table, each with its step.
pub struct Hours(Vec<(i32, String)>);

impl Hours {
    /// Every sixth hour, unless its label would touch an end of the strip.
    pub fn of_last_day(clock: &Clock) -> Hours {
        let (first, _) = last_day(clock.now());
        let hours = (12..DAY - 48).map(|step| (step, start_of(first + step))).filter(|(_, at)| clock.is_third_hour(*at));
        Hours(
            hours
                .map(|(step, at)| (step, clock.hour(at)))
                .filter(|(_, hour)| ["00:00", "06:00", "12:00", "18:00"].contains(&&**hour))
                .collect(),
        )
    }

    pub fn axis(&self) -> Markup {
        html! {
            svg.hours height="20" aria-hidden="true" {
                @for (step, hour) in &self.0 { text x=(format!("{:.1}%", f64::from(*step) / f64::from(DAY) * 100.0)) y="14" { (hour) } }
                text x="100%" y="14" { "now" }
            }
        }
    }
}

/// 24 hours of one job, with one path for each kind of result. `now` is the current state. The skips of the steps `intended` are grey.
pub fn strip(day: &Day, intended: &BTreeSet<i32>, now: Option<RunState>, hours: &Hours) -> Markup {
    let total = day.total();
    let said = RESULTS.iter().filter(|(_, count)| count(&total) > 0);
    let said: Vec<String> = said.map(|(state, count)| format!("{} {}", number(count(&total)), word(*state).to_lowercase())).collect();
    let places = |count: Read| -> Vec<i32> {
        day.steps.iter().filter(|(step, fates)| *step >= day.from && count(fates) > 0).map(|(step, _)| step - day.from).collect()
    };
    html! {
        svg.strip viewBox="0 0 288 20" preserveAspectRatio="none" role="img" {
            title { @if said.is_empty() { "No scheduled run" } @else { (said.join(", ")) } }
            path.grid d={ @for (step, _) in &hours.0 { "M" (step) " 0v20" } } {}
            @for (state, count) in RESULTS {
                @let places = places(count);
                @match (state, places.first(), places.last()) {
                    (_, None, _) | (_, _, None) => {}
                    (RunState::Succeeded, Some(first), Some(last)) if places.len() > TICKS_MAX => {
                        path.succeeded.band d={ "M" (first) " 14H" (last) } {}
                    }
                    (RunState::Succeeded, ..) => { path.succeeded d=(ticks(&places, 7)) {} }
                    (RunState::Skipped, ..) => {
                        @let (calm, others): (Vec<i32>, Vec<i32>) = places.iter().partition(|place| intended.contains(&(day.from + **place)));
                        @if !calm.is_empty() { path.intended.hollow d=(boxes(&calm, 7)) {} }
                        @if !others.is_empty() { path.skipped.hollow d=(boxes(&others, 12)) {} }
                    }
                    (RunState::Cancelled, ..) => { path.cancelled.hollow d=(boxes(&places, 7)) {} }
                    (state, ..) => { path class=(state.name()) d=(ticks(&places, 13)) {} }
                }
            }
            @if let Some(state) = now.filter(|state| !state.is_final()) { path class={ (state.name()) " dot" } d="M281 14a3 3 0 1 0 6 0a3 3 0 1 0-6 0" {} }
        }
    }
}

fn ticks(places: &[i32], height: i32) -> String {
    places.iter().map(|place| format!("M{place} 17v-{height}")).collect()
}

/// Consecutive steps share a box.
fn boxes(places: &[i32], height: i32) -> String {
    let spans = places.chunk_by(|one, next| next - one == 1);
    spans.map(|span| format!("M{} 16.5v-{height}h{}v{height}z", span[0], span.len().max(3))).collect()
}

/// The steps of the last 24 hours.
pub fn last_day(now: UnixMs) -> (i32, i32) {
    let end = step_of(now) + 1;
    (end - DAY, end)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_are_read_in_thousands() {
        for (count, text) in [(0, "0"), (999, "999"), (1_000, "1,000"), (12_480, "12,480"), (-1_234_567, "−1,234,567")] {
            assert_eq!(number(count), text);
        }
    }

    #[test]
    fn a_skyline_path_is_closed_and_merges_equal_values() {
        assert_eq!(skyline(&[0.0, 2.0, 2.0, 1.0], 10.0), "M0 10V10H1V1.8H3V5.9H4V10z");
        assert_eq!(skyline(&[], 10.0), "M0 10H0V10z");
    }

    #[test]
    fn a_strip_has_a_mark_for_each_kind_of_end() {
        let fates = |state| {
            let mut fates = Fates::default();
            fates.count(state, false, 2);
            fates
        };
        let steps = vec![
            (10, fates(RunState::Succeeded)),
            (11, fates(RunState::Skipped)),
            (12, fates(RunState::Skipped)),
            (15, fates(RunState::Lost)),
        ];
        let text = strip(&Day { from: 10, steps }, &BTreeSet::new(), Some(RunState::Running), &Hours(Vec::new())).into_string();
        assert!(text.contains("<title>2 succeeded, 2 lost, 4 skipped</title>"), "{text}");
        assert!(
            text.contains("M0 17v-7") && text.contains("M1 16.5v-12h3v12z") && text.contains("M5 17v-13") && text.contains("running dot")
        );
        let many = (0..DAY).map(|step| (step, fates(RunState::Succeeded))).collect();
        assert!(strip(&Day { from: 0, steps: many }, &BTreeSet::new(), None, &Hours(Vec::new())).into_string().contains("M0 14H287"));
    }
}
