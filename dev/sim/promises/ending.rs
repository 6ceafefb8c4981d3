//! The end of a history: all work ends, and users look at the results before and after a restart.

use std::collections::{BTreeMap, BTreeSet};

use chrono_flow_engine::gate::wait_of;
use chrono_flow_interface::{ClusterApi, JobChange, OccurrenceQuery, OccurrencesApi};
use chrono_flow_model::level::OCCURRENCES;
use chrono_flow_model::{Backfill, BackfillAction, BackfillState, JobId, JobSpec, Run, RunState, Trigger, UnixMs};
use chrono_flow_test_support::promises::{Answer, Ask, Call, Look, Ms, Shown, Story};
use serde_json::json;
use tokio::sync::oneshot;

use crate::disk::Loss;
use crate::mending::Mend;
use crate::sim::Sim;

use super::coverage::{Coverage, fields_set};
use super::jobs::TARGETS;
use super::observer::Observer;

const END_MS_MAX: u64 = 400_000;
/// The timers of a job may run one at a time, each with its retries and later steps.
const TIMER_MS_MAX: u64 = 30_000;
/// After a clock that was hours ahead, the advised backfill is larger. It would take hours too, so the admin cancels it.
const BACKFILL_TIMES_MAX: u64 = 300;
const NEEDS_MS_MAX: u64 = 10_000;
/// A new leader has judged a deadline within this time.
const JUDGING_MS: u64 = 8_000;
/// Some histories go on until a job counts as hanging.
const LONG_EVERY: u64 = 59;
const LONG_MS: u64 = 350_000;

impl Sim {
    pub(super) async fn end_story(&mut self) -> (Story, Coverage) {
        self.is_calm = true;
        self.heal();
        self.await_leader().await;
        self.remove_wiped().await;
        if self.seed.is_multiple_of(LONG_EVERY) {
            self.let_jobs_hang().await;
        }
        self.let_work_end().await;
        self.store.lock().unwrap().is_instant = true;
        if super::is_steered(self.seed) {
            self.observer.as_mut().unwrap().story.deadlines_until = self.now().0;
            self.run_until(self.now_ms + JUDGING_MS).await;
        }
        let query = OccurrenceQuery { until: Some(self.now()), limit: 1_000, ..OccurrenceQuery::default() };
        let before = self.look(query.clone()).await;
        for id in self.members() {
            self.crash(id, Loss::Everything, self.now_ms + 20);
        }
        let after = self.look(OccurrenceQuery { limit: 30, ..query }).await;

        let mut observer = self.observer.take().unwrap();
        let coverage = coverage(&observer);
        self.complete(&mut observer);
        self.check_stored_timers(&observer.story);
        (Story { looks: vec![before, after], targets: TARGETS.map(String::from).into(), ..observer.story }, coverage)
    }

    /// Open alarms get their reminders meanwhile.
    async fn let_jobs_hang(&mut self) {
        self.let_work_end().await;
        self.await_leader().await;
        for (overlap, fan_out) in [("skip", json!(null)), ("replace", json!(null)), ("queue_one", json!({"shards": 2}))] {
            let spec = json!({
                "name": overlap, "schedule": "*/10 * * * * *", "command": "900000 0 0", "timeout_s": LONG_MS / 1_000,
                "overlap": overlap, "fan_out": fan_out, "notify": {"to": [TARGETS[0]], "on": ["missed"]},
            });
            self.change(self.leader().unwrap(), JobChange::Create(serde_json::from_value(spec).unwrap()));
        }
        // The next fire always replaces the retry.
        let spec = json!({
            "name": "retry", "schedule": "*/10 * * * * *", "command": "30 100 0", "overlap": "replace",
            "retry": {"max_attempts": 2, "backoff_s": 60}, "notify": {"to": [TARGETS[0]], "on": ["failure"]},
        });
        self.change(self.leader().unwrap(), JobChange::Create(serde_json::from_value(spec).unwrap()));
        self.run_until(self.now_ms + LONG_MS).await;
    }

