//! Rights and their record.
//!
//! - `tokens`, `access`: tokens, and the rules for identity providers. `audit`: who changed what.

pub mod access;
pub mod audit;
pub mod tokens;
