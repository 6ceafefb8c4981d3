//! The driver's communication with the guardian: starts commands, and handles their starts and ends.

use std::sync::Arc;

use anyhow::{Result, anyhow};

use crate::guardian::{self, Notice};
use crate::http_request;
use crate::output::buffer::Output;
use crate::output::joblog::Lines;
use crate::output::mask::{self, Mask};
use crate::runs::{Hang, Launch, Now, SpawnFailure, Token};
use chrono_flow_model::JobSpec;
use chrono_flow_model::failpoint;
use chrono_flow_platform::os::secrets;

use super::live::LiveRun;
use super::{Driver, SpawnResult, boot_ms, timer};

impl Driver {
    /// Asks the guardian to start a process with two new pipes as its output.
    pub(super) fn spawn(&mut self, token: Token, launch: Arc<Launch>, not_after_us: i64, late_us: i64) {
        let now = timer::now();
        let (run, is_kept) = (launch.run, self.parts.keep_ms > 0);
        let ([stdout, stderr], pipes) = match self.capture.open(token, is_kept) {
            Ok(ends) => ends,
            Err(error) => {
                self.capture.close(token);
                let text = format!("can't start the command: no pipes for its output: {error}");
                self.parts.runs.spawn_failed(now, token, SpawnFailure::Failed(text));
                return;
            }
        };
        let mut order = guardian::Spawn {
            token,
            spec: launch.spec.clone(),
            env: Vec::new(),
            stdout,
            stderr,
            not_after_boot_ms: boot_ms(not_after_us),
            kill_on_lease_end: launch.ends_with_lease,
            kill_grace_ms: launch.spec.kill_grace_ms(),
        };
        self.warn_of_limits(&launch.spec);
        let env = self.base.of_run(&launch);
        let secrets = mask::Secrets::default();
        let is_request = launch.spec.http.is_some();
        let mask = (is_request || env.iter().any(|(_, value)| value.is_secret())).then(|| Mask::new(secrets.clone()));
        let filling = secrets::fill_in_with(self.parts.secrets_dir.clone(), launch.secrets.clone(), launch.spec.name.to_string(), env);
        let guardian = self.parts.guardian.clone();
        self.spawns.push(Box::pin(async move {
            if let Err(text) = check_parameters(&order.spec).await {
                return (token, Err(guardian::SpawnError::Io { errno: libc::EINVAL, text }));
            }
            match filling.await {
                Ok((mut filled, sources)) => {
                    filled.secrets.extend(order.spec.http.iter().flat_map(|request| http_request::credentials(request, &filled.env)));
                    // The mask must know the secrets before the command can print them.
                    let secrets = secrets.get_or_init(|| mask::in_order(&filled.secrets));
                    let keep = pipes.map(|pipes| guardian::Keep { run, secrets: secrets.clone(), pipes });
                    order.env = filled.env;
                    (token, guardian.spawn_with(order, keep, !is_request).await.map(|spawned| (spawned, sources)))
                }
                Err(text) => (token, Err(guardian::SpawnError::Io { errno: libc::ENOENT, text })),
            }
        }));
        let live = LiveRun {
            late_us,
            asked_at_us: now.boot_us,
            log: self.parts.log.clone(),
            is_start_said: false,
            mask,
            report: is_request.then(http_request::Report::default),
            output: Output::new(launch.run, launch.spec.max_output_bytes.into()),
            lines: Lines::new(&self.parts.log, &launch.origin.job_name, launch.run, now.boot_us),
            readable: None,
            launch,
            has_gap: false,
            has_pipes: true,
            waits_for_processes: is_kept,
        };
        self.live.insert(token, live);
    }