    async fn await_leader(&mut self) {
        let until_ms = self.now_ms + 20_000;
        while self.leader().is_none() || !self.witness.ledger.has_begun() {
            self.run_until(self.now_ms + 20).await;
            check!(LeaderElected, self.now_ms < until_ms, "no leader within 20 s");
        }
    }

    /// Pauses all schedules, and waits until nothing has happened for some seconds.
    async fn let_work_end(&mut self) {
        let began_ms = self.now_ms;
        let mut least = (self.witness.ledger.timers().len(), 0);
        let mut until_ms = began_ms + END_MS_MAX + least.0 * TIMER_MS_MAX;
        let mut quiet_s = 0;
        while quiet_s < 3 {
            self.await_leader().await;
            let leader = self.leader().unwrap();
            let ledger = self.witness.ledger.clone();
            let jobs = ledger.jobs_after(JobId(0)).map(|job| job.unpack());
            let roots = Vec::from_iter(jobs.filter(|job| job.spec.is_enabled && job.spec.after.is_empty()));
            // While timers wait, schedules can pile up flows at a slow step. Such a backlog gets more time, as long as it shrinks.
            let left = (ledger.timers().len(), ledger.open_flows().count());
            if left < least {
                least = left;
                until_ms = until_ms.max(self.now_ms + END_MS_MAX);
            }
            let with_timers = self.free_timers(self.now_ms - began_ms);
            let open = (ledger.open_runs().next(), ledger.waiting().next(), ledger.open_flows().next(), ledger.open_backfills().next());
            let waits =
                || Vec::from_iter(ledger.open_runs().map(|run| (run.id, run.job, run.trigger, wait_of(&ledger, run.id, self.now()))));
            check!(RunsEnd, self.now_ms < until_ms, "work never ends: {open:?} {:?} {:#?}", ledger.timers().all().next(), waits());
            let has_containers = self.workers.iter().any(|it| it.agent.is_some() && !it.containers.backend.containers.is_empty());
            let is_back = !has_containers && self.workers.iter().all(|worker| worker.commands().next().is_none());
            let is_recorded =
                ledger.unrecorded_len() == 0 && !ledger.health().is_replacing_ledger() && ledger.health().doubted().next().is_none();
            let is_quiet = matches!(open, (None, None, None, None)) && roots.is_empty() && with_timers.is_empty() && is_recorded && is_back;
            quiet_s = if is_quiet { quiet_s + 1 } else { 0 };

            if (until_ms - self.now_ms) % 10_000 < 1_000 {
                self.open_gates(leader);
                // Runs that a wrong clock has opened wait for its time, and a trouble asks the admin to lift that (PROTOCOL H4).
                if ledger.waits_until(self.now()).is_some() {
                    self.mend_at(self.now_ms, Mend::Forgive);
                }
            }
            roots
                .into_iter()
                .filter(|job| !with_timers.contains(&job.id))
                .for_each(|job| self.write_job(job.id, JobSpec { is_enabled: false, ..job.spec }));
            for Backfill { id, job_id, from, until, state, total, .. } in ledger.open_backfills().map(|open| open.progress.clone()) {
                // A backfill pauses again and again at a time that a lost ledger has left unknown.
                let is_stuck = state == BackfillState::Paused && !self.witness.earlier.is_empty();
                if (is_stuck || total > BACKFILL_TIMES_MAX) && self.now_ms - began_ms > END_MS_MAX / 2 {
                    let call = Call { at: self.now().0, ask: Ask::Cancel, job: Some(job_id.0), times: from.0..=until.0 };
                    self.observer.as_mut().unwrap().story.calls.push(call);
                    self.steer(leader, id, BackfillAction::Cancel);
                } else {
                    self.steer(leader, id, BackfillAction::Resume);
                }
            }
            self.run_until(self.now_ms + 1_000).await;
        }
    }

