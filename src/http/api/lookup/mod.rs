//! Lookups.

pub mod history;
