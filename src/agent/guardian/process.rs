//! The guardian process: setup, a loop around poll(2), and shutdown. It allocates little, and does not log. It prints errors on
//! standard error.

use std::ffi::OsString;
use std::fs::File;
use std::io::{self, Read, Seek, Write};
use std::os::fd::{AsFd, OwnedFd};
use std::path::Path;
use std::process::ExitCode;

use rustix::event::{PollFd, PollFlags, poll};
use rustix::fs::{FlockOperation, Mode, flock};
use rustix::io::Errno;
use rustix::time::{Itimerspec, TimerfdClockId, TimerfdFlags, TimerfdTimerFlags, Timespec, timerfd_create, timerfd_settime};

use crate::users::{RunAs, Users};
use chrono_flow_platform::os::privacy;

use super::descendants::fence;
use super::descendants::leftover::Leftovers;
use super::descendants::proc_table::{self, names};
use super::frames::{Inbox, Received, breach};
use super::messages::{Order, Report};
use super::signals::ChildEnds;
use super::spawning::cgroup::Cgroups;
use super::spawning::keeper::Keepers;
use super::spawning::scripts::{self, Scripts};
use super::spawning::values::ValueFiles;
use super::supervisor::{Next, Supervisor};
use super::{KEEPER_NAME, PROCESS_NAME, SAME_UMASK, SWEEP, Setuid, retired};

/// The pause between attempts to get the lock of an older guardian.
const LOCK_RETRY_MS: i64 = 20;
/// If more than this is unsent, the agent is too slow, and the guardian takes no orders until the agent has read. Reports about existing
/// runs can still be added: a few for each.
const UNSENT_BYTES_MAX: usize = 256 * 1024;
/// The pause between checks whether starts have succeeded. It grows from the first limit to the second.
const START_POLL_MS: (i64, i64) = (1, 64);
/// How much of the lock file is read.
const NOTES_BYTES_MAX: u64 = 1024 * 1024;
/// How many processes to start before checking the other descriptors.
const SPAWNS_PER_TURN_MAX: usize = 8;
/// Enough descriptors to find and kill a process. They are held until the end, which may come because no other one is left.
const SPARE_FDS: usize = 3;

/// The hidden subcommand: `chrono-flow guardian <umask of commands> <setuid> [<folder>=<user> …]`, with the connection as standard input.
///
/// Must be called first in `main`, while the process is small and has one thread. Returns when the connection is closed and all descendants
/// have ended.
pub fn run_process() -> ExitCode {
    let mut arguments = std::env::args_os().skip(2).peekable();
    if arguments.next_if(|first| first == SWEEP).is_some()
        && let Some(scripts) = arguments.next()
    {
        return sweep(Path::new(&scripts));
    }
    let mask = arguments.next().and_then(|mask| match mask.to_str()? {
        SAME_UMASK => Some(None),
        mask => u32::from_str_radix(mask, 8).ok().map(Some),
    });
    let setuid = arguments.next().and_then(|word| [Setuid::Allowed, Setuid::Off].into_iter().find(|setuid| word == setuid.argument()));
    let (Some(mask), Some(setuid), Some(run_as)) = (mask, setuid, arguments.map(rule).collect::<Option<Vec<RunAs>>>()) else {
        complain("this command is only for internal use by a worker");
        return ExitCode::from(2);
    };
    if let Some(mask) = mask {
        rustix::process::umask(Mode::from_raw_mode(mask));
    }
    match run(&run_as, setuid) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            complain(&error.to_string());
            ExitCode::FAILURE
        }
    }
}

/// The last work of a keeper whose guardian was killed: kills its descendants, and removes the scripts.
fn sweep(scripts: &Path) -> ExitCode {
    privacy::hide_memory();
    let _ = rustix::thread::set_name(KEEPER_NAME);
    end_everything();
    scripts::remove_all(scripts);
    ExitCode::SUCCESS
}

/// Kills all descendants. Names and returns those that can't be killed.
fn end_everything() -> Vec<proc_table::Process> {
    let survivors = fence::end_everything();
    if !survivors.is_empty() {
        complain(&format!("can't kill {}. Nothing supervises that any more", names(&survivors)));
    }
    survivors
}

/// Parses `FOLDER=USER`. The name of a folder can contain `=`, the name of a user can't.
fn rule(argument: OsString) -> Option<RunAs> {
    argument.to_str()?.rsplit_once('=').map(|(folder, user)| (folder.to_owned(), user.to_owned()))
}

