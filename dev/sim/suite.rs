//! Runs histories with fixed seeds, and checks that the same seed gives the same history.

use chrono_flow_consensus::MemberRole;
use chrono_flow_interface::{ClockApi, ClusterApi, JobChange, WorkersApi};
use chrono_flow_model::limits::LOST_AFTER_S_DEFAULT;
use chrono_flow_model::{JobSpec, Overlap, WorkerState};
use chrono_flow_rpc::services::peer::MembersWish;
use uuid::Uuid;

use crate::checks::{Aftermath, Outcome};
use crate::clocks::DAY;
use crate::controller::{Controller, FEW_UNRECORDED};
use crate::disk::Loss;
use crate::faults::Trouble;
use crate::flows;
use crate::mending::Mend;
use crate::network::Weather;
use crate::random::{OnPanic, seeds};
use crate::shrink::{self, CALENDARS_EVERY, Storm};
use crate::sim::Sim;
use crate::users::JOBS_MAX;
use crate::worker::Worker;

/// The longest allowed pause of a job that fires every second, after all faults: 2 s, plus the differences between clocks and the steps of
/// this check.
const SILENCE_MS_MAX: u64 = 2_100;

/// Runs a complete history without flows. With `focus`, it has more faults of that kind.
pub fn live_with(seed: u64, focus: Option<Trouble>) -> Outcome {
    live_in(seed, &Storm::with(focus))
}

pub fn live_in(seed: u64, storm: &Storm) -> Outcome {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_time().start_paused(true).build().expect("a runtime");
    runtime.block_on(async {
        let mut sim = Sim::new(seed, storm);
        let start_ms = sim.now_ms;
        sim.run_until(start_ms + 1_500).await;
        sim.run_until(start_ms + storm.ms).await;
        let outcome = sim.come_to_rest().await;
        Outcome { simulated_ms: outcome.simulated_ms - start_ms, ..outcome }
    })
}

impl Sim {
    pub async fn come_to_rest(&mut self) -> Outcome {
        self.is_calm = true;
        let aftermath = self.aftermath();
        self.heal();
        let healed_ms = self.now_ms;
        self.trace("heal", 0, 0);
        while self.leader().is_none() {
            self.run_until(self.now_ms + 20).await;
            check!(LeaderElected, self.now_ms < healed_ms + 10_000, "no leader within 10 s");
        }
        let leader_ms = self.now_ms - healed_ms;
        self.leader().into_iter().for_each(|leader| self.drain(leader, false));
        self.remove_wiped().await;
        // Deciding stops while too much is unrecorded (PROTOCOL B10), and the limit is low here.
        while self.witness.ledger.unrecorded_len() > FEW_UNRECORDED / 2 {
            self.run_until(self.now_ms + 100).await;
            check!(RecorderCatchesUp, self.now_ms < healed_ms + 120_000, "what waits is not recorded within 120 s");
        }
        let recorded_ms = self.now_ms - healed_ms;
        // A worker that is gone for good or has lost its disk keeps its runs until its session ends.
        while self.witness.ledger.sessions().any(|session| !self.lives(session.data_dir)) {
            self.run_until(self.now_ms + 100).await;
            check!(DeadSessionsEnd, self.now_ms < healed_ms + 120_000, "the session of a process that is gone does not end");
        }
        if self.users.jobs_max > JOBS_MAX {
            // These jobs use all slots.
            self.let_backfills_end().await;
            self.let_flows_end().await;
            self.delete_all();
            self.rest().await;
        }
        self.backfill_slow_job();
        let (taken_ms, silence_ms) = self.probe().await;
        self.run_until(self.now_ms + 3_000).await;
        check_eq!(RecorderCatchesUp, self.witness.ledger.changes().count(), 0, "changes are never recorded");
        self.check_jobs();
        self.let_backfills_end().await;
        self.let_flows_end().await;
        self.delete_all();
        self.run_until(self.now_ms + 10_000).await;
        self.edit_idle_calendar().await;
        self.rest().await;
        self.check_jobs();
        let ledger = &self.witness.ledger;
        check_eq!(ChangesAccepted, ledger.job_count(), 0, "the ledger still has jobs");
        check_eq!(RunsEnd, ledger.open_runs().count(), 0, "a run never ends: {:#?}", ledger.open_runs().next());
        check_eq!(RunsEnd, ledger.waiting().count(), 0, "a fire waits for ever");
        check_eq!(RecorderCatchesUp, self.outputs_to_fetch(), 0, "an output is neither fetched nor given up");
        check_eq!(RecorderCatchesUp, ledger.unrecorded_len(), 0, "something is never recorded");
        let members = self.members();
        for controller in self.controllers.values().filter(|it| members.contains(&it.id)) {
            let replica = controller.ledger().expect("all are up");
            check_eq!(ControllersCatchUp, replica.applied(), ledger.applied(), "node {} lags behind", controller.id);
            self.witness.compare(controller.id, &replica);
        }
        self.check_history();
        self.check_members();
        let fires = (self.witness.history.check_fates(&self.witness.earlier) + self.check_calendars()) as u64;
        Outcome {
            digest: self.digest(),
            fires,
            starts: self.witness.starts,
            packets: self.packets,
            simulated_ms: self.now_ms,
            leader_ms,
            recorded_ms,
            taken_ms,
            silence_ms,
            aftermath,
            calendars: self.witness.calendars.as_ref().map(|oracle| oracle.counts).unwrap_or_default(),
            counts: self.witness.oracle.as_ref().map(|oracle| oracle.counts).unwrap_or_default(),
        }
    }

