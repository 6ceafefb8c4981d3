//! Settings are the values that the ledger keeps by kind and key, such as tokens, folders and targets.
//!
//! `kinds` defines each kind once. The ledger, backups, the audit, the guard and `apply` read that definition. No field has a default, so
//! a kind that leaves one out does not compile. `definition` has the types of these fields. `named` holds settings of any kind.

mod definition;
mod kinds;
pub mod named;

pub use definition::*;
pub use kinds::*;
