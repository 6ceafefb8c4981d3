//! Each command for timers, for the frozen formats and as a seed for fuzzing.

use chrono_flow_ledger::{Command, Ledger, OccurrenceCommand, PastTimer, Request, TimerChange, TimerCommand};
use chrono_flow_model::{JobId, Run, RunState, Timer, TimerEdit, Trigger, Values, Verdict};

/// They leave the job with a released timer, a waiting one, and a delivery.
pub fn commands(ledger: &Ledger, job: JobId) -> Vec<Command> {
    let at = ledger.watermark();
    let parameters = Values::from([("A".into(), "b".into())]);
    let set = |key: &str, at| TimerEdit::Set { key: key.into(), at, parameters: parameters.clone() };
    let delivery = TimerEdit::Deliver { key: "push 1".into(), ids: vec![[7; 16]], parameters: Values::new() };
    let edits = vec![set("a", at), set("b", at + 1), set("c", at + 2), TimerEdit::Delete { key: "c".into() }, delivery];
    let timer = Timer { job, at, number: 9, trigger: Trigger::Timer, key: "d".into(), owner: "shop".into(), parameters };
    let run = timer.run_id();
    let commands = [
        TimerCommand::Import { timers: vec![timer.clone()], spent: vec![timer] },
        TimerCommand::Change(TimerChange { request: (0, 1), ..TimerChange::new(ledger, 1, job, "shop", edits) }),
        TimerCommand::Release { at, up_to: at, jobs: vec![(job, vec![None])] },
        TimerCommand::Forget { before: at },
        TimerCommand::Checked { jobs: vec![job], up_to: 1 },
        TimerCommand::Settle { runs: vec![(job, run)], is_last: true },
        TimerCommand::Recorded { up_to: 0 },
    ];
    let verdict = Verdict::of_try(RunState::Failed, None, true);
    let failed = PastTimer { root: job, key: "d".into(), run: Run::blank(run, job, Trigger::Timer, at, RunState::Failed), verdict };
    let of_failures = [
        OccurrenceCommand::DismissTimers { at, request: Request { id: run.0, is_named: false }, job },
        OccurrenceCommand::RecallTimers { up_to: (job, at, "d".into()), timers: vec![failed] },
    ];
    commands.map(Command::Timer).into_iter().chain(of_failures.map(Command::Occurrence)).collect()
}
