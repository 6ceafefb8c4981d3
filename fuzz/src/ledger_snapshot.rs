//! Snapshots of the ledger: every snapshot that can be read must be usable.

use std::sync::Arc;

use chrono_flow_ledger::{Assign, Change, Closing, Command, Decide, Lane, Ledger, OpenRun, Request, WaitingFate, Write};
use chrono_flow_model::{JobId, Outcome, Reason, RunState, UnixMs};
use uuid::Uuid;

use super::ledger_entry::{read_all, survives_a_snapshot};

const AT: UnixMs = UnixMs(1_790_000_000_000);

/// Reads a snapshot, and then ends everything in it.
pub fn run(bytes: &[u8]) {
    let Ok(mut ledger) = Ledger::decode(bytes) else { return };
    read_all(&ledger);
    survives_a_snapshot(&ledger);
    let mut effects = Vec::new();
    for commands in [ends(&ledger, RunState::Failed), ends(&ledger, RunState::Lost), rest(&ledger)] {
        ledger.apply(ledger.applied().saturating_add(1), commands, &mut effects);
    }
    read_all(&ledger);
    survives_a_snapshot(&ledger);
}

fn ends(ledger: &Ledger, state: RunState) -> Vec<Command> {
    let outcome = Outcome::unstarted(state, None, AT);
    let closing = |epoch: u64, run| Closing { run, epoch, outcome: outcome.clone() };
    let runs: Vec<Closing> = ledger.open_runs().map(|run| closing(run.epoch, run.id)).collect();
    let again: Vec<Closing> = ledger.unrecorded().map(|(_, run)| closing(1, run.id)).collect();
    vec![Command::Close { at: AT, runs }, Command::Close { at: AT, runs: again }]
}

fn rest(ledger: &Ledger) -> Vec<Command> {
    let mut commands = Vec::new();
    let moved = ledger.open_runs().map(|run| (run.id, run.epoch)).collect();
    commands.push(Command::Unstarted { at: AT, runs: moved });
    let fates = ledger.waiting().map(|fire| (fire.job, fire.scheduled_at, fire.id, WaitingFate::Launch { session: None })).collect();
    commands.push(Command::Resolve { at: AT, fires: fates });
    for session in ledger.sessions() {
        let assign = |run: &Arc<OpenRun>| Assign { run: run.id, session: session.id, is_late: false };
        commands.push(Command::Assign { runs: ledger.open_runs().map(assign).collect() });
        commands.push(Command::EndSession { at: AT, session: session.id, unstarted_after: AT });
    }
    let (to, after) = (ledger.half().map_or(ledger.watermark().max(AT), |half| half.to), ledger.last_change());
    commands.push(Command::Decide(Decide { at: AT, to, after, ..Decide::default() }));
    for (number, job) in (1..).zip(ledger.jobs_after(JobId(i64::MIN))) {
        let request = Request { id: Uuid::from_u128(number), is_named: false };
        let change = Change::Delete { job: job.head().id, expected: None };
        commands.push(Command::Write(Write { request, author: "a".into(), at: AT, beyond: AT, change, missed: None }));
    }
    commands.extend(ledger.open_runs().map(|run| Command::Cancel { at: AT, run: run.id, reason: Reason::Requested }));
    for lane in [Lane::Changes, Lane::Runs] {
        commands.push(Command::Recorded { lane, up_to: u64::MAX, without_output: Vec::new() });
    }
    commands.push(Command::ForgetSessions { sessions: ledger.ended_sessions().map(|session| session.id).collect() });
    commands
}
