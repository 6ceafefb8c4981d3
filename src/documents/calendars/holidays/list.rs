//! Reads a list with one date in each line, and perhaps a header, a name and other columns.

use std::collections::{BTreeMap, BTreeSet};

use csv_core::{ReadFieldResult, ReaderBuilder};

use chrono_flow_model::Date;
use chrono_flow_model::input::dates::{self, NoDate};
use chrono_flow_model::input::encoding::{Text, trim};

use super::found::{Entry, Flaw, Found, Sort, quoted};
use super::groups::Tag;

/// Of those that fit equally well, the last one counts.
const SEPARATORS: [u8; 4] = *b"|,;\t";
/// The number of rows that decide the separator and the columns.
const SAMPLE_ROWS: usize = 100;
/// Titles of the column with the names, the best first.
const NAME_TITLES: &[&str] = &["name", "holiday name", "holiday", "subject", "summary", "title", "description", "reason"];
/// Titles in the CSV of Outlook and Google Calendar.
const EVENT_TITLES: &[&str] = &["all day event", "start time", "ganztägiges ereignis"];
/// So many dates with hardly a gap are not holidays: as a whole list, and as a part of one.
const DENSE_LIST_DAYS: usize = 28;
const DENSE_PART_DAYS: usize = 90;
/// Cells that can mean "not a holiday". With one of them, even a short list without gaps is in doubt.
const DENIALS: &[&str] = &["0", "n", "no", "false"];

struct Row<'a> {
    line: usize,
    text: &'a str,
    cells: Vec<String>,
}

impl Row<'_> {
    fn cell(&self, column: usize) -> &str {
        self.cells.get(column).map_or("", String::as_str)
    }

    /// Whether a row above the first date has a wrong date, and is not a header.
    fn is_entry(&self, column: usize) -> bool {
        is_botched(self.cell(column)) || has_day(self.cell(column)) && self.cells.iter().filter(|cell| !cell.is_empty()).count() > 1
    }

    /// Whether a quote has made later lines with dates a part of a cell.
    fn swallows_lines(&self) -> bool {
        let mut pieces = self.cells.iter().filter(|cell| cell.contains('\n')).flat_map(|cell| cell.split(['\n', '|', ',', ';', '\t']));
        pieces.any(is_dated) || self.text.contains('\n') && self.text.matches('"').count() % 2 == 1
    }
}

