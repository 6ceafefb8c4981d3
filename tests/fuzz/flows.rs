//! The seeds for entries and snapshots with a flow, which ends with the commands of `calendars`, and with timers.

use chrono_flow_ledger::{Change, Closing, Command, Definition, FlowCommand, Ledger, Request};
use chrono_flow_model::settings::LOCK;
use chrono_flow_model::{JobId, Outcome, Reason, RunId, RunState, SessionId};
use serde_json::{Value, json};
use uuid::Uuid;

use crate::seeds::{AT, RUN, write};

const ROOT: JobId = JobId(10);
const STEP: JobId = JobId(11);
const SESSION: SessionId = SessionId(1);

/// A root hands a value to shards with a lock. The flow is cancelled and resumed. `beginning` founds a ledger with a worker.
pub fn life(beginning: &[Command]) -> Vec<Command> {
    let request = |id| Request { id: Uuid::from_u128(id), is_named: false };
    let create = |id, job: Value| write(id, AT, Change::Create(Definition::of(&serde_json::from_value(job).unwrap(), None).unwrap()));
    let step = json!({"name": "b", "command": "c", "after": ["a"], "fan_out": {"shards": 2}, "locks": ["x"], "parameters": {"A": null}});
    let mut commands = beginning.to_vec();
    commands.extend([
        Command::Raise { level: 5 },
        Command::Put { request: request(20), kind: LOCK.name.into(), key: "x".into(), value: Some("{}".into()) },
        create(21, json!({"name": "a", "command": "c"})),
        create(22, step),
        Command::Trigger { at: AT, request: request(23), job: ROOT, run: RUN, session: Some(SESSION) },
        Command::Flow(FlowCommand::Start { run: RUN }),
        Command::Flow(FlowCommand::Values(vec![(RUN, 1, [("A".into(), "b".into())].into())])),
        Command::Close { at: AT, runs: vec![Closing { run: RUN, epoch: 1, outcome: Outcome::unstarted(RunState::Succeeded, None, AT) }] },
    ]);
    let flow = after(&commands).flow_of(RUN).expect("the root has a flow");
    commands.push(Command::Cancel { at: AT, run: flow, reason: Reason::Requested });
    commands.push(Command::Flow(FlowCommand::Resume { at: AT, request: request(24), flow, from: Some(STEP) }));
    commands.push(Command::Flow(FlowCommand::Spread { at: AT, runs: open_runs(&commands, 2) }));
    commands.push(Command::Flow(FlowCommand::Admit { at: AT, runs: open_runs(&commands, SESSION) }));
    assert_eq!(after(&commands).holders("x").count(), 1);
    commands.extend(crate::calendars::commands(&after(&commands)));
    commands
}

/// A job gets timers and a delivery.
pub fn timers(beginning: &[Command]) -> Vec<Command> {
    let mut commands = [beginning, &[Command::Raise { level: 7 }]].concat();
    let ledger = after(&commands);
    let job = ledger.jobs_after(JobId(0)).last().expect("a job").head().id;
    commands.extend(chrono_flow_test_support::timer_seed::commands(&ledger, job));
    assert_eq!(after(&commands).timers().len(), 3);
    commands
}

fn after(commands: &[Command]) -> Ledger {
    let mut ledger = Ledger::default();
    ledger.apply(1, commands.to_vec(), &mut Vec::new());
    ledger
}

fn open_runs<T: Copy>(commands: &[Command], with: T) -> Vec<(RunId, T)> {
    after(commands).open_runs_of(STEP).map(|run| (run.id, with)).collect()
}
