//! Creates processes in the memory of the guardian, like vfork, so nothing is copied. The guardian writes a plan, a keeper creates the
//! process, and neither waits for its exec.
//!
//! That is why `std::process::Command` and posix_spawn(3) are not used. With vfork, the guardian would be blocked for a third of a short
//! run. If the child's chdir hangs in a dead network mount, it would be blocked forever, and the fence with it. `Command` would also pass
//! on its own signal mask.
//!
//! A child gets its own process group, an empty signal mask and default handlers. It gets its standard input or `/dev/null`, and the two
//! descriptors for its output. All other descriptors are closed first, because a child that hangs would keep them open. Then it changes its
//! user if necessary (`credentials`), writes its script if it has one, and creates the directory for its values.
//!
//! A start that hangs is reported and can be given up. Then it never becomes the command, even if the kernel does not release the process.
//!
//! Safety:
//! - A child has its own stack, allocates nothing, and calls only thin wrappers of system calls.
//! - It shares no changing data with the parent, except atomics. All children have the errno of the guardian, so they don't use it.
//! - The guardian does not touch the child's slot (its strings and its stack) until the kernel reports that the child has left this memory,
//!   by exec or by its end (CLONE_CHILD_CLEARTID in clone(2)).

use std::convert::Infallible;
use std::ffi::{c_char, c_int, c_void};
use std::fs::File;
use std::io;
use std::mem::MaybeUninit;
use std::os::fd::{AsRawFd, OwnedFd};
use std::sync::atomic::{AtomicBool, AtomicI32, AtomicU32, AtomicU64, Ordering};

use rustix::process::Pid;
use syscalls::{Errno, Sysno, syscall};

use crate::guardian::descendants::proc_table;
use crate::guardian::messages::Hang;
use crate::users::User;
use chrono_flow_platform::os::clock::{Moment, boottime_ms, boottime_ns};

use super::command::{Failure, PreparedCommand, failure};
use super::credentials;
use super::scripts::Script;
use super::values::ValuesPlan;

/// Maximum number of concurrent starts, not counting those that hang. At least the client's window.
const STARTS_MAX: usize = 64;
/// After this time in chdir, a start counts as hanging. A complete start takes less than a millisecond on an idle machine.
const CHDIR_HANGS_AFTER_MS: u64 = 500;
/// The same for exec, which waits for the disk if memory is short.
const EXEC_HANGS_AFTER_MS: u64 = 5_000;
/// A child or a keeper needs a few hundred bytes, and more in a debug build. Pages that are not used cost nothing.
const STACK_BYTES: usize = 64 * 1024;
/// A whole number of pages on all machines.
const GUARD_BYTES: usize = 64 * 1024;
/// Linux shows times to programs in hundredths of a second (USER_HZ), regardless of its internal tick.
const NANOS_PER_TICK: u64 = 10_000_000;

/// A process that has become the command.
#[derive(Clone, Copy)]
pub(crate) struct Started {
    pub pid: Pid,
    pub start_time_ticks: u64,
    pub at: Moment,
}

/// A start that has succeeded or failed.
pub(crate) struct Done {
    pub token: u64,
    /// [`Starts::give_up`] has returned true for this start.
    pub is_given_up: bool,
    pub outcome: Result<Started, Failure>,
}

/// The limits of a process from its first step on.
#[derive(Default)]
pub(crate) struct Limits<'a> {
    /// The file by which the process joins its control group.
    pub entrance: Option<&'a File>,
    /// The maximum memory that the process can allocate.
    pub data_max_bytes: Option<u64>,
}

/// The starts in progress.
#[derive(Default)]
pub(crate) struct Starts {
    under_way: Vec<Start>,
    /// Stacks for reuse.
    stacks: Vec<Stack>,
}

struct Start {
    token: u64,
    ordered_at: Moment,
    /// The hang has been reported.
    is_hanging: bool,
    is_given_up: bool,
    /// [`Starts::count_as_started`] has returned this start.
    is_counted: bool,
    command: Box<PreparedCommand>,
    /// Open until the child surely has its own copies.
    output: Option<[OwnedFd; 2]>,
    stack: Stack,
    plan: Box<SpawnArea>,
    /// The memory that `plan` points to.
    _vectors: [Vec<*const c_char>; 3],
}