    /// Whether the worker with this data directory is running or will return.
    fn lives(&self, data_dir: Uuid) -> bool {
        let is_up = |it: &Worker| it.agent.is_some() || it.restarts_at_ms.is_some();
        self.workers.iter().any(|it| it.data_dir == data_dir && is_up(it))
    }

    async fn rest(&mut self) {
        let (began_ms, mut patience_ms) = (self.now_ms, 200_000);
        while !self.is_at_rest() && self.now_ms < began_ms + patience_ms {
            // A run of a lost ledger, whose job is lost too, waits for its worker as long as by default.
            let ledger = &self.witness.ledger;
            if ledger.open_runs().any(|run| self.witness.earlier.contains(&run.id) && ledger.is_unreachable(run)) {
                patience_ms = 200_000 + u64::from(LOST_AFTER_S_DEFAULT) * 1_000;
            }
            self.run_until(self.now_ms + 2_000).await;
        }
    }

    fn is_at_rest(&self) -> bool {
        let ledger = &self.witness.ledger;
        let is_even = |it: &crate::controller::Controller| it.ledger().is_some_and(|replica| replica.applied() == ledger.applied());
        let is_idle = ledger.job_count() == 0 && ledger.open_runs().next().is_none() && ledger.waiting().next().is_none();
        let members = self.members();
        let is_recorded = ledger.unrecorded_len() == 0 && self.outputs_to_fetch() == 0;
        is_idle && is_recorded && self.controllers.values().filter(|it| members.contains(&it.id)).all(is_even)
    }

    /// The missing outputs whose workers are connected.
    fn outputs_to_fetch(&self) -> usize {
        let ledger = &self.witness.ledger;
        ledger.missing_outputs().filter(|(_, output)| ledger.sessions().any(|session| session.worker == output.worker)).count()
    }

    /// Describes the state, in case nothing fires.
    fn how_it_is(&self) -> String {
        let leader = self.leader().and_then(|id| self.controllers[&id].life.as_ref());
        let troubles = leader.map(|life| life.engine.cluster().troubles);
        let ledger = &self.witness.ledger;
        let (behind_ms, held) = (self.now_ms as i64 - ledger.watermark().since(DAY), ledger.unrecorded_len());
        format!("{troubles:?}, watermark {behind_ms} ms behind, {held} runs to be recorded, {} open", ledger.open_runs().count())
    }

    /// The state when the faults are repaired.
    fn aftermath(&self) -> Aftermath {
        let is_clock = |mend: &Mend| matches!(mend, Mend::Clock(_));
        let doubts = |it: &Controller| it.life.as_ref().is_some_and(|life| life.engine.now().is_err());
        let is_off = |it: &Controller| {
            let workers = it.life.as_ref().map(|life| life.engine.workers()).unwrap_or_default();
            workers.iter().any(|worker| worker.state == WorkerState::BadClock)
        };
        if self.mends.values().flatten().any(is_clock) || self.controllers.values().any(|it| doubts(it) || is_off(it)) {
            return Aftermath::Clocks;
        }
        let sessions = self.workers.iter().filter_map(|worker| worker.agent.as_ref()?.runs.session());
        let is_open = |session| self.witness.ledger.session(session).is_some();
        if sessions.into_iter().any(is_open) { Aftermath::Nothing } else { Aftermath::Sessions }
    }

