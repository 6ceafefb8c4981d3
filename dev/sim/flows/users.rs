//! Users of flows: they make random graphs with fan-outs, locks and `needs`, change them while they run, and start, cancel and resume
//! flows.

use chrono_flow_interface::{JobChange, JobsApi, Requester, WorkersApi};
use chrono_flow_ledger::{Command, FlowCommand, Request, encode_entry};
use chrono_flow_model::settings::LOCK;
use chrono_flow_model::{Edge, FanOut, JobId, JobSpec, Lock, Need, NodeId, On, Overlap, Per, Reason, RunId, WorkerId};
use uuid::Uuid;

use crate::clocks::DAY;
use crate::random::Random;
use crate::sim::Sim;
use crate::users::{FOLDER, JOBS_MAX, Users};

const PREFIX: &str = "tied ";
const SCHEDULES: [&str; 5] = ["* * * * * *", "*/2 * * * * *", "*/2 * * * * *", "@every 3s", "*/5 * * * * *"];
const HABITS: [&str; 9] = ["30 0 0", "30 0 0", "30 10 0", "200 0 10", "200 0 0", "200 40 0", "900 20 0", "900 0 20000", "4000 10 0"];
/// The kinds of locks, each with its highest `max`. Large clusters have several sets of them.
const LOCKS: [(&str, Lock); 4] = [
    ("left", Lock { max: 1, per: Per::Cluster }),
    ("right", Lock { max: 1, per: Per::Cluster }),
    ("pool", Lock { max: 3, per: Per::Cluster }),
    ("disk", Lock { max: 1, per: Per::Worker }),
];
/// Users make graphs until half of all jobs are in them, within these limits.
const TIED_MIN: usize = 14;
const TIED_MAX: usize = 100;
/// Only this worker is drained, so the others can always run jobs.
const DRAINED: &str = "c";

pub fn is_tied(name: &str) -> bool {
    name.contains(PREFIX)
}

pub fn loosest(name: &str) -> Lock {
    LOCKS.iter().find(|(kind, _)| name.starts_with(kind)).expect("a known lock").1
}

/// Up to `count` different items, in any order.
fn some<T: Clone>(random: &mut Random, items: &[T], count: usize) -> Vec<T> {
    let mut rest = items.to_vec();
    (0..count.min(rest.len())).map(|_| rest.swap_remove(random.below(rest.len() as u64) as usize)).collect()
}

fn edges(random: &mut Random, parents: &[Box<str>]) -> Vec<Edge> {
    let (count, kinds) = (random.pick(&[1, 2, 2, 3]), [On::Success, On::Success, On::Success, On::Done, On::Done, On::Done, On::Failure]);
    some(random, parents, count).into_iter().map(|job| Edge { job, on: random.pick(&kinds) }).collect()
}

impl Users {
    fn tied_name(&mut self) -> Box<str> {
        self.jobs_made += 1;
        format!("{}{PREFIX}{}", if self.random.chance(15) { FOLDER } else { "" }, self.jobs_made).into()
    }

    fn lock_sets(&self) -> Vec<[Box<str>; 4]> {
        (0..self.jobs_max.min(2 * TIED_MAX).div_ceil(JOBS_MAX)).map(|set| LOCKS.map(|(kind, _)| format!("{kind} {set}").into())).collect()
    }

