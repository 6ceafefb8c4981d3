//! Gathers requests into few entries, because each entry costs an fsync on every controller: the ends of a large fleet, in which each
//! worker reports on its own, and the changes of many clients, which each send their next one as soon as they have an answer.

use crate::state::queue::Queue;
use chrono_flow_ledger::{Command, Ledger};
use chrono_flow_model::RunId;

/// The pause after an entry grows by a millisecond for this many workers. A small fleet has none.
const WORKERS_PER_MS: usize = 10;
const WORKERS_MIN: usize = 30;
const PAUSE_MS_MAX: usize = 50;
/// The same for clients. If fewer of them return in a millisecond, the waits get shorter, and then end.
const CLIENTS_PER_MS: usize = 4;
const CLIENTS_MIN: usize = 8;
const CLIENTS_WAIT_MS_MAX: usize = 10;

#[derive(Default)]
pub struct Gather {
    /// The end of the pause. While it is set, the queue has only ends that hold up nothing.
    until_boot_ms: Option<i64>,
    clients: Clients,
}

/// The clients that change jobs.
#[derive(Default)]
enum Clients {
    #[default]
    Few,
    /// The last entry has the changes of so many.
    Served(usize),
    /// The next entry waits until it has so many changes.
    Awaited { count: usize, until_boot_ms: i64 },
}

impl Gather {
    /// Begins a pause after an entry with so many `changes`, unless requests were `left` in the queue.
    pub fn begin(&mut self, ledger: &Ledger, changes: usize, left: usize, now_boot_ms: i64) {
        let workers = ledger.sessions_len();
        let pause_ms = (workers / WORKERS_PER_MS).min(PAUSE_MS_MAX) as i64;
        self.until_boot_ms = (workers >= WORKERS_MIN && left == 0).then_some(now_boot_ms + pause_ms);
        self.clients = if changes > 0 && left == 0 { Clients::Served(changes) } else { Clients::Few };
    }

    /// Ends the pause if a run or a client waits for these commands.
    pub fn note(&mut self, ledger: &Ledger, commands: &[Command]) {
        let may_wait =
            |command: &Command| matches!(command, Command::Close { runs, .. } if !runs.iter().any(|it| holds_up(ledger, it.run)));
        self.until_boot_ms.take_if(|_| !commands.iter().all(may_wait));
    }

    /// Whether the queue waits. Ends a pause whose time is over. Call it only when the last entry is answered.
    pub fn holds(&mut self, queue: &Queue, now_boot_ms: i64) -> bool {
        if let Clients::Served(served) = self.clients {
            let count = served + queue.changes_len();
            let until_boot_ms = now_boot_ms + (count / CLIENTS_PER_MS).min(CLIENTS_WAIT_MS_MAX) as i64;
            // The last ones keep the processors busy while the entry waits for the disks.
            let awaited = count * 3 / 4;
            self.clients = if count >= CLIENTS_MIN { Clients::Awaited { count: awaited, until_boot_ms } } else { Clients::Few };
        }
        if let Clients::Awaited { count, until_boot_ms } = self.clients {
            // No other request waits for clients.
            if until_boot_ms > now_boot_ms && queue.len() < count && queue.len() == queue.changes_len() {
                return true;
            }
            self.clients = Clients::Few;
        }
        self.until_boot_ms.take_if(|until| *until <= now_boot_ms);
        self.until_boot_ms.is_some()
    }

    pub fn left_ms(&self, now_boot_ms: i64) -> Option<i64> {
        let until = if let Clients::Awaited { until_boot_ms, .. } = self.clients { Some(until_boot_ms) } else { self.until_boot_ms };
        until.map(|until| until - now_boot_ms)
    }
}

fn holds_up(ledger: &Ledger, id: RunId) -> bool {
    ledger.open_run(id).is_some_and(|run| {
        let is_tied = ledger.ties(run.job).is_some() || ledger.is_needed(run.job) || ledger.membership(id).is_some();
        let has_queue = || ledger.waiting_of(run.job).next().is_some() || ledger.backfills_of(run.job).next().is_some();
        is_tied || run.is_by_hand || has_queue() || ledger.policies().has_run_limit(run.job)
    })
}
