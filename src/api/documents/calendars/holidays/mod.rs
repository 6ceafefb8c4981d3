//! Reads holidays and windows from a file, and puts them into a calendar.
//!
//! - `events` reads iCalendar, from its `components` and with its `zones`. `list` reads dates as spreadsheets save them.
//! - `found` collects the days of both, and merges them into a calendar.
//!
//! Invariant: each event and each line is imported, is counted in a note, or refuses the whole file.

mod components;
mod events;
mod found;
mod list;
mod zones;

use chrono_flow_model::input::encoding::{Text, trim};

pub use found::{Choices, Flaw, Found, Sort};

pub fn read<'a>(text: &Text, choices: &'a Choices) -> Result<Found<'a>, Flaw> {
    let mut found = Found::new(choices);
    if trim(text).starts_with(['<', '{', '[']) {
        return Err((1, "this looks like a web page, XML or JSON. Save the calendar as iCalendar (.ics) or CSV".into()));
    } else if text.lines().any(|line| ["BEGIN:VCALENDAR", "BEGIN:VEVENT"].iter().any(|start| trim(line).eq_ignore_ascii_case(start))) {
        events::read(text, &mut found)?;
    } else {
        list::read(text, &mut found)?;
    }
    Ok(found)
}
