//! The runs that have not ended at a backup. They have no rows yet, so they go into the backup as a setting (PROTOCOL A6).

use chrono_flow_ledger::Ledger;
use chrono_flow_model::fates::step_of;
use chrono_flow_model::settings::{OPEN_RUNS, RunAtBackup};
use chrono_flow_model::{Outcome, Reason, Run, RunState, Trigger, UnixMs};
use chrono_flow_store::RunRecord;
use chrono_flow_store::seal::Opened;

/// About as many as fit into one entry.
pub const LISTED_MAX: usize = 10_000;

/// The open and waiting runs that are due up to `at`, oldest first. Timers have rows of their own (PROTOCOL F9).
pub fn list(ledger: &Ledger, at: UnixMs) -> Vec<RunAtBackup> {
    let runs = ledger
        .open_runs()
        .filter(|run| ledger.key_of(run.id).is_none())
        .map(|run| run.to_run(ledger))
        .chain(ledger.waiting().map(|fire| fire.to_run(ledger)));
    let brief = |run: Run| (run.scheduled_at, run.id, run.job_id, run.job_name, run.job_revision, run.trigger, run.attempt, run.retry_of);
    let mut listed: Vec<RunAtBackup> = runs.filter(|run| run.scheduled_at <= at || run.trigger == Trigger::Manual).map(brief).collect();
    listed.sort_by_key(|(at, ..)| *at);
    listed
}

/// The rows of the listed runs. They have the lowest index, so the report of a worker replaces them (PROTOCOL F1).
pub fn rows(opened: &Opened, at: UnixMs) -> Vec<RunRecord> {
    let listed =
        opened.settings.get(&(OPEN_RUNS.name.into(), "".into())).and_then(|text| serde_json::from_str::<Vec<RunAtBackup>>(text).ok());
    let row = |(due, id, job, job_name, job_revision, trigger, attempt, retry_of): RunAtBackup| {
        let mut run = Run { job_name, job_revision, attempt, retry_of, ..Run::blank(id, job, trigger, due, RunState::Skipped) };
        run.close(&Outcome::unstarted(RunState::Skipped, Some(Reason::Unknown), at));
        let fire = matches!(trigger, Trigger::Schedule | Trigger::CatchUp).then_some((step_of(due), 1));
        RunRecord { fires: Vec::from_iter(fire), ..RunRecord::new(0, run) }
    };
    listed.into_iter().flatten().map(row).collect()
}
