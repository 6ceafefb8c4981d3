//! The forms for a job, and for the notifications of a folder. Their fields come from the schema, so a new field needs no edit here.
//!
//! - `content`: the fields, their texts and their values.
//! - `controls`: the markup of fields. `offers`: the targets, workers and inherited settings that they list.
//! - `job` and `folder`: the pages. `preview`: the next runs. `released`: the functions of earlier releases.
//!
//! Invariants:
//! - A page shows the texts that the browser has sent, and never the values that they mean. So an error loses nothing.
//! - A value is in its widget only if it reads back from there unchanged. Otherwise its field shows it as YAML.

mod content;
mod controls;
mod folder;
mod job;
mod offers;
mod preview;
mod released;

pub use content::choices::{fill_job, left_empty, read_job};
pub use content::field::has_place;
pub use content::mistake::Mistake;
pub use content::read::Input;
pub use content::typed::Typed;
pub use content::yaml::{fill_yaml, read_yaml};
pub use folder::{FolderForm, fill_folder, folder_form, read_folder};
pub use job::{JobForm, View, job_form};
pub use offers::Offers;
pub use preview::Ahead;
pub use released::{Draft, Wrong, edit, fields_of_form, preview};
