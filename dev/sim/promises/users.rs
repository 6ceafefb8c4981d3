//! Users who make every call that changes something. Each is named by its route, and does what the handler of that route does.

use crate::secrets;
use chrono_flow_interface::*;
use chrono_flow_model::worker::{LabelChange, Stay};
use chrono_flow_model::*;
use chrono_flow_test_support::promises::{Ask, Ms};
use serde_json::{from_value, json};

use crate::calendars::{any, change_days};
use crate::random::Random;
use crate::sim::Sim;
use crate::users::{FOLDER, QUICK};

use super::containers;
use super::jobs::{self, CALENDAR, CHECK, LOCK, TARGETS};
use super::parameters;
use super::policies;
use super::requests;
use super::user::{EVER, User, me};

const JOBS_MIN: usize = 9;
/// The name of a lock, a calendar and a target that no job uses.
const SPARE: &str = "spare";

impl Sim {
    /// Takes back the calls that can hold up work for ever.
    pub(super) fn open_gates(&mut self, controller: NodeId) {
        self.drain(controller, false);
        if self.seed >= policies::FROM_SEED {
            self.ask(controller, async |engine, _| _ = engine.set_policy(folder_path(), Policy::default(), me()).await);
        }
        self.ask(controller, async |engine, _| {
            let reset = LabelChange { set: Default::default(), remove: Vec::new(), reset: true };
            _ = engine.label_worker(WorkerId("c".into()), reset, me()).await;
            _ = engine.set_lock(LOCK.into(), Some(Lock { max: 3, per: Per::Cluster }), me()).await;
        });
    }

    pub fn use_everything(&mut self, controller: NodeId) {
        self.users.next_ms = self.now_ms + 20 + self.users.random.below(if super::has_timers(self.seed) { 200 } else { 400 });
        let random = Random(self.users.random.next());
        if self.witness.ledger.has_begun() && self.witness.ledger.level() == level::level_max() {
            let mut user = User { now: self.now(), sim: self, controller, random, job: None, call: None };
            user.act();
            if super::has_repairs(user.sim.seed) {
                user.call = None;
                user.follow_advice();
            }
        }
    }
}

