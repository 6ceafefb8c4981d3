//! Gives the ledger the last success of a job from the time before another job needed it (PROTOCOL I8).

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use crate::state::pace::Pace;
use crate::state::shared::EngineState;
use chrono_flow_ledger::{Command, FlowCommand, Ledger};
use chrono_flow_model::level::FLOWS;
use chrono_flow_model::{JobId, Run, RunState, UnixMs, Verdict};
use chrono_flow_platform::os::shutdown::Shutdown;
use chrono_flow_store::last_whole_run;

/// The pause between checks for changed jobs, and the one after a failure.
const POLL: Duration = Duration::from_millis(250);
const AGAIN: Duration = Duration::from_secs(1);
/// Maximum number of jobs in one entry.
const JOBS_MAX: usize = 100;

pub async fn run(inner: Arc<EngineState>, shutdown: Shutdown) {
    // The last change of jobs after which nothing was missing.
    let mut complete_at = None;
    let mut pace = Pace::new(&inner, &shutdown);
    while !shutdown.is_requested() {
        let ledger = inner.is_licensed().then(|| inner.shared.current());
        let mut wait = POLL;
        if let Some(ledger) = ledger.filter(|it| it.has_begun() && it.level() >= FLOWS && complete_at != Some(it.newest_change())) {
            match supply(&inner, &ledger).await {
                Ok(()) => complete_at = Some(ledger.newest_change()),
                Err(error) => {
                    log::debug!("can't look up past successes for `needs` yet: {error}");
                    wait = AGAIN;
                }
            }
        }
        pace.next(wait).await;
    }
}

async fn supply(inner: &EngineState, ledger: &Ledger) -> anyhow::Result<()> {
    let missing: Vec<JobId> = ledger.needed_jobs().filter(|job| ledger.last_success(*job).is_none()).collect();
    if missing.is_empty() {
        return Ok(());
    }
    let mut found = inner.look(ledger.clone(), move |ledger| unrecorded(ledger, missing)).await;
    // Those that need no database go first, because it may be down.
    found.sort_by_key(|(_, at)| at.is_none());
    let entries: Vec<_> =
        found.chunk_by(|one, other| one.1.is_some() == other.1.is_some()).flat_map(|jobs| jobs.chunks(JOBS_MAX)).collect();
    for entry in entries {
        let mut commands = Vec::new();
        for &(job, mut at) in entry {
            if at.is_none() {
                at = recorded(inner, job).await?;
            }
            commands.push(Command::Flow(FlowCommand::Succeeded { job, at: at.unwrap_or(UnixMs::MIN) }));
        }
        inner.proposer.propose(commands).await?;
    }
    Ok(())
}

fn is_success(run: &Run) -> bool {
    Verdict::of_try(run.state, run.reason, true).is_success()
}

/// The end of the last success of a job in the database.
async fn recorded(inner: &EngineState, job: JobId) -> anyhow::Result<Option<UnixMs>> {
    let mut until = None;
    loop {
        match last_whole_run(&*inner.store, job, vec![RunState::Succeeded], until).await? {
            Some(run) if !is_success(&run) => until = Some(run.scheduled_at),
            found => return Ok(found.and_then(|run| run.finished_at)),
        }
    }
}

/// Each job with the end of its last success that is not in the database yet.
fn unrecorded(ledger: &Ledger, jobs: Vec<JobId>) -> Vec<(JobId, Option<UnixMs>)> {
    let mut found: BTreeMap<JobId, Option<UnixMs>> = jobs.into_iter().map(|job| (job, None)).collect();
    let counts = |run: &Run| ledger.speaks_for_job(run);
    for (_, run) in ledger.unrecorded().filter(|(_, run)| is_success(run) && counts(run)) {
        found.entry(run.job_id).and_modify(|at| *at = run.finished_at.max(*at));
    }
    found.into_iter().collect()
}
