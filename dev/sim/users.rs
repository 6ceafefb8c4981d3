//! Simulated users: they create, pause and delete jobs of all kinds, and start and cancel runs.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};

use chrono_flow_driver::EngineHandle;
use chrono_flow_interface::{ClockApi, ClusterApi, JobChange, JobsApi, NotificationsApi, NotificationsChange, Requester, RunsApi};
use chrono_flow_model::{
    CatchUp, Folder, Job, JobId, JobSpec, NodeId, Notify, OnWorkerLost, Overlap, Pause, Retry, Revision, RunId, RunState, Target,
};
use chrono_flow_rpc::services::peer::MembersWish;

use crate::calendars::is_dated;
use crate::clocks::DAY;
use crate::flows::is_tied;
use crate::random::Random;
use crate::sim::{SPARE, Sim};

const SCHEDULES: [&str; 10] = [
    "* * * * * *",
    "*/2 * * * * *",
    "*/5 * * * * *",
    "3/7 * * * * *",
    "*/10 * * * * *",
    "*/15 * * * * *",
    "0 * * * * *",
    "30 */2 * * * *",
    "@every 3s",
    "@every 11s",
];
const HABITS: [&str; 8] = ["30 0 0", "200 0 10", "900 30 0", "900 0 20000", "2500 50 100", "2500 0 20000", "15000 0 0", "40000 10 20000"];

/// The folder of every third job.
pub const FOLDER: &str = "f/";
/// The default limit.
pub const JOBS_MAX: usize = 30;
/// The prefix for jobs of `plots`. Users don't change them.
pub const QUICK: &str = "quick ";
/// A job that never changes. One run of it is always alive, but never two.
pub const LONG: &str = "long";

pub struct Users {
    pub random: Random,
    pub next_ms: u64,
    pub jobs_max: usize,
    pub jobs_made: u64,
    keys: u64,
    /// The responses to the users.
    pub answers: Arc<Mutex<Answers>>,
}

/// Responses of engines. They must stay true.
#[derive(Default)]
pub struct Answers {
    /// The manual runs.
    pub asked_for: BTreeMap<RunId, JobId>,
    /// Manual runs by their key.
    by_key: BTreeMap<(JobId, String), RunId>,
    /// Runs that were cancelled, according to the responses.
    pub cancelled: BTreeSet<RunId>,
    /// The revisions in the responses to changes.
    written: BTreeMap<JobId, Revision>,
    /// Jobs that were paused at this revision, or deleted, without pending runs. None of their runs may start.
    pub off: BTreeMap<JobId, Revision>,
}

/// Stands for a deleted job.
pub const DELETED: Revision = Revision::MAX;

impl Users {
    pub fn new(seed: u64) -> Users {
        let mut random = Random(seed);
        let few = random.pick(&[4, 12, JOBS_MAX]);
        // With some hundreds of jobs, a soak test has the most fires in the same time.
        let jobs_max = std::env::var("CHRONO_FLOW_SIM_JOBS").map_or(few, |many| many.parse().expect("a number of jobs"));
        Users { random, next_ms: 0, jobs_max, jobs_made: 0, keys: 0, answers: Arc::default() }
    }

    pub fn spec(&mut self, name: &str, overlap: Overlap) -> JobSpec {
        let random = &mut self.random;
        let mut spec = JobSpec::new(name, random.pick(&SCHEDULES), random.pick(&HABITS));
        spec.overlap = overlap;
        spec.catch_up = random.pick(&[CatchUp::None, CatchUp::Last, CatchUp::All]);
        spec.catch_up_max = random.pick(&[1, 3, 20]);
        spec.start_deadline_s = random.pick(&[1, 5, 30]);
        spec.retry = Retry { max_attempts: random.pick(&[1, 1, 3]), backoff_s: 2, max_backoff_s: 10 };
        spec.is_enabled = !random.chance(10);
        spec.on_worker_lost = random.pick(&[OnWorkerLost::Wait, OnWorkerLost::Retry]);
        spec.lost_after_s = random.pick(&[1, 20, 60]);
        spec.kill_grace_s = random.pick(&[0, 1, 5]);
        spec.timeout_s = random.chance(20).then_some(3);
        (spec.queue_max, spec.jitter_s) = (random.pick(&[1, 3]), random.pick(&[0, 0, 0, 2, 9]));
        if random.chance(15) {
            spec.worker_selector = [("name".to_owned(), random.pick(&["a", "b", "c"]).to_owned())].into();
        }
        spec
    }
}

