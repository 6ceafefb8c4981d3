//! The executor for commands and requests. The guardian starts them, and their output comes through pipes.

use std::path::PathBuf;

use anyhow::{Context, Result};
use futures::future::BoxFuture;
use futures::stream::FuturesUnordered;
use tokio::sync::mpsc;

use crate::config::AgentConfig;
use crate::guardian::{self, Guardian, KeptOrder, Launched, Notice, Predecessors};
use crate::http_request;
use crate::output::capture::Capture;
use crate::output::joblog::JobLog;
use crate::output::mask::{Mask, Secrets, SecretsSlot};
use crate::runs::{Ending, Token};
use chrono_flow_model::secrets::SecretSource;
use chrono_flow_model::time::MILLISECOND_US;
use chrono_flow_model::{JobSpec, RunId};
use chrono_flow_platform::os::secrets;

use super::environment;
use super::order::{Executor, Lease, StartOrder, check_parameters};

/// The process, and the places in which its secrets were found.
pub type SpawnResult = Result<(guardian::Spawned, Vec<SecretSource>), guardian::SpawnError>;

pub struct Processes {
    pub guardian: Guardian,
    pub predecessors: Predecessors,
    pub notices: mpsc::Receiver<Notice>,
    pub spawns: FuturesUnordered<BoxFuture<'static, (Token, SpawnResult)>>,
    pub capture: Capture,
    /// Commands outlive this process by this time.
    pub keep_ms: u64,
    base: environment::Base,
    secrets_dir: Option<PathBuf>,
    /// The limits that the guardian can enforce.
    enforced: guardian::Enforced,
    log: JobLog,
    is_guardian_silent: bool,
    is_limit_warned: bool,
}

impl Processes {
    /// Must be called in the runtime in which the main loop will run.
    pub fn new(config: &AgentConfig, launched: Launched, predecessors: Predecessors, log: JobLog) -> Result<Processes> {
        let enforced = launched.enforced();
        let (guardian, notices) = launched.attach().context("can't talk to the guardian")?;
        Ok(Processes {
            guardian,
            predecessors,
            notices,
            spawns: FuturesUnordered::new(),
            capture: Capture::new().context("can't watch pipes")?,
            keep_ms: config.keep_runs_ms,
            base: environment::Base::of_this_user(&config.worker),
            secrets_dir: config.secrets_dir.clone(),
            enforced,
            log,
            is_guardian_silent: false,
            is_limit_warned: false,
        })
    }

    /// Sends an order to the guardian that keeps this run. Returns false if the run is not kept.
    pub fn order_kept(&mut self, run: RunId, order: KeptOrder) -> bool {
        match self.predecessors.order(run, order) {
            Some(_) if self.keep_ms == 0 => return false,
            Some(order) => self.guardian.order_kept(order),
            None => {}
        }
        true
    }

    /// Warns once if a job has a limit that this machine can't enforce.
    fn warn_of_limits(&mut self, job: &JobSpec) {
        let guardian::Enforced { memory, cpu, processes } = self.enforced;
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
            self.log.warn(None, text);
        }
    }
}

impl Executor for Processes {
    fn start(&mut self, StartOrder { token, launch, not_after_us }: StartOrder) -> Result<Option<Mask>, String> {
        let run = launch.run;
        let opened = self.capture.open(token, self.keep_ms > 0);
        let ([stdout, stderr], pipes) = opened.map_err(|error| format!("can't start the command: no pipes for its output: {error}"))?;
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
        let slot = SecretsSlot::default();
        let is_request = launch.spec.http.is_some();
        let mask = (is_request || env.iter().any(|(_, value)| value.is_secret())).then(|| Mask::new(slot.clone()));
        let filling = secrets::fill_in_with(self.secrets_dir.clone(), launch.secrets.clone(), launch.spec.name.to_string(), env);
        let guardian = self.guardian.clone();
        self.spawns.push(Box::pin(async move {
            if let Err(text) = check_parameters(&order.spec).await {
                return (token, Err(guardian::SpawnError::Io { errno: libc::EINVAL, text }));
            }
            match filling.await {
                Ok((mut filled, sources)) => {
                    filled.secrets.extend(order.spec.http.iter().flat_map(|request| http_request::credentials(request, &filled.env)));
                    // The mask must know the secrets before the command can print them.
                    let secrets = slot.get_or_init(|| Secrets::of(filled.secrets));
                    secrets.prepare().await;
                    let keep = pipes.map(|pipes| guardian::Keep { run, secrets: secrets.texts().to_vec(), pipes });
                    order.env = filled.env;
                    (token, guardian.spawn_with(order, keep, !is_request).await.map(|spawned| (spawned, sources)))
                }
                Err(text) => (token, Err(guardian::SpawnError::Io { errno: libc::ENOENT, text })),
            }
        }));
        Ok(mask)
    }

    fn stop(&mut self, token: Token, run: RunId, grace_ms: u64, why: Ending) {
        if !self.order_kept(run, KeptOrder::Stop { run, grace_ms, why }) {
            self.guardian.stop(token, grace_ms);
        }
    }

    fn set_lease(&mut self, lease: Lease) {
        self.guardian.set_lease(boot_ms(lease.permit_end_us), boot_ms(lease.lease_end_us));
        self.predecessors.set_lease(boot_ms(lease.lease_end_us), self.keep_ms);
    }

    /// Logs once that the guardian does not respond, and once that it responds again.
    fn trouble(&mut self) -> Option<String> {
        let trouble = self.guardian.trouble();
        let was_silent = std::mem::replace(&mut self.is_guardian_silent, trouble.is_some());
        match &trouble {
            Some(trouble) if !was_silent => log::error!("{trouble}"),
            None if was_silent => log::warn!("the guardian responds again"),
            _ => {}
        }
        trouble
    }
}

fn boot_ms(boot_us: i64) -> u64 {
    u64::try_from(boot_us / MILLISECOND_US).unwrap_or(0)
}
