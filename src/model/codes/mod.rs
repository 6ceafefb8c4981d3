//! The codes of `errors` and of `troubles`, with the properties of each. Pure.
//!
//! Each property is a `match` without a `_` arm, so a new code does not compile until it says who sees it. Public types and stored alarms
//! have the name of a code, because another version may know more of them. The codes of warnings are in `jobs::warning`.

pub mod errors;
pub mod troubles;

#[cfg(test)]
mod tests;
