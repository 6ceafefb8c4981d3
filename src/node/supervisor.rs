//! `chrono-flow supervise`: the main process of our systemd units. systemd kills all processes of a unit when this one ends, so it
//! outlives the server. It also becomes the parent of guardians that keep runs.
//!
//! | event | effect |
//! |---|---|
//! | The server ends. | It starts again, unless its settings are wrong, or the first one could not start. |
//! | SIGHUP | The server hands over. Then the installed executable starts: with the old settings, if new ones fail. |
//! | SIGCONT from the server | It is ready, so the reload has succeeded. |
//! | SIGTERM, SIGINT | The server gets SIGINT, and drains. Then this process ends. Between two servers, one more starts for that. |

use std::ffi::OsString;
use std::io;
use std::os::unix::process::{CommandExt, ExitStatusExt};
use std::process::{Command, ExitCode, ExitStatus};
use std::time::{Duration, Instant};

use rustix::process::{Pid, Signal, WaitOptions, getpid, getppid, kill_process, wait};

use chrono_flow_agent::guardian::{SUPERVISOR_NAME, has_name};
use chrono_flow_platform::os::privacy;

use super::reload::{Environment, Reload};

/// The exit code of a server with wrong settings.
const WRONG_USAGE: u8 = 2;
/// The pause before a restart doubles between these limits while the server keeps failing. The first restart has none.
const PAUSE: (Duration, Duration) = (Duration::from_millis(100), Duration::from_secs(5));
/// A reload waits this long for the new server. A worker may first have to wait for the end of its lease.
const READY_WAIT: Duration = Duration::from_secs(30);
const NOT_READY: &str = "the new server runs with the new settings, but is not ready yet. Its log says why. A worker must reach its leader";
/// The pause between checks whether a new server can drain yet.
const STOP_POLL: Duration = Duration::from_millis(20);

struct Supervisor {
    /// The name by which this process was started. After an upgrade, it leads to the new executable.
    program: OsString,
    arguments: Vec<OsString>,
    environment: Environment,
    /// The settings before the last reload.
    previous: Option<Environment>,
    server: Option<Pid>,
    /// When the server has started, or will start.
    start_at: Instant,
    pause: Duration,
    /// The server was asked to make way for a new one.
    is_replacing: bool,
    must_stop: bool,
    /// The server was asked to drain.
    is_stopping: bool,
    is_first: bool,
    /// The caller that waits for the result.
    reload: Option<Reload>,
}

/// Runs a server with these arguments. Must be called while the process has one thread.
pub fn run(arguments: Vec<OsString>) -> ExitCode {
    let signals = block(&[libc::SIGCHLD, libc::SIGCONT, libc::SIGHUP, libc::SIGINT, libc::SIGTERM]);
    privacy::hide_memory();
    let _ = rustix::process::set_child_subreaper(Some(getpid()));
    let _ = rustix::thread::set_name(SUPERVISOR_NAME);
    let mut supervisor = Supervisor {
        program: std::env::args_os().next().unwrap_or_default(),
        arguments,
        environment: std::env::vars_os().collect(),
        previous: None,
        server: None,
        start_at: Instant::now(),
        pause: Duration::ZERO,
        is_replacing: false,
        must_stop: false,
        is_stopping: false,
        is_first: true,
        reload: None,
    };
    loop {
        match next_signal(&signals, supervisor.must_stop.then(|| Instant::now() + STOP_POLL).or(supervisor.due_at())) {
            Some((libc::SIGHUP, sender)) => supervisor.reload(sender),
            Some((libc::SIGCONT, Some(sender))) if supervisor.server == Some(sender) && !supervisor.is_replacing => {
                supervisor.answer(Ok(()))
            }
            Some((libc::SIGINT | libc::SIGTERM, _)) if supervisor.must_stop => supervisor.signal(Signal::INT),
            Some((libc::SIGINT | libc::SIGTERM, _)) => supervisor.must_stop = true,
            _ => {}
        }
        if let Some(code) = supervisor.reap() {
            return code;
        }
        if supervisor.must_stop {
            supervisor.answer(Err("the service was stopped during the reload".into()));
            if !supervisor.drain() {
                return ExitCode::FAILURE;
            }
        } else if supervisor.due_at().is_some_and(|at| at <= Instant::now()) {
            if supervisor.server.is_none() { supervisor.start() } else { supervisor.answer(Err(NOT_READY.into())) }
        }
    }
}

/// Tells the supervisor of this server, if it has one, that the server is ready. SIGCONT is the only signal that a server can still send
/// after it has changed its user (kill(2)).
pub fn say_ready() {
    if let Some(parent) = getppid().filter(|parent| has_name(parent.as_raw_nonzero().get(), SUPERVISOR_NAME)) {
        let _ = kill_process(parent, Signal::CONT); // Otherwise a reload times out.
    }
}

impl Supervisor {
    /// The time of the next start, or of the answer to a reload.
    fn due_at(&self) -> Option<Instant> {
        match self.server {
            None => Some(self.start_at),
            Some(_) => (self.reload.is_some() && !self.is_replacing).then(|| self.start_at + READY_WAIT),
        }
    }

    fn start(&mut self) {
        let mut command = Command::new(&self.program);
        // In a group of its own, the server gets a ctrl-C only once.
        command.args(&self.arguments).env_clear().envs(self.environment.iter().cloned()).process_group(0);
        // SAFETY: this makes only system calls.
        unsafe {
            command.pre_exec(|| {
                block(&[]);
                rustix::process::set_parent_process_death_signal(Some(Signal::TERM)).map_err(io::Error::from)
            });
        }
        (self.start_at, self.is_replacing) = (Instant::now(), false);
        match command.spawn() {
            Ok(server) => self.server = Some(Pid::from_child(&server)),
            Err(error) => self.failed(format!("can't start {}: {error}", self.program.display())),
        }
    }

