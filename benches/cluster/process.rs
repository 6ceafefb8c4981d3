//! A process of the cluster. It can be started several times.

use std::fs::OpenOptions;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

use anyhow::{Context, Result, ensure};
use rustix::process::{Pid, Signal, kill_process, set_parent_process_death_signal};

use crate::support::exe;

/// The one setting that a worker inherits from the bench.
const KEEP_RUNS: &str = "CHRONO_FLOW_KEEP_RUNS_S";

const SECRET: &str = "3f9c1e7a5b2d48f0a6c4e8b1d7f3a9c5e2b6d0f4a8c1e5b9d3f7a2c6e0b4d8f1";

pub struct Process {
    pub dir: PathBuf,
    pub flags: Vec<String>,
    /// The value of RUST_LOG.
    pub log: &'static str,
    pub program: String,
    pub has_tls: bool,
    child: Option<Child>,
}

impl Process {
    /// A process that works in `dir`. It is not started yet.
    pub fn new(dir: &Path, flags: Vec<String>) -> Result<Process> {
        std::fs::create_dir(dir)?;
        Ok(Process { dir: dir.to_owned(), flags, log: "info", program: exe().into(), has_tls: true, child: None })
    }

    /// Starts the process. Its log goes to the file `log` in its directory.
    pub fn start(&mut self) -> Result<()> {
        ensure!(self.child.is_none(), "it runs already");
        let log = OpenOptions::new().create(true).append(true).open(self.dir.join("log"))?;
        let mut command = Command::new(&self.program);
        command.args(&self.flags).arg("--data-dir").arg(self.dir.join("data"));
        let is_ours = |name: &str| name == "RUST_LOG" || name.starts_with("CHRONO_FLOW_") || name.starts_with("PG");
        for (name, _) in std::env::vars_os().filter(|(name, _)| is_ours(&name.to_string_lossy())) {
            command.env_remove(name);
        }
        if let (true, Ok(seconds)) = (self.flags.iter().any(|flag| flag == "worker"), std::env::var(KEEP_RUNS)) {
            command.env(KEEP_RUNS, seconds);
        }
        // Without a secret, nodes on loopback would speak plain text.
        command.env("RUST_LOG", self.log).envs(self.has_tls.then_some(("CHRONO_FLOW_CLUSTER_SECRET", SECRET)));
        // SAFETY: the closure makes one system call, and uses no memory that other threads may have locked.
        unsafe {
            command.pre_exec(|| Ok(set_parent_process_death_signal(Some(Signal::KILL))?));
        }
        command.stdin(Stdio::null()).stdout(log.try_clone()?).stderr(log);
        self.child = Some(command.spawn().context(self.program.clone())?);
        Ok(())
    }

    /// The log of all starts.
    pub fn read_log(&self) -> Result<String> {
        Ok(std::fs::read_to_string(self.dir.join("log"))?)
    }

    pub fn is_up(&self) -> bool {
        self.child.is_some()
    }

    pub fn pid(&self) -> Result<u32> {
        Ok(self.child.as_ref().context("it does not run")?.id())
    }

    /// Sends SIGKILL. `bury` waits for the end of the process.
    pub fn kill(&self) -> Result<()> {
        Ok(kill_process(Pid::from_child(self.child.as_ref().context("it does not run")?), Signal::KILL)?)
    }

    pub fn bury(&mut self) {
        if let Some(mut child) = self.child.take() {
            let _ = child.kill();
            let _ = child.wait();
        }
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        self.bury();
    }
}
