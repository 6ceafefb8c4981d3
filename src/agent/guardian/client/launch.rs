//! Starts the guardian. Blocking code that needs no runtime, because this happens first, while the process is small.
//!
//! If commands run as other users, the guardian keeps the rights with which the server was started, and the server gives them up. From then
//! on, the guardian gets only descriptors. It opens no path that another user could change.

use std::io;
use std::os::fd::{AsFd, OwnedFd};
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Stdio};
use std::time::{Duration, Instant};

use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::net::{AddressFamily, SocketFlags, SocketType, socketpair};
use tokio::sync::mpsc;

use crate::guardian::descendants::leftover::Leftover;
use crate::guardian::frames::{self, Inbox, Outbox, Received, breach};
use crate::guardian::messages::{Enforced, Order, Report};
use crate::guardian::{LOCK_FILE, SAME_UMASK, SUBCOMMAND, Setuid};
use crate::users::RunAs;
use chrono_flow_platform::os::privacy;

use super::connection;
use super::handle::{Guardian, Notice};

/// How long a new guardian waits for an older one, which first kills all its processes.
const LAUNCH_WAIT: Duration = Duration::from_secs(20);
/// Longer than the guardian itself waits for leftover processes.
const LEFTOVER_WAIT: Duration = Duration::from_secs(10);
/// A longer wait is logged.
const LAUNCH_WAIT_QUIET: Duration = Duration::from_millis(500);

/// The arguments for starting a guardian.
#[derive(Debug, Clone)]
pub struct Launch {
    /// The `chrono-flow` executable.
    pub exe: PathBuf,
    /// The worker's data directory. It must exist, and can have only one guardian at a time.
    pub data_dir: PathBuf,
}

impl Launch {
    /// Uses this executable, even if its file was replaced or removed (as in an upgrade).
    pub fn of_this_executable(data_dir: PathBuf) -> Launch {
        Launch { exe: PathBuf::from("/proc/self/exe"), data_dir }
    }
}

/// The reason why the guardian could not start. The worker needs it.
#[derive(Debug, thiserror::Error)]
pub enum GuardianError {
    /// The process could not be started, or does not respond.
    #[error("can't start the guardian process from {}: {source}", exe.display())]
    Start { exe: PathBuf, source: io::Error },
    /// The lock file can't be opened.
    #[error("can't open {}: {source}", lock.display())]
    Lock { lock: PathBuf, source: io::Error },
    /// The guardian ended before it was ready. It has printed the reason on standard error.
    #[error("the guardian process ended before it was ready ({status})")]
    Ended { status: ExitStatus },
    /// An older guardian is still alive, because it is stopped, or because another worker uses the directory.
    #[error(
        "an older guardian (process {holder}) still locks {} after {waited_s} s. If it is paused, send it SIGCONT. \
         If another worker uses this directory, stop that one",
        lock.display()
    )]
    Busy { lock: PathBuf, holder: String, waited_s: u64 },
}

/// A guardian that is started, but has no data directory yet. Dropping it ends the process.
pub struct Waiting {
    pub(crate) run_as: Vec<RunAs>,
    exe: PathBuf,
    link: OwnedFd,
    child: Child,
}

/// A guardian that is ready, but not connected to a runtime. Dropping it ends the process.
pub struct Launched {
    link: OwnedFd,
    child: Child,
    inbox: Inbox,
    enforced: Enforced,
}

impl Guardian {
    /// Starts the guardian process. It keeps the current rights of this process, and runs commands as the users in the rules.
    pub fn start(exe: &Path, run_as: &[RunAs]) -> Result<Waiting, GuardianError> {
        Guardian::start_with(exe, run_as, Setuid::unless_run_as(run_as))
    }

    /// Like [`Guardian::start`], with a choice whether setuid programs work.
    pub fn start_with(exe: &Path, run_as: &[RunAs], setuid: Setuid) -> Result<Waiting, GuardianError> {
        let (child, link) = start(exe, run_as, setuid).map_err(|source| GuardianError::Start { exe: exe.to_owned(), source })?;
        Ok(Waiting { run_as: run_as.to_vec(), exe: exe.to_owned(), link, child })
    }

    /// Starts the guardian, and blocks until it is ready: until all processes of an older guardian of this data directory have ended, up to
    /// 20 seconds. Call it early, before the process grows and starts a runtime.
    pub fn launch(launch: &Launch) -> Result<Launched, GuardianError> {
        Guardian::launch_within(launch, LAUNCH_WAIT)
    }

    /// Like [`Guardian::launch`], with another time limit.
    pub fn launch_within(launch: &Launch, wait_max: Duration) -> Result<Launched, GuardianError> {
        Guardian::start(&launch.exe, &[])?.begin_within(&launch.data_dir, wait_max)
    }
}

impl Waiting {
    /// Gives the guardian its data directory, and blocks until it is ready, like [`Guardian::launch`].
    pub fn begin(self, data_dir: &Path) -> Result<Launched, GuardianError> {
        self.begin_within(data_dir, LAUNCH_WAIT)
    }