/// A mapping whose lowest part is a guard. So an overflow kills its process, and can't change the memory of the guardian.
pub(crate) struct Stack(*mut c_void);

/// The data that keeper and child read and write.
pub(crate) struct SpawnArea {
    stack: *mut c_void,
    /// Tried in this order.
    programs: *const *const c_char,
    argv: *const *const c_char,
    envp: *const *const c_char,
    cwd: *const c_char,
    is_cwd_home: bool,
    /// Null for the guardian's own user.
    user: *const User,
    output: [c_int; 2],
    /// −1 if there is none.
    entrance: c_int,
    data_max_bytes: u64,
    /// −1 if there is none.
    stdin: c_int,
    /// Null if there is none.
    script: *const Script,
    values: *const ValuesPlan,
    deadline_boot_ms: u64,
    /// The id of the child, which the kernel writes. 0 until the child exists.
    pid: AtomicI32,
    /// CLOCK_BOOTTIME just before the child was created, and at its first step.
    before_ns: AtomicU64,
    after_ns: AtomicU64,
    /// 1 while the child uses this memory. Then the kernel writes 0.
    is_here: AtomicU32,
    /// The current step of the child. `STEP_EXEC` is the last one.
    step: AtomicI32,
    /// Whether the step failed, and the error. Written before `is_here` becomes 0.
    has_failed: AtomicBool,
    errno: AtomicI32,
    /// The child must not take the last step. The guardian writes this flag and then reads `step`. The child writes `step` and then reads
    /// this flag. So at least one of them notices the other.
    is_given_up: AtomicBool,
}

const STEP_CREATE: i32 = 0;
const STEP_LIMITS: i32 = 1;
const STEP_OUTPUT: i32 = 2;
const STEP_GROUP: i32 = 3;
const STEP_USER: i32 = 4;
const STEP_SCRIPT: i32 = 5;
const STEP_CWD: i32 = 6;
const STEP_DEADLINE: i32 = 7;
const STEP_EXEC: i32 = 8;

impl Starts {
    /// Begins a start: `order` passes the plan to a keeper, and returns that keeper. The child checks the deadline again before its exec,
    /// because the way there may take long.
    pub fn start(
        &mut self,
        token: u64,
        command: PreparedCommand,
        output: [OwnedFd; 2],
        limits: &Limits<'_>,
        deadline_boot_ms: u64,
        order: impl FnOnce(&SpawnArea) -> io::Result<Pid>,
    ) -> Result<Pid, Failure> {
        if self.under_way.iter().filter(|start| !start.is_hanging).count() >= STARTS_MAX {
            return Err(Failure::Error { errno: libc::EAGAIN, text: format!("{STARTS_MAX} commands are already starting") });
        }
        let vectors = [command.programs(), command.argv(), command.envp()];
        let command = Box::new(command);
        let stack = self.stacks.pop().map_or_else(Stack::new, Ok).map_err(|error| failure(error, "a new process"))?;
        let plan = Box::new(SpawnArea {
            stack: stack.top(),
            programs: vectors[0].as_ptr(),
            argv: vectors[1].as_ptr(),
            envp: vectors[2].as_ptr(),
            cwd: command.cwd().map_or(std::ptr::null(), |cwd| cwd.as_ptr()),
            is_cwd_home: command.is_cwd_home,
            user: command.user.as_ref().map_or(std::ptr::null(), std::sync::Arc::as_ptr),
            output: output.each_ref().map(AsRawFd::as_raw_fd),
            entrance: limits.entrance.map_or(-1, AsRawFd::as_raw_fd),
            data_max_bytes: limits.data_max_bytes.unwrap_or(libc::RLIM_INFINITY),
            stdin: command.stdin.as_ref().map_or(-1, AsRawFd::as_raw_fd),
            script: command.script.as_ref().map_or(std::ptr::null(), std::ptr::from_ref),
            values: command.values.as_ref().map_or(std::ptr::null(), std::ptr::from_ref),
            deadline_boot_ms,
            pid: AtomicI32::new(0),
            before_ns: AtomicU64::new(0),
            after_ns: AtomicU64::new(0),
            is_here: AtomicU32::new(1),
            step: AtomicI32::new(STEP_CREATE),
            has_failed: AtomicBool::new(false),
            errno: AtomicI32::new(0),
            is_given_up: AtomicBool::new(false),
        });
        let ordered_at = Moment::now();
        let keeper = order(&plan).map_err(|error| failure(error, "a new process"))?;
        let (is_hanging, is_given_up, is_counted, output) = (false, false, false, Some(output));
        self.under_way.push(Start {
            token,
            ordered_at,
            is_hanging,
            is_given_up,
            is_counted,
            command,
            output,
            stack,
            plan,
            _vectors: vectors,
        });
        Ok(keeper)
    }

