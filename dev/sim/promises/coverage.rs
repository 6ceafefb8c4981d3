//! Counts the pairs of fields and calls that have met in one flow, and finds those that the workload lacks.

use std::collections::BTreeSet;
use std::sync::LazyLock;

use chrono_flow_model::JobSpec;
use serde_json::Value;

/// Beginnings of the paths that the workload leaves out, each with its reason.
const LEFT_OUT: [(&str, &str); 13] = [
    ("/jobs/check", "it changes nothing"),
    ("/jobs/{id}/preview", "it changes nothing"),
    ("/schedules/preview", "it changes nothing"),
    ("/notifications/compare", "it changes nothing"),
    ("/backup", "it changes nothing"),
    ("/tokens", "rights are checked above the engine"),
    ("/sessions", "rights are checked above the engine"),
    ("/access", "rights are checked above the engine"),
    ("/workers/{worker}/invitation", "simulated workers have no certificates, and get their stay directly"),
    ("/targets/{target}/test", "it needs a real network, and is about no job"),
    ("/cluster/members", "the fault WipesController removes a member, and the histories of `suite` add one"),
    ("/cluster/forgive-clock", "the fault ForgivesClocks calls it"),
    ("/cluster/resume", "only a restored cluster accepts it: see `restoring`"),
];

#[derive(Default)]
pub struct Coverage {
    /// The fields and calls of each flow.
    pub flows: Vec<BTreeSet<String>>,
}

/// The fields of a job that differ from their defaults, such as `retry.backoff_s`.
pub fn fields_set(spec: &Value) -> impl Iterator<Item = String> {
    static DEFAULT: LazyLock<Value> = LazyLock::new(|| serde_json::to_value(JobSpec::default()).unwrap());
    fields().into_iter().filter(move |field| {
        let [value, default] = [spec, &DEFAULT].map(|job| field.split('.').fold(job, |outer, name| &outer[name]));
        value != default
    })
}

fn fields() -> Vec<String> {
    let with_inner = |(name, schema): (&'static String, _)| {
        properties(schema).into_iter().map(move |(inner, _)| format!("{name}.{inner}")).chain([name.clone()])
    };
    properties(JobSpec::schema()).into_iter().flat_map(with_inner).collect()
}

fn properties(schema: &'static Value) -> Vec<(&'static String, &'static Value)> {
    let named = schema["$ref"].as_str().and_then(|path| JobSpec::schema().pointer(&path[1..]));
    let others = schema["anyOf"].as_array().into_iter().flatten().chain(named);
    schema["properties"].as_object().into_iter().flatten().chain(others.flat_map(properties)).collect()
}

/// All fields and changing routes that have no reason to be left out. The table in the document is generated from the routes.
fn features() -> BTreeSet<String> {
    let cells = include_str!("../../../docs/api.md").lines().filter_map(|line| line.strip_prefix("| `")?.split(['`', '?']).next());
    let changes = |route: &&str| match route.split_once(' ') {
        Some(("POST" | "PUT" | "PATCH" | "DELETE", path)) => !LEFT_OUT.iter().any(|(start, _)| path.starts_with(start)),
        _ => false,
    };
    let all = BTreeSet::from_iter(cells.filter(changes).map(String::from).chain(fields()));
    assert!(all.contains("POST /jobs") && all.contains("fan_out.shards"), "can't read the routes or the fields");
    all
}

impl Coverage {
    pub fn missing(&self) -> Vec<String> {
        features().into_iter().filter(|it| !self.have_met(it, it)).collect()
    }

    fn have_met(&self, one: &str, other: &str) -> bool {
        self.flows.iter().any(|flow| flow.contains(one) && flow.contains(other))
    }

    pub fn report(&self) -> String {
        let all = features();
        let pairs = all.iter().flat_map(|one| all.iter().filter(move |other| one < *other).map(move |other| (one, other)));
        let (met, unmet): (Vec<_>, Vec<_>) = pairs.partition(|(one, other)| self.have_met(one, other));
        format!("{} pairs have met in one flow, and {} have not: {:?}", met.len(), unmet.len(), &unmet[..unmet.len().min(20)])
    }
}
