//! The pages about rights.
//!
//! - `sign_in`: begins and ends sessions. `tokens`, `access`: give rights. `audit`: who changed what.

pub mod access;
pub mod audit;
pub mod sign_in;
pub mod tokens;