    /// The keeper of this start has died. If it had not created the child, the start fails.
    pub fn lose_keeper(&mut self, token: u64) {
        if let Some(start) = self.under_way.iter().find(|start| start.token == token && start.plan.pid.load(Ordering::Acquire) == 0) {
            start.plan.fail_to_create(libc::EINTR);
        }
    }

    /// A process of this run can't be killed. Returns false if it never becomes the command.
    pub fn may_become_command(&self, token: u64) -> bool {
        self.under_way.iter().all(|start| start.token != token || start.plan.step.load(Ordering::SeqCst) == STEP_EXEC && !start.is_given_up)
    }

    /// Returns a start that still hangs in its exec. It counts as started, so that its run can end.
    pub fn count_as_started(&mut self, token: u64) -> Option<Started> {
        let start = self.under_way.iter_mut().find(|start| start.token == token)?;
        start.is_counted = true;
        start.started()
    }

    /// The token of the latest start in progress.
    pub fn newest(&self) -> Option<u64> {
        self.under_way.last().map(|start| start.token)
    }

    /// The starts that have begun to hang since the last call.
    pub fn take_hanging(&mut self, now_boot_ms: u64) -> Vec<(u64, Hang)> {
        let mut hanging = Vec::new();
        for start in self.under_way.iter_mut().filter(|start| !start.is_hanging) {
            let step = start.plan.step.load(Ordering::Relaxed);
            let after_ms = match step {
                STEP_CWD => CHDIR_HANGS_AFTER_MS,
                STEP_SCRIPT | STEP_EXEC => EXEC_HANGS_AFTER_MS,
                _ => continue, // The other steps can't hang. The machine is slow.
            };
            start.is_hanging = now_boot_ms >= start.ordered_at.boot_ms.saturating_add(after_ms);
            if start.is_hanging {
                start.output = None;
                hanging.push((start.token, Hang { is_in_working_dir: step == STEP_CWD, since: start.ordered_at }));
            }
        }
        hanging
    }

    /// Gives up a start that hangs. Returns true once, if the process surely never becomes the command.
    pub fn give_up(&mut self, token: u64) -> bool {
        let is_it = |start: &&mut Start| start.token == token && start.is_hanging && !start.is_given_up;
        let Some(start) = self.under_way.iter_mut().find(is_it) else { return false };
        start.is_given_up = start.plan.give_up();
        start.is_given_up
    }

    /// Gives up all starts.
    pub fn give_up_all(&self) {
        self.under_way.iter().for_each(|start| _ = start.plan.give_up());
    }

    /// Removes and returns the starts that have succeeded or failed.
    pub fn take_done(&mut self) -> Vec<Done> {
        let is_done = |start: &mut Start| start.plan.is_here.load(Ordering::Acquire) == 0;
        let mut done = Vec::new();
        for start in self.under_way.extract_if(.., is_done) {
            if !start.is_counted {
                done.push(Done { token: start.token, is_given_up: start.is_given_up, outcome: start.outcome() });
            }
            self.stacks.push(start.stack);
        }
        done
    }
}

