//! Finds the fields that differ between two objects, and shows them without secrets. Pure.

use serde_json::{Map, Value, json};

use chrono_flow_api::views::fields::fields;
use chrono_flow_model::jobs::spec::url_without_secrets;
use chrono_flow_model::notifications::target::HIDDEN;
use chrono_flow_model::text::cut;
use chrono_flow_model::{Action, Calendar, JobSpec, form};

use super::fields::need_in_words;
use chrono_flow_model::text::lists::some_of;

/// The longest value in a plan.
const SHOWN_CHARS_MAX: usize = 120;
/// The longest command of a new job in a plan.
const COMMAND_LINES_MAX: usize = 20;
const COMMAND_CHARS_MAX: usize = 1_000;
const URL: &str = "http.url";

/// A field with its old and its new value.
#[derive(Clone, PartialEq, Debug)]
pub struct Change {
    pub path: String,
    pub before: Value,
    pub after: Value,
    /// The values must not be shown.
    pub is_secret: bool,
}

impl Change {
    /// Whether the old value is hidden, so that the new one may be the same.
    pub fn is_hidden(&self) -> bool {
        let url = self.after.as_str().filter(|_| self.path == URL);
        self.is_secret && self.before == HIDDEN || url.is_some_and(|url| self.before == url_without_secrets(url))
    }

    pub fn lines(&self) -> Vec<String> {
        let texts = self.before.as_str().zip(self.after.as_str());
        let public = |url: &Value| url.as_str().map_or_else(|| url.clone(), |url| url_without_secrets(url).into());
        let urls = (self.path == URL).then(|| (public(&self.before), public(&self.after)));
        if self.is_secret || urls.as_ref().is_some_and(|(before, after)| before == after) {
            return vec![format!("    {}: {}", self.path, self.what_happens())];
        }
        if let Some((before, after)) = urls {
            return vec![format!("    {URL}: {} -> {}", shown(&before), shown(&after))];
        }
        if let Some(lines) = self.changed_entries() {
            return lines.iter().map(|line| format!("    {line}")).collect();
        }
        match texts.filter(|(before, after)| before.contains('\n') || after.contains('\n')) {
            None => vec![format!("    {}: {} -> {}", self.path, shown(&self.before), shown(&self.after))],
            Some((before, after)) => {
                let mut lines = vec![format!("    {}:", self.path)];
                lines.extend(changed_lines(before, after).into_iter().map(|line| format!("      {line}")));
                lines
            }
        }
    }

    /// The whole values as the lines of a diff, each after `-`, `+` or a blank.
    pub fn diff(&self) -> Vec<String> {
        let text = |value: &Value| match value.as_str().filter(|text| !text.is_empty()) {
            Some(url) if self.path == URL => url_without_secrets(url),
            Some(text) => text.to_owned(),
            None => value.to_string(),
        };
        let (path, before, after) = (&self.path, text(&self.before), text(&self.after));
        if self.is_secret || self.path == URL && before == after {
            return vec![format!("{} {path}: {}", if self.before.is_null() { '+' } else { ' ' }, self.what_happens())];
        }
        if self.before.is_string() && self.after.is_string() && (before.contains('\n') || after.contains('\n')) {
            return std::iter::once(format!("  {path}:")).chain(changed_lines(&before, &after)).collect();
        }
        let sides = [('-', &self.before, before), ('+', &self.after, after)];
        sides.into_iter().filter(|(_, value, _)| !value.is_null()).map(|(sign, _, text)| format!("{sign} {path}: {text}")).collect()
    }

    /// The lists of a calendar are too long to show as a whole.
    fn changed_entries(&self) -> Option<Vec<String>> {
        let (before, after) =
            self.before.as_array().zip(self.after.as_array()).filter(|_| fields!(Calendar, open, windows).contains(&&*self.path))?;
        let mut lines = Vec::new();
        for (sign, own, other) in [('-', before, after), ('+', after, before)] {
            lines.extend(own.iter().filter(|entry| !other.contains(entry)).map(|entry| format!("{sign} {}: {entry}", self.path)));
        }
        Some(lines).filter(|lines| !lines.is_empty())
    }

    fn what_happens(&self) -> &'static str {
        let is_rule = |value: &Value| self.path.starts_with("parameters.") && value.is_object();
        match (self.before.is_null(), self.after.is_null()) {
            _ if is_rule(&self.before) => "its rule is removed",
            _ if is_rule(&self.after) => "a new rule",
            (true, _) => "a new value (not shown)",
            (_, true) => "removed",
            _ if self.before == HIDDEN => "sent again (the stored value can't be compared)",
            _ => "another value (not shown)",
        }
    }
}

fn shown(value: &Value) -> String {
    let text = if value.is_null() { "none".to_owned() } else { value.to_string() };
    cut(&text, SHOWN_CHARS_MAX)
}

/// The lines that differ, without the common beginning and end.
fn changed_lines(before: &str, after: &str) -> Vec<String> {
    let (before, after): (Vec<&str>, Vec<&str>) = (before.split_terminator('\n').collect(), after.split_terminator('\n').collect());
    let first = before.iter().zip(&after).take_while(|(one, other)| one == other).count();
    let rest = before.len().min(after.len()) - first;
    let last = before.iter().rev().zip(after.iter().rev()).take(rest).take_while(|(one, other)| one == other).count();
    let signed = |sign: char, lines: &[&str]| lines.iter().map(|line| format!("{sign} {line}")).collect::<Vec<_>>();
    [signed('-', &before[first..before.len() - last]), signed('+', &after[first..after.len() - last])].concat()
}

/// The fields that differ between two objects, including nested ones.
pub fn differences(before: &Value, after: &Value, schema: &Value) -> Vec<Change> {
    let mut changes = Vec::new();
    compare("", before, after, schema, false, &mut changes);
    changes.extend(new_order(&before["parameters"], &after["parameters"]));
    changes
}

