//! The runs that have not ended at a backup. They have no rows yet, so they go into the backup as a setting (PROTOCOL A6).

use std::collections::BTreeSet;

use uuid::Uuid;

use chrono_flow_ledger::{Group, Ledger};
use chrono_flow_model::settings::named::Settings;
use chrono_flow_model::settings::{OPEN_ROWS, OPEN_RUNS, RunAtBackup};
use chrono_flow_model::{Outcome, Reason, Run, RunId, RunState, Trigger, UnixMs, Values};

/// About as many as fit into one entry.
pub const LISTED_MAX: usize = 10_000;
pub const WHOLE_BYTES_MAX: usize = 1 << 20;

/// The open and waiting runs that are due up to `at`, oldest first. Timers have rows of their own (PROTOCOL F9).
pub fn list(ledger: &Ledger, at: UnixMs) -> Vec<RunAtBackup> {
    let mut listed = Vec::from_iter(unended(ledger).filter(|run| run.scheduled_at <= at || run.trigger == Trigger::Manual).map(brief));
    listed.sort_by_key(|(at, ..)| *at);
    listed
}

/// The rows that [`list`] can't describe, and whether all of them fit.
pub fn whole_rows(ledger: &Ledger) -> (Vec<Run>, bool) {
    let repairs = ledger.open_flows().filter(|(_, flow)| flow.resumes > 0 && flow.key().is_none());
    // One row keeps a flow from being done, so each flow gets its first one before any gets a second.
    let mut steps = Vec::from_iter(repairs.flat_map(|(id, flow)| unended_steps(id, flow).enumerate()));
    steps.sort_by_key(|(number, _)| *number);
    let mut all = steps.into_iter().map(|(_, run)| run).chain(with_given_values(ledger)).peekable();
    let mut bytes = 0;
    let mut fits = |run: &Run| {
        bytes += serde_json::to_string(run).map_or(0, |text| text.len());
        bytes <= WHOLE_BYTES_MAX
    };
    let rows = Vec::from_iter(std::iter::from_fn(|| all.next_if(&mut fits)));
    (rows, all.peek().is_none())
}

/// Without these rows, the results from before the repair would count. They have ids of their own, because the report of a worker has
/// no place in a flow. An open root needs none: its own row outranks the earlier flows.
fn unended_steps(id: RunId, flow: &Group) -> impl Iterator<Item = Run> {
    let steps = flow.members.iter().zip(0..).skip(1).filter(|_| flow.members[0].end.is_some());
    steps.filter(|(member, _)| member.end.is_none()).map(move |(member, step)| {
        let name = format!("at backup {} {step}", flow.resumes);
        let own = RunId::at(flow.scheduled_at, Uuid::new_v5(&id.0, name.as_bytes()).as_u128());
        Run {
            job_name: member.name.to_string(),
            job_revision: member.revision,
            attempt: member.last.map_or(1, |end| end.attempt + 1),
            flow: flow.place_of(id, step).map(Box::new),
            ..Run::blank(own, member.job, Trigger::Resume, flow.scheduled_at, RunState::Skipped)
        }
    })
}

/// The open runs and roots that were given parameters. Their repeat would otherwise get the defaults.
fn with_given_values(ledger: &Ledger) -> impl Iterator<Item = Run> {
    unended(ledger).filter_map(|run| {
        let is_root = ledger.membership(run.id).is_none_or(|place| place.step == 0 && place.part.is_none());
        let given = ledger.parameters(run.id).filter(|_| is_root)?;
        let parameters = Values::from_iter(Values::clone(given).into_iter().filter(|(name, _)| !name.starts_with("CHRONO_FLOW_")));
        (!parameters.is_empty()).then(|| Run { parameters, ..blank(brief(run)) })
    })
}

fn unended(ledger: &Ledger) -> impl Iterator<Item = Run> {
    let open = ledger.open_runs().filter(|run| ledger.key_of(run.id).is_none());
    open.map(|run| run.to_run(ledger)).chain(ledger.waiting().map(|fire| fire.to_run(ledger)))
}

fn brief(run: Run) -> RunAtBackup {
    (run.scheduled_at, run.id, run.job_id, run.job_name, run.job_revision, run.trigger, run.attempt, run.retry_of)
}

fn blank((due, id, job, job_name, job_revision, trigger, attempt, retry_of): RunAtBackup) -> Run {
    Run { job_name, job_revision, attempt, retry_of, ..Run::blank(id, job, trigger, due, RunState::Skipped) }
}

/// The runs of both lists in the settings of a backup that was made at `at`. Their results are unknown.
pub fn unknown(settings: &Settings, at: UnixMs) -> Vec<Run> {
    let text = |kind: &str| settings.get(&(kind.into(), "".into()));
    let whole: Vec<Run> = text(OPEN_ROWS.name).and_then(|text| serde_json::from_str(text).ok()).unwrap_or_default();
    let listed: Vec<RunAtBackup> = text(OPEN_RUNS.name).and_then(|text| serde_json::from_str(text).ok()).unwrap_or_default();
    let mut ids = BTreeSet::new();
    let mut runs = Vec::new();
    for mut run in whole.into_iter().chain(listed.into_iter().map(blank)) {
        // A run can be in both lists. Its whole row comes first, and counts.
        if ids.insert(run.id) {
            run.close(&Outcome::unstarted(RunState::Skipped, Some(Reason::Unknown), at));
            runs.push(run);
        }
    }
    runs
}