    /// Creates a job that fires every second. Returns how long it takes until the ledger has it, and its longest pause after that.
    async fn probe(&mut self) -> (u64, u64) {
        let mut spec = JobSpec::new("probe", "* * * * * *", "30 0 0");
        spec.overlap = Overlap::Allow;
        // Runs on a worker that is gone or was wiped end only after this time.
        spec.lost_after_s = 20;
        let made_ms = self.now_ms;
        // A clock that was wrong must stay right for 10 s (PROTOCOL H2). That can concern all voters that are left.
        let is_good = |id| self.controllers[&id].life.as_ref().is_some_and(|life| life.engine.now().is_ok());
        let mut members = self.leader().and_then(|id| self.controllers[&id].status()).into_iter().flat_map(|status| &status.members);
        let until_ms = made_ms + if members.any(|it| it.role == MemberRole::Voter && is_good(it.id)) { 5_000 } else { 15_000 };
        while self.job_named("probe").is_none() {
            check!(ChangesAccepted, self.now_ms < until_ms, "the probe does not come into the ledger: {}", self.how_it_is());
            // A refused request is retried. The leader's clock may have become right just now, or a deposed leader may just have noticed.
            if let Some(leader) = self.leader() {
                self.change(leader, JobChange::Create(spec.clone()));
            }
            self.run_until(self.now_ms + 500).await;
        }
        let job = self.job_named("probe").expect("just seen");
        let (job, from_ms) = (job.id, job.effective_from.since(DAY) as u64);
        let began_ms = self.now_ms;
        let (mut last_ms, mut silence_ms) = (from_ms.max(began_ms), 0);
        while self.now_ms < began_ms + 20_000 {
            self.run_until(self.now_ms + 20).await;
            let started_ms = self.witness.last_starts.get(&job).copied().unwrap_or(began_ms);
            silence_ms = silence_ms.max(self.now_ms.saturating_sub(last_ms));
            last_ms = last_ms.max(started_ms);
        }
        check!(NewJobFires, last_ms + 3_000 > self.now_ms, "the probe does not fire any more: {}", self.how_it_is());
        (began_ms - made_ms, silence_ms)
    }
}

#[test]
fn whatever_happens_every_fire_has_one_fate_and_nothing_starts_twice() {
    let started = std::time::Instant::now();
    let storm = Storm::of_environment();
    let mut all: Vec<Outcome> = Vec::new();
    for seed in seeds(30) {
        let _name_the_seed = OnPanic(seed);
        let outcome = shrink::live(seed, &storm);
        println!("seed {seed}: {outcome:?}");
        all.push(outcome);
    }
    let sum = |of: fn(&Outcome) -> u64| all.iter().map(of).sum::<u64>();
    let simulated_s = sum(|outcome| outcome.simulated_ms) / 1_000;
    let rate = simulated_s as f64 / started.elapsed().as_secs_f64();
    let worst = |aftermath: Aftermath| {
        let of_kind = || all.iter().filter(|outcome| outcome.aftermath == aftermath);
        (of_kind().count(), of_kind().map(|outcome| outcome.silence_ms).max().unwrap_or(0))
    };
    let [(_, plain_ms), (clocks, clocks_ms), (sessions, sessions_ms)] =
        [Aftermath::Nothing, Aftermath::Clocks, Aftermath::Sessions].map(worst);
    let taken_ms = all.iter().map(|outcome| outcome.taken_ms).max().unwrap_or(0);
    let (fires, starts) = (sum(|outcome| outcome.fires), sum(|outcome| outcome.starts));
    println!("{} seeds, {fires} fires, {starts} starts, {simulated_s} s simulated, {rate:.0} times real time", all.len());
    let (flows, resumes) = (sum(|it| it.counts.flows), sum(|it| it.counts.resumes));
    let (steps, parts) = (sum(|it| it.counts.steps), sum(|it| it.counts.parts));
    let (values, locks, needs) = (sum(|it| it.counts.with_values), sum(|it| it.counts.with_locks), sum(|it| it.counts.with_needs));
    println!("{flows} flows, {resumes} resumes; started {steps} steps, {parts} parts, {values} with values, {locks} locks, {needs} needs");
    let (on, back, skips) = (sum(|it| it.calendars.moved_on), sum(|it| it.calendars.moved_back), sum(|it| it.calendars.skips));
    let (backfilled, covered) = (sum(|it| it.calendars.backfilled), sum(|it| it.calendars.covered));
    println!("{on} fires moved on, {back} back, {skips} skips; started {backfilled} for backfills, {covered} with a last success");
    // For scripts/soak.
    let elapsed_ms = started.elapsed().as_millis();
    println!(
        "total {} {fires} {starts} {simulated_s} {elapsed_ms} {plain_ms} {clocks} {clocks_ms} {sessions} {sessions_ms} {taken_ms} {flows}",
        all.len()
    );
    for (seed, outcome) in seeds(30).zip(&all) {
        let is_quick = outcome.aftermath != Aftermath::Nothing || outcome.silence_ms <= SILENCE_MS_MAX;
        assert!(is_quick, "seed {seed}: a job was silent for {} ms after the heal", outcome.silence_ms);
    }
    assert!(all.len() < 10 || fires > 50 * all.len() as u64, "the histories are too quiet to show anything");
    // New seeds can lack a rare kind of work by chance. The fixed ones show that the workload has it.
    let is_whole = seeds(30).eq(1..=30);
    let has_all = ![resumes, steps, parts, values, locks, needs].contains(&0);
    assert!(!is_whole || storm.flows_every == 0 || storm.calendars_every == 1 || has_all, "the flows are too quiet to show anything");
    let has_all = ![on, back, skips, backfilled, covered].contains(&0);
    assert!(!is_whole || storm.calendars_every == 0 || has_all, "the calendars are too quiet to show anything");
}

