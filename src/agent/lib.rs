//! The agent: gets runs from the leader, starts them at their instants, captures their output, and reports how they ended.
//!
//! ```text
//! controllers ◄──► cluster       sessions, orders and reports; on the surrounding runtime
//!                    │ requests        ▲ status, reports
//!                  main_loop     one thread with its own runtime; carries out what the pure table in runs decides
//!                    │ executor: prepare, start, stop, release, lease
//!                    ├─ guardian      a separate process; starts and kills commands and requests
//!                    └─ containers    a task for each run; calls Docker, Podman or Kubernetes
//! ```
//!
//! - On disk: `datadir` is the locked directory, `journal` the record of runs, and `recover` reads it after a restart. `output` keeps what
//!   commands print.
//! - `users`: the users that commands run as. `privileges`: leaves the right to become them to the guardian.
//! - `http_request`: sends the request of an HTTP job. `open_files`: how many can wait at once.
//! - `config`: the settings. `fuzz`: entry points for the fuzz targets.
//!
//! Guarantees (PROTOCOL C, D1, E):
//! - A run starts at most once under one epoch, and only with a valid session, term and permit.
//! - A revoked run never starts.
//! - Every accepted run is reported in the end, if necessary after a restart.
//! - Its output stays until the database has it.
//!
//! If the guardian dies or the journal can't be written, the agent can't keep these guarantees. It then stops, gives the reason
//! (`Agent::fatal`), and its commands fare as after a crash.
//!
//! This crate is internal, and promises nothing. Other programs use `chrono_flow`.

#[doc(hidden)]
pub mod fuzz;
pub mod guardian;
pub mod recover;
pub mod runs;

pub mod cluster;
mod config;
pub mod containers;
mod datadir;
mod executor;
pub mod http_request;
mod journal;
mod main_loop;
mod open_files;
mod output;
mod privileges;
mod users;

use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result, anyhow, ensure};
use tokio::sync::{mpsc, oneshot, watch};
use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;

use chrono_flow_model::Accounts;
use chrono_flow_model::limits::WORKER_SLOTS_MAX;
use chrono_flow_rpc::link::{Dial, Io, Purpose};
use chrono_flow_rpc::services::wire::INLINE_OUTPUT_BYTES_MAX;

#[cfg(test)]
use chrono_flow_model::{JobId, Origin, Outcome, OutputPart, RunId, RunState, Stream, Trigger, UnixMs};

use cluster::calls::Caller;
use cluster::links::Links;
use cluster::rpc_link::RpcLink;
use cluster::service::Server;
use containers::{Containers, Notes};
use datadir::DataDir;
use executor::Processes;
use guardian::{Guardian, Predecessors, Waiting};
use journal::{Journal, Owner};
use main_loop::{MainLoop, Parts};
use output::joblog::JobLog;
use output::spool::Spool;
use recover::{OnThisMachine, Past};
use runs::{Limits, Runs};

pub use cluster::reports::ReportQueue;
pub use cluster::requests::{AgentRequest, AgentStatus, PendingReply, SessionRequest};
pub use cluster::session::{AgentContext, GrantWish};
pub use config::{AgentConfig, ContainerConfig, Endpoint, Extras, PodConfig};
pub use output::buffer::read_spooled;
pub use output::joblog::OUTPUT_TARGET;
pub use privileges::{begin, begin_with};

/// The default limit of output that waits for the database.
pub const SPOOL_BYTES_MAX_DEFAULT: u64 = 1024 * 1024 * 1024;
/// Maximum number of runs that a worker keeps, including those that have ended and are not recorded.
pub const HELD_RUNS_MAX: usize = 100_000;
/// By default, how long runs may continue when the worker is told to stop.
pub const DRAIN_MS_DEFAULT: u64 = 30_000;
/// Maximum size of small outputs in memory. Further ones go to files.
const INLINE_HELD_BYTES_MAX: u64 = 16 * 1024 * 1024;
/// How long a stop waits for the main loop. The guardian kills the remaining runs in this time.
const STOP_WAIT: Duration = Duration::from_secs(15);

/// How long the main loop's thread waits for its background tasks.
const RUNTIME_WAIT: Duration = Duration::from_secs(5);

/// A running agent. If it is dropped without `stop`, its commands are killed or kept, as after a crash.
pub struct Agent {
    shared: Arc<AgentContext>,
    drain_ms: u64,
    keeps_runs: bool,
    server: Server,
    shutdown: CancellationToken,
    fatal: watch::Receiver<Option<String>>,
    thread: Option<std::thread::JoinHandle<()>>,
}

