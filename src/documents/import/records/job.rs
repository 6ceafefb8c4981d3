//! The steps that the importers of records share: from a text to records, and from a record to a job.

use serde_json::{Map, Value, json};

use super::reader::{Node, Reading};
use crate::import::carried::{Carried, Import};
use chrono_flow_model::input::tree::Documents;
use chrono_flow_model::text::shell::quoted;
use chrono_flow_model::{JobSpec, form, limits};

/// How many errors of one record are shown.
const ERRORS_MAX: usize = 5;
/// Maximum length of a name. The rest of the limit is for `--folder` and for a number.
const NAME_CHARS_MAX: usize = 200;
/// The memory of a piece of JSON is at most this multiple of its text. Only aliases of YAML need more.
const GROWTH_MAX: usize = 64;

/// Calls `each` with the place and the value of every document. A file without documents fails, because it is probably cut off.
pub fn for_documents(path: &str, text: &str, import: &mut Import, mut each: impl FnMut(&str, &Value, &mut Import)) {
    let mut documents = Documents::within(import.bytes_max());
    documents.add(path, text);
    if documents.read.is_empty() && documents.broken.is_empty() {
        import.fail(path, "it contains no jobs");
    }
    for (place, why) in std::mem::take(&mut documents.broken) {
        import.fail(place.to_string(), why);
    }
    for (place, what) in std::mem::take(&mut documents.warnings) {
        import.lose(place.to_string(), what);
    }
    for document in std::mem::take(&mut documents.read) {
        each(&document.place.to_string(), &Value::Object(document.fields), import);
    }
}

/// The object in a piece of JSON, such as a line of an export.
pub fn object(path: &str, json: &str) -> Result<Value, String> {
    let mut documents = Documents::within(GROWTH_MAX * (json.len() + 1));
    documents.add(path, json);
    match (documents.broken.pop(), documents.read.pop()) {
        (Some((_, why)), _) => Err(why),
        (None, Some(document)) if documents.read.is_empty() => Ok(Value::Object(document.fields)),
        _ => Err("it must have exactly one object".to_owned()),
    }
}

/// Reports the errors of a record as one failure, or else its warnings. Returns the value if there are no errors.
pub fn report<T>(place: &str, reading: Reading<T>, import: &mut Import) -> Option<T> {
    let Reading { value, warnings, mut errors } = reading;
    if errors.is_empty() {
        warnings.into_iter().for_each(|warning| import.lose(place, warning));
        return Some(value);
    }
    if errors.len() > ERRORS_MAX {
        errors[ERRORS_MAX] = format!("And {} more", errors.len() - ERRORS_MAX);
        errors.truncate(ERRORS_MAX + 1);
    }
    import.fail(place, errors.join(". "));
    None
}

/// Adds the job in a record to the import. Without a job, the record was something else.
pub fn add(place: &str, reading: Reading<Option<Carried>>, import: &mut Import) {
    let source = reading.value.as_ref().map_or(place, |job| &job.source).to_owned();
    if let Some(job) = report(&source, reading, import).flatten() {
        import.add(job);
    }
}

/// One part of a job's name: a single line without slashes, which would make folders.
pub fn name(node: &Node) -> Option<String> {
    let text = node.cosmetic().text()?.replace('/', "-").replace(char::is_control, " ");
    let name: String = text.split_whitespace().collect::<Vec<_>>().join(" ").chars().take(NAME_CHARS_MAX).collect();
    Some(name.trim_end().to_owned()).filter(|name| !name.is_empty())
}

pub fn describe(job: &mut Carried, node: &Node) {
    let Some(text) = node.cosmetic().text().filter(|text| !text.trim().is_empty()) else { return };
    let text = text.trim().replace("\r\n", "\n");
    let end = text.floor_char_boundary(limits::DESCRIPTION_BYTES_MAX);
    if end < text.len() {
        node.warn(format!("only the first {end} bytes are the description"));
    }
    job.set("description", &text[..end]);
}