/// Each of these has a meeting that only one history in hundreds has.
#[test]
fn rare_histories_keep_all_rules() {
    use Trouble::*;
    for (seed, focus, flows_every) in [
        (2_007_002, CutsPowerAtAWrite, 2), // A deposed leader wakes, and gets the end of a run that has moved meanwhile.
        (2_043_027, ForgivesClocks, 2),    // A session has ended in the future, and its runs wait for their worker.
        (1_171, IsolatesWorker, 1),        // The only worker with room in a lock is not heard yet.
        (880_100, KillsWorker, 2),         // A part is assigned twice, and its job loses and regains a parameter.
        (943_020, ForgivesClocks, 2),      // A part waits for a closed lock, and its sibling has ended in the future.
        (936_004, RecorderStalls, 2),      // A late success ends a retry that has fanned out.
        (940_005, RestoresStore, 2),       // A backfill passes over a time that the history has lost.
        (930_021, SetsClockWhileAsking, 2), // The clocks of all members were wrong.
    ] {
        let _name_the_seed = OnPanic(seed);
        live_in(seed, &Storm { flows_every, calendars_every: CALENDARS_EVERY, ..Storm::with(Some(focus)) });
    }
    // A late success follows the cancellation of its retry, which had fanned out. Then the flow is resumed.
    live_in(500_474_288, &Storm { flows_every: 2, calendars_every: CALENDARS_EVERY, ..Storm::with(None) });
}

/// The lease of the new session is over when the worker reads the answer.
#[test]
fn a_worker_that_is_frozen_while_it_opens_a_session_opens_another() {
    without_faults(async |sim| {
        sim.run_until(5_000).await;
        let newest = |sim: &Sim| sim.witness.ledger.sessions().map(|session| session.id).max();
        let before = newest(sim);
        sim.workers[0].die();
        sim.worker_is_down(0, sim.now_ms);
        while newest(sim) == before {
            sim.run_until(sim.now_ms + 1).await;
            assert!(sim.now_ms < 10_000, "the worker gets no session after its restart");
        }
        sim.workers[0].agent_paused_until_ms = sim.now_ms + 120_000;
        sim.run_until(sim.now_ms + 125_000).await;
        assert!(sim.workers[0].agent.as_ref().unwrap().runs.session().is_some(), "the worker stays without a session");
    });
}

