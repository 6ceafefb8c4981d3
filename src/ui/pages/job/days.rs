//! The chart of a job's runs: one row for each day, or one row for the whole period.

use std::collections::{BTreeMap, BTreeSet};

use jiff::Timestamp;
use jiff::tz::TimeZone;
use maud::{Markup, html};

use crate::charts::RESULTS;
use crate::time::Clock;
use crate::widgets::{is_intended, look, number, word};
use chrono_flow_model::fates::{start_of, step_of};
use chrono_flow_model::runs::ending::note;
use chrono_flow_model::{Fates, Run, RunState, UnixMs};

use super::history::{History, Period, sum};

/// The width of a row. In the row of a day, one unit is a minute.
const WIDTH: i64 = 1_440;
/// With up to this many runs a day, one row has room for all days.
const FEW_A_DAY: usize = 4;
/// This many runs are links with a tooltip. Older ones are only drawn.
const MARKS_MAX: usize = 150;

struct Row {
    name: String,
    from: UnixMs,
    to: UnixMs,
    /// A calendar day follows the clock of its zone, so that its hours line up with the other days when the clocks change.
    zone: Option<TimeZone>,
}

impl Row {
    fn x(&self, at: UnixMs) -> i64 {
        let at = at.clamp(self.from, self.to - 1);
        match &self.zone {
            None => at.since(self.from) * WIDTH / self.to.since(self.from),
            Some(zone) => {
                let time = zone.to_datetime(Timestamp::from_millisecond(at.0).unwrap_or_default());
                i64::from(time.hour()) * 60 + i64::from(time.minute())
            }
        }
    }
}

/// None if there are no runs. The chart begins with the first day that has one.
pub fn chart(history: &History, clock: &Clock) -> Option<Markup> {
    let steps = history.steps();
    let mut marks: Vec<&Run> = history.marked(&steps).collect();
    marks.sort_by_key(|run| is_intended(run));
    marks.truncate(MARKS_MAX);
    let counted = steps.iter().find(|(_, fates)| fates.recorded() > 0).map(|(step, _)| start_of(*step));
    let first = counted.into_iter().chain(marks.iter().map(|run| run.scheduled_at)).min()?;
    let (from, to) = history.period.bounds(clock);
    let day = |ago| {
        let (from, zone) = (clock.day(ago), Some(clock.present().time_zone().clone()));
        Row { name: clock.day_name(from), from, to: clock.day(ago - 1), zone }
    };
    let days: Vec<Row> = (0..history.period.days()).rev().map(day).filter(|row| row.to > first).collect();
    let (rows, labels): (Vec<Row>, Vec<(i64, String)>) = if history.period == Period::Day {
        let row = Row { name: history.period.name(), from, to, zone: None };
        let hours = (step_of(from)..step_of(to) - 6).map(start_of).filter(|at| clock.is_third_hour(*at));
        let labels = hours.map(|at| (row.x(at), clock.hour(at))).collect();
        (vec![row], labels)
    } else if days.len() > 2 && steps.len() <= FEW_A_DAY * days.len() {
        let row = Row { name: format!("{} days", days.len()), from: days[0].from, to: clock.day(-1), zone: None };
        let labelled = days.iter().rev().step_by(days.len().div_ceil(8)).rev();
        let labels = labelled.map(|day| (row.x(day.from + day.to.since(day.from) / 2), day.name.clone())).collect();
        (vec![row], labels)
    } else {
        (days, (0..24).step_by(3).map(|hour| (hour * 60, format!("{hour:02}:00"))).collect())
    };
    Some(html! {
        figure.week.month[rows.len() > 7] {
            ol { @for row in &rows { (self::row(row, &steps, &history.intended, &marks, clock)) } }
            div { svg.axis height="16" aria-hidden="true" { @for (x, label) in labels { text x=(percent(x)) y="12" { (label) } } } }
        }
    })
}

