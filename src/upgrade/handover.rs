//! Combines the results of the old logs: where the new ledger goes on, which rows the history lacks, and what is lost.

use std::collections::BTreeSet;

use anyhow::{Context, Result};
use serde::{Deserialize, Serialize};

use super::database::{Database, Facts};
use super::formats;
use super::ledger::Remains;
use super::replay::KEY_KEPT_MS;
use chrono_flow_model::{NodeId, Outcome, Reason, Run, RunState, UnixMs};
use chrono_flow_store::RunRecord;

const NOT_STARTED: &str = "it had not started when release 1 was stopped for an upgrade";
const NO_RESULT: &str = "release 1 was stopped for an upgrade before it had the result. The worker's folder `release-1` may have it";
const NO_OUTPUT: &str =
    "release 1 was stopped for an upgrade before it had recorded the output. The worker's folder `release-1` may have it";

/// The result of one controller's log.
#[derive(Serialize, Deserialize)]
pub struct LogResult {
    pub node: NodeId,
    /// The term and the index of the last entry.
    pub last: (u64, u64),
    pub voters: BTreeSet<NodeId>,
    pub remains: Remains,
}

pub struct Handover {
    facts: Facts,
    /// The most recent log, in the order of Raft.
    newest: Option<LogResult>,
    /// Whether a majority of the voters has handed in. Then the newest log has every entry that was ever committed.
    is_complete: bool,
}

impl Handover {
    /// None if the database is not from release 1.
    pub async fn read(database: &dyn Database) -> Result<Option<Handover>> {
        let Some((facts, logs)) = database.converted().await? else { return Ok(None) };
        let logs: Result<Vec<LogResult>, _> = logs.iter().map(|text| serde_json::from_str(text)).collect();
        let logs = logs.context("can't read a row of the table release_1_logs")?;
        let nodes: BTreeSet<NodeId> = logs.iter().map(|log| log.node).collect();
        let newest = logs.into_iter().max_by_key(|log| log.last);
        let is_complete = newest.as_ref().is_some_and(|log| 2 * log.voters.intersection(&nodes).count() > log.voters.len());
        Ok(Some(Handover { facts, newest, is_complete }))
    }

    /// Whether no ledger has continued release 1 yet.
    pub fn is_open(&self) -> bool {
        self.facts.ledger.is_none()
    }

    /// In release 1, the database gave out the ids, so it knows all of them. But it may be an older copy than the log.
    pub fn next_job(&self) -> i64 {
        let unknown = self.newest.as_ref().map_or(0, |log| self.lacking_changes(log));
        self.facts.newest_job + unknown + 1
    }

    /// How many changes of jobs the log has, but not the database.
    fn lacking_changes(&self, log: &LogResult) -> i64 {
        (log.remains.feed as i64 - self.facts.change_seq).max(0)
    }

    /// The instant after which release 1 has surely not run any fire. None if logs are missing.
    fn settled_up_to(&self) -> Option<UnixMs> {
        let log = self.newest.as_ref().filter(|_| self.is_complete)?;
        Some(log.remains.settled_up_to.max(UnixMs(self.facts.last_fire)))
    }

    /// The first watermark of the new ledger. `cautious` is after every fire that a running ledger can have staged.
    pub fn watermark(&self, cautious: UnixMs) -> UnixMs {
        let of_log = self.newest.as_ref().map_or(cautious, |log| log.remains.watermark.max(log.remains.settled_up_to));
        self.settled_up_to().unwrap_or(cautious.max(of_log).max(UnixMs(self.facts.last_fire)))
    }

