//! Parses a schedule: the time zone prefix, the separators, the `@` words, and the five or six fields.

use crate::jobs::spec_text::has_separators;

use super::canonical::{self, Fields};
use super::error::{Part, Piece, ScheduleError, invisible};
use super::every::{self, Every};
use super::field::Field;
use super::item;
use super::step::Calendar;

/// The maximum length of an expression. The longest useful one (a full list in every field) has fewer than 500 bytes.
pub(super) const TEXT_BYTES_MAX: usize = 1024;
/// `union` has a bit for each expression, and a term for each combination of periods.
const EXPRESSIONS_MAX: usize = 100;
const PERIODS_MAX: usize = 4;

pub(super) const FIELDS_ALLOWED: &str =
    "5 fields (minute hour day-of-month month day-of-week), 6 with the second first, or a word such as @daily or @every 1h30m";
const WORDS_ALLOWED: &str = "@yearly, @annually, @monthly, @weekly, @daily, @midnight, @hourly or @every with a period such as 1h30m";

/// The `@` words and their meanings (crontab(5)).
const WORDS: [(&str, &str); 7] = [
    ("@yearly", "0 0 1 1 *"),
    ("@annually", "0 0 1 1 *"),
    ("@monthly", "0 0 1 * *"),
    ("@weekly", "0 0 * * 0"),
    ("@daily", "0 0 * * *"),
    ("@midnight", "0 0 * * *"),
    ("@hourly", "0 * * * *"),
];

/// The meaning of an expression, without its time zone.
pub(super) enum Meaning {
    /// Readings of the wall clock. `interval` selects the rules for daylight-saving time (docs/schedules.md).
    Clock {
        calendar: Calendar,
        interval: bool,
    },
    Every(Every),
}

/// Separates the time zone of a `CRON_TZ=` or `TZ=` prefix from the rest of the expression.
pub(super) fn prefix(text: &str) -> Result<(Option<Piece<'_>>, Piece<'_>), ScheduleError> {
    let whole = Piece::whole(text);
    if text.len() > TEXT_BYTES_MAX {
        return Err(whole.error(Part::Expression, format!("at most {TEXT_BYTES_MAX} bytes")));
    }
    // No part of a valid expression has such a character.
    invisible(text, Part::Expression).map_or(Ok(()), Err)?;
    let (word, rest) = whole.split_word();
    match word.split_once(b'=').filter(|(key, _)| !key.text().contains(';')) {
        Some((key, name)) if matches!(key.text(), "CRON_TZ" | "TZ") => match name.is_empty() {
            true => Err(word.error(Part::Prefix, "CRON_TZ= or TZ= with a time zone, such as CRON_TZ=Europe/Berlin")),
            false => Ok((Some(name), rest)),
        },
        Some((key, _)) => Err(key.error(Part::Prefix, "CRON_TZ= or TZ=")),
        None => Ok((None, whole.trim())),
    }
}

/// Splits the text after the prefix into its expressions, of which there is at least one.
pub(super) fn expressions(all: Piece<'_>) -> Result<Vec<Piece<'_>>, ScheduleError> {
    if !has_separators(all.text()) {
        return Ok(vec![all]);
    }
    let (mut pieces, mut rest, mut periods) = (Vec::new(), all, 0);
    for text in all.text().split_inclusive([';', '\n', '\r']) {
        let piece = rest.split_at(text.trim_end_matches(';').len()).0.trim();
        rest = rest.split_at(text.len()).1;
        pieces.extend((!piece.is_empty()).then_some(piece));
        let word = piece.split_word().0;
        periods += usize::from(word.text().eq_ignore_ascii_case("@every"));
        if word.text().contains("TZ=") {
            return Err(word.error(Part::Prefix, "one time zone for all expressions, at the start of the schedule"));
        } else if pieces.len() > EXPRESSIONS_MAX || periods > PERIODS_MAX {
            return Err(piece.error(Part::Expression, format!("at most {EXPRESSIONS_MAX} expressions, and {PERIODS_MAX} with @every")));
        }
    }
    if pieces.is_empty() { Err(all.error(Part::Expression, FIELDS_ALLOWED)) } else { Ok(pieces) }
}

/// Parses one expression.
pub(super) fn expression(piece: Piece<'_>, seed: u64, anchor_ms: i64) -> Result<Meaning, ScheduleError> {
    if piece.bytes().first() != Some(&b'@') {
        return fields(piece, seed);
    }
    let (word, rest) = piece.split_word();
    if word.text().eq_ignore_ascii_case("@every") {
        return every::parse(word, rest, anchor_ms).map(Meaning::Every);
    }
    match WORDS.iter().find(|(name, _)| name.eq_ignore_ascii_case(word.text())) {
        None => Err(word.error(Part::Expression, WORDS_ALLOWED)),
        Some(_) if !rest.is_empty() => Err(rest.error(Part::Expression, format!("nothing after {}", word.text().to_ascii_lowercase()))),
        Some((_, meaning)) => fields(Piece::whole(meaning), seed),
    }
}

/// An expression as its author wrote it, for a description in words.
pub(super) enum Plain<'a> {
    /// The original text of the period.
    Every(&'a str),
    Fields(Fields),
}

pub(super) fn plain(piece: Piece<'_>, seed: u64) -> Result<Plain<'_>, ScheduleError> {
    expression(piece, seed, 0)?;
    let (word, rest) = piece.split_word();
    match WORDS.iter().find(|(name, _)| name.eq_ignore_ascii_case(word.text())) {
        Some((_, meaning)) => Ok(Plain::Fields(read_fields(Piece::whole(meaning), seed)?.0)),
        None if piece.bytes().first() == Some(&b'@') => Ok(Plain::Every(rest.text())),
        None => Ok(Plain::Fields(read_fields(piece, seed)?.0)),
    }
}

fn fields(piece: Piece<'_>, seed: u64) -> Result<Meaning, ScheduleError> {
    let (fields, dates) = read_fields(piece, seed)?;
    let interval = fields.hours.star || fields.hours.mask == Field::Hour.full();
    let calendar = canonical::calendar(&fields);
    if calendar.never_fires() {
        return Err(dates.error(Part::Expression, "a date that exists; these three fields together never match one"));
    }
    Ok(Meaning::Clock { calendar, interval })
}

/// Parses the fields. Also returns the text of those for dates.
fn read_fields(piece: Piece<'_>, seed: u64) -> Result<(Fields, Piece<'_>), ScheduleError> {
    let mut words = [piece; 6];
    let mut count = 0;
    let mut rest = piece;
    while !rest.is_empty() {
        let (word, more) = rest.split_word();
        match words.get_mut(count) {
            Some(slot) => *slot = word,
            None => return Err(rest.error(Part::Expression, FIELDS_ALLOWED)),
        }
        count += 1;
        rest = more;
    }
    if count < 5 {
        return Err(piece.error(Part::Expression, FIELDS_ALLOWED));
    }
    if count == 5 {
        words.rotate_right(1);
    }
    let read = |field: Field| item::parse(words[field as usize], field, seed);
    // Parses in the order of the text, so that the first mistake is reported.
    let seconds = if count == 6 { read(Field::Second)?.mask } else { 1 };
    let fields = Fields {
        seconds,
        minutes: read(Field::Minute)?.mask,
        hours: read(Field::Hour)?,
        days: read(Field::DayOfMonth)?,
        months: read(Field::Month)?.mask,
        weekdays: read(Field::DayOfWeek)?,
    };
    Ok((fields, words[Field::DayOfMonth as usize].through(words[Field::DayOfWeek as usize])))
}
