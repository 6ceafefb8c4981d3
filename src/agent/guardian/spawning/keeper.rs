//! Keepers: a keeper is the parent of one run's main process, and the subreaper of its descendants. So a process belongs to a run if it is
//! below the run's keeper, however it has regrouped. The kernel tells the keeper when it has no child left. Then it takes the next run.
//!
//! A keeper shares the guardian's memory and descriptors, like a thread, so it costs a stack and copies nothing. It only starts and reaps.
//! The guardian sends all signals.
//!
//! If the guardian is killed, each keeper with children executes this program again, and kills them (`process::sweep`). It stays their
//! parent and subreaper through the exec, and keeps the lock of the data directory.
//!
//! Safety: as in `spawn`, a keeper has its own stack, allocates nothing, and makes only system calls. Its stack and its `Post` exist until
//! the guardian has reaped it.

use std::collections::HashMap;
use std::ffi::{CString, c_char, c_int, c_void};
use std::io;
use std::os::fd::{AsFd, AsRawFd, BorrowedFd, OwnedFd, RawFd};
use std::os::unix::ffi::OsStrExt;
use std::path::Path;
use std::sync::atomic::{AtomicPtr, Ordering};

use rustix::io::{Errno, FdFlags};
use rustix::pipe::{PipeFlags, pipe_with};
use rustix::process::{Pid, Signal, WaitOptions, getpid, getppid, kill_process};

use crate::guardian::messages::End;
use crate::guardian::{KEEPER_NAME, SUBCOMMAND, SWEEP};
use chrono_flow_model::Usage;

use super::command::THIS_PROGRAM;
use super::meter::{Meter, Reaped};
use super::spawn::{SpawnArea, Stack};

/// Further keepers without a run are ended.
const IDLE_MAX: usize = 64;
/// Wakes a keeper: it has an order, or the guardian has died.
const WAKE: Signal = Signal::USR1;
/// Room for the news of all runs, so that a guardian that is paused does not block its keepers.
const PIPE_BYTES: usize = 1024 * 1024;
/// News in the pipe: the keeper's id, the wait status of the main process or [`NO_STATUS`], the processor time of the run or
/// [`NOT_EMPTY`], and its peak memory or 0.
type Words = [[u8; 8]; 4];
const NO_STATUS: i32 = -1;
const NOT_EMPTY: i64 = -1;
const NEWS_PER_READ_MAX: usize = 64;

/// A message of a keeper.
pub(crate) struct News {
    pub keeper: Pid,
    /// The main process has ended.
    pub end: Option<End>,
    /// The usage of the run. Known as soon as no descendant is left.
    pub usage: Option<Usage>,
}

impl News {
    /// No descendant is left.
    pub fn is_empty(&self) -> bool {
        self.usage.is_some()
    }

    fn write(keeper: Pid, status: i32, usage: Option<Usage>) -> Words {
        let cpu_ms = usage.map_or(NOT_EMPTY, |usage| usage.cpu_ms as i64);
        let peak_bytes = usage.and_then(|usage| usage.memory_peak_bytes).unwrap_or(0);
        [keeper.as_raw_nonzero().get().into(), status.into(), cpu_ms, peak_bytes as i64].map(i64::to_ne_bytes)
    }

    fn read(words: &Words) -> Option<News> {
        let [keeper, status, cpu_ms, peak_bytes] = words.map(i64::from_ne_bytes);
        let end = (status != i64::from(NO_STATUS)).then(|| end_of(status as i32));
        let memory_peak_bytes = (peak_bytes > 0).then_some(peak_bytes as u64);
        let usage = (cpu_ms != NOT_EMPTY).then_some(Usage { cpu_ms: cpu_ms as u64, memory_peak_bytes });
        Some(News { keeper: Pid::from_raw(keeper as i32)?, end, usage })
    }
}

/// All keepers of this guardian.
pub(crate) struct Keepers {
    all: HashMap<Pid, Keeper>,
    idle: Vec<Pid>,
    news: OwnedFd,
    shared: &'static Shared,
}

struct Keeper {
    post: Box<Post>,
    _stack: Stack,
}

/// The data of one keeper.
struct Post {
    shared: &'static Shared,
    /// The next start. Null if there is none.
    order: AtomicPtr<SpawnArea>,
}

