//! Hooks for tests. They work only in a debug build with the Cargo feature `testing`, which the tests turn on. In any other build they do
//! nothing, and the compiler removes the code behind them.
//!
//! - `mutation`: deliberate bugs. `failpoint`: places at which a process can die. [`variable`]: shorter times and lower limits.
//! - `active` and `inert` are the two implementations.

pub mod failpoint;
pub mod mutation;

// `cargo bench` also turns the feature on, and leaves its program in target/release. That one must have no hooks.
#[cfg(all(feature = "testing", debug_assertions))]
mod active;
#[cfg(not(all(feature = "testing", debug_assertions)))]
mod inert;

#[cfg(all(feature = "testing", debug_assertions))]
use active as hooks;
#[cfg(not(all(feature = "testing", debug_assertions)))]
use inert as hooks;

pub use hooks::{IS_ON, variable};
