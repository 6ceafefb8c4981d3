//! Goes through the runs at the gate in their order, and makes commands of the rulings about them.

use std::collections::BTreeMap;
use std::ops::Range;

use crate::placement::Fleet;
use crate::wide::FolderTurns;
use chrono_flow_ledger::{Command, FlowCommand, Ledger, OpenRun};
use chrono_flow_model::level::FLOWS;
use chrono_flow_model::{Overlap, Reason, RunId, UnixMs};

use super::gaps::Coming;
use super::limits::Waited;
use super::places::rank;
use super::rules::{Leader, Pass, Ruling};

/// The pause between two looks at the line, unless a run in it changes. Workers and locks can change meanwhile.
const LOOK_EVERY_MS: i64 = 250;

#[derive(Default)]
pub struct Gate {
    runs: BTreeMap<RunId, Waited>,
    /// The time for which the last plan holds.
    planned: Option<Range<UnixMs>>,
    fan_outs: FolderTurns,
}

impl Gate {
    /// Updates the line after a run has changed.
    pub fn look_at(&mut self, id: RunId, is_at_gate: bool) {
        if is_at_gate {
            self.runs.entry(id).or_default();
        }
        if is_at_gate || self.runs.remove(&id).is_some() {
            self.look_again();
        }
    }

    pub fn look_again(&mut self) {
        self.planned = None;
    }

    pub fn is_empty(&self) -> bool {
        self.runs.is_empty()
    }

    pub fn wake_at(&self) -> Option<UnixMs> {
        self.planned.as_ref().map(|planned| planned.end)
    }

    pub fn plan(
        &mut self,
        ledger: &Ledger,
        now: UnixMs,
        leader: Leader,
        fleet: &mut Fleet,
        coming: Coming,
        runs_max: usize,
    ) -> Vec<Command> {
        if self.runs.is_empty() || ledger.level() < FLOWS || self.planned.as_ref().is_some_and(|planned| planned.contains(&now)) {
            return Vec::new();
        }
        let mut line: Vec<_> = self.runs.iter_mut().filter_map(|(id, waited)| Some((ledger.open_run(*id)?, waited))).collect();
        line.sort_by_cached_key(|(run, _)| rank(ledger, run));

        let mut pass = Pass::new(ledger, now, leader, fleet, coming, &mut self.fan_outs);
        let mut rulings = Vec::new();
        let mut until = now + LOOK_EVERY_MS;
        for (run, waited) in line {
            let turn_at = if run.start_at > now && may_go_ahead(ledger, run) { run.start_at - leader.lookahead_ms } else { run.start_at };
            if turn_at > now {
                until = until.min(turn_at);
                continue;
            }
            match pass.rule(run, waited) {
                Ruling::Wait => {}
                ruling => rulings.push((run.id, ruling)),
            }
            if rulings.len() >= runs_max {
                break;
            }
        }
        self.planned = Some(now..until);
        commands(rulings, now)
    }
}

/// Whether a run can be staged before its time, because no other run has a say.
fn may_go_ahead(ledger: &Ledger, run: &OpenRun) -> bool {
    let is_strict = || ledger.packed_job(run.job).is_some_and(|job| job.head().overlap != Overlap::Allow);
    let may_overlap = ledger.fan_out_of(run).is_some() && is_strict() && ledger.fan_outs_of(run.job).next().is_some();
    !may_overlap
        && !ledger.policies().has_run_limit(run.job)
        && !ledger.kind_of(run).goes_last()
        && ledger.ties(run.job).is_none_or(|ties| !ties.waits())
}

fn commands(rulings: Vec<(RunId, Ruling)>, at: UnixMs) -> Vec<Command> {
    let mut commands = Vec::new();
    let mut skipped = Vec::new();
    let mut spread = Vec::new();
    let mut admitted = Vec::new();
    for (run, ruling) in rulings {
        match ruling {
            Ruling::Wait => {}
            Ruling::Replace(earlier) => commands.push(Command::Cancel { at, run: earlier, reason: Reason::Replaced }),
            Ruling::Skip(reason, cause) => skipped.push((run, reason, cause)),
            Ruling::Spread { room } => spread.push((run, room)),
            Ruling::Admit(session) => admitted.push((run, session)),
        }
    }
    commands.extend((!skipped.is_empty()).then_some(Command::GiveUp { at, runs: skipped }));
    commands.extend((!spread.is_empty()).then_some(Command::Flow(FlowCommand::Spread { at, runs: spread })));
    commands.extend((!admitted.is_empty()).then_some(Command::Flow(FlowCommand::Admit { at, runs: admitted })));
    commands
}
