//! The seed for entries and snapshots with calendars and a backfill. `src/driver/tests/engine` freezes its bytes.

use chrono_flow_ledger::{CalendarCommand, Command, Decide, Ledger, Reply, Request, Skip};
use chrono_flow_model::{Backfill, BackfillAction, JobId, Move, Reason, RunId, SkipOrder};
use serde_json::{from_value, json};
use uuid::Uuid;

/// Each kind of command once, for the first job of this ledger.
pub fn commands(ledger: &Ledger) -> Vec<Command> {
    let head = ledger.jobs_after(JobId(0)).next().expect("a job").head();
    let (job, at, id) = (head.id, ledger.decided_up_to(head.id), RunId(Uuid::from_u128(0xbf)));
    let request = |id: u128| Request { id: Uuid::from_u128(0xca0 + id), is_named: false };
    let window = json!({"from": at, "until": at + 9, "reason": "r"});
    let calendar = json!({"closed": {"2027-12-24": "Eve"}, "open": ["2027-12-18"], "windows": [window], "valid_until": "2027-12-31"});
    let backfill: Backfill = from_value(json!({
        "id": id, "job_id": job, "job_name": "a", "from": at - 9, "until": at, "only": "failed", "parallel_max": 2, "state": "running",
        "cursor": at - 9, "total": 3, "open": 0, "succeeded": 0, "failed": 0, "author": "a", "created_at": at,
    }))
    .unwrap();
    let (author, name, calendar) = ("a".into(), "de".into(), from_value(calendar).unwrap());
    let order = SkipOrder { job_id: job, at: at + 9, moved_from: Some(at + 1), author: "a".into() };
    let commands = [
        CalendarCommand::Decide {
            decide: Decide { at, after: ledger.last_change(), to: at + 2, ..Decide::default() },
            moves: vec![Move { job_id: job, job_name: "a".into(), from: at + 1, to: at + 9, cause: "c".into() }],
            skips: vec![(Skip { job, from: at + 2, to: at + 2, count: 1, reason: Reason::Calendar }, "c".into())],
        },
        CalendarCommand::Write { request: request(1), beyond: at, author, name, expected: Some(0), calendar },
        CalendarCommand::Skip { request: request(2), order, is_undone: false },
        CalendarCommand::Forget { before: at },
        CalendarCommand::StartBackfill { request: request(3), backfill: backfill.into(), revision: head.revision, took_ms: 5 },
        CalendarCommand::Release { at, backfill: id, from: at - 9, until: at - 5, instants: vec![(at - 8, Some(at - 7))] },
        CalendarCommand::Steer { request: request(4), at, backfill: id, action: BackfillAction::Pause, cause: Some("c".into()) },
        CalendarCommand::Covered(vec![(job, Some(at))]),
    ];
    let commands: Vec<Command> = [Command::Raise { level: 6 }].into_iter().chain(commands.map(Command::Calendar)).collect();
    let replies = ledger.clone().apply(ledger.applied() + 1, commands.clone(), &mut Vec::new());
    assert!(replies.iter().all(|reply| matches!(reply, Reply::Done | Reply::Triggered { .. })), "{replies:?}");
    commands
}
