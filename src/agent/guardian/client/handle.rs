//! The agent's handle to the guardian. Calls write orders into a shared buffer. `connection` sends them, and passes on the replies.
//!
//! Invariants:
//! - Orders reach the guardian in the order of the calls. [`Guardian::spawn`] may wait for its turn first.
//! - Every spawn that was sent gets exactly one reply, or fails with [`SpawnError::Lost`].

use std::borrow::Cow;
use std::collections::HashMap;
use std::io;
use std::os::fd::{AsFd, OwnedFd};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::{Duration, Instant};

use tokio::io::Interest;
use tokio::net::UnixStream;
use tokio::sync::{Notify, OwnedSemaphorePermit, Semaphore, oneshot, watch};

use crate::guardian::frames::{self, FRAME_BYTES_MAX, Outbox};
use crate::guardian::handover::KeptOrder;
use crate::guardian::messages::{End, Hang, Limit, Order, Refusal, SpawnOrder};
use crate::runs::shares_process;
use chrono_flow_model::{JobSpec, RunId, Usage, Values};
use chrono_flow_platform::os::clock::Moment;
use chrono_flow_platform::os::lock::Locked;

/// Maximum number of spawn orders without a reply, not counting starts that hang. Each has two descriptors, or four if its run is kept.
/// This many fit into one message. With half as many, both sides wake twice as often in a burst.
const SPAWNS_IN_FLIGHT_MAX: usize = frames::BATCH_FDS_MAX / 4;
/// If more orders than this are unsent, the guardian has stopped reading, and is given up.
const UNSENT_BYTES_MAX: usize = 64 * 1024 * 1024;
const SHUTDOWN_WAIT: Duration = Duration::from_secs(10);
/// The guardian counts as silent after this many unanswered leases *and* this much time. Time alone is not enough, because this process may
/// have been paused itself. There is a lease every second.
const SILENT_AFTER: (u32, Duration) = (3, Duration::from_secs(2));

/// A process to start.
#[derive(Debug)]
pub struct Spawn {
    /// Identifies the run and its epoch. Never used twice.
    pub token: u64,
    /// The job, with its program and its working directory. Without a directory, the command runs where the agent was started.
    pub spec: Arc<JobSpec>,
    /// The complete environment. Nothing is inherited or taken from `spec`.
    pub env: Vec<(String, String)>,
    pub stdout: OwnedFd,
    pub stderr: OwnedFd,
    /// The latest start, in milliseconds of CLOCK_BOOTTIME.
    pub not_after_boot_ms: u64,
    /// Kill the run when the session's lease has lapsed (PROTOCOL C5).
    pub kill_on_lease_end: bool,
    /// The time between SIGTERM and SIGKILL if the lease has lapsed. Processes that outlive the main process have this time before their
    /// SIGTERM, too. If the agent stops a run, it sends its own grace.
    pub kill_grace_ms: u64,
}

/// The guardian needs this to keep a run without the agent.
pub(crate) struct Keep {
    pub run: RunId,
    pub secrets: Vec<String>,
    /// The reading ends of standard output and standard error.
    pub pipes: [OwnedFd; 2],
}

/// A process that was started.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Spawned {
    /// The id of the main process and of its process group.
    pub pid: u32,
    /// The start time in clock ticks since boot. `guardian::kill_leftover` identifies the process by this and the pid.
    pub start_time_ticks: u64,
    pub at: Moment,
}

/// The reason why a spawn failed. Except for `Lost`, the command has surely not started.
#[derive(Debug, thiserror::Error)]
pub enum SpawnError {
    #[error("its start deadline has passed")]
    TooLate,
    #[error("the worker has lost its connection to the leader")]
    PermitOver,
    #[error("it was revoked")]
    Revoked,
    /// The start was given up. [`Notice::GroupGone`] follows when the kernel has released its process.
    #[error("its start has hung, and was given up")]
    GivenUp,
    #[error("its token is in use")]
    TokenInUse,
    #[error("its command and environment are larger than {} KiB", FRAME_BYTES_MAX / 1024)]
    TooLarge,
    /// The error of the operating system, with its context.
    #[error("{text}")]
    Io { errno: i32, text: String },
    /// The guardian has died, and with it everything that it had started.
    #[error("the guardian process has ended")]
    Lost,
}

