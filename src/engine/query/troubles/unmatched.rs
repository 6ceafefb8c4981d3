//! The jobs whose due runs wait for a worker that is not there. With `catch_up`, they do so for a day, and no run ends that could tell it.

use std::collections::BTreeSet;

use chrono_flow_ledger::Ledger;
use chrono_flow_model::trouble::{some_names, trouble};
use chrono_flow_model::{Job, JobId, Trouble, TroubleCode, UnixMs};

/// Long enough for a reboot, or for a machine that is started on demand.
const WAIT_MS_MAX: i64 = 300_000;

/// Reads all open runs.
pub fn troubles(ledger: &Ledger, now: UnixMs) -> Option<Trouble> {
    let waiting = ledger.open_runs().filter(|run| run.assigned.is_none() && now.since(run.start_at) >= WAIT_MS_MAX);
    let waiting = Vec::from_iter(waiting.filter(|run| !ledger.is_spread(run.id)));
    let jobs: BTreeSet<JobId> = waiting.iter().map(|run| run.job).collect();
    let held = waiting.iter().filter(|run| ledger.gate().pinned_to(run).is_some_and(|worker| ledger.is_drained(worker)));
    let held = BTreeSet::from_iter(held.map(|run| run.job));
    let is_unmatched = |job: &Job| {
        let suits = ledger.workers().suits(&job.spec);
        held.contains(&job.id) || !ledger.sessions().any(|session| ledger.workers().matches(&job.spec, session) && suits(session))
    };
    let unmatched = jobs.iter().filter_map(|job| ledger.job(*job)).filter(is_unmatched);
    let names = Vec::from_iter(unmatched.map(|job| job.spec.name.to_string()));
    // `no_worker` stands for all jobs.
    if names.is_empty() || ledger.sessions().next().is_none() {
        return None;
    }
    let lead = "no connected worker matches some jobs that are due";
    let found = trouble(TroubleCode::NoMatchingWorker, &format!("{lead}: {}", some_names(&names)))
        .means("Their runs wait, as long as `catch_up` allows. Then they are skipped. Timers and deliveries wait without a limit.")
        .advise(
            "Start a worker with the labels of their `worker_selector` and policy, or change those. With `same_worker`, end the drain. \
             Jobs with `container` need --containers, and such a worker needs --run-as for other jobs.",
        );
    Some(found.concerns(lead, names))
}