/// Like eprintln, but does not panic if standard error is closed.
fn complain(what: &str) {
    let _ = writeln!(io::stderr(), "chrono-flow guardian: {what}");
}

fn run(run_as: &[RunAs], setuid: Setuid) -> io::Result<()> {
    // Leaves the session and the process group of the terminal. The agent handles ctrl-C and hang-ups.
    rustix::process::setsid()?;
    close_inherited();
    let spare: Vec<File> = (0..SPARE_FDS).map(|_| File::open("/dev/null")).collect::<io::Result<_>>()?;
    privacy::hide_memory();
    if setuid == Setuid::Off {
        rustix::thread::set_no_new_privs(true)?; // All commands inherit this.
    }
    let child_ends = ChildEnds::take_over_signals()?;
    rustix::process::set_child_subreaper(Some(rustix::process::getpid())).map_err(|error| {
        io::Error::other(format!(
            "the kernel refuses PR_SET_CHILD_SUBREAPER ({error}). Under an emulator, use the program for this processor"
        ))
    })?;
    let _ = rustix::thread::set_name(PROCESS_NAME);
    let link = take_link()?;
    let users = Users::of(run_as).map_err(io::Error::other)?;
    let mut inbox = Inbox::new();
    let Some(mut lock) = take_lock(&link, &mut inbox)? else { return Ok(()) };
    let leftovers = sign(&mut lock);
    let scripts = Scripts::new(&lock, !run_as.is_empty())?;
    let keepers = Keepers::new(lock.as_fd(), scripts.prefix())?;
    let values = ValueFiles::new(&scripts)?;
    let mut guardian = Process {
        link,
        child_ends,
        timer: timerfd_create(TimerfdClockId::Boottime, TimerfdFlags::CLOEXEC | TimerfdFlags::NONBLOCK)?,
        timer_armed_boot_ms: None,
        inbox,
        supervisor: Supervisor::new(users, Cgroups::of_this_process(), keepers, scripts, values, leftovers),
        newest_start: None,
        start_poll_ms: None,
    };
    let outcome = guardian.serve().and_then(|next| if next == Next::Leave { guardian.keep(&lock) } else { Ok(()) });
    guardian.supervisor.starts.give_up_all();
    drop(spare);
    for survivor in end_everything() {
        if let Some(main) = guardian.supervisor.runs.main_of(&survivor) {
            let _ = lock.seek(io::SeekFrom::End(0)).and_then(|_| lock.write_all(Leftovers::note(main, &survivor).as_bytes()));
        }
    }
    guardian.supervisor.scripts.finish();
    // Before Linux 5.9, a leftover process also has the lock file open.
    let _ = flock(&lock, FlockOperation::Unlock);
    outcome
}

/// Closes all descriptors that the agent inherited and passed on, so that no run gets them.
fn close_inherited() {
    let names = std::fs::read_dir("/proc/self/fd").into_iter().flatten().flatten().map(|entry| entry.file_name());
    let numbers: Vec<i32> = names.filter_map(|name| name.to_str()?.parse().ok()).collect();
    for number in numbers.into_iter().filter(|number| *number > 2) {
        // SAFETY: this process has opened only the directory that was just read and is closed already. So nothing owns these descriptors.
        unsafe { libc::close(number) };
    }
}

/// Moves the connection away from standard input, so that children don't inherit it, and opens `/dev/null` there.
fn take_link() -> io::Result<OwnedFd> {
    let stdin = rustix::stdio::stdin();
    let link = rustix::io::fcntl_dupfd_cloexec(stdin, 3)?;
    rustix::net::sockopt::socket_type(&link).map_err(|_| io::Error::other("standard input is not connected to an agent"))?;
    rustix::stdio::dup2_stdin(File::open("/dev/null")?)?;
    Ok(link)
}

