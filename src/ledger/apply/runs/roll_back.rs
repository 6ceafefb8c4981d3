//! Rolls work back at the end of a handler that has started with `undoes: true` (PROTOCOL I13).

use std::sync::Arc;

use crate::apply::health;
use crate::apply::run_end::RunEnd;
use crate::apply::turn::Turn;
use crate::command::Effect;
use crate::groups::MemberId;
use crate::state::Ledger;
use chrono_flow_model::runs::roll_back::ROLL_BACK_ENTRY;
use chrono_flow_model::testing::mutation::{self, Mutation};
use chrono_flow_model::{RunState, Trigger, level};

/// Call it after the parameters of the run are kept, so that no retry inherits the entry for its row.
pub(super) fn handler_ended(ledger: &mut Ledger, turn: &mut Turn, end: &RunEnd) {
    if ledger.level() < level::ROLL_BACKS || mutation::is(Mutation::KeepsRolledBackWork) {
        return;
    }
    let Some((flow, steps)) = ledger.occurrences().steps_undone_by(end.run) else { return };
    // A command that could not start has removed nothing. A lost one may have, and a mark says that somebody has.
    let has_started = end.outcome.started_at.is_some() || end.outcome.state == RunState::Lost || end.run.trigger == Trigger::MarkDone;
    if has_started && !steps.is_empty() {
        let mut parameters = ledger.parameters.remove(&end.run.id).map(Arc::unwrap_or_clone).unwrap_or_default();
        parameters.insert(ROLL_BACK_ENTRY.to_owned(), String::new());
        ledger.parameters.insert(end.run.id, Arc::new(parameters));
    }

    let mut lost = Vec::new();
    for step in steps {
        let Some(job) = ledger.flows.member(MemberId::of_step(flow, step)).map(|member| member.job) else { continue };
        // Runs that need this step have waited for the handler, also for one that never started.
        turn.touch(Effect::Waiting(job));
        if has_started && ledger.flows.roll_back(flow, step) {
            lost.push(step);
        }
    }
    let at = end.outcome.finished_at;
    let judged = health::steps_rolled_back(ledger, turn, at, flow, &lost);
    ledger.note_broken(at, judged);
}
