//! Flows, fan-outs and locks (PROTOCOL I).
//!
//! The end of a run only marks its member. After each command, `settle` goes through the groups that have changed. So no command finds
//! runs opened or closed behind its back.
//!
//! - Configuration: `graph` reads the edges between jobs, and `bind` checks and writes them.
//! - Groups: `begin` opens them, `members` follows their runs, `release` opens the next ones, and `result` ends them. `resume` keeps
//!   flows with work left. `late` corrects a lost member. `values` hands text from step to step.
//! - `overlap` and `admit` check whether a run may get a worker.
//! - `steering` has the rules for final steps, idle tries, and the choice of a worker.
//! - `roots` stretches the run of a root over its flow, for messages.

mod admit;
mod begin;
mod bind;
mod graph;
mod late;
mod members;
mod overlap;
mod release;
mod result;
mod resume;
mod roots;
mod steering;
mod values;

use crate::command::{FlowCommand, Repair, RepairAction, Reply};
use crate::state::Ledger;
use chrono_flow_model::level::FLOWS;

use super::turn::Turn;

impl Ledger {
    pub(super) fn apply_flow(&mut self, turn: &mut Turn, command: FlowCommand) -> Reply {
        match command {
            _ if self.level() < FLOWS => return Reply::Refused,
            FlowCommand::Start { run } => self.start_flow(run),
            FlowCommand::Values(runs) => turn.values.extend(runs.into_iter().map(|(run, epoch, values)| ((run, epoch), values))),
            FlowCommand::Resume { at, request, flow, from } => {
                let action = RepairAction::Resume { from };
                return super::occurrences::repair(
                    self,
                    turn,
                    Repair {
                        at,
                        request,
                        flow,
                        action,
                        past: None,
                        checked_at: None,
                        overtaken: Vec::new(),
                        request_keys: Vec::new(),
                        defaults: Default::default(),
                    },
                );
            }
            FlowCommand::Succeeded { job, at } => self.note_success(turn, job, at),
            FlowCommand::Spread { at, runs } => runs.into_iter().for_each(|(run, window)| self.spread(turn, at, run, window)),
            FlowCommand::Admit { at, runs } => runs.into_iter().for_each(|(run, session)| self.admit(turn, at, run, session)),
        }
        Reply::Done
    }

    /// Builds the indexes after a snapshot was read.
    pub(crate) fn index_flows(&mut self) {
        self.jobs.clone().values().for_each(|job| self.index_ties(job.head().id, Some(job)));
        self.open.clone().values().for_each(|run| self.flows.index_locks(run));
        for (id, group) in &self.flows.groups.clone() {
            match group.ended_at {
                None => drop(self.flows.open.insert((group.job(), *id))),
                Some(at) if id.step.is_none() => self.flows.keep_flow(at, id.flow),
                Some(_) => {}
            }
        }
    }
}
