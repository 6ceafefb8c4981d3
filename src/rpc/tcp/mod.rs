//! TCP connections between nodes.
//!
//! - `dial` opens them and `listen` accepts them, with the settings of `socket`.
//! - `unauthenticated` limits the callers that have not identified themselves, and `complaints` the warnings about them.

pub mod complaints;
pub mod dial;
pub mod listen;
pub mod socket;
pub mod unauthenticated;
