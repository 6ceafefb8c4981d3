//! Finds out what becomes of a manual run, so that the answer to its request can say it.

use std::time::Duration;

use tokio::time::Instant;

use crate::engine::core::MANUAL_WAIT_MS;
use crate::engine::driver::state::shared::EngineState;
use crate::ledger::{Ledger, WaitingKind};
use crate::model::{RunId, WorkerInfo, WorkerState, has_labels};

/// How long a request waits until the leader has applied `overlap`, and the pause between checks. It takes one more entry.
const RULING_WAIT: Duration = Duration::from_secs(2);
const RULING_LOOK: Duration = Duration::from_millis(5);

impl EngineState {
    /// Waits until `overlap` has decided about a new run. If the run then waits, returns what it waits for.
    pub async fn wait_of_manual_run(&self, run: RunId) -> Option<String> {
        let until = Instant::now() + RULING_WAIT;
        while self.shared.ledger().waiting_run(run).is_some_and(|fire| fire.kind == WaitingKind::Deferred) && Instant::now() < until {
            tokio::time::sleep(RULING_LOOK).await;
        }
        let ledger = self.shared.ledger();
        match ledger.waiting_run(run).map(|fire| fire.kind) {
            Some(WaitingKind::Deferred) => Some("another run of the job is open, so `overlap` may still skip this one".into()),
            Some(WaitingKind::Queued) => Some("it starts when the earlier runs of the job have ended".into()),
            Some(WaitingKind::Replacing) => Some("it starts when the previous run has stopped, unless a newer run replaces it".into()),
            None => wait_for_worker(&ledger, run, || self.volatile.workers.list(&ledger, self.is_led(), self.clock.boot_ms())),
        }
    }
}

/// Says that no worker can take a run. None if one has it, or will get it.
fn wait_for_worker(ledger: &Ledger, run: RunId, workers: impl FnOnce() -> Vec<WorkerInfo>) -> Option<String> {
    let spec = ledger.job(ledger.open_run(run).filter(|run| run.assigned.is_none())?.job)?.spec;
    if workers().iter().any(|worker| worker.state == WorkerState::Ready && has_labels(&spec, &worker.labels)) {
        return None;
    }
    let which = if spec.worker_selector.is_empty() { "" } else { " with the labels of `worker_selector`" };
    Some(format!("no worker{which} takes runs. It is skipped unless one comes within {} minutes", MANUAL_WAIT_MS / 60_000))
}
