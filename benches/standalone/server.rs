//! The real program in its own directory.

use std::fs::File;
use std::net::TcpListener;
use std::path::{Path, PathBuf};
use std::process::{Child, Command};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use chrono_flow_model::{JobId, JobRecord, JobSpec, SpecText};
use chrono_flow_store::sqlite::SqliteStore;
use chrono_flow_store::{ChangeRecord, HistoryWriter, Step};
use rustix::process::{Pid, Signal, kill_process};

use crate::support::burst::SLOTS;
use crate::support::versus::{Side, body};
use crate::support::{bare, directory, exe, now};

/// The timeout of every wait.
const PATIENCE: Duration = Duration::from_secs(60);
/// How many jobs one transaction adds to the database.
const CHANGES_AT_ONCE: usize = 10_000;
/// Clients create jobs in parallel, so that many share one fsync.
const JOBS_PER_CLIENT: usize = 25;

pub struct Server {
    child: Child,
    pub address: String,
    /// From the start of the process to the first successful response of `/readyz`.
    pub ready_after: Duration,
}

impl Server {
    /// Starts the program, and waits until it is ready. Its log goes to the file `log`.
    pub fn start(dir: &Path, slots: u32) -> Result<Server> {
        Server::start_program(exe(), dir, slots)
    }

    fn start_program(program: &str, dir: &Path, slots: u32) -> Result<Server> {
        let port = TcpListener::bind("127.0.0.1:0")?.local_addr()?.port();
        let address = format!("127.0.0.1:{port}");
        let mut command = Command::new(program);
        command.arg("--data-dir").arg(dir).args(["--http-listen", &address, "--slots", &slots.to_string()]);
        // As without `--slots`. Older builds would refuse the flag.
        command.env("CHRONO_FLOW_REQUESTS", "10000");
        command.stderr(File::create(dir.join("log"))?);
        let started = Instant::now();
        let child = command.spawn().context(program.to_owned())?;
        let mut server = Server { child, address, ready_after: Duration::ZERO };
        while get(&server.url("/readyz")).is_err() {
            ensure!(started.elapsed() < PATIENCE, "the server does not get ready; see {}", dir.join("log").display());
            std::thread::sleep(Duration::from_millis(2));
        }
        server.ready_after = started.elapsed();
        Ok(server)
    }

    pub fn pid(&self) -> u32 {
        self.child.id()
    }

    pub fn url(&self, path: &str) -> String {
        format!("http://{}{path}", self.address)
    }

    /// Requests a page of jobs.
    pub fn list(&self) -> Result<()> {
        get(&self.url("/jobs?limit=100")).map(drop)
    }

    /// Creates a job, and waits until the ledger has it and all earlier ones.
    pub fn create(&self, name: &str) -> Result<()> {
        let body = format!(r#"{{"name": "{name}", "schedule": "@yearly", "command": ":"}}"#);
        let url = self.url(&format!("/jobs/by-name/{name}"));
        let started = Instant::now();
        while started.elapsed() < PATIENCE {
            let mut answer = ureq::put(&url).header("content-type", "application/json").send(&body)?;
            let job: serde_json::Value = serde_json::from_str(&answer.body_mut().read_to_string()?)?;
            // The field exists only while the ledger does not have the job.
            if job["applied"] != false {
                return Ok(());
            }
        }
        anyhow::bail!("the ledger did not take the job")
    }

    /// Changes the command of a job that `create` has made.
    pub fn edit(&self, name: &str, command: &str) -> Result<()> {
        let body = serde_json::json!({"schedule": "@yearly", "command": command}).to_string();
        let mut answer = ureq::put(self.url(&format!("/jobs/by-name/{name}"))).header("content-type", "application/json").send(&body)?;
        let job: serde_json::Value = serde_json::from_str(&answer.body_mut().read_to_string()?)?;
        ensure!(job["revision"].as_u64() > Some(1), "the job has no new revision");
        Ok(())
    }

    /// Creates a notification target on this machine. Nothing listens there.
    pub fn create_target(&self, name: &str) -> Result<()> {
        let target = r#"{"kind": "webhook", "url": "http://127.0.0.1:9/"}"#;
        ureq::put(self.url(&format!("/targets/{name}"))).header("content-type", "application/json").send(target)?;
        Ok(())
    }

    /// Sends SIGTERM, and waits for the end.
    pub fn stop(mut self) -> Result<()> {
        if let Some(pid) = Pid::from_raw(self.child.id() as i32) {
            kill_process(pid, Signal::TERM)?;
        }
        ensure!(self.child.wait()?.success(), "the server did not end well");
        Ok(())
    }
}

impl Side for (Server, tempfile::TempDir) {
    fn launch(program: &str) -> Result<Self> {
        let dir = directory()?;
        Ok((Server::start_program(program, dir.path(), SLOTS)?, dir))
    }

    fn url(&self, path: &str) -> Result<String> {
        Ok(self.0.url(path))
    }

    fn add(&mut self, jobs: Vec<JobSpec>) -> Result<()> {
        let url = self.0.url("/jobs");
        let create = |job: &JobSpec| -> Result<()> {
            ureq::post(&url).header("content-type", "application/json").send(body(job))?;
            Ok(())
        };
        std::thread::scope(|scope| {
            let clients: Vec<_> = jobs.chunks(JOBS_PER_CLIENT).map(|jobs| scope.spawn(|| jobs.iter().try_for_each(create))).collect();
            clients.into_iter().try_for_each(|client| client.join().ok().context("a client has panicked")?)
        })
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

pub fn get(url: &str) -> Result<String> {
    Ok(ureq::get(url).call()?.body_mut().read_to_string()?)
}

pub fn database(dir: &Path) -> PathBuf {
    dir.join("chrono-flow.sqlite")
}

/// Fills the database of a server that is not started yet, as an earlier ledger would have done. The server imports the jobs.
pub fn populate(dir: &Path, jobs: impl Iterator<Item = JobSpec>) -> Result<()> {
    let store = SqliteStore::open(&database(dir))?;
    let now = now();
    let changes = (1..).zip(jobs).map(|(id, spec)| {
        let spec = Some(SpecText::of(&spec)?);
        let job =
            JobRecord { id: JobId(id), revision: 1, created_at: now, updated_at: now, effective_from: now, author: "bench".into(), spec };
        Ok(ChangeRecord { ledger_index: 1, job })
    });
    let changes: Vec<ChangeRecord> = changes.collect::<Result<_>>()?;
    bare::runtime()?.block_on(async {
        store.claim(1).await?;
        for changes in changes.chunks(CHANGES_AT_ONCE) {
            let recorded = store.record_changes(Step { ledger: 1, from: 0, to: 0 }, changes.to_vec()).await?;
            ensure!(recorded.aside.is_empty(), "{} jobs were set aside", recorded.aside.len());
        }
        store.close().await?;
        Ok(())
    })
}
