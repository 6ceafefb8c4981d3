//! The SQL of runs. Each function runs in a transaction of its caller.
//!
//! A list of runs combines one list for each requested state (or for all states). Each comes from an index in the right order, and SQLite
//! merges them row by row (`UNION ALL … ORDER BY`). So the cost of a page depends only on its length, not on the filter or the size of the
//! history.

use std::collections::BTreeMap;

use rusqlite::types::ValueRef;
use rusqlite::{CachedStatement, Connection, Row, params};
use serde_json::json;
use uuid::Uuid;

use crate::aside::Aside;
use crate::codec::{encode_figure, encode_flow, encode_parameters};
use crate::counts::{Counts, Replaced};
use crate::position::signed;
use crate::reader::{FLOW_RUNS_MAX, final_states};
use crate::run_columns::{RunColumn, RunColumns, of_runs};
use crate::{RecordBatch, Recorded, Result, RunCursor, RunFilter, RunRecord, Step, StoreError};
use chrono_flow_model::limits::TIMERS_AT_TIME_MAX;
use chrono_flow_model::{JobId, Reason, Run, RunId, RunState, UnixMs};

use super::aside::set_aside;
use super::error::RowError;
use super::sql::sql;
use super::{claim, counts, output};

/// The order of lists (`RunCursor`), and its reverse.
const NEWEST_FIRST: &str = "scheduled_at DESC, attempt DESC, id DESC";
pub(super) const OLDEST_FIRST: &str = "scheduled_at, attempt, id";

/// Writes the rows of a batch. In SQLite, a failed statement undoes only itself, so an invalid row does not affect the others.
pub(super) fn record(connection: &Connection, step: Step, batch: &RecordBatch) -> Result<Recorded> {
    let lost_after = claim::lanes_for(connection, step.ledger)?.runs.lost_after(step)?;
    let mut aside = Vec::new();
    let (mut runs_added, mut counted) = (0i64, Counts::default());
    let mut insert = connection.prepare_cached(sql!("run_insert"))?;
    let mut update = connection.prepare_cached(sql!("run_update"))?;
    let mut state = connection.prepare_cached(sql!("run_state"))?;
    for record in &batch.runs {
        match write_run(&mut insert, &mut update, &mut state, step.ledger, record) {
            Ok(Written::Not) => {}
            Ok(written) => {
                runs_added += i64::from(matches!(written, Written::New));
                counted.add(record, if let Written::Over(before) = &written { Some(before) } else { None });
            }
            Err(RowError::Row(error)) => aside.push(set_aside(connection, Aside::of_run(&record.run, error))?.report()),
            Err(RowError::Store(error)) => return Err(error),
        }
    }
    for page in &batch.output {
        match output::write(connection, page) {
            Ok(()) => {}
            Err(RowError::Row(error)) => aside.push(set_aside(connection, Aside::of_output(page.run, page.offset, error))?.report()),
            Err(RowError::Store(error)) => return Err(error),
        }
    }
    counts::add(connection, &counted)?;
    for (job, due) in &batch.last_successes {
        connection.prepare_cached(sql!("last_successes_put"))?.execute([job.0, due.0, signed(step.ledger)?, signed(step.to)?])?;
    }
    connection.prepare_cached(sql!("meta_add_runs"))?.execute([signed(step.to)?, runs_added])?;
    Ok(Recorded { aside, lost_after })
}

/// The result of writing a row.
enum Written {
    New,
    Over(Replaced),
    /// The existing row is newer.
    Not,
}

