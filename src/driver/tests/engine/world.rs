//! A simulation of ledger and engine in virtual time, with workers (`workers`) that follow their orders. It records everything that
//! happens.

use std::collections::{BTreeMap, BTreeSet, HashMap};

use chrono_flow_engine::clock::Reading;
use chrono_flow_engine::core::{Core, FATES_PER_ENTRY_MAX, Settings};
use chrono_flow_engine::leases::Leases;
use chrono_flow_engine::placement::{Fleet, Health};
use chrono_flow_ledger::{
    Begin, Change, Command, Definition, Effect, Import, Lane, Ledger, Reply, Request, Write, Written, decode_entry, encode_entry,
};
use chrono_flow_model::{ClusterId, Epoch, Job, JobId, JobSpec, Overlap, Run, RunId, RunState, Trigger, UnixMs};
use uuid::Uuid;

use super::workers::Worker;

pub const CLUSTER: ClusterId = ClusterId(Uuid::from_u128(7));
/// 2026-01-01T00:00:00Z
pub const DAY: UnixMs = UnixMs(1_767_225_600_000);

/// How much clocks may differ.
const SKEW_MS: i64 = 500;
/// How often the leader checks for silent workers.
const LOOK_MS: i64 = 500;

/// How the runs of a job behave.
#[derive(Clone, Copy)]
pub struct Habit {
    pub lasts_ms: i64,
    pub succeeds: bool,
}

pub struct World {
    pub now: UnixMs,
    pub ledger: Ledger,
    pub core: Core,
    takeovers: u32,
    settings: Settings,
    index: u64,
    requests: u128,
    /// The current revision of every job.
    pub specs: BTreeMap<JobId, Job>,
    pub habits: BTreeMap<JobId, Habit>,
    /// These shards of any job take their own time.
    pub habits_of_shards: BTreeMap<u32, Habit>,
    pub leases: Leases,
    pub workers: BTreeMap<&'static str, Worker>,
    /// There is a leader, which answers heartbeats and decides.
    pub has_leader: bool,
    /// Nothing starts while there is no leader.
    pub rests_without_leader: bool,
    /// The slots of workers that register from now on.
    pub slots: u32,
    /// All starts: job, instant, attempt and trigger.
    pub starts: Vec<(JobId, UnixMs, u32, Trigger)>,
    pub started: HashMap<RunId, Epoch>,
    /// The recorded runs. Only the newest row of each.
    pub history: BTreeMap<RunId, Run>,
    pub records_automatically: bool,
    /// How many proposals are lost.
    pub proposals_to_lose: u32,
    pub diary: Vec<String>,
    /// The worker answers revokes only when the test wants it.
    pub holds_back_revokes: bool,
    pub revokes_held_back: Vec<(&'static str, RunId, Epoch)>,
}

impl World {
    pub fn new(now: UnixMs) -> World {
        let settings = Settings {
            lookahead_ms: 2_000,
            skew_ms_max: SKEW_MS,
            unrecorded_max: 1_000_000,
            jobs_bytes_max: 512 << 20,
            fates_max: FATES_PER_ENTRY_MAX,
        };
        let ledger = Ledger::default();
        let mut world = World {
            now,
            core: Core::new(settings, &ledger),
            takeovers: 0,
            ledger,
            settings,
            index: 0,
            requests: 0,
            specs: BTreeMap::new(),
            habits: BTreeMap::new(),
            habits_of_shards: BTreeMap::new(),
            leases: Leases::default(),
            workers: BTreeMap::new(),
            has_leader: true,
            rests_without_leader: false,
            slots: 64,
            starts: Vec::new(),
            started: HashMap::new(),
            history: BTreeMap::new(),
            records_automatically: true,
            proposals_to_lose: 0,
            diary: Vec::new(),
            holds_back_revokes: false,
            revokes_held_back: Vec::new(),
        };
        let begin = Begin { next_job: 1, watermark: now };
        let import = Import { after: JobId(0), up_to: JobId(0), jobs: Vec::new(), begin: Some(begin) };
        world.apply(vec![Command::Found { cluster: CLUSTER, number: 1 }, Command::Import(import)]);
        world
    }

