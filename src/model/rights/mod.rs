//! Callers, their rights, and the record of what they did.
//!
//! - `role`: the table of permits. `grant`: a role on a folder or a job. `access`: all rights of a caller.
//! - `token`, `identity`, `invitation`: the ways to get them. `sponsor`: the end of an owner's tokens. `actor`: the names of callers.
//! - `accounts`: the users of a worker.
//! - `audit`: the record of each change. `audit_object` and `folder_change`: the formats of its object.
//! - `owned_target`: the limits of an owner's target.

pub mod access;
pub mod accounts;
pub mod actor;
pub mod audit;
pub mod audit_object;
pub mod folder_change;
pub mod grant;
pub mod identity;
pub mod invitation;
mod owned_target;
pub mod role;
pub mod sponsor;
pub mod token;
