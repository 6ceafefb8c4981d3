//! Reads YAML and JSON, with the line of each value, and writes them so that they read back unchanged.
//!
//! - `documents` reads a file with several documents. `frame` splits it, and finds exports that are cut off.
//! - `json` and `yaml` are the two syntaxes. `advice` has the messages for mistakes in YAML.
//! - `node` has the rules that both share: scalars, keys and limits.
//! - `write` formats documents.
//!
//! Invariants:
//! - A scalar is a number or a boolean only if JSON writes it back exactly as it was typed. So `1.10`, `0755` and `True` are texts, and
//!   the schema of their field decides what they mean.
//! - A message never repeats a value, because it may be a secret.
//! - Time and memory grow linearly with the text, after aliases are expanded.

mod advice;
mod documents;
pub mod frame;
mod json;
mod node;
#[cfg(test)]
mod tests;
pub mod write;
mod yaml;

pub use documents::{Document, Documents, FilePosition};
pub use json::{BODY_VALUES_MAX, body};
