//! The settings of a hook: as users write them, as the ledger keeps them, and as the server returns them.

use std::collections::BTreeMap;

use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde::{Deserialize, Serialize};
use serde_json::json;

use crate::jobs::folder::{lies_in, split};
use crate::{JobId, JobSpec, Misfit, form, limits};

use super::call::CallCount;
use super::verify::Verify;

/// The parts of a pointer. Each costs one more pass over the payload.
const DEPTH_MAX: usize = 16;
const TEXT_BYTES_MAX: usize = 512;
const CONDITIONS_MAX: usize = 16;

/// An address at which another service starts one job.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize, JsonSchema)]
pub struct Hook {
    /// The name of the job that a call starts, with its later steps.
    #[schemars(length(min = 1, max = limits::NAME_CHARS_MAX), extend("format" = "name"))]
    pub job: String,
    /// The proof that the sender of a call has the key.
    #[serde(default)]
    pub verify: Verify,
    /// For each parameter, the JSON pointer to its value in the payload, such as `/repository/name`.
    #[serde(default)]
    #[schemars(schema_with = "texts::<{ limits::PARAMETERS_MAX }>")]
    pub parameters: BTreeMap<String, String>,
    /// JSON pointers, each with the text that its value must equal. Other calls start nothing.
    #[serde(default)]
    #[schemars(schema_with = "texts::<CONDITIONS_MAX>")]
    pub when: BTreeMap<String, String>,
    /// The most deliveries that each controller accepts in a minute.
    #[serde(default = "default_rate")]
    #[schemars(range(min = 1, max = 60_000))]
    pub rate_per_minute: u32,
}

fn default_rate() -> u32 {
    600
}

fn texts<const MAX: usize>(_: &mut SchemaGenerator) -> Schema {
    let text = json!({"type": "string", "x-max-bytes": TEXT_BYTES_MAX});
    json_schema!({"type": "object", "maxProperties": MAX, "propertyNames": text, "additionalProperties": text})
}

impl Hook {
    pub fn of_job(job: String) -> Hook {
        Hook { job, verify: Verify::default(), parameters: BTreeMap::new(), when: BTreeMap::new(), rate_per_minute: default_rate() }
    }

    /// Checks the pointers (RFC 6901).
    pub fn check(&self) -> Result<(), Misfit> {
        self.parameters.iter().try_for_each(|(name, pointer)| check_pointer(pointer, &format!("parameters.{name}")))?;
        self.when.keys().try_for_each(|pointer| check_pointer(pointer, "when"))
    }

    /// Checks that the flow declares these parameters, and that its first job needs no others.
    pub fn check_parameters(&self, first: &JobSpec, later: &[JobSpec]) -> Result<(), Misfit> {
        let declared = Vec::from_iter(later.iter().chain([first]).flat_map(|job| job.parameters.keys()).map(String::as_str));
        if let Some(name) = self.parameters.keys().find(|name| !declared.contains(&name.as_str())) {
            let hint = form::nearest(name, &declared).map(|near| format!(", such as `{near}`")).unwrap_or_default();
            return Err(Misfit::value(
                "parameters",
                format!("`{name}`"),
                format!("a parameter that the job or a later step declares{hint}"),
            ));
        }
        match first.declared().iter().find(|it| it.needs_value() && !self.parameters.contains_key(it.name)) {
            Some(needed) => Err(Misfit::Missing { path: format!("parameters.{}", needed.name), instead: ", which the job requires," }),
            None => Ok(()),
        }
    }
}

fn check_pointer(pointer: &str, field: &str) -> Result<(), Misfit> {
    let is_rooted = pointer.is_empty() || pointer.starts_with('/');
    let is_escaped = pointer.split('~').skip(1).all(|rest| rest.starts_with(['0', '1']));
    if is_rooted && is_escaped && pointer.matches('/').count() <= DEPTH_MAX && !pointer.contains(char::is_control) {
        return Ok(());
    }
    let allowed =
        format!("a JSON pointer with up to {DEPTH_MAX} parts, such as `/commits/0/id`. In a name, write `~` as `~0`, and `/` as `~1`");
    Err(Misfit::value(field, form::shown(&pointer.into()), allowed))
}

/// The key of a hook.
#[derive(Default, Serialize, Deserialize, JsonSchema)]
#[schemars(example = json!({}))]
pub struct HookKey {
    /// A key that you or the sender have chosen. Otherwise the server creates one when it needs one, and returns it once.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 16, max = 255), extend("x-secret" = true, "format" = "name"))]
    pub key: Option<String>,
}

/// A hook to create or replace. Without `key`, an existing hook keeps its key.
#[derive(Serialize, Deserialize, JsonSchema)]
#[schemars(example = json!({"job": "billing/invoices", "verify": "github", "when": {"/ref": "refs/heads/main"}}))]
pub struct NewHook {
    #[serde(flatten)]
    pub hook: Hook,
    #[serde(flatten)]
    pub key: HookKey,
}

/// A format. `hook.job` is the name that the job had when the rights were checked.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct StoredHook {
    pub hook: Hook,
    pub job_id: JobId,
}

impl StoredHook {
    /// The job that the hook `name` starts now. It reaches no job that its author could not start.
    pub fn job<'a>(&self, name: &str, name_of: impl Fn(JobId) -> Option<&'a str>, id_of: impl Fn(&str) -> Option<JobId>) -> Option<JobId> {
        match name_of(self.job_id) {
            Some(now) if is_in_folder_of(now, name) || split(now).0 == split(&self.hook.job).0 => Some(self.job_id),
            _ => id_of(self.name_of_substitute(name)?),
        }
    }

    /// If the hook `name` loses its job, it starts the job with this name.
    pub fn name_of_substitute(&self, name: &str) -> Option<&str> {
        is_in_folder_of(&self.hook.job, name).then_some(&self.hook.job)
    }
}

/// Whether `name` lies in the folder of `other`, or below it. Then every role on that folder counts for it too.
pub fn is_in_folder_of(name: &str, other: &str) -> bool {
    let folder = split(other).0;
    folder.is_empty() || lies_in(name, folder)
}

/// The path under which the key of a hook is sealed and stored. No secret of a job has such a path.
pub fn key_path(name: &str) -> String {
    format!("/{name}")
}

pub fn is_key_path(path: &str) -> bool {
    path.starts_with('/')
}

/// A hook as the server returns it.
#[derive(Clone, Serialize, Deserialize, JsonSchema)]
pub struct HookInfo {
    /// The name of the hook. It is a path, like the name of a job.
    pub name: String,
    #[serde(flatten)]
    pub hook: Hook,
    /// The job. null: it was deleted, or moved out of the hook's reach.
    pub job_id: Option<JobId>,
    /// The address for the sender.
    pub url: String,
    /// The key, only in the response to the request that has created it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub key: Option<String>,
    /// The reason why the hook can start nothing now, or why a step in another folder refuses its calls.
    pub problem: Option<String>,
    /// The calls by result, since the controllers started.
    pub calls: Vec<CallCount>,
}

impl HookInfo {
    /// For example `3 accepted, 1 filtered`.
    pub fn calls_in_words(&self) -> String {
        let counts = Vec::from_iter(self.calls.iter().map(CallCount::to_string));
        if counts.is_empty() { "none".to_owned() } else { counts.join(", ") }
    }
}
