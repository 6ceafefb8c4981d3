//! How many fires per second the engine decides, with a ledger of three members on three directories of this machine, including fsync.
//!
//! The members are in this process and exchange frames in memory. The worker is a session that accepts everything immediately. Time is an
//! argument of the engine, and advances as fast as the engine can follow. So this measures: calculating fires, writing the entry to a
//! quorum's disks, applying it on all three, and preparing the orders for the worker.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail, ensure};
use chrono_flow_consensus as consensus;
use chrono_flow_consensus::{Handle, NodeConfig, PeerQueues};
use chrono_flow_driver::{Machine, SharedLedger};
use chrono_flow_engine::core::{Core, FATES_PER_ENTRY_MAX, Settings};
use chrono_flow_engine::placement::{Fleet, Health};
use chrono_flow_ledger::{
    Begin, CalendarCommand, Closing, Command, Definition, Import, Imported, Lane, Ledger, OccurrenceCommand, Reply, Request, encode_entry,
};
use chrono_flow_model::{ClusterId, JobId, JobSpec, NodeId, Outcome, RunState, SessionId, UnixMs, WorkerId};
use chrono_flow_rpc::services::peer::FRAMES_BYTES_MAX;
use uuid::Uuid;

use crate::support::figures::{Cpu, median};
use crate::support::{Effort, bare, calendars, directory};

const MEMBERS: [NodeId; 3] = [1, 2, 3];
/// Each fires once a second.
const JOBS: usize = 50_000;
const JOBS_PER_ENTRY: usize = 1_000;
const ENDS_PER_COMMAND: usize = 1_000;
const ENDS_PER_ENTRY: usize = 5_000;
/// How far the time advances with each decision: 10,000 fires.
const STEP_MS: i64 = 200;
const SLOTS: u32 = 100_000;
/// 2026-01-01T00:00:00Z
const BEGIN: UnixMs = UnixMs(1_767_225_600_000);
const PATIENCE: Duration = Duration::from_secs(30);

pub fn run(effort: Effort) -> Result<()> {
    let seconds = effort.pick(6, 3);
    println!(
        "\n## Engine: fires/s through a ledger of 3 with fsync, {JOBS} jobs once a second, a worker that takes all; for {seconds} s\n"
    );
    println!("|                                      | fires/s | CPU-µs a fire, all members |");
    println!("|--------------------------------------|--------:|---------------------------:|");
    let runtime = bare::runtime()?;
    let jobs = jobs(JOBS, false)?;
    for (name, is_whole_life) in [("decided and staged", false), ("decided, staged, ended, recorded", true)] {
        let (mut rates, mut costs) = (Vec::new(), Vec::new());
        for _ in 0..effort.pick(2, 1) {
            let round = runtime.block_on(round(Duration::from_secs(seconds), is_whole_life, &jobs))?;
            rates.push(round.per_s);
            costs.push(round.cpu_us);
        }
        println!("| {name:<36} | {:>7.0} | {:>26.1} |", median(rates), median(costs));
    }
    Ok(())
}

/// The day is a working day, so all fires run.
pub fn with_calendars(effort: Effort) -> Result<()> {
    let (runtime, sides) = (bare::runtime()?, [jobs(calendars::JOBS, false)?, jobs(calendars::JOBS, true)?]);
    calendars::compare("fires decided and staged", effort.pick(12, 2), |has_calendar| {
        Ok(runtime.block_on(round(Duration::from_secs(1), false, &sides[usize::from(has_calendar)]))?.per_s)
    })
}

struct Round {
    per_s: f64,
    /// Processor time for each fire, in microseconds.
    cpu_us: f64,
}

async fn round(lasts: Duration, is_whole_life: bool, jobs: &[Imported]) -> Result<Round> {
    let group = Group::start().await?;
    let mut leader = Leader::of(&group).await?;
    let session = leader.prepare(jobs).await?;
    let mut now = BEGIN;
    let before = Cpu::of(std::process::id())?;
    let started = Instant::now();
    let mut fires = 0;
    while started.elapsed() < lasts {
        now = now + STEP_MS;
        fires += leader.decide(now, session).await?;
        let staged = leader.take_orders(session);
        if is_whole_life {
            leader.end(now, staged).await?;
        }
    }
    let per_s = fires as f64 / started.elapsed().as_secs_f64();
    let cpu = Cpu::of(std::process::id())?.since(before);
    group.stop().await;
    Ok(Round { per_s, cpu_us: cpu.own_ms * 1000.0 / fires as f64 })
}