fn write_run(
    insert: &mut CachedStatement<'_>,
    update: &mut CachedStatement<'_>,
    state: &mut CachedStatement<'_>,
    ledger: u64,
    record: &RunRecord,
) -> std::result::Result<Written, RowError> {
    let run = &record.run;
    let fits =
        |value: u64, what: &str| i64::try_from(value).map_err(|_| RowError::Row(format!("{what} {value} is too large for its column")));
    let values = params![
        run.id.0.as_bytes(),
        run.job_id.0,
        run.job_name,
        fits(run.job_revision, "job_revision")?,
        run.trigger.name(),
        run.retry_of.as_ref().map(|id| id.0.as_bytes()),
        run.scheduled_at.0,
        run.attempt,
        run.state.name(),
        run.reason.map(Reason::name),
        run.worker_id.as_ref().map(|id| &id.0),
        run.started_at.map(|at| at.0),
        run.finished_at.map(|at| at.0),
        run.exit_code,
        run.signal,
        run.error,
        fits(run.output_bytes, "output_bytes")?,
        run.output_truncated,
        run.output_missing,
        run.skipped_from.map(|at| at.0),
        run.skipped_count.map(|count| fits(count, "skipped_count")).transpose()?,
        fits(ledger, "ledger")?,
        fits(record.ledger_index, "ledger_index")?,
        run.decided_at.map(|at| at.0),
        run.staged_at.map(|at| at.0),
        encode_parameters(run),
        encode_figure(run.cpu_ms),
        encode_figure(run.memory_peak_bytes),
        run.flow.as_deref().map(encode_flow),
        run.flow.as_ref().map(|flow| flow.id.0.as_bytes()),
        run.flow.as_ref().and_then(|flow| flow.part),
        run.moved_from.map(|at| at.0),
        run.backfill_id.as_ref().map(|id| id.0.as_bytes()),
        run.key,
    ];
    if insert.execute(values)? == 1 {
        return Ok(Written::New);
    }
    let (before, flow, is_backfill): (String, _, _) = state.query_row([run.id.0.as_bytes()], |row| row.try_into())?;
    match update.execute(values)? {
        0 => Ok(Written::Not),
        _ => Ok(Written::Over(Replaced::new(RunState::from_name(&before).unwrap_or(run.state), flow, is_backfill))),
    }
}

pub(super) fn run(connection: &Connection, id: RunId) -> Result<Option<Run>> {
    connection.prepare_cached(of_runs!(sql!("run_by_id")))?.query([id.0.as_bytes()])?.next()?.map(read).transpose()
}

pub(super) fn of_flow(connection: &Connection, flow: RunId, step: Option<JobId>) -> Result<Vec<Run>> {
    let (text, value) =
        step.map_or((of_runs!(sql!("run_list_of_flow")), FLOW_RUNS_MAX.into()), |job| (of_runs!(sql!("run_list_of_step")), job.0));
    connection.prepare_cached(text)?.query_and_then(params![flow.0.as_bytes(), value], read)?.collect()
}

pub(super) fn at_times(connection: &Connection, times: &[(JobId, UnixMs)], known: &[RunId]) -> Result<Vec<Run>> {
    let mut jobs: BTreeMap<i64, Vec<i64>> = BTreeMap::new();
    times.iter().for_each(|(job, due)| jobs.entry(due.0).or_default().push(job.0));
    let due = || times.iter().map(|(_, due)| due.0);
    let values = params![json!(jobs).to_string(), json!(final_states()).to_string(), json!(known).to_string(), due().min(), due().max()];
    let mut timers: BTreeMap<(i64, i64, String), usize> = BTreeMap::new();
    let read_some = |row: &Row<'_>| {
        if row.get_ref(RunColumn::key as usize)? != ValueRef::Null {
            let job = row.get(RunColumn::job_id as usize)?;
            let due = row.get(RunColumn::scheduled_at as usize)?;
            let state = row.get(RunColumn::state as usize)?;
            let count = timers.entry((job, due, state)).or_default();
            *count += 1;
            if *count > TIMERS_AT_TIME_MAX {
                return Ok(None);
            }
        }
        read(row).map(Some)
    };
    connection
        .prepare_cached(of_runs!(sql!("run_list_at_times")))?
        .query_and_then(values, read_some)?
        .filter_map(Result::transpose)
        .collect()
}

