//! The parsers of flags with durations, booleans and pairs. `model::input` has the rules. Also a flag that many commands share.

use clap::{Arg, ArgAction};

use chrono_flow_model::input::numbers::Unit;
use chrono_flow_model::input::{pairs, words};

pub fn boolean(text: &str) -> Result<bool, &'static str> {
    words::boolean(text).ok_or("allowed: true or false")
}

pub fn milliseconds<T: TryFrom<i64>>(text: &str) -> Result<T, String> {
    number(text, Unit::Milliseconds)
}

pub fn seconds(text: &str) -> Result<u64, String> {
    number(text, Unit::Seconds)
}

pub fn days(text: &str) -> Result<u32, String> {
    number(text, Unit::Days)
}

pub fn bytes(text: &str) -> Result<u64, String> {
    number(text, Unit::Bytes)
}

fn number<T: TryFrom<i64>>(text: &str, unit: Unit) -> Result<T, String> {
    unit.read(text).and_then(|number| number.try_into().ok()).ok_or_else(|| format!("allowed: a whole number{}", unit.alternative()))
}

pub fn label(text: &str) -> Result<(String, String), String> {
    let (name, value) = pairs::pair(text).map_err(|found| format!("found {found}. Write the label as name=value, such as zone=eu"))?;
    Ok((name.to_owned(), value.trim().to_owned()))
}

/// For deletions that never ask. Users of `job delete` type it by habit.
pub fn ignored_yes() -> Arg {
    Arg::new("yes").short('y').long("yes").action(ArgAction::SetTrue).hide(true)
}
