//! Jobs and their folders.
//!
//! - `spec`: the fields of a job. `rules`: checks across fields. `spec_text`: the stored form. `cores`: a limit of processor time.
//! - `spec_json`: a job as JSON. `sparse`: writes the fields that differ from their defaults. `parameters`: their rules.
//! - `request`: the request of an HTTP job. `revision`: a job with its id, at one of its revisions.
//! - `folder`: folders and their settings. `namer`: the jobs, folders and rules that name a notification target.
//! - `order`: the orders of lists of jobs. `warning`: a likely mistake, with its code.
//! - `container`: the field for a container. `container_checks`: its rules.
//! - `step_refusal`: the note that a step has refused the values of another folder.

pub(crate) mod container;
pub(crate) mod container_checks;
pub mod cores;
pub mod folder;
pub mod namer;
pub mod order;
pub mod parameters;
pub mod request;
pub mod revision;
pub mod rules;
pub mod sparse;
pub mod spec;
mod spec_json;
pub mod spec_text;
pub mod step_refusal;
pub mod warning;
