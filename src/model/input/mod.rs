//! Text from people. Flags, files, forms and queries are all read here, by the rules in docs/input.md.
//!
//! - `encoding`: turns bytes into text.
//! - `tree`: reads YAML and JSON.

pub mod encoding;
pub mod tree;