    fn begin_within(self, data_dir: &Path, wait_max: Duration) -> Result<Launched, GuardianError> {
        let Waiting { exe, link, child, .. } = self;
        let start_error = |source| GuardianError::Start { exe: exe.clone(), source };
        let lock = data_dir.join(LOCK_FILE);
        let file = privacy::open_file(&lock).map_err(|source| GuardianError::Lock { lock: lock.clone(), source })?;
        let mut orders = Outbox::default();
        orders.fds.push(file.into());
        frames::append(&mut orders.bytes, &Order::Begin).map_err(start_error)?;
        match orders.send(link.as_fd()) {
            // The guardian has ended. Its status is read below.
            Err(error) if matches!(error.kind(), io::ErrorKind::BrokenPipe | io::ErrorKind::ConnectionReset) => {}
            sent => sent.map_err(start_error)?,
        }
        drop(orders);
        let mut launched = Launched { link, child, inbox: Inbox::new(), enforced: Enforced::default() };
        let started = Instant::now();
        let mut is_said = false;
        loop {
            match launched.is_ready(LAUNCH_WAIT_QUIET.min(wait_max)) {
                Ok(true) => return Ok(launched),
                Ok(false) => {}
                Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => {
                    let status = launched.child.wait().map_err(start_error)?;
                    return Err(GuardianError::Ended { status });
                }
                Err(error) => return Err(start_error(error)),
            }
            let waited = started.elapsed();
            let holder = std::fs::read_to_string(&lock).unwrap_or_default().lines().next().unwrap_or_default().to_owned();
            if waited >= wait_max {
                return Err(GuardianError::Busy { lock, holder, waited_s: waited.as_secs() });
            }
            if !is_said {
                log::warn!("waiting for the previous guardian (process {holder}) to stop its commands");
                is_said = true;
            }
        }
    }
}

impl Launched {
    /// The process id of the guardian.
    pub fn pid(&self) -> u32 {
        self.child.id()
    }

    /// The limits that the guardian can enforce.
    pub fn enforced(&self) -> Enforced {
        self.enforced
    }

    /// Connects the guardian to the runtime. Returns a handle that can be cloned, and the notices about runs (a few for each run).
    /// A slow reader of notices delays only itself. If all handles or the receiver are dropped, the guardian ends.
    ///
    /// Must be called in a tokio runtime with IO and time.
    pub fn attach(self) -> io::Result<(Guardian, mpsc::Receiver<Notice>)> {
        connection::attach(self.link, self.child, self.inbox)
    }

    /// Kills the processes of an earlier run, like `guardian::kill_leftover`, but with the guardian's rights.
    pub fn kill_leftover(&mut self, pid: u32, start_time_ticks: u64) -> Leftover {
        let mut orders = Outbox::default();
        let asked = frames::append(&mut orders.bytes, &Order::KillLeftover { pid, start_time_ticks });
        match asked.and_then(|()| orders.send(self.link.as_fd())).and_then(|()| self.report(LEFTOVER_WAIT)) {
            Ok(Some(Report::Leftover(leftover))) => leftover,
            other => {
                log::warn!("the guardian has not reported the end of process {pid}: {other:?}");
                Leftover::Remains
            }
        }
    }

    /// Lets the guardian outlive this process. The descriptors come from `Predecessors::register`.
    pub(crate) fn keep(&self, keep_ms: u64, fds: [OwnedFd; 2]) -> io::Result<()> {
        let mut orders = Outbox::of(&Order::Keep { keep_ms })?;
        orders.fds.extend(fds);
        orders.send(self.link.as_fd())
    }

    /// Waits for the first report, up to a limit.
    fn is_ready(&mut self, wait_max: Duration) -> io::Result<bool> {
        match self.report(wait_max)? {
            None => Ok(false),
            Some(Report::Ready { enforced }) => {
                self.enforced = enforced;
                Ok(true)
            }
            Some(_) => Err(breach("the executable does not use the guardian protocol")),
        }
    }

    /// Returns the next report, if it comes in time.
    fn report(&mut self, wait_max: Duration) -> io::Result<Option<Report>> {
        let timeout = Timespec { tv_sec: wait_max.as_secs() as i64, tv_nsec: wait_max.subsec_nanos().into() };
        let mut fds = [PollFd::new(&self.link, PollFlags::IN)];
        match poll(&mut fds, Some(&timeout)) {
            Ok(0) | Err(rustix::io::Errno::INTR) => return Ok(None),
            Ok(_) => {}
            Err(error) => return Err(error.into()),
        }
        let received = match self.inbox.receive(self.link.as_fd()) {
            Err(error) if error.kind() == io::ErrorKind::ConnectionReset => Received::Closed,
            received => received?,
        };
        if received == Received::Closed {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
        let Some((frame, _)) = self.inbox.next()? else { return Ok(None) };
        postcard::from_bytes(frame).map(Some).map_err(|_| breach("the executable does not use the guardian protocol"))
    }
}

/// The guardian gets its end of the connection as standard input, so no other descriptor has to survive the exec.
fn start(exe: &Path, run_as: &[RunAs], setuid: Setuid) -> io::Result<(Child, OwnedFd)> {
    let flags = SocketFlags::CLOEXEC | SocketFlags::NONBLOCK;
    let (ours, theirs) = socketpair(AddressFamily::UNIX, SocketType::STREAM, flags, None)?;
    let mut command = Command::new(exe);
    let umask = privacy::umask_before().map_or_else(|| SAME_UMASK.to_owned(), |mask| format!("{:03o}", mask.as_raw_mode()));
    command
        .arg0("chrono-flow")
        .arg(SUBCOMMAND)
        .arg(umask)
        .arg(setuid.argument())
        .args(run_as.iter().map(|(folder, user)| format!("{folder}={user}")));
    // Commands can read the guardian's environment in /proc, so it must not contain anything of the worker's.
    command.env_clear();
    let child = command.stdin(theirs).stdout(Stdio::null()).spawn()?;
    Ok((child, ours))
}
