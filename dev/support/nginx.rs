//! A real nginx on a free port of loopback, as the endpoint of HTTP jobs. Its access log shows what was really sent.

use std::fs::{self, File};
use std::io::{BufRead, BufReader};
use std::net::{SocketAddr, TcpStream};
use std::os::unix::process::CommandExt;
use std::process::{Child, Command, Stdio};

use rustix::process::{Signal, set_parent_process_death_signal};
use tokio::net::TcpSocket;

use crate::port::reserve_port;
use crate::wait::eventually;

/// nginx escapes a tab in a value.
const LOG_FORMAT: &str = r"$msec\t$request_time\t$connection\t$status\t$request_uri\t$http_chrono_flow_run\t$http_chrono_flow_scheduled_at";

pub struct Nginx {
    pub address: SocketAddr,
    process: Child,
    log: BufReader<File>,
    /// The start of a line that nginx is still writing.
    line: String,
    dir: tempfile::TempDir,
    _port: TcpSocket,
}

/// A line of the access log. nginx writes it after the response.
#[derive(Clone, Debug)]
pub struct Access {
    /// When nginx read the first byte, in milliseconds since 1970.
    pub at_ms: i64,
    pub connection: u64,
    pub status: u16,
    /// Path and query, as they were sent.
    pub uri: String,
    /// The headers `Chrono-Flow-Run` and `Chrono-Flow-Scheduled-At`, or `-`.
    pub run: String,
    pub scheduled_at: String,
}

impl Nginx {
    /// Responds to every request with 200. It ends with the thread that calls this, at the latest.
    pub fn start() -> Nginx {
        Nginx::start_with("")
    }

    /// With further directives in the block `server`, such as `location /busy { return 503; }`.
    pub fn start_with(directives: &str) -> Nginx {
        let port = reserve_port("127.0.0.1");
        let address = port.local_addr().unwrap();
        let dir = tempfile::tempdir().unwrap();
        let paths = ["client_body", "proxy", "fastcgi", "uwsgi", "scgi"].map(|kind| format!("{kind}_temp_path tmp;")).concat();
        let configuration = format!(
            "daemon off; master_process off; pid nginx.pid; events {{ worker_connections 16384; }}
            http {{
                {paths} log_format tabs '{LOG_FORMAT}'; access_log access.log tabs;
                server {{ listen {address} backlog=4096; location / {{ return 200 'ok'; }} {directives} }}
            }}"
        );
        fs::write(dir.path().join("nginx.conf"), configuration).unwrap();
        let log = BufReader::new(File::create_new(dir.path().join("access.log")).unwrap());
        let mut command = Command::new("nginx");
        command.arg("-p").arg(dir.path()).args(["-e", "error.log", "-c", "nginx.conf"]).stdin(Stdio::null());
        command.env_clear().env("PATH", format!("{}:/usr/sbin", std::env::var("PATH").unwrap()));
        // SAFETY: the closure makes one system call, and uses no memory that other threads may have locked.
        unsafe {
            command.pre_exec(|| Ok(set_parent_process_death_signal(Some(Signal::KILL))?));
        }
        let process = command.spawn().unwrap_or_else(|error| panic!("nginx: {error}. Run scripts/install-test-tools"));
        let mut nginx = Nginx { address, process, log, line: String::new(), dir, _port: port };
        eventually("nginx listens", || {
            assert_eq!(nginx.process.try_wait().unwrap(), None, "nginx has ended");
            TcpStream::connect(address).ok()
        });
        nginx
    }

    pub fn url(&self, path: &str) -> String {
        format!("http://{}{path}", self.address)
    }

    pub fn pid(&self) -> u32 {
        self.process.id()
    }

    /// The lines that the log has gained since the last call.
    pub fn new_accesses(&mut self) -> Vec<Access> {
        let mut accesses = Vec::new();
        while self.log.read_line(&mut self.line).unwrap() > 0 && self.line.ends_with('\n') {
            accesses.push(Access::parse(&self.line).unwrap_or_else(|| panic!("not a line of the access log: {}", self.line)));
            self.line.clear();
        }
        accesses
    }
}

impl Access {
    fn parse(line: &str) -> Option<Access> {
        let fields: Vec<&str> = line.trim_end_matches('\n').split('\t').collect();
        let [ended, took, connection, status, uri, run, scheduled_at] = fields[..] else { return None };
        let ms = |seconds: &str| seconds.replace('.', "").parse::<i64>().ok();
        Some(Access {
            at_ms: ms(ended)? - ms(took)?,
            connection: connection.parse().ok()?,
            status: status.parse().ok()?,
            uri: uri.into(),
            run: run.into(),
            scheduled_at: scheduled_at.into(),
        })
    }
}

impl Drop for Nginx {
    fn drop(&mut self) {
        let _ = self.process.kill();
        let _ = self.process.wait();
        if std::thread::panicking() {
            eprintln!("--- nginx\n{}---", fs::read_to_string(self.dir.path().join("error.log")).unwrap_or_default());
        }
    }
}
