//! Orders from a leader with a bug: calls everything that can be read on the run table of a worker, and lets time pass.

use chrono_flow_agent::runs::{Action, Captured, Exit, Granted, Limits, Now, Runs, SpawnFailure};
use chrono_flow_model::{SessionId, UnixMs};
use chrono_flow_rpc::services::wire::{Order, WorkerRequest};

use super::rpc_frames::CLUSTER;

/// The session, ledger and term of the orders.
pub const LEDGER: u64 = 9;
pub const SESSION: SessionId = SessionId(4);
pub const TERM: u64 = 3;
const WALL_US: i64 = 1_790_000_000_000_000;
/// Time steps after which everything must be done.
const STEPS_MAX: usize = 64;

/// The input is a list of calls in postcard.
pub fn run(bytes: &[u8]) {
    let mut now = Now { boot_us: 1_000_000, wall_us: WALL_US };
    let mut runs = Runs::new(Limits { slots: 2, held_max: 100 }, Some(CLUSTER), LEDGER, None);
    let (permit_end_us, lease_end_us) = (i64::MAX, i64::MAX);
    let granted = Granted { ledger: LEDGER, session: SESSION, term: TERM, permit_end_us, lease_end_us, recorded_up_to: 0 };
    runs.opened(now, CLUSTER, &granted);
    let mut rest = bytes;
    while let Ok((call, more)) = postcard::take_from_bytes::<WorkerRequest>(rest) {
        rest = more;
        obey(&mut runs, now, call);
        settle(&mut runs, now);
    }
    for _ in 0..STEPS_MAX {
        let Some(deadline_us) = runs.next_deadline_us(now).filter(|deadline_us| *deadline_us < i64::MAX) else { break };
        assert!(deadline_us > now.boot_us, "a deadline that has passed would keep the worker busy for nothing");
        now = Now { boot_us: deadline_us, wall_us: now.wall_us.saturating_add(deadline_us - now.boot_us) };
        settle(&mut runs, now);
    }
    let _ = (runs.list(), runs.claims(), runs.counts());
    runs.lapse(now);
    let _ = (runs.claims(), runs.head_records());
}

/// Handles everything that is due.
fn settle(runs: &mut Runs, now: Now) {
    loop {
        runs.tick(now);
        let actions = runs.take_actions();
        if actions.is_empty() {
            return;
        }
        carry_out(runs, now, actions);
    }
}

fn obey(runs: &mut Runs, now: Now, call: WorkerRequest) {
    match call {
        WorkerRequest::Stage { order } => {
            if check(runs, &order) {
                let count = order.body.len();
                assert_eq!(runs.stage(now, order.body).len(), count, "each run has its answer");
            }
        }
        WorkerRequest::Revoke { order } => {
            if check(runs, &order) {
                assert_eq!(runs.revoke(now, &order.body).len(), order.body.len());
            }
        }
        WorkerRequest::Cancel { order } => {
            if check(runs, &order) {
                runs.cancel(now, &order.body);
            }
        }
        WorkerRequest::List { order } => {
            if check(runs, &order) {
                let _ = runs.list();
            }
        }
        WorkerRequest::ReadOutput { request } => {
            let _ = runs.output_place(request.run);
        }
        WorkerRequest::Health {} => {}
    }
}

/// Most orders would be refused here. They are corrected, so that the rest of the code is tested, too.
fn check<T>(runs: &mut Runs, order: &Order<T>) -> bool {
    let _ = runs.check(order, 1);
    runs.check(&Order { cluster: CLUSTER, ledger: LEDGER, term: u64::MAX, session: SESSION, body: () }, 1).is_ok()
}

/// Simulates a guardian that starts every second run. Each ends immediately.
fn carry_out(runs: &mut Runs, now: Now, actions: Vec<Action>) {
    for action in actions {
        match action {
            Action::Journal(record) => {
                let bytes = postcard::to_vec(&record).expect("a record is plain data");
                assert!(bytes.len() <= 256 * 1024, "the journal can't take a record of {} bytes", bytes.len());
            }
            Action::Spawn { token, launch, .. } => {
                assert!(launch.spec.max_output_bytes <= 64 * 1024 * 1024);
                if token % 2 == 0 {
                    runs.spawn_failed(now, token, SpawnFailure::Failed("no".into()));
                    continue;
                }
                runs.spawned(now, token, 100, 1, UnixMs(0));
                runs.exited(now, token, Exit::Code(0), UnixMs(0));
                runs.group_gone(now, token);
                runs.captured(token, Captured::default());
            }
            Action::ReportEnded(ended) => runs.acknowledged(now, ended.run, 1),
            _ => {}
        }
    }
}
