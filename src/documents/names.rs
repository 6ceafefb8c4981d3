//! Reads the names in documents, and matches them to the existing objects: exactly first, and then in Unicode's normal form C. Pure.

use std::collections::HashMap;
use std::collections::hash_map::Entry;
use std::sync::Arc;

use serde_json::{Map, Value};

use chrono_flow_api::views::fields::field;
use chrono_flow_model::Edge;
use chrono_flow_model::input::tree::FilePosition;
use chrono_flow_model::input::words;
use chrono_flow_model::jobs::folder::lies_in;
use chrono_flow_model::limits::NAME_CHARS_MAX;
use chrono_flow_model::text::alike::composed;
use chrono_flow_model::text::cut;

use super::kinds::{AFTER, CALENDAR, HOOK, Kind, LOCK, LOCKS, NEEDS};

/// The key of a kind, and a name.
type Name = (&'static str, String);

/// The existing objects.
pub type There = HashMap<Name, Arc<Value>>;

pub struct Names<'a> {
    there: &'a There,
    /// The existing names that are not in the normal form, by that form.
    respelled: HashMap<Name, &'a Name>,
    /// The first document of each object: by its existing name, or by the normal form of a new one.
    taken: HashMap<Name, FilePosition>,
}

impl<'a> Names<'a> {
    pub fn of(there: &'a There) -> Names<'a> {
        let mut odd: Vec<&Name> = there.keys().filter(|(_, name)| composed(name) != *name).collect();
        // Sorted, so that the choice among several is always the same.
        odd.sort_unstable();
        Names { there, respelled: odd.into_iter().map(|name| ((name.0, composed(&name.1)), name)).collect(), taken: HashMap::new() }
    }

    /// The name to use for a document, and its existing object or null. Fails if an earlier document is for the same object.
    pub fn take(&mut self, kind: &Kind, name: &str, place: &FilePosition) -> Result<(String, Arc<Value>), String> {
        let (there, normal) = (self.there, (kind.key, composed(name)));
        let find = |name: &Name| there.get_key_value(name);
        let found = find(&(kind.key, name.to_owned())).or_else(|| find(&normal)).or_else(|| find(self.respelled.get(&normal)?));
        match self.taken.entry(found.map_or(normal, |(name, _)| name.clone())) {
            Entry::Occupied(first) => {
                Err(format!("the {} `{}` is defined twice. Its first document: {}", kind.noun, cut(name, NAME_CHARS_MAX), first.get()))
            }
            Entry::Vacant(entry) => {
                entry.insert(place.clone());
                Ok(found.map_or_else(|| (name.to_owned(), Arc::default()), |((_, name), thing)| (name.clone(), thing.clone())))
            }
        }
    }

    /// The existing objects of a kind that have no document.
    pub fn left(&self, kind: &Kind) -> impl Iterator<Item = (&'a str, &'a Arc<Value>)> {
        let left = self.there.iter().filter(move |(name, _)| name.0 == kind.key && !self.taken.contains_key(*name));
        left.map(|((_, name), thing)| (name.as_str(), thing))
    }
}

pub fn lies_in_any_form(name: &str, folder: &str) -> bool {
    lies_in(&composed(name), &composed(folder))
}

/// The names in `after` and `needs`, or the job in the document of a hook.
pub fn linked_jobs(job: &Map<String, Value>) -> Vec<String> {
    let of_hook = job.get(HOOK).and(job.get("job")).map(text);
    [names(job.get(AFTER)), names(job.get(NEEDS)), Vec::from_iter(of_hook)].concat()
}

/// The locks and the calendar of a job: the key of the kind, and the name in Unicode's normal form C.
pub fn named_shared(job: &Map<String, Value>) -> Vec<(&'static str, String)> {
    let calendar = job.get(CALENDAR).filter(|name| !name.is_null()).map(|name| (CALENDAR, composed(&text(name))));
    names(job.get(LOCKS)).iter().map(|name| (LOCK, composed(name))).chain(calendar).collect()
}

fn text(name: &Value) -> String {
    name.as_str().map_or_else(|| name.to_string(), str::to_owned)
}

/// The names in a list, even if it is not normalized yet.
pub fn names(list: Option<&Value>) -> Vec<String> {
    match list {
        None | Some(Value::Null) => Vec::new(),
        Some(Value::Array(items)) => items.iter().map(|item| text(item.get(field!(Edge, job)).unwrap_or(item))).collect(),
        Some(other) => words::list(&text(other)).map(str::to_owned).collect(),
    }
}
