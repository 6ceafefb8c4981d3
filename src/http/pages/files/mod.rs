//! Importing and exporting documents: the IO around `chrono_flow_documents`.
//!
//! - `import` and `export` are the two pages. `existing` reads the objects, and `apply` changes them. Both go through the guard.
//! - `time_limit` ends a plan or an export that takes too long.

mod apply;
mod existing;
pub mod export;
pub mod import;
mod time_limit;
