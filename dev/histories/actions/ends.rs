//! Ends runs, corrects their ends, and records them.

use chrono_flow_ledger::{Closing, Command, FlowCommand, Lane, Ledger, OccurrenceCommand, OpenRun, SecretCommand};
use chrono_flow_model::level::{FLOWS, OCCURRENCES};
use chrono_flow_model::runs::response::UnexpectedStatus;
use chrono_flow_model::secrets::{SecretSource, SourceKind};
use chrono_flow_model::{Outcome, Reason, Run, RunState, UnixMs, Values, limits};

use crate::world::World;

pub fn close(world: &mut World, ledger: &Ledger, entry: &mut Vec<Command>) {
    let mut runs = Vec::new();
    let mut values = Vec::new();
    for run in ledger.open_runs().filter(|run| run.assigned.is_some()) {
        // Some runs are slow, so that later ones overtake them.
        let is_slow = run.id.0.as_u128() % 7 == 0;
        if !world.dice.chance(if is_slow { 12 } else { 75 }) {
            continue;
        }
        let epoch = if world.dice.chance(2) { run.epoch + 1 } else { run.epoch };
        runs.push(Closing { run: run.id, epoch, outcome: outcome(world, ledger, run) });
        if world.dice.chance(world.style.parameters) {
            values.push((run.id, epoch, written_values(world)));
        }
    }
    let Some(first) = runs.first().map(|closing| closing.run) else { return };
    if !values.is_empty() {
        entry.push(Command::Flow(FlowCommand::Values(values)));
    }
    entry.push(Command::Close { at: world.now, runs });
    if world.dice.chance(4) {
        let source = SecretSource { path: "a/password".into(), source: SourceKind::Stored, changed_at: Some(world.now) };
        entry.push(Command::Secret(SecretCommand::Used(vec![(first, vec![source])])));
    }
    if world.dice.chance(4) {
        entry.push(Command::Images(vec![(first, "sha256:00".into())]));
    }
}

fn written_values(world: &mut World) -> Values {
    let mut values = world.values();
    if world.dice.within(1..=500) == 1 {
        // This stands for the values of many parts, which are too large together.
        values.insert("LARGE".into(), "x".repeat(limits::FAN_OUT_VALUES_BYTES_MAX));
    }
    values
}

fn outcome(world: &mut World, ledger: &Ledger, run: &OpenRun) -> Outcome {
    let finished_at = world.now - world.dice.pick(&[0, 0, 200]);
    let success = success(run.start_at.min(finished_at), finished_at);
    if run.cancel.is_some() && world.dice.chance(70) {
        return Outcome { state: RunState::Cancelled, reason: run.cancel, exit_code: None, signal: Some(15), ..success };
    }
    if ledger.is_unreachable(run) || world.dice.chance(world.style.losses) {
        let reason = world.dice.pick(&[Reason::WorkerLost, Reason::WorkerLost, Reason::Drained, Reason::WorkerRestarted]);
        let started_at = world.dice.maybe(50, &[run.start_at.min(finished_at)]);
        return Outcome { started_at, ..Outcome::unstarted(RunState::Lost, Some(reason), finished_at) };
    }
    if world.dice.chance(world.style.failures) {
        return failure(world, ledger, run, success);
    }
    let may_idle = ledger.job(run.job).is_some_and(|job| !job.spec.idle_exit_codes.is_empty());
    if may_idle && world.dice.chance(50) {
        return Outcome { reason: Some(Reason::Idle), exit_code: Some(3), ..success };
    }
    success
}

fn success(started_at: UnixMs, finished_at: UnixMs) -> Outcome {
    Outcome { started_at: Some(started_at), exit_code: Some(0), ..Outcome::unstarted(RunState::Succeeded, None, finished_at) }
}

fn failure(world: &mut World, ledger: &Ledger, run: &OpenRun, success: Outcome) -> Outcome {
    let failure = Outcome { state: RunState::Failed, exit_code: None, ..success };
    let is_request = ledger.job(run.job).is_some_and(|job| job.spec.http.is_some());
    if is_request && world.dice.chance(80) {
        let response = UnexpectedStatus {
            status: world.dice.pick(&[404, 429, 500, 503]),
            retry_after_s: world.dice.maybe(40, &[2, 600]),
            became_get: world.dice.chance(10),
        };
        return Outcome { error: Some(response.error("Error", &[])), ..failure };
    }
    match world.dice.within(0..=19) {
        0 | 1 => Outcome { state: RunState::TimedOut, ..failure },
        2 | 3 => Outcome { started_at: None, error: Some("no such program".into()), ..failure },
        4 => Outcome::unstarted(RunState::Skipped, Some(world.dice.pick(&[Reason::Missed, Reason::Revoked])), failure.finished_at),
        _ => Outcome { exit_code: Some(1), ..failure },
    }
}