/// Waits for the first order, and then for the end of an older guardian of the same data directory. None if the agent is gone.
fn take_lock(link: &OwnedFd, inbox: &mut Inbox) -> io::Result<Option<File>> {
    let file = loop {
        poll(&mut [PollFd::new(link, PollFlags::IN)], None)?;
        match inbox.receive(link.as_fd()) {
            Ok(Received::Some) => {}
            Ok(Received::Closed) => return Ok(None),
            Err(error) if matches!(error.kind(), io::ErrorKind::WouldBlock | io::ErrorKind::Interrupted) => continue,
            Err(error) if error.kind() == io::ErrorKind::ConnectionReset => return Ok(None),
            Err(error) => return Err(error),
        }
        let Some((frame, fds)) = inbox.next()? else { continue };
        match (postcard::from_bytes(frame), fds.pop_front()) {
            (Ok(Order::Begin), Some(lock)) => break File::from(lock),
            _ => return Err(breach("the first order is not `Begin`")),
        }
    };
    loop {
        match flock(&file, FlockOperation::NonBlockingLockExclusive) {
            Ok(()) => break,
            Err(Errno::WOULDBLOCK | Errno::INTR) => {}
            Err(error) => return Err(error.into()),
        }
        let mut fds = [PollFd::new(link, PollFlags::empty())];
        let pause = Timespec { tv_sec: 0, tv_nsec: LOCK_RETRY_MS * 1_000_000 };
        poll(&mut fds, Some(&pause))?;
        if fds[0].revents().intersects(PollFlags::HUP | PollFlags::ERR) {
            return Ok(None);
        }
    }
    Ok(Some(file))
}

/// Replaces the notes of the last guardian in the lock file by this process id. Both only help people, so errors don't matter.
fn sign(lock: &mut File) -> Leftovers {
    let mut notes = String::new();
    let _ = Read::take(&*lock, NOTES_BYTES_MAX).read_to_string(&mut notes);
    let _ = lock.set_len(0).and_then(|()| lock.rewind()).and_then(|()| writeln!(lock, "{}", std::process::id()));
    Leftovers::of(&notes)
}

struct Process {
    link: OwnedFd,
    child_ends: ChildEnds,
    timer: OwnedFd,
    timer_armed_boot_ms: Option<u64>,
    inbox: Inbox,
    supervisor: Supervisor,
    newest_start: Option<u64>,
    start_poll_ms: Option<i64>,
}

impl Process {
    /// Serves orders until the connection closes or the agent sends `Shutdown`.
    fn serve(&mut self) -> io::Result<Next> {
        self.supervisor.report(&Report::Ready { enforced: self.supervisor.enforced() })?;
        loop {
            self.supervisor.settle()?;
            if !self.send()? {
                return Ok(Next::Leave);
            }
            let ready = self.wait()?;
            if ready.is_link_closed {
                return Ok(Next::Leave);
            }
            if ready.has_news {
                self.supervisor.hear()?;
            }
            if ready.is_child_ended {
                self.child_ends.clear();
                self.supervisor.reap()?;
            }
            self.supervisor.handle_due()?;
            if ready.is_link_readable && !self.receive()? {
                return Ok(Next::Leave);
            }
            if let next @ (Next::Shutdown | Next::Leave) = self.obey()? {
                return Ok(next);
            }
        }
    }

    /// With `--keep-runs-s`, looks after the runs of an agent that is gone. The next guardian gets the lock meanwhile.
    fn keep(&mut self, lock: &File) -> io::Result<()> {
        if let Some([listener, results]) = self.supervisor.handover.take()
            && self.supervisor.retire()?
        {
            let _ = rustix::net::shutdown(&self.link, rustix::net::Shutdown::Both);
            flock(lock, FlockOperation::Unlock)?;
            retired::serve(&mut self.supervisor, &self.child_ends, &listener, results.into())?;
            // An agent that connects now must wait until all descendants have ended.
            std::mem::forget(listener);
        }
        Ok(())
    }

