//! Millions of jobs that are not due, beside a few whose commands show the lateness. SQL puts the jobs into the database, and a new ledger
//! reads them from there.

use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use chrono_flow_model::{SpecText, UnixMs};
use chrono_flow_store::postgres::{PostgresConfig, migrate};
use chrono_flow_store::sqlite::SqliteStore;
use serde_json::json;

use crate::api::Api;
use crate::cluster::{Cluster, one_server, wait_for};
use crate::costs::rest::per_second;
use crate::process::Process;
use crate::support::figures::{Cpu, peak_bytes, resident_bytes};
use crate::support::starts::{self, Fifo, Lateness};
use crate::support::versus::body;
use crate::support::{Effort, bare, directory, exe, now, sleep_until};
use crate::takeover::kill_leader;

/// Begins a table for [`timed`] and [`at_rest`].
pub const HEAD: &str = "| | |\n|---|--:|";
const PROBES_PER_S: usize = 20;
/// Processor time a second. An index takes a whole core, and the probes up to a tenth.
const REST_MS_MAX: f64 = 200.0;
const LOOK_AGAIN: Duration = Duration::from_millis(200);

/// Statements for both databases. The jobs are due half a year from now.
pub fn fill(count: usize, json: &str) -> Result<[String; 2]> {
    let (now, month) = (now().0, (jiff::Zoned::now().month() + 5) % 12 + 1);
    let text = SpecText::of(&crate::jobs::job(0))?.as_str().replace("number 0", "number ' || n || '");
    let text = text.replace("0 0 1 1", &format!("' || (n % 60) || ' ' || (n / 60 % 24) || ' 1 {month}"));
    let jobs = format!(
        "WITH RECURSIVE numbers (n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM numbers WHERE n < {count})
        INSERT INTO jobs (id, revision, created_at, updated_at, effective_from, author, ledger, ledger_index, name, is_enabled, labels, spec)
        SELECT n, 1, {now}, {now}, {now}, 'bench', 1, 1, 'job number ' || n, true, '{{}}', CAST('{text}' AS {json}) FROM numbers"
    );
    Ok([jobs, format!("UPDATE meta SET newest_job = {count}")])
}

pub fn in_a_cluster(effort: Effort) -> Result<()> {
    for count in super::sizes(effort, 5_000_000)? {
        println!("\n## Many jobs: {count} that are not due, beside {PROBES_PER_S} runs a second\n\n{HEAD}");
        let flags = [("--max-jobs-mib", "1024".to_owned())];
        let mut cluster = Cluster::prepare(exe(), 64, &flags)?;
        bare::runtime()?.block_on(migrate(&PostgresConfig::new(&cluster.postgres.url())))?;
        fill(count, "json")?.iter().try_for_each(|sql| cluster.database.execute(sql, &[]).map(drop))?;
        let leader = timed("first start", || cluster.start_all())?;
        cluster.controllers.values().try_for_each(|controller| until_rest(controller).map(drop))?;
        at_rest(cluster.controller(leader)?, count, "job")?;
        let mut probes = Probes::start(&cluster.api(leader), Fifo::new(cluster.dir.path())?)?;
        probes.keep_phase("quiet", now());
        let mut new = cluster.new_controller(4, &flags)?;
        probes.during("a snapshot, and a new member that gets it", || {
            new.start()?;
            let member = json!({"id": 4, "address": cluster.rpc_address(4)}).to_string();
            wait_for("the member", LOOK_AGAIN, || Ok(cluster.api(leader).post("/cluster/members", &member).is_ok()))?;
            wait_for("its jobs", LOOK_AGAIN, || Ok(cluster.api(4).get(&format!("/jobs/{count}")).is_ok()))?;
            wait_for("its timers", LOOK_AGAIN, || Ok(cluster.api(4).get("/readyz").is_ok()))?;
            ensure!(cluster.wait_ready()? == leader, "the snapshot has caused an election");
            Ok(())
        })?;
        println!("| peak of the leader | {:.0} MB |", peak_bytes(cluster.controller(leader)?.pid()?)? / 1e6);
        at_rest(&new, count, "job")?;
        cluster.controllers.insert(4, new);
        probes.during("takeover", || kill_leader(&mut cluster).map(drop))?;
        probes.during("restart of the killed one", || cluster.start_all().map(drop))?;
        at_rest(cluster.controller(leader)?, count, "job")?;
        probes.print()?;
    }
    Ok(())
}

