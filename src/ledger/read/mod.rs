//! Answers questions about the ledger, for its own rules and for the engine. Nothing here changes it.
//!
//! The methods of `Ledger` itself are mostly those that releases have made public. A new question goes to the view of its topic, as in
//! `ledger.graph().root_of(job)`, or to the part that has all its facts, as in `ledger.flows().is_final_run(run)`.
//!
//! - Runs: their `kind`, their `ids`, their `inputs`, the `days` that they are for, and their `flows`.
//! - `graph`: the edges between jobs. `gate`, `overlap` and `precedence`: what a run waits for.
//! - `occurrences`: the work of jobs, with its `deadlines`. `repairs`: whether one may begin, with its `selection` of steps.
//! - `other_work`: manual runs and timers, compared with the due times of their job.
//! - `roll_backs`: the work that a handler takes back.
//! - `notifications`: rules and targets. `reminders`: the messages that are due. `stretched`: the run that a message shows for a flow.
//! - `calendars`, `backfills` and `timers`. `clock`: the effects of a wrong one. `earlier_ledger`: the work of a lost one.
//! - Settings: `policies`, `workers` with their `labels` and `invitations`, `rights` and `secrets`.

pub(crate) mod backfills;
pub(crate) mod calendars;
pub(crate) mod clock;
pub(crate) mod days;
pub(crate) mod deadlines;
pub(crate) mod earlier_ledger;
pub(crate) mod flows;
pub(crate) mod gate;
pub(crate) mod graph;
pub(crate) mod ids;
pub(crate) mod inputs;
pub(crate) mod invitations;
pub(crate) mod kind;
pub(crate) mod labels;
pub(crate) mod notifications;
pub(crate) mod occurrences;
pub(crate) mod other_work;
pub(crate) mod overlap;
pub(crate) mod policies;
pub(crate) mod precedence;
pub(crate) mod reminders;
pub(crate) mod repairs;
pub(crate) mod rights;
pub(crate) mod roll_backs;
pub(crate) mod secrets;
pub(crate) mod selection;
pub(crate) mod stretched;
pub(crate) mod timers;
pub(crate) mod workers;
