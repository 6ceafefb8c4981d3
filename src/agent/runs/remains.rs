//! Processes that keep a run open: those that outlive its main process, and those that can't be killed.

use chrono_flow_model::UnixMs;

use super::events::Now;

/// The processes that keep a run open. The texts name them for people.
#[derive(Default)]
pub(super) struct Remains {
    /// The main process has ended before others.
    pub outlive_main: bool,
    is_stop_sent: bool,
    /// The processes that did not end in time after the main process.
    pub stopped: Option<String>,
    /// The processes that can't be killed, and the end of the wait for them (BOOTTIME).
    pub unkillable: Option<(String, i64)>,
    pub is_abandoned: bool,
    /// The end of the run, if it is not that of the main process.
    pub ended_at: Option<UnixMs>,
}

impl Remains {
    /// Returns true once, if processes have outlived the main process.
    pub fn is_first_stop(&mut self) -> bool {
        self.outlive_main && !std::mem::replace(&mut self.is_stop_sent, true)
    }

    /// Nothing keeps the run open any more. If a process could not be killed, returns the end of the wait for it.
    pub fn end(&mut self, now: Now) -> Option<i64> {
        self.ended_at = (self.outlive_main || self.unkillable.is_some()).then(|| now.wall());
        self.unkillable.as_ref().map(|(_, until_us)| *until_us)
    }

    /// The message for the run that has ended. `was_stopped`: its main process did not end by itself.
    pub fn text(&self, was_stopped: bool) -> Option<String> {
        match (&self.unkillable, &self.stopped) {
            (Some((processes, _)), _) if self.is_abandoned => Some(format!("the worker can't kill {processes}, which may still run")),
            (Some((processes, _)), _) => Some(format!("the worker could not kill {processes}, and has waited for the end")),
            (None, Some(processes)) if was_stopped => Some(format!("processes that outlived the main one were killed: {processes}")),
            (None, Some(processes)) => {
                Some(format!("its background processes were stopped: {processes}. To let them finish, raise `kill_grace_s`"))
            }
            (None, None) => None,
        }
    }
}