    pub fn set_unrecorded_max(&mut self, unrecorded_max: u64) {
        self.settings.unrecorded_max = unrecorded_max;
        self.core = Core::new(self.settings, &self.ledger);
    }

    pub fn set_lookahead(&mut self, ms: i64) {
        self.settings.lookahead_ms = ms;
        self.core = Core::new(self.settings, &self.ledger);
    }

    // ---- jobs

    pub fn create(&mut self, spec: JobSpec, habit: Habit) -> JobId {
        let written = self.write(Change::Create(Definition::of(&spec, None).expect("a specification")));
        self.habits.insert(written.job, habit);
        written.job
    }

    /// Writes the next revision of a job.
    pub fn edit(&mut self, id: JobId, change: impl FnOnce(&mut JobSpec)) {
        let mut spec = self.specs[&id].spec.clone();
        change(&mut spec);
        let definition = Definition::of(&spec, None).expect("a specification");
        self.write(Change::Replace { job: id, expected: None, definition });
    }

    pub fn delete(&mut self, id: JobId) -> Written {
        self.write(Change::Delete { job: id, expected: None })
    }

    /// Like a leader: if the job may fire, puts a decision in front of the change, in the same entry (PROTOCOL B3).
    fn write(&mut self, change: Change) -> Written {
        self.requests += 1;
        let request = Request { id: Uuid::from_u128(self.requests), is_named: false };
        loop {
            let (now, may_fire) = (self.now, change.may_fire());
            let mut fleet = self.fleet();
            let plan = self.core.plan(&self.ledger, now, &mut fleet, may_fire);
            let beyond = self.core.beyond(now);
            let write = Write { request, author: "a test".into(), at: now, beyond, change: change.clone(), missed: None };
            let goes = plan.takes_changes || !may_fire;
            let (first, write) = (plan.first.into_iter(), goes.then_some(Command::Write(write)));
            let replies = self.apply(first.chain(write).chain(plan.others).collect());
            if let Some(written) = replies.iter().find_map(|reply| if let Reply::Written(written) = reply { Some(*written) } else { None })
            {
                match self.ledger.job(written.job) {
                    Some(job) => drop(self.specs.insert(written.job, job)),
                    None => drop(self.specs.remove(&written.job)),
                }
                return written;
            }
            assert!(!goes, "{change:?}: {replies:?}");
        }
    }

    // ---- the cluster

    /// Another leader takes over. Alternates between a restart from a snapshot, a restart with only the ledger, and a follower that is up
    /// to date.
    pub fn take_over(&mut self) {
        let image = self.ledger.encode();
        let restored = Ledger::decode(&image).expect("a snapshot reads back");
        assert_eq!(restored, self.ledger, "a snapshot is the state");
        self.ledger = restored;
        self.takeovers += 1;
        if self.takeovers % 2 == 1 {
            self.core = Core::new(self.settings, &self.ledger);
        } else {
            self.core.take_over(&self.ledger);
        }
        self.leases = Leases::default();
        self.leases.follow(&self.ledger, self.now.0);
        self.leases.lead(self.now.0);
        self.has_leader = true;
    }

    /// There is no leader for a while.
    pub fn nobody_leads(&mut self, ms: i64) {
        self.has_leader = false;
        self.run_to(self.now + ms);
    }

    pub fn apply(&mut self, commands: Vec<Command>) -> Vec<Reply> {
        let commands = decode_entry(&encode_entry(&commands)).expect("an entry reads back");
        self.index += 1;
        let before = self.ledger.clone();
        let mut effects: Vec<Effect> = Vec::new();
        let replies = self.ledger.apply(self.index, commands, &mut effects);
        self.core.absorb(&self.ledger, &effects);
        self.leases.follow(&self.ledger, self.now.0);
        self.write_diary(&before);
        self.check();
        replies
    }

