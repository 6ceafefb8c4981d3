//! `chrono-flow apply`, `check`, `schema` and `export`: the IO around `chrono_flow_documents`.
//!
//! - `command`, `check` and `export` are the commands.
//! - `files` reads the documents.
//! - `server` is the trait `Server` over HTTP: `existing` reads the objects for it, and `send` sends the steps.
//! - `summary` counts the results, and `report` limits the messages. `timers` finds the steps that need `--force`.
//! - `twins` finds the new jobs that would run beside an old copy. `foresee` asks the server before a dry run.
//!
//! Objects are deleted only if every file was read, and every document was valid and applied. Otherwise, an object could be deleted because
//! its document is invalid.

mod check;
mod command;
mod existing;
mod export;
mod files;
mod foresee;
mod report;
mod send;
mod server;
mod summary;
mod timers;
mod twins;

pub use check::{check, schema};
pub use command::apply;
pub use export::export;
pub use report::Screenful;
