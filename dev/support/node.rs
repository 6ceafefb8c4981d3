//! A process of the cluster. It can be started several times, and has a directory for its log and its data.

use std::fs::{self, File, OpenOptions};
use std::os::fd::OwnedFd;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Stdio};
use std::sync::Arc;

use rustix::process::{Pid, Signal, kill_process, set_parent_process_death_signal};

use crate::postgres::netns;
use crate::wait::eventually;

/// How much of a node's log a failed test prints.
const TAIL_LINES: usize = 80;

pub struct Node {
    pub name: String,
    dir: PathBuf,
    flags: Vec<String>,
    /// Additional environment variables, from the next start on.
    pub env: Vec<(&'static str, PathBuf)>,
    /// Another program than the tested one.
    pub exe: Option<PathBuf>,
    /// Its network namespace. None for the network of this machine.
    pub netns: Option<Arc<OwnedFd>>,
    child: Option<Child>,
    /// The position in the log at which the last start begins.
    life_at: u64,
    /// Paused processes, which must be resumed.
    frozen: Vec<Pid>,
}

impl Node {
    /// A node that works in `dir`. It is not started yet.
    pub fn new(name: &str, dir: &Path, flags: Vec<String>) -> Node {
        fs::create_dir(dir).expect("a directory for the node");
        let (name, dir, env, netns) = (name.to_owned(), dir.to_owned(), Vec::new(), None);
        Node { name, dir, flags, env, exe: None, netns, child: None, life_at: 0, frozen: Vec::new() }
    }

    fn log_path(&self) -> PathBuf {
        self.dir.join("log")
    }

    pub fn dir(&self) -> &Path {
        &self.dir
    }

    pub fn data_dir(&self) -> PathBuf {
        self.dir.join("data")
    }

    /// Starts the process. It ends with the thread that started it.
    pub fn start(&mut self) {
        assert!(self.child.is_none(), "{} runs already", self.name);
        let log = OpenOptions::new().create(true).append(true).open(self.log_path()).expect("a log");
        self.life_at = log.metadata().expect("a log").len();
        let mut command = self.program();
        command.args(&self.flags).arg("--data-dir").arg(self.data_dir());
        command.env("RUST_LOG", "info,chrono_flow::agent=debug").envs(self.env.iter().map(|(name, value)| (name, value)));
        let stdout = log.try_clone().expect("a second handle");
        command.stdin(Stdio::null()).stdout(stdout).stderr(log);
        // SAFETY: the closure makes one system call, and uses no memory that other threads may have locked.
        unsafe {
            command.pre_exec(|| Ok(set_parent_process_death_signal(Some(Signal::KILL))?));
        }
        self.child = Some(netns::within(self.netns.as_deref(), || command.spawn()).expect("the program starts"));
    }

    fn program(&self) -> Command {
        let mut command = Command::new(self.exe.as_deref().unwrap_or(crate::program()));
        command.current_dir(&self.dir);
        for (name, _) in std::env::vars_os() {
            if name == "RUST_LOG" || name.to_string_lossy().starts_with("CHRONO_FLOW_") || name.to_string_lossy().starts_with("PG") {
                command.env_remove(name);
            }
        }
        if self.name.starts_with("controller") {
            // These networks are not loopback. This is a variable instead of a flag, because the previous version does not know the flag.
            command.env("CHRONO_FLOW_HTTP_INSECURE", "true");
        }
        command
    }

    /// The output of `chrono-flow healthcheck` with this node's flags. An error if its exit code is not 0.
    pub fn healthcheck(&self, more: &[&str]) -> Result<String, String> {
        self.run("healthcheck", more)
    }

    /// The same for any command that takes the flags of a server.
    pub fn run(&self, command: &str, more: &[&str]) -> Result<String, String> {
        let output = self.program().arg(command).args(more).args(&self.flags).output().expect("the program starts");
        let says = |bytes: &[u8]| String::from_utf8_lossy(bytes).trim().to_owned();
        if output.status.success() { Ok(says(&output.stdout)) } else { Err(says(&output.stderr)) }
    }

    /// Whether the process should be running.
    pub fn is_up(&self) -> bool {
        self.child.is_some() && self.frozen.is_empty()
    }

    pub fn has_exited(&mut self) -> bool {
        self.child.as_mut().is_none_or(|child| child.try_wait().expect("a child").is_some())
    }

    pub fn pid(&self) -> Pid {
        Pid::from_child(self.child.as_ref().unwrap_or_else(|| panic!("{} does not run", self.name)))
    }

    pub fn signal(&self, signal: Signal) {
        kill_process(self.pid(), signal).expect("the process is there");
    }

    /// Sends SIGKILL, and waits for the end.
    pub fn kill(&mut self) {
        if let Some(mut child) = self.child.take() {
            let own = Pid::from_child(&child);
            self.frozen.retain(|pid| *pid != own);
            let _ = child.kill();
            let _ = child.wait();
        }
        self.thaw();
    }