/// Three members that are connected in memory.
struct Group {
    nodes: BTreeMap<NodeId, (Handle<Vec<Reply>>, Arc<SharedLedger>)>,
    carriers: tokio::task::JoinSet<()>,
    _dir: tempfile::TempDir,
}

impl Group {
    async fn start() -> Result<Group> {
        let dir = directory()?;
        let cluster = ClusterId(Uuid::new_v4());
        let members: BTreeMap<NodeId, String> = MEMBERS.iter().map(|id| (*id, format!("member-{id}:1"))).collect();
        let (mut nodes, mut ways) = (BTreeMap::new(), Vec::new());
        for id in MEMBERS {
            let (machine, shared) = Machine::new();
            let out = PeerQueues::default();
            let config = NodeConfig::new(id, dir.path().join(id.to_string()), cluster, members.clone());
            nodes.insert(id, (consensus::start(config, machine, out.clone())?, shared));
            ways.extend(MEMBERS.iter().filter(|to| **to != id).map(|to| (id, *to, out.clone())));
        }
        let mut carriers = tokio::task::JoinSet::new();
        for (from, to, out) in ways {
            let (sender, receiver) = (nodes[&from].0.clone(), nodes[&to].0.clone());
            carriers.spawn(carry(out, to, sender, receiver));
        }
        Ok(Group { nodes, carriers, _dir: dir })
    }

    async fn stop(mut self) {
        for (node, _) in self.nodes.values() {
            node.stop().await;
        }
        self.carriers.shutdown().await;
    }
}

/// Carries the frames for one member.
async fn carry(out: PeerQueues, to: NodeId, sender: Handle<Vec<Reply>>, receiver: Handle<Vec<Reply>>) {
    loop {
        tokio::select! {
            frames = out.next_frames(to, FRAMES_BYTES_MAX) => {
                // raft repeats dropped frames.
                frames.into_iter().for_each(|frame| {
                    receiver.receive(frame);
                });
            }
            snapshot = out.next_snapshot(to) => sender.report_snapshot(to, receiver.receive(snapshot)),
        }
    }
}

/// The engine of the leader.
struct Leader {
    node: Handle<Vec<Reply>>,
    shared: Arc<SharedLedger>,
    ledger: Ledger,
    core: Core,
}

