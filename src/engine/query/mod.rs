//! Answers questions about the ledger. Pure, and nothing here changes it.
//!
//! - `occurrences`: their runs in the ledger, and the plans for repairs.
//! - `search`: jobs by filter. `upcoming`: their next runs. `plan`: the next 24 hours. `due`: the runs that were due.
//! - `live_runs`: runs that the database does not have yet. `namers`: everything that names a notification target.
//! - `troubles`: what is wrong with the cluster. `spellings`: names in another Unicode form.
//! - `sorted`: jobs by name or by time. `time_zones`: the jobs that newer time zone data would move.
//! - `target_health`: the state of notification targets, and their troubles. `refusals`: the workers that controllers have refused.
//! - `recorded`: the settings that go into the database. `flow`: a run of a flow, and the ancestors of a step.
//! - `calendars`: the effects of their edits, and backfills.
//! - `policies`: those of folders, with their use.

pub mod calendars;
pub mod due;
pub mod flow;
pub mod live_runs;
pub mod namers;
pub mod occurrences;
pub mod plan;
pub mod policies;
pub mod recorded;
pub mod refusals;
pub mod search;
pub mod sorted;
pub mod spellings;
pub mod target_health;
pub mod time_zones;
pub mod troubles;
pub mod upcoming;
