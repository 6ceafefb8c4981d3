//! Three controllers, a worker and the database, as processes of this machine.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, anyhow, bail, ensure};
use chrono_flow_model::JobSpec;

use crate::api::Api;
use crate::database::{self, Database};
use crate::postgres::Postgres;
use crate::process::Process;
use crate::support::burst::SLOTS;
use crate::support::directory;
use crate::support::figures::{Cpu, guardian_of};
use crate::support::versus::{Side, body};

/// The default election timeout of controllers. The longest is twice that.
pub const ELECTION_TIMEOUT_MS: u64 = 500;
const CONTROLLERS: [u64; 3] = [1, 2, 3];
/// Below the ports that the system assigns. The address is unique to this process.
const PORT: u64 = 12_000;
/// The timeout of every wait.
/// Enough to read millions of jobs from the database.
const PATIENCE: Duration = Duration::from_secs(900);
/// How many connections create or edit jobs in parallel.
const CLIENTS: usize = 64;
const LOOK_AGAIN: Duration = Duration::from_millis(20);

pub struct Cluster {
    // Dropped in this order: processes before their directory.
    pub controllers: BTreeMap<u64, Process>,
    pub worker: Process,
    pub database: Database,
    pub postgres: Postgres,
    host: String,
    pub dir: tempfile::TempDir,
}

/// The processor time of each part, in milliseconds.
#[derive(Clone, Copy, Default)]
pub struct Bill {
    pub controllers_ms: f64,
    pub worker_ms: f64,
    pub guardian_ms: f64,
    pub commands_ms: f64,
    pub database_ms: f64,
}

impl Bill {
    pub fn since(self, before: Bill) -> Bill {
        Bill {
            controllers_ms: self.controllers_ms - before.controllers_ms,
            worker_ms: self.worker_ms - before.worker_ms,
            guardian_ms: self.guardian_ms - before.guardian_ms,
            commands_ms: self.commands_ms - before.commands_ms,
            database_ms: self.database_ms - before.database_ms,
        }
    }
}

impl Cluster {
    /// Starts everything, and waits until it is ready.
    pub fn start(slots: u32, election_timeout_ms: u64) -> Result<Cluster> {
        Cluster::start_logging(slots, election_timeout_ms, "info")
    }

    /// Like `start`, with this log level for the worker.
    pub fn start_logging(slots: u32, election_timeout_ms: u64, worker_log: &'static str) -> Result<Cluster> {
        Cluster::start_program(crate::support::exe(), slots, election_timeout_ms, worker_log)
    }

    /// Like `start_logging`, with any build of the program.
    pub fn start_program(program: &str, slots: u32, election_timeout_ms: u64, worker_log: &'static str) -> Result<Cluster> {
        let mut cluster = Cluster::prepare(program, slots, &[("--election-timeout-ms", election_timeout_ms.to_string())])?;
        cluster.worker.log = worker_log;
        cluster.start_all()?;
        Ok(cluster)
    }

    /// Starts only the database. The controllers get these further flags.
    pub fn prepare(program: &str, slots: u32, more: &[(&str, String)]) -> Result<Cluster> {
        Cluster::prepare_on(database::server(), program, slots, more)
    }

    pub fn prepare_on(postgres: Postgres, program: &str, slots: u32, more: &[(&str, String)]) -> Result<Cluster> {
        let (dir, host) = (directory()?, own_address());
        let (worker, database) = (worker(dir.path(), &host, program, 1, slots)?, Database::open(&postgres.url())?);
        let mut cluster = Cluster { controllers: BTreeMap::new(), worker, database, postgres, host, dir };
        for id in CONTROLLERS {
            cluster.controllers.insert(id, cluster.new_controller(id, more)?);
        }
        Ok(cluster)
    }

    /// Starts the processes that are down. Returns the leader when the cluster is ready.
    pub fn start_all(&mut self) -> Result<u64> {
        self.controllers.values_mut().chain([&mut self.worker]).filter(|process| !process.is_up()).try_for_each(Process::start)?;
        self.wait_ready()
    }

