//! Plans a repair, a repeat or a mark, or refuses it (PROTOCOL K4, K8). Pure.
//!
//! [`Planner::decide`] in `work_left` plans `repair`. `choice` chooses its steps, and `doubts` finds the reasons to stop it. The rest of
//! this header is about repeats and marks, with which it shares the other files.
//!
//! A repair opens one more round of a flow. A whole repeat gets a new flow, with today's edges. Any other repair goes on in the flow
//! that gave the result. If the ledger has forgotten that flow, the plan rebuilds it from the history. The planner never guesses: if the
//! record lacks a step or a value that the repair needs, it refuses.
//!
//! [`Planner::plan`] names the steps in their order. The user sees only the first objection, so that order is a part of the API.
//!
//! - `planner`: the input, and simple questions about it. `plan`: the output, which is a plan or an objection.
//! - `action` turns the request into an action. `draft` finds its flow, and selects the steps.
//! - `checks` has the refusals that protect work, and `values` those about parameters.
//! - `past` rebuilds the parts and values of a forgotten flow. `request_keys` finds the idempotency keys that a timer keeps.
//! - `guards` has the refusals that only a repeat with `guards` gets.
//! - `notes` lists the steps and values that may surprise the user. They refuse nothing.
//!
//! In the examples, `extract`, `load` and `mail` are the steps of one flow, in this order.

mod action;
mod checks;
mod choice;
mod doubts;
mod draft;
mod guards;
mod notes;
mod past;
mod plan;
mod planner;
mod request_keys;
mod values;
mod work_left;

use chrono_flow_ledger::{RepairAction, Request};
use chrono_flow_model::{RepairRequest, Run};

pub use checks::drained_after_failure;
pub use chrono_flow_ledger::QueuedRepair;
pub use doubts::{Context, Later};
use draft::Source;
pub use draft::new_flow_id;
pub use guards::Guard;
pub use plan::{Objection, RepairPlan};
pub use planner::{Planner, id_of_split_time};
pub use work_left::{Decision, Wish, WorkLeft};

impl Planner<'_> {
    /// `run` is the one that the request names. The caller adds what needs more reads of the database: `Repair::overtaken`,
    /// `Repair::defaults` and `RepairPlan::old_defaults`.
    pub fn plan(&self, run: &Run, asked: RepairRequest, request: Request, author: &str) -> Result<RepairPlan, Objection> {
        self.check_occurrence(run, &asked)?;
        let action = self.action_for(run, asked, author)?;
        self.check_action(&action)?;
        let draft = self.draft(action, request)?;
        self.check_old_edges(&draft)?;
        self.check_steps_after_mark(&draft)?;

        let past = match draft.source {
            Source::Ledger => None,
            Source::History | Source::TodaysEdges => Some(self.complete_past_flow(&draft)?),
        };
        let defaulted = if let RepairAction::MarkDone { values, .. } = &draft.action {
            self.check_values_of_mark(&draft, past.as_ref(), values)?
        } else {
            self.check_drained_workers(&draft)?;
            self.check_old_values(&draft, past.as_ref())?;
            self.added_parameters(&draft)
        };

        Ok(RepairPlan {
            run: run.id,
            flow: draft.id,
            root: self.root.clone(),
            selected: self.selected_steps(&draft),
            stale: self.stale_steps(&draft),
            paused: self.paused_steps(&draft),
            reused: self.reused_values(&draft, past.as_ref()),
            defaulted,
            old_defaults: Vec::new(),
            undone_by: self.steps_that_may_have_undone_work(&draft),
            command: Some(self.command(draft, past, request)),
        })
    }
}