    pub fn fleet(&self) -> Fleet {
        let health = |session: &std::sync::Arc<chrono_flow_ledger::Session>| {
            let takes_work = self.leases.is_fresh(session.id, self.now.0);
            (
                session.id,
                Health {
                    session: session.clone(),
                    level: chrono_flow_model::level::level_max(),
                    limits: None,
                    takes_work,
                    answers: true,
                    is_full: self.core.full_workers.contains(&session.id),
                    outstanding: self.core.staging.outstanding(session.id),
                },
            )
        };
        Fleet { roster: self.ledger.roster(), ..Fleet::new(self.ledger.sessions().map(health).collect()) }
    }

    // ---- time

    /// Handles all events up to `until`.
    pub fn run_to(&mut self, until: UnixMs) {
        loop {
            self.settle();
            let engine = self.core.wake_at(&self.ledger).filter(|_| self.has_leader);
            // The leader periodically checks for silent workers.
            let holds = |session: &std::sync::Arc<chrono_flow_ledger::Session>| self.core.staging.outstanding(session.id) > 0;
            let is_silent = self.ledger.sessions().any(|session| !self.is_heard(session.id));
            let is_silent = is_silent || self.ledger.ended_sessions().any(holds);
            let look = (is_silent && self.has_leader).then_some(self.now + LOOK_MS);
            let worker = self.workers.values().filter_map(|worker| self.worker_event(worker)).min();
            let next = [engine, look, worker].into_iter().flatten().filter(|at| *at > self.now).min().unwrap_or(until).min(until);
            if next <= self.now {
                break;
            }
            self.beat_until(next);
            self.now = next;
        }
    }

    /// Lets engine and workers handle everything that is due now.
    pub fn settle(&mut self) {
        for _ in 0..10_000 {
            self.watch_leases();
            let has_planned = self.has_leader && self.plan();
            let has_worked = self.work();
            if self.records_automatically && self.has_leader {
                self.record();
            }
            if !has_planned && !has_worked {
                return;
            }
        }
        panic!("engine and workers never come to rest at {}:\n{}", self.now, self.diary[self.diary.len().saturating_sub(30)..].join("\n"));
    }

    fn plan(&mut self) -> bool {
        let mut fleet = self.fleet();
        let plan = self.core.plan(&self.ledger, self.now, &mut fleet, false);
        let mut planned: Vec<Command> = plan.first.into_iter().chain(plan.others).collect();
        let started = &self.started;
        self.core.ask_back_stuck(&self.ledger, self.now, &fleet, |run| started.contains_key(&run));
        let reading = Reading { wall: self.now, boot_ms: self.now.0 };
        planned.extend(self.leases.plan(&self.ledger, &self.core.staging, reading, SKEW_MS));
        if planned.is_empty() {
            return false;
        }
        if self.proposals_to_lose > 0 {
            self.proposals_to_lose -= 1;
            self.core.forget_plans(&self.ledger);
        } else {
            self.apply(planned);
        }
        true
    }

    pub fn record(&mut self) {
        let rows: Vec<(u64, Run)> = self.ledger.unrecorded().map(|(index, run)| (index, Run::clone(run))).collect();
        let Some((up_to, _)) = rows.last().cloned() else { return };
        for (_, row) in rows {
            let older = self.history.insert(row.id, row);
            assert!(older.is_none_or(|older| older.state == RunState::Lost), "a run that has ended is recorded again");
        }
        self.apply(vec![Command::Recorded { lane: Lane::Runs, up_to, without_output: Vec::new() }]);
    }

    // ---- what must always be true

    fn check(&self) {
        let mut open_jobs = BTreeSet::new();
        let is_known = |run: &std::sync::Arc<chrono_flow_ledger::OpenRun>| {
            run.assigned.as_ref().is_none_or(|assigned| self.ledger.any_session(assigned.session).is_some())
        };
        assert!(self.ledger.open_runs().all(is_known), "a session was forgotten while a run refers to it");
        assert_eq!(self.ledger.occurrences().broken_invariant(), None);
        assert_eq!(chrono_flow_ledger::facts_of_unknown_runs(&self.ledger), []);
        // `overlap` applies to each part by itself, and a step or the run of a backfill waits for it as an open run.
        for run in self
            .ledger
            .open_runs()
            .filter(|run| !self.ledger.stands_by(run))
            .filter(|run| self.ledger.ties(run.job).is_none_or(|ties| ties.fan_out.is_none() && ties.after.is_empty()))
        {
            let is_alone = open_jobs.insert(run.job);
            let overlap = run.job(&self.ledger).expect("an open run has a job").head().overlap;
            assert!(is_alone || overlap == Overlap::Allow, "two open runs of job {}", run.job);
        }
    }

