//! Finds the work that was open in a backup, or in a lost ledger (PROTOCOL K3). No end of a run will tell its result.

use std::collections::BTreeSet;

use crate::state::shared::EngineState;
use chrono_flow_engine::core::WORKERS_COME_MS;
use chrono_flow_engine::notify_queue::GIVE_UP_MS;
use chrono_flow_interface::{EngineError, OccurrenceQuery};
use chrono_flow_ledger::{Command, LostWork, OccurrenceCommand, PastTimer};
use chrono_flow_model::occurrences::history::Family;
use chrono_flow_model::runs::response::FINAL_NOTE;
use chrono_flow_model::settings::UNTOLD_SINCE;
use chrono_flow_model::testing::mutation::{self, Mutation};
use chrono_flow_model::{Cause, Concern, JobId, Occurrence, OccurrenceResult, Reason, Run, RunState, TimerName, Trigger, UnixMs, Verdict};
use chrono_flow_store::{RunFilter, is_unsuccessful};

use super::reader::Reader;

/// A lost flow is sought among this many occurrences of its root.
const OCCURRENCES_MAX: usize = 32;
/// The runs that were open at a backup are sought among this many skipped ones.
const SKIPPED_MAX: u32 = 30_000;
const TIMES_AT_ONCE: usize = 100;
const WORK_PER_ENTRY_MAX: usize = 500;

/// Hands that work to a new ledger, once. It waits until workers have had time to report their runs.
pub async fn supply(inner: &EngineState) -> anyhow::Result<()> {
    let ledger = inner.shared.current();
    let Some(begun_after) = ledger.health().heir_after() else { return Ok(()) };
    let Ok(now) = inner.good_now() else { return Ok(()) };
    // A first watermark that is further ahead comes from a wrong clock (PROTOCOL H4).
    let is_early = (now - WORKERS_COME_MS..=inner.settings.staged_up_to(now)).contains(&begun_after);
    if is_early || ledger.health().is_recalling() || ledger.unknown_until().is_some() || ledger.timers().unsettled_up_to().is_some() {
        return Ok(());
    }
    recall_timers(inner, ledger.restored().and_then(|restored| restored.resumed_after).unwrap_or(begun_after)).await?;
    let mut times = Reader::strict(inner).open_at_backup().await?;
    // A restored ledger begins at its backup, and decides the later fires itself.
    if ledger.restored().is_none() && !mutation::is(Mutation::LeavesGaps) {
        times.extend(super::gaps::fill(inner, begun_after.min(now)).await?);
    }
    let ledger = inner.shared.current();
    times.extend(Reader::strict(inner).lost_flows().await?);
    // The message about these may have been lost with the ledger, or left to a retry.
    for (job, health) in ledger.health().iter() {
        times.extend(health.newest_failure().into_iter().chain(health.newest()).map(|it| (ledger.root_of(job), it.times.last)));
    }
    let hand_in = |work: Vec<LostWork>, is_last| async move {
        let lost = OccurrenceCommand::Lost { at: inner.good_now()?, work, is_last };
        anyhow::Ok(inner.proposer.propose(vec![Command::Occurrence(lost)]).await?)
    };
    for times in Vec::from_iter(times).chunks(TIMES_AT_ONCE) {
        for work in Reader::strict(inner).lost_work(times).await?.chunks(WORK_PER_ENTRY_MAX) {
            hand_in(work.to_vec(), false).await?;
        }
    }
    hand_in(Vec::new(), true).await?;
    Ok(())
}

/// Hands in the timers and deliveries that were due up to this time, and are not done. A new leader goes on where the last one was.
async fn recall_timers(inner: &EngineState, until: UnixMs) -> anyhow::Result<()> {
    let mut after = inner.shared.current().recalled_timer().unwrap_or(TimerName::before(JobId(0), UnixMs::MIN));
    loop {
        let mut reader = Reader::strict(inner);
        let mut names = inner.store.unsuccessful_timers(&after, TIMES_AT_ONCE as u32).await?;
        let Some(last) = names.last().cloned() else { return Ok(()) };
        names.retain(|name| name.due <= until);
        let mut timers = Vec::new();
        for family in reader.families_of(names.clone()).await? {
            // Several steps can lead to one flow, which must count once.
            let first = family.runs.iter().filter(|run| is_unsuccessful(run)).filter_map(TimerName::of).min();
            let Some((first, root)) = first.filter(|first| names.contains(first)).zip(family.occurrences.first()) else { continue };
            for it in &family.occurrences {
                // A run that a worker has brought counts until its end, which finds its key only in the digest.
                let verdict = if reader.ledger.is_adopted(it.run_id) { Verdict::NO_RECORD } else { it.verdict() };
                if verdict.leaves_timer_undone() {
                    timers.push(PastTimer { root: root.job_id, key: first.key.clone(), run: row_to_tell(&family, it), verdict });
                }
            }
        }
        if !timers.is_empty() {
            let recall = OccurrenceCommand::RecallTimers { up_to: (last.job, last.due, last.key.clone()), timers };
            inner.proposer.propose(vec![Command::Occurrence(recall)]).await?;
        }
        after = last;
    }
}