pub fn on_one_server(effort: Effort) -> Result<()> {
    for count in super::sizes(effort, 10_000_000)? {
        println!("\n## {count} jobs on one server\n\n{HEAD}");
        let dir = directory()?;
        let (mut server, api) = one_server(dir.path(), &[("--max-jobs-mib", "2048".to_owned())])?;
        let file = server.dir.join("data/chrono-flow.sqlite");
        std::fs::create_dir(server.dir.join("data"))?;
        bare::runtime()?.block_on(SqliteStore::open(&file)?.close())?;
        rusqlite::Connection::open(&file)?.execute_batch(&fill(count, "text")?.join(";"))?;
        for name in ["first start", "restart"] {
            server.bury();
            server.start()?;
            timed(name, || wait_for(name, LOOK_AGAIN, || Ok(api.get("/readyz").and_then(|_| api.get(&format!("/jobs/{count}"))).is_ok())))?;
            at_rest(&server, count, "job")?;
        }
        let mut probes = Probes::start(&api, Fifo::new(dir.path())?)?;
        probes.keep_phase("quiet", now());
        probes.during("large edits until a snapshot is written", || {
            let (before, mut number) = (snapshots(&server)?, 0);
            wait_for("a snapshot", Duration::ZERO, || {
                number += 1;
                api.patch("/jobs/1", &json!({"command": format!(": {number:060000}")}).to_string())?;
                Ok(snapshots(&server)?.iter().any(|name| !before.contains(name)))
            })
        })?;
        println!("| peak | {:.0} MB |", peak_bytes(server.pid()?)? / 1e6);
        probes.print()?;
    }
    Ok(())
}

fn snapshots(server: &Process) -> Result<Vec<String>> {
    let names = std::fs::read_dir(server.dir.join("data/raft"))?.flatten().filter_map(|file| file.file_name().into_string().ok());
    Ok(names.filter(|name| name.starts_with("snapshot-") && !name.ends_with(".tmp")).collect())
}

pub fn timed<T>(name: &str, step: impl FnOnce() -> Result<T>) -> Result<T> {
    let began = Instant::now();
    step().inspect(|_| println!("| {name} | {:.1} s |", began.elapsed().as_secs_f64()))
}

/// Waits until the process has built its indexes. Returns its processor time a second.
fn until_rest(process: &Process) -> Result<f64> {
    let pid = process.pid()?;
    let mut cpu = [0.0];
    wait_for("rest", Duration::ZERO, || {
        cpu = per_second(3, || Ok([Cpu::of(pid)?.own_ms]))?;
        Ok(cpu[0] < REST_MS_MAX)
    })?;
    Ok(cpu[0])
}

/// The memory includes the program itself.
pub fn at_rest(process: &Process, count: usize, item: &str) -> Result<()> {
    let cpu_ms = until_rest(process)?;
    println!("| then at rest | {:.0} bytes a {item}, {cpu_ms:.1} CPU-ms a second |", resident_bytes(process.pid()?)? / count as f64);
    Ok(())
}

struct Probes {
    fifo: Fifo,
    from: UnixMs,
    phases: Vec<(&'static str, UnixMs, UnixMs)>,
}

impl Probes {
    fn start(api: &Api, fifo: Fifo) -> Result<Probes> {
        let from = now() + 4_000;
        starts::jobs(PROBES_PER_S, 3_600, from, "probe", &fifo).try_for_each(|job| api.post("/jobs", &body(&job)).map(drop))?;
        sleep_until(from);
        Ok(Probes { fifo, from, phases: Vec::new() })
    }

    fn during(&mut self, name: &'static str, step: impl FnOnce() -> Result<()>) -> Result<()> {
        let began = now();
        timed(name, step)?;
        self.keep_phase(name, began);
        Ok(())
    }

    /// A late decision shows one look-ahead later, so a phase outlasts its step.
    fn keep_phase(&mut self, name: &'static str, began: UnixMs) {
        sleep_until(now() + 5_000);
        self.phases.push((name, began, now()));
    }

    fn print(self) -> Result<()> {
        let mut starts = self.fifo.read((now().since(self.from) as usize / 1_000 + 1) * PROBES_PER_S)?;
        starts.sort_by_key(|start| start.instant);
        let is_next = |pair: &[starts::Start]| pair[1].instant.since(pair[0].instant) == 1_000 / PROBES_PER_S as i64;
        ensure!(starts.windows(2).all(is_next), "a fire is missing, or has run twice");
        for (name, from, to) in self.phases {
            let late = Lateness::of(&Vec::from_iter(starts.iter().copied().filter(|start| (from..to).contains(&start.instant))));
            println!("| late, {name} | p50 {:.1}, p99 {:.1}, at most {:.1} ms |", late.p50, late.p99, late.max);
        }
        Ok(())
    }
}
