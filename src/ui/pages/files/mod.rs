//! Importing and exporting documents.
//!
//! - `import`: the form for a pasted text. `plan`: its plan, or its result. `export`: the YAML of jobs and settings.
//! - `pieces`: markup that they share.

pub mod export;
pub mod import;
mod pieces;
mod plan;
