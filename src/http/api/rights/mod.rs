//! Rights and their record.
//!
//! - `tokens`, `access`: tokens, and the rules for identity providers. `audit`: who changed what. `secrets`: the stored ones.
//! - `grants`: the roles in tokens and rules.

pub mod access;
pub mod audit;
pub mod grants;
pub mod secrets;
pub mod tokens;
