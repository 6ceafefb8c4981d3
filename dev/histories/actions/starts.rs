//! Starts manual runs, and brings open runs to workers: directly, or through the gate.

use chrono_flow_ledger::{Assign, Awaited, Command, FlowCommand, Ledger, OccurrenceCommand, OpenRun};
use chrono_flow_model::{Cause, OccurrenceResult, SessionId, UnixMs, Verdict};

use super::rights;
use crate::world::World;

pub fn trigger(world: &mut World, ledger: &Ledger, entry: &mut Vec<Command>) {
    let run = world.dice.run_id(world.now);
    let job = world.root(ledger);
    entry.push(Command::Trigger { at: world.now, request: world.dice.request(), job, run, session: world.session(ledger) });
    rights::maybe_audit(world, entry);
    if world.dice.chance(50) {
        entry.push(Command::SetParameters { run, parameters: world.values() });
    }
    if world.dice.chance(65) {
        entry.push(Command::Flow(FlowCommand::Start { run }));
    }
}

pub fn place(world: &mut World, ledger: &Ledger, entry: &mut Vec<Command>) {
    let mut assigned = Vec::new();
    let mut spread = Vec::new();
    let mut admitted = Vec::new();
    let unplaced = ledger.open_runs().filter(|run| run.assigned.is_none() && !ledger.is_spread(run.id));
    for run in world.dice.some_of(85, unplaced) {
        if ledger.fan_out_of(run).is_some() {
            spread.push((run.id, world.dice.pick(&[1, 2, 8])));
            continue;
        }
        let Some(session) = session_for(world, ledger, run) else { continue };
        // Sometimes the leader has planned before an edit gave the job a gate.
        if ledger.is_gated(run) && world.dice.chance(97) {
            admitted.push((run.id, session));
        } else {
            assigned.push(Assign { run: run.id, session, is_late: world.dice.chance(10) });
        }
    }
    if !assigned.is_empty() {
        entry.push(Command::Assign { runs: assigned });
    }
    if !spread.is_empty() {
        entry.push(Command::Flow(FlowCommand::Spread { at: world.now, runs: spread }));
    }
    if !admitted.is_empty() {
        entry.push(Command::Flow(FlowCommand::Admit { at: world.now, runs: admitted }));
    }
}

fn session_for(world: &mut World, ledger: &Ledger, run: &OpenRun) -> Option<SessionId> {
    if let Some(worker) = ledger.bound_to(run.id)
        && world.dice.chance(90)
    {
        return ledger.sessions().find(|session| session.worker == *worker).map(|session| session.id);
    }
    world.session(ledger)
}

/// The leader looks up the results that runs wait for.
pub fn meet_needs(world: &mut World, ledger: &Ledger, entry: &mut Vec<Command>) {
    let failed = Verdict::new(OccurrenceResult::Failed, Cause::Failed);
    for run in ledger.open_runs() {
        let Some((needed, within_s)) = ledger.unmet_need(run, world.now) else { continue };
        if *within_s > 0 {
            let at = world.dice.pick(&[UnixMs::MIN, world.now - 30_000, world.now]);
            entry.push(Command::Flow(FlowCommand::Succeeded { job: needed.id, at }));
            continue;
        }
        let open = ledger.open_runs_of(needed.id).next().map(|open| open.scheduled_at);
        let awaited = match open {
            Some(due) => Awaited { asked_for: run.scheduled_at, due: Some(due), verdict: None },
            None => Awaited {
                asked_for: run.scheduled_at,
                due: world.dice.maybe(90, &[run.scheduled_at]),
                verdict: world.dice.maybe(90, &[Verdict::DONE, Verdict::DONE, failed]),
            },
        };
        entry.push(Command::Occurrence(OccurrenceCommand::Await(vec![(run.id, needed.id, awaited)])));
    }
}
