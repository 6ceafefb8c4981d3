//! The program as a process: on a free port, with a data directory, and with its log.

use std::io::{BufRead, BufReader};
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Stdio};
use std::sync::{Arc, Condvar, Mutex};
use std::time::Instant;

use rustix::process::{Pid, Signal, kill_process};

use crate::api::Api;

pub use crate::wait::{PATIENCE, eventually, now_ms, wait_until_ms};

/// The user `nobody`, without any rights.
const NOBODY: u32 = 65_534;

/// A temporary directory for a server, whose data is in `data`.
pub struct Place(tempfile::TempDir, Option<u32>);

impl Place {
    pub fn new() -> Place {
        Place(tempfile::tempdir().expect("a temporary directory"), None)
    }

    /// For a server that does not run as root, even if this test does.
    pub fn of_ordinary_user() -> Place {
        Place::of_user(NOBODY)
    }

    pub fn of_user(user: u32) -> Place {
        let dir = tempfile::tempdir().expect("a temporary directory");
        let user = std::os::unix::fs::chown(dir.path(), Some(user), Some(user)).is_ok().then_some(user);
        Place(dir, user)
    }

    /// For a server that is started as root and changes to this user.
    pub fn owned_by(user: u32) -> Place {
        let place = Place::new();
        std::fs::create_dir(place.path("data")).unwrap();
        for path in [place.0.path(), &place.path("data")] {
            std::os::unix::fs::chown(path, Some(user), Some(user)).expect("only root can give a directory to another user");
        }
        place
    }

    pub fn path(&self, name: &str) -> PathBuf {
        self.0.path().join(name)
    }

    /// Starts the server, and waits until it is ready.
    pub fn start(&self) -> Server {
        self.start_with(&[], &[])
    }

    pub fn start_with(&self, flags: &[&str], env: &[(&str, &str)]) -> Server {
        let mut server = self.launch(flags, env);
        server.wait_ready();
        server
    }

    /// Like `start`, with another name than `data` for the data directory.
    pub fn start_in(&self, data: &str) -> Server {
        let mut server = Server::launch(self.0.path(), &self.path(data), self.1, &[], &[]);
        server.wait_ready();
        server
    }

    /// Starts the server without waiting.
    pub fn launch(&self, flags: &[&str], env: &[(&str, &str)]) -> Server {
        Server::launch(self.0.path(), &self.path("data"), self.1, flags, env)
    }
}

impl AsRef<Path> for Place {
    fn as_ref(&self) -> &Path {
        self.0.path()
    }
}

#[derive(Default)]
struct Log {
    lines: Mutex<(Vec<String>, bool)>,
    grown: Condvar,
}

/// A process of the program. Killed when it is dropped.
pub struct Server {
    child: Child,
    log: Arc<Log>,
    address: Option<String>,
}

