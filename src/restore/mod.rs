//! Fills an empty data directory or database from a backup. It needs no server.
//!
//! - `command` talks to the user.
//! - `verified` reads the file twice: first to check all of it, then to write it. `pauses` finds what is paused in it.
//! - `destination` checks that the place is empty, and writes the secret.
//!
//! Invariants:
//! - Nothing is written before the whole file and the place are checked.
//! - All rows appear at once, together with the hold. An interrupted restore can be repeated.

pub mod command;
mod destination;
mod pauses;
mod verified;

pub use destination::Destination;
pub use verified::{Options, Verified};