pub fn read(text: &Text, found: &mut Found) -> Result<(), Flaw> {
    let fit = |separator: &u8| {
        rows(text, *separator).take(SAMPLE_ROWS).filter_map(|row| row.cells.iter().map(|cell| weight(cell)).max()).sum::<usize>()
    };
    let rows: Vec<Row> = rows(text, SEPARATORS.into_iter().max_by_key(fit).unwrap_or(b',')).map(split_at_blank).collect();
    if let Some(row) = rows.first().filter(|row| row.cells.iter().any(|cell| EVENT_TITLES.contains(&cell.to_lowercase().as_str()))) {
        return Err((row.line, "this is a table of events, as from Outlook or Google Calendar. Export the calendar as .ics".into()));
    } else if let Some(row) = rows.iter().find(|row| row.swallows_lines()) {
        return Err((row.line, "a quote is not closed".into()));
    }
    let place =
        |is_wanted: fn(&str) -> bool| (0..).zip(&rows).find_map(|(at, row)| Some((at, row.cells.iter().position(|it| is_wanted(it))?)));
    let serial = || place(|cell| dates::read(cell, None) == Err(NoDate::Serial));
    let (first, column): (usize, usize) = place(is_dated).or_else(serial).or_else(|| place(is_botched)).unwrap_or_default();
    let score = |column: &usize| rows[first..].iter().take(SAMPLE_ROWS).map(|row| weight(row.cell(*column))).sum::<usize>();
    let column = (column..rows.get(first).map_or(0, |row| row.cells.len())).rev().max_by_key(score).unwrap_or(column);
    let (choices, header) = (found.choices, first.checked_sub(1).map(|last| &rows[last]));
    let width = rows.iter().map(|row| row.cells.len()).max().unwrap_or(0);
    let choose = |flag: &str, typed: &Option<String>| typed.as_deref().map(|typed| chosen_column(flag, typed, header, width)).transpose();
    let (column, chosen_names) =
        (choose("--date-column", &choices.date_column)?.unwrap_or(column), choose("--name-column", &choices.name_column)?);
    let (titles, rows) = rows.split_at(rows[..first].iter().position(|row| row.is_entry(column)).unwrap_or(first));
    titles.iter().for_each(|row| found.note("read as a header", row.text));
    let names = chosen_names.or_else(|| name_column(titles.last(), &rows[..rows.len().min(SAMPLE_ROWS)], column));
    let title = |index: usize| {
        titles
            .last()
            .map(|header| header.cell(index))
            .filter(|title| !title.is_empty())
            .map_or_else(|| format!("column {}", index + 1), str::to_owned)
    };
    if let Some(names) = names.filter(|_| chosen_names.is_none() && width > 2) {
        found.note("the names are from this column, and --name-column chooses another", &title(names));
    }
    let (order, mut lines, mut dense_days) = (found.choices.date_order, BTreeMap::new(), DENSE_LIST_DAYS);
    for row in rows.iter().filter(|row| titles.last().is_none_or(|header| header.cells != row.cells)) {
        let (cell, name) = (row.cell(column), names.map_or("", |names| row.cell(names)));
        let label = if name.is_empty() { cell } else { name };
        let others = (0..width).filter(|index| *index != column && Some(*index) != names);
        let tags = others.map(|index| Tag::new(&title(index), row.cell(index))).chain([Tag::of_name(name)]).collect();
        let Some(sort) = found.admit(Entry { name: label, text: row.text, tags }, Sort::by_name(name)) else { continue };
        let date = dates::read(cell, order).map_err(|why| match why {
            _ if cell.is_empty() => (row.line, format!("{} has no date in column {}", quoted(row.text), column + 1)),
            NoDate::Ambiguous(_) => (row.line, format!("{} {why}, or add --date-order dmy or --date-order mdy", quoted(cell))),
            NoDate::Unknown => (row.line, format!("{} {why}. --except leaves out a line, such as a footnote", quoted(cell))),
            _ => (row.line, format!("{} {why}", quoted(cell))),
        })?;
        if row.cells.iter().any(|cell| is_time(cell)) {
            return Err((row.line, format!("{} has a time of day. Remove it, or export the calendar as .ics", quoted(row.text))));
        }
        for (index, other) in row.cells.iter().enumerate().filter(|(index, other)| *index != column && !other.is_empty()) {
            // A name can be a day without a year, such as "4th July".
            let is_other = |it: &str| dates::read(it, order).map_or_else(|why| matches!(why, NoDate::Ambiguous(_)), |it| it != date);
            if choices.date_column.is_none() && (is_other(other) || other.split_whitespace().take(2).any(is_other)) {
                let advice = "Write one line for each day, or choose one with --date-column";
                return Err((row.line, format!("{} has two dates. {advice}", quoted(row.text))));
            } else if Some(index) != names {
                found.note(&format!("column {} counts only for the filters", index + 1), other);
            }
        }
        if text.is_guessed(row.line) {
            found.note("read as Latin-1, because they are not UTF-8", name);
        }
        found.add_days(name, sort, date, date).map_err(|why| (row.line, why))?;
        found.note_doubts(label, &row.cells.iter().map(String::as_str).collect::<Vec<_>>(), sort);
        lines.insert(date, row.line);
        if row.cells.iter().any(|cell| DENIALS.contains(&cell.to_lowercase().as_str())) {
            dense_days = 3;
        }
    }
    if choices.sort.is_some() { Ok(()) } else { check_gaps(&lines, dense_days, &found.groups.flags()) }
}

/// Refuses a list of all days, in which a column marks the holidays.
fn check_gaps(lines: &BTreeMap<Date, usize>, dense_days: usize, flags: &str) -> Result<(), Flaw> {
    let (dates, count) = (lines.keys().copied().collect::<Vec<_>>(), lines.len().clamp(dense_days, DENSE_PART_DAYS));
    dates.windows(count).find(|part| (part[count - 1].0 - part[0].0) as usize * 9 < count * 10).map_or(Ok(()), |part| {
        let groups = if flags.is_empty() { String::new() } else { format!(". Its groups: {flags}") };
        let advice = format!("Choose the holidays by their mark with --group or --only, or close all with --as closed{groups}");
        Err((lines[&part[0]], format!("the list has nearly every day from {}. {advice}", part[0])))
    })
}

/// Higher for a cell that looks more like a date.
fn weight(cell: &str) -> usize {
    match dates::read(cell, None) {
        Ok(_) | Err(NoDate::Ambiguous(_)) => 2,
        Err(why) => usize::from(why != NoDate::Unknown),
    }
}

