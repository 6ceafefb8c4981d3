//! `chrono-flow import`: the IO around `chrono_flow_documents::import`.
//!
//! - `command` runs it: `input` reads the files, and `output` prints the result. `templates` writes Pod templates.

mod command;
mod input;
mod output;
mod templates;

pub use command::run;
