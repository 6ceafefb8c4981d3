//! Finds out who calls, and what they may do.
//!
//! - `caller` identifies them, with `peer` for users of this machine. `origin` keeps other sites out.
//! - `guard` restricts engine and database to their rights. `revocation` ends their streams, and `refusals` logs the refused ones.

pub mod caller;
pub mod guard;
pub mod origin;
pub mod peer;
pub mod refusals;