    /// Asks a server to drain as soon as there is one that can. Without it, kept commands would get only systemd's SIGKILL. Returns false
    /// if none starts.
    fn drain(&mut self) -> bool {
        if self.server.is_none() {
            self.start();
        }
        if !self.is_stopping && !self.is_replacing && self.server.is_some_and(catches_interrupt) {
            self.is_stopping = true;
            self.signal(Signal::INT);
        }
        self.server.is_some()
    }

    fn reload(&mut self, sender: Option<Pid>) {
        if self.must_stop {
            return;
        }
        match sender.map_or(Ok(None), |sender| Reload::receive(sender, &self.arguments)) {
            Ok(Some((reload, environment))) => {
                (self.reload, self.previous) = (Some(reload), Some(std::mem::replace(&mut self.environment, environment)));
            }
            Ok(None) => {}
            Err(error) => return log::warn!("not reloading: {error:#}"),
        }
        log::info!("reloading: {} starts when the server has stopped", self.program.display());
        (self.start_at, self.pause) = (Instant::now(), Duration::ZERO);
        // A second signal would end a drain.
        if !std::mem::replace(&mut self.is_replacing, true) {
            self.signal(Signal::TERM);
        }
    }

    /// Reaps the server and guardians. Returns an exit code if this process must end.
    fn reap(&mut self) -> Option<ExitCode> {
        while let Ok(Some((pid, status))) = wait(WaitOptions::NOHANG) {
            if self.server.take_if(|server| *server == pid).is_none() {
                continue;
            }
            let status = ExitStatus::from_raw(status.as_raw());
            if self.is_stopping || self.must_stop && !self.is_replacing {
                return Some(if status.success() || status.signal() == Some(libc::SIGINT) { ExitCode::SUCCESS } else { ExitCode::FAILURE });
            }
            let is_starting = self.reload.is_some() || self.start_at.elapsed() < PAUSE.1;
            let has_not_started = is_starting && status.code().is_some_and(|code| code != 0);
            if let Some(previous) = self.previous.take_if(|_| !self.is_replacing).filter(|_| has_not_started) {
                self.environment = previous;
                self.failed(format!("the server has ended with the new settings ({status}), and gets the previous ones"));
                continue;
            }
            if status.code() == Some(WRONG_USAGE.into()) {
                return Some(WRONG_USAGE.into());
            }
            // No runs are kept yet, and systemd should show that the service has not started.
            if std::mem::take(&mut self.is_first) && has_not_started && !self.is_replacing {
                return Some(ExitCode::FAILURE);
            }
            if !self.is_replacing {
                self.failed(format!("the server has ended ({status})"));
            }
        }
        None
    }

    fn failed(&mut self, why: String) {
        let pause = if self.start_at.elapsed() > PAUSE.1 { Duration::ZERO } else { self.pause };
        log::error!("{why}. It starts again in {} ms", pause.as_millis());
        (self.start_at, self.pause) = (Instant::now() + pause, (pause * 2).clamp(PAUSE.0, PAUSE.1));
        self.answer(Err(format!("{why}. See its log, correct the cause, and reload again")));
    }

    fn answer(&mut self, result: Result<(), String>) {
        if let Some(reload) = self.reload.take() {
            reload.answer(&result);
        }
    }

    fn signal(&self, signal: Signal) {
        // The server is a child that is not reaped, so this can't fail.
        let _ = self.server.map(|server| kill_process(server, signal));
    }
}

/// Whether the process handles SIGINT and SIGTERM by now. A shell script that starts it handles only the first.
/// True if /proc does not tell.
fn catches_interrupt(pid: Pid) -> bool {
    let status = std::fs::read_to_string(format!("/proc/{}/status", pid.as_raw_nonzero())).unwrap_or_default();
    let caught = status.lines().find_map(|line| u64::from_str_radix(line.strip_prefix("SigCgt:")?.trim(), 16).ok());
    caught.is_none_or(|caught| [libc::SIGINT, libc::SIGTERM].iter().all(|signal| caught & 1 << (signal - 1) != 0))
}

/// Blocks exactly these signals, and ensures that they are not ignored.
fn block(signals: &[libc::c_int]) -> libc::sigset_t {
    // SAFETY: a set of zeros is empty, and SIG_DFL installs no handler.
    unsafe {
        let mut set = std::mem::zeroed();
        for signal in signals {
            libc::sigaddset(&raw mut set, *signal);
            libc::signal(*signal, libc::SIG_DFL);
        }
        libc::sigprocmask(libc::SIG_SETMASK, &raw const set, std::ptr::null_mut());
        set
    }
}

/// Waits for a signal. Returns it with its sender, if the kernel vouches for that.
fn next_signal(signals: &libc::sigset_t, until: Option<Instant>) -> Option<(libc::c_int, Option<Pid>)> {
    let left = until.map(|until| until.saturating_duration_since(Instant::now()));
    let timeout = left.map(|left| libc::timespec { tv_sec: left.as_secs() as _, tv_nsec: left.subsec_nanos().into() });
    // SAFETY: the structure is plain data, and has a pid if its code is SI_USER. Without a timeout, the call has no limit.
    unsafe {
        let mut info: libc::siginfo_t = std::mem::zeroed();
        let signal = libc::sigtimedwait(signals, &raw mut info, timeout.as_ref().map_or(std::ptr::null(), std::ptr::from_ref));
        (signal > 0).then(|| (signal, (info.si_code == libc::SI_USER).then(|| Pid::from_raw(info.si_pid())).flatten()))
    }
}
