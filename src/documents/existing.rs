//! Says which existing objects a plan needs, and keeps them.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::sync::Arc;

use serde_json::Value;

use chrono_flow_api::views::fields::field;
use chrono_flow_api::views::targets::{CompareSecrets, SameSecrets};
use chrono_flow_model::form::shorten;
use chrono_flow_model::input::tree::Document;
use chrono_flow_model::notifications::target::HIDDEN;
use chrono_flow_model::{AccessRule, Grant};

use super::kinds::{KINDS, Kind};
pub use super::names::{There, lies_in_any_form};
use super::ties::named_shared;

/// The names in the documents of one kind.
pub fn names<'a>(documents: &'a [Document], kind: &Kind) -> Vec<Cow<'a, str>> {
    let own = documents.iter().filter(|document| std::ptr::eq(Kind::of(&document.fields), kind));
    own.filter_map(|document| kind.name_in(&document.fields).ok()).collect()
}

/// Whether a plan needs all locks, or all calendars: a document names one, or an existing job does.
pub(crate) fn is_named(kind: &Kind, documents: &[Document], there: &There) -> bool {
    let mut all = documents.iter().map(|document| &document.fields).chain(there.values().filter_map(|thing| thing.as_object()));
    kind.is_shared() && all.any(|fields| named_shared(fields).iter().any(|(key, _)| *key == kind.key))
}

/// The folders in the grants of a document.
pub fn granted_folders(document: &Document) -> impl Iterator<Item = &str> {
    let grants = document.fields.get(field!(AccessRule, grants)).and_then(Value::as_array);
    grants.into_iter().flatten().filter_map(|grant| Some(grant[field!(Grant, folder)].as_str()?.trim_end_matches('/')))
}

/// The kinds in the order in which to read them: jobs before what they name.
pub(crate) fn kinds() -> Vec<&'static Kind> {
    let mut kinds: Vec<&Kind> = KINDS.iter().collect();
    kinds.sort_by_key(|kind| kind.is_shared());
    kinds
}

/// Adds an object in the form of the API.
pub fn add(there: &mut There, kind: &Kind, mut thing: Value) {
    if let Some(job) = thing.as_object_mut().filter(|_| kind.is_job()) {
        shorten(job, kind.schema());
    }
    there.insert((kind.key, kind.name_of(&thing).to_owned()), Arc::new(thing));
}

/// Replaces secrets that the server already has by `***`, which stands for the stored ones. Nobody can read them, so the server compares.
pub fn hide_known_secrets(documents: &mut [Document], there: &There, compare: impl Fn(CompareSecrets) -> SameSecrets) {
    for Document { fields, .. } in documents {
        let kind = Kind::of(fields);
        let is_secret = |(name, value): &(&String, &Value)| kind.schema()["properties"][name]["x-write-only"] == true && **value != HIDDEN;
        let texts = fields.iter().filter(is_secret).filter_map(|(name, value)| Some((name.clone(), value.as_str()?.to_owned())));
        let secrets: BTreeMap<String, String> = texts.collect();
        let Some(name) = kind.name_in(fields).ok().filter(|_| !secrets.is_empty()).map(Cow::into_owned) else { continue };
        if there.contains_key(&(kind.key, name.clone())) {
            let SameSecrets { same } = compare(CompareSecrets { target: (!kind.is_setting).then_some(name), secrets });
            fields.extend(same.into_iter().map(|name| (name, HIDDEN.into())));
        }
    }
}
