//! Turns the texts of a form into a document. Units and times stay as they were typed, for `fields::normalize`.

use serde_json::{Map, Value, json};

use chrono_flow_model::form;
use chrono_flow_model::input::encoding::trim;
use chrono_flow_model::input::{fields, words};

use super::field::{Field, Widget, lies_in};
use super::mistake::Mistake;
use super::typed::{RULE, SECRET, Typed, UNSET};
use super::yaml;

/// The controls that are not fields.
const OTHERS: [&str; 9] = ["back", "revision", "when", "what", "discard", "show", "add_row", "remove_row", "clear"];

/// The content of a form.
#[derive(Default)]
pub struct Input {
    /// Empty fields are left out, and get their defaults.
    pub fields: Map<String, Value>,
    /// The input that is not in `fields`, because it can't be read.
    pub mistakes: Vec<Mistake>,
}

/// `known` is the document that the form replaces.
pub fn read_all(all: &[Field], typed: &Typed, known: &Map<String, Value>) -> Input {
    let mut input = Input::default();
    for field in all {
        if let Some(value) = read(field, typed, field.value_in(known), &mut input.mistakes) {
            field.put(&mut input.fields, value);
        }
    }
    let is_known = |name: &str| OTHERS.contains(&name) || all.iter().any(|field| lies_in(name, &field.path));
    let unknown = typed.iter().filter(|(name, text)| !text.is_empty() && !is_known(name));
    input.mistakes.extend(unknown.map(|(name, _)| Mistake::at("", format!("this server does not know the field `{name}`"))));
    input
}

/// None if the field is empty.
pub fn read(field: &Field, typed: &Typed, known: Option<&Value>, mistakes: &mut Vec<Mistake>) -> Option<Value> {
    let Field { path, schema, widget } = field;
    if let Some(text) = typed.get(&field.part("yaml")) {
        return yaml::read_value(text).map_err(|why| mistakes.push(Mistake::at(path, why))).ok()?;
    }
    let (text, kind) = (typed.text(path), typed.get(&field.part("kind")));
    if let (Some(known), [only], None) = (known, typed.all(path), kind)
        && as_one_text(known).replace("\r\n", "\n") == *only
    {
        return Some(known.clone());
    }
    Some(match widget {
        Widget::Ticks => return read_ticks(field, typed, mistakes),
        Widget::Links(detail) if trim(text).is_empty() => return read_links(field, *detail, typed, mistakes),
        Widget::Rows if trim(text).is_empty() => return read_rows(field, typed, mistakes),
        _ if text.is_empty() || *widget != Widget::Text && trim(text).is_empty() => return None,
        // Earlier releases had one text for all pairs. If it stays a text, the check of the job explains why.
        Widget::Rows => fields::pairs_of_lines(schema, text).map_or_else(|_| text.into(), Value::Object),
        Widget::Choice => {
            let flag = words::boolean(text).filter(|_| form::takes(schema, "boolean"));
            Some(flag.map_or_else(|| text.into(), Value::from)).filter(|value| value != field.default())?
        }
        Widget::Number(_) => number(text),
        Widget::Numbers => words::list(text).map(number).collect(),
        Widget::Lines if path == "exec" && text.contains(' ') && text.trim_end().lines().count() == 1 => {
            let why = "put each argument on its own line, or choose Command. For a program with a space in its path, use the YAML view";
            mistakes.push(Mistake::at(path, why));
            return None;
        }
        Widget::Lines if path == "container.args" && text.contains(' ') && text.trim_end().lines().count() == 1 => {
            mistakes.push(Mistake::at(path, "put each argument on its own line. For a single one with a space, use the YAML view"));
            return None;
        }
        Widget::Lines => text.lines().filter(|line| !line.is_empty()).collect(),
        _ if kind == Some(SECRET) => json!({"secret": trim(text)}),
        _ if kind.is_none() && form::takes_secret(schema) => form::value_of_text(schema, text),
        _ if schema["format"] == "name" => text.split('/').map(trim).collect::<Vec<_>>().join("/").into(),
        _ if schema["format"] == "absolute-path" || lies_in(path, "container") => trim(text).into(),
        Widget::Line | Widget::Text | Widget::Time | Widget::Links(_) | Widget::Yaml => text.into(),
    })
}

