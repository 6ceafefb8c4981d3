//! The oracle's account of assigned runs, and the rules for each assignment (PROTOCOL I4, I6 to I8).

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::rc::Rc;

use chrono_flow_ledger::{Ledger, OpenRun};
use chrono_flow_model::{JobId, JobSpec, Lock, Overlap, Per, RunId, SessionId, Trigger, UnixMs, WorkerId};

use super::jobs::Jobs;

#[derive(Default)]
pub struct Gate {
    pub assigned: BTreeMap<RunId, Assigned>,
    /// The end of the last success of each job, also under earlier ledgers.
    pub successes: BTreeMap<JobId, UnixMs>,
}

pub struct Assigned {
    job: JobId,
    spec: Rc<JobSpec>,
    worker: WorkerId,
    /// The worker or the number of a part.
    part: Option<Result<WorkerId, u32>>,
}

pub fn selects(spec: &JobSpec, worker: &WorkerId) -> bool {
    spec.worker_selector.values().all(|name| *name == worker.0)
}

impl Gate {
    fn holders(&self, name: &str, lock: Lock, worker: &WorkerId) -> impl Iterator<Item = RunId> {
        self.assigned.iter().filter(move |(_, it)| holds(&it.spec, &it.worker, name, lock, worker)).map(|(run, _)| *run)
    }

    pub fn assign(&mut self, run: &OpenRun, spec: &Rc<JobSpec>, ledger: &Ledger) {
        let (id, job, worker) = (run.id, run.job, ledger.worker_of(run).expect("it is assigned").clone());
        let part = ledger.membership(id).and_then(|place| Some(place.worker.clone().ok_or(place.part?)));
        check!(PartOnItsWorker, !matches!(&part, Some(Ok(own)) if *own != worker), "the part of {part:?} goes to {worker}");
        check!(FanOutHasOneResult, spec.fan_out.is_none() || part.is_some(), "run {id} gets a worker instead of parts");
        for name in &spec.locks {
            let lock = ledger.lock(name).unwrap_or_default();
            let holders: Vec<RunId> = self.holders(name, lock, &worker).collect();
            check!(LockHasRoom, holders.len() < lock.max as usize, "run {id} gets `{name}`, {lock:?}, beside {holders:?}");
        }
        if spec.overlap != Overlap::Allow {
            let twin = self.assigned.iter().find(|(_, it)| it.job == job && (it.part == part || it.part.is_none() || part.is_none()));
            check_eq!(MembersApart, twin.map(|(id, it)| (id, &it.part)), None, "part {part:?} overlaps: {run:?}");
        }
        self.assigned.insert(id, Assigned { job, spec: spec.clone(), worker, part });
    }

    /// Checks a run that has got a worker or its parts. It starts at `start_at`.
    pub fn check_needs(&self, run: &OpenRun, start_at: UnixMs, jobs: &Jobs) {
        for need in jobs.specs[&run.job].needs.iter().filter(|_| !matches!(run.trigger, Trigger::Retry | Trigger::FanOut)) {
            let age_ms = self.successes.get(&jobs.ids[&need.job]).map(|at| start_at.since(*at));
            check!(NeedsAreMet, age_ms.is_some_and(|ms| ms <= i64::from(need.within_s) * 1_000), "{need:?} is {age_ms:?} ms old: {run:?}");
        }
    }

    /// No run takes the last place of a lock from an earlier one that could run on the same worker. `before` is the ledger that the leader
    /// has seen.
    pub fn check_order(&self, at: UnixMs, admitted: &[(RunId, SessionId)], before: &Ledger, after: &Ledger, jobs: &Jobs) {
        let lock = |name: &str| before.lock(name).unwrap_or_default();
        let rank = |run: &OpenRun| (Reverse(jobs.specs[&run.job].priority), before.waits_since(run));
        let waits_only_for_locks = |run: &OpenRun, spec: &JobSpec| {
            run.start_at <= at
                && (before.is_part(run.id) || spec.needs.is_empty() && spec.fan_out.is_none() && !before.is_spread(run.id))
                && (spec.overlap == Overlap::Allow || before.open_runs_of(run.job).count() == 1)
                && spec.locks.iter().all(|name| lock(name).max > 0)
                && admitted.iter().all(|(id, _)| *id != run.id)
                && after.open_run(run.id).is_some()
        };
        let mut taken = Vec::new();
        // A leader whose proposals hang plans the same run again. That has no effect.
        let at_gate = |run: &RunId| before.open_run(*run).filter(|run| run.assigned.is_none());
        for (run, session) in admitted.iter().filter_map(|(run, session)| at_gate(run).zip(before.session(*session))) {
            let (spec, worker) = (&jobs.specs[&run.job], &session.worker);
            taken.push((spec, worker));
            for name in &spec.locks {
                let lock = lock(name);
                let new = taken.iter().filter(|(spec, on)| holds(spec, on, name, lock, worker)).count();
                if self.holders(name, lock, worker).count() + new != lock.max as usize {
                    continue;
                }
                for (job, spec) in jobs.specs.iter().filter(|(_, spec)| spec.locks.contains(name) && selects(spec, worker)) {
                    let fits = |id| before.membership(id).and_then(|place| place.worker.as_ref()).is_none_or(|own| own == worker);
                    let mut earlier = before.open_runs_of(*job).filter(|it| it.assigned.is_none() && rank(it) < rank(run) && fits(it.id));
                    check_eq!(
                        NobodyPassedOver,
                        earlier.find(|it| waits_only_for_locks(it, spec)),
                        None,
                        "`{name}` goes to {run:?}, and not to {spec:?}"
                    );
                }
            }
        }
    }
}

/// Whether a run of `spec` on the worker `on` uses a place of this lock that `worker` could use.
pub fn holds(spec: &JobSpec, on: &WorkerId, name: &str, lock: Lock, worker: &WorkerId) -> bool {
    spec.locks.iter().any(|it| **it == *name) && (lock.per == Per::Cluster || on == worker)
}
