//! Reads a field of a form with pairs on one line, such as `zone=eu, disk=ssd`.

use serde_json::{Map, Value};

use crate::message::form::Form;
use chrono_flow_model::Misfit;
use chrono_flow_model::input::{pairs, words};

pub fn named_values(form: &Form, field: &str) -> Result<Map<String, Value>, Misfit> {
    let mut values = Map::new();
    for pair in words::list(form.text(field)) {
        let wrong = |found| Misfit::value(field, found, "NAME=VALUE, separated by commas, and each name once");
        let (name, value) = pairs::pair(pair).map_err(wrong)?;
        // In `a=1 b=2`, the comma is missing.
        let has_next = value.split_whitespace().skip(1).any(|word| word.contains('='));
        if has_next || values.insert(name.to_owned(), value.trim().into()).is_some() {
            return Err(wrong(format!("`{pair}`")));
        }
    }
    Ok(values)
}