    /// Timers wait without limit. So this resumes the jobs of their flows, and at last removes `needs`. Returns their roots.
    fn free_timers(&mut self, waited_ms: u64) -> BTreeSet<JobId> {
        let ledger = self.witness.ledger.clone();
        let open = ledger.open_runs().map(|run| (run.id, run.job)).chain(ledger.waiting().map(|fire| (fire.id, fire.job)));
        let jobs = open.filter(|(run, _)| ledger.key_of(*run).is_some()).map(|(_, job)| job).chain(ledger.timers().jobs());
        let roots = BTreeSet::from_iter(jobs.map(|job| ledger.graph().root_of(job)));
        for job in ledger.jobs_after(JobId(0)).map(|job| job.unpack()).filter(|job| roots.contains(&ledger.graph().root_of(job.id))) {
            let mut spec = JobSpec { is_enabled: true, ..job.spec.clone() };
            spec.needs.retain(|_| waited_ms < NEEDS_MS_MAX);
            // The schedule stays on for the timers. With a higher priority, it could keep a lock from their steps for ever.
            spec.priority = if waited_ms < NEEDS_MS_MAX { spec.priority } else { 0 };
            if spec != job.spec {
                self.write_job(job.id, spec);
            }
        }
        roots
    }

    async fn look(&mut self, mut query: OccurrenceQuery) -> Look {
        self.await_leader().await;
        let ledger = &self.witness.ledger;
        let with_health = ledger.jobs_after(JobId(0)).filter(|_| ledger.level() >= OCCURRENCES);
        let mut look = Look { failures: with_health.map(|job| (job.head().id.0, 0)).collect(), ..Look::default() };
        let (reply, mut answer) = oneshot::channel();
        self.ask(self.leader().unwrap(), async move |engine, _| {
            engine.catch_up().await;
            look.undone_timers = look.failures.clone();
            for (job, health) in engine.jobs_in_trouble(None).iter() {
                look.failures.insert(job.0, u64::from(health.failures()) - health.timers());
                look.undone_timers.insert(job.0, health.timers());
            }
            loop {
                let page = engine.occurrences(query.clone()).await.expect("a page of occurrences");
                look.occurrences.extend(page.occurrences.iter().map(|it| Shown::of(&json!(it))));
                query.after = page.next;
                if page.next.is_none() {
                    return drop(reply.send(look));
                }
            }
        });
        for _ in 0..END_MS_MAX / 20 {
            self.run_until(self.now_ms + 20).await;
            if let Ok(look) = answer.try_recv() {
                return look;
            }
        }
        violated!(OneAnswer, "the list of occurrences has no end")
    }

