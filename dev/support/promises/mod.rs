//! The oracle for the four promises of docs/guarantees.md. It knows only what users know, and uses no code of the product.
//!
//! - `story` is its input. `truth` works out which work was really done. `checks` compares that with what users were shown and told.
//! - `deadlines` does that for `finish_by`, and `steering` for final steps, idle work and `same_worker`.
//! - `timers` does it for timers and the deliveries of hooks.

mod checks;
mod deadlines;
mod steering;
mod story;
mod timers;
mod truth;

pub use checks::{Finding, Promise};
pub use story::{Answer, Ask, Call, Command, Digest, Edit, End, Look, Message, Ms, News, Shown, Story, TimerCall, Version, ms};
