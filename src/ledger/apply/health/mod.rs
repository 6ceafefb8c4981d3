//! Judges occurrences, keeps the health of jobs, and tells their targets (PROTOCOL K).
//!
//! The end of a run is queued in its turn, and judged after its command. It passes these files in order:
//!
//! 1. `ends` finds the occurrences that it decides, and `steps` those in a flow. Each becomes a `work`.
//! 2. `judge` gives that to `needs`, to `finish_by` and to the health of its job. `digests` takes the work of timers instead.
//! 3. `alarms` tells the targets of a problem, and `recovery` of its end.
//!
//! Beside that path:
//! - `clock` has the messages that only the time causes. `deadlines` judges `finish_by`, for the jobs that `watches` finds.
//! - `due_times` notes those that are not done, and tells of fires that give way to other work.
//! - `half_done` tells of a flow that a pause has stopped.
//! - `rise` takes over the troubles of level 6, and `history` those of a lost ledger. Both make `stand_ins` for what is not known.
//! - `below_7` replaces all of this in a cluster of a lower level.

mod alarms;
mod below_7;
mod clock;
mod deadlines;
mod digests;
mod due_times;
mod ends;
mod half_done;
mod history;
mod judge;
mod recovery;
mod rise;
mod stand_ins;
mod steps;
mod watches;
mod work;

pub(super) use alarms::{report_backfill, tell_cut_off};
pub(super) use clock::{tell_due_messages, tell_pending_step, tell_slow};
pub(super) use deadlines::update_deadline;
pub(super) use digests::{dismiss_timers, recall_timers};
pub(super) use due_times::{inherit_due_times, tell_displaced};
pub(super) use ends::{fire_dropped, fire_skipped, forget_successes, judge_ends, late_success, row_corrected, run_ended};
pub(super) use history::{judge_lost_work, note_newest_done, recall_troubles};
pub(super) use judge::forget_job;
pub(super) use rise::take_over_level_6;
pub(super) use steps::{flow_ended, steps_rolled_back};
pub(super) use watches::{watch_folder, watch_job};
