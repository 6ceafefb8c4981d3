//! Reads holidays and windows from a file, and puts them into a calendar.
//!
//! - `decode` makes text of the file. `events` reads iCalendar, from its `components` and with its `zones`. `list` reads dates as
//!   spreadsheets save them, and `gov_uk` the JSON of the British government.
//! - `found` collects the days, and merges them into a calendar. `groups` and `years` show what was understood, and what is doubtful.
//!
//! Invariant: each event and each line is imported, is counted in a note, or refuses the whole file.

mod components;
mod decode;
mod events;
mod found;
mod gov_uk;
mod groups;
mod list;
mod years;
mod zones;

use chrono_flow_model::input::encoding::{Text, trim};

pub use decode::{decode, encoding_named};
pub use encoding_rs::Encoding;
pub use found::{Choices, Flaw, Found, Report, Sort};

pub fn read<'a>(text: &Text, choices: &'a Choices) -> Result<Found<'a>, Flaw> {
    let mut found = Found::new(choices);
    let is_events = text.lines().any(|line| ["BEGIN:VCALENDAR", "BEGIN:VEVENT"].iter().any(|start| trim(line).eq_ignore_ascii_case(start)));
    let is_json = trim(text).starts_with(['{', '[']);
    if trim(text).starts_with('<') {
        return Err((1, "this looks like a web page or XML. Save the calendar as iCalendar (.ics) or CSV".into()));
    } else if (is_events || is_json) && (choices.date_column.is_some() || choices.name_column.is_some()) {
        return Err((1, "this is not a list, so it has no columns for --date-column and --name-column".into()));
    } else if is_json {
        gov_uk::read(text, &mut found)?;
    } else if is_events {
        events::read(text, &mut found)?;
    } else {
        list::read(text, &mut found)?;
    }
    Ok(found)
}
