//! Importing and exporting documents: the IO around `chrono_flow_documents`.
//!
//! - `import` and `export` are the two pages.
//! - `server` is the trait `Server` over the guard: `existing` reads the objects for it, and `save` changes them.
//! - `time_limit` ends a plan or an export that takes too long.

mod existing;
pub mod export;
pub mod import;
mod save;
mod server;
mod time_limit;