impl Agent {
    /// Starts an agent: opens the data directory, waits for the end of earlier processes, and begins to serve. `controllers` are addresses
    /// for `dial`. Must be called in a runtime.
    ///
    /// Fails if the directory is in use, damaged or not writable, if the guardian does not start, or if a setting is out of range.
    pub async fn start(config: AgentConfig, controllers: Vec<String>, dial: Arc<dyn Dial>) -> Result<Agent> {
        let guardian = Guardian::start(&config.guardian_exe, &[])?;
        Agent::start_with(guardian, config, controllers, dial).await
    }

    /// Like `start`, with a guardian that is already running (see [`begin`]).
    pub async fn start_with(guardian: Waiting, config: AgentConfig, controllers: Vec<String>, dial: Arc<dyn Dial>) -> Result<Agent> {
        Agent::start_with_extras(guardian, config, Extras::default(), controllers, dial).await
    }

    /// Like `start_with`, with further settings.
    pub async fn start_with_extras(
        guardian: Waiting,
        config: AgentConfig,
        extras: Extras,
        controllers: Vec<String>,
        dial: Arc<dyn Dial>,
    ) -> Result<Agent> {
        ensure!(!controllers.is_empty(), "a worker needs at least one controller");
        ensure!(
            (1..=WORKER_SLOTS_MAX).contains(&config.slots),
            "the number of slots is {}; allowed: 1 to {WORKER_SLOTS_MAX}",
            config.slots
        );
        let data_dir = DataDir::open(&config.data_dir)?;
        let (requests, waiting_requests) = mpsc::channel(main_loop::REQUESTS_QUEUED_MAX);
        let (status_sender, status) = watch::channel(AgentStatus::default());
        let (fatal_sender, fatal) = watch::channel(None);
        let report_queue = Arc::new(ReportQueue::default());
        let grant_wish = Arc::new(GrantWish::default());
        let data_dir_id = data_dir.id;
        let (ready, is_ready) = oneshot::channel();
        let containers = extras.containers.as_ref().map(|containers| containers.rules.clone());
        let accounts = Accounts { own: users::own_name(), rules: guardian.run_as.clone(), containers };
        let life = Life {
            guardian,
            config: config.clone(),
            extras,
            accounts: accounts.clone(),
            data_dir,
            requests: waiting_requests,
            report_queue: report_queue.clone(),
            status: status_sender,
            grant_wish: grant_wish.clone(),
        };
        let thread = std::thread::Builder::new()
            .name("agent".into())
            .spawn(move || {
                if let Err(error) = life.run(ready) {
                    log::error!("the worker has failed: {error:#}");
                    fatal_sender.send_replace(Some(format!("{error:#}")));
                }
            })
            .context("can't start the agent's thread")?;
        is_ready.await.map_err(|_| anyhow!("the agent's thread has ended"))??;

        let shutdown = CancellationToken::new();
        let (for_links, for_tasks) = (shutdown.clone(), shutdown.clone());
        let links = Links::new(controllers, move |address| RpcLink::start(address, dial.clone(), for_links.clone()));
        let caller = Caller {
            worker: config.worker,
            data_dir: data_dir_id,
            address: config.address,
            labels: config.labels,
            slots: config.slots,
            accounts: Some(accounts),
        };
        let shared = Arc::new(AgentContext {
            caller,
            requests,
            status,
            links,
            clock: Box::new(main_loop::wakeup::now),
            grant_wish,
            has_left: false.into(),
            findings: Default::default(),
            secret_files: Default::default(),
        });
        tokio::spawn(shutdown.clone().run_until_cancelled_owned(cluster::tasks::list_secret_files(shared.clone(), config.secrets_dir)));
        cluster::tasks::start(shared.clone(), report_queue, move |task| {
            drop(tokio::spawn(for_tasks.clone().run_until_cancelled_owned(task)))
        });
        let server = Server::new(shared.requests.clone(), shared.status.clone(), shutdown.clone());
        let thread = Some(thread);
        Ok(Agent { shared, drain_ms: config.drain_ms, keeps_runs: config.keep_runs_ms > 0, server, shutdown, fatal, thread })
    }

    /// Serves a connection that a controller has opened, until it closes. When the leader uses a newer connection, orders over this one no
    /// longer count. Must be called in a runtime.
    ///
    /// The task continues even if its handle is dropped.
    pub fn serve(&self, io: impl Io) -> JoinHandle<()> {
        tokio::spawn(self.server.serve(io, Arc::default()))
    }