/// Objects are equal in any order, but the form of a job shows that of its parameters.
fn new_order(before: &Value, after: &Value) -> Option<Change> {
    let shared = |own: &Value, other: &Value| -> Option<Value> {
        Some(own.as_object()?.keys().filter(|name| other.get(name).is_some()).cloned().collect())
    };
    Some(Change { before: shared(before, after)?, after: shared(after, before)?, path: "parameters (order)".into(), is_secret: false })
        .filter(|it| it.before != it.after)
}

fn compare(path: &str, before: &Value, after: &Value, schema: &Value, is_secret: bool, changes: &mut Vec<Change>) {
    let is_secret = schema["x-secret"].as_bool().unwrap_or(is_secret);
    if before == after {
        return;
    }
    // One line for a whole container would be cut before its mounts and its template.
    if path == "container" && before.is_null() {
        let defaults = form::properties(schema).filter(|(name, _)| *name != "image").map(|(name, it)| (name, &it["default"]));
        let empty = defaults.filter(|(name, _)| after.get(name).is_some()).map(|(name, default)| (name, default.clone())).collect();
        return compare(path, &empty, after, schema, is_secret, changes);
    }
    // A parameter without a default has the value null, so only its name shows the change.
    let has_more = |one: &Map<_, Value>, other: &Map<_, _>| one.iter().any(|(name, value)| value.is_null() && !other.contains_key(name));
    let objects = before.as_object().zip(after.as_object());
    let Some((one, other)) = objects.filter(|(one, other)| path.is_empty() || !(has_more(one, other) || has_more(other, one))) else {
        return changes.push(Change { path: path.to_owned(), before: masked(before, schema), after: masked(after, schema), is_secret });
    };
    let names = one.keys().chain(other.keys().filter(|name| !one.contains_key(*name)));
    for name in names {
        let path = if path.is_empty() { name.clone() } else { format!("{path}.{name}") };
        let schema = schema["properties"].get(name).unwrap_or(&schema["additionalProperties"]);
        compare(&path, &before[name], &after[name], schema, is_secret, changes);
    }
}

/// Hides the secret fields of an object.
fn masked(value: &Value, schema: &Value) -> Value {
    let Value::Object(fields) = value else { return value.clone() };
    let field = |(name, value): (&String, &Value)| {
        let schema = &schema["properties"][name];
        let is_secret = schema["x-secret"] == true && schema["default"] != *value;
        let url = value.as_str().filter(|_| schema["format"] == "http-url").map(url_without_secrets);
        (name.clone(), if is_secret { HIDDEN.into() } else { url.map_or_else(|| masked(value, schema), Value::String) })
    };
    Value::Object(fields.iter().map(field).collect())
}

/// The lines that say where a new job runs, and what it waits for.
pub fn flow_lines(job: &JobSpec) -> Vec<String> {
    let parts = job.fan_out.map(|fan_out| fan_out.shards.map_or("on each worker".to_owned(), |shards| format!("{shards} shards")));
    let needs: Vec<String> = job.needs.iter().map(need_in_words).collect();
    let all = [
        ("fan_out", parts.unwrap_or_default()),
        ("needs", needs.join(", ")),
        ("locks", job.locks.join(", ")),
        ("calendar", job.calendar.as_deref().unwrap_or_default().into()),
    ];
    all.iter().filter(|(_, text)| !text.is_empty()).map(|(name, text)| format!("    {name}: {text}")).collect()
}

/// The lines that say what a new calendar has.
pub fn calendar_lines(fields: &Map<String, Value>) -> Vec<String> {
    let plain = |value: &Value| value.as_str().map_or_else(|| shown(value), str::to_owned);
    let text = |value: &Value| match value {
        Value::Object(dates) => some_of(dates.keys().cloned()),
        Value::Array(items) if items.len() > 7 => some_of(items.iter().map(plain)),
        Value::Array(items) if !items.is_empty() => items.iter().map(plain).collect::<Vec<_>>().join(", "),
        other => plain(other),
    };
    fields.iter().map(|(name, value)| format!("    {name}: {}", text(value))).collect()
}

/// The lines that say what a new job does.
pub fn action_lines(job: &JobSpec) -> Vec<String> {
    let mut lines = command_lines(job);
    if let Value::Object(mut container) = json!(job.container) {
        form::shorten(&mut container, &JobSpec::schema()["properties"]["container"]);
        for (name, value) in container {
            lines.push(line(&format!("container.{name}"), &value.as_str().map_or_else(|| value.to_string(), str::to_owned)));
        }
    }
    lines
}

fn line(name: &str, text: &str) -> String {
    format!("    {name}: {}", cut(text, COMMAND_CHARS_MAX))
}

fn command_lines(job: &JobSpec) -> Vec<String> {
    match job.action() {
        Some(Action::Command(command)) => {
            let lines: Vec<&str> = command.split_terminator('\n').collect();
            if let [only] = lines[..] {
                return vec![line("command", only)];
            }
            let shown = lines.iter().take(COMMAND_LINES_MAX).map(|line| format!("      {}", cut(line, COMMAND_CHARS_MAX)));
            let more = (lines.len() > COMMAND_LINES_MAX).then(|| format!("      … ({} lines in all)", lines.len()));
            std::iter::once("    command:".to_owned()).chain(shown).chain(more).collect()
        }
        Some(Action::Exec(words)) => vec![line("exec", &json!(words).to_string())],
        Some(Action::Http(request)) => {
            vec![line("http", &format!("{} {}", json!(request.method).as_str().unwrap_or_default(), request.public_url()))]
        }
        None => Vec::new(),
    }
}