    pub fn new_controller(&self, id: u64, more: &[(&str, String)]) -> Result<Process> {
        let members: Vec<String> = (1..=id.max(3)).map(|id| format!("{id}={}", self.rpc_address(id))).collect();
        let flags = [
            ("--role", "controller".to_owned()),
            ("--node-id", id.to_string()),
            ("--cluster", members.join(",")),
            ("--rpc-listen", self.rpc_address(id)),
            ("--http-listen", http_address(&self.host, id)),
            ("--http-insecure", "true".to_owned()),
            ("--database-url", self.postgres.flag_url()),
            ("--database-password-file", self.postgres.password_file()),
        ];
        process(self.dir.path(), &format!("controller-{id}"), &self.worker.program, &[&flags, more].concat())
    }

    /// Starts a further worker. Its number must be above 1.
    pub fn add_worker(&self, number: u64, slots: u32) -> Result<Process> {
        let mut worker = worker(self.dir.path(), &self.host, &self.worker.program, number, slots)?;
        worker.start().map(|()| worker)
    }

    pub fn wait_for_workers(&self, count: usize) -> Result<()> {
        let api = self.api(self.wait_ready()?);
        wait_for("the workers", Duration::from_millis(500 + count as u64), || {
            Ok(api.get("/workers")?.matches(r#""ready""#).count() >= count)
        })
    }

    pub fn rpc_address(&self, id: u64) -> String {
        format!("{}:{}", self.host, PORT + id)
    }

    pub fn api(&self, id: u64) -> Api {
        Api::new(&http_address(&self.host, id))
    }

    /// Waits until all controllers are ready, have a worker, and agree on the leader. Returns the leader.
    pub fn wait_ready(&self) -> Result<u64> {
        let apis: Vec<Api> = CONTROLLERS.iter().map(|id| self.api(*id)).collect();
        let started = Instant::now();
        while started.elapsed() < PATIENCE {
            let leaders: Vec<Option<u64>> = apis.iter().map(|api| api.cluster().ok()?["leader"].as_u64()).collect();
            let is_ready = || apis.iter().all(|api| api.get("/readyz").is_ok_and(|said| !said.contains("No worker")));
            if let Some(leader) = leaders[0].filter(|leader| leaders.iter().all(|other| *other == Some(*leader)) && is_ready()) {
                return Ok(leader);
            }
            std::thread::sleep(LOOK_AGAIN.max(started.elapsed() / 20));
        }
        let answers: Vec<String> = apis.iter().map(|api| format!("{:?} {:?}", api.cluster(), api.get("/readyz"))).collect();
        bail!("the cluster does not get ready; it says {}; logs were in {}", answers.join("; "), self.dir.path().display())
    }

    /// Creates jobs at the leader, as fast as possible. Returns when all controllers have them.
    pub fn populate(&mut self, jobs: impl Iterator<Item = JobSpec>) -> Result<()> {
        let jobs: Vec<String> = jobs.map(|job| body(&job)).collect();
        self.send_all(&jobs, |api, job| api.post("/jobs", job).map(drop))
    }

    /// Changes the command of the first `count` jobs, as fast as possible. Returns when all controllers have the changes.
    pub fn edit(&mut self, count: usize) -> Result<()> {
        let paths: Vec<String> = (1..=count).map(|id| format!("/jobs/{id}")).collect();
        self.send_all(&paths, |api, path| {
            let job = api.patch(path, r#"{"command": ": edited"}"#)?;
            ensure!(job["revision"] == 2, "{path} has no new revision");
            Ok(())
        })
    }

    /// Sends one request for each job to the leader, over parallel connections.
    fn send_all(&mut self, jobs: &[String], send: fn(&Api, &str) -> Result<()>) -> Result<()> {
        let leader = self.wait_ready()?;
        let send_each = |jobs: &[String]| {
            let api = self.api(leader);
            jobs.iter().try_for_each(|job| send(&api, job))
        };
        std::thread::scope(|scope| {
            let clients: Vec<_> =
                jobs.chunks(jobs.len().div_ceil(CLIENTS).max(1)).map(|jobs| scope.spawn(move || send_each(jobs))).collect();
            clients.into_iter().try_for_each(|client| client.join().map_err(|_| anyhow!("a client has panicked"))?)
        })?;
        // A list includes everything that the leader has applied.
        CONTROLLERS.iter().try_for_each(|id| self.api(*id).get("/jobs?limit=1").map(drop))
    }

    pub fn controller(&mut self, id: u64) -> Result<&mut Process> {
        self.controllers.get_mut(&id).context("there is no such controller")
    }

    /// The processor time so far, of the running processes.
    pub fn bill(&self) -> Result<Bill> {
        let mut bill = Bill { database_ms: database::cpu_ms(&self.postgres)?, ..Bill::default() };
        for process in self.controllers.values().filter(|process| process.is_up()) {
            bill.controllers_ms += Cpu::of(process.pid()?)?.own_ms;
        }
        let guardian = Cpu::of_guardian(guardian_of(self.worker.pid()?)?)?;
        bill.worker_ms = Cpu::of(self.worker.pid()?)?.own_ms;
        bill.guardian_ms = guardian.own_ms;
        bill.commands_ms = guardian.children_ms;
        Ok(bill)
    }
}

impl Side for Cluster {
    fn launch(program: &str) -> Result<Cluster> {
        Cluster::start_program(program, SLOTS, ELECTION_TIMEOUT_MS, "info")
    }

    fn url(&self, path: &str) -> Result<String> {
        Ok(self.api(self.wait_ready()?).url(path))
    }

    fn add(&mut self, jobs: Vec<JobSpec>) -> Result<()> {
        self.populate(jobs.into_iter())
    }
}

impl Drop for Cluster {
    fn drop(&mut self) {
        if std::thread::panicking() || std::env::var_os("CHRONO_FLOW_KEEP").is_some() {
            self.dir.disable_cleanup(true);
            eprintln!("logs and data are kept in {}", self.dir.path().display());
        }
        // All at the same time, so that none has to work without the others.
        for process in self.controllers.values().chain([&self.worker]) {
            let _ = process.kill();
        }
    }
}

pub fn wait_for(what: &str, pause: Duration, mut is_there: impl FnMut() -> Result<bool>) -> Result<()> {
    let started = Instant::now();
    while !is_there()? {
        ensure!(started.elapsed() < PATIENCE, "waited too long for {what}");
        std::thread::sleep(pause);
    }
    Ok(())
}

/// A server without `--role`. It is not started yet.
pub fn one_server(dir: &Path, more: &[(&str, String)]) -> Result<(Process, Api)> {
    let address = http_address(&own_address(), 0);
    let flags = [("--http-listen", address.clone()), ("--http-insecure", "true".to_owned())];
    Ok((process(dir, "server", crate::support::exe(), &[&flags, more].concat())?, Api::new(&address)))
}

fn worker(dir: &Path, host: &str, program: &str, number: u64, slots: u32) -> Result<Process> {
    let (name, place) = (format!("worker-{number}"), format!("{host}:{}", PORT + 50 + number));
    let flags = [
        ("--role", "worker".to_owned()),
        ("--node-id", name.clone()),
        ("--controllers", CONTROLLERS.map(|id| format!("{host}:{}", PORT + id)).join(",")),
        ("--rpc-listen", place.clone()),
        ("--rpc-advertise", place),
        ("--slots", slots.to_string()),
    ];
    process(dir, &name, program, &flags)
}

pub fn process(dir: &Path, name: &str, program: &str, flags: &[(&str, String)]) -> Result<Process> {
    let mut process = Process::new(&dir.join(name), flags.iter().flat_map(|(flag, value)| [flag.to_string(), value.clone()]).collect())?;
    process.program = program.into();
    Ok(process)
}

fn http_address(host: &str, id: u64) -> String {
    format!("{host}:{}", PORT + 20 + id)
}

/// A loopback address that no other process of this machine uses. Two clusters of this process can be up at once.
pub fn own_address() -> String {
    static CLUSTERS: AtomicU32 = AtomicU32::new(0);
    // The id of a process has at most 22 bits.
    let pid = std::process::id() | CLUSTERS.fetch_add(1, Ordering::Relaxed) << 22;
    format!("127.{}.{}.{}", 1 + (pid >> 16 & 0x7F), pid >> 8 & 0xFF, pid & 0xFF)
}