/// The data that all keepers read.
struct Shared {
    guardian: Pid,
    news: OwnedFd,
    lock: RawFd,
    /// The arguments of the program that sweeps.
    sweep: [CString; 4],
}

impl Keepers {
    /// `lock` must stay open until the keepers have ended. `scripts` is the beginning of the paths of all scripts.
    pub fn new(lock: BorrowedFd<'_>, scripts: &Path) -> io::Result<Keepers> {
        let (news, for_keepers) = pipe_with(PipeFlags::CLOEXEC)?;
        rustix::io::ioctl_fionbio(&news, true)?;
        let _ = rustix::pipe::fcntl_setpipe_size(&news, PIPE_BYTES);
        let sweep = [c"chrono-flow".into(), CString::new(SUBCOMMAND)?, CString::new(SWEEP)?, CString::new(scripts.as_os_str().as_bytes())?];
        let shared = Box::leak(Box::new(Shared { guardian: getpid(), news: for_keepers, lock: lock.as_raw_fd(), sweep }));
        Ok(Keepers { all: HashMap::new(), idle: Vec::new(), news, shared })
    }

    pub fn contains(&self, pid: i32) -> bool {
        Pid::from_raw(pid).is_some_and(|pid| self.all.contains_key(&pid))
    }

    /// Lets a keeper without children start this plan. Returns the keeper.
    pub fn order(&mut self, plan: &SpawnArea) -> io::Result<Pid> {
        let order = std::ptr::from_ref(plan).cast_mut();
        let Some((pid, keeper)) = self.idle.pop().and_then(|pid| Some((pid, self.all.get(&pid)?))) else { return self.add(order) };
        keeper.post.order.store(order, Ordering::Release);
        // The keeper is a child that is not reaped, so this can't fail. If it has died, the guardian notices that next.
        let _ = kill_process(pid, WAKE);
        Ok(pid)
    }

    fn add(&mut self, order: *mut SpawnArea) -> io::Result<Pid> {
        let (post, stack) = (Box::new(Post { shared: self.shared, order: AtomicPtr::new(order) }), Stack::new()?);
        let argument = std::ptr::from_ref::<Post>(&post).cast_mut().cast::<c_void>();
        // SAFETY: see the comment of this module.
        let pid = unsafe { libc::clone(keep, stack.top(), libc::CLONE_VM | libc::CLONE_FILES | libc::SIGCHLD, argument) };
        let pid = Pid::from_raw(pid.max(0)).ok_or_else(io::Error::last_os_error)?;
        self.all.insert(pid, Keeper { post, _stack: stack });
        Ok(pid)
    }

    /// Takes all news. Keepers without children become idle.
    pub fn take_news(&mut self) -> Vec<News> {
        let mut all = Vec::new();
        let mut buffer = [Words::default(); NEWS_PER_READ_MAX];
        // A short write to a pipe is never split, so a read returns whole messages.
        while let Ok(bytes) = rustix::io::read(&self.news, buffer.as_flattened_mut().as_flattened_mut()) {
            let count = bytes / size_of::<Words>();
            all.extend(buffer[..count].iter().filter_map(News::read));
            if count < NEWS_PER_READ_MAX {
                break;
            }
        }
        for news in all.iter().filter(|news| news.is_empty()) {
            if self.idle.len() < IDLE_MAX {
                self.idle.push(news.keeper);
            } else {
                let _ = kill_process(news.keeper, Signal::KILL);
            }
        }
        all
    }

    /// The next child of the guardian that has ended. It is not reaped yet, so a keeper's last news can be handled first.
    pub fn next_ended(&self) -> Option<Pid> {
        loop {
            // SAFETY: the structure is plain data, and waitid leaves its pid at 0 if no child has changed.
            let (pid, code) = unsafe {
                let mut info: libc::siginfo_t = std::mem::zeroed();
                libc::waitid(libc::P_ALL, 0, &raw mut info, libc::WEXITED | libc::WSTOPPED | libc::WNOHANG | libc::WNOWAIT);
                (Pid::from_raw(info.si_pid())?, info.si_code)
            };
            if ![libc::CLD_STOPPED, libc::CLD_TRAPPED].contains(&code) {
                return Some(pid);
            }
            // A keeper that stays stopped would hold its run forever.
            let _ = rustix::process::waitid(
                rustix::process::WaitId::Pid(pid),
                rustix::process::WaitIdOptions::STOPPED | rustix::process::WaitIdOptions::NOHANG,
            );
            let _ = kill_process(pid, Signal::CONT);
        }
    }

