//! Gathers the ends of a large fleet into few entries. Each entry costs an fsync on every controller, and each worker reports on its own.

use crate::ledger::{Command, Ledger};
use crate::model::RunId;

/// The pause after an entry grows by a millisecond for this many workers. A small fleet has none.
const WORKERS_PER_MS: usize = 10;
const WORKERS_MIN: usize = 30;
const PAUSE_MS_MAX: usize = 50;

#[derive(Default)]
pub struct Gather {
    /// The end of the pause. While it is set, the queue has only ends that hold up nothing.
    until_boot_ms: Option<i64>,
}

impl Gather {
    /// Begins a pause after an entry, unless requests were `left` in the queue.
    pub fn begin(&mut self, ledger: &Ledger, left: usize, now_boot_ms: i64) {
        let workers = ledger.sessions_len();
        let pause_ms = (workers / WORKERS_PER_MS).min(PAUSE_MS_MAX) as i64;
        self.until_boot_ms = (workers >= WORKERS_MIN && left == 0).then_some(now_boot_ms + pause_ms);
    }

    /// Ends the pause if a run or a client waits for these commands.
    pub fn note(&mut self, ledger: &Ledger, commands: &[Command]) {
        let may_wait =
            |command: &Command| matches!(command, Command::Close { runs, .. } if !runs.iter().any(|it| holds_up(ledger, it.run)));
        self.until_boot_ms.take_if(|_| !commands.iter().all(may_wait));
    }

    /// Whether the queue waits. Ends a pause whose time is over.
    pub fn holds(&mut self, now_boot_ms: i64) -> bool {
        self.until_boot_ms.take_if(|until| *until <= now_boot_ms);
        self.until_boot_ms.is_some()
    }

    pub fn left_ms(&self, now_boot_ms: i64) -> Option<i64> {
        self.until_boot_ms.map(|until| until - now_boot_ms)
    }
}

fn holds_up(ledger: &Ledger, id: RunId) -> bool {
    ledger.open_run(id).is_some_and(|run| {
        let is_tied = ledger.ties(run.job).is_some() || ledger.is_needed(run.job) || ledger.membership(id).is_some();
        is_tied || run.is_by_hand || ledger.waiting_of(run.job).next().is_some() || ledger.backfills_of(run.job).next().is_some()
    })
}
