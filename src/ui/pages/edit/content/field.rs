//! The fields of a schema. The type and the unit of a field choose its widget.

use jiff::Zoned;
use serde_json::{Map, Value};

use chrono_flow_model::input::fields;
use chrono_flow_model::input::numbers::Unit;
use chrono_flow_model::{form, limits};

#[derive(Clone, Copy, PartialEq, Debug)]
pub enum Widget {
    Line,
    /// A text with line breaks.
    Text,
    Number(Unit),
    /// A list on one line, such as `0, 24`.
    Numbers,
    /// A list of texts, one on each line.
    Lines,
    Time,
    /// One of a few values.
    Choice,
    /// Any of a few values.
    Ticks,
    /// Names with their values.
    Rows,
    /// A list of jobs or locks, one in each row. A job has a detail, which this names.
    Links(Option<&'static str>),
    /// Takes every value.
    Yaml,
}

pub struct Field<'a> {
    /// Such as `retry.backoff_s`.
    pub path: String,
    pub schema: &'a Value,
    pub widget: Widget,
}

/// The field whose choices are the notification targets.
pub const TARGETS: &str = "notify.to";
/// Their defaults depend on the server, and on the job that is edited.
const WITHOUT_DEFAULT: [&str; 2] = ["time_zone", "is_enabled"];

/// All fields. An object gives its own fields, such as `retry.backoff_s`.
pub fn fields_of(schema: &Value) -> Vec<Field<'_>> {
    within(schema, "")
}

fn within<'a>(schema: &'a Value, prefix: &str) -> Vec<Field<'a>> {
    let of = |(name, schema): (&str, &'a Value)| {
        let path = format!("{prefix}{name}");
        // A fan-out with only defaults is not valid, so its empty fields mean null.
        if is_group(schema) || path == "fan_out" {
            within(schema, &format!("{path}."))
        } else {
            vec![Field { widget: widget(&path, schema), path, schema }]
        }
    };
    form::properties(schema).flat_map(of).collect()
}

/// Empty fields must have one meaning. If they could mean both null and an object of defaults, the object stays whole.
fn is_group(schema: &Value) -> bool {
    schema["properties"].is_object() && !form::takes_secret(schema) && (!form::takes(schema, "null") || schema["required"].is_array())
}

fn widget(path: &str, schema: &Value) -> Widget {
    let is_number = |schema: &Value| form::takes(schema, "integer");
    let is_long = schema["x-max-bytes"].as_u64() >= Some(limits::DESCRIPTION_BYTES_MAX as u64);
    let items = &schema["items"];
    match () {
        () if path == "after" => Widget::Links(Some("on")),
        () if path == "needs" => Widget::Links(Some("within_s")),
        () if path == "locks" => Widget::Links(None),
        () if path == "ignore_warnings" => Widget::Lines,
        () if !form::choices(schema).is_empty() || form::takes(schema, "boolean") => Widget::Choice,
        () if is_number(schema) => Widget::Number(Unit::of_field(path)),
        () if schema["format"] == "date-time" => Widget::Time,
        () if form::takes(schema, "string") && is_long => Widget::Text,
        () if form::takes(schema, "string") => Widget::Line,
        () if path == TARGETS || !form::choices(items).is_empty() => Widget::Ticks,
        () if is_number(items) => Widget::Numbers,
        () if form::takes(items, "string") => Widget::Lines,
        () if form::takes(&schema["additionalProperties"], "string") => Widget::Rows,
        () => Widget::Yaml,
    }
}

/// Whether a path such as `env.A` or `exec[2]` lies in `outer`, or is the same.
pub fn lies_in(path: &str, outer: &str) -> bool {
    path.strip_prefix(outer).is_some_and(|rest| rest.is_empty() || rest.starts_with(['.', '[', ':']))
}

/// Whether the form for this schema can hold a value at this path.
pub fn has_place(schema: &Value, path: &str) -> bool {
    fields_of(schema).iter().any(|field| lies_in(path, &field.path))
}

impl Field<'_> {
    /// The meaning of the empty field.
    pub fn default(&self) -> &Value {
        if WITHOUT_DEFAULT.contains(&self.path.as_str()) { &Value::Null } else { &self.schema["default"] }
    }

    /// The value of this field in a document, unless it is the default.
    pub fn value_in<'v>(&self, document: &'v Map<String, Value>) -> Option<&'v Value> {
        let mut names = self.path.split('.');
        let first = document.get(names.next()?)?;
        names.try_fold(first, |value, name| value.get(name)).filter(|value| *value != self.default())
    }

    pub fn put(&self, document: &mut Map<String, Value>, value: Value) {
        let mut names = self.path.split('.');
        let first = document.entry(names.next().unwrap_or_default()).or_insert(Value::Null);
        *names.fold(first, |outer, name| &mut outer[name]) = value;
    }

    /// The value as the API stores it: `10 min` is 600.
    pub fn normal(&self, value: &Value, now: &Zoned) -> Value {
        fields::normalized(self.schema, self.path.rsplit('.').next().unwrap_or_default(), value, now)
    }

    /// The name of another control of this field.
    pub fn part(&self, name: &str) -> String {
        format!("{}:{name}", self.path)
    }

    /// The name of a control in a row.
    pub fn cell(&self, row: usize, name: &str) -> String {
        format!("{}[{row}].{name}", self.path)
    }

    /// The schema of the values in its rows.
    pub fn of_row(&self) -> &Value {
        &self.schema["additionalProperties"]
    }

    /// Whether the values in its rows can have line breaks.
    pub fn has_long_rows(&self) -> bool {
        self.of_row()["format"].is_null()
    }
}