fn number(text: &str) -> Value {
    serde_json::from_str(text)
        .ok()
        .filter(|number: &Value| number.is_number() && number.to_string().len() == text.len())
        .unwrap_or(text.into())
}

/// A value in a single control. If the control still has this text, the value stays, even if the text would mean another one.
fn as_one_text(value: &Value) -> String {
    let pair = |(name, value): (&String, &Value)| match value {
        Value::Null => format!("{name}\n"),
        Value::String(text) => format!("{name}={text}\n"),
        _ => format!("{name}={value}\n"),
    };
    match value {
        Value::String(text) => text.clone(),
        Value::Object(pairs) => pairs.iter().map(pair).collect(),
        Value::Array(items) => items.iter().map(|item| as_one_text(item) + "\n").collect(),
        other => other.to_string(),
    }
}

fn read_ticks(field: &Field, typed: &Typed, mistakes: &mut Vec<Mistake>) -> Option<Value> {
    let ticked: Vec<&str> = typed.all(&field.path).iter().flat_map(|text| words::list(text)).collect();
    let is_none = typed.get(&field.part("none")).is_some();
    if is_none && !ticked.is_empty() {
        mistakes.push(Mistake::at(
            &field.path,
            "the last choice stands for none, so it can't be combined with others. Untick it, or the others",
        ));
    }
    (is_none || !ticked.is_empty()).then(|| ticked.into())
}

fn read_links(field: &Field, detail: Option<&str>, typed: &Typed, mistakes: &mut Vec<Mistake>) -> Option<Value> {
    let mut links = Vec::new();
    for (index, row) in typed.filled_rows(&field.path).into_iter().enumerate() {
        let [name, text] = ["name", "value"].map(|cell| trim(typed.text(&field.cell(row, cell))));
        let mut wrong = |why: &str| mistakes.push(Mistake::at(format!("{}[{index}]", field.path), why));
        match (name, detail, text) {
            ("", ..) => wrong("a row lacks the name of its job"),
            (_, Some("within_s"), "") => links.push(json!({"job": name})),
            (_, None, _) | (.., "") => links.push(json!(name)),
            (_, Some(detail), _) => links.push(json!({"job": name, detail: number(text)})),
        }
    }
    (!links.is_empty()).then_some(links.into())
}

fn read_rows(field: &Field, typed: &Typed, mistakes: &mut Vec<Mistake>) -> Option<Value> {
    let mut pairs = Map::new();
    for (index, row) in typed.rows(&field.path).into_iter().enumerate() {
        let [name, kind, text] = ["name", "kind", "value"].map(|cell| typed.text(&field.cell(row, cell)));
        let name = trim(name);
        let value = match kind {
            _ if name.is_empty() && text.is_empty() => continue,
            _ if name.is_empty() => Err(format!("row {} has a value, but no name", index + 1)),
            _ if pairs.contains_key(name) => Err(format!("`{name}` has two rows")),
            UNSET if !text.is_empty() => Err(format!("`{name}` has a value, but “No default” is chosen")),
            UNSET => Ok(Value::Null),
            RULE => match yaml::read_value(text) {
                Ok(Some(rule @ Value::Object(_))) => Ok(rule),
                Ok(_) => Err(format!("the rule of `{name}` needs lines such as `type: date` and `required: true`")),
                Err(why) => Err(format!("the rule of `{name}`, {why}")),
            },
            SECRET => Ok(json!({"secret": trim(text)})),
            _ if field.of_row()["format"] == "label-value" => Ok(text.trim().into()),
            _ => Ok(text.into()),
        };
        match value {
            Ok(value) => drop(pairs.insert(name.to_owned(), value)),
            Err(why) => mistakes.push(Mistake::at(format!("{}[{row}]", field.path), why)),
        }
    }
    (!pairs.is_empty()).then_some(pairs.into())
}
