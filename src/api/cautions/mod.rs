//! Warns of what a repair would do against the expectation of its user. The client, the pages and "Why?" all ask here. Pure.
//!
//! A resume, a mark and a repeat with an option all keep the work that has succeeded, and the edges that the flow began with. That can
//! surprise in two ways: kept results may not fit new ones, and the jobs may have been edited since. A caution refuses nothing.
//!
//! Each caution is one function, which reports only the first case that it finds. A step that the reader may not see has no id and no
//! name, and no caution names it.
//!
//! - `caution`: the output. `repair`: the input, and the steps that a repair runs.
//! - `results`: kept results that don't fit. `edits`: edits since the flow began. `defaults`: defaults that a resume does not keep.
//! - `manual_runs`: other work that a manual run does not replace.
//!
//! In the examples, `extract`, `load` and `mail` are the steps of one flow, in this order.

mod caution;
mod defaults;
mod edits;
mod manual_runs;
mod repair;
mod results;

use chrono_flow_model::{Flow, JobFlow, JobId};

pub use caution::Caution;
pub use defaults::{advice_on_defaults, changed_defaults};
pub use edits::new_parent;
pub use manual_runs::{flow_still_open, still_waiting};
use repair::Repair;

impl<'a> Caution<'a> {
    /// For a repair that keeps all work that has succeeded, except that of the step `from` and the steps after it. `today` is the flow
    /// that the root is in today.
    pub fn all(flow: &'a Flow, today: &JobFlow, from: Option<JobId>) -> Vec<Caution<'a>> {
        let mut all = Caution::of_results(flow, from);
        all.extend(Caution::of_edges(flow, today, from));
        all.extend(edits::ended_fan_out(flow, today));
        all.extend(edits::new_parameters(Repair { flow, from }));
        all
    }

    /// Only those about changed edges. They hold for any repair but a whole repeat.
    pub fn of_edges(flow: &'a Flow, today: &JobFlow, from: Option<JobId>) -> Vec<Caution<'a>> {
        let repair = Repair { flow, from };
        let mut cautions = Vec::new();
        cautions.extend(edits::root_has_become_step(flow, today));
        cautions.extend(edits::new_steps(flow, today));
        cautions.extend(edits::new_edge(repair, today));
        cautions.extend(edits::moved_step(repair, today));
        cautions
    }

    /// Only those that no edit has caused.
    pub fn of_results(flow: &'a Flow, from: Option<JobId>) -> Vec<Caution<'a>> {
        let repair = Repair { flow, from };
        let mut cautions = Vec::new();
        cautions.extend(results::mixed_values(repair));
        cautions.extend(results::step_after_fallback(repair));
        cautions
    }
}