impl Server {
    fn launch(dir: &Path, data: &Path, user: Option<u32>, flags: &[&str], env: &[(&str, &str)]) -> Server {
        let mut command = Command::new(crate::program());
        if let Some(user) = user {
            // The user may have no access to the folder of the build.
            let program = dir.join("chrono-flow");
            // If this process wrote the copy, a child of another test could inherit the open file, and Linux would refuse to start it.
            assert!(Command::new("cp").arg(crate::program()).arg(&program).status().expect("cp starts").success());
            command = Command::new(program);
            command.uid(user).gid(user);
        }
        let (subcommand, flags) = flags.split_at(usize::from(flags.first() == Some(&"supervise")));
        if !subcommand.is_empty() {
            // A supervisor starts the program by this name, so a test can install another one.
            std::os::unix::fs::symlink(command.get_program(), dir.join("installed")).expect("a link");
            command.arg0(dir.join("installed")).args(subcommand);
        }
        command.current_dir(dir).arg("--data-dir").arg(data);
        if !flags.contains(&"--http-listen") {
            command.args(["--http-listen", "127.0.0.1:0"]);
        }
        command.args(flags).stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::piped());
        for (name, _) in std::env::vars_os() {
            if name == "RUST_LOG" || ["CHRONO_FLOW_", "OTEL_"].iter().any(|prefix| name.to_string_lossy().starts_with(prefix)) {
                command.env_remove(name);
            }
        }
        // The test has another user than the server, so it would need a token.
        command.env("CHRONO_FLOW_HTTP_OPEN", user.is_some().to_string());
        command.envs(env.iter().copied());
        let mut child = command.spawn().expect("the program starts");
        let stderr = child.stderr.take().expect("it is piped");
        let log = Arc::new(Log::default());
        let grows = log.clone();
        std::thread::spawn(move || {
            for line in BufReader::new(stderr).split(b'\n').map_while(Result::ok) {
                grows.lines.lock().unwrap().0.push(String::from_utf8_lossy(&line).into_owned());
                grows.grown.notify_all();
            }
            grows.lines.lock().unwrap().1 = true;
            grows.grown.notify_all();
        });
        Server { child, log, address: None }
    }

    /// Waits until the API responds, even if the server is not ready.
    pub fn wait_listening(&mut self) {
        let line = self.wait_log("  API   http://");
        // In a JSON log, a quote follows.
        self.address = line.split("http://").nth(1).and_then(|rest| rest.split('"').next()).map(str::to_owned);
    }

    fn wait_ready(&mut self) {
        self.wait_listening();
        eventually("the server is ready", || (self.api().get("/readyz").status == 200).then_some(()));
    }

    /// Host and port of the API.
    pub fn address(&self) -> &str {
        self.address.as_deref().expect("the server was ready")
    }

    pub fn api(&self) -> Api {
        Api::new(self.address())
    }

    pub fn log(&self) -> Vec<String> {
        self.log.lines.lock().unwrap().0.clone()
    }

    /// Waits for a log line that contains `part`.
    #[track_caller]
    pub fn wait_log(&self, part: &str) -> String {
        let until = Instant::now() + PATIENCE;
        let mut lines = self.log.lines.lock().unwrap();
        loop {
            if let Some(line) = lines.0.iter().find(|line| line.contains(part)) {
                return line.clone();
            }
            let left = until.saturating_duration_since(Instant::now());
            if lines.1 || left.is_zero() {
                let all = lines.0.join("\n");
                drop(lines);
                panic!("the log has no line with {part:?}:\n{all}");
            }
            lines = self.log.grown.wait_timeout(lines, left).unwrap().0;
        }
    }

    pub fn pid(&self) -> Pid {
        Pid::from_child(&self.child)
    }

    pub fn signal(&self, signal: Signal) {
        kill_process(self.pid(), signal).expect("the process is there");
    }

    /// Sends SIGKILL, and waits for the end.
    pub fn kill(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }

    /// Sends SIGTERM, and waits for the end. It must succeed.
    #[track_caller]
    pub fn stop(&mut self) {
        self.signal(Signal::TERM);
        assert_eq!(self.wait_exit().code(), Some(0), "a stop that was asked for is a success");
    }

    /// Like `stop`, but does not wait for a guardian that keeps runs.
    #[track_caller]
    pub fn hand_over(&mut self) {
        self.signal(Signal::TERM);
        assert_eq!(eventually("the process ends", || self.child.try_wait().unwrap()).code(), Some(0));
    }

    /// Waits until the process and all others that have its log open have ended.
    #[track_caller]
    pub fn wait_exit(&mut self) -> ExitStatus {
        let status = eventually("the process ends", || self.child.try_wait().unwrap());
        eventually("its log is closed", || self.log.lines.lock().unwrap().1.then_some(()));
        status
    }

    pub fn has_exited(&mut self) -> bool {
        self.child.try_wait().unwrap().is_some()
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        self.kill();
        if std::thread::panicking() {
            eprintln!("--- log of the server {}\n{}\n---", self.child.id(), self.log().join("\n"));
        }
    }
}