    /// Pauses only the process (SIGSTOP).
    pub fn freeze(&mut self) {
        self.signal(Signal::STOP);
        self.frozen.push(self.pid());
    }

    /// Pauses the process and its guardian, as if the machine was paused. Its commands continue.
    pub fn freeze_all(&mut self) {
        let guardian = self.guardian().expect("a worker has a guardian");
        kill_process(guardian, Signal::STOP).expect("the guardian is there");
        self.frozen.push(guardian);
        self.freeze();
    }

    /// Resumes all paused processes (SIGCONT).
    pub fn thaw(&mut self) {
        for pid in self.frozen.drain(..) {
            let _ = kill_process(pid, Signal::CONT);
        }
    }

    /// The guardian of a worker: its child with that name.
    pub fn guardian(&self) -> Option<Pid> {
        let parent = self.pid();
        children(parent).into_iter().find(|pid| {
            let command = fs::read(format!("/proc/{}/cmdline", pid.as_raw_nonzero())).unwrap_or_default();
            command.split(|byte| *byte == 0).nth(1) == Some(b"guardian")
        })
    }

    /// Sends SIGTERM, and waits for the end. It must succeed.
    #[track_caller]
    pub fn stop(&mut self) {
        self.signal(Signal::TERM);
        let status = self.wait_exit();
        assert_eq!(status.code(), Some(0), "{}: a stop that was asked for is a success", self.name);
    }

    #[track_caller]
    pub fn wait_exit(&mut self) -> ExitStatus {
        let mut child = self.child.take().unwrap_or_else(|| panic!("{} does not run", self.name));
        let status = eventually("the process ends", || child.try_wait().expect("a child"));
        self.frozen.clear();
        status
    }

    /// Deletes its data, as if its disk was lost.
    pub fn wipe(&self) {
        assert!(self.child.is_none(), "{} still runs", self.name);
        fs::remove_dir_all(self.data_dir()).expect("it had data");
    }

    /// Changes the value of a flag, from the next start on.
    pub fn set_flag(&mut self, flag: &str, value: &str) {
        let at = self.flags.iter().position(|known| known == flag).unwrap_or_else(|| panic!("{} has no {flag}", self.name));
        self.flags[at + 1] = value.to_owned();
    }

    /// Removes a flag with its value, from the next start on.
    pub fn take_flag(&mut self, flag: &str) {
        let at = self.flags.iter().position(|known| known == flag).unwrap_or_else(|| panic!("{} has no {flag}", self.name));
        self.flags.drain(at..at + 2);
    }

    pub fn add_flag(&mut self, flag: &str, value: &str) {
        self.flags.extend([flag, value].map(str::to_owned));
    }

    /// The log of all starts.
    pub fn log(&self) -> Vec<String> {
        lines(&self.log_path(), 0)
    }

    /// The log since the last start.
    pub fn log_of_life(&self) -> Vec<String> {
        lines(&self.log_path(), self.life_at)
    }

    /// The current end of the log, for `log_from`.
    pub fn log_end(&self) -> u64 {
        fs::metadata(self.log_path()).map_or(0, |log| log.len())
    }

    pub fn log_from(&self, at: u64) -> Vec<String> {
        lines(&self.log_path(), at)
    }

    /// The last lines of the log, for failed tests.
    pub fn tail(&self) -> String {
        let log = self.log();
        log[log.len().saturating_sub(TAIL_LINES)..].join("\n")
    }
}

impl Drop for Node {
    fn drop(&mut self) {
        self.kill();
    }
}

fn lines(path: &Path, from: u64) -> Vec<String> {
    use std::io::{Read, Seek, SeekFrom};
    let mut bytes = Vec::new();
    if let Ok(mut log) = File::open(path) {
        log.seek(SeekFrom::Start(from)).expect("a file");
        log.read_to_end(&mut bytes).expect("it can be read");
    }
    String::from_utf8_lossy(&bytes).lines().map(str::to_owned).collect()
}

/// The children of a process.
fn children(parent: Pid) -> Vec<Pid> {
    let is_child = |pid: &Pid| {
        let stat = fs::read_to_string(format!("/proc/{}/stat", pid.as_raw_nonzero())).unwrap_or_default();
        // The format is "pid (name) state ppid …", and the name can contain anything.
        let parent_of = stat.rsplit_once(')').and_then(|(_, rest)| rest.split_whitespace().nth(1).map(str::to_owned));
        parent_of.and_then(|text| text.parse().ok()).and_then(Pid::from_raw) == Some(parent)
    };
    let all = fs::read_dir("/proc").expect("/proc").flatten();
    let pids = all.filter_map(|entry| entry.file_name().to_str()?.parse().ok().and_then(Pid::from_raw));
    pids.filter(is_child).collect()
}
