//! `repair`: gets the undone work of past times done (PROTOCOL K8). The rules are in the engine's `Planner`, which is pure.
//!
//! - `select` finds the occurrences that a request means. `single_times` splits those that were skipped together.
//! - `plan` reads the facts around each, and asks the planner. It changes nothing.
//! - `begin` proposes the plans. Between the two, the caller checks the rights on the selected steps.

mod begin;
mod plan;
mod select;
mod single_times;

pub(super) use begin::begin;
pub(super) use plan::plan;
