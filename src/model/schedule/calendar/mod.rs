//! Applies a calendar to the fires of a job (PROTOCOL J).
//!
//! - `rule` says where the calendar puts one instant, and `words` says why.
//! - `agenda` joins that with the fires, and with the moves and skips that the ledger remembers.
//! - `renumbered` finds the effects of an edit on `business_days`. `origins` finds the fires behind a run.
//! - `walk` goes through an agenda in the order of time. Decisions, previews and backfills all use it, so they agree.
//!
//! Invariant: a walk gives the same fates however it is cut into spans, if each span gets the moves of the earlier ones.

mod agenda;
mod origins;
mod renumbered;
mod rule;
mod walk;
mod words;

pub use agenda::{Agenda, Due};
pub use walk::Entry;
