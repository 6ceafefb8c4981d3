//! Brings the values of a document into the forms of its schema: `90s` becomes 90, `Skip` becomes `skip`, and 8080 becomes text where text
//! is wanted. `form::check` then reports whatever is still wrong.

use jiff::Zoned;
use jiff::tz::TimeZone;
use serde_json::{Map, Value};

use crate::{Misfit, UnixMs, form};

use super::encoding::trim;
use super::numbers::{self, Unit};
use super::times::{self, Lasts, Toward};
use super::{dates, pairs, words};

/// A time in a document that depends on when it is read.
#[derive(Debug, PartialEq)]
pub struct Relative {
    pub path: String,
    pub at: UnixMs,
    pub lasts: Lasts,
}

/// Converts all values. Times are in the `time_zone` or the `CRON_TZ=` of the document, otherwise in the zone of `now`.
pub fn normalize(schema: &Value, fields: &mut Map<String, Value>, now: &Zoned) -> Result<Vec<Relative>, Misfit> {
    let mut reader = Reader { now: in_zone_of(fields, now), relative: Vec::new() };
    reader.object(schema, fields, "")?;
    Ok(reader.relative)
}

/// The present in the zone in which the times of this document are read.
pub fn in_zone_of(fields: &Map<String, Value>, now: &Zoned) -> Zoned {
    let text = |name: &str| fields.get(name).and_then(Value::as_str);
    let of_schedule = text("schedule").and_then(|schedule| schedule.split_whitespace().next()?.split_once("TZ=")).map(|(_, zone)| zone);
    let zone = text("time_zone").or(of_schedule).and_then(|zone| TimeZone::get(trim(zone)).ok());
    zone.map_or_else(|| now.clone(), |zone| now.with_time_zone(zone))
}

/// Converts the value of the field with this name. A value that is refused stays as it is.
pub fn normalized(schema: &Value, name: &str, value: &Value, now: &Zoned) -> Value {
    let mut read = value.clone();
    Reader { now: now.clone(), relative: Vec::new() }.value(schema, name, &mut read, name).map_or_else(|_| value.clone(), |()| read)
}

/// Converts and checks all values, and does not stop at an error. Removes the wrong values, and returns their errors.
pub fn sift(schema: &Value, fields: &mut Map<String, Value>, now: &Zoned) -> Vec<Misfit> {
    let mut found = Vec::new();
    Reader { now: in_zone_of(fields, now), relative: Vec::new() }.sift(schema, fields, "", &mut found);
    found
}

struct Reader {
    now: Zoned,
    relative: Vec<Relative>,
}

impl Reader {
    fn sift(&mut self, schema: &Value, fields: &mut Map<String, Value>, path: &str, found: &mut Vec<Misfit>) {
        let join = |name: &str| if path.is_empty() { name.to_owned() } else { format!("{path}.{name}") };
        let mut schema = schema.clone();
        let required = schema.as_object_mut().and_then(|schema| schema.shift_remove("required")).unwrap_or_default();
        let required = required.as_array().into_iter().flatten().filter_map(Value::as_str);
        found.extend(required.filter(|name| !fields.contains_key(*name)).map(|name| Misfit::Missing { path: join(name), instead: "" }));
        fields.retain(|name, value| match (&schema["properties"][name], value) {
            (inner, Value::Object(fields)) if form::takes(inner, "object") && !form::takes_secret(inner) => {
                self.sift(inner, fields, &join(name), found);
                true
            }
            (_, value) => {
                let mut alone = Map::from_iter([(name.clone(), value.take())]);
                let read = self.object(&schema, &mut alone, path);
                let mut alone = Value::Object(alone);
                let checked = read.and_then(|()| form::check(&schema, &alone, path));
                *value = alone[name].take();
                checked.map_err(|misfit| found.push(misfit)).is_ok()
            }
        });
        // Pairs also have limits for all of them together.
        if !schema["properties"].is_object() {
            found.extend(form::check(&schema, &Value::Object(fields.clone()), path).err());
        }
    }

    fn object(&mut self, schema: &Value, fields: &mut Map<String, Value>, path: &str) -> Result<(), Misfit> {
        for (name, value) in fields {
            let path = if path.is_empty() { name.clone() } else { format!("{path}.{name}") };
            match schema["properties"].get(name) {
                Some(schema) => self.value(schema, name, value, &path)?,
                // Users choose these names, so they say nothing about the value.
                None => self.value(&schema["additionalProperties"], "", value, &path)?,
            }
        }
        Ok(())
    }

    fn value(&mut self, schema: &Value, name: &str, value: &mut Value, path: &str) -> Result<(), Misfit> {
        let text = match value {
            _ if !schema.is_object() => return Ok(()),
            Value::Null => return Ok(()),
            Value::Object(fields) => return self.object(schema, fields, path),
            Value::Array(items) => return items.iter_mut().try_for_each(|item| self.value(&schema["items"], "", item, path)),
            Value::String(text) => text.clone(),
            Value::Bool(_) | Value::Number(_) => value.to_string(),
        };
        if let Some(days) = (name == "weekdays").then(|| dates::weekdays(&text)).flatten() {
            *value = serde_json::json!(days);
            return Ok(());
        }
        // The arguments of a program have no separator that is safe.
        if form::takes(schema, "array") && !["exec", "args"].contains(&name) && !trim(&text).is_empty() {
            *value = words::list(&text).collect();
            return self.value(schema, name, value, path);
        }
        if let Some(read) = self.scalar(schema, name, text, path)? {
            *value = read;
        }
        Ok(())
    }

