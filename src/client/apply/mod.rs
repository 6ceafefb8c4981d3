//! `chrono-flow apply` and `chrono-flow export`: the IO around `chrono_flow_api::documents`.
//!
//! - `command` and `export` are the two commands.
//! - `files` reads the documents, and `existing` the objects on the server. `send` sends the steps. `report` limits the messages.
//!
//! Objects are deleted only if every file was read, and every document was valid and applied. Otherwise, an object could be deleted because
//! its document is invalid.

mod command;
mod existing;
mod export;
mod files;
mod report;
mod send;

pub use command::apply;
pub use export::export;
pub use report::Screenful;
