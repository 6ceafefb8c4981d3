//! The troubles of workers.

use std::collections::BTreeSet;

use chrono_flow_model::text::shell::operand;
use chrono_flow_model::trouble::{some_names, trouble};
use chrono_flow_model::worker::Stay;
use chrono_flow_model::{RunId, Trouble, TroubleCode, WorkerId, WorkerInfo, WorkerState};

use super::facts::Facts;

pub(super) fn workers(facts: &Facts) -> Vec<Trouble> {
    let is_ready = |worker: &WorkerInfo| worker.state == WorkerState::Ready;
    let nobody = (!facts.workers.iter().any(is_ready)).then(|| {
        let text = if facts.workers.is_empty() { "no worker has connected yet" } else { "no worker takes runs" };
        let trouble = trouble(TroubleCode::NoWorker, text)
            .means("Runs wait. If they wait for longer than `start_deadline_s`, they are skipped.")
            .advise("Start a worker, or solve the problems of the workers below.");
        // A controller stays ready, because people need its API to invite and repair workers.
        if facts.is_standalone { trouble.blocks("worker") } else { trouble }
    });
    let refused = facts.workers.iter().filter_map(refused);
    let known = facts.workers.iter().filter_map(|worker| of_worker(worker, facts));
    nobody.into_iter().chain(refused).chain(known).chain(facts.never_returned.iter().map(away)).collect()
}

fn away(id: &WorkerId) -> Trouble {
    trouble(TroubleCode::WorkerAway, &format!("worker {id} does not respond"))
        .about(id)
        .means(
            "The state of its runs is unknown. Jobs without overlap wait for them, and they keep their locks and \
             their places in `runs_max`. Other jobs run on other workers, if any can take them.",
        )
        .advise_command(
            "Start it again, with its data directory. If its machine is gone for good",
            &format!("worker forget {}", operand(&id.0)),
        )
}

fn refused(worker: &WorkerInfo) -> Option<Trouble> {
    let (id, refusal) = (&worker.id, worker.refusal.as_ref()?);
    let who = if worker.state == WorkerState::Ready { "another worker named" } else { "worker" };
    let trouble = trouble(TroubleCode::WorkerRefused, &format!("{who} {id} is refused: {}", refusal.reason));
    Some(trouble.about(id).means("It gets no runs.").advise(&refusal.advice))
}

fn of_worker(worker: &WorkerInfo, facts: &Facts) -> Option<Trouble> {
    let id = &worker.id;
    let trouble = match worker.state {
        // Without a leader, no worker gets a lease.
        WorkerState::Unreachable if facts.leader.is_none() => return None,
        WorkerState::Unreachable if !facts.stopped.contains(id) && worker.stay != Stay::Temporary => {
            Trouble { since: facts.away_since.get(id).copied().unwrap_or(facts.now), ..away(id) }
        }
        WorkerState::Draining if facts.still_drained.contains(id) => {
            trouble(TroubleCode::WorkerDrained, &format!("worker {id} is back, but still drained"))
                .means("It takes no runs.")
                .advise_command("To keep it so, drain it again. To end the drain", &format!("worker drain --undo {}", operand(&id.0)))
        }
        WorkerState::Blocked if worker.refusal.is_none() => {
            let why = worker.trouble.as_deref().unwrap_or("unknown reason");
            trouble(TroubleCode::WorkerBlocked, &format!("worker {id} takes no runs: {why}"))
                .means("Other workers take its runs if they have the right labels.")
                .advise("Solve this problem. The worker then takes runs again by itself.")
        }
        WorkerState::BadClock => trouble(TroubleCode::WorkerClockOff, &format!("the clock of worker {id} is wrong"))
            .means("It gets no runs. Other workers take them.")
            .advise("Check that its machine sets its clock by NTP: chronyc tracking, or timedatectl."),
        _ => return None,
    };
    Some(trouble.about(id))
}

pub(super) fn stuck(facts: &Facts) -> Vec<Trouble> {
    let processes = by_worker(TroubleCode::ProcessUnkillable, &facts.stuck).into_iter().map(|trouble| {
        trouble
            .means("The run stays open until the process ends, or up to its `lost_after_s`. The worker takes other runs as usual.")
            .advise("Kill the process as root. If it hangs in the kernel (state D in ps), repair the disk or the mount that it waits for.")
    });
    let containers = by_worker(TroubleCode::ContainerUnknown, &facts.unproven).into_iter().map(|trouble| {
        const IMPACT: &str = "The container may still be running. So its run stays open and holds its locks, up to its `lost_after_s`.";
        let of_worker = facts.unproven_jobs.iter().filter(|(worker, _)| trouble.subject.as_deref() == Some(&worker.0));
        let jobs = Vec::from_iter(of_worker.map(|(_, job)| job.clone()));
        trouble
            .means(IMPACT)
            .concerns("a worker can't tell whether the containers of these jobs have ended", jobs.clone())
            .means(&format!("{IMPACT} This concerns {}.", some_names(&jobs)))
            .advise(
                "Check the worker's back end: Docker, Podman, or the API server and the node of the Pod. If the command is surely gone and \
                 you can't wait: drain the worker, let its other runs finish, and stop it. Then all runs that it still has end as lost \
                 with `chrono-flow worker forget`.",
            )
    });
    processes.chain(containers).collect()
}

/// One trouble for each worker, so that many such runs don't hide other troubles.
fn by_worker(code: TroubleCode, runs: &BTreeSet<(WorkerId, RunId, String)>) -> Vec<Trouble> {
    let of_worker = |runs: &[&(WorkerId, RunId, String)]| {
        let (worker, run, why) = runs[0];
        let more = if runs.len() > 1 { format!(". It has {} such runs", runs.len()) } else { String::new() };
        trouble(code, &format!("run {run} on worker {worker} does not end: {why}{more}")).about(worker)
    };
    Vec::from_iter(runs).chunk_by(|one, next| one.0 == next.0).map(of_worker).collect()
}
