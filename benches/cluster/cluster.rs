//! Three controllers, a worker and the database, as processes of this machine.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, anyhow, bail, ensure};
use chrono_flow::model::JobSpec;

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
const PATIENCE: Duration = Duration::from_secs(60);
/// How many connections create or edit jobs in parallel.
const CLIENTS: usize = 64;
const LOOK_AGAIN: Duration = Duration::from_millis(20);

pub struct Cluster {
    // Dropped in this order: processes before their directory.
    pub controllers: BTreeMap<u64, Process>,
    pub worker: Process,
    pub database: Database,
    postgres: Postgres,
    host: String,
    dir: tempfile::TempDir,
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
        Cluster::start_program(crate::support::EXE, slots, election_timeout_ms, worker_log)
    }

    /// Like `start_logging`, with any build of the program.
    fn start_program(program: &str, slots: u32, election_timeout_ms: u64, worker_log: &'static str) -> Result<Cluster> {
        let dir = directory()?;
        let postgres = database::server();
        let host = own_address();
        let places: Vec<String> = CONTROLLERS.iter().map(|id| format!("{host}:{}", PORT + id)).collect();
        let members: Vec<String> = CONTROLLERS.iter().zip(&places).map(|(id, place)| format!("{id}={place}")).collect();
        let mut controllers = BTreeMap::new();
        for (id, place) in CONTROLLERS.iter().zip(&places) {
            let flags = [
                ("--role", "controller".to_owned()),
                ("--node-id", id.to_string()),
                ("--cluster", members.join(",")),
                ("--rpc-listen", place.clone()),
                ("--http-listen", http_address(&host, *id)),
                ("--http-insecure", "true".to_owned()),
                ("--database-url", postgres.flag_url()),
                ("--database-password-file", postgres.password_file()),
                ("--election-timeout-ms", election_timeout_ms.to_string()),
            ];
            controllers.insert(*id, process(dir.path(), &format!("controller-{id}"), &flags)?);
        }
        let place = format!("{host}:{}", PORT + 50);
        let flags = [
            ("--role", "worker".to_owned()),
            ("--node-id", "worker-1".to_owned()),
            ("--controllers", places.join(",")),
            ("--rpc-listen", place.clone()),
            ("--rpc-advertise", place),
            ("--slots", slots.to_string()),
        ];
        let mut worker = process(dir.path(), "worker-1", &flags)?;
        worker.log = worker_log;
        let database = Database::open(&postgres.url())?;
        let mut cluster = Cluster { controllers, worker, database, postgres, host, dir };
        for process in cluster.controllers.values_mut().chain([&mut cluster.worker]) {
            process.program = program.into();
            process.start()?;
        }
        cluster.wait_ready()?;
        Ok(cluster)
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
            std::thread::sleep(LOOK_AGAIN);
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

fn process(dir: &std::path::Path, name: &str, flags: &[(&str, String)]) -> Result<Process> {
    Process::new(&dir.join(name), flags.iter().flat_map(|(flag, value)| [flag.to_string(), value.clone()]).collect())
}

fn http_address(host: &str, id: u64) -> String {
    format!("{host}:{}", PORT + 20 + id)
}

/// A loopback address that no other process of this machine uses. Two clusters of this process can be up at once.
fn own_address() -> String {
    static CLUSTERS: AtomicU32 = AtomicU32::new(0);
    // The id of a process has at most 22 bits.
    let pid = std::process::id() | CLUSTERS.fetch_add(1, Ordering::Relaxed) << 22;
    format!("127.{}.{}.{}", 1 + (pid >> 16 & 0x7F), pid >> 8 & 0xFF, pid & 0xFF)
}
