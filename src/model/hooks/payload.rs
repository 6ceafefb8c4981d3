//! Takes values out of a payload by JSON pointers. It builds no tree, and converts no number: a value is a piece of the sender's text.

use std::borrow::Cow;
use std::collections::BTreeMap;

use serde::de::IgnoredAny;
use serde_json::{Deserializer, json};
use url::form_urlencoded;

use crate::text::visible;
use crate::{Values, form, limits};

use super::call::{Call, CallResult, Refused};
use super::hook::Hook;
use super::verify::Verify;

#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Selection {
    Start(Values),
    /// With the reason.
    Filtered(String),
}

impl Hook {
    /// Applies `when` and `parameters` to a verified call.
    pub fn select(&self, call: &Call) -> Result<Selection, Refused> {
        if self.verify == Verify::Github && call.header("x-github-event") == Some("ping") {
            return Ok(Selection::Filtered("it is a ping of GitHub".into()));
        }
        self.read(call).map_err(|why| CallResult::Invalid.because(why))
    }

    fn read(&self, call: &Call) -> Result<Selection, String> {
        let pointers = Vec::from_iter(self.when.keys().chain(self.parameters.values()).map(String::as_str).filter(|it| !it.is_empty()));
        let json = if pointers.is_empty() { Cow::from("") } else { json_of(call)? };
        let mut payload = Payload { call, found: BTreeMap::new() };
        payload.collect(json.trim(), 0, &pointers)?;

        // Another kind of event may lack some pointers. So a value that differs counts first.
        for (pointer, wanted) in &self.when {
            if let Some(text) = payload.text(pointer).ok().filter(|text| text != wanted && !payload.is_boolean(pointer, wanted)) {
                return Ok(Selection::Filtered(visible(&format!("`{pointer}` is {}, not `{wanted}`", form::shown(&text.into()))).into()));
            }
        }
        self.when.keys().try_for_each(|pointer| payload.text(pointer).map(drop))?;

        let mut values = Values::new();
        let mut bytes = 0;
        for (name, pointer) in &self.parameters {
            let text = payload.parameter(pointer)?;
            bytes += name.len() + text.len();
            if bytes > limits::ENV_BYTES_MAX {
                return Err(format!("with `{name}`, the parameters have {bytes} bytes; allowed: {} bytes", limits::ENV_BYTES_MAX));
            }
            values.insert(name.clone(), text);
        }
        Ok(Selection::Start(values))
    }
}

/// Valid JSON. No signature covers `Content-Type`, and `curl -d` calls everything a form. So the body counts first.
fn json_of(call: &Call) -> Result<Cow<'_, str>, String> {
    let kind = call.header("content-type").unwrap_or_default().to_ascii_lowercase();
    if kind.starts_with("multipart/") && call.body.trim_ascii_start().starts_with(b"--") {
        return Err("the body is multipart. Send JSON, or a form as application/x-www-form-urlencoded".into());
    }
    let text = text_of(call)?.trim_start_matches('\u{feff}');
    let is_form = kind.starts_with("application/x-www-form-urlencoded");
    let json = if is_form && !text.trim_start().starts_with(['{', '[']) { json_of_form(text)?.into() } else { Cow::from(text) };
    serde_json::from_str::<IgnoredAny>(&json).map_err(|error| format!("the payload is not valid JSON: {error}"))?;
    Ok(json)
}

/// GitHub sends its JSON in the only field, `payload`. Any other form is an object of texts.
fn json_of_form(text: &str) -> Result<String, String> {
    let fields = form_urlencoded::parse(text.as_bytes());
    let json = if text.starts_with("payload=") && !text.contains('&') {
        String::from_iter(fields.map(|(_, value)| value))
    } else {
        let members = String::from_iter(fields.map(|(name, value)| format!("{}:{},", json!(name), json!(value))));
        format!("{{{}}}", members.trim_end_matches(','))
    };
    // The decoder replaces invalid bytes in silence.
    let marks = |text: &str| text.matches(char::REPLACEMENT_CHARACTER).count();
    if marks(&json) > marks(text) + text.to_ascii_uppercase().matches("%EF%BF%BD").count() {
        return Err("a field of the form is not UTF-8".into());
    }
    Ok(json)
}

fn text_of(call: &Call) -> Result<&str, String> {
    str::from_utf8(&call.body).map_err(|_| "the body is not UTF-8. Send it without compression".to_owned())
}

struct Payload<'a> {
    call: &'a Call,
    /// The JSON at each pointer, and on the way to it.
    found: BTreeMap<&'a str, &'a str>,
}

impl<'a> Payload<'a> {
    /// The first `done` bytes of each pointer lead to `json`.
    fn collect(&mut self, json: &'a str, done: usize, pointers: &[&'a str]) -> Result<(), String> {
        let mut wanted: BTreeMap<String, (&str, Vec<&str>)> = BTreeMap::new();
        for pointer in pointers {
            let Some(part) = pointer[done..].split('/').nth(1) else { continue };
            let path = &pointer[..done + 1 + part.len()];
            wanted.entry(part.replace("~1", "/").replace("~0", "~")).or_insert((path, Vec::new())).1.push(pointer);
        }
        for (name, value) in members(json).take_while(|_| !wanted.is_empty()) {
            let Some((path, below)) = name.and_then(|name| wanted.get(&name)) else { continue };
            if self.found.insert(path, value).is_some() {
                return Err(format!("the payload has `{path}` twice"));
            }
            self.collect(value, path.len(), below)?;
        }
        Ok(())
    }

    fn text(&self, pointer: &str) -> Result<String, String> {
        match self.found.get(pointer) {
            None if pointer.is_empty() => text_of(self.call).map(str::to_owned),
            None => Err(format!("the payload has no `{pointer}`")),
            Some(json) if json.starts_with('"') => serde_json::from_str(json).map_err(|_| format!("`{pointer}` is not valid Unicode")),
            Some(json) => Ok((*json).to_owned()),
        }
    }

    /// YAML also spells its booleans `False` and `TRUE`, and a document keeps that spelling.
    fn is_boolean(&self, pointer: &str, wanted: &str) -> bool {
        self.found.get(pointer).is_some_and(|json| matches!(*json, "true" | "false") && json.eq_ignore_ascii_case(wanted))
    }

    fn parameter(&self, pointer: &str) -> Result<String, String> {
        match self.text(pointer)? {
            _ if self.found.get(pointer) == Some(&"null") => Err(format!("`{pointer}` is null, and a parameter needs a value")),
            text if text.contains('\0') => Err(format!("`{pointer}` has a NUL character, which no parameter can hold")),
            text => Ok(text),
        }
    }
}

/// The values of a valid object or array, with their names or indexes. A name is None if it is not valid Unicode.
fn members(json: &str) -> impl Iterator<Item = (Option<String>, &str)> {
    let mut rest = json.strip_prefix(['{', '[']).unwrap_or_default();
    let mut next = move || {
        let text = rest.trim_start_matches([' ', '\t', '\r', '\n', ',', ':']);
        let mut values = Deserializer::from_str(text).into_iter::<IgnoredAny>();
        values.next()?.ok()?;
        let (value, after) = text.split_at(values.byte_offset());
        rest = after;
        Some(value)
    };
    (0usize..).map_while(move |index| {
        let name = if json.starts_with('{') { serde_json::from_str(next()?).ok() } else { Some(index.to_string()) };
        Some((name, next()?))
    })
}