    /// A random job with these edges. It may need one of `others`.
    fn tied_spec(&mut self, name: &str, overlap: Overlap, after: Vec<Edge>, others: &[Box<str>]) -> JobSpec {
        let (mut spec, sets) = (JobSpec { after, ..self.spec(name, overlap) }, self.lock_sets());
        let random = &mut self.random;
        spec.schedule = spec.after.is_empty().then(|| random.pick(&SCHEDULES).into());
        spec.jitter_s = if spec.after.is_empty() { spec.jitter_s.min(2) } else { 0 };
        spec.is_enabled |= spec.after.is_empty();
        spec.command = Some(random.pick(&HABITS).into());
        spec.description = Some(random.pick(&["PATH", "A PATH", "B", "A B", "C"]).into());
        spec.parameters = some(random, &["A", "B", "C"], 2).into_iter().map(String::from).zip([None, Some("default".into())]).collect();
        (spec.priority, spec.wait_max_s) = (random.pick(&[0, 0, 0, 5, -5]), random.pick(&[2, 10, 30]));
        let (set, count) = (random.below(sets.len() as u64) as usize, random.pick(&[0, 0, 0, 0, 1, 1, 2, 3]));
        spec.locks = some(random, &sets[set], count);
        if random.chance(20) {
            spec.needs = some(random, others, 1).into_iter().map(|job| Need { job, within_s: random.pick(&[1, 3, 30]) }).collect();
        }
        if random.chance(35) {
            let shards = random.pick(&[None, None, None, Some(1), Some(3), Some(8)]);
            let (parallel_max, failures_max) = (random.pick(&[None, Some(1), Some(2)]), random.pick(&[None, Some(0), Some(1)]));
            spec.fan_out = Some(FanOut { each_worker: shards.is_none(), shards, parallel_max, failures_max });
        }
        spec
    }

    fn request(&mut self) -> Request {
        Request { id: Uuid::from_u64_pair(self.random.next(), self.random.next()), is_named: true }
    }
}

impl Sim {
    /// Users send their requests to the controller `id`.
    pub fn use_flows(&mut self, id: NodeId) {
        let Some(oracle) = self.witness.oracle.as_ref().filter(|_| self.witness.ledger.level() >= 5) else { return };
        let missing = (self.users.jobs_max / 2).clamp(TIED_MIN, TIED_MAX).saturating_sub(oracle.jobs.specs.len());
        let sets = self.users.lock_sets();
        let locks = sets.concat();
        let undeclared: Vec<_> = locks.iter().filter(|name| self.witness.ledger.lock(name).is_none()).collect();
        if !undeclared.is_empty() {
            return undeclared.into_iter().for_each(|name| self.put_lock(name, Some(loosest(name))));
        }
        if self.leader().is_some() {
            (0..missing.div_ceil(4)).for_each(|_| self.create_graph(id));
        }
        for _ in 0..=sets.len().min(8) {
            self.use_one(id, &locks);
        }
    }

    fn use_one(&mut self, id: NodeId, locks: &[Box<str>]) -> Option<()> {
        let (oracle, at) = (self.witness.oracle.as_ref()?, DAY + self.now_ms as i64);
        let (request, random) = (self.users.request(), &mut self.users.random);
        let job = some(random, &Vec::from_iter(oracle.jobs.specs.keys().copied()), 1).pop()?;
        let choice = random.below(100);
        match choice {
            0..=34 => self.edit_tied(id, job),
            35..=37 => self.change(id, JobChange::ForceDelete { id: job, expected: None }),
            38..=49 => {
                let run = RunId::at(at, request.id.as_u128());
                self.propose(&[Command::Trigger { at, request, job, run, session: None }, Command::Flow(FlowCommand::Start { run })]);
            }
            50..=59 => {
                let flow = some(random, &Vec::from_iter(self.witness.ledger.open_flows().map(|(flow, _)| flow)), 1).pop()?;
                self.propose(&[Command::Cancel { at, run: flow, reason: Reason::Requested }]);
            }
            60..=89 => {
                let kept = oracle.flows.keys().rev().copied().filter(|flow| self.witness.ledger.group(*flow).is_some());
                let flow = some(random, &Vec::from_iter(kept.take(10 * locks.len())), 1).pop()?;
                let from = some(random, &Vec::from_iter(oracle.flows[&flow].steps.keys().copied()), 1).pop().filter(|_| random.chance(30));
                let resume = [Command::Flow(FlowCommand::Resume { at, request, flow, from })];
                (0..random.pick(&[1, 2])).for_each(|_| self.propose(&resume));
            }
            90..=94 => {
                let name = some(random, locks, 1).pop()?;
                let max = random.pick(&[None, Some(0), Some(1), Some(2), Some(3), Some(3)]);
                self.put_lock(&name, max.map(|max: u32| Lock { max: max.min(loosest(&name).max), ..loosest(&name) }));
            }
            95..=98 => self.drain(id, choice == 95),
            _ => {
                let worker = self.witness.ledger.ended_sessions().next()?.worker.clone();
                self.ask(id, async move |engine, _| drop(engine.forget_worker(worker, Requester::default()).await));
            }
        }
        self.trace("use flows", choice, job.0 as u64);
        Some(())
    }

