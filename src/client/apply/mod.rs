//! `chrono-flow apply` and `chrono-flow export`: files that describe the wanted state.
//!
//! - `command` and `export` are the two commands.
//! - `files` reads the documents, and `existing` the objects on the server. `names` matches them.
//! - `kinds` has the kinds of objects, and `settings` the rules for those that are not jobs.
//! - `plan` makes the steps, with the `changes` of their fields. `rehearsal` answers in place of the server in a dry run.
//! - `report` limits the messages.
//!
//! Invariants:
//! - If a document is invalid or refused, the others are still applied. But if a folder could not be paused, its jobs are not applied,
//!   because they would run.
//! - Objects are deleted only if every file was read, and every document was valid and applied. Otherwise, an object could be deleted
//!   because its document is invalid.
//! - Changes by others since the plan was made are not overwritten.

mod changes;
mod command;
mod existing;
mod export;
mod files;
mod kinds;
mod names;
mod plan;
mod rehearsal;
mod report;
mod settings;

pub use crate::model::input::tree::Documents;
pub use command::apply;
pub use export::export;
pub use kinds::{Kind, World};
pub use report::{Screenful, cut};
