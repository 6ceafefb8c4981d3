//! Callers, their rights, and the record of what they did.
//!
//! - `access`: roles on folders. `token`, `identity`, `invitation`: the ways to get them. `actor`: the names of callers.
//! - `audit`: the record of each change. `folder_change`: such records about folders.

pub mod access;
pub mod actor;
pub mod audit;
pub mod folder_change;
pub mod identity;
pub mod invitation;
pub mod token;
