//! The oracle for the four promises of docs/guarantees.md. It knows only what users know, and uses no code of the product.
//!
//! - `story` is its input. `truth` works out which work was really done. `checks` compares that with what users were shown and told.
//! - `deadlines` does that for `finish_by`, and `steering` for final steps, idle work and `same_worker`.

mod checks;
mod deadlines;
mod steering;
mod story;
mod truth;

pub use checks::{Finding, Promise};
pub use story::{Ask, Call, Command, End, Look, Message, Ms, Shown, Story, Version, ms};
