//! Converts the jobs of programs that keep them as JSON or YAML. Pure.
//!
//! - `reader`: the only way to a value of the input. It reports everything that an importer did not take.
//! - `job`: the steps that all importers share. `go`: the notations of programs in Go.
//! - The importers: `kubernetes` with `pod` and `pod_template`, `dkron`, and `cronicle` with `cronicle_export`, `cronicle_plugin` and
//!   `cronicle_timing`.
//! - `tests`: the tests that apply to all importers.

pub mod cronicle;
mod cronicle_export;
mod cronicle_plugin;
mod cronicle_timing;
pub mod dkron;
mod go;
mod job;
pub mod kubernetes;
mod pod;
mod pod_template;
mod reader;
#[cfg(test)]
mod tests;
