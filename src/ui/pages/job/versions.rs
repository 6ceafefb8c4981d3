//! The definition of a job as YAML, and the differences between its versions.

use maud::{Markup, html};
use serde_json::{Value, json};

use crate::time::Clock;
use chrono_flow_model::input::tree::write;
use chrono_flow_model::{JobRecord, JobSpec, form};

use super::head::{JobPage, Tab, head};
use super::lines::{Line, compare};

/// This many unchanged lines are shown on each side of a change.
const CONTEXT_LINES: usize = 2;

/// The job as a document for `apply`, without the fields that have their defaults.
pub fn as_yaml(spec: &JobSpec) -> String {
    let Value::Object(fields) = shortened(&json!(spec), JobSpec::schema()) else { return String::new() };
    write::yaml(&fields)
}

fn shortened(value: &Value, schema: &Value) -> Value {
    let mut value = value.clone();
    if let (Value::Object(fields), true) = (&mut value, schema["properties"].is_object()) {
        form::shorten(fields, schema);
    }
    value
}

pub fn definition(page: &JobPage, text: &str, clock: &Clock) -> Markup {
    let job = page.job;
    html! {
        main #main {
            (head(page, clock, Tab::Definition))
            section.definition aria-label="Definition" {
                header {
                    p { "Version " (job.revision) ", since " (clock.when(job.updated_at)) ", " (clock.zone_words()) ". Missing fields have their defaults." }
                    a.button data-needs="editor" href={ "/ui/export?job=" (job.id) } { "Export" }
                }
                pre {
                    @for line in text.split_inclusive('\n') {
                        @match line.split_once(':').filter(|(name, _)| JobSpec::schema()["properties"].get(name).is_some()) {
                            Some((name, rest)) => { b { (name) ":" } (rest) }
                            None => { (line) }
                        }
                    }
                }
            }
        }
    }
}

/// `records` are the newest first. The last one is only for comparison.
pub fn changes(page: &JobPage, records: &[JobRecord], clock: &Clock) -> Markup {
    let specs: Vec<Option<Value>> = records.iter().map(|record| record.read_spec().map(|spec| json!(spec))).collect();
    html! {
        main #main {
            (head(page, clock, Tab::Changes))
            ol.changes {
                @for (index, record) in records.iter().enumerate() {
                    @let pair = specs.get(index + 1).and_then(Option::as_ref).zip(specs[index].as_ref());
                    @let names = pair.map(|(old, new)| changed(old, new)).unwrap_or_default();
                    li {
                        header {
                            b {
                                @match (names.as_slice(), pair) {
                                    (_, None) if record.revision == 1 => { "Created" }
                                    (_, None) => { "No earlier version to compare with" }
                                    ([], _) => { "No visible change" }
                                    (["is_enabled"], Some((_, new))) => { @if new["is_enabled"] == true { "Resumed" } @else { "Paused" } }
                                    (["name"], _) => { "Renamed" }
                                    _ => { "Changed " (names.join(", ")) }
                                }
                            }
                            p { "Version " (record.revision) " · " bdi { (record.author) } " · " (clock.when(record.updated_at)) ", " (clock.zone_words()) }
                            @if record.revision != page.job.revision && specs[index].is_some() {
                                form method="post" action="/ui/do" {
                                    input type="hidden" name="job" value=(page.job.id);
                                    input type="hidden" name="version" value=(record.revision);
                                    button name="do" value="restore" { "Restore" span.hidden { " version " (record.revision) } }
                                }
                            }
                        }
                        div.diff.mono {
                            @match (pair, record.read_spec()) {
                                (Some((old, new)), _) => { @for name in &names { (difference(&field(name, old), &field(name, new))) } }
                                (None, Some(spec)) => { span { (as_yaml(&spec).trim_end().replace('\n', "\n  ")) } }
                                (None, None) => { span { "This version can’t be read." } }
                            }
                        }
                    }
                }
            }
        }
    }
}

fn changed<'a>(old: &Value, new: &'a Value) -> Vec<&'a str> {
    // As texts, because the order of parameters counts.
    let text = Value::to_string;
    new.as_object().into_iter().flatten().filter(|(name, value)| text(&old[*name]) != text(value)).map(|(name, _)| name.as_str()).collect()
}

/// One field as YAML. Empty if it has no value.
fn field(name: &str, spec: &Value) -> String {
    let value = shortened(&spec[name], &JobSpec::schema()["properties"][name]);
    if value.is_null() || value == json!({}) { String::new() } else { write::any_yaml(&json!({ name: value })) }
}

/// The changed lines with those around them, and the first line, which has the name of the field.
fn difference(old: &str, new: &str) -> Markup {
    let lines = compare(old, new);
    let around = |at: usize| &lines[at.saturating_sub(CONTEXT_LINES)..lines.len().min(at + CONTEXT_LINES + 1)];
    let is_shown = |at: usize| at == 0 || around(at).iter().any(|line| !matches!(line, Line::Same(_)));
    html! {
        @for (at, line) in lines.iter().enumerate() {
            @match line {
                Line::Removed(text) => { del { (text) } }
                Line::Added(text) => { ins { (text) } }
                Line::Same(text) if is_shown(at) => { span { (text) } }
                Line::Same(_) => { @if is_shown(at - 1) { span.muted { "  …" } } }
            }
        }
    }
}