    /// Opens a connection to each controller with `dial`, and serves it like one that the controller has opened.
    #[doc(hidden)]
    pub fn offer(&self, dial: Arc<dyn Dial>, purpose: Purpose) {
        let offers = cluster::offers::run(self.shared.clone(), dial, purpose, self.server.clone());
        tokio::spawn(self.shutdown.clone().run_until_cancelled_owned(offers));
    }

    #[doc(hidden)]
    pub fn context(&self) -> Arc<AgentContext> {
        self.shared.clone()
    }

    /// The current state of the agent.
    pub fn status(&self) -> AgentStatus {
        self.shared.status.borrow().clone()
    }

    /// The state of the agent, and its changes.
    pub fn watch_status(&self) -> watch::Receiver<AgentStatus> {
        self.shared.status.clone()
    }

    /// The reason why the agent had to stop. If the channel closes without one, the agent was stopped on purpose.
    pub fn fatal(&self) -> watch::Receiver<Option<String>> {
        self.fatal.clone()
    }

    /// Lets the runs finish, and closes the session. See [`cluster::tasks::drain`].
    pub async fn drain(&self) {
        cluster::tasks::drain(&self.shared, self.drain_ms).await;
    }

    /// Ends the agent's work, and leaves running commands to the next agent in this data directory. They wait for `keep_runs_ms`.
    pub async fn hand_over(&self) {
        cluster::tasks::hand_back(&self.shared).await;
        self.end(AgentRequest::HandOver).await;
    }

    /// Ends the agent's work, and kills running commands.
    #[doc(hidden)]
    pub async fn kill(&self) {
        self.end(AgentRequest::Stop).await;
    }

    /// Sends the main loop its last request. Returns whether it has ended in time.
    async fn end(&self, last: AgentRequest) -> bool {
        // If the queue stays full, dropping the sender stops the main loop a little later.
        let _ = tokio::time::timeout(Duration::from_secs(1), self.shared.requests.send(last)).await;
        let mut fatal = self.fatal.clone();
        let ended = async { while fatal.changed().await.is_ok() {} };
        tokio::time::timeout(STOP_WAIT, ended).await.is_ok()
    }

    /// Stops the agent within a time limit. Kills running commands. They are reported as lost after the next start.
    pub async fn stop(mut self) {
        let Some(thread) = self.thread.take() else { return };
        let has_ended = self.end(AgentRequest::Stop).await;
        self.shutdown.cancel();
        if !has_ended {
            log::warn!("the agent's thread does not end");
        } else if tokio::task::spawn_blocking(move || thread.join()).await.is_err() {
            log::warn!("the agent's thread has failed");
        }
    }
}

impl Drop for Agent {
    fn drop(&mut self) {
        let _ = self.shared.requests.try_send(if self.keeps_runs { AgentRequest::HandOver } else { AgentRequest::Stop });
        self.shutdown.cancel();
    }
}

/// The arguments of the agent's thread.
struct Life {
    guardian: Waiting,
    config: AgentConfig,
    extras: Extras,
    accounts: Accounts,
    data_dir: DataDir,
    requests: mpsc::Receiver<AgentRequest>,
    report_queue: Arc<ReportQueue>,
    status: watch::Sender<AgentStatus>,
    grant_wish: Arc<GrantWish>,
}

impl Life {
    /// Runs on the agent's thread. Sends to `ready` when everything has started, or why it could not.
    fn run(self, ready: oneshot::Sender<Result<()>>) -> Result<()> {
        let (log, log_thread) = JobLog::start().context("can't start the log's thread")?;
        // The lock is held until the end, because only this main loop may use the directory.
        let (lock, prepared) = self.prepare(log);
        let (runtime, main_loop) = match prepared {
            Ok(prepared) => prepared,
            Err(error) => {
                let _ = ready.send(Err(error));
                return Ok(());
            }
        };
        let _ = ready.send(Ok(()));
        let result = runtime.block_on(main_loop.run());
        runtime.shutdown_timeout(RUNTIME_WAIT); // A task may read a secret from a disk that does not respond.
        drop(lock);
        let _ = log_thread.join();
        result
    }

