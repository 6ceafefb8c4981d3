//! The stored form of a job's specification: JSON with the names of its fields. The database, the ledger and the workers use it. So a node
//! keeps fields of a newer version, although it does not know them.
//!
//! The text leaves out fields that have their original default. This default never changes. Different defaults for new jobs are set in
//! `JobSpec::new`, and are then part of the text. So an existing job keeps its defaults.
//!
//! Each field belongs to a level (`crate::level`). A node of a lower level must not run a job without this field. So the text of a job that
//! needs a level above 2 has a mark that those nodes refuse: `"kind":"level 3"`. They know only the kind `shell`.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::{Arc, LazyLock};

use serde::{Deserialize, Deserializer, Serialize, Serializer};
use serde_json::{Map, Value};

use crate::flows::member::{DATE_VARIABLE, MOVED_FROM_VARIABLE, TIME_ZONE_VARIABLE};
use crate::level::OCCURRENCES;
use crate::{EnvValue, JobId, JobSpec, Need, Overlap, RunId};

use super::request::{KEY_HEADER, KEY_VARIABLE};
use super::{parameters, sparse};

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct SpecText(Arc<str>);

/// The first level with a mark.
const MARKED_FROM: u32 = 3;
const MARK: &str = "kind";
const MARK_OF_LEVEL: &str = "level ";
/// The key with the ids of the jobs in `after` and `needs`, by name. Only the ledger writes it (PROTOCOL I2).
const LINKS: &str = "links";

/// All fields that this version knows, with their original defaults.
static ORIGINAL: LazyLock<Map<String, Value>> =
    LazyLock::new(|| serde_json::to_value(JobSpec::default()).and_then(object).unwrap_or_default());

/// The original defaults by level. They must never change.
static FROZEN: LazyLock<BTreeMap<u32, Map<String, Value>>> =
    LazyLock::new(|| serde_json::from_str(include_str!("original_defaults.json")).unwrap_or_default());

fn object(spec: Value) -> Result<Map<String, Value>, serde_json::Error> {
    match spec {
        Value::Object(object) => Ok(object),
        other => Err(serde::ser::Error::custom(format!("a specification became {other}"))),
    }
}

/// The level that a node needs to run a job with these fields.
fn level(spec: &JobSpec, fields: &Map<String, Value>) -> u32 {
    let of_overlap = if spec.overlap == Overlap::QueueAll { 3 } else { 1 };
    let of_env = if spec.env.values().any(EnvValue::is_secret) { 3 } else { 1 };
    let of_http = spec.http.as_ref().map_or(1, |request| request.level());
    let of_edges = if spec.is_final_step() { OCCURRENCES } else { 1 };
    let of_parameters = if spec.declared().have_rules() { crate::level::TEAMS } else { 1 };
    let of_schedule = if spec.schedule.as_deref().is_some_and(has_separators) { 6 } else { 1 };
    let of_occurrences =
        if spec.needs.iter().any(Need::is_by_due_time) || spec.notify.field_of_level_7().is_some() { OCCURRENCES } else { 1 };
    fields
        .keys()
        .map(|name| level_of_field(name))
        .chain([of_overlap, of_env, of_http, of_edges, of_parameters, of_schedule, of_occurrences])
        .max()
        .unwrap_or(1)
}

/// Whether `;` or line breaks separate expressions in a schedule. If all its words fit into one expression, a line break is a blank.
pub fn has_separators(schedule: &str) -> bool {
    let is_one = || match &schedule.split_ascii_whitespace().skip_while(|word| word.contains('=')).collect::<Vec<_>>()[..] {
        [_] => true,
        [every, _] if every.eq_ignore_ascii_case("@every") => true,
        words => words.len() <= 6 && !schedule.contains('@'),
    };
    schedule.bytes().any(|byte| matches!(byte, b';' | b'\n' | b'\r')) && (schedule.contains(';') || !is_one())
}

/// The fields in the order of `JobSpec`: the level of each, and its original default as JSON.
static FIELDS: LazyLock<Vec<(u32, String)>> =
    LazyLock::new(|| ORIGINAL.iter().map(|(name, default)| (level_of_field(name), default.to_string())).collect());

