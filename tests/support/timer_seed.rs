//! Each command for timers, for the frozen formats and as a seed for fuzzing.

use chrono_flow_ledger::{Command, Ledger, TimerChange, TimerCommand};
use chrono_flow_model::{JobId, Timer, TimerEdit, Trigger, Values};

/// They leave the job with a released timer, a waiting one, and a delivery.
pub fn commands(ledger: &Ledger, job: JobId) -> Vec<Command> {
    let at = ledger.watermark();
    let parameters = Values::from([("A".into(), "b".into())]);
    let set = |key: &str, at| TimerEdit::Set { key: key.into(), at, parameters: parameters.clone() };
    let delivery = TimerEdit::Deliver { key: "push 1".into(), ids: vec![[7; 16]], parameters: Values::new() };
    let edits = vec![set("a", at), set("b", at + 1), set("c", at + 2), TimerEdit::Delete { key: "c".into() }, delivery];
    let timer = Timer { job, at, number: 9, trigger: Trigger::Timer, key: "d".into(), owner: "shop".into(), parameters };
    let commands = [
        TimerCommand::Import { timers: vec![timer.clone()], spent: vec![timer] },
        TimerCommand::Change(TimerChange { request: (0, 1), ..TimerChange::new(ledger, 1, job, "shop", edits) }),
        TimerCommand::Release { at, up_to: at, jobs: vec![(job, vec![None])] },
        TimerCommand::Forget { before: at },
        TimerCommand::Checked { jobs: vec![job], up_to: 1 },
    ];
    commands.map(Command::Timer).into()
}
