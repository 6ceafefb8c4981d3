//! The pages about rights.
//!
//! - `sign_in`: begins and ends sessions. `tokens`, `access`: give rights. `audit`: who changed what. `secrets`: the stored ones.
//! - `policy`: the limits of a folder. `hooks`: let other services start jobs.

pub mod access;
pub mod audit;
pub mod hooks;
pub mod policy;
pub mod secrets;
pub mod sign_in;
pub mod tokens;
