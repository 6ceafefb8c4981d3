//! Prints the occurrences of a root as a grid, and below it the causes and runs of those that are not done.

use crate::failure::Failure;
use crate::screen::{Screen, or_empty};
use crate::times;
use chrono_flow_api::grid::{COLUMNS_MAX, Column, Grid, Mark};
use chrono_flow_model::{Occurrence, OccurrenceResult};

const BARS: [char; 8] = ['▁', '▂', '▃', '▄', '▅', '▆', '▇', '█'];
const CELL_WIDTH: usize = 3;

fn sign(mark: Mark) -> char {
    match mark {
        Mark::Done => '✓',
        Mark::MarkedDone => 'M',
        Mark::Idle => 'o',
        Mark::Running => '»',
        Mark::Waiting => '…',
        Mark::Failed => 'X',
        Mark::Incomplete => '½',
        Mark::Missed => '!',
        Mark::Excused => '-',
        Mark::NotNeeded => '·',
        Mark::Unknown => '?',
    }
}

pub fn print(screen: &Screen, grid: &Grid) -> Result<(), Failure> {
    let took_ms = |it: &Occurrence| Some(it.finished_at?.since(it.started_at?).max(0));
    let longest = grid.columns.iter().filter_map(|column| took_ms(&column.occurrence)).fold(1, i64::max);
    let across = |cell: &dyn Fn(&Occurrence) -> String| Vec::from_iter(grid.columns.iter().map(|column| cell(&column.occurrence)));
    let is_daily = grid.is_daily();
    let time = |format: &str| across(&|it| part_of_time(screen, it, is_daily, format));

    let mut lines = vec![
        ("TOOK", across(&|it| or_empty(took_ms(it).map(|ms| BARS[(ms * (BARS.len() as i64 - 1) / longest) as usize])))),
        ("MONTH", time("%m")),
        ("DAY", time("%d")),
    ];
    if !is_daily {
        lines.extend([("HOUR", time("%H")), ("MINUTE", time("%M"))]);
    }
    lines.push(("FLOW", across(&|it| sign(Mark::of_flow(it)).to_string())));
    for row in &grid.rows {
        lines.push((&row.name, row.cells.iter().map(|cell| or_empty(cell.as_ref().map(Mark::of_step).map(sign))).collect()));
    }
    let width = lines.iter().map(|(name, _)| name.chars().count()).max().unwrap_or(0);
    for first in (0..grid.columns.len()).step_by(COLUMNS_MAX) {
        for (name, cells) in &lines {
            let cells = String::from_iter(cells[first..].iter().take(COLUMNS_MAX).map(|cell| format!("{cell:>CELL_WIDTH$}")));
            screen.line(format!("{name:width$} {cells}").trim_end())?;
        }
        screen.line("")?;
    }
    let legend = String::from_iter(grid.marks().into_iter().map(|mark| format!("{} {}   ", sign(mark), mark.word().to_lowercase())));
    screen.line(format!("{legend}█ {}", times::span(longest)))?;

    let notes = Vec::from_iter(grid.columns.iter().rev().filter_map(|column| note(screen, column)));
    if notes.is_empty() {
        return Ok(());
    }
    screen.line("")?;
    screen.table(&["DUE", "RESULT", "@RUN", "DETAILS"], notes)
}

/// A daily grid has the job's days, and any other the reader's clock.
fn part_of_time(screen: &Screen, it: &Occurrence, is_daily: bool, format: &str) -> String {
    match it.date.filter(|_| is_daily) {
        Some(date) => date.civil().strftime(format).to_string(),
        None => screen.zone.to_datetime(jiff::Timestamp::from_millisecond(it.due_at.0).unwrap_or_default()).strftime(format).to_string(),
    }
}

/// None if the signs say it all.
fn note(screen: &Screen, column: &Column) -> Option<Vec<String>> {
    let it = &column.occurrence;
    if matches!(it.result, OccurrenceResult::Done | OccurrenceResult::Excused) && column.count == 1 {
        return None;
    }
    let several = (column.count > 1).then(|| format!("{} times since {}. ", column.count, times::local(column.first_due_at, &screen.zone)));
    let key = it.key.as_ref().map(|key| format!("Key {key}. "));
    let run = it.step.as_ref().and_then(|step| step.run_id).unwrap_or(it.run_id);
    Some(vec![times::local(it.due_at, &screen.zone), it.result.name().to_owned(), run.to_string(), or_empty(several.or(key)) + &it.text])
}
