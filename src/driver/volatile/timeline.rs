//! Remembers when runs were decided and sent to their workers, and their usage, until the database has them. These figures are only for
//! people, so they are not replicated. A controller that has not seen a step leaves its figures out.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard};

use chrono_flow_ledger::{Effect, Ledger};
use chrono_flow_model::{Epoch, Run, RunId, UnixMs, Usage};
use chrono_flow_platform::os::lock::Locked;

/// Maximum number of runs with times. Further runs have none.
const RUNS_MAX: usize = 1_000_000;
const OLD_MIN: usize = 20_000;

/// Ids begin with their time, so a sorted map keeps the runs of the moment together in the cache.
#[derive(Default)]
pub struct Timeline(Mutex<BTreeMap<RunId, Times>>);

#[derive(Default)]
struct Times {
    decided_at: Option<UnixMs>,
    staged_at: Option<UnixMs>,
    /// The newest assignment that a worker may have received. To send it again is not a new step.
    epoch: Epoch,
    usage: Option<Usage>,
}

fn times_of(all: &mut BTreeMap<RunId, Times>, run: RunId) -> Option<&mut Times> {
    if all.len() < RUNS_MAX { Some(all.entry(run).or_default()) } else { all.get_mut(&run) }
}

impl Timeline {
    fn lock(&self) -> MutexGuard<'_, BTreeMap<RunId, Times>> {
        // No code that can panic runs under this lock.
        self.0.locked()
    }

    /// Notes the decisions among these effects.
    pub fn note_decisions(&self, effects: &[Effect]) {
        let mut all = self.lock();
        for effect in effects {
            if let Effect::Decided(run, at) = effect
                && let Some(times) = times_of(&mut all, *run)
            {
                times.decided_at = Some(*at);
            }
        }
    }

    /// Notes when an assignment was sent. None: an earlier leader may have sent it.
    pub fn note_staged(&self, run: RunId, epoch: Epoch, at: Option<UnixMs>) {
        if let Some(times) = times_of(&mut self.lock(), run).filter(|times| times.epoch < epoch) {
            (times.epoch, times.staged_at) = (epoch, at);
        }
    }

    pub fn note_usage(&self, run: RunId, usage: Usage) {
        if let Some(times) = times_of(&mut self.lock(), run) {
            times.usage = Some(usage);
        }
    }

    /// Adds the known figures to a run.
    pub fn complete(&self, mut run: Run) -> Run {
        if let Some(times) = self.lock().get(&run.id) {
            run.decided_at = times.decided_at;
            run.staged_at = times.staged_at.filter(|_| run.worker_id.is_some());
            if let Some(usage) = times.usage.filter(|_| run.state.is_final()) {
                (run.cpu_ms, run.memory_peak_bytes) = (Some(usage.cpu_ms), usage.memory_peak_bytes);
            }
        }
        run
    }

    /// Whether a sweep is worth its time. Rare sweeps of a busy cluster would hold up the loop.
    pub fn is_mostly_old(&self, ledger: &Ledger) -> bool {
        self.lock().len() > OLD_MIN + 2 * ledger.runs_len()
    }

    /// Forgets the runs that have left the ledger.
    pub fn sweep(&self, ledger: &Ledger) {
        self.lock().retain(|run, _| ledger.has_run(*run));
    }
}
