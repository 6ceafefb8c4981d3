//! Reads the JSON of gov.uk/bank-holidays.json: all divisions of the United Kingdom, or one of them.

use std::collections::BTreeMap;

use serde::Deserialize;

use chrono_flow_model::input::dates;

use super::found::{Entry, Flaw, Found, Sort, quoted};
use super::groups::{DIVISION, Tag};

#[derive(Deserialize)]
#[serde(untagged)]
enum File {
    One(Division),
    All(BTreeMap<String, Division>),
}

#[derive(Deserialize)]
struct Division {
    division: String,
    events: Vec<Event>,
}

#[derive(Deserialize)]
struct Event {
    title: String,
    date: String,
    #[serde(default)]
    notes: String,
}

pub fn read(text: &str, found: &mut Found) -> Result<(), Flaw> {
    let unknown = |error: serde_json::Error| match error.is_data() {
        true => (1, "this JSON does not have the form of gov.uk's bank holidays. Convert it to CSV, for example with jq".to_owned()),
        false => (error.line(), format!("it is not valid JSON: {error}")),
    };
    let divisions = match serde_json::from_str(text).map_err(unknown)? {
        File::One(only) => vec![only],
        File::All(all) => all.into_values().collect(),
    };
    for Division { division, events } in divisions {
        for Event { title, date, notes } in events {
            let entry = Entry { name: &title, text: &format!("{title}\n{notes}\n{division}"), tags: vec![Tag::new(DIVISION, &division)] };
            let Some(sort) = found.admit(entry, Sort::Closed) else { continue };
            let line = || text.lines().position(|line| line.contains(&date)).map_or(1, |index| index + 1);
            let day = dates::read(&date, None).map_err(|why| (line(), format!("{} {why}", quoted(&date))))?;
            found.add_days(&title, sort, day, day).map_err(|why| (line(), why))?;
        }
    }
    Ok(())
}
