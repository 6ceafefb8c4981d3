//! The parts of the ledger about the results of occurrences (PROTOCOL K). A job whose work gets done has no entry, unless another job needs
//! it, or it has a deadline. `apply::health` has their rules.
//!
//! - `health`: the jobs in trouble. `alarm`: what their targets have heard. `report`: the content of such a message.
//! - `unreported`: the problems that get a message only later, or never. `undone_times`: the due times that are not done.
//! - `needed`: the results that `needs` asks for. `deadline`: those that `notify.finish_by` asks for.
//! - `repairs`: the repairs that have just ended. `digest`: the timers and deliveries that are not done.

mod alarm;
pub mod deadline;
mod digest;
mod health;
mod needed;
mod repairs;
mod report;
mod undone_times;
mod unreported;

pub(crate) use alarm::{Alarm, Alarms, Troubles, is_slow};
pub(crate) use digest::Digests;
pub use health::Healths;
pub use needed::{Awaited, Needed};
pub(crate) use repairs::EndedRepairs;
pub(crate) use report::Report;
pub use report::{Detail, Remark, TimerCount};
pub(crate) use undone_times::UndoneTimes;
pub(crate) use unreported::{BackfillFailures, DisplacedFire, DisplacedFires, LeftOutSteps, OverlapSkips};