impl Start {
    /// None if the child does not exist.
    fn started(&self) -> Option<Started> {
        let pid = Pid::from_raw(self.plan.pid.load(Ordering::Acquire))?;
        let (before_ns, after_ns) = (self.plan.before_ns.load(Ordering::Relaxed), self.plan.after_ns.load(Ordering::Relaxed));
        Some(Started { pid, start_time_ticks: start_time_ticks(pid, before_ns, after_ns), at: self.ordered_at })
    }

    fn outcome(&self) -> Result<Started, Failure> {
        let step = self.plan.step.load(Ordering::Relaxed);
        let has_failed = self.plan.has_failed.load(Ordering::Acquire);
        if self.plan.is_given_up.load(Ordering::Relaxed) && (has_failed || step != STEP_EXEC) {
            return Err(Failure::GivenUp);
        }
        if !has_failed && let Some(started) = self.started() {
            return Ok(started);
        }
        let error = io::Error::from_raw_os_error(self.plan.errno.load(Ordering::Relaxed));
        match step {
            STEP_CREATE => Err(failure(error, "a new process")),
            STEP_SCRIPT => {
                let path = self.command.script.as_ref().map(|script| script.path.to_string_lossy()).unwrap_or_default();
                Err(failure(error, &format!("its script `{path}`")))
            }
            STEP_LIMITS => Err(failure(error, "its limits")),
            STEP_GROUP => Err(failure(error, "its process group")),
            STEP_USER => {
                let name = self.command.user.as_ref().map_or("", |user| &user.name);
                Err(failure(error, &format!("becoming the user `{name}`")))
            }
            STEP_CWD => {
                let cwd = self.command.cwd().unwrap_or_default().to_string_lossy();
                Err(failure(error, &format!("working directory `{cwd}`")))
            }
            STEP_DEADLINE => Err(Failure::TooLate),
            STEP_OUTPUT => Err(failure(error, "its input and output")),
            _ => Err(failure(error, &self.command.program())),
        }
    }
}

impl SpawnArea {
    /// Creates the child, as a child of the calling keeper. Returns it, unless that fails.
    ///
    /// # Safety
    ///
    /// The plan must come from [`Starts::start`]. The guardian may free it as soon as the start is done, even before this call returns.
    pub unsafe fn carry_out(plan: *mut SpawnArea) -> Option<Pid> {
        let flags = libc::CLONE_VM | libc::CLONE_PARENT_SETTID | libc::CLONE_CHILD_CLEARTID | libc::SIGCHLD;
        // SAFETY: see the comment of this module. Stack and plan stay in a `Start` until `is_here` is 0.
        unsafe {
            (*plan).before_ns.store(boottime_ns(), Ordering::Relaxed);
            let (pid, no_tls, is_here) = ((*plan).pid.as_ptr(), std::ptr::null_mut::<c_void>(), (*plan).is_here.as_ptr());
            let pid = libc::clone(child, (*plan).stack, flags, plan.cast(), pid, no_tls, is_here);
            if pid < 0 {
                (*plan).fail_to_create(*libc::__errno_location());
            }
            Pid::from_raw(pid.max(0))
        }
    }

    fn fail_to_create(&self, errno: i32) {
        self.errno.store(errno, Ordering::Relaxed);
        self.has_failed.store(true, Ordering::Release);
        self.is_here.store(0, Ordering::Release);
    }

    /// Returns true if the child never takes its last step.
    fn give_up(&self) -> bool {
        self.is_given_up.store(true, Ordering::SeqCst);
        self.step.load(Ordering::SeqCst) != STEP_EXEC
    }
}

