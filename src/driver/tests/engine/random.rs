//! Random histories: jobs, leaders and workers come and go, and the database, too. Every scheduled fire must have exactly one fate, and
//! nothing may start twice.

use std::collections::{BTreeMap, BTreeSet};

use chrono_flow_ledger::{Command, Request};
use chrono_flow_model::schedule::JobFires;
use chrono_flow_model::{CatchUp, Job, JobId, JobSpec, OnWorkerLost, Overlap, Reason, Retry, Trigger, UnixMs};

use super::world::{DAY, Habit, World, clock};
use crate::support::{OnPanic, Random, seeds};

const STEPS: usize = 60;
const SCHEDULES: [&str; 8] =
    ["* * * * * *", "*/2 * * * * *", "*/5 * * * * *", "3/7 * * * * *", "*/10 * * * * *", "0 * * * * *", "30 */2 * * * *", "@every 3s"];

/// The label of each worker is its name.
fn labels(name: &str) -> BTreeMap<String, String> {
    [("name".to_owned(), name.trim_end_matches('\'').to_owned())].into()
}

struct History {
    world: World,
    random: Random,
    /// Every revision of every job, with the instant up to which it applies.
    revisions: Vec<(Job, Option<UnixMs>)>,
    /// Workers may be disconnected, and may answer revokes late.
    may_hold_back: bool,
}

impl History {
    fn spec(&mut self, name: &str) -> JobSpec {
        let random = &mut self.random;
        let mut spec = JobSpec::new(name, random.pick(&SCHEDULES), "true");
        spec.overlap = random.pick(&[Overlap::Allow, Overlap::Skip, Overlap::QueueOne, Overlap::QueueAll, Overlap::Replace]);
        spec.catch_up = random.pick(&[CatchUp::None, CatchUp::Last, CatchUp::All]);
        spec.catch_up_max = random.pick(&[1, 3, 100]);
        spec.start_deadline_s = random.pick(&[1, 5, 30]);
        spec.retry = Retry { max_attempts: random.pick(&[1, 1, 3]), backoff_s: 2, max_backoff_s: 10 };
        spec.is_enabled = !random.chance(10);
        spec.on_worker_lost = random.pick(&[OnWorkerLost::Wait, OnWorkerLost::Retry]);
        spec.lost_after_s = random.pick(&[1, 20, 90]);
        spec.kill_grace_s = random.pick(&[0, 1, 10]);
        if random.chance(20) {
            spec.worker_selector = labels(random.pick(&["v", "u"]));
        }
        spec
    }

    fn create(&mut self) {
        let name = format!("j{}", self.revisions.len());
        let spec = self.spec(&name);
        let habit = Habit { lasts_ms: self.random.pick(&[50, 900, 2_500, 20_000]), succeeds: self.random.chance(70) };
        let id = self.world.create(spec, habit);
        self.revisions.push((self.world.specs[&id].clone(), None));
    }

    fn some_job(&mut self) -> Option<JobId> {
        let ids: Vec<JobId> = self.world.specs.keys().copied().collect();
        (!ids.is_empty()).then(|| self.random.pick(&ids))
    }

    fn ends(&mut self, id: JobId, at: UnixMs) {
        for (_, end) in self.revisions.iter_mut().filter(|(job, end)| job.id == id && end.is_none()) {
            *end = Some(at);
        }
    }

    fn edit(&mut self) {
        let Some(id) = self.some_job() else { return };
        let old = self.world.specs[&id].clone();
        let spec = if self.random.chance(30) {
            JobSpec { is_enabled: !old.spec.is_enabled, ..old.spec }
        } else {
            // Keeps `overlap`. Transcripts test runs of revisions with different values.
            JobSpec { overlap: old.spec.overlap, ..self.spec(&old.spec.name) }
        };
        self.world.edit(id, |old| *old = spec);
        let new = self.world.specs[&id].clone();
        if new.revision != old.revision {
            self.ends(id, new.effective_from);
            self.revisions.push((new, None));
        }
    }

