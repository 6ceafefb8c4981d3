//! Hooks for tests.

#[macro_use]
pub mod failpoint;
pub mod mutation;
