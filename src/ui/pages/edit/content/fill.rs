//! Turns a document into the texts of a form.

use jiff::{Timestamp, Zoned};
use serde_json::{Map, Value};

use chrono_flow_model::form;
use chrono_flow_model::input::numbers::Unit;

use super::field::{Field, Widget};
use super::read::read;
use super::typed::{RULE, SECRET, Typed, UNSET};
use super::yaml;

/// More pairs are easier to edit as YAML.
const ROWS_MAX: usize = 100;

/// Fields with their default stay empty. Times are in the zone of `now`.
pub fn fill_all(all: &[Field], document: &Map<String, Value>, now: &Zoned) -> Typed {
    let mut typed = Typed::default();
    for (field, value) in all.iter().filter_map(|field| Some((field, field.value_in(document)?))) {
        let normal = field.normal(value, now);
        let reads_back = |filled: &Typed| {
            // A name loses the blanks around its parts only when somebody changes it.
            let known = (field.path == "name").then_some(value);
            read(field, filled, known, &mut Vec::new()).map_or_else(|| field.default().clone(), |read| field.normal(&read, now)) == normal
        };
        let is_typed_number = value.is_string() && matches!(field.widget, Widget::Number(_));
        match fill(field, if is_typed_number { value } else { &normal }, now).filter(reads_back) {
            Some(filled) => typed.extend(filled),
            None => typed.set(&field.part("yaml"), yaml::show_value(value)),
        }
    }
    typed
}

/// None if the widget can't hold the value.
fn fill(field: &Field, value: &Value, now: &Zoned) -> Option<Typed> {
    let (mut typed, path) = (Typed::default(), &field.path);
    match (field.widget, value) {
        (Widget::Yaml, _) => return None,
        (Widget::Ticks, Value::Array(items)) if items.is_empty() => typed.set(&field.part("none"), "yes"),
        (Widget::Ticks, Value::Array(items)) => {
            for item in items {
                typed.add(path, held(item.as_str()?, false)?);
            }
        }
        (Widget::Rows, Value::Object(pairs)) if pairs.len() <= ROWS_MAX => {
            for (row, (name, value)) in pairs.iter().enumerate() {
                let rule = (value.is_object() && path == "parameters").then(|| yaml::show_value(value));
                let (kind, text) = rule.as_deref().map(|rule| (RULE, rule.trim_end())).or_else(|| kind_and_text(field.of_row(), value))?;
                typed.set(&field.cell(row, "name"), held(name, false)?);
                typed.set(&field.cell(row, "kind"), kind);
                typed.set(&field.cell(row, "value"), held(text, field.has_long_rows())?);
            }
        }
        (Widget::Links(detail), Value::Array(items)) if items.len() <= ROWS_MAX => {
            for (row, item) in items.iter().enumerate() {
                typed.set(&field.cell(row, "name"), held(item.get("job").unwrap_or(item).as_str()?, false)?);
                if let Some(value) = detail.and_then(|detail| item.get(detail)) {
                    typed.set(&field.cell(row, "value"), held(&text_of(Widget::Number(Unit::Seconds), value)?, false)?);
                }
            }
        }
        (Widget::Ticks | Widget::Rows | Widget::Links(_), _) => return None,
        (widget, _) if form::takes_secret(field.schema) => {
            let (kind, text) = kind_and_text(field.schema, value)?;
            typed.set(&field.part("kind"), kind);
            typed.set(path, held(text, widget == Widget::Text)?);
        }
        (Widget::Time, Value::String(text)) if let Ok(at) = text.parse::<Timestamp>() => typed.set(path, local(at, now)),
        (widget, _) => {
            typed.set(path, held(&text_of(widget, value)?, matches!(widget, Widget::Text | Widget::Lines) || path == "schedule")?)
        }
    }
    Some(typed)
}

/// The text of a value that has one control.
pub fn text_of(widget: Widget, value: &Value) -> Option<String> {
    let joined =
        |items: &[Value], by: &str| Some(items.iter().map(|item| text_of(Widget::Line, item)).collect::<Option<Vec<_>>>()?.join(by));
    match (widget, value) {
        (Widget::Number(unit), _) if let Some(number) = value.as_i64() => Some(unit.show(number)),
        (Widget::Numbers, Value::Array(items)) => joined(items, ", "),
        (Widget::Lines, Value::Array(items)) => joined(items, "\n"),
        (_, Value::String(text)) => Some(text.clone()),
        (_, Value::Bool(_) | Value::Number(_)) => Some(value.to_string()),
        (_, Value::Null | Value::Array(_) | Value::Object(_)) => None,
    }
}

fn kind_and_text<'a>(schema: &Value, value: &'a Value) -> Option<(&'static str, &'a str)> {
    match value {
        Value::String(text) => Some(("", text)),
        Value::Null if form::takes(schema, "null") => Some((UNSET, "")),
        _ if form::takes_secret(schema) => Some((SECRET, value["secret"].as_str()?)),
        _ => None,
    }
}

/// The text, unless a browser would change it in its control.
fn held(text: &str, has_lines: bool) -> Option<&str> {
    (!text.contains(['\r', '\0']) && (has_lines || !text.contains('\n'))).then_some(text)
}

/// The clock reading in the zone of `now`. In an hour that occurs twice, the second one keeps its offset.
fn local(at: Timestamp, now: &Zoned) -> String {
    let at = at.to_zoned(now.time_zone().clone());
    let reading = at.strftime(if (at.second(), at.millisecond()) == (0, 0) { "%Y-%m-%dT%H:%M" } else { "%Y-%m-%dT%H:%M:%S%.f" });
    let is_first = at.datetime().to_zoned(now.time_zone().clone()).is_ok_and(|first| first == at);
    if is_first { reading.to_string() } else { format!("{reading}{}", at.strftime("%:z")) }
}