fn row(row: &Row, steps: &BTreeMap<i32, Fates>, intended: &BTreeSet<i32>, marks: &[&Run], clock: &Clock) -> Markup {
    let steps: Vec<(&i32, &Fates)> = steps.range(step_of(row.from)..step_of(row.to)).collect();
    let marks: Vec<&Run> = marks.iter().copied().filter(|run| (row.from..row.to).contains(&run.scheduled_at)).collect();
    let planned = steps.iter().filter(|(step, _)| intended.contains(*step)).map(|(_, fates)| fates.skipped).sum();
    let said = summary(&sum(steps.iter().map(|(_, fates)| **fates)), planned, marks.iter().filter(|run| !run.state.is_final()).count());
    html! {
        li data-key=(row.name) {
            time { (row.name) }
            svg height="20" role="group" aria-label={ (row.name) ": " (said) } {
                svg viewBox="0 0 1440 20" width="100%" height="20" preserveAspectRatio="none" {
                    // The worst results lie on top.
                    @for (state, count) in RESULTS[..1].iter().chain(RESULTS[1..].iter().rev()) {
                        @let all = steps.iter().filter(|(_, fates)| count(fates) > 0).map(|(step, _)| **step);
                        @let (calm, with_state): (Vec<i32>, Vec<i32>) = all.partition(|step| *state == RunState::Skipped && intended.contains(step));
                        @if !calm.is_empty() { path.intended d=(blocks(row, &calm, RunState::Cancelled)) {} }
                        @if !with_state.is_empty() { path class=(state.name()) d=(blocks(row, &with_state, *state)) {} }
                    }
                }
                @for run in marks.iter().rev() { (mark(run, row, clock)) }
            }
            span { (said) }
        }
    }
}

/// A single step is a line. Consecutive steps are one block.
fn blocks(row: &Row, steps: &[i32], state: RunState) -> String {
    let (height, width_min) = match state {
        RunState::Succeeded => (6, 0),
        RunState::Skipped => (11, 4),
        RunState::Cancelled => (6, 4),
        _ => (11, 0),
    };
    let block = |span: &[i32]| {
        let [first, last] = [span[0], span[span.len() - 1]].map(|step| row.x(start_of(step)));
        match (last - first).max(width_min) {
            0 => format!("M{first} 16v-{height}"),
            width => format!("M{first} 16v-{height}h{width}v{height}z"),
        }
    };
    steps.chunk_by(|one, next| next - one == 1).map(block).collect()
}

/// A link to a run, with a tooltip. It lies over the step of the run.
fn mark(run: &Run, row: &Row, clock: &Clock) -> Markup {
    let place = row.x(start_of(step_of(run.scheduled_at)));
    let (x, note) = (percent(place), note(run));
    html! {
        a class=(look(run)) href={ "/ui/runs/" (run.id) } {
            @if run.state.is_final() { rect x=(x) y="3" width="8" height="15" {} } @else { circle cx=(x) cy="13" r="3.5" {} }
            foreignObject x=(x) y="22" width="1" height="1" {
                p.end[place > WIDTH / 2] { (clock.when(run.scheduled_at)) " " b { (word(run.state)) } @if !note.is_empty() { ": " (note) } }
            }
        }
    }
}

fn percent(x: i64) -> String {
    format!("{:.2}%", x as f64 / WIDTH as f64 * 100.0)
}

fn summary(total: &Fates, planned: i64, running: usize) -> String {
    let total = &Fates { skipped: total.skipped - planned, ..*total };
    let others = RESULTS[1..]
        .iter()
        .map(|(state, count)| (count(total), word(*state)))
        .chain([(planned, "skipped as planned"), (running as i64, "running")]);
    let others: Vec<String> =
        others.filter(|(count, _)| *count > 0).map(|(count, word)| format!("{} {}", number(count), word.to_lowercase())).collect();
    match (total.succeeded, others.is_empty()) {
        (0, true) => "No runs".to_owned(),
        (1, true) => "1 succeeded".to_owned(),
        (count, true) => format!("All {} succeeded", number(count)),
        (0, false) => others.join(", "),
        (count, false) => format!("{} succeeded, {}", number(count), others.join(", ")),
    }
}
