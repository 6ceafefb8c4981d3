//! `chrono-flow apply` and `chrono-flow export`: files that describe the wanted state.
//!
//! - `command` and `export` are the two commands.
//! - `documents` reads the files, and `existing` the objects on the server. `kinds` has the kinds of objects. `plan` compares them.
//!
//! Invariants:
//! - If a document is invalid or refused, the others are still applied. But if a folder could not be paused, its jobs are not applied,
//!   because they would run.
//! - Objects are deleted only if every document was valid and applied. Otherwise, an object could be deleted because its document is
//!   invalid.
//! - Changes by others since the plan was made are not overwritten.

mod command;
mod documents;
mod existing;
mod export;
mod kinds;
mod plan;

pub use command::apply;
pub use documents::Documents;
pub use export::{export, yaml};
pub use kinds::{Kind, World};