    // ---- the diary

    pub fn note(&mut self, event: String) {
        self.diary.push(format!("{} {event}", clock(self.now)));
    }

    fn write_diary(&mut self, before: &Ledger) {
        let after = self.ledger.clone();
        let mut events = Vec::new();
        for run in after.open_runs() {
            let job = run.job(&after).expect("an open run has a job").head();
            let label = name(job.name, run.scheduled_at, run.attempt);
            let old = before.open_run(run.id);
            if old.is_none() {
                let wait = if run.start_at > run.scheduled_at { format!(" not before {}", clock(run.start_at)) } else { String::new() };
                events.push(format!("launch  {label} {}{wait}", run.trigger.name()));
            }
            if old.is_some_and(|old| old.assigned.is_some() && run.assigned.is_none()) {
                events.push(format!("requeue {label}"));
            }
            if after.is_unreachable(run) && old.is_some_and(|old| !before.is_unreachable(old)) {
                events.push(format!("silent  {label}"));
            }
            if run.recalled.is_some() && old.is_none_or(|old| old.recalled.is_none()) {
                events.push(format!("recall  {label}"));
            }
            if let Some(reason) = run.cancel.filter(|_| old.is_none_or(|old| old.cancel.is_none())) {
                events.push(format!("cancel  {label} {}", reason.name()));
            }
        }
        for fire in after.waiting() {
            let old = before.waiting_of(fire.job).find(|old| old.id == fire.id);
            if old.is_none_or(|old| old.kind != fire.kind) {
                let kind = format!("{:?}", fire.kind).to_lowercase();
                let job = after.packed_job(fire.job).expect("a fire that waits has a job").head();
                events.push(format!("wait    {} {kind}", name(job.name, fire.scheduled_at, 1)));
            }
        }
        let recorded: BTreeSet<(u64, RunId)> = before.unrecorded().map(|(index, run)| (index, run.id)).collect();
        for (index, run) in after.unrecorded() {
            if recorded.contains(&(index, run.id)) {
                continue;
            }
            let reason = run.reason.map_or(String::new(), |reason| format!(" {}", reason.name()));
            let span = match (run.skipped_from, run.skipped_count) {
                (Some(from), Some(count)) => format!(" ({count} fires from {})", clock(from)),
                _ => String::new(),
            };
            events.push(format!("end     {} {}{reason}{span}", name(&run.job_name, run.scheduled_at, run.attempt), run.state.name()));
        }
        for event in events {
            self.note(event);
        }
    }
}

pub fn name(job: &str, scheduled_at: UnixMs, attempt: u32) -> String {
    let attempt = if attempt > 1 { format!("#{attempt}") } else { String::new() };
    format!("{job}@{}{attempt}", clock(scheduled_at))
}

/// The time since midnight of the first day.
pub fn clock(at: UnixMs) -> String {
    let ms = at.since(DAY);
    let (s, rest) = (ms.div_euclid(1000), ms.rem_euclid(1000));
    let fraction = if rest == 0 { String::new() } else { format!(".{rest:03}") };
    format!("{:02}:{:02}:{:02}{fraction}", s / 3600, s / 60 % 60, s % 60)
}

/// Parses the format of `clock`.
pub fn at(text: &str) -> Result<UnixMs, String> {
    let parts: Vec<f64> =
        text.split(':').map(|part| part.parse::<f64>().map_err(|error| format!("{text}: {error}"))).collect::<Result<_, _>>()?;
    match parts[..] {
        [h, m, s] => Ok(DAY + ((h * 3600.0 + m * 60.0 + s) * 1000.0).round() as i64),
        _ => Err(format!("`{text}` is not hh:mm:ss")),
    }
}