    fn delete(&mut self) {
        let Some(id) = self.some_job() else { return };
        let written = self.world.delete(id);
        self.ends(id, written.effective_from);
    }

    fn step(&mut self) {
        match self.random.below(100) {
            0..=9 if self.world.specs.len() < 6 => self.create(),
            10..=24 => self.edit(),
            25..=28 => self.delete(),
            29..=36 => self.world.take_over(),
            37..=44 => {
                let gap = self.random.pick(&[1_000, 4_000, 20_000, 60_000]);
                self.world.nobody_leads(self.random.below(gap) as i64);
                self.world.take_over();
                if self.random.chance(50) {
                    self.edit();
                }
            }
            45..=60 => self.disturb_worker(),
            61..=64 => self.world.records_automatically = !self.world.records_automatically,
            65..=68 => self.trigger(),
            69..=71 => self.cancel(),
            72..=74 => self.world.set_slots(self.random.pick(&[1, 2, 64])),
            75..=77 if self.may_hold_back => self.world.holds_back_revokes = true,
            78..=82 => {
                self.world.holds_back_revokes = false;
                self.world.answer_revokes();
            }
            83..=86 => self.world.proposals_to_lose = self.random.below(4) as u32,
            _ => {
                let ahead = self.random.below(9_000) as i64 + 1;
                self.world.run_to(self.world.now + ahead);
            }
        }
    }

    /// A worker stops, dies, is disconnected, or returns.
    fn disturb_worker(&mut self) {
        let names: Vec<&'static str> = self.world.workers.keys().copied().collect();
        let name = self.random.pick(&names);
        let worker = &self.world.workers[name];
        match (worker.is_up, worker.is_cut, self.random.below(3)) {
            (true, false, 0) => self.world.worker_down(name),
            (true, false, 1) => self.world.worker_dies(name),
            (true, false, _) if self.may_hold_back => self.cut(name),
            (true, false, _) => {}
            (true, true, 0) => self.world.worker_dies(name),
            (true, true, _) => self.reconnect(name),
            (false, ..) => self.worker_returns(name),
        }
    }

    fn cut(&mut self, name: &str) {
        let hears = self.random.chance(50);
        let worker = self.world.workers.get_mut(name).expect("a known worker");
        (worker.is_cut, worker.hears) = (true, hears);
    }

    fn reconnect(&mut self, name: &str) {
        self.world.workers.get_mut(name).expect("a known worker").is_cut = false;
    }

    /// The worker returns with its data directory, or as another process with the same name, which may have to wait.
    fn worker_returns(&mut self, name: &'static str) {
        let name = match name {
            "u" if self.random.chance(30) => "u'",
            name => name,
        };
        self.world.worker_up(name, labels(name));
    }

    fn trigger(&mut self) {
        let Some(job) = self.some_job() else { return };
        let run = chrono_flow_model::RunId::at(self.world.now, u128::from(self.random.next()));
        let request = Request { id: run.0, is_named: false };
        self.world.apply(vec![Command::Trigger { at: self.world.now, request, job, run, session: None }]);
    }

    fn cancel(&mut self) {
        let run = self.world.ledger.open_runs().map(|run| run.id).next();
        if let Some(run) = run {
            self.world.apply(vec![Command::Cancel { at: self.world.now, run, reason: Reason::Requested }]);
        }
    }

    /// Repairs everything, lets the jobs end, and closes all open runs.
    fn heal(&mut self) {
        self.world.set_slots(64);
        self.world.holds_back_revokes = false;
        self.world.answer_revokes();
        // One worker never returns.
        for name in ["w", "v"] {
            self.reconnect(name);
            if !self.world.workers[name].is_up {
                self.world.worker_up(name, labels(name));
            }
        }
        self.world.worker_dies("u");
        self.world.records_automatically = true;
        self.world.run_to(self.world.now + 5_000);
        while self.some_job().is_some() {
            self.delete();
        }
        self.world.run_to(self.world.now + 200_000);
        assert_eq!(self.world.ledger.open_runs().count(), 0, "a run never ends");
        assert_eq!(self.world.ledger.waiting().count(), 0, "a fire waits for ever");
        assert_eq!(self.world.ledger.unrecorded_len(), 0);
    }

