//! Callers, and what they may do.
//!
//! - `caller`: a caller with its rights. `peer` recognizes users of this machine. `origin` keeps other sites out.
//! - `guard` restricts engine and database to the rights of a caller. `refusals` logs refused requests.

pub mod caller;
pub mod guard;
pub mod origin;
pub mod peer;
pub mod refusals;
