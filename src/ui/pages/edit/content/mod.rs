//! The content of a form, without its markup.
//!
//! - `field`: the fields of a schema, with a widget for each. `words`: their labels and hints.
//! - `typed`: the texts in a form. `read` turns them into values, and `fill` turns values into them. `yaml` reads YAML for both views.
//! - `choices`: the fields of a job that exclude each other. `mistake`: an error, in words for people.

pub mod choices;
pub mod field;
pub mod fill;
pub mod mistake;
pub mod read;
pub mod typed;
mod words;
pub mod yaml;
