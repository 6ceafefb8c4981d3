//! The rule of a step also refuses the hook calls and timers of earlier jobs. If those are in another folder, neither team sees the other.
//!
//! - `warning` warns the editor of the step. `refusals` tells the readers of the earlier job, and never shows them the rule.

pub mod refusals;
pub mod warning;
