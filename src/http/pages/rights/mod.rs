//! The pages about rights.

pub mod sign_in;
pub mod tokens;