/// Events of a run, in this order: possibly `Hangs`, possibly `Exceeded`, `Exited`, possibly `Stopped`, possibly `Wrote`, `GroupGone`.
/// `Unkillable` can come before or after `Exited`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Notice {
    /// The start hangs before the command runs. The reply to the spawn follows when it succeeds, fails, or is given up.
    Hangs { token: u64, hang: Hang },
    /// The run has reached a limit of its job. `Exited` follows.
    Exceeded { token: u64, limit: Limit },
    /// The main process (the shell) has ended. Unless `is_last`, other processes of the run are still there, and may hold its pipes.
    Exited { token: u64, end: End, at: Moment, is_last: bool },
    /// These processes have outlived the main process, and did not end in time. The guardian is stopping them. The text is for people.
    Stopped { token: u64, processes: String },
    /// SIGKILL does not end these processes. `GroupGone` follows if they ever end.
    Unkillable { token: u64, processes: String },
    /// The command has written these values, or a file that can't be used for this reason.
    Wrote { token: u64, written: Result<Values, String> },
    /// All processes of the run have ended, except the daemons of a successful run. If the start was given up, this is the only notice.
    /// The usage is not known if daemons remain, or if somebody has killed the keeper.
    GroupGone { token: u64, usage: Option<Usage> },
    /// The guardian has died. Its keepers kill the runs, and the agent must stop.
    GuardianLost,
}

/// The agent's handle to its guardian. When the last clone is dropped, the connection closes, and the guardian kills everything.
#[derive(Clone)]
pub struct Guardian {
    owner: Arc<Owner>,
}

impl Guardian {
    pub(super) fn new(link: UnixStream, pid: u32) -> (Guardian, Arc<GuardianLink>) {
        let shared = GuardianLink::new(link, pid);
        (Guardian { owner: Arc::new(Owner { shared: shared.clone() }) }, shared)
    }

    /// Starts a process, unless the permit, `not_after` or a revoke forbids it at the moment of the start (PROTOCOL E3). If the future is
    /// dropped, the run is killed.
    pub async fn spawn(&self, spawn: Spawn) -> Result<Spawned, SpawnError> {
        self.spawn_with(spawn, None, false).await
    }

    /// With `has_values`, the command also gets `CHRONO_FLOW_VALUES`.
    pub(crate) async fn spawn_with(&self, spawn: Spawn, keep: Option<Keep>, has_values: bool) -> Result<Spawned, SpawnError> {
        let shared = &self.owner.shared;
        let turn = shared.window.clone().acquire_owned().await.map_err(|_| SpawnError::Lost)?;
        let token = spawn.token;
        let answer = shared.send_spawn(spawn, keep, has_values, turn)?;
        let mut unclaimed = Unclaimed { shared, token, is_armed: true };
        let answer = answer.await;
        unclaimed.is_armed = false;
        answer.unwrap_or(Err(SpawnError::Lost))
    }

    /// Sends SIGTERM to all processes of the run now, and SIGKILL after the grace. Gives up a start that hangs. Does nothing if the run has
    /// ended.
    pub fn stop(&self, token: u64, grace_ms: u64) {
        self.owner.shared.order(&Order::Stop { token, grace_ms });
    }

    /// Sends SIGKILL to all processes of the run.
    pub fn kill(&self, token: u64) {
        self.owner.shared.order(&Order::Kill { token });
    }

    /// Sets the ends of the permit and the lease, in milliseconds of CLOCK_BOOTTIME. After the permit, nothing starts. After the lease,
    /// marked runs are stopped (PROTOCOL C5). The last call counts. Before the first call, nothing starts.
    pub fn set_lease(&self, permit_end_boot_ms: u64, lease_end_boot_ms: u64) {
        let mut state = self.owner.shared.lock();
        state.leases_unanswered += 1;
        state.unanswered_since.get_or_insert_with(Instant::now);
        state.append(&Order::SetLease { permit_end_boot_ms, lease_end_boot_ms });
        self.owner.shared.send(state);
    }

    /// The runs that the guardian has stopped for their lease since the last call, each with the end of that lease. A run is among them
    /// before the notice of its end comes. This is no [`Notice`], because that enum is released.
    pub(crate) fn take_lease_stops(&self) -> Vec<(u64, u64)> {
        std::mem::take(&mut self.owner.shared.lock().lease_stops)
    }

    /// Describes the problem if the guardian does not respond, for example after SIGSTOP. Works only while leases are set.
    pub fn trouble(&self) -> Option<String> {
        let state = self.owner.shared.lock();
        let (leases, time) = SILENT_AFTER;
        let is_silent = state.leases_unanswered >= leases && state.unanswered_since.is_some_and(|since| since.elapsed() >= time);
        let pid = self.owner.shared.pid;
        is_silent.then(|| {
            format!("the guardian (process {pid}) does not respond, so this worker can't start or stop commands. Try `kill -CONT {pid}`")
        })
    }

    /// Gives up a start that hangs. Does nothing if the run has started.
    pub fn give_up(&self, token: u64) {
        self.owner.shared.order(&Order::Revoke { token });
    }

