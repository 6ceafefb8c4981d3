//! Handles the news of the guardian: the starts and the ends of commands and requests.

use anyhow::{Result, anyhow};

use crate::executor::SpawnResult;
use crate::guardian::{self, Notice};
use crate::runs::{Hang, Now, SpawnFailure, Token};
use chrono_flow_model::failpoint;
use chrono_flow_model::time::MILLISECOND_US;

use super::{MainLoop, wakeup};

impl MainLoop {
    pub(super) fn spawned(&mut self, token: Token, result: SpawnResult) -> Result<bool> {
        use guardian::SpawnError;
        let now = wakeup::now();
        match result {
            Ok((spawned, sources)) => {
                failpoint!("worker-after-spawn");
                if let Some(live) = self.live.get_mut(&token) {
                    live.say_started(now.boot_us);
                }
                self.parts.runs.found_secrets(token, sources);
                self.parts.runs.spawned(now, token, spawned.pid, spawned.start_time_ticks, spawned.at.wall);
            }
            Err(error @ (SpawnError::TooLate | SpawnError::PermitOver | SpawnError::Revoked | SpawnError::GivenUp)) => {
                if let Some(live) = self.live.get(&token) {
                    self.parts.report_queue.waits(live.launch.run);
                }
                let is_given_up = matches!(error, SpawnError::GivenUp);
                let failure = if is_given_up { SpawnFailure::GivenUp } else { SpawnFailure::TooLate };
                self.parts.runs.spawn_failed(now, token, failure);
            }
            Err(error @ (SpawnError::TokenInUse | SpawnError::TooLarge | SpawnError::Io { .. })) => {
                self.parts.runs.spawn_failed(now, token, SpawnFailure::Failed(format!("can't start the command: {error}")));
            }
            Err(SpawnError::Lost) => return Err(self.guardian_lost()),
        }
        Ok(true)
    }

    /// Kills all known processes after the guardian has died, in case that their keepers have died, too. Returns the error.
    fn guardian_lost(&self) -> anyhow::Error {
        let mut leftovers = guardian::Leftovers::default();
        for (pid, start_time_ticks) in self.parts.runs.processes().filter(|main| !self.parts.processes.predecessors.has_process(*main)) {
            leftovers.kill(pid, start_time_ticks, |_| true);
        }
        anyhow!("the guardian process has died, and this worker can't control its commands any more. Restart the worker")
    }

    pub(super) fn notice(&mut self, notice: Option<Notice>) -> Result<bool> {
        for (token, lease_end_boot_ms) in self.parts.processes.guardian.take_lease_stops() {
            self.parts.runs.stopped_for_lease(token, lease_end_boot_ms as i64 * MILLISECOND_US);
        }
        match notice {
            Some(Notice::Exceeded { token, limit }) => self.parts.runs.exceeded(token, limit.error()),
            Some(Notice::Exited { token, end, at, is_last }) => {
                if !is_last {
                    self.parts.runs.left_processes(token);
                }
                // Rounded up, so that an exit never seems earlier than the signal that caused it.
                self.parts.runs.exit_time(token, (at.boot_ms as i64 + 1) * MILLISECOND_US);
                self.parts.runs.exited(wakeup::now(), token, end.into(), at.wall);
            }
            Some(Notice::Hangs { token, hang }) => {
                let since = Now { boot_us: hang.since.boot_ms as i64 * MILLISECOND_US, wall_us: hang.since.wall.0 * MILLISECOND_US };
                self.parts.runs.hangs(token, Hang { is_in_working_dir: hang.is_in_working_dir, since });
            }
            Some(Notice::Stopped { token, processes }) => self.parts.runs.stopped_processes(token, processes),
            Some(Notice::Unkillable { token, processes }) => self.parts.runs.unkillable(wakeup::now(), token, processes),
            Some(Notice::Wrote { token, written }) => self.parts.runs.wrote(token, written),
            Some(Notice::GroupGone { token, usage }) => {
                self.update_output(token, |live| live.waits_for_processes = false);
                self.parts.runs.used(token, usage);
                self.parts.runs.group_gone(wakeup::now(), token);
            }
            Some(Notice::GuardianLost) | None => return Err(self.guardian_lost()),
        }
        Ok(true)
    }
}