/// Neither of them may decide, so they must not hand the leadership back and forth.
#[test]
fn two_of_five_controllers_with_wrong_clocks_let_a_third_one_lead() {
    for wrong in [[1, 2], [2, 1], [4, 5], [5, 1]] {
        without_faults(async |sim| {
            // All followers are equally up to date.
            sim.network.weather.delay_ms_max = 0;
            sim.run_until(5_000).await;
            sim.wish(wrong[0], MembersWish::Transfer { to: Some(wrong[0]) });
            sim.run_until(8_000).await;
            assert_eq!(sim.leader(), Some(wrong[0]));
            for id in wrong {
                let controller = sim.controllers.get_mut(&id).unwrap();
                controller.clock.jump(60_000);
                controller.is_clock_excused = true;
            }
            sim.run_until(11_000).await;
            assert!(sim.leader().is_some_and(|id| !wrong.contains(&id)), "{wrong:?} have wrong clocks, and {:?} leads", sim.leader());
            sim.probe().await;
        });
    }
}

/// The witness checks the gaps. Two controllers are down, so no majority outvotes the leader at once.
#[test]
fn a_clock_that_jumps_back_hides_no_fires_of_a_lost_ledger() {
    without_faults(async |sim| {
        sim.run_until(5_000).await;
        sim.probe().await;
        sim.found_anew();
        while !sim.witness.ledger.has_begun() {
            sim.run_until(sim.now_ms + 10).await;
        }
        sim.run_until(sim.now_ms + 2_000).await;
        assert!(sim.witness.ledger.health().is_replacing_ledger());
        let leader = sim.leader().unwrap();
        for id in (1..=5).filter(|id| *id != leader).take(2) {
            sim.crash(id, Loss::Everything, sim.now_ms + 3_000);
        }
        sim.run_until(sim.now_ms + 100).await;
        let controller = sim.controllers.get_mut(&leader).unwrap();
        controller.clock.jump(-3_600_000);
        controller.is_clock_excused = true;
        sim.run_until(sim.now_ms + 15_000).await;
        assert!(!sim.witness.ledger.health().is_replacing_ledger());
    });
}

/// The new ledger has recorded no change yet, so only its mark shows that the database is an older copy (PROTOCOL F6).
#[test]
fn a_new_ledger_notices_a_restore_before_its_first_change() {
    without_faults(async |sim| {
        sim.run_until(5_000).await;
        sim.probe().await;
        let older_copy = sim.store.lock().unwrap().kept.clone();
        let probe = sim.job_named("probe").unwrap();
        sim.write_job(probe.id, JobSpec { is_enabled: false, ..probe.spec });
        sim.run_until(sim.now_ms + 5_000).await;
        sim.found_anew();
        sim.run_until(sim.now_ms + 10_000).await;
        assert!(sim.job_named("probe").is_some_and(|probe| !probe.spec.is_enabled));

        sim.store.lock().unwrap().restore(older_copy);
        // The next leader claims the copy.
        sim.crash(sim.leader().unwrap(), Loss::Everything, sim.now_ms + 3_000);
        sim.run_until(sim.now_ms + 10_000).await;
        // The recorder compares the positions when it writes.
        sim.change(sim.leader().unwrap(), JobChange::Create(JobSpec::new("next", "@yearly", "30 0 0")));
        sim.run_until(sim.now_ms + 10_000).await;
        sim.check_jobs();
    });
}

/// Runs a test on five controllers, without random faults and without users.
fn without_faults(test: impl AsyncFnOnce(&mut Sim)) {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_time().start_paused(true).build().expect("a runtime");
    runtime.block_on(async {
        let mut sim = Sim::new(1_000, &Storm { ms: 0, kinds: Default::default(), ..Storm::with(None) });
        sim.is_calm = true;
        test(&mut sim).await;
    });
}

#[test]
fn one_seed_gives_one_history() {
    let first = flows::live(1_001);
    assert_eq!(first.digest, flows::live(1_001).digest);
    assert_ne!(first.digest, flows::live(1_002).digest);
}

/// The round trip between members takes 200 ms. Repeated requests must not prevent progress.
#[test]
fn members_that_are_far_from_each_other_go_on() {
    without_faults(async |sim| {
        sim.network.weather = Weather { drop_percent: 0, duplicate_percent: 0, delay_ms_min: 100, delay_ms_max: 10 };
        while sim.leader().is_none() {
            sim.run_until(sim.now_ms + 20).await;
            assert!(sim.now_ms < 20_000, "nobody is elected");
        }
        sim.run_until(sim.now_ms + 10_000).await;
        let (leader, (_, silence_ms)) = (sim.leader(), sim.probe().await);
        assert!(silence_ms <= SILENCE_MS_MAX, "a job was silent for {silence_ms} ms");
        assert_eq!(sim.leader(), leader, "nobody else is elected meanwhile");
    });
}