    /// None if the text is not understood.
    fn scalar(&mut self, schema: &Value, name: &str, text: String, path: &str) -> Result<Option<Value>, Misfit> {
        let choices = form::choices(schema);
        let refuse = |allowed: String| Misfit::value(path, form::shown(&text.as_str().into()), allowed);
        Ok(match () {
            // The name of a job may be a number, and must not become an id.
            () if name == "job" && form::takes(schema, "integer") && form::takes(schema, "string") => None,
            () if form::takes(schema, "number") => {
                numbers::fraction(&text).map(|number| Unit::Count.read(&text).map_or(number.into(), Value::from))
            }
            () if form::takes(schema, "integer") => {
                let unit = Unit::of_field(name);
                match unit.read(&text) {
                    None if unit != Unit::Count => return Err(refuse(form::allowed(schema) + &unit.alternative())),
                    number => number.map(Value::from),
                }
            }
            () if form::takes(schema, "boolean") => words::boolean(&text).map(Value::from),
            () if !choices.is_empty() => words::choose(&text, choices, |(word, _)| word).map(|(word, _)| word.into()),
            () if schema["format"] == "date-time" => {
                let (at, lasts) = times::read(&text, &self.now, Toward::Future).map_err(refuse)?;
                self.relative.extend((lasts != Lasts::Forever).then(|| Relative { path: path.to_owned(), at, lasts }));
                Some(at.to_string().into())
            }
            () if form::takes(schema, "string") => {
                let has_no_blanks = name.ends_with("url") || ["time_zone", "issuer", "address", "secret"].contains(&name);
                Some(if has_no_blanks { trim(&text).into() } else { text.into() })
            }
            // A form leaves pairs as text if it can't read them. This gives the reason.
            () if schema["additionalProperties"].is_object() => {
                pairs_of_lines(schema, &text).map_err(|found| Misfit::value(path, found, "NAME=VALUE, with each name once"))?;
                None
            }
            () => None,
        })
    }
}

/// The pairs in one flag or one line. The error continues "found ".
pub fn pairs_of(schema: &Value, text: &str) -> Result<Vec<(String, Value)>, String> {
    let inner = &schema["additionalProperties"];
    if inner["format"] == "label-value" {
        return Ok(pairs::labels(text)?.into_iter().map(|(name, value)| (name.to_owned(), value.into())).collect());
    }
    let (name, value) =
        if form::takes(inner, "null") { pairs::split(text)? } else { pairs::pair(text).map(|(name, value)| (name, Some(value)))? };
    Ok(vec![(name.to_owned(), value.map_or(Value::Null, |value| form::value_of_pair(schema, value)))])
}

/// The pairs in the lines of a form.
pub fn pairs_of_lines(schema: &Value, text: &str) -> Result<Map<String, Value>, String> {
    let mut all = Map::new();
    for (index, line) in text.lines().enumerate().filter(|(_, line)| !line.trim().is_empty()) {
        for (name, value) in pairs_of(schema, line).map_err(|found| format!("in line {} {found}", index + 1))? {
            if all.insert(name.clone(), value).is_some() {
                return Err(format!("`{name}` twice"));
            }
        }
    }
    Ok(all)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::JobSpec;

    fn normal(mut job: Value) -> Result<Value, String> {
        let now = times::present("2026-12-17T15:00:00Z".parse().unwrap(), TimeZone::UTC);
        normalize(JobSpec::schema(), job.as_object_mut().unwrap(), &now).map_err(|misfit| misfit.to_string())?;
        Ok(job)
    }

    #[test]
    fn values_get_the_forms_of_the_schema_and_text_stays_text() {
        let typed = json!({
            "name": 42, "command": true, "exec": ["sleep", 5], "env": {"PORT": 8080, "V": "1.10", "T_s": "1h", "url": " a "}, "is_enabled": "No",
            "timeout_s": "1h30m", "kill_grace_s": 60.0, "memory_max_bytes": "512M", "cpu_max": "0.50", "overlap": "Queue-One",
            "http": {"url": "http://a\u{a0}", "method": "post", "expect_status": "200, 204"}, "notify": {"to": "ops", "on": ["Failure"]},
            "time_zone": "Asia/Tokyo ", "at": "2027-03-04 09:00", "retry": {"max_attempts": "3"}, "unknown": "1h",
        });
        let expected = json!({
            "name": "42", "command": "true", "exec": ["sleep", "5"], "env": {"PORT": "8080", "V": "1.10", "T_s": "1h", "url": " a "}, "is_enabled": false,
            "timeout_s": 5400, "kill_grace_s": 60, "memory_max_bytes": 536_870_912, "cpu_max": 0.5, "overlap": "queue_one",
            "http": {"url": "http://a", "method": "POST", "expect_status": [200, 204]}, "notify": {"to": ["ops"], "on": ["failure"]},
            "time_zone": "Asia/Tokyo", "at": "2027-03-04T00:00:00Z", "retry": {"max_attempts": 3}, "unknown": "1h",
        });
        assert_eq!(normal(typed), Ok(expected.clone()));
        assert_eq!(normal(expected.clone()), Ok(expected), "a second pass changes nothing");
    }

    #[test]
    fn other_values_stay_or_are_refused_with_the_forms_that_work() {
        let unread = json!({"exec": "sleep 5", "env": "A=1 B=2", "overlap": "never", "is_enabled": "maybe", "queue_max": "1h"});
        assert_eq!(normal(unread.clone()), Ok(unread));
        let in_tokyo = normal(json!({"schedule": "CRON_TZ=Asia/Tokyo @daily", "starts_at": "2027-01-01 08:00"}));
        assert_eq!(in_tokyo.unwrap()["starts_at"], "2026-12-31T23:00:00Z");
        assert!(normal(json!({"timeout_s": "1h30"})).unwrap_err().contains("such as `90s`"));
        assert!(normal(json!({"env": "A=1\nexport B=2"})).unwrap_err().contains("in line 2 `export` before `B`"));
    }
}