/// `9:15` or `9:15:00 AM`.
fn is_time(cell: &str) -> bool {
    cell.contains(':') && cell.to_lowercase().trim_end_matches(['a', 'p', 'm']).trim_end().split(':').all(|part| part.parse::<u8>().is_ok())
}

/// Whether a cell has the form of a date.
fn is_dated(cell: &str) -> bool {
    !matches!(dates::read(cell, None), Err(NoDate::Unknown | NoDate::Serial))
}

/// Whether a cell above the first date is a wrong date, and not a title such as "Holidays 2027" or "As of 2026-12-01".
fn is_botched(cell: &str) -> bool {
    cell.split_whitespace().take(2).any(has_day)
}

fn has_day(text: &str) -> bool {
    text.split(|c: char| !c.is_ascii_digit()).any(|digits| ![0, 4].contains(&digits.len()))
}

/// The column with this title, or with this number from 1.
fn chosen_column(flag: &str, typed: &str, header: Option<&Row>, width: usize) -> Result<usize, Flaw> {
    let titled = header.and_then(|header| header.cells.iter().position(|title| title.to_lowercase() == typed.to_lowercase()));
    let numbered = || typed.parse::<usize>().ok()?.checked_sub(1).filter(|index| *index < width);
    titled.or_else(numbered).ok_or_else(|| {
        let titles: String = header.iter().flat_map(|header| &header.cells).map(|title| format!(", {}", quoted(title))).collect();
        (header.map_or(1, |header| header.line), format!("{flag}: there is no column {}; allowed: 1 to {width}{titles}", quoted(typed)))
    })
}

fn name_column(header: Option<&Row>, rows: &[Row], dates: usize) -> Option<usize> {
    let titled = NAME_TITLES.iter().filter_map(|title| header?.cells.iter().position(|cell| cell.eq_ignore_ascii_case(title)));
    let is_name = |cell: &str| cell.contains(char::is_alphabetic) && dates::weekday(cell).is_none();
    let others = (dates..rows.iter().map(|row| row.cells.len()).max()?).chain(0..dates);
    let has_names = |column: &usize| *column != dates && rows.iter().any(|row| is_name(row.cell(*column)));
    // A column with a region, or with weekdays in any language, has at most seven values.
    let is_varied = |column: &usize| rows.iter().map(|row| row.cell(*column)).collect::<BTreeSet<_>>().len() > 7;
    titled.chain(others.clone().filter(is_varied)).chain(others).find(has_names)
}

/// Reads `2027-12-25 Christmas Day` and `2027-12-25=Christmas Day`.
fn split_at_blank(mut row: Row) -> Row {
    if let Some((date, name)) =
        row.text.split_once([' ', '=']).filter(|(date, _)| !row.cells.iter().any(|cell| is_dated(cell)) && is_dated(date))
    {
        row.cells = vec![date.into(), name.trim_start_matches([' ', '#', '=']).into()];
    }
    row
}

/// The rows that are neither empty nor comments.
fn rows(mut rest: &str, separator: u8) -> impl Iterator<Item = Row<'_>> {
    let (mut reader, mut line, mut cell) = (ReaderBuilder::new().delimiter(separator).build(), 1, vec![0; rest.len() + 1]);
    let all = std::iter::from_fn(move || {
        let first = rest.split_inclusive('\n').next()?;
        let (mut cells, mut end, mut filled) = (Vec::new(), 0, 0);
        // A spreadsheet writes `#N/A` or `########` in place of a date that it can't show.
        let is_error = ["#N/A", "#VALUE!", "#REF!", "########"].iter().any(|error| first.starts_with(error));
        let mut is_done = trim(first).is_empty() || first.trim_start().starts_with('#') && !is_error;
        while !is_done {
            let (result, read, written) = reader.read_field(&rest.as_bytes()[end..], &mut cell[filled..]);
            (end, filled) = (end + read, filled + written);
            if result != ReadFieldResult::InputEmpty {
                cells.push(trim(&String::from_utf8_lossy(&cell[..std::mem::take(&mut filled)])).to_owned());
                is_done = result != ReadFieldResult::Field { record_end: false };
            }
        }
        let (text, later) = rest.split_at(if end == 0 { first.len() } else { end });
        let row = Row { line, text: trim(text), cells };
        (rest, line) = (later, line + text.matches('\n').count());
        Some(row)
    });
    all.filter(|row| row.cells.iter().any(|cell| !cell.is_empty()))
}