    /// The fires of all jobs with their revisions, calculated from the revisions alone.
    fn expected(&self) -> BTreeMap<(JobId, UnixMs), u64> {
        let mut expected = BTreeMap::new();
        for (job, end) in self.revisions.iter().filter(|(job, _)| job.spec.is_enabled) {
            let fires = JobFires::of(job).unwrap();
            expected.extend(fires.between(job.effective_from, end.unwrap_or(self.world.now)).map(|at| ((job.id, at), job.revision)));
        }
        expected
    }

    fn revisions_of(&self, id: JobId) -> Vec<String> {
        let of_job = self.revisions.iter().filter(|(job, _)| job.id == id);
        let describe = |(job, end): &(Job, Option<UnixMs>)| {
            let span = (clock(job.effective_from), end.map(clock));
            format!(
                "revision {} `{}` enabled {} {span:?}",
                job.revision,
                job.spec.schedule.as_deref().unwrap_or_default(),
                job.spec.is_enabled
            )
        };
        of_job.map(describe).collect()
    }

    fn check(&self) {
        let expected = self.expected();
        let mut fates: BTreeMap<(JobId, UnixMs), Vec<String>> = BTreeMap::new();
        for run in self.world.history.values().filter(|run| run.attempt == 1 && run.trigger != Trigger::Manual) {
            let from = run.skipped_from.unwrap_or(run.scheduled_at);
            let covered: Vec<_> = expected.range((run.job_id, from)..=(run.job_id, run.scheduled_at)).map(|(key, _)| *key).collect();
            let count = run.skipped_count.unwrap_or(1);
            let story = || format!("{run:?}, of {:#?}", self.revisions_of(run.job_id));
            assert_eq!(covered.len() as u64, count, "{} to {}: nobody asked for {}", clock(from), clock(run.scheduled_at), story());
            for key in covered {
                let reason = run.reason.map_or("", |reason| reason.name());
                fates.entry(key).or_default().push(format!("{} {reason}", run.state.name()));
            }
        }
        for key in expected.keys() {
            let fate = fates.get(key).map_or(&[][..], |fates| fates);
            let story = || {
                let (name, at) = (&self.revisions.iter().find(|(job, _)| job.id == key.0).expect("a known job").0.spec.name, clock(key.1));
                let told = self.world.diary.iter().filter(|line| line.contains(&format!("{name}@"))).cloned().collect::<Vec<_>>();
                format!("job {name} at {at}: {fate:?} of {:#?}\n{}", self.revisions_of(key.0), told.join("\n"))
            };
            assert_eq!(fate.len(), 1, "{}", story());
        }
        let asked: BTreeSet<(JobId, UnixMs)> = expected.into_keys().collect();
        for (job, at, attempt, trigger) in &self.world.starts {
            let is_asked = asked.contains(&(*job, *at)) || !matches!(trigger, Trigger::Schedule | Trigger::CatchUp);
            assert!(is_asked, "job {job} started for {} (attempt {attempt}), which nobody asked for", clock(*at));
        }
    }
}

#[test]
fn every_fire_has_exactly_one_fate_whatever_happens() {
    let (mut fires, mut histories) = (0, 0);
    for seed in seeds(250) {
        let _name = OnPanic(seed);
        let mut world = World::new(DAY);
        world.rests_without_leader = seed % 2 != 0;
        for name in ["w", "v", "u"] {
            world.worker_up(name, labels(name));
        }
        let mut history = History { world, random: Random(seed), revisions: Vec::new(), may_hold_back: seed % 2 == 0 };
        history.create();
        for _ in 0..STEPS {
            history.step();
        }
        history.heal();
        history.check();
        fires += history.expected().len();
        histories += 1;
    }
    println!("{fires} fires, each with one fate");
    assert!(fires > 4 * histories, "the histories are too quiet to show anything");
}
