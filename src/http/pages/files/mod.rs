//! Importing and exporting documents: the IO around `chrono_flow_api::documents`.
//!
//! - `import` and `export` are the two pages. `existing` reads the objects, and `apply` changes them. Both go through the guard.
//! - `aside` keeps the heavy work off the threads that serve requests.

mod apply;
mod aside;
mod existing;
pub mod export;
pub mod import;