pub fn pause(job: &mut Carried, why: &str) {
    job.set("is_enabled", false);
    job.note(format!("The job is paused, because {why}."));
}

/// Sets `timeout_s`. Of several timeouts, the shortest applies.
pub fn limit_time(job: &mut Carried, seconds: u64) {
    let shortest = job.fields.get("timeout_s").and_then(Value::as_u64).map_or(seconds, |other| other.min(seconds));
    job.set_at_most("timeout_s", shortest, limits::TIMEOUT_S_MAX);
}

/// The text of a script with LF as its line ends. A shell would take a CR as a part of the last word.
pub fn script(job: &mut Carried, node: &Node) -> Option<String> {
    let script = node.required().text()?;
    if script.contains("\r\n") {
        job.note("The line ends of the command are changed from CRLF to LF.");
    }
    Some(script.replace("\r\n", "\n"))
}

/// Adds a label. Labels only help to find a job, so a label that we can't have is a warning.
pub fn label(job: &mut Carried, name: &str, node: &Node) {
    let value = node.cosmetic().text().unwrap_or_default();
    let Value::Object(labels) = job.fields.entry("labels").or_insert_with(|| json!({})) else { return };
    let short = label_name(name, labels, node);
    match form::check(&JobSpec::schema()["properties"]["labels"], &json!({short: value}), "labels") {
        Err(misfit) => node.warn(format!("it is not converted. {misfit}")),
        Ok(()) if labels.len() >= limits::LABELS_MAX => node.warn(format!("it is not converted. A job can have {} labels", labels.len())),
        Ok(()) if labels.contains_key(short) => node.warn("it is not converted. The job already has a label with this name"),
        Ok(()) => _ = labels.insert(short.to_owned(), value.into()),
    }
    if labels.is_empty() {
        job.fields.remove("labels");
    }
}

/// Kubernetes does not count the prefix, as in `example.com/team`, towards the length of a name.
pub fn label_name<'a>(name: &'a str, others: &Map<String, Value>, node: &Node) -> &'a str {
    match name.rsplit_once('/') {
        Some((_, short)) if name.chars().count() > limits::LABEL_NAME_CHARS_MAX && !others.contains_key(short) => {
            node.warn(format!("its name is now `{short}`, because a name can have only {} characters", limits::LABEL_NAME_CHARS_MAX));
            short
        }
        _ => name,
    }
}

/// Sets `fan_out`. Call it after `overlap` is set.
pub fn fan_out(job: &mut Carried, fan_out: Value) {
    if job.fields.contains_key("overlap") {
        job.note("`overlap` counts for each part, so a slow machine does not hold back the others.");
    }
    job.set("fan_out", fan_out);
}

pub fn select_workers(job: &mut Carried, selector: Map<String, Value>) {
    if selector.is_empty() {
        return;
    }
    let flag = |(name, value): (&String, &Value)| format!("--label {}", quoted(&format!("{name}={}", value.as_str().unwrap_or_default())));
    job.note(format!("Start the workers for this job with `{}`.", selector.iter().map(flag).collect::<Vec<_>>().join(" ")));
    job.set("worker_selector", selector);
}

/// The start of the field `http`: the URL, the method and the headers, which are lines such as `Accept: text/plain`.
pub fn request(url: String, method: &str, headers: &Node, lines: &[String]) -> Value {
    let mut request = json!({"url": url.trim(), "method": method});
    for (line, number) in lines.iter().zip(1..).filter(|(line, _)| !line.trim().is_empty()) {
        match line.split_once(':') {
            Some((name, value)) => request["headers"][name.trim()] = value.trim().into(),
            // The text stays out of the message, because it can be a token.
            None => headers.warn(format!("header {number} is not converted, because it has no `:`")),
        }
    }
    request
}

pub fn method(node: &Node) -> &'static str {
    node.word(&["GET", "HEAD", "POST", "PUT", "PATCH", "DELETE"]).unwrap_or("GET")
}