    fn wait(&mut self) -> io::Result<Ready> {
        self.arm_timer()?;
        self.pace_start_poll();
        let is_behind = self.supervisor.out.unsent() > UNSENT_BYTES_MAX;
        let has_work = !is_behind && self.inbox.has_frame();
        let mut interest = PollFlags::empty();
        interest.set(PollFlags::IN, !is_behind && !has_work);
        interest.set(PollFlags::OUT, !self.supervisor.out.is_empty());
        let mut fds = vec![
            PollFd::from_borrowed_fd(self.link.as_fd(), interest),
            PollFd::from_borrowed_fd(self.child_ends.as_fd(), PollFlags::IN),
            PollFd::from_borrowed_fd(self.timer.as_fd(), PollFlags::IN),
            PollFd::from_borrowed_fd(self.supervisor.keepers.as_fd(), PollFlags::IN),
        ];
        fds.extend(self.supervisor.senders.watched());
        let timeout_ms = if has_work { Some(0) } else { self.start_poll_ms };
        let timeout = timeout_ms.map(|ms| Timespec { tv_sec: 0, tv_nsec: ms * 1_000_000 });
        match poll(&mut fds, timeout.as_ref()) {
            Ok(_) | Err(Errno::INTR) => {}
            Err(error) => return Err(error.into()),
        }
        let (link, child) = (fds[0].revents(), fds[1].revents());
        let has_news = !fds[3].revents().is_empty();
        let is_timer_fired = !fds[2].revents().is_empty();
        let senders = Vec::from_iter(fds[4..].iter().map(|fd| !fd.revents().is_empty()));
        self.supervisor.senders.hear(&senders);
        if is_timer_fired {
            let _ = rustix::io::read(&self.timer, &mut [0_u8; 8]); // Otherwise it stays readable.
            self.timer_armed_boot_ms = None;
        }
        Ok(Ready {
            is_link_closed: link.intersects(PollFlags::HUP | PollFlags::ERR),
            is_link_readable: link.contains(PollFlags::IN),
            is_child_ended: !child.is_empty(),
            has_news,
        })
    }

    /// No event tells the guardian that a start has succeeded, so it checks periodically: soon at first, then less and less often. The end
    /// of a short run is noticed without a check.
    fn pace_start_poll(&mut self) {
        self.start_poll_ms = match (self.supervisor.starts.newest(), self.start_poll_ms) {
            (None, _) => None,
            (newest, Some(ms)) if newest == self.newest_start => Some((ms * 2).min(START_POLL_MS.1)),
            (newest, _) => {
                self.newest_start = newest;
                Some(START_POLL_MS.0)
            }
        };
    }

    /// Returns false if the connection is closed.
    fn receive(&mut self) -> io::Result<bool> {
        match self.inbox.receive(self.link.as_fd()) {
            Ok(received) => Ok(received == Received::Some),
            Err(error) if matches!(error.kind(), io::ErrorKind::WouldBlock | io::ErrorKind::Interrupted) => Ok(true),
            Err(error) if error.kind() == io::ErrorKind::ConnectionReset => Ok(false),
            Err(error) => Err(error),
        }
    }

    fn obey(&mut self) -> io::Result<Next> {
        let mut spawned = 0;
        while spawned < SPAWNS_PER_TURN_MAX && self.supervisor.out.unsent() <= UNSENT_BYTES_MAX {
            let Some((frame, fds)) = self.inbox.next()? else { break };
            match self.supervisor.obey(frame, fds)? {
                Next::Continue => {}
                Next::Spawned => spawned += 1,
                next @ (Next::Shutdown | Next::Leave) => return Ok(next),
            }
        }
        Ok(Next::Continue)
    }

    /// Returns false if the connection is closed.
    fn send(&mut self) -> io::Result<bool> {
        match self.supervisor.out.send(self.link.as_fd()) {
            Ok(()) => Ok(true),
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => Ok(true),
            Err(error) if matches!(error.kind(), io::ErrorKind::BrokenPipe | io::ErrorKind::ConnectionReset) => Ok(false),
            Err(error) => Err(error),
        }
    }

    /// Sets a timer on CLOCK_BOOTTIME, because the timeout of poll stands still while the machine is suspended.
    fn arm_timer(&mut self) -> io::Result<()> {
        let due = self.supervisor.next_due_boot_ms();
        if due == self.timer_armed_boot_ms {
            return Ok(());
        }
        // Zero would disarm the timer. No deadline is that early.
        let due_ms = due.unwrap_or(0).min(i64::MAX.unsigned_abs() / 1_000_000);
        let it_value = Timespec { tv_sec: (due_ms / 1000) as i64, tv_nsec: ((due_ms % 1000) * 1_000_000) as _ };
        let once = Itimerspec { it_interval: Timespec { tv_sec: 0, tv_nsec: 0 }, it_value };
        timerfd_settime(&self.timer, TimerfdTimerFlags::ABSTIME, &once)?;
        self.timer_armed_boot_ms = due;
        Ok(())
    }
}

struct Ready {
    is_link_closed: bool,
    is_link_readable: bool,
    is_child_ended: bool,
    has_news: bool,
}