impl Sim {
    /// A controller for users: it is running, and its clock is good.
    fn some_controller(&mut self) -> Option<NodeId> {
        let up: Vec<NodeId> =
            self.controllers.values().filter(|it| it.life.is_some() && self.now_ms >= it.paused_until_ms).map(|it| it.id).collect();
        (!up.is_empty()).then(|| self.users.random.pick(&up))
    }

    fn some_job(&mut self) -> Option<JobId> {
        let is_theirs = |name: &str| name != LONG && !name.starts_with(QUICK);
        let jobs = self.witness.ledger.jobs_after(JobId(0)).map(|job| job.head());
        let ids: Vec<JobId> = jobs.filter(|job| is_theirs(job.name)).map(|job| job.id).collect();
        (!ids.is_empty()).then(|| self.users.random.pick(&ids))
    }

    pub fn job_named(&self, name: &str) -> Option<Job> {
        self.witness.ledger.job_named(name).map(|job| job.unpack())
    }

    pub fn use_it(&mut self) {
        self.users.next_ms = self.now_ms + 50 + self.users.random.below(1_500);
        let Some(id) = self.some_controller() else { return };
        if self.observer.is_some() {
            return self.use_everything(id);
        }
        if self.job_named(LONG).is_none() {
            self.create_long(id);
        }
        if self.users.jobs_max > JOBS_MAX && self.leader() == Some(id) && self.witness.ledger.job_count() < self.users.jobs_max / 4 {
            // The first ones were refused.
            (0..self.users.jobs_max / 2).for_each(|_| self.create(id));
        }
        while self.users.jobs_made < self.users.jobs_max as u64 / 2 {
            self.create(id);
        }
        self.use_flows(id);
        self.use_calendars(id);
        self.read(id);
        match self.users.random.below(100) {
            0..=29 => self.create(id),
            30..=54 => self.edit(id),
            55..=61 => self.delete(id),
            62..=84 => self.trigger(id),
            85..=92 => self.cancel(id),
            93..=94 => self.pause_folder(id),
            95..=96 => self.wish(id, MembersWish::Transfer { to: None }),
            _ => self.change_members(id),
        }
    }

