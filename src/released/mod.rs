//! Keeps the public interface of earlier releases. Nothing else in the library uses it.
//!
//! - `paths`: the public names of items that have moved.

#[macro_use]
mod paths;
