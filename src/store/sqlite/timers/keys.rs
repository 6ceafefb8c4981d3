//! Finds the runs of timers and deliveries by their keys.

use std::collections::BTreeSet;

use rusqlite::{Connection, Row, params};
use serde_json::json;

use crate::run_columns::of_runs;
use crate::sqlite::runs::read;
use crate::sqlite::sql::sql;
use crate::{Result, RunCursor, RunFilter};
use chrono_flow_model::{JobId, Run, TimerName, UnixMs};

pub fn runs_with_key(connection: &Connection, key: &str, filter: &RunFilter, after: Option<RunCursor>, limit: u32) -> Result<Vec<Run>> {
    let RunCursor { scheduled_at, attempt, id } = RunCursor::top(filter.until, after);
    let (first, last) = filter.jobs();
    let since = filter.since.map_or(i64::MIN, |since| since.0);
    let values = params![key, first, last, json!(filter.state_names()).to_string(), scheduled_at.0, attempt, id.0.as_bytes(), since, limit];
    connection.prepare_cached(of_runs!(sql!("run_list_with_key")))?.query_and_then(values, read)?.collect()
}

pub fn runs_of(connection: &Connection, timers: &BTreeSet<TimerName>) -> Result<Vec<Run>> {
    let mut query = connection.prepare_cached(of_runs!(sql!("run_list_of_timer")))?;
    let mut runs = Vec::new();
    for timer in timers {
        runs.extend(query.query_and_then(params![timer.key, timer.job.0, timer.due.0], read)?);
    }
    runs.into_iter().collect()
}

pub fn unsuccessful(connection: &Connection, after: &TimerName, limit: u32) -> Result<Vec<TimerName>> {
    let name = |row: &Row<'_>| Ok(TimerName { job: JobId(row.get(0)?), due: UnixMs(row.get(1)?), key: row.get(2)? });
    let values = params![after.job.0, after.due.0, after.key, limit];
    connection.prepare_cached(sql!("run_unsuccessful_timers"))?.query_and_then(values, name)?.collect()
}

pub fn has_keys(connection: &Connection) -> Result<bool> {
    Ok(connection.query_row(sql!("run_has_keys"), [], |row| row.get(0))?)
}
