//! Simulated guardians that have outlived their workers, the fault that makes them, and their checks (PROTOCOL D3, E6).

use std::collections::{BTreeMap, BTreeSet};

use chrono_flow_agent::recover::Past;
use chrono_flow_agent::runs::{Ending, KeptEvent, KeptJob, Now, Runs, Token};
use chrono_flow_interface::JobChange;
use chrono_flow_model::{JobSpec, RunId};

use crate::flows::written;
use crate::guardian::{Guardian, Notice};
use crate::mending::Mend;
use crate::random::Random;
use crate::sim::{RIVAL, Sim};
use crate::users::QUICK;

use super::captured;

/// Times to keep runs: shorter and longer than a lease.
const SHORT_MS: u64 = 3_000;
const LONG_MS: u64 = 25_000;

pub struct Retired {
    pub guardian: Guardian,
    /// While a worker has the runs: the token of each in its table, and how many notices it has got.
    taken: Option<BTreeMap<Token, (Token, usize)>>,
    /// When it noticed the end of its last worker.
    alone_since_ms: Option<i64>,
    has_stopped_all: bool,
    /// For the checks: the runs that were open, and those that were closed, while no worker had them.
    open: BTreeSet<RunId>,
    closed: BTreeSet<RunId>,
}

impl Retired {
    /// The guardian has lost a worker. None if it kills its runs.
    pub fn of(guardian: Guardian) -> Option<Retired> {
        let (open, closed) = Default::default();
        (guardian.keep_ms > 0).then_some(Retired { guardian, taken: None, alone_since_ms: None, has_stopped_all: false, open, closed })
    }

    pub fn lose_worker(self) -> Option<Retired> {
        if self.taken.is_some() { Retired::of(self.guardian) } else { Some(self) }
    }

    pub fn run(&mut self, boot_ms: i64, random: &mut Random) {
        let is_left = self.taken.is_none() && boot_ms >= *self.alone_since_ms.get_or_insert(boot_ms) + self.guardian.keep_ms as i64;
        let stops_all = is_left && !std::mem::replace(&mut self.has_stopped_all, true);
        let mut stops = Vec::new();
        for (token, run) in &mut self.guardian.kept {
            let time_out = run.time_out_ms.take_if(|at_ms| *at_ms <= boot_ms).map(|_| Ending::TimedOut);
            stops.extend(time_out.or(stops_all.then_some(Ending::NotTakenOver)).map(|why| (*token, why)));
        }
        stops.into_iter().for_each(|(token, why)| self.guardian.stop(boot_ms, random, token, None, why));
        self.guardian.run(boot_ms, random);
    }

    pub fn hand_over(&mut self, past: &mut Past, runs: &mut Runs, keep_ms: u64, now: Now) {
        let taken = self.taken.insert(BTreeMap::new());
        for (token, run) in &self.guardian.kept {
            let Some((theirs, _)) = past.take_over(run.launch.run, &KeptJob::of(&run.launch.spec), runs) else { continue };
            taken.insert(*token, (theirs, 0));
            runs.kept_event(now, theirs, KeptEvent::IdlesWith(run.launch.spec.idle_exit_codes.clone()));
        }
        self.guardian.kept.retain(|token, _| taken.contains_key(token));
        self.guardian.processes.retain(|token, _| taken.contains_key(token));
        self.guardian.keep_ms = self.guardian.keep_ms.min(keep_ms);
        self.tell(runs, now);
    }

    /// Gives the worker the notices that it does not have.
    pub fn tell(&mut self, runs: &mut Runs, now: Now) {
        for (token, (theirs, told)) in self.taken.iter_mut().flatten() {
            let Some(run) = self.guardian.kept.get(token) else { continue };
            for notice in &run.notices[std::mem::replace(told, run.notices.len())..] {
                let event = match *notice {
                    Notice::Spawned { .. } => KeptEvent::Started { pid: 0, start_time_ticks: 0, at: now.wall() },
                    Notice::Stopping { why, .. } => KeptEvent::Stopping(why),
                    Notice::Exited { exit, .. } => {
                        KeptEvent::Exited { exit, at: now.wall(), is_last: !self.guardian.processes.contains_key(token) }
                    }
                    Notice::GroupGone { .. } => {
                        runs.captured(*theirs, captured(Some(run.launch.clone())));
                        runs.kept_event(now, *theirs, KeptEvent::Wrote(Ok(written(&run.launch))));
                        KeptEvent::Gone { at: now.wall(), usage: None }
                    }
                    Notice::TooLate { .. } => unreachable!("it has started"),
                };
                runs.kept_event(now, *theirs, event);
            }
        }
    }

    /// Its own token for a token of the worker.
    pub fn token(&self, of_worker: Token) -> Option<Token> {
        self.taken.iter().flatten().find(|(_, (theirs, _))| *theirs == of_worker).map(|(token, _)| *token)
    }
}

impl Sim {
    /// Restarts each worker with `--keep-runs-s`. If it has that already, it hands over, crashes, or hangs until its runs are given up.
    pub fn keep_runs(&mut self) {
        let name = format!("{QUICK} kept"); // Users don't edit jobs with this prefix.
        if let Some(leader) = self.leader().filter(|_| self.job_named(&name).is_none()) {
            let spec = JobSpec { lost_after_s: 1, kill_grace_s: 1, ..JobSpec::new(&name, "*/4 * * * * *", "60000 0 0") };
            self.change(leader, JobChange::Create(spec));
        }
        for index in 0..RIVAL {
            let worker = &mut self.workers[index];
            if worker.agent.is_none() || worker.agent_paused_until_ms > self.now_ms {
                continue;
            }
            worker.keep_ms = if self.random.chance(10) { 0 } else { [SHORT_MS, LONG_MS, LONG_MS][index] };
            match (worker.guardian.keep_ms, self.random.below(4)) {
                (0, _) => self.mend_at(self.now_ms + 1, Mend::Restart(index)),
                (_, 0) => worker.hand_over(),
                (SHORT_MS, _) => {
                    worker.agent_paused_until_ms = self.now_ms + 25_000;
                    self.troubles_at_ms = self.now_ms + 27_000;
                    self.mend_at(self.now_ms + 24_900, Mend::Restart(index));
                }
                (_, choice) => {
                    worker.die();
                    self.worker_is_down(index, self.now_ms + [300, 22_000, 30_000][choice as usize - 1]);
                }
            }
        }
    }

    pub fn check_kept(&mut self, index: usize) {
        let worker = &mut self.workers[index];
        let has_session = worker.agent.as_ref().is_some_and(|agent| agent.runs.session().is_some());
        for retired in &mut worker.retired {
            let is_awaited = !worker.was_machine_paused && retired.alone_since_ms.is_some_and(|ms| ms <= retired.guardian.lease_end_ms());
            for process in retired.guardian.processes.values().filter(|process| !self.witness.earlier.contains(&process.launch.run)) {
                let run = process.launch.run;
                if retired.taken.is_some() {
                    let goes_on = has_session && process.kill_at_ms.is_none();
                    check!(
                        ClosedRunStopped,
                        !goes_on || !retired.closed.contains(&run),
                        "run {run} was closed while it was kept, and goes on"
                    );
                } else if self.witness.ledger.open_run(run).is_some() {
                    retired.open.insert(run);
                } else {
                    check!(KeptRunAwaited, !is_awaited || !retired.open.contains(&run), "run {run} is given up, and its guardian keeps it");
                    retired.closed.insert(run);
                }
            }
        }
    }
}