impl User<'_> {
    fn act(&mut self) -> Option<()> {
        let ledger = self.sim.witness.ledger.clone();
        let lacks_target = TARGETS.iter().chain([&CHECK]).any(|name| ledger.target(name).is_none());
        if lacks_target || ledger.lock(LOCK).is_none() || ledger.calendar(CALENDAR).is_none() {
            TARGETS.into_iter().chain([CHECK, SPARE]).for_each(|name| self.put_target(name));
            for name in [LOCK, SPARE] {
                self.put_lock(name, 2);
            }
            for name in [CALENDAR, SPARE] {
                self.put_calendar(name, Calendar { weekdays: Weekday::ALL.into(), ..Calendar::default() });
            }
            return None;
        }
        let jobs = Vec::from_iter(ledger.jobs_after(JobId(0)).filter(|job| !job.head().name.starts_with(QUICK)));
        if jobs.len() < JOBS_MIN {
            self.create(jobs.iter().map(|job| job.head().name.to_owned()).collect());
            return None;
        }
        if self.sim.seed >= policies::FROM_SEED && self.random.chance(if ledger.policies().iter().next().is_some() { 4 } else { 50 }) {
            let policy = policies::policy(&mut self.random);
            self.send("PATCH /folders/{path}", async move |engine| engine.set_policy(folder_path(), policy, me()).await);
            return None;
        }
        if self.sim.seed >= policies::FROM_SEED && self.random.chance(5) {
            self.change_secret();
            return None;
        }
        let job = any(&mut self.random, jobs)?.unpack();
        if super::has_repairs(self.sim.seed) && self.random.chance(35) {
            return if self.random.chance(20) { self.try_by_hand() } else { self.use_repair() };
        }
        if super::has_timers(self.sim.seed) && self.random.chance(55) {
            return self.use_timers(job);
        }
        match self.random.below(100) {
            0..=14 => self.edit(job),
            15..=21 => self.start(job.id, None),
            22..=39 => self.plan(ledger.graph().root_of(job.id))?,
            40..=45 => self.cancel()?,
            46..=81 => self.repair()?,
            _ => self.administer()?,
        }
        Some(())
    }

    fn change_secret(&mut self) {
        let path = format!("{}{}", self.random.pick(&["", FOLDER]), secrets::NAME);
        let value = (!self.sim.witness.ledger.secrets().has_secret(&path)).then(|| secrets::value_at(&path));
        let route = if value.is_some() { "PUT /secrets/{path}" } else { "DELETE /secrets/{path}" };
        self.send(route, async move |engine| engine.set_secret(&path, value.as_deref(), me()).await);
    }

    fn name(&mut self, is_in_folder: bool) -> String {
        self.sim.users.jobs_made += 1;
        format!("{}job {}", if is_in_folder { FOLDER } else { "" }, self.sim.users.jobs_made)
    }

    fn create(&mut self, others: Vec<String>) {
        let folder_percent = self.random.pick(if self.sim.seed >= policies::FROM_SEED { &[10, 60, 90] } else { &[10, 10, 90] });
        let mut names = Vec::new();
        let mut specs = Vec::new();
        for _ in 0..self.random.pick(&[1, 1, 2, 3, 4]) {
            let is_in_folder = self.random.chance(folder_percent);
            let name = self.name(is_in_folder);
            specs.push(jobs::job(&mut self.random, self.now, &name, &names, &others));
            names.push(name);
        }
        if super::is_steered(self.sim.seed) {
            jobs::add_deadlines(&mut self.random, self.now, &mut specs);
            jobs::steer(&mut self.random, &mut specs);
            specs.iter_mut().for_each(|spec| parameters::add_rules(&mut self.random, spec));
        }
        if self.sim.seed >= policies::FROM_SEED {
            specs.iter_mut().step_by(2).for_each(secrets::name_in);
        }
        if super::has_timers(self.sim.seed) {
            specs.iter_mut().for_each(|spec| requests::add_fields(&mut self.random, spec));
        }
        if self.sim.seed >= containers::FROM_SEED {
            specs.iter_mut().for_each(|spec| containers::add_field(&mut self.random, spec));
        }
        if super::has_repairs(self.sim.seed) {
            specs.iter_mut().for_each(|spec| jobs::add_undoes(&mut self.random, spec));
        }
        let root = specs.remove(0);
        let rule = self.folder(None);
        self.send(if specs.is_empty() { "POST /jobs" } else { "POST /jobs/batch" }, async move |engine| {
            engine.set_folder(folder_path(), rule, me()).await?;
            engine.change(JobChange::Create(root), me()).await?;
            for spec in specs {
                engine.create_all(vec![(spec, me())]).await.remove(0)?;
            }
            Ok(())
        });
    }

    /// A job keeps its edges, its `undoes` and its `overlap`. The histories of `flows` change edges.
    fn edit(&mut self, Job { id, spec: old, .. }: Job) {
        self.job = Some(id);
        let replace = |spec| JobChange::Replace { id, expected: None, spec };
        let parents = Vec::from_iter(old.after.iter().map(|edge| edge.job.to_string()));
        let mut new = jobs::job(&mut self.random, self.now, &old.name, &parents, &[]);
        if super::is_steered(self.sim.seed) {
            parameters::add_rules(&mut self.random, &mut new);
        }
        if self.sim.seed >= containers::FROM_SEED {
            containers::add_field(&mut self.random, &mut new);
        }
        let (route, change) = match self.random.below(20) {
            choice if choice < 6 || !old.is_enabled => ("PATCH /jobs/{id}", replace(JobSpec { is_enabled: !old.is_enabled, ..old })),
            6..=9 => ("PATCH /jobs/{id}", replace(JobSpec { name: self.name(!old.name.starts_with(FOLDER)).into(), ..old })),
            10..=15 => {
                let JobSpec { after, undoes, overlap, notify, needs, .. } = old;
                ("PUT /jobs/{id}", replace(JobSpec { after, undoes, overlap, notify, needs, ..new }))
            }
            16..=17 => {
                let expected = self.sim.witness.ledger.job(id).map(|job| job.revision);
                ("PUT /jobs/by-name/{name}", JobChange::PutByName { expected, spec: JobSpec { notify: new.notify, ..old } })
            }
            18 => ("DELETE /jobs/{id}", JobChange::Delete { id, expected: None }),
            _ => ("DELETE /jobs/{id}", JobChange::ForceDelete { id, expected: None }),
        };
        let is_forced = super::has_timers(self.sim.seed) && route == "PUT /jobs/{id}" && self.random.chance(30);
        if is_forced || matches!(change, JobChange::ForceDelete { .. }) {
            self.means(Ask::Force, EVER);
        }
        self.send(route, async move |engine| {
            if is_forced { engine.change_by_force(change, me()) } else { engine.change(change, me()) }.await
        });
    }

    /// Somebody looks for the cause of an alarm by a run with other parameters.
    fn try_by_hand(&mut self) -> Option<()> {
        let ledger = self.sim.witness.ledger.clone();
        let failing = ledger.occurrences().jobs_in_trouble().filter_map(|(job, _)| ledger.job(job));
        let job = any(&mut self.random, failing.filter(|job| !job.spec.parameters.is_empty()))?;
        let name = any(&mut self.random, job.spec.parameters.keys())?.clone();
        let value = if name == "A" { "by hand" } else { self.random.pick(&["1", "2", "x"]) };
        self.start(job.id, Some([(name, value.into())].into()));
        Some(())
    }

    /// Without `values`, it takes random ones.
    fn start(&mut self, job: JobId, values: Option<Values>) {
        // The oracle knows work by its due time. So a manual run avoids the times of schedules, and those of other manual runs.
        let controller = &self.sim.controllers[&self.controller];
        let due = controller.clock.wall(self.sim.now_ms);
        if due.0 % 500 == 0 || controller.life.as_ref().is_none_or(|life| life.engine.now().is_err()) {
            return;
        }
        self.job = Some(job);
        let is_with_flow = self.random.chance(50);
        if !is_with_flow || self.sim.witness.ledger.job(job).is_some_and(|job| !job.spec.after.is_empty()) {
            // The clock of the leader gives the due time.
            self.means(Ask::RunAlone, due.0 - 200..=due.0 + 10_000);
        }
        let me = self.with_key();
        let values = values.unwrap_or_else(|| self.values());
        self.send_for_time("POST /jobs/{id}/run", async move |engine| {
            let started = if is_with_flow { engine.trigger_flow(job, values, me) } else { engine.trigger(job, values, me) };
            Ok(Some(started.await?.run.scheduled_at))
        });
    }

    /// Skips and backfills.
    fn plan(&mut self, job: JobId) -> Option<()> {
        self.job = Some(job);
        match self.random.below(10) {
            0..=1 => {
                self.means(Ask::Cancel, self.now.0..=Ms::MAX);
                self.send("POST /jobs/{id}/skips", async move |engine| engine.skip(job, None, false, me()).await);
            }
            2 => {
                let at = self.sim.witness.ledger.marks(job).skips.keys().copied().next_back()?;
                self.send("DELETE /jobs/{id}/skips/{at}", async move |engine| engine.skip(job, Some(at), true, me()).await);
            }
            3..=6 => {
                let from = self.now - 4_000 - self.random.below(20_000) as i64;
                let until = self.now.min(from + 10_000);
                let only = self.random.pick(&[Only::All, Only::Missing, Only::Failed, Only::Failed]);
                self.means(if only == Only::All { Ask::Redo } else { Ask::Resume }, from.0..=until.0);
                let request = BackfillRequest { from, until, only, parallel_max: self.random.pick(&[1, 3]), dry_run: false };
                let me = self.with_key();
                self.send("POST /jobs/{id}/backfills", async move |engine| engine.start_backfill(job, request, me).await);
            }
            choice => {
                let Backfill { id, job_id, .. } = any(&mut self.random, self.sim.witness.ledger.open_backfills())?.progress;
                self.job = Some(job_id);
                let (route, action) = match choice {
                    7 => ("POST /backfills/{backfill}/pause", BackfillAction::Pause),
                    8 => ("POST /backfills/{backfill}/resume", BackfillAction::Resume),
                    _ => {
                        self.means(Ask::Cancel, Ms::MIN..=self.now.0);
                        ("POST /backfills/{backfill}/cancel", BackfillAction::Cancel)
                    }
                };
                self.send(route, async move |engine| engine.steer_backfill(id, action, me()).await);
            }
        }
        Some(())
    }

    fn cancel(&mut self) -> Option<()> {
        let run = any(&mut self.random, self.sim.witness.ledger.open_runs())?.clone();
        let is_with_flow = self.random.chance(40);
        self.job = Some(run.job);
        self.means(Ask::Cancel, run.scheduled_at.0..=run.scheduled_at.0);
        self.send("POST /runs/{run}/cancel", async move |engine| match engine.flow(run.id).await?.filter(|_| is_with_flow) {
            Some(flow) => engine.cancel_flow(&flow, me()).await,
            None => engine.cancel(run.id, me()).await.map(drop),
        });
        Some(())
    }

    fn repair(&mut self) -> Option<()> {
        let wants_failure = self.random.chance(70);
        let rows = self.sim.witness.history.rows.values().map(|(_, run)| run);
        let Run { id, job_id, scheduled_at, .. } = *any(&mut self.random, rows.filter(|run| run.state.is_failure() || !wants_failure))?;
        let me = self.with_key();
        let times = scheduled_at.0..=scheduled_at.0;
        self.job = Some(job_id);
        let mut steps = vec![job_id];
        if super::is_steered(self.sim.seed) && self.random.chance(30) {
            let ledger = &self.sim.witness.ledger;
            steps.extend(any(&mut self.random, ledger.later_steps(ledger.graph().root_of(job_id))).filter(|other| *other != job_id));
        }
        let (route, ask, request) = match self.random.below(12) {
            0 => ("POST /runs/{run}/repeat", Ask::Redo, RepairRequest::Repeat),
            1 => ("POST /runs/{run}/repeat", Ask::Redo, RepairRequest::RepeatFrom(steps)),
            2 => ("POST /runs/{run}/repeat", Ask::RedoOnly, RepairRequest::RepeatOnly(steps)),
            3..=4 => {
                let mut values = Values::from_iter(self.random.chance(20).then(|| ("A".into(), "by hand".into())));
                if !values.is_empty() {
                    values.extend(self.values());
                }
                (
                    "POST /runs/{run}/mark-done",
                    Ask::MarkDone,
                    RepairRequest::MarkDone { steps: Vec::new(), reason: "by hand".into(), values },
                )
            }
            10..=11 if super::repeats_rest(self.sim.seed) => ("POST /runs/{run}/repeat", Ask::Rest, RepairRequest::RepeatRest),
            choice => {
                let from = (choice == 5 || choice < 9 && super::is_steered(self.sim.seed)).then_some(job_id);
                self.means(if from.is_some() { Ask::Redo } else { Ask::Resume }, times);
                self.send("POST /runs/{run}/resume", async move |engine| {
                    engine.resume_flow(&engine.flow(id).await?.ok_or(EngineError::NoSuchRun)?, from, me).await
                });
                return Some(());
            }
        };
        self.means(ask, times);
        self.send(route, async move |engine| engine.repair(engine.plan_repair(id, request, &me).await?, me).await);
        Some(())
    }

    fn administer(&mut self) -> Option<()> {
        let worker = WorkerId("c".into());
        if self.sim.observer.as_ref()?.has_stays && self.random.chance(25) {
            let stay = self.random.pick(&[Stay::Permanent, Stay::Temporary, Stay::Expiring]);
            if stay == Stay::Temporary {
                self.means(Ask::Drain, EVER);
                self.sim.observer.as_mut()?.story.calls.extend(self.call.take());
            }
            return self.sim.give_stay(self.random.pick(&["a", "b", "c"]), stay);
        }
        match self.random.below(24) {
            0..=2 => {
                let until = Some(self.now + self.random.pick(&[1_000, 6_000]));
                let folder = self.folder(Some(Pause { reason: None, until }));
                self.means(Ask::PauseFolder, EVER);
                self.send("PATCH /folders/{path}", async move |engine| engine.set_folder(folder_path(), folder, me()).await);
            }
            3 => {
                let folder = self.folder(None);
                self.send("PUT /folders/{path}", async move |engine| engine.set_folder(folder_path(), folder, me()).await);
            }
            4 => self.send("DELETE /folders/{path}", async |engine| engine.set_folder(SPARE.into(), Folder::default(), me()).await),
            choice @ 5..=7 => self.put_lock(LOCK, choice as u32 - 5),
            8 => self.send("DELETE /locks/{name}", async |engine| engine.set_lock(SPARE.into(), None, me()).await),
            9 => self.send("DELETE /calendars/{name}", async |engine| {
                engine.set_calendar(CalendarChange { name: SPARE.into(), ..CalendarChange::default() }, me()).await
            }),
            10 => self.send("DELETE /targets/{target}", async |engine| {
                engine.change_notifications(NotificationsChange::Target { name: SPARE.into(), target: None }, me()).await
            }),
            11 => self.send("PUT /notifications", async |engine| {
                let rule = from_value(json!({"notify": {"to": [CHECK]}})).unwrap();
                engine.change_notifications(NotificationsChange::Announcements(rule), me()).await
            }),
            12 => {
                self.means(Ask::Drain, EVER);
                self.send("POST /workers/{worker}/drain", async |engine| engine.drain_worker(worker, true, me()).await);
            }
            13..=14 => self.send("DELETE /workers/{worker}/drain", async |engine| engine.drain_worker(worker, false, me()).await),
            15 => {
                let set = [("name".into(), self.random.pick(&["a", "c"]).into())].into();
                let change = LabelChange { set, remove: Vec::new(), reset: false };
                self.send("POST /workers/{worker}/labels", async |engine| engine.label_worker(worker, change, me()).await);
            }
            16..=17 => {
                let worker = self.sim.witness.ledger.ended_sessions().next()?.worker.clone();
                self.means(Ask::Drain, EVER);
                self.send("DELETE /workers/{worker}", async |engine| engine.forget_worker(worker, me()).await);
            }
            18 => self.send("POST /cluster/transfer", async |engine| engine.transfer_leadership(None, me()).await),
            _ => {
                let mut calendar = self.sim.witness.ledger.calendar(CALENDAR)?.calendar.clone();
                change_days(&mut calendar, &mut self.random, self.now);
                self.put_calendar(CALENDAR, calendar);
            }
        }
        Some(())
    }

    fn folder(&mut self, pause: Option<Pause>) -> Folder {
        let notify = json!({"to": ["team"]});
        self.sim.observer.as_mut().unwrap().story.folders.insert(folder_path(), notify.clone());
        Folder { is_paused_by_hand: pause.is_some(), pause, notify: from_value(notify).unwrap() }
    }

    fn put_lock(&mut self, name: &'static str, max: u32) {
        self.send("PUT /locks/{name}", async move |engine| engine.set_lock(name.into(), Some(Lock { max, per: Per::Cluster }), me()).await);
    }

    fn put_calendar(&mut self, name: &str, calendar: Calendar) {
        let change = CalendarChange { name: name.into(), calendar: Some(calendar), ..CalendarChange::default() };
        self.means(Ask::EditCalendar, EVER);
        self.send("PUT /calendars/{name}", async |engine| engine.set_calendar(change, me()).await);
    }

    fn put_target(&mut self, name: &str) {
        let kind = if name == CHECK { TargetKind::Healthchecks } else { TargetKind::Webhook };
        let target = Some(Target { kind, url: Some("https://example.com".into()), ..Target::default() });
        let change = NotificationsChange::Target { name: name.into(), target };
        self.send("PUT /targets/{target}", async |engine| engine.change_notifications(change, me()).await);
    }
}

fn folder_path() -> String {
    FOLDER.trim_end_matches('/').into()
}
