//! Warns that a resume gets today's defaults. A repeat keeps the old ones (PROTOCOL K4).
//!
//! `load` has failed with the default `MONTH=2026-11`, and an edit has moved that on to `2026-12`. A resume then loads December, and
//! shows November as done. It stays so, because that is also the way to mend a wrong default.

use std::collections::BTreeSet;
use std::fmt::Display;

use chrono_flow_model::text::lists::some_of;
use chrono_flow_model::{Flow, JobId, RunState, Stage};

use crate::resume::has_lost_parts;

use super::repair::Repair;

/// The warning for a resume, which runs everything anew from the step `from`.
pub fn changed_defaults(flow: &Flow, from: Option<JobId>) -> Option<String> {
    let resume = Repair { flow, from };
    let mut changed = BTreeSet::new();
    for (number, step) in flow.steps.iter().enumerate() {
        // A final step runs after each repair, even if it has succeeded.
        let may_run = step.state != Some(RunState::Succeeded) || Stage::of(&step.after).is_final() || resume.runs_anew(number);
        if may_run {
            changed.extend(&step.changed_defaults);
        }
    }
    if changed.is_empty() {
        return None;
    }
    let names = some_of(changed.into_iter().map(|name| format!("`{name}`")));
    Some(format!("After an edit, a resume gets today's default of {names}, and not the one that this work began with."))
}

/// The same, with the repair that avoids it.
pub fn advice_on_defaults(flow: &Flow, run: impl Display) -> Option<String> {
    let warning = changed_defaults(flow, None)?;
    // The client would refuse the command without it.
    let unknown = if flow.steps.iter().any(has_lost_parts) { " --unknown" } else { "" };
    Some(format!("{warning} To keep the old one: `chrono-flow run repeat {run} --rest{unknown}`."))
}