    /// Sends a request to a controller, and waits for the response.
    pub fn ask<A: Future<Output = ()> + Send + 'static>(&mut self, id: NodeId, ask: impl FnOnce(EngineHandle, Arc<Mutex<Answers>>) -> A) {
        let Some(life) = self.controllers.get_mut(&id).and_then(|it| it.life.as_mut()) else { return };
        life.tasks.spawn(ask(life.engine.clone(), self.users.answers.clone()));
    }

    pub fn change(&mut self, id: NodeId, change: JobChange) {
        let deleted = if let JobChange::Delete { id, .. } | JobChange::ForceDelete { id, .. } = &change { Some(*id) } else { None };
        self.ask(id, async move |engine, answers| {
            let Ok(changed) = engine.change(change, Requester { author: "somebody".into(), ..Requester::default() }).await else { return };
            answers.lock().unwrap().written.extend(changed.job.iter().map(|job| (job.id, job.revision)));
            if changed.pending > 0 {
                return;
            }
            let paused = changed.job.filter(|job| !job.spec.is_enabled).map(|job| (job.id, job.revision));
            answers.lock().unwrap().off.extend(deleted.map(|id| (id, DELETED)).or(paused));
        });
    }

    /// A read includes everything that any controller has answered before (PROTOCOL A4).
    fn read(&mut self, id: NodeId) {
        self.ask(id, async move |engine, answers| {
            let written = answers.lock().unwrap().written.clone();
            if !engine.catch_up().await {
                return;
            }
            for (job, revision) in written {
                let is_old = engine.job(job).map_or(!engine.job_existed(job), |job| job.revision < revision);
                check!(ReadIsCurrent, !is_old, "controller {id} has caught up, and does not know revision {revision} of job {job}");
            }
        });
    }

    fn create_long(&mut self, id: NodeId) {
        let mut spec = JobSpec::new(LONG, "*/10 * * * * *", "90000 0 0");
        (spec.overlap, spec.on_worker_lost, spec.kill_grace_s) = (Overlap::Allow, OnWorkerLost::Retry, 5);
        (spec.catch_up, spec.start_deadline_s) = (CatchUp::Last, 30);
        self.change(id, JobChange::Create(spec));
    }

    pub fn create(&mut self, id: NodeId) {
        self.users.jobs_made += 1;
        if self.witness.ledger.job_count() >= self.users.jobs_max {
            return;
        }
        let overlap = self.users.random.pick(&[Overlap::Allow, Overlap::Skip, Overlap::QueueOne, Overlap::QueueAll, Overlap::Replace]);
        let folder = if self.users.jobs_made.is_multiple_of(3) { FOLDER } else { "" };
        let spec = self.users.spec(&format!("{folder}j{}", self.users.jobs_made), overlap);
        self.trace("create", self.users.jobs_made, id);
        self.change(id, JobChange::Create(spec));
    }

    pub fn edit(&mut self, id: NodeId) {
        let Some(job) = self.some_job().and_then(|job| self.witness.ledger.job(job)) else { return };
        if is_tied(&job.spec.name) {
            return self.edit_tied(id, job.id);
        } else if is_dated(&job.spec.name) {
            return self.edit_dated(id, job);
        }
        let spec = if self.users.random.chance(30) {
            JobSpec { is_enabled: !job.spec.is_enabled, ..job.spec }
        } else {
            // Keeps `overlap`. The transcripts of the engine test runs of revisions with different values.
            self.users.spec(&job.spec.name, job.spec.overlap)
        };
        self.trace("edit", job.id.0 as u64, id);
        self.change(id, JobChange::Replace { id: job.id, expected: None, spec });
    }

    /// Pauses or resumes a job at the leader.
    pub fn toggle(&mut self) {
        let (Some(leader), Some(job)) = (self.leader(), self.some_job().and_then(|job| self.witness.ledger.job(job))) else { return };
        let spec = JobSpec { is_enabled: !job.spec.is_enabled, ..job.spec };
        self.change(leader, JobChange::Replace { id: job.id, expected: None, spec });
    }

    pub fn forgive(&mut self) {
        let Some(id) = self.some_controller() else { return };
        self.ask(id, async move |engine, _| {
            if let Some(wait) = engine.clock_wait() {
                let _ = engine.forgive_clock(wait.until, Requester::default()).await;
            }
        });
    }

    fn delete(&mut self, id: NodeId) {
        let Some(job) = self.some_job() else { return };
        self.trace("delete", job.0 as u64, id);
        self.change(id, JobChange::Delete { id: job, expected: None });
    }

    /// Starts a manual run with a key, which sometimes was used before.
    fn trigger(&mut self, id: NodeId) {
        let Some(job) = self.some_job() else { return };
        if !self.users.random.chance(20) {
            self.users.keys += 1;
        }
        let key = format!("key {}", self.users.keys);
        self.trace("trigger", job.0 as u64, self.users.keys);
        self.ask(id, async move |engine, answers| {
            let asker = Requester { author: "somebody".into(), key: Some(key.clone()), ..Requester::default() };
            let Ok(triggered) = engine.trigger(job, BTreeMap::new(), asker).await else { return };
            let (run, mut answers) = (triggered.run.id, answers.lock().unwrap());
            answers.asked_for.insert(run, job);
            let before = answers.by_key.insert((job, key), run);
            check!(
                RequestAppliedOnce,
                before.is_none_or(|before| before == run),
                "run {run} is a second one for one key, beside {before:?}"
            );
        });
    }

    fn cancel(&mut self, id: NodeId) {
        let Some(ledger) = self.controllers.get(&id).and_then(|it| it.ledger()) else { return };
        let open = ledger.open_runs().map(|run| run.id).chain(ledger.waiting().map(|fire| fire.id));
        let runs: Vec<RunId> = open.take(20).collect();
        if runs.is_empty() {
            return;
        }
        let run = self.users.random.pick(&runs);
        self.trace("cancel", run.0.as_u64_pair().1, id);
        self.ask(id, async move |engine, answers| {
            if engine.cancel(run, Requester::default()).await.is_ok_and(|run| run.state == RunState::Cancelled && run.started_at.is_none())
            {
                answers.lock().unwrap().cancelled.insert(run);
            }
        });
    }

    /// Pauses the folder with or without an end, or resumes it. Also turns on notifications about its jobs.
    fn pause_folder(&mut self, id: NodeId) {
        let until = self.users.random.pick(&[None, Some(3_000), Some(20_000)]).map(|ms: i64| DAY + self.now_ms as i64 + ms);
        let pause = self.users.random.chance(60).then_some(Pause { reason: None, until });
        self.trace("pause folder", u64::from(pause.is_some()), id);
        self.ask(id, async move |engine, _| {
            let target = Target { url: Some("https://example.com".into()), ..Target::default() };
            let change = NotificationsChange::Target { name: "ops".into(), target: Some(target) };
            let to = engine.change_notifications(change, Requester::default()).await.is_ok().then(|| vec!["ops".into()]);
            let folder = Folder { pause, notify: Notify { to, ..Notify::default() }, ..Folder::default() };
            let _ = engine.set_folder(FOLDER.trim_end_matches('/').into(), folder, Requester::default()).await;
        });
    }

    /// Adds the spare controller. Then another one may be removed for good.
    fn change_members(&mut self, id: NodeId) {
        let members = self.members();
        if !self.controllers.contains_key(&SPARE) || members.is_empty() || self.has_removed {
            return;
        }
        if !members.contains(&SPARE) {
            self.wish(id, MembersWish::Add { id: SPARE, address: format!("node-{SPARE}:1") });
        } else if members.len() == 4 {
            self.has_removed = true;
            let gone = self.users.random.pick(&members);
            self.wish(id, MembersWish::Remove { id: gone });
        }
    }

    /// Asks for another leader or other members.
    pub fn wish(&mut self, id: NodeId, wish: MembersWish) {
        self.trace("wish", id, 0);
        self.ask(id, async move |engine, _| {
            let _ = match wish {
                MembersWish::Add { id, address } => engine.add_member(id, address, Requester::default()).await,
                MembersWish::Remove { id } => engine.remove_member(id, Requester::default()).await,
                MembersWish::Transfer { to } => engine.transfer_leadership(to, Requester::default()).await,
            };
        });
    }

    /// Deletes all jobs.
    pub fn delete_all(&mut self) {
        let Some(id) = self.leader() else { return };
        let jobs: Vec<JobId> = self.witness.ledger.jobs_after(JobId(0)).map(|job| job.head().id).collect();
        for job in jobs {
            match self.witness.oracle {
                Some(_) => self.change(id, JobChange::ForceDelete { id: job, expected: None }),
                None => self.change(id, JobChange::Delete { id: job, expected: None }),
            }
        }
    }

    /// Forgets the responses of a ledger that is lost.
    pub fn forget_answers(&mut self) {
        *self.users.answers.lock().unwrap() = Answers::default();
    }
}
