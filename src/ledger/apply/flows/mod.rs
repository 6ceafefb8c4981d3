//! Opens flows and fan-outs, and lets them go on (PROTOCOL I).
//!
//! The end of a run only marks its member (`runs::members`). After each command, `apply::settle` calls `go_on` for each group that has
//! changed.
//!
//! - `bind` checks and writes the edges between jobs.
//! - `begin` opens a group, `release` opens the runs of its next members, and `result` ends it. `overlap` skips or replaces members.
//! - `admit` gives a run its worker, and `values` its parameters.

mod admit;
mod begin;
mod bind;
mod overlap;
mod release;
mod result;
mod values;

use crate::apply::turn::Turn;
use crate::apply::{coverage, repair};
use crate::command::{FlowCommand, Repair, RepairAction, Reply};
use crate::state::Ledger;
use chrono_flow_model::level;

use admit::admit;
use begin::{spread, start_flow};

pub(super) use begin::launch;
pub(super) use bind::{bind, index_ties};
pub(super) use overlap::replace_open;
pub(super) use release::{end_carried_steps, go_on};

pub(super) fn apply_flow(ledger: &mut Ledger, turn: &mut Turn, command: FlowCommand) -> Reply {
    match command {
        _ if ledger.level() < level::FLOWS => return Reply::Refused,
        FlowCommand::Start { run } => start_flow(ledger, run),
        FlowCommand::Values(runs) => turn.values.extend(runs.into_iter().map(|(run, epoch, values)| ((run, epoch), values))),
        FlowCommand::Resume { at, request, flow, from } => {
            let action = RepairAction::Resume { from };
            return repair::repair(
                ledger,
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
                None,
            );
        }
        FlowCommand::Succeeded { job, at } => coverage::note_success(ledger, turn, job, at),
        FlowCommand::Spread { at, runs } => runs.into_iter().for_each(|(run, window)| spread(ledger, turn, at, run, window)),
        FlowCommand::Admit { at, runs } => runs.into_iter().for_each(|(run, session)| admit(ledger, turn, at, run, session)),
    }
    Reply::Done
}