    /// Adds the answers to calls, the runs that were given up, and the gaps in the record.
    fn complete(&self, Observer { story, requests, runs, timer_calls, desk, .. }: &mut Observer) {
        story.calls.extend(requests.iter().filter_map(|request| request.lock().unwrap().call.take()));
        story.timer_calls.extend(timer_calls.lock().unwrap().drain(..).map(|(call, _)| call));
        desk.add_to(story);
        let history = &self.witness.history;
        let lost = history.lost.iter().filter_map(|run| history.rows.get(run));
        story.losses.extend(lost.map(|(_, run)| (run.job_id.0, run.scheduled_at.0)));
        // A manual run that never began its flow is on record as one without later steps, and is repaired as such.
        let store = self.store.lock().unwrap();
        // Its repair may have begun before a restore of the database took its row.
        let lost_rows = store.undone.iter().filter_map(|run| history.rows.get(run)).map(|(_, run)| run);
        let rows = store.kept.rows.values().map(|(_, run)| run).chain(lost_rows);
        let unstarted = rows.filter(|run| run.trigger == Trigger::Manual && run.flow.is_none() && run.started_at.is_none());
        for Run { job_id, scheduled_at: UnixMs(due), .. } in unstarted {
            story.calls.push(Call { at: *due, ask: Ask::RunAlone, job: Some(job_id.0), times: *due..=*due });
        }
        // The oracle can't tell a manual run from another one of its instant, or from a fire. Users aim past them, but requests take time.
        let fires = history.rows.values().filter(|(_, run)| matches!(run.trigger, Trigger::Schedule | Trigger::CatchUp));
        let mut instants = BTreeSet::from_iter(fires.map(|(_, run)| run.scheduled_at.0));
        let manual = history.rows.values().filter(|(_, run)| run.trigger == Trigger::Manual).map(|(_, run)| run.scheduled_at.0);
        story.gaps.extend(manual.filter(|due| !instants.insert(*due) || due % 500 == 0).map(|due| due..=due));
        let timers = history.rows.values().filter(|(_, run)| run.trigger.is_timer()).map(|(_, run)| run.scheduled_at.0);
        let timers = timers.chain(story.timer_calls.iter().filter_map(|call| call.edit.due()));
        story.gaps.extend(timers.filter(|due| instants.contains(due) || due % 1_000 == 0).map(|due| due..=due));
        for (command, run) in story.commands.iter_mut().zip(runs.iter().map(|launch| &launch.run)) {
            let has_own_end = history.rows.get(run).is_some_and(|(_, row)| matches!(row.state, RunState::Succeeded | RunState::Failed));
            command.was_given_up = !has_own_end || history.lost.contains(run);
        }
        for launch in runs.iter().filter(|it| it.spec.container.is_some() && !history.lost.contains(&it.run)) {
            let row = store.kept.rows.get(&launch.run).filter(|(_, row)| row.exit_code.is_some() && self.witness.earlier.is_empty());
            check!(HistoryRecorded, row.is_none_or(|(_, row)| row.image_digest.is_some()), "{row:?} lacks its digest");
        }
        for (_, row) in store.undone.iter().filter_map(|run| history.rows.get(run)) {
            story.gaps.push(row.skipped_from.unwrap_or(row.scheduled_at).0..=row.scheduled_at.0);
        }
        story.gaps.extend(self.witness.earlier.last().map(|run| Ms::MIN..=run.instant().0));
        story.outage_end = history.begun_after.map(|at| at.0);
        // These times are still to come, or have come twice (PROTOCOL H4, H5).
        story.gaps.extend(self.witness.were_clocks_wrong.then_some(Ms::MIN..=Ms::MAX - 1));
        story.were_clocks_wrong = self.witness.were_clocks_wrong;
        if !story.were_clocks_wrong && self.witness.earlier.is_empty() {
            super::requests::check_retries(runs, &story.commands, history);
        }
    }

    /// A timer of a lost ledger runs or is listed as unknown, unless it was changed.
    fn check_stored_timers(&self, story: &Story) {
        let store = self.store.lock().unwrap();
        store.check_timers_ended();
        for timer in store.kept.inherited.iter().filter(|timer| self.witness.ledger.has_job(timer.job)) {
            let is_changed = story.timer_calls.iter().any(|it| it.key == timer.key && matches!(it.answer, Answer::Changed | Answer::None));
            let has_row = store.kept.rows.contains_key(&timer.run_id()) || store.undone.contains(&timer.run_id());
            check!(TimersRecorded, has_row || is_changed, "a new ledger has dropped {timer:?}");
        }
    }
}

/// A call about no job meets all flows.
fn coverage(observer: &Observer) -> Coverage {
    let roots = observer.story.roots();
    let mut flows: BTreeMap<i64, BTreeSet<String>> = BTreeMap::new();
    for (job, versions) in &observer.story.jobs {
        flows.entry(roots[job]).or_default().extend(versions.iter().flat_map(|it| fields_set(&it.spec)));
    }
    let mut coverage = Coverage::default();
    for (root, mut features) in flows {
        let requests = observer.requests.iter().map(|request| request.lock().unwrap());
        features.extend(
            requests.filter(|it| it.is_accepted && it.job.is_none_or(|job| roots.get(&job.0) == Some(&root))).map(|it| it.route.into()),
        );
        coverage.flows.push(features);
    }
    coverage
}
