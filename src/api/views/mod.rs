//! The JSON bodies that both the server and the client use, so that they can't disagree about a field. Pure.
//!
//! - `jobs`, `runs`, `cluster` with `status`, `rights`, `secrets`, `targets`, `calendars`: requests and responses, by noun.
//! - `problem`: errors. `warnings`: likely mistakes. `events`: followed output.
//! - `summaries`: the parts of `Run`, `ClusterInfo` and other public types that the client reads.
//! - `open`: a value of an enum that only a newer server may know. `fields`: checked names of fields. `escape`: text in URLs.
//!
//! The comments on fields are the descriptions in `/openapi.json`.
//!
//! The client also talks to older and newer servers:
//! - A new field of a response needs a default. `#[schemars(!default)]` keeps it required in `/openapi.json`.
//! - A new field of a request must be left out while it is not used.
//! - Enums of `model` refuse unknown values. So a response takes a type that contains one as a parameter, and the client puts in its
//!   summary.

pub mod calendars;
pub mod cluster;
pub mod escape;
pub mod events;
pub mod fields;
pub mod jobs;
pub mod open;
pub mod problem;
pub mod rights;
pub mod runs;
pub mod secrets;
pub mod status;
pub mod summaries;
pub mod targets;
pub mod warnings;