    fn tied_names(&self, but: &str) -> Vec<Box<str>> {
        self.witness.oracle.iter().flat_map(|it| it.jobs.specs.values()).map(|spec| spec.name.clone()).filter(|it| **it != *but).collect()
    }

    fn create_graph(&mut self, id: NodeId) {
        use Overlap::*;
        let (mut names, mut specs, others) = (Vec::new(), Vec::new(), self.tied_names(""));
        for _ in 0..self.users.random.pick(&[1, 1, 3, 4, 5, 7]) {
            let (name, random) = (self.users.tied_name(), &mut self.users.random);
            let (after, overlap) = (edges(random, &names), random.pick(&[Allow, Allow, Allow, Skip, QueueOne, QueueAll, Replace]));
            specs.push(self.users.tied_spec(&name, overlap, after, if others.is_empty() { &names } else { &others }));
            names.push(name);
        }
        self.ask(id, async move |engine, _| {
            for spec in specs {
                let _ = engine.change(JobChange::Create(spec), Requester::default()).await;
            }
        });
    }

    /// Pauses, renames or rewrites a job. New edges often make a cycle or a second root.
    pub fn edit_tied(&mut self, id: NodeId, job: JobId) {
        let Some(old) = self.witness.ledger.job(job).map(|job| job.spec) else { return };
        let others = self.tied_names(&old.name);
        let kin = self.witness.ledger.job_flow(job, DAY).steps.into_iter().filter(|step| step.job_id != Some(job));
        let kin: Vec<Box<str>> = kin.filter_map(|step| Some(step.job_name?.into())).collect();
        let spec = match self.users.random.below(10) {
            _ if !old.is_enabled => JobSpec { is_enabled: true, ..old },
            0 => JobSpec { is_enabled: false, ..old },
            1 => JobSpec { name: self.users.tied_name(), ..old },
            2..=5 => self.users.tied_spec(&old.name, old.overlap, old.after, &others),
            choice => {
                let after = edges(&mut self.users.random, [&kin[..], &kin, &others, &[]][choice as usize - 6]);
                self.users.tied_spec(&old.name, old.overlap, after, &others)
            }
        };
        self.change(id, JobChange::Replace { id: job, expected: None, spec });
    }

    fn put_lock(&mut self, name: &str, lock: Option<Lock>) {
        let (request, value) = (self.users.request(), lock.map(|lock| serde_json::to_string(&lock).unwrap().into()));
        self.propose(&[Command::Put { request, kind: LOCK.name.into(), key: name.into(), value }]);
    }

    pub fn drain(&mut self, id: NodeId, is_drained: bool) {
        let worker = WorkerId(DRAINED.into());
        if self.witness.ledger.is_drained(&worker) != is_drained {
            self.ask(id, async move |engine, _| drop(engine.drain_worker(worker, is_drained, Requester::default()).await));
        }
    }

    /// Hands commands to the leader, as a controller does that forwards a request.
    fn propose(&mut self, commands: &[Command]) {
        let (Some(leader), entry) = (self.leader(), encode_entry(commands)) else { return };
        self.ask(leader, async move |engine, _| drop(engine.propose_for_peer(&entry).await));
    }
}