/// A worker comes back with the true end of a lost run, or repeats a report.
pub fn report_late(world: &mut World, ledger: &Ledger, entry: &mut Vec<Command>) {
    let is_repeated = world.dice.chance(15);
    let is_wanted = |row: &Run| row.worker_id.is_some() && (is_repeated || row.state == RunState::Lost);
    let unrecorded = world.dice.one_of(ledger.unrecorded().filter(|(_, row)| is_wanted(row))).map(|(_, row)| Run::clone(row));
    let chosen = if unrecorded.is_some() && world.dice.chance(50) { unrecorded } else { world.recent_row(is_wanted) };
    let Some(mut row) = chosen else { return };
    if world.dice.chance(2) {
        // The ledger must refuse to correct an open run.
        row.id = ledger.open_runs().next().map_or(row.id, |open| open.id);
    }
    let mut outcome = success(row.started_at.unwrap_or(row.scheduled_at), row.finished_at.unwrap_or(world.now));
    match world.dice.within(0..=11) {
        0 => outcome.state = RunState::Failed,
        1 => outcome = Outcome::unstarted(RunState::Cancelled, Some(Reason::Requested), world.now),
        2 if ledger.level() >= OCCURRENCES => outcome.reason = Some(Reason::Idle),
        _ => {}
    }
    if world.dice.chance(50) {
        entry.push(Command::Flow(FlowCommand::Values(vec![(row.id, 1, written_values(world))])));
    }
    if ledger.has_run(row.id) && world.dice.chance(70) {
        entry.push(Command::Close { at: world.now, runs: vec![Closing { run: row.id, epoch: 1, outcome }] });
        return;
    }
    if !is_repeated {
        row.close(&outcome);
    }
    entry.push(Command::Correct { at: world.now, run: Box::new(row) });
}

pub fn give_up(world: &mut World, ledger: &Ledger, entry: &mut Vec<Command>) {
    let mut reasons = vec![Reason::NoWorker, Reason::Missed];
    if ledger.level() >= FLOWS {
        reasons.extend([Reason::Lock, Reason::Needs, Reason::Drained]);
    }
    let mut runs = Vec::new();
    for run in world.dice.some_of(50, ledger.open_runs().filter(|run| run.assigned.is_none())) {
        runs.push((run.id, world.dice.pick(&reasons), "it has waited too long".into()));
    }
    if !runs.is_empty() {
        entry.push(Command::GiveUp { at: world.now, runs });
    }
}

pub fn cancel(world: &mut World, ledger: &Ledger, entry: &mut Vec<Command>) {
    let at = world.now;
    if ledger.level() >= OCCURRENCES && world.dice.chance(35) {
        let Some((flow, _)) = world.dice.one_of(ledger.open_flows()) else { return };
        // The second request also stops the final steps.
        for _ in 0..world.dice.pick(&[1, 1, 2]) {
            entry.push(Command::Occurrence(OccurrenceCommand::CancelFlow { at, request: world.dice.request(), flow }));
        }
        return;
    }
    let mut ids = Vec::from_iter(ledger.open_runs().map(|run| run.id));
    ids.extend(ledger.waiting().map(|fire| fire.id));
    ids.extend(ledger.open_flows().map(|(flow, _)| flow));
    ids.extend(world.recent_row(|_| true).map(|row| row.id));
    if let Some(run) = world.dice.one_of(ids) {
        entry.push(Command::Cancel { at, run, reason: Reason::Requested });
    }
}

pub fn record(world: &mut World, ledger: &Ledger, entry: &mut Vec<Command>) {
    let up_to = ledger.applied().saturating_sub(world.dice.pick(&[0, 0, 3, 20]));
    if world.dice.chance(50) {
        entry.push(Command::Recorded { lane: Lane::Changes, up_to, without_output: Vec::new() });
    }
    let without_output = world.dice.some_of(5, ledger.unrecorded().map(|(_, row)| row.id));
    entry.push(Command::Recorded { lane: Lane::Runs, up_to, without_output });
    for (run, _) in world.dice.some_of(30, ledger.missing_outputs()) {
        entry.push(Command::ForgetOutput { run });
    }
}