pub(super) fn steps_of_flows(connection: &Connection, flows: &[RunId]) -> Result<Vec<Run>> {
    connection.prepare_cached(of_runs!(sql!("run_list_of_flows")))?.query_and_then([json!(flows).to_string()], read)?.collect()
}

pub(super) fn list(connection: &Connection, filter: &RunFilter, after: Option<RunCursor>, limit: u32) -> Result<Vec<Run>> {
    let part = if filter.job.is_some() { of_runs!(sql!("run_list_of_job_and_state")) } else { of_runs!(sql!("run_list_of_state")) };
    list_by(connection, part, filter, after, limit)
}

fn list_by(connection: &Connection, part: &str, filter: &RunFilter, after: Option<RunCursor>, limit: u32) -> Result<Vec<Run>> {
    let text = merged(part, &filter.states, NEWEST_FIRST, 4);
    let RunCursor { scheduled_at, attempt, id } = RunCursor::top(filter.until, after);
    let since = filter.since.map_or(i64::MIN, |since| since.0);
    let mut query = connection.prepare_cached(&text)?;
    let mut rows = match filter.job {
        Some(job) => query.query(params![scheduled_at.0, id.0.as_bytes(), since, limit, attempt, job.0])?,
        None => query.query(params![scheduled_at.0, id.0.as_bytes(), since, limit, attempt])?,
    };
    let mut runs = Vec::new();
    while let Some(row) = rows.next()? {
        runs.push(read(row)?);
    }
    Ok(runs)
}

/// The SQL of a list: one `part` for each of `states` (or for all states), merged in `order`. The limit is parameter number `limit`.
pub(super) fn merged(part: &str, states: &[RunState], order: &str, limit: usize) -> String {
    let states = if states.is_empty() { &RunState::ALL[..] } else { states };
    // Each state once and in a fixed order, so that there are few different statements.
    let asked = RunState::ALL.iter().filter(|state| states.contains(state));
    let parts: Vec<String> = asked.map(|state| part.replace("@state", &format!("'{}'", state.name()))).collect();
    format!("{} ORDER BY {order} LIMIT ?{limit}", parts.join(" UNION ALL "))
}

pub(super) fn last_of_each(connection: &Connection, jobs: &[JobId], until: Option<UnixMs>) -> Result<Vec<Run>> {
    let mut filter = RunFilter { job: None, states: RunState::launched(), since: None, until };
    let mut last = Vec::new();
    for job in jobs {
        filter.job = Some(*job);
        last.extend(list_by(
            connection,
            of_runs!(concat!(sql!("run_list_of_job_and_state"), "AND backfill_id IS NULL")),
            &filter,
            None,
            1,
        )?);
    }
    Ok(last)
}

pub(super) fn last_times(connection: &Connection, jobs: &[JobId], until: UnixMs, count: u32) -> Result<Vec<(JobId, UnixMs)>> {
    let mut query = connection.prepare_cached(sql!("run_times_of_job_and_state"))?;
    let mut found = Vec::new();
    for job in jobs {
        let mut times: Vec<i64> = Vec::new();
        for state in final_states() {
            // Once there are enough times, the other states can only add newer ones.
            let since = times.last().copied().filter(|_| times.len() == count as usize).unwrap_or(i64::MIN);
            for time in query.query_map(params![job.0, state, since, until.0, count], |row| row.get(0))? {
                times.push(time?);
            }
            times.sort_unstable_by_key(|time| std::cmp::Reverse(*time));
            times.dedup();
            times.truncate(count as usize);
        }
        found.extend(times.into_iter().map(|time| (*job, UnixMs(time))));
    }
    Ok(found)
}

pub(super) fn deleted_up_to(connection: &Connection) -> Result<Option<UnixMs>> {
    let states = json!(RunState::ALL.map(RunState::name)).to_string();
    let up_to: Option<i64> = connection.prepare_cached(sql!("meta_deleted_up_to"))?.query_row([states], |row| row.get(0))?;
    Ok(up_to.filter(|up_to| *up_to != i64::MIN).map(UnixMs))
}