fn level_of_field(name: &str) -> u32 {
    let newest = || FROZEN.keys().last().copied().unwrap_or(MARKED_FROM);
    FROZEN.iter().find(|(_, fields)| fields.contains_key(name)).map_or_else(newest, |(level, _)| *level)
}

/// The original default of the field at this position, if it belongs to a higher level than this.
pub fn default_above(level: u32, place: usize) -> Option<&'static str> {
    FIELDS.get(place).filter(|(its, _)| *its > level).map(|(_, default)| default.as_str())
}

pub fn default_of(name: &str) -> Option<&'static Value> {
    ORIGINAL.get(name)
}

/// The fields that differ from their original defaults.
pub fn given_fields(spec: &JobSpec) -> Result<Map<String, Value>, serde_json::Error> {
    object(sparse::serialize(spec, |place| default_above(0, place), serde_json::value::Serializer)?)
}

/// The level that a worker needs to run this job.
pub fn level_of(spec: &JobSpec) -> u32 {
    let fields = given_fields(spec).unwrap_or_default();
    let runs_with_day = fields.iter().any(|(name, value)| name != "description" && names_day(value));
    level(spec, &fields).max(if runs_with_day { OCCURRENCES } else { 1 })
}

fn names_day(value: &Value) -> bool {
    match value {
        Value::String(text) => [DATE_VARIABLE, TIME_ZONE_VARIABLE, MOVED_FROM_VARIABLE].iter().any(|name| text.contains(name)),
        Value::Array(items) => items.iter().any(names_day),
        Value::Object(fields) => fields.values().any(names_day),
        _ => false,
    }
}

/// The level in the mark of a text. 1 if there is no mark. Fails if this program does not know the mark.
fn marked(text: &str) -> Result<u32, serde_json::Error> {
    #[derive(Deserialize)]
    struct Marked {
        kind: Option<String>,
    }
    // A fast check, because every due job is read, and almost none has a mark.
    if !text.contains("\"kind\"") {
        return Ok(1);
    }
    let Some(mark) = serde_json::from_str::<Marked>(text)?.kind.filter(|mark| mark != "shell") else { return Ok(1) };
    let newest = FROZEN.keys().last().copied().unwrap_or(MARKED_FROM);
    let level = mark.strip_prefix(MARK_OF_LEVEL).and_then(|level| level.parse().ok()).filter(|level| *level <= newest);
    level.ok_or_else(|| serde::de::Error::custom(format!("it needs a newer version of the program (`{mark}`)")))
}

/// Parses a specification.
pub fn read(text: &str) -> Result<JobSpec, serde_json::Error> {
    // Spares a second pass over a text that has nothing but known marks.
    let is_known = |rest: &[u8]| match rest.strip_prefix(b"\":\"level ") {
        Some([digit @ b'1'..=b'9', b'"', ..]) => FROZEN.contains_key(&u32::from(digit - b'0')),
        _ => false,
    };
    let mut keys = text.match_indices('k').filter_map(|(place, _)| text.as_bytes()[place..].strip_prefix(MARK.as_bytes()));
    if !keys.all(is_known) {
        marked(text)?;
    }
    serde_json::from_str(text)
}

impl SpecText {
    /// Fails if the result could not be read again, as with an instant outside the calendar.
    pub fn of(spec: &JobSpec) -> Result<SpecText, serde_json::Error> {
        SpecText::with_fields(spec, Map::new())
    }

    /// The new text of an edited job. Keeps fields of the old text that this version does not know.
    pub fn replacing(&self, spec: &JobSpec) -> Result<SpecText, serde_json::Error> {
        let fields: BTreeMap<String, Value> = serde_json::from_str(&self.0)?;
        let unknown = fields.into_iter().filter(|(name, _)| !ORIGINAL.contains_key(name) && name != MARK && name != LINKS);
        SpecText::with_fields(spec, unknown.collect())
    }

