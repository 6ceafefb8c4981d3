//! Callers, their rights, and the record of what they did.
//!
//! - `access`: roles on folders. `token`, `identity`, `invitation`: the ways to get them. `actor`: the names of callers.
//! - `audit`: the record of each change. `audit_object` and `folder_change`: the formats of its object.

pub mod access;
pub mod actor;
pub mod audit;
pub mod audit_object;
pub mod folder_change;
pub mod identity;
pub mod invitation;
pub mod token;