impl Leader {
    async fn of(group: &Group) -> Result<Leader> {
        let started = Instant::now();
        while started.elapsed() < PATIENCE {
            if let Some((node, shared)) = group.nodes.values().find(|(_, shared)| shared.status().first_own_applied) {
                let ledger = shared.ledger();
                let settings = Settings {
                    lookahead_ms: 2_000,
                    skew_ms_max: 500,
                    unrecorded_max: u64::MAX,
                    jobs_bytes_max: 512 << 20,
                    fates_max: FATES_PER_ENTRY_MAX,
                };
                return Ok(Leader { node: node.clone(), shared: shared.clone(), core: Core::new(settings, &ledger), ledger });
            }
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
        bail!("nobody leads")
    }

    /// Applies commands, and updates the engine.
    async fn propose(&mut self, commands: &[Command]) -> Result<Vec<Reply>> {
        let applied = self.node.propose(encode_entry(commands)).await?;
        let update = self.shared.take();
        self.ledger = update.ledger;
        if update.must_rebuild {
            self.core.rebuild(&self.ledger);
        } else {
            self.core.absorb(&self.ledger, &update.effects);
        }
        Ok(applied.outcome)
    }

    /// Adds the jobs and the worker to the ledger.
    async fn prepare(&mut self, all: &[Imported]) -> Result<SessionId> {
        let open = Command::OpenSession {
            at: BEGIN,
            worker: WorkerId("stub".into()),
            data_dir: Uuid::new_v4(),
            address: "nowhere:1".into(),
            labels: BTreeMap::new(),
            slots: SLOTS,
            not_started: Vec::new(),
            strangers: Vec::new(),
            held: Vec::new(),
            unstarted_after: UnixMs::MIN,
            previous: None,
        };
        let replies = self.propose(&[Command::Found { cluster: ClusterId(Uuid::new_v4()), number: 1 }, open]).await?;
        let session = replies.iter().find_map(|reply| if let Reply::Session(session) = reply { Some(*session) } else { None });
        for jobs in all.chunks(JOBS_PER_ENTRY) {
            let (after, up_to) = (JobId(jobs[0].id.0 - 1), jobs[jobs.len() - 1].id);
            let begin = (up_to.0 == all.len() as i64).then_some(Begin { next_job: up_to.0 + 1, watermark: BEGIN });
            self.propose(&[Command::Import(Import { after, up_to, jobs: jobs.to_vec(), begin })]).await?;
        }
        let (request, calendar) = (Request { id: Uuid::new_v4(), is_named: false }, Some(calendars::calendar().into()));
        let write =
            CalendarCommand::Write { request, beyond: BEGIN, author: "".into(), name: calendars::NAME.into(), expected: None, calendar };
        // A leader reads earlier troubles from the history, which is empty here. Until then, the ledger keeps the success of each job.
        let recalled = Command::Occurrence(OccurrenceCommand::Recall { jobs: Vec::new(), is_last: true });
        self.propose(&[Command::Raise { level: chrono_flow_model::level::level_max() }, recalled, Command::Calendar(write)]).await?;
        session.context("a session")
    }

    /// Decides everything that is due, entry by entry.
    async fn decide(&mut self, now: UnixMs, session: SessionId) -> Result<usize> {
        let mut fires = 0;
        loop {
            let worker = self.ledger.session(session).context("the worker's session")?.clone();
            let outstanding = self.core.staging.outstanding(session);
            let health =
                Health { session: worker, level: u32::MAX, limits: None, takes_work: true, answers: true, is_full: false, outstanding };
            let mut fleet = Fleet::new(HashMap::from([(session, health)]));
            let Some(command) = self.core.plan(&self.ledger, now, &mut fleet, false).first else { return Ok(fires) };
            if let Some(decide) = command.decision() {
                fires += decide.fires.len();
            }
            ensure!(self.propose(&[command]).await? == [Reply::Done], "a decision was refused");
        }
    }

    /// Delivers all orders to the worker immediately. Returns the ends of the runs.
    fn take_orders(&mut self, session: SessionId) -> Vec<Closing> {
        let mut ends = Vec::new();
        loop {
            let orders = self.core.staging.take_orders(session);
            if orders.is_empty() {
                return ends;
            }
            let runs = orders.stage.iter().filter_map(|id| self.ledger.open_run(*id));
            ends.extend(runs.map(|run| Closing { run: run.id, epoch: run.epoch, outcome: outcome(run.start_at) }));
        }
    }

    /// Closes the runs, and marks them as recorded.
    async fn end(&mut self, at: UnixMs, ends: Vec<Closing>) -> Result<()> {
        for ends in ends.chunks(ENDS_PER_ENTRY) {
            let mut commands: Vec<Command> = ends.chunks(ENDS_PER_COMMAND).map(|runs| Command::Close { at, runs: runs.to_vec() }).collect();
            commands.push(Command::Recorded { lane: Lane::Runs, up_to: self.ledger.applied(), without_output: Vec::new() });
            self.propose(&commands).await?;
        }
        Ok(())
    }
}

fn jobs(count: usize, has_calendar: bool) -> Result<Vec<Imported>> {
    (1..=count as i64).map(|number| job(number, count, has_calendar)).collect()
}

/// The fires of a second are spread evenly.
fn job(number: i64, count: usize, has_calendar: bool) -> Result<Imported> {
    let mut spec = JobSpec::new(&format!("job number {number}"), "@every 1s", "/usr/local/bin/backup --all --quiet");
    spec.starts_at = Some(BEGIN + number * 1000 / count as i64);
    let spec = if has_calendar { calendars::with_calendar(spec, number as usize) } else { spec };
    let definition = Definition::of(&spec, None)?;
    Ok(Imported { id: JobId(number), revision: 1, created_at: BEGIN, updated_at: BEGIN, effective_from: BEGIN, definition })
}

fn outcome(at: UnixMs) -> Outcome {
    Outcome { started_at: Some(at), exit_code: Some(0), ..Outcome::unstarted(RunState::Succeeded, None, at) }
}
