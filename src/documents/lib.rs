//! Documents describe the wanted state: jobs and settings. The client and the pages share this code, and add the IO. Pure.
//!
//! - `kinds` has the kinds of objects, and `settings` the rules for those that are not jobs. `fields` measures and describes fields.
//! - `apply` reads the existing objects, and takes the steps of a plan. The client and the pages each implement its trait `Server`.
//! - `existing` says what to read from the server, and `names` matches it to the documents.
//! - `plan` makes the steps, with the `changes` of their fields. `turns` orders them. `rehearsal` finds those that the server would refuse.
//! - `ties` checks and ranks the steps of jobs that name other jobs, locks or calendars.
//! - `calendars` has those that the next runs in a plan go by, and reads the files of `calendar import`.
//! - `export` writes documents for existing objects. `import` converts the schedules of other programs to documents.
//! - `pasted` reads the text in the form of a page, and `preview` has everything that the page shows about its plan.
//! - `review` finds the warnings of a plan, and checks files without a server.
//! - `fuzz`: entry points for the fuzz targets.
//!
//! Invariants:
//! - If a document is invalid or refused, the others are still applied. But if a folder could not be paused, its jobs are not applied,
//!   because they would run.
//! - New jobs are created in the order of their documents, so their ids have that order. But a job comes after those that it names.
//! - Changes of jobs by others since the plan was made are not overwritten.

pub mod apply;
pub mod calendars;
pub mod changes;
pub mod existing;
pub mod export;
pub mod fields;
pub mod fuzz;
pub mod import;
pub mod kinds;
mod names;
pub mod pasted;
pub mod plan;
pub mod preview;
pub mod rehearsal;
pub mod review;
pub mod settings;
pub mod ties;
mod turns;