impl Stack {
    pub fn new() -> io::Result<Stack> {
        let flags = libc::MAP_PRIVATE | libc::MAP_ANONYMOUS | libc::MAP_STACK;
        // SAFETY: the kernel chooses an unused place, and the second call changes only a part of it.
        unsafe {
            let start = libc::mmap(std::ptr::null_mut(), GUARD_BYTES + STACK_BYTES, libc::PROT_NONE, flags, -1, 0);
            let stack = (start != libc::MAP_FAILED).then(|| Stack(start)).ok_or_else(io::Error::last_os_error)?;
            let is_usable = libc::mprotect(start.byte_add(GUARD_BYTES), STACK_BYTES, libc::PROT_READ | libc::PROT_WRITE) == 0;
            if is_usable { Ok(stack) } else { Err(io::Error::last_os_error()) }
        }
    }

    /// Stacks grow downwards, so this is the end of the memory.
    pub fn top(&self) -> *mut c_void {
        self.0.wrapping_byte_add(GUARD_BYTES + STACK_BYTES)
    }
}

impl Drop for Stack {
    fn drop(&mut self) {
        // SAFETY: the mapping belongs to this value, and its process has ended or left this memory.
        unsafe { libc::munmap(self.0, GUARD_BYTES + STACK_BYTES) };
    }
}

/// The code of the child, from clone to exec.
extern "C" fn child(plan: *mut c_void) -> c_int {
    // SAFETY: the plan exists as long as the child uses this memory, and only its atomics change.
    let plan = unsafe { &*plan.cast::<SpawnArea>().cast_const() };
    // SAFETY: this is the child of that plan.
    let Err(errno) = unsafe { become_command(plan) };
    fail(plan, errno.into_raw())
}

/// Makes only async-signal-safe calls, which include reading a clock.
///
/// # Safety
///
/// Only for the child. All pointers of the plan must be null or point to C strings, and its vectors must end with a null pointer.
unsafe fn become_command(plan: &SpawnArea) -> Result<Infallible, Errno> {
    let enter = |step| plan.step.store(step, Ordering::SeqCst);
    // SAFETY: see above. The other arguments are numbers, and structures with the layout of the kernel.
    unsafe {
        plan.after_ns.store(boottime_ns(), Ordering::Relaxed);
        enter(STEP_LIMITS);
        if plan.entrance >= 0 {
            syscall!(Sysno::write, plan.entrance, c"0".as_ptr(), 1)?;
        }
        if plan.data_max_bytes != libc::RLIM_INFINITY {
            let soft_and_hard = [plan.data_max_bytes; 2];
            syscall!(Sysno::prlimit64, 0, libc::RLIMIT_DATA, &raw const soft_and_hard, 0)?;
        }
        enter(STEP_OUTPUT);
        for (own, standard) in
            [(plan.output[0], libc::STDOUT_FILENO), (plan.output[1], libc::STDERR_FILENO), (plan.stdin, libc::STDIN_FILENO)]
        {
            if own >= 0 && own != standard {
                syscall!(Sysno::dup3, own, standard, 0)?;
            }
        }
        // Before Linux 5.9, this call does not exist. But all descriptors are close-on-exec anyway.
        let _ = syscall!(Sysno::close_range, libc::STDERR_FILENO + 1, c_int::MAX, 0);
        enter(STEP_GROUP);
        syscall!(Sysno::setpgid, 0, 0)?;
        enter(STEP_USER);
        plan.user.as_ref().map_or(Ok(()), credentials::become_user)?;
        enter(STEP_SCRIPT);
        plan.script.as_ref().map_or(Ok(()), Script::write).map_err(|errno| Errno::new(errno.raw_os_error()))?;
        if let Some(values) = plan.values.as_ref() {
            values.create_dir();
        }
        // Done as the new user: if that user can't enter the directory, the command can't either.
        enter(STEP_CWD);
        if !plan.cwd.is_null() {
            match syscall!(Sysno::chdir, plan.cwd) {
                Err(Errno::ENOENT) if plan.is_cwd_home => syscall!(Sysno::chdir, c"/".as_ptr())?,
                entered => entered?,
            };
        }
        enter(STEP_DEADLINE);
        if boottime_ms() > plan.deadline_boot_ms {
            return Err(Errno::ETIME);
        }
        enter(STEP_EXEC);
        if plan.is_given_up.load(Ordering::SeqCst) {
            return Err(Errno::ECANCELED);
        }
        let mut none = MaybeUninit::uninit();
        libc::sigemptyset(none.as_mut_ptr());
        libc::sigprocmask(libc::SIG_SETMASK, none.as_ptr(), std::ptr::null_mut());
        let (mut program, mut errno) = (plan.programs, Errno::ENOENT);
        while !(*program).is_null() {
            // The next directory may have the program. "Permission denied" explains more than "not found", so it is kept.
            match syscall!(Sysno::execve, *program, plan.argv, plan.envp) {
                Ok(_) | Err(Errno::ENOENT | Errno::ENOTDIR) => {}
                Err(other) => errno = other,
            }
            program = program.add(1);
        }
        Err(errno)
    }
}