    fn prepare(self, log: JobLog) -> (DataDir, Result<(tokio::runtime::Runtime, MainLoop)>) {
        let Life { guardian, config, extras, accounts, data_dir, requests, report_queue, status, grant_wish } = self;
        let prepare = || -> Result<_> {
            let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().context("can't start a runtime")?;
            let entered = runtime.enter();
            let owner = Owner { data_dir: data_dir.id, boot: journal::boot_id()? };
            let notes = Notes::of(&data_dir.path);
            let left = notes.read(accounts.containers.as_ref().map(|rules| rules.backend))?;
            let containers =
                extras.containers.map(|containers| Containers::new(containers, &config, &accounts.rules, notes)).transpose()?;
            // When the guardian is ready, no earlier command is running, except kept ones.
            let mut launched = guardian.begin(&data_dir.path)?;
            let mut replay = journal::replay(&data_dir.path, owner)?;
            let mut journal = Journal::begin(&data_dir.path, owner, &replay)?;
            let mut spool = Spool::open(data_dir.path.join("spool"), config.spool_bytes_max, INLINE_HELD_BYTES_MAX)?;
            let mut past = Past::of(std::mem::take(&mut replay.records));
            if let Some(session) = past.session_record() {
                journal.append(&session)?;
            }
            if let Some(dir) = &config.secrets_dir
                && let Err(error) = std::fs::read_dir(dir)
            {
                log::warn!("can't read --secrets-dir {}, so jobs with secrets will fail: {error}", dir.display());
            }
            let limits = Limits { slots: config.slots, held_max: HELD_RUNS_MAX };
            let mut runs = Runs::new(limits, past.cluster, past.ledger, past.session);
            let keep_ms = config.keep_runs_ms;
            runs.keep_for(keep_ms);
            // The guardian keeps the original limit. It has the pipes of kept runs.
            let original = open_files::limit();
            let raised = open_files::raise_limit();
            runs.spare_slots(open_files::spared_max(if keep_ms > 0 { original } else { raised }, config.slots).min(extras.requests_max));
            let (predecessors, mut inherited) = Predecessors::take_over(&data_dir.path, keep_ms)?;
            inherited.retain(|_| !replay.is_of_other_boot); // Files with results are not synced.
            let restored: Vec<_> = inherited.iter().map(|run| past.take_over(run.kept.run, &run.kept.job, &mut runs)).collect();
            let places: Vec<_> =
                left.iter().map(|note| past.take_over_container(main_loop::wakeup::now(), &note.kept, &mut runs)).collect();
            let mut remains = OnThisMachine { kill: |pid, since| launched.kill_leftover(pid, since), spool: &mut spool };
            recover::recover(past, replay.is_of_other_boot, &mut runs, &mut remains, main_loop::wakeup::now())?;
            if keep_ms > 0 {
                let kept = Predecessors::register(&data_dir.path).and_then(|fds| launched.keep(keep_ms, fds));
                kept.with_context(|| format!("can't create a socket in {}, which --keep-runs-s needs", data_dir.path.display()))?;
            }
            let processes = Processes::new(&config, launched, predecessors, log.clone())?;
            let parts =
                Parts { accounts, runs, journal, replay, spool, processes, containers, requests, report_queue, status, grant_wish, log };
            let mut main_loop = MainLoop::new(parts)?;
            left.into_iter().zip(places).for_each(|(note, restored)| main_loop.take_over_container(note, restored));
            inherited.into_iter().zip(restored).try_for_each(|(run, restored)| main_loop.take_over(run, restored))?;
            drop(entered);
            Ok((runtime, main_loop))
        };
        let prepared = prepare();
        (data_dir, prepared)
    }
}

/// The outputs in a report may fill half of a frame.
const _: () = assert!(INLINE_OUTPUT_BYTES_MAX * 64 <= chrono_flow_rpc::services::wire::FRAME_BYTES_MAX);

/// The origin of runs in unit tests.
#[cfg(test)]
fn origin_in_tests(job_name: &str) -> Origin {
    Origin {
        job: JobId(7),
        job_name: job_name.into(),
        revision: 1,
        trigger: Trigger::Schedule,
        is_by_hand: false,
        retry_of: None,
        scheduled_at: UnixMs(1_790_000_000_250),
        attempt: 2,
        dies_with_lease: false,
    }
}

/// A run that has ended, for unit tests. `bytes` is the size of its output.
#[cfg(test)]
fn ended_in_tests(run: u128, bytes: usize) -> Arc<runs::Ended> {
    Arc::new(runs::Ended {
        run: RunId(uuid::Uuid::from_u128(run)),
        epoch: 1,
        origin: Arc::new(origin_in_tests("job")),
        outcome: Outcome::unstarted(RunState::Succeeded, None, UnixMs(1)),
        output: Some(vec![OutputPart { offset: 0, stream: Stream::Stdout, bytes: vec![0; bytes] }]),
        spooled_bytes: 0,
        usage: None,
        image: None,
        secrets: Vec::new(),
        values: Default::default(),
        is_awaited: false,
        is_blocking: true,
    })
}