/// Reads a row that begins with `@run_columns`.
pub(super) fn read(row: &Row<'_>) -> Result<Run> {
    RunColumns::of_sqlite(row)?.into_run(|bytes| uuid(&bytes), |text| text)
}

pub(super) fn uuid(bytes: &[u8]) -> Result<Uuid> {
    Uuid::from_slice(bytes).map_err(|error| StoreError::Internal(format!("an id of a run can't be read: {error}")))
}

#[cfg(test)]
mod tests {
    use super::super::open;
    use super::*;

    /// SQLite's plan for a query, one line for each step.
    fn plan(text: &str, parameters: usize) -> Vec<String> {
        let connection = Connection::open_in_memory().unwrap();
        open::MIGRATIONS.iter().for_each(|(_, sql)| connection.execute_batch(sql).unwrap());
        let mut explain = connection.prepare(&format!("EXPLAIN QUERY PLAN {text}")).unwrap();
        let nothing = rusqlite::params_from_iter(vec![rusqlite::types::Null; parameters]);
        explain.query_map(nothing, |row| row.get(3)).unwrap().map(std::result::Result::unwrap).collect()
    }

    #[test]
    fn run_lists_need_no_table_scan_and_no_sort() {
        let rare = [RunState::Failed, RunState::Lost];
        for states in [&[][..], &rare[..1], &rare] {
            for (text, parameters) in [
                (merged(of_runs!(sql!("run_list_of_state")), states, NEWEST_FIRST, 4), 5),
                (merged(of_runs!(sql!("run_list_of_job_and_state")), states, NEWEST_FIRST, 4), 6),
                (merged(sql!("run_oldest_of_state"), states, OLDEST_FIRST, 1), 4),
            ] {
                let plan = plan(&text, parameters);
                let searches = plan.iter().filter(|step| step.starts_with("SEARCH runs USING")).count();
                assert_eq!(searches, if states.is_empty() { RunState::ALL.len() } else { states.len() }, "{plan:#?}");
                assert!(!plan.iter().any(|step| step.starts_with("SCAN") || step.contains("TEMP B-TREE")), "{plan:#?}");
            }
        }
    }

    #[test]
    fn the_runs_of_occurrences_are_chosen_by_an_index_alone() {
        for (text, parameters, search) in [
            (of_runs!(sql!("run_list_at_times")), 5, "COVERING INDEX runs_job_state (job_id=? AND state=? AND scheduled_at=?)"),
            (of_runs!(sql!("run_list_of_flows")), 1, "COVERING INDEX runs_flow (flow_id=?)"),
        ] {
            let plan = plan(text, parameters).join("\n");
            assert!(plan.contains(search) && plan.contains("SEARCH runs USING PRIMARY KEY (id=?)"), "{plan}");
        }
    }

    #[test]
    fn a_list_query_is_prepared_once_for_all_parameters() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("store.sqlite");
        for connection in [open::writer(&path).unwrap(), open::reader(&path).unwrap()] {
            let filter = RunFilter::default();
            for limit in 0..5 {
                let after = RunCursor { scheduled_at: UnixMs(i64::from(limit)), attempt: 1, id: RunId(Uuid::nil()) };
                list(&connection, &filter, Some(after), limit).unwrap();
            }
            let text = merged(of_runs!(sql!("run_list_of_state")), &[], NEWEST_FIRST, 4);
            let statement = connection.prepare_cached(&text).unwrap();
            assert_eq!(statement.get_status(rusqlite::StatementStatus::Run), 5, "the same statement");
            assert_eq!(statement.get_status(rusqlite::StatementStatus::RePrepare), 0);
        }
    }

    #[test]
    fn a_list_asks_for_each_state_once() {
        let text = merged("@state", &[RunState::Lost, RunState::Failed, RunState::Lost], "x", 1);
        assert_eq!(text, "'failed' UNION ALL 'lost' ORDER BY x LIMIT ?1");
    }
}
