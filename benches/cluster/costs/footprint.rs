//! Compares idle clusters of this build and of the program in `CHRONO_FLOW_BENCH_PROGRAM`: processor time, memory, and memory for each job.

use std::process::Command;
use std::thread::sleep;
use std::time::Duration;

use anyhow::{Result, ensure};

use crate::cluster::{Cluster, ELECTION_TIMEOUT_MS};
use crate::jobs::job;
use crate::process::Process;
use crate::scale::millions::fill;
use crate::support::figures::{Cpu, anonymous_bytes, guardian_of, print_ratio, print_ratio_head, proportional_bytes, resident_bytes};
use crate::support::versus::{AIM_OF_COSTS, other_program};
use crate::support::{Effort, exe};

use super::rest::per_second;

const FEW_JOBS: usize = 100;
const MIB: f64 = 1024.0 * 1024.0;
/// A server returns free memory every 30 seconds.
const SETTLE: Duration = Duration::from_secs(35);

/// One way to count the memory of a cluster.
struct Size {
    name: &'static str,
    bytes: fn(&Idle) -> Result<f64>,
    aim: &'static str,
}

const SIZES: [Size; 4] = [
    Size { name: "resident MiB of the five", bytes: |idle| idle.of_nodes(resident_bytes), aim: "under 130 MiB" },
    Size { name: "the same without the pages of the program", bytes: |idle| idle.of_nodes(anonymous_bytes), aim: "" },
    Size { name: "resident MiB with the guardians", bytes: |idle| idle.with_guardians(resident_bytes), aim: "" },
    Size { name: "the same, with shared pages counted once", bytes: |idle| idle.with_guardians(proportional_bytes), aim: "" },
];

/// Three controllers and two workers.
struct Idle {
    second_worker: Process,
    cluster: Cluster,
}

impl Idle {
    fn start(program: &str) -> Result<Idle> {
        let mut cluster = Cluster::start_program(program, 4, ELECTION_TIMEOUT_MS, "info")?;
        let second_worker = cluster.add_worker(2, 4)?;
        cluster.wait_for_workers(2)?;
        cluster.populate((0..FEW_JOBS).map(job))?;
        Ok(Idle { second_worker, cluster })
    }

    fn workers(&self) -> [&Process; 2] {
        [&self.cluster.worker, &self.second_worker]
    }

    fn of_nodes(&self, figure: fn(u32) -> Result<f64>) -> Result<f64> {
        self.cluster.controllers.values().chain(self.workers()).map(|node| figure(node.pid()?)).sum()
    }

    fn with_guardians(&self, figure: fn(u32) -> Result<f64>) -> Result<f64> {
        let of_guardians = self.workers().map(|worker| figure(guardian_of(worker.pid()?)?));
        of_guardians.into_iter().chain([self.of_nodes(figure)]).sum()
    }

    fn cpu_ms(&self) -> Result<f64> {
        self.with_guardians(|pid| Ok(Cpu::of(pid)?.own_ms))
    }
}

pub fn run(effort: Effort) -> Result<()> {
    let Some(other) = other_program() else { return Ok(()) };
    println!("\n## At rest: three controllers and two workers");
    print_ratio_head();
    compare(&other)?;
    let count = effort.pick(1_000_000, 100_000);
    let pairs = bytes_per_job(exe(), count)?.into_iter().zip(bytes_per_job(&other, count)?);
    print_ratio(&format!("bytes of a controller for each of {count} jobs"), pairs, AIM_OF_COSTS);
    Ok(())
}

fn compare(other: &str) -> Result<()> {
    let mut cpu_ms: Vec<(f64, f64)> = Vec::new();
    let mut sizes = SIZES.map(|_| Vec::new());
    // New processes for every three rounds, because no two starts of a program are equally fast.
    for _ in 0..3 {
        let (this, other) = (Idle::start(exe())?, Idle::start(other)?);
        sleep(SETTLE);
        for _ in 0..3 {
            cpu_ms.push(per_second(10, || Ok([this.cpu_ms()?, other.cpu_ms()?]))?.into());
        }
        for (size, rounds) in SIZES.iter().zip(&mut sizes) {
            rounds.push(((size.bytes)(&this)? / MIB, (size.bytes)(&other)? / MIB));
        }
    }
    print_ratio("CPU-ms a second", cpu_ms, AIM_OF_COSTS);
    SIZES.iter().zip(sizes).for_each(|(size, rounds)| print_ratio(size.name, rounds, size.aim));
    Ok(())
}

/// The figure of each controller, without the pages of the program. They are sorted, so that leader meets leader.
fn bytes_per_job(program: &str, count: usize) -> Result<Vec<f64>> {
    let mut cluster = Cluster::prepare(program, 4, &[("--max-jobs-mib", "1024".to_owned())])?;
    let database = ["--database-url", &cluster.postgres.flag_url(), "--database-password-file", &cluster.postgres.password_file()];
    let migrated = Command::new(program).arg("migrate").args(database).output()?;
    ensure!(migrated.status.success(), "{}", String::from_utf8_lossy(&migrated.stderr));
    fill(count, "json")?.iter().try_for_each(|sql| cluster.database.execute(sql, &[]).map(drop))?;
    cluster.start_all()?;
    sleep(2 * SETTLE);
    let sizes = cluster.controllers.values().map(|controller| Ok(anonymous_bytes(controller.pid()?)? / count as f64));
    let mut sizes: Vec<f64> = sizes.collect::<Result<_>>()?;
    sizes.sort_by(f64::total_cmp);
    Ok(sizes)
}
