//! Reports of workers about their runs: which ones have started or can't start, and small outputs for the database.

use std::collections::HashMap;
use std::sync::{Mutex, MutexGuard};

use chrono_flow_ledger::Ledger;
use chrono_flow_model::{Epoch, OutputPart, Run, RunId, RunState, UnixMs};
use chrono_flow_platform::os::lock::Locked;

/// Maximum size of output kept in memory for the database. The rest is fetched from the workers.
const OUTPUT_KEPT_BYTES_MAX: usize = 64 * 1024 * 1024;
/// Maximum number of runs known to be running. Further runs are shown as `staged`.
const STARTED_MAX: usize = 1_000_000;
/// Maximum number of runs with a known reason why they can't start.
const HANGING_MAX: usize = 10_000;

#[derive(Default)]
pub struct Runs {
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    started: HashMap<RunId, UnixMs>,
    hanging: HashMap<RunId, Hang>,
    outputs: HashMap<RunId, Vec<OutputPart>>,
    outputs_bytes: usize,
}

/// The reason why the start or the end of a run waits, as reported by the worker.
struct Hang {
    epoch: Epoch,
    why: String,
}

impl Hang {
    /// Whether the run has ended, or has left that worker. This ledger may lag behind the worker, and so have an earlier epoch.
    fn is_over(&self, run: RunId, ledger: &Ledger) -> bool {
        ledger.open_run(run).is_none_or(|run| run.epoch > self.epoch || run.epoch == self.epoch && run.assigned.is_none())
    }
}

impl Runs {
    fn lock(&self) -> MutexGuard<'_, State> {
        // No code that can panic runs under this lock.
        self.state.locked()
    }

    pub fn started(&self, run: RunId, at: UnixMs) {
        let mut state = self.lock();
        state.hanging.remove(&run);
        if state.started.len() < STARTED_MAX {
            state.started.insert(run, at);
        }
    }

    pub fn hangs(&self, run: RunId, epoch: Epoch, why: String) {
        let mut state = self.lock();
        if state.hanging.len() < HANGING_MAX || state.hanging.contains_key(&run) {
            state.hanging.insert(run, Hang { epoch, why });
        }
    }

    /// The runs that have started and can't be ended, with the reasons.
    pub fn stuck(&self) -> Vec<(RunId, String)> {
        let state = self.lock();
        state.hanging.iter().filter(|(run, _)| state.started.contains_key(run)).map(|(run, hang)| (*run, hang.why.clone())).collect()
    }

    /// Whether a worker has reported the start of this run.
    pub fn has_started(&self, run: RunId) -> bool {
        self.lock().started.contains_key(&run)
    }

    /// Whether a run has started, or waits for its image or its Pod. The worker limits that wait (PROTOCOL E8).
    pub fn is_under_way(&self, run: RunId, ledger: &Ledger) -> bool {
        let state = self.lock();
        if state.started.contains_key(&run) {
            return true;
        }
        let is_waiting = state.hanging.contains_key(&run);
        drop(state);
        is_waiting && ledger.workers().has_container(run)
    }

    /// Forgets those of these runs that are not open. A worker may report a start before or after this ledger has the run.
    pub fn ended(&self, runs: impl IntoIterator<Item = RunId>, ledger: &Ledger) {
        let mut state = self.lock();
        for run in runs {
            if state.started.contains_key(&run) && ledger.open_run(run).is_none() {
                state.started.remove(&run);
            }
            if state.hanging.get(&run).is_some_and(|hang| hang.is_over(run, ledger)) {
                state.hanging.remove(&run);
            }
        }
    }

    /// Forgets all runs that are not open in the ledger, except their output.
    pub fn sweep(&self, ledger: &Ledger) {
        let mut state = self.lock();
        state.started.retain(|run, _| ledger.open_run(*run).is_some());
        state.hanging.retain(|run, hang| !hang.is_over(*run, ledger));
    }

    /// Adds the state that the worker has reported to an open run. `is_silent`: the worker does not respond.
    pub fn overlay(&self, mut run: Run, is_silent: bool) -> Run {
        let state = self.lock();
        if let Some(started_at) = state.started.get(&run.id).filter(|_| matches!(run.state, RunState::Staged | RunState::Unreachable)) {
            run.started_at = Some(*started_at);
            if run.state == RunState::Staged {
                run.state = RunState::Running;
            }
        }
        run.error = state.hanging.get(&run.id).map(|hang| hang.why.clone()).or(run.error);
        if is_silent && matches!(run.state, RunState::Staged | RunState::Running) {
            run.state = RunState::Unreachable;
        }
        run
    }

    // ---- output

    pub fn keep_output(&self, run: RunId, parts: Vec<OutputPart>) {
        let mut state = self.lock();
        let bytes: usize = parts.iter().map(|part| part.bytes.len()).sum();
        if state.outputs_bytes + bytes <= OUTPUT_KEPT_BYTES_MAX && state.outputs.insert(run, parts).is_none() {
            state.outputs_bytes += bytes;
        }
    }

    pub fn output(&self, run: RunId) -> Option<Vec<OutputPart>> {
        self.lock().outputs.get(&run).cloned()
    }

    /// Forgets runs that are in the database, with their output.
    pub fn forget(&self, runs: impl IntoIterator<Item = RunId>) {
        let mut state = self.lock();
        for run in runs {
            state.started.remove(&run);
            state.hanging.remove(&run);
            if let Some(parts) = state.outputs.remove(&run) {
                state.outputs_bytes -= parts.iter().map(|part| part.bytes.len()).sum::<usize>();
            }
        }
    }

    /// Forgets all output, which is valid for one licence only. Keeps the running runs, because the workers report those to every
    /// controller.
    pub fn forget_outputs(&self) {
        let mut state = self.lock();
        state.outputs.clear();
        state.outputs_bytes = 0;
    }
}