    /// Reaps a child that has ended: a keeper, or a process that has outlived its keeper.
    pub fn reap(&mut self, pid: Pid) {
        let _ = rustix::process::waitpid(Some(pid), WaitOptions::empty());
        if self.all.remove(&pid).is_some() {
            self.idle.retain(|idle| *idle != pid);
        }
    }
}

impl AsFd for Keepers {
    /// Becomes readable when there are news.
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.news.as_fd()
    }
}

fn end_of(status: i32) -> End {
    if libc::WIFSIGNALED(status) { End::Signal(libc::WTERMSIG(status)) } else { End::Code(libc::WEXITSTATUS(status)) }
}

/// The code of a keeper. It inherits the guardian's mask, which blocks all signals.
extern "C" fn keep(post: *mut c_void) -> c_int {
    // SAFETY: the post exists as long as this process, and only its atomic changes.
    let Post { shared, order } = unsafe { &*post.cast::<Post>().cast_const() };
    let me = getpid();
    // None of these can fail in a new process of a guardian, which is a subreaper itself.
    let _ = rustix::process::setsid();
    let _ = rustix::process::set_child_subreaper(Some(me));
    let _ = rustix::process::set_parent_process_death_signal(Some(WAKE));
    let _ = rustix::thread::set_name(KEEPER_NAME);
    let (mut main, mut has_children, mut meter) = (None, false, Meter::default());
    let tell = |status: i32, usage: Option<Usage>| {
        let words = News::write(me, status, usage);
        while rustix::io::write(&shared.news, words.as_flattened()) == Err(Errno::INTR) {}
    };
    loop {
        if getppid() != Some(shared.guardian) {
            return if has_children { shared.sweep() } else { 0 };
        }
        let plan = order.swap(std::ptr::null_mut(), Ordering::Acquire);
        if !plan.is_null() {
            // SAFETY: the guardian keeps the plan until the start is done.
            main = unsafe { SpawnArea::carry_out(plan) };
            has_children = main.is_some();
            if !has_children {
                tell(NO_STATUS, Some(meter.take()));
            }
        } else if has_children {
            let status;
            (status, has_children) = reap(&mut main, &mut meter);
            if status != NO_STATUS || !has_children {
                tell(status, (!has_children).then(|| meter.take()));
            }
        }
        wait_for_signal();
    }
}

/// Reaps all children that have ended. Returns the status of the main process if it is among them, and whether children are left.
fn reap(main: &mut Option<Pid>, meter: &mut Meter) -> (i32, bool) {
    let mut main_status = NO_STATUS;
    loop {
        match meter.reap() {
            Reaped::Child(pid, status) if Some(pid) == *main => (*main, main_status) = (None, status),
            Reaped::Child(..) => {}
            Reaped::NotYet => return (main_status, true),
            Reaped::NoChild => return (main_status, false),
        }
    }
}

/// Waits for SIGCHLD or [`WAKE`].
fn wait_for_signal() {
    let signals: u64 = 1 << (libc::SIGCHLD - 1) | 1 << (WAKE.as_raw() - 1);
    let none = std::ptr::null::<c_void>();
    // SAFETY: the kernel's set of signals has 64 bits. Without the other two pointers, the call returns no details and has no time limit.
    let _ = unsafe { syscalls::syscall!(syscalls::Sysno::rt_sigtimedwait, &raw const signals, none, none, size_of::<u64>()) };
}

impl Shared {
    /// Becomes the program that kills the descendants. Returns only if that fails.
    fn sweep(&self) -> c_int {
        let [program, subcommand, sweep, scripts] = &self.sweep;
        let argv: [*const c_char; 5] = [program.as_ptr(), subcommand.as_ptr(), sweep.as_ptr(), scripts.as_ptr(), std::ptr::null()];
        // SAFETY: the lock is open, because the guardian closes it only after its keepers. Both vectors end with a null pointer.
        unsafe {
            let _ = rustix::io::fcntl_setfd(BorrowedFd::borrow_raw(self.lock), FdFlags::empty());
            libc::execve(THIS_PROGRAM.as_ptr(), argv.as_ptr(), argv[4..].as_ptr())
        }
    }
}
