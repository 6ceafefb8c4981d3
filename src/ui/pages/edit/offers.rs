//! The things that a form knows beside its own input: targets, workers, and the notifications that the folders above pass on.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Map, Value};

use crate::widgets::{listed, plural};
use chrono_flow_model::worker::{NAME_LABEL, selects};
use chrono_flow_model::{Notify, WorkerId};

use super::content::field::{Field, TARGETS};

#[derive(Default)]
pub struct Offers {
    /// The names and kinds of the targets that the reader may name here.
    pub targets: Vec<(String, &'static str)>,
    /// The settings of the folders above, the innermost first. `""` stands for all jobs.
    pub inherited: Vec<(String, Notify)>,
    /// The reader may not see all of these folders.
    pub is_partly_hidden: bool,
    /// The workers that serve the folder, with their labels.
    pub workers: Vec<(WorkerId, BTreeMap<String, String>)>,
    /// Some of the jobs and locks that the reader may name.
    pub jobs: Vec<String>,
    pub locks: Vec<String>,
    pub calendars: Vec<String>,
    /// The zone of a job that names none.
    pub time_zone: String,
    /// Whether the edited job is paused.
    pub is_paused: bool,
    /// Only the timers of the job have kept it from being saved.
    pub can_force: bool,
}

impl Offers {
    /// The value that a field of `notify` inherits, and the place where it is set.
    pub(super) fn inherited(&self, field: &Field) -> Option<(Value, String)> {
        let name = field.path.strip_prefix("notify.")?;
        self.inherited.iter().find_map(|(folder, notify)| {
            let value = serde_json::to_value(notify).ok()?.get(name).filter(|value| !value.is_null())?.clone();
            Some((value, if folder.is_empty() { "all jobs".to_owned() } else { format!("the folder `{folder}`") }))
        })
    }

    /// The text of an empty field, if it depends on the server.
    pub(super) fn placeholder(&self, field: &Field) -> Option<String> {
        match field.path.as_str() {
            "time_zone" => Some(self.time_zone.clone()),
            "is_enabled" => Some(if self.is_paused { "Stays paused" } else { "Stays active" }.to_owned()),
            _ => self.inherited(field).map(|(value, _)| field.in_words(&value)),
        }
    }

    /// A sentence that follows the hint of a field. `document` is the content of the form.
    pub(super) fn note(&self, field: &Field, document: &Map<String, Value>) -> Option<String> {
        Some(match (field.path.as_str(), self.inherited(field)) {
            ("worker_selector", _) => self.workers_in_words(field.value_in(document).and_then(Value::as_object)),
            (TARGETS, inherited) => {
                let told = inherited.map_or("nobody is told".to_owned(), |(to, place)| format!("{}, as set for {place}", told(&to)));
                let hidden = if self.is_partly_hidden { " A folder above that you can’t see may name others." } else { "" };
                let none = if self.targets.is_empty() { " An admin can add targets under Notifications." } else { "" };
                format!("Without a tick, {told}.{hidden}{none}")
            }
            ("notify.on", Some((on, place))) => format!("Without a tick: {}, as set for {place}.", field.in_words(&on)),
            ("notify.on", None) => "Without a tick: failure, recovery, missed run, and each event whose time is set.".to_owned(),
            (_, inherited) => inherited.map(|(value, place)| format!("If empty: {}, as set for {place}.", field.in_words(&value)))?,
        })
    }

    pub(super) fn labels(&self) -> BTreeSet<(&str, &str)> {
        self.workers.iter().flat_map(|(_, labels)| labels).map(|(name, value)| (name.as_str(), value.as_str())).collect()
    }

    fn workers_in_words(&self, wanted: Option<&Map<String, Value>>) -> String {
        let labels = named(self.labels().iter().map(|(name, value)| format!("{name}={value}")).collect());
        let labels = if labels.is_empty() { "No worker has labels.".to_owned() } else { format!("Workers have {labels}.") };
        let Some(wanted) = wanted else {
            return format!("Without labels, any worker runs the job. {labels} The label `{NAME_LABEL}` chooses one by its name.");
        };
        let wanted = wanted.iter().map(|(name, value)| (name.clone(), value.as_str().unwrap_or_default().to_owned())).collect();
        let fitting: Vec<String> =
            self.workers.iter().filter(|(id, has)| selects(&wanted, id, has)).map(|(id, _)| id.to_string()).collect();
        match fitting.len() {
            0 => format!("No worker has these labels now, so runs would wait. {labels}"),
            count => format!("{} {} these labels.", named(fitting), plural(count, "has", "have")),
        }
    }
}

/// For example `` `ops` is told``.
pub fn told(targets: &Value) -> String {
    let names: Vec<String> = targets.as_array().into_iter().flatten().filter_map(Value::as_str).map(str::to_owned).collect();
    match names.len() {
        0 => "nobody is told".to_owned(),
        count => format!("{} {} told", named(names), plural(count, "is", "are")),
    }
}

fn named(names: Vec<String>) -> String {
    listed(names.iter().map(|name| format!("`{name}`")))
}