    /// Warns once if a job has a limit that this machine can't enforce.
    fn warn_of_limits(&mut self, job: &JobSpec) {
        let guardian::Enforced { memory, cpu, processes } = self.parts.enforced;
        let limits = [
            (job.memory_max_bytes.is_some() && !memory, "`memory_max_bytes` applies to each process alone"),
            (job.cpu_max.is_some() && !cpu, "`cpu_max` has no effect"),
            (job.processes_max.is_some() && !processes, "`processes_max` has no effect"),
        ];
        let loose: Vec<&str> = limits.iter().filter(|(is_loose, _)| *is_loose).map(|(_, how)| *how).collect();
        if !loose.is_empty() && !std::mem::replace(&mut self.is_limit_warned, true) {
            let (name, loose) = (&job.name, loose.join(", "));
            let text = format!(
                "job {name:?} has limits, but this worker has no control group (cgroup v2) to enforce them: {loose}. This message appears only \
                 once. See \"Users, secrets and limits\" in docs/operations.md"
            );
            self.parts.log.warn(None, text);
        }
    }

    pub(super) fn spawned(&mut self, token: Token, result: SpawnResult) -> Result<bool> {
        use guardian::SpawnError;
        let now = timer::now();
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
        for (pid, start_time_ticks) in self.parts.runs.processes().filter(|main| !self.parts.predecessors.has_process(*main)) {
            leftovers.kill(pid, start_time_ticks, |_| true);
        }
        anyhow!("the guardian process has died, and this worker can't control its commands any more. Restart the worker")
    }

    pub(super) fn notice(&mut self, notice: Option<Notice>) -> Result<bool> {
        match notice {
            Some(Notice::Exceeded { token, limit }) => self.parts.runs.exceeded(token, limit.error()),
            Some(Notice::Exited { token, end, at, is_last }) => {
                if !is_last {
                    self.parts.runs.left_processes(token);
                }
                // Rounded up, so that an exit never seems earlier than the signal that caused it.
                self.parts.runs.exit_time(token, (at.boot_ms as i64 + 1) * 1000);
                self.parts.runs.exited(timer::now(), token, end.into(), at.wall);
            }
            Some(Notice::Hangs { token, hang }) => {
                let since = Now { boot_us: hang.since.boot_ms as i64 * 1000, wall_us: hang.since.wall.0 * 1000 };
                self.parts.runs.hangs(token, Hang { is_in_working_dir: hang.is_in_working_dir, since });
            }
            Some(Notice::Stopped { token, processes }) => self.parts.runs.stopped_processes(token, processes),
            Some(Notice::Unkillable { token, processes }) => self.parts.runs.unkillable(timer::now(), token, processes),
            Some(Notice::Wrote { token, written }) => self.parts.runs.wrote(token, written),
            Some(Notice::GroupGone { token, usage }) => {
                self.update_output(token, |live| live.waits_for_processes = false);
                self.parts.runs.used(token, usage);
                self.parts.runs.group_gone(timer::now(), token);
            }
            Some(Notice::GuardianLost) | None => return Err(self.guardian_lost()),
        }
        Ok(true)
    }

    /// Logs once that the guardian does not respond, and once that it responds again.
    pub(super) fn guardian_trouble(&mut self) -> Option<String> {
        let trouble = self.parts.guardian.trouble();
        let was_silent = std::mem::replace(&mut self.is_guardian_silent, trouble.is_some());
        match &trouble {
            Some(trouble) if !was_silent => log::error!("{trouble}"),
            None if was_silent => log::warn!("the guardian responds again"),
            _ => {}
        }
        trouble
    }
}

/// The leader has sent the values of the run as the defaults. A slow pattern must hold up only its own run.
async fn check_parameters(spec: &Arc<JobSpec>) -> Result<(), String> {
    if !spec.declared().have_rules() {
        return Ok(());
    }
    let spec = spec.clone();
    let check = move || spec.declared().check(&Default::default()).map_err(|refusal| refusal.to_string());
    tokio::task::spawn_blocking(check).await.unwrap_or_else(|error| Err(error.to_string()))
}
