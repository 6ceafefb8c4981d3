//! The life of a run in the ledger.
//!
//! - `open` opens runs, and lets fires wait. `parameters` keeps their values.
//! - `reports` takes the ends that workers report, and `retry` decides about the next attempt. `cancel` takes runs back.
//! - `end` closes every run, whatever has ended it. `members` tells its flow. `roll_back` takes back the work before a handler.
//! - `late` corrects a run that was closed as lost. `record` keeps the rows until the database has them.

mod cancel;
mod end;
mod late;
mod members;
mod open;
mod parameters;
mod record;
mod reports;
mod retry;
mod roll_back;

pub(super) use cancel::{cancel, cancel_run, pause_runs, recall, recall_all, take_in};
pub(super) use end::{close, end_run, end_waiting};
pub(super) use late::{correct, spared, take_late_success};
pub(super) use members::{note_worker_of_flow, stop_group};
pub(super) use open::{assign, assign_to, change_run, insert_open, open_run, still_fits, stop_waiting, trigger, wait};
pub(super) use parameters::{note_images, note_sources, set_parameters};
pub(super) use record::{add_row, forget_output, recorded};
pub(super) use reports::{close_reported, give_up, take_in_unstarted};
pub(super) use retry::end_attempt;