impl Reader<'_> {
    /// The roots and due times of the runs that a restore has recorded as unknown.
    async fn open_at_backup(&self) -> Result<BTreeSet<(JobId, UnixMs)>, EngineError> {
        let Some(backup_at) = self.ledger.restored().map(|restored| restored.backup_at) else { return Ok(BTreeSet::new()) };
        let filter = RunFilter { states: vec![RunState::Skipped], until: Some(backup_at + 1), ..RunFilter::default() };
        let mut runs = self.inner.store.runs(&filter, None, SKIPPED_MAX).await?;
        runs.retain(|run| run.reason == Some(Reason::Unknown) && run.finished_at == Some(backup_at));
        Ok(runs.iter().map(|run| (self.ledger.root_of(run.job_id), run.scheduled_at)).collect())
    }

    /// The roots and due times of the flows that lack the rows of some steps.
    async fn lost_flows(&mut self) -> Result<BTreeSet<(JobId, UnixMs)>, EngineError> {
        // Retention can leave a part of the oldest flow.
        let since = self.inner.store.deleted_up_to().await?.map(|cut_at| cut_at + 1);
        let mut times = BTreeSet::new();
        for root in self.ledger.roots() {
            let query = OccurrenceQuery { since, limit: OCCURRENCES_MAX, ..OccurrenceQuery::without_timers(root) };
            let mut newest = self.page(&query).await?.occurrences;
            // A backup names its open runs. So a lost flow behind a success is from an earlier restore, which has told it.
            if self.ledger.restored().is_some() {
                newest.truncate(newest.iter().take_while(|it| !it.verdict().is_success()).count());
            }
            times.extend(newest.iter().filter(|it| it.cause == Some(Cause::NoRecord)).map(|it| (root, it.due_at)));
        }
        Ok(times)
    }

    /// Whether a failure has left its message to a retry, of which nothing is on record.
    fn has_lost_retry(&self, family: &Family) -> bool {
        let attempts_max = |run: &Run| self.ledger.job(run.job_id).map_or(0, |job| job.spec.retry.max_attempts);
        let mut failed = family.runs.iter().filter(|run| matches!(run.state, RunState::Failed | RunState::TimedOut) && !run.has_parts());
        // This ledger has seen later ends itself.
        let founded_at = self.ledger.founded_at();
        failed.any(|run| {
            run.finished_at < Some(founded_at)
                && run.attempt < attempts_max(run)
                && !run.error.as_ref().is_some_and(|error| error.ends_with(FINAL_NOTE))
                && family.runs.iter().all(|it| it.retry_of != Some(run.id))
        })
    }

    /// Whether the message about an occurrence can have been waiting in the lost ledger, or at the backup.
    fn may_have_waited(&self, family: &Family, it: &Occurrence) -> bool {
        let founded_at = self.ledger.founded_at();
        // Parts that have outlived their fan-out give it no end.
        let ended_at = it.finished_at.or_else(|| family.runs.iter().filter_map(|run| run.finished_at).max());
        let since = if self.ledger.restored().is_some() { self.ledger.value(UNTOLD_SINCE, "") } else { Some(founded_at - GIVE_UP_MS) };
        since.zip(ended_at).is_some_and(|(since, at)| (since..founded_at).contains(&at))
    }

    /// The occurrences of these roots and their steps that may be untold. A root comes first, because it tells the targets that it
    /// shares.
    async fn lost_work(&mut self, times: &[(JobId, UnixMs)]) -> Result<Vec<LostWork>, EngineError> {
        let with_steps = |&(root, due): &(JobId, UnixMs)| self.ledger.later_steps(root).into_iter().map(move |step| (step, due));
        let all = Vec::from_iter(times.iter().copied().chain(times.iter().flat_map(with_steps)));
        let mut work = Vec::new();
        for family in self.families_at(all).await? {
            let has_lost_retry = self.has_lost_retry(&family);
            let is_untold = |it: &&Occurrence| match it.result {
                _ if it.key.is_some() => false,
                OccurrenceResult::Unknown => true,
                OccurrenceResult::Failed => has_lost_retry || self.may_have_waited(&family, it),
                _ => it.verdict().concern() == Concern::Missed && !self.ledger.is_step(it.job_id) && self.may_have_waited(&family, it),
            };
            for it in Vec::from_iter(family.occurrences.iter().filter(is_untold)) {
                let own = family.run(it.run_id).filter(|run| run.job_id == it.job_id);
                // This one has ended in the new ledger, which has judged it then.
                if own.is_some_and(|run| run.reason == Some(Reason::FlowLost)) {
                    continue;
                }
                let is_overtaken = self.newest_done(it.job_id, Some(it.due_at)).await?.is_some();
                let run = row_to_tell(&family, it);
                work.push(LostWork { run, verdict: it.verdict(), is_manual: it.is_manual, is_partial: it.is_partial, is_overtaken });
            }
        }
        work.sort_by_key(|it| (it.run.scheduled_at, self.ledger.is_step(it.run.job_id)));
        Ok(work)
    }
}

/// The run that stands for an occurrence in a message.
fn row_to_tell(family: &Family, it: &Occurrence) -> Run {
    let run = family.run(it.run_id).filter(|run| run.job_id == it.job_id).cloned().unwrap_or_else(|| without_row(it));
    if it.result == OccurrenceResult::Failed && it.step.is_some() {
        return Run { state: RunState::Failed, error: Some("a later step failed".into()), exit_code: None, worker_id: None, ..run };
    }
    run
}

/// Stands in for the run of a step. It has the id of its root's.
fn without_row(step: &Occurrence) -> Run {
    let blank = Run::blank(step.run_id, step.job_id, Trigger::After, step.due_at, RunState::Skipped);
    let skipped_count = step.first_due_at.map(|_| step.count);
    Run { job_name: step.job_name.clone(), reason: Some(Reason::FlowLost), skipped_from: step.first_due_at, skipped_count, ..blank }
}