    /// Returns true if the run has surely not started and never will. Returns false if it has started (and possibly ended), or if the
    /// guardian is gone. Meant for spawns without a reply: the guardian remembers only the latest tokens that were answered.
    pub async fn revoke(&self, token: u64) -> bool {
        let (answer, answered) = oneshot::channel();
        {
            let mut state = self.owner.shared.lock();
            if state.is_closed {
                return false;
            }
            state.revokes.entry(token).or_default().push(answer);
            state.append(&Order::Revoke { token });
            self.owner.shared.send(state);
        }
        answered.await.unwrap_or(false)
    }

    /// Stops the guardian after all runs have ended. Kills those that still run. Waits for its end, up to a limit.
    pub async fn shutdown(self) {
        self.end(Order::Shutdown).await;
    }

    pub(crate) fn order_kept(&self, order: KeptOrder) {
        let shared = &self.owner.shared;
        if matches!(order, KeptOrder::Release { .. }) {
            // Nothing waits for a release. It goes with the next order, or when this thread is idle, so the guardian wakes less often.
            shared.lock().append(&Order::Kept(order));
            shared.wake.notify_one();
        } else {
            shared.order(&Order::Kept(order));
        }
    }

    /// Leaves the runs to the guardian. Waits until it has read all orders, up to a limit.
    pub(crate) async fn leave(self) {
        self.owner.shared.lock().is_leaving = true;
        self.end(Order::Kept(KeptOrder::Leave)).await;
    }

    async fn end(self, last: Order<'_>) {
        let shared = self.owner.shared.clone();
        shared.lock().is_shutting_down = true;
        shared.order(&last);
        let mut gone = shared.gone.subscribe();
        if tokio::time::timeout(SHUTDOWN_WAIT, gone.wait_for(|gone| *gone)).await.is_err() {
            log::warn!("the guardian did not end within {} s, because a command that it started does not end", SHUTDOWN_WAIT.as_secs());
        }
    }
}

/// Kills a run if its caller is gone. Armed while a spawn has no reply.
struct Unclaimed<'a> {
    shared: &'a GuardianLink,
    token: u64,
    is_armed: bool,
}

impl Drop for Unclaimed<'_> {
    fn drop(&mut self) {
        if self.is_armed {
            self.shared.order(&Order::Kill { token: self.token });
        }
    }
}

/// Dropped with the last handle.
struct Owner {
    shared: Arc<GuardianLink>,
}

impl Drop for Owner {
    fn drop(&mut self) {
        self.shared.close();
    }
}

/// State that the handles and the connection share.
pub(super) struct GuardianLink {
    pid: u32,
    pub link: UnixStream,
    state: Mutex<State>,
    /// Wakes the connection to send orders or to close.
    pub wake: Notify,
    window: Arc<Semaphore>,
    /// True when the guardian's process has ended.
    pub gone: watch::Sender<bool>,
}

#[derive(Default)]
pub(super) struct State {
    out: Outbox,
    spawns: HashMap<u64, PendingSpawn>,
    revokes: HashMap<u64, Vec<oneshot::Sender<bool>>>,
    /// Leases without a reply, and since when.
    leases_unanswered: u32,
    unanswered_since: Option<Instant>,
    /// Tokens, and the ends of their leases.
    lease_stops: Vec<(u64, u64)>,
    /// The connection closes, and sends nothing more.
    is_closed: bool,
    is_shutting_down: bool,
    /// The guardian outlives the connection.
    is_leaving: bool,
}

struct PendingSpawn {
    answer: oneshot::Sender<Result<Spawned, SpawnError>>,
    /// Returned when the start hangs.
    turn: Option<OwnedSemaphorePermit>,
}

impl State {
    /// Drops the order if the guardian is gone, because none of its runs will remain.
    fn append(&mut self, order: &Order<'_>) {
        if self.is_closed {
            return;
        }
        let appended = frames::append(&mut self.out.bytes, order);
        if appended.is_err() || self.out.unsent() > UNSENT_BYTES_MAX {
            self.is_closed = true;
        }
    }
}

impl GuardianLink {
    fn new(link: UnixStream, pid: u32) -> Arc<GuardianLink> {
        Arc::new(GuardianLink {
            pid,
            link,
            state: Mutex::default(),
            wake: Notify::new(),
            window: Arc::new(Semaphore::new(SPAWNS_IN_FLIGHT_MAX)),
            gone: watch::Sender::new(false),
        })
    }