    fn with_fields(spec: &JobSpec, unknown: Map<String, Value>) -> Result<SpecText, serde_json::Error> {
        let mut fields = given_fields(spec)?;
        let level = level(spec, &fields);
        fields.extend(unknown);
        if level >= MARKED_FROM {
            fields.insert(MARK.into(), format!("{MARK_OF_LEVEL}{level}").into());
        }
        fields.sort_keys();
        fields.iter_mut().filter(|(name, _)| *name != "parameters").for_each(|(_, value)| value.sort_all_objects());
        let text = SpecText(serde_json::to_string(&fields)?.into());
        if text.read()? == *spec { Ok(text) } else { Err(serde::ser::Error::custom("the specification would not read back as it is")) }
    }

    /// The level that a node needs to run this job.
    pub fn level(&self) -> u32 {
        marked(&self.0).unwrap_or(u32::MAX)
    }

    #[doc(hidden)]
    pub fn links(&self) -> BTreeMap<Box<str>, JobId> {
        #[derive(Deserialize)]
        struct Linked {
            links: BTreeMap<Box<str>, JobId>,
        }
        serde_json::from_str::<Linked>(&self.0).map(|linked| linked.links).unwrap_or_default()
    }

    #[doc(hidden)]
    pub fn with_links(&self, links: &BTreeMap<Box<str>, JobId>) -> SpecText {
        let Some(mut fields) = serde_json::from_str::<Map<String, Value>>(&self.0).ok().filter(|_| !links.is_empty()) else {
            return self.clone();
        };
        fields.insert(LINKS.into(), links.iter().map(|(name, id)| (&**name, id.0)).collect());
        fields.sort_keys();
        SpecText(Value::Object(fields).to_string().into())
    }

    #[doc(hidden)]
    pub fn with_priority_up_to(self, max: i32) -> SpecText {
        let higher = self.0.contains("\"priority\"").then(|| self.read().ok()).flatten().filter(|spec| spec.priority > max);
        higher.and_then(|spec| self.replacing(&JobSpec { priority: max, ..spec }).ok()).unwrap_or(self)
    }

    /// The job with these values for its parameters. If the text can't be read, it does not change, and the worker reports the error.
    pub fn with_parameters(&self, parameters: &BTreeMap<String, String>) -> SpecText {
        let Ok(mut spec) = self.read() else { return self.clone() };
        parameters.iter().for_each(|(name, value)| parameters::fill(&mut spec.parameters, &mut spec.parameter_rules, name, value));
        self.replacing(&spec).unwrap_or_else(|_| self.clone())
    }

    /// The job for a retry whose request keeps the key of an earlier attempt.
    #[doc(hidden)]
    pub fn with_idempotency_key(self, key: Option<RunId>) -> SpecText {
        let keyed = key.and_then(|key| {
            let mut spec = self.read().ok()?;
            let request = spec.http.as_mut()?;
            // Workers below level 7 don't know the variable, but send the header.
            if !request.has_header(KEY_HEADER) {
                request.headers.insert(KEY_HEADER.into(), key.to_string());
            }
            parameters::fill(&mut spec.parameters, &mut spec.parameter_rules, KEY_VARIABLE, &key.to_string());
            self.replacing(&spec).ok()
        });
        keyed.unwrap_or(self)
    }

    /// The text with a key that is no field of a job, for workers of this level.
    pub(crate) fn with_extra(&self, key: &str, value: Value, level: u32) -> SpecText {
        let Ok(mut fields) = serde_json::from_str::<Map<String, Value>>(&self.0) else { return self.clone() };
        fields.insert(MARK.into(), format!("{MARK_OF_LEVEL}{}", level.max(self.level())).into());
        fields.insert(key.into(), value);
        SpecText(Value::Object(fields).to_string().into())
    }

    /// Accepts any text from a database or another node. `read` checks whether it is a specification.
    pub fn from_text(text: &str) -> SpecText {
        SpecText(text.into())
    }

    pub fn read(&self) -> Result<JobSpec, serde_json::Error> {
        read(&self.0)
    }

    pub fn as_str(&self) -> &str {
        &self.0
    }
}

/// Omits the content, because it may contain secrets, and this is for logs.
impl fmt::Debug for SpecText {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "SpecText({} bytes)", self.0.len())
    }
}

impl Serialize for SpecText {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(&self.0)
    }
}

