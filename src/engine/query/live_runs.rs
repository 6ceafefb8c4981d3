//! Lists of the runs in the ledger: open, waiting, or not recorded yet. Pure.

use std::cmp::Reverse;
use std::collections::{HashMap, HashSet};

use chrono_flow_ledger::Ledger;
use chrono_flow_model::{JobId, Run, RunCursor, RunFilter, RunId, RunState, UnixMs};

/// Matching runs after the cursor `after`, newest first. Ignores the state of open runs, because their workers know it better. Returns at
/// most `limit` ended runs.
pub fn runs(ledger: &Ledger, filter: &RunFilter, after: Option<RunCursor>, limit: usize) -> Vec<Run> {
    let is_wanted = |job: JobId, scheduled_at: UnixMs, attempt: u32, id: RunId| {
        filter.job.is_none_or(|wanted| wanted == job)
            && filter.since.is_none_or(|since| scheduled_at >= since)
            && filter.until.is_none_or(|until| scheduled_at < until)
            && after.is_none_or(|after| RunCursor { scheduled_at, attempt, id } < after)
    };
    let has_state = |run: &Run| filter.states.is_empty() || filter.states.contains(&run.state);
    let ended = ledger
        .unrecorded()
        .map(|(_, run)| run)
        .filter(|run| is_wanted(run.job_id, run.scheduled_at, run.attempt, run.id) && has_state(run));
    // Sorts only references, and only as many as needed.
    let mut ended: Vec<_> = ended.collect();
    if ended.len() > limit {
        ended.select_nth_unstable_by_key(limit, |run| Reverse(RunCursor::of(run)));
        ended.truncate(limit);
    }
    let open = ledger.open_runs().filter(|run| is_wanted(run.job, run.scheduled_at, run.attempt, run.id)).map(|run| run.to_run(ledger));
    let waiting = ledger.waiting().filter(|fire| is_wanted(fire.job, fire.scheduled_at, 1, fire.id)).map(|fire| fire.to_run(ledger));
    let mut runs: Vec<Run> = open.chain(waiting).chain(ended.into_iter().map(|run| Run::clone(run))).collect();
    runs.sort_unstable_by_key(|run| Reverse(RunCursor::of(run)));
    runs
}

/// The latest run of each job that was launched and is due by now. Parts and backfills don't count.
pub fn last_runs(ledger: &Ledger, jobs: &[JobId], now: UnixMs) -> Vec<Run> {
    let wanted: HashSet<JobId> = jobs.iter().copied().collect();
    let mut newest: HashMap<JobId, Run> = HashMap::new();
    let mut offer = |run: Run| {
        let is_newer = |known: &Run| RunCursor::of(known) < RunCursor::of(&run);
        if ledger.speaks_for_job(&run) && newest.get(&run.job_id).is_none_or(is_newer) {
            newest.insert(run.job_id, run);
        }
    };
    for (_, run) in ledger.unrecorded().filter(|(_, run)| wanted.contains(&run.job_id) && run.state != RunState::Skipped) {
        offer(Run::clone(run));
    }
    for id in jobs {
        let waiting = ledger.waiting_of(*id).map(|fire| fire.to_run(ledger));
        let open = ledger.open_runs_of(*id).map(|run| run.to_run(ledger)).chain(waiting);
        let is_coming = |run: &Run| matches!(run.state, RunState::Queued | RunState::Staged) && run.scheduled_at > now;
        open.filter(|run| !is_coming(run)).for_each(&mut offer);
    }
    newest.into_values().collect()
}
