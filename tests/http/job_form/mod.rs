//! Tests of the forms for a job and for a folder.
//!
//! - `page`: a form as a browser without scripts holds and sends it.
//! - `fields`: the widgets and errors. `views`: YAML, copies and folders. `unchanged`: random jobs.

mod fields;
mod page;
mod unchanged;
mod views;