impl<'de> Deserialize<'de> for SpecText {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<SpecText, D::Error> {
        String::deserialize(deserializer).map(|text| SpecText(text.into()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::UnixMs;

    #[test]
    fn the_text_omits_fields_with_their_original_default() {
        let mut spec = JobSpec::new("n", "* * * * *", "true");
        let text = SpecText::of(&spec).unwrap();
        assert_eq!(text.as_str(), r#"{"command":"true","name":"n","schedule":"* * * * *"}"#);
        assert_eq!(text.read().unwrap(), spec);
        spec.overlap = Overlap::Skip;
        spec.timeout_s = Some(5);
        assert_eq!(SpecText::of(&spec).unwrap().read().unwrap(), spec);
        spec.ends_at = Some(UnixMs(i64::MAX));
        assert!(SpecText::of(&spec).is_err(), "no calendar has this instant");
    }

    #[test]
    fn the_original_defaults_are_frozen() {
        let mut frozen = FROZEN.clone();
        for (name, value) in ORIGINAL.iter() {
            match frozen.values().find_map(|fields| fields.get(name)) {
                Some(known) => assert_eq!(known, value, "the default of `{name}` has changed: so would jobs that exist"),
                None => drop(frozen.last_entry().unwrap().get_mut().insert(name.clone(), value.clone())),
            }
        }
        frozen.values_mut().for_each(Map::sort_keys);
        let text = serde_json::to_string_pretty(&frozen).unwrap() + "\n";
        if std::env::var_os("UPDATE_GOLDENFILES").is_some() {
            std::fs::write(concat!(env!("CARGO_MANIFEST_DIR"), "/jobs/original_defaults.json"), &text).unwrap();
        } else {
            assert_eq!(text, include_str!("original_defaults.json"), "new fields are frozen by UPDATE_GOLDENFILES=1");
        }
    }

    #[test]
    fn a_node_that_does_not_know_a_field_refuses_the_job() {
        /// The kinds that nodes of level 2 know.
        #[derive(Deserialize, Debug)]
        #[serde(rename_all = "snake_case")]
        enum Kind {
            Shell,
        }
        #[derive(Deserialize, Debug)]
        struct OldSpec {
            #[allow(dead_code)]
            kind: Option<Kind>,
        }
        let plain = SpecText::of(&JobSpec::new("n", "@daily", "true")).unwrap();
        assert!(serde_json::from_str::<OldSpec>(plain.as_str()).is_ok() && plain.level() == 1);
        let mut spec = JobSpec::new("n", "@daily", "true");
        spec.success_exit_codes = vec![0, 3];
        let queues = JobSpec { overlap: Overlap::QueueAll, ..JobSpec::new("n", "@daily", "true") };
        let mut has_secret = JobSpec::new("n", "@daily", "true");
        has_secret.env.insert("A".into(), EnvValue::Secret("db".into()));
        let as_user = JobSpec { user: Some("deploy".into()), ..JobSpec::new("n", "@daily", "true") };
        for newer in [spec, queues, has_secret, as_user] {
            let text = SpecText::of(&newer).unwrap();
            let refused = serde_json::from_str::<OldSpec>(text.as_str()).unwrap_err().to_string();
            assert!(refused.contains("unknown variant `level 3`"), "{refused}");
            assert_eq!((text.level(), text.read().unwrap()), (3, newer));
            let later = SpecText::from_text(&text.as_str().replace("level 3", "level 99"));
            assert!(later.read().unwrap_err().to_string().contains("newer version"), "and so does this one");
            assert_eq!(text.replacing(&plain.read().unwrap()).unwrap(), plain, "the mark goes with the field");
        }
        let request = |url: &str| SpecText::of(&read(&format!(r#"{{"http": {{"url": {url}}}}}"#)).unwrap()).unwrap().level();
        assert_eq!((request(r#""http://a""#), request(r#"{"secret": "hook"}"#)), (3, 4));
    }

    #[test]
    fn an_edit_keeps_the_fields_of_a_newer_version() {
        let newer = SpecText::from_text(r#"{"command":"a","colour":{"red":1},"name":"n","schedule":"@daily"}"#);
        let mut spec = newer.read().unwrap();
        spec.command = Some("b".into());
        assert_eq!(newer.replacing(&spec).unwrap().as_str(), r#"{"colour":{"red":1},"command":"b","name":"n","schedule":"@daily"}"#);
    }
}
