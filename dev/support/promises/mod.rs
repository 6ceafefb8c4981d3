//! The oracle for the four promises of docs/guarantees.md. It knows only what users know, and uses no code of the product.
//!
//! - `story` is its input. `truth` works out which work was really done. `checks` compares that with what users were shown and told.
//! - `deadlines` does that for `finish_by`, and `steering` for final steps, idle work and `same_worker`.
//! - `timers` does it for timers and the deliveries of hooks, and `repairs` for `repair` and for advice.
//! - `roll_backs` knows `undoes` and pauses. `other_work` knows manual runs with other parameters.

mod checks;
mod deadlines;
mod other_work;
mod repairs;
mod roll_backs;
mod steering;
mod story;
mod timers;
mod truth;

pub use checks::{Finding, Promise};
pub use story::{
    Answer, Ask, Call, Command, Digest, Edit, End, Look, Message, Ms, News, Paste, Repair, RepairAnswer, Shown, Story, TimerCall, Version,
    ms,
};