/// Notes the error of the current step, and ends the child.
fn fail(plan: &SpawnArea, errno: i32) -> ! {
    plan.errno.store(errno, Ordering::Relaxed);
    plan.has_failed.store(true, Ordering::Release);
    // SAFETY: _exit ends only this process, and runs no code of the guardian.
    unsafe { libc::_exit(127) }
}

/// The start time of the process. The kernel takes CLOCK_BOOTTIME when it creates a process, and shows it in whole ticks. If both times are
/// in one tick, this is the start time. That saves a read of /proc, which costs a twentieth of a short run.
fn start_time_ticks(pid: Pid, before_ns: u64, after_ns: u64) -> u64 {
    let (first, last) = (before_ns / NANOS_PER_TICK, after_ns / NANOS_PER_TICK);
    if first == last { first } else { proc_table::process(pid.as_raw_nonzero().get()).map_or(first, |process| process.start_time_ticks) }
}

#[cfg(test)]
mod tests {
    use std::borrow::Cow;

    use rustix::process::{WaitOptions, waitpid};

    use super::*;
    use crate::guardian::messages::SpawnOrder;
    use crate::users::Users;
    use chrono_flow_model::JobSpec;

    fn run(command: &str, cwd: Option<&str>, deadline_boot_ms: u64) -> (Result<Started, Failure>, Option<i32>) {
        let spec = JobSpec { working_dir: cwd.map(Into::into), ..JobSpec::new("n", "@daily", command) };
        let spec = Cow::Owned(spec);
        let order = SpawnOrder {
            token: 1,
            spec,
            env: Vec::new(),
            not_after_boot_ms: 0,
            kill_on_lease_end: false,
            kill_grace_ms: 0,
            keep: None,
            has_values: false,
        };
        let null = || OwnedFd::from(std::fs::File::options().write(true).open("/dev/null").unwrap());
        let mut starts = Starts::default();
        let command = PreparedCommand::new(&order, &Users::of(&[]).unwrap(), |_, _| unreachable!("it has no script")).unwrap();
        // SAFETY: `starts` keeps the plan until the child has ended.
        let create = |plan: &SpawnArea| Ok(unsafe { SpawnArea::carry_out(std::ptr::from_ref(plan).cast_mut()) }.unwrap());
        let pid = starts.start(1, command, [null(), null()], &Limits::default(), deadline_boot_ms, create).unwrap();
        let (_, status) = waitpid(Some(pid), WaitOptions::empty()).unwrap().unwrap();
        let done = starts.take_done().pop().expect("who has ended has left this memory");
        (done.outcome, status.exit_status())
    }

    #[test]
    fn a_child_executes_its_command_or_reports_the_error() {
        let (outcome, code) = run("exit 3", None, u64::MAX);
        assert!(outcome.is_ok() && code == Some(3));
        let (outcome, code) = run("exit 3", Some("/no/such/directory"), u64::MAX);
        assert!(matches!(outcome, Err(Failure::Error { errno: libc::ENOENT, .. })) && code == Some(127));
    }

    #[test]
    fn a_child_that_misses_its_start_deadline_does_not_execute() {
        let (outcome, code) = run("exit 3", None, boottime_ms() - 1);
        assert!(matches!(outcome, Err(Failure::TooLate)) && code == Some(127));
    }
}