    /// No code panics while it holds the lock. Even then, the state would be consistent.
    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.locked()
    }

    fn order(&self, order: &Order<'_>) {
        let mut state = self.lock();
        state.append(order);
        self.send(state);
    }

    /// Sends as much as possible immediately. For a short run, waking the connection's task would cost more than the system call. The task
    /// sends the rest, and handles all errors.
    fn send(&self, mut state: MutexGuard<'_, State>) {
        if self.try_send(&mut state.out).is_err() {
            drop(state);
            self.wake.notify_one();
        }
    }

    fn try_send(&self, out: &mut Outbox) -> io::Result<()> {
        self.link.try_io(Interest::WRITABLE, || out.send(self.link.as_fd()))
    }

    /// Sends waiting orders. Returns `WouldBlock` if some remain.
    pub fn send_waiting(&self) -> io::Result<()> {
        self.try_send(&mut self.lock().out)
    }

    pub fn is_closed(&self) -> bool {
        self.lock().is_closed
    }

    fn send_spawn(
        &self,
        spawn: Spawn,
        keep: Option<Keep>,
        has_values: bool,
        turn: OwnedSemaphorePermit,
    ) -> Result<oneshot::Receiver<Result<Spawned, SpawnError>>, SpawnError> {
        let (answer, answered) = oneshot::channel();
        let (keep, pipes) = keep.map(|keep| ((keep.run, keep.secrets), keep.pipes)).unzip();
        let order = Order::Spawn(Box::new(SpawnOrder {
            token: spawn.token,
            spec: Cow::Borrowed(&spawn.spec),
            env: spawn.env.iter().map(|(name, value)| (name.as_str(), value.as_str())).collect(),
            not_after_boot_ms: spawn.not_after_boot_ms,
            kill_on_lease_end: spawn.kill_on_lease_end,
            kill_grace_ms: spawn.kill_grace_ms,
            keep,
            has_values,
        }));
        let mut state = self.lock();
        if state.is_closed {
            return Err(SpawnError::Lost);
        }
        if state.spawns.contains_key(&spawn.token) {
            return Err(SpawnError::TokenInUse);
        }
        frames::append(&mut state.out.bytes, &order).map_err(|_| SpawnError::TooLarge)?;
        state.out.fds.extend([spawn.stdout, spawn.stderr].into_iter().chain(pipes.into_iter().flatten()));
        state.spawns.insert(spawn.token, PendingSpawn { answer, turn: Some(turn) });
        if shares_process(&spawn.spec) {
            // A request costs less than waking two processes, so all those of one turn go together.
            self.wake.notify_one();
        } else {
            self.send(state);
        }
        Ok(answered)
    }

    /// Closes the connection. The guardian may then end.
    fn close(&self) {
        let mut state = self.lock();
        state.is_closed = true;
        state.is_shutting_down = true;
        drop(state);
        self.wake.notify_one();
    }

    pub fn answer_spawn(&self, token: u64, answer: Result<Spawned, SpawnError>) {
        let pending = self.lock().spawns.remove(&token);
        if let Some(pending) = pending {
            let _ = pending.answer.send(answer); // If the caller is gone, `Unclaimed` has sent a kill.
        }
    }

    /// Lets other spawns go on while this start hangs.
    pub fn give_back_turn(&self, token: u64) {
        if let Some(pending) = self.lock().spawns.get_mut(&token) {
            pending.turn = None;
        }
    }

    pub fn answer_revoke(&self, token: u64, prevented: bool) {
        let answers = self.lock().revokes.remove(&token).unwrap_or_default();
        for answer in answers {
            let _ = answer.send(prevented);
        }
    }

    pub fn answer_lease(&self) {
        let mut state = self.lock();
        state.leases_unanswered = state.leases_unanswered.saturating_sub(1);
        state.unanswered_since = (state.leases_unanswered > 0).then(Instant::now);
    }

    pub fn note_lease_stop(&self, token: u64, lease_end_boot_ms: u64) {
        self.lock().lease_stops.push((token, lease_end_boot_ms));
    }

    pub fn is_leaving(&self) -> bool {
        self.lock().is_leaving
    }

    pub fn is_shutting_down(&self) -> bool {
        self.lock().is_shutting_down
    }

    /// The connection has closed, so the guardian kills everything. Callers that wait for a reply get an error.
    pub fn forsake(&self) {
        let _ = rustix::net::shutdown(&self.link, rustix::net::Shutdown::Both);
        self.window.close();
        let mut state = self.lock();
        state.is_closed = true;
        state.out = Outbox::default();
        state.spawns.clear();
        state.revokes.clear();
    }
}

impl From<Refusal> for SpawnError {
    fn from(refusal: Refusal) -> SpawnError {
        match refusal {
            Refusal::TooLate => SpawnError::TooLate,
            Refusal::PermitOver => SpawnError::PermitOver,
            Refusal::Revoked => SpawnError::Revoked,
            Refusal::GivenUp => SpawnError::GivenUp,
            Refusal::TokenInUse => SpawnError::TokenInUse,
            Refusal::Failed { errno, text } => SpawnError::Io { errno, text },
        }
    }
}