    /// The rows of history that only the log has. Open runs end here, unless the new ledger decides their fires again.
    pub fn rows(&self, now: UnixMs) -> Result<Vec<RunRecord>> {
        let Some(LogResult { remains, .. }) = &self.newest else { return Ok(Vec::new()) };
        let mut rows = Vec::new();
        for (index, run) in &remains.unrecorded {
            let mut run = converted(run)?;
            run.output_missing = (run.output_bytes > 0).then(|| NO_OUTPUT.to_owned());
            rows.push(RunRecord::new(*index, run));
        }
        let is_decided_again = |run: &formats::Run| run.is_unstarted_fire() && self.settled_up_to().is_some_and(|at| run.scheduled_at > at);
        for run in remains.open.iter().filter(|run| !is_decided_again(run)) {
            let (state, reason, error) = match run.state {
                RunState::Queued if self.is_complete => (RunState::Skipped, Reason::Missed, NOT_STARTED),
                _ => (RunState::Lost, Reason::WorkerRestarted, NO_RESULT),
            };
            let mut outcome = Outcome::unstarted(state, Some(reason), now);
            outcome.error = Some(error.to_owned());
            // With index 0, it replaces no row.
            rows.push(RunRecord::new(0, converted(&run.clone().closed(&outcome))?));
        }
        Ok(rows)
    }

    pub fn summary(&self) -> String {
        let unrecorded = self.newest.as_ref().map_or(0, |log| log.remains.unrecorded.len());
        let schedules = match self.settled_up_to() {
            Some(UnixMs(..=0)) => "the schedules go on".to_owned(),
            Some(at) => format!("the schedules go on after {at}"),
            None => "the schedules go on from now".to_owned(),
        };
        format!("{schedules}, and the history has {unrecorded} more ended runs from the log")
    }

    /// Everything that is not carried over. `rows` come from [`Handover::rows`], and `members` are the controllers of the new cluster.
    pub fn losses<'a>(&self, rows: impl Iterator<Item = &'a Run>, members: &BTreeSet<NodeId>, now: UnixMs) -> Vec<String> {
        let mut losses = Vec::new();
        if !self.is_complete {
            let why = "the logs of most controllers are missing, so nobody knows which fires release 1 has run";
            losses.push(format!("the fires since it stopped: {why}. They don't run"));
        }
        let Some(log) = &self.newest else { return losses };
        if let count @ 1.. = self.lacking_changes(log) {
            losses.push(format!("the last {count} changes of jobs: the database is older than the log"));
        }
        if self.facts.change_seq > log.remains.feed as i64 {
            losses.push(format!("fires after {} of jobs that were changed or deleted later, up to that change", log.remains.watermark));
        }
        for voter in log.voters.difference(members) {
            losses.push(format!("the membership of controller {voter}, which is not in --cluster. Add it with `chrono-flow cluster add`"));
        }
        losses.extend(rows.filter(|run| is_incomplete(run)).map(|run| {
            let name = format!("run {} of job {:?} (due at {}, attempt {})", run.id, run.job_name, run.scheduled_at, run.attempt);
            let worker = run.worker_id.as_ref().map_or(String::new(), |worker| format!(". See the report of the worker {worker}"));
            match run.state {
                _ if run.output_missing.is_some() => format!("the output of {name}{worker}"),
                RunState::Skipped => format!("{name}: it had not started, and counts as skipped"),
                _ => format!("{name}: it may have started, and counts as lost{worker}"),
            }
        }));
        let keys = log.remains.keys.iter().filter(|(_, at)| *at >= now - KEY_KEPT_MS);
        losses.extend(keys.map(|(run, _)| format!("the Idempotency-Key of the manual run {run}: a repeated request starts a new run")));
        losses
    }
}

/// Whether the upgrade has written this row without the result or the output of its run.
pub fn is_incomplete(run: &Run) -> bool {
    run.output_missing.as_deref() == Some(NO_OUTPUT) || matches!(run.error.as_deref(), Some(NOT_STARTED | NO_RESULT))
}

/// Fields that release 1 does not have get their defaults.
fn converted(run: &formats::Run) -> Result<Run> {
    serde_json::to_value(run).and_then(serde_json::from_value).with_context(|| format!("can't convert run {}", run.id))
}
