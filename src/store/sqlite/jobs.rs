//! The SQL of jobs and revisions. Each function runs in a transaction of its caller.

use rusqlite::{CachedStatement, Connection, Row, params};
use serde_json::Value;

use crate::aside::Aside;
use crate::codec::{legible, listed, note_unreadable, reason};
use crate::position::{signed, unsigned};
use crate::{ChangeRecord, JobFilter, JobPage, Recorded, Result, Step, StoreError};
use chrono_flow_model::{JobId, JobRecord, Revision, SpecText, UnixMs};

use super::aside::{ensure_transaction, set_aside};
use super::claim;
use super::error::RowError;
use super::sql::sql;

pub(super) fn record(connection: &Connection, step: Step, changes: &[ChangeRecord]) -> Result<Recorded> {
    let lane = claim::lanes_for(connection, step.ledger)?.changes;
    let lost_after = lane.lost_after(step)?;
    if lost_after.is_some() {
        return Ok(Recorded { aside: Vec::new(), lost_after });
    }
    let mut aside = Vec::new();
    for change in changes {
        aside.extend(write(connection, step.ledger, change, lane.has_passed(step)?)?.map(Aside::report));
    }
    move_on(connection, signed(step.to)?, changes)?;
    Ok(Recorded { aside, lost_after })
}

pub(super) fn rewrite(connection: &Connection, ledger: u64, at: u64, after: JobId, jobs: Vec<JobRecord>, is_last: bool) -> Result<()> {
    let lane = claim::lanes_for(connection, ledger)?.changes;
    lane.admit(ledger)?;
    if lane.up_to > signed(at)? {
        return Ok(()); // The database has all of this, and more.
    }
    let last = if is_last { i64::MAX } else { jobs.last().map_or(after.0, |job| job.id.0) };
    let changes: Vec<ChangeRecord> = jobs.into_iter().map(|job| ChangeRecord { ledger_index: at, job }).collect();
    for change in &changes {
        write(connection, ledger, change, false)?.map(Aside::report);
    }
    let written = serde_json::json!(changes.iter().map(|change| change.job.id).collect::<Vec<_>>()).to_string();
    let gone: Vec<i64> = {
        let mut delete = connection.prepare_cached(sql!("job_delete_others"))?;
        let values = params![after.0, last, written, signed(ledger)?, signed(at)?];
        delete.query_map(values, |row| row.get(0))?.collect::<rusqlite::Result<_>>()?
    };
    for job in gone {
        connection.prepare_cached(sql!("job_revisions_end"))?.execute([job])?;
    }
    move_on(connection, if is_last { signed(at)? } else { lane.up_to }, &changes)
}

/// Moves the lane to `up_to`, unless it is further already.
fn move_on(connection: &Connection, up_to: i64, changes: &[ChangeRecord]) -> Result<()> {
    let newest = changes.iter().map(|change| change.job.id.0).max().unwrap_or(0);
    connection.prepare_cached(sql!("meta_add_changes"))?.execute([up_to, newest])?;
    Ok(())
}

/// Writes a change completely. If that is not possible, sets it aside.
fn write(connection: &Connection, ledger: u64, change: &ChangeRecord, only_revision: bool) -> Result<Option<Aside>> {
    connection.prepare_cached("SAVEPOINT change")?.execute([])?;
    let error = match write_rows(connection, ledger, change, only_revision) {
        Ok(()) => None,
        Err(RowError::Row(error)) => Some(error),
        Err(RowError::Store(error)) => return Err(error),
    };
    if error.is_some() {
        ensure_transaction(connection)?;
        connection.prepare_cached("ROLLBACK TO change")?.execute([])?;
    }
    connection.prepare_cached("RELEASE change")?.execute([])?;
    error.map(|error| set_aside(connection, Aside::of_job(&change.job, error))).transpose()
}

fn write_rows(connection: &Connection, ledger: u64, change: &ChangeRecord, only_revision: bool) -> std::result::Result<(), RowError> {
    let job = &change.job;
    let of_row = |error: StoreError| RowError::Row(error.to_string());
    let (revision, index) = (signed(job.revision).map_err(of_row)?, signed(change.ledger_index).map_err(of_row)?);
    let ledger = signed(ledger).map_err(RowError::Store)?;
    let spec = job.spec.as_ref().map(SpecText::as_str);
    let (created_at, updated_at, effective_from) = (job.created_at.0, job.updated_at.0, job.effective_from.0);
    let values = params![job.id.0, revision, created_at, updated_at, effective_from, job.author, spec, ledger, index];
    connection.prepare_cached(sql!("job_revision_put"))?.execute(values)?;
    connection.prepare_cached(sql!("job_revisions_replace"))?.execute([job.id.0])?;
    let Some(spec) = spec else {
        connection.prepare_cached(sql!("job_delete"))?.execute([job.id.0, revision, ledger, index])?;
        return Ok(());
    };
    let value: Value = serde_json::from_str(spec).map_err(|error| RowError::Row(format!("its specification is not JSON: {error}")))?;
    if only_revision {
        return Ok(());
    }
    let listed = listed(&value);
    let labels = Value::Object(listed.labels).to_string();
    connection.prepare_cached(sql!("job_put"))?.execute(params![
        job.id.0,
        revision,
        created_at,
        updated_at,
        effective_from,
        job.author,
        ledger,
        index,
        listed.name,
        listed.is_enabled,
        labels,
        spec
    ])?;
    Ok(())
}

pub(super) fn to_import(connection: &Connection, after: JobId, limit: u32) -> Result<Vec<std::result::Result<JobRecord, (JobId, String)>>> {
    let mut query = connection.prepare_cached(sql!("job_import"))?;
    let mut rows = query.query(params![after.0, limit])?;
    let mut jobs = Vec::new();
    while let Some(row) = rows.next()? {
        jobs.push(read(row)?.and_then(legible));
    }
    Ok(jobs)
}

pub(super) fn list(connection: &Connection, filter: &JobFilter, after: Option<JobId>, limit: u32) -> Result<JobPage> {
    let name = filter.name.as_ref().map(|name| name.to_ascii_lowercase());
    let labels = if filter.labels.is_empty() { None } else { Some(serde_json::json!(filter.labels).to_string()) };
    let folder = filter.folder.as_ref().map(|folder| format!("{folder}/"));
    let total = if *filter == JobFilter::default() {
        connection.prepare_cached(sql!("job_count"))?.query_row([], |row| row.get(0))?
    } else {
        connection
            .prepare_cached(sql!("job_count_matching"))?
            .query_row(params![name, filter.is_enabled, labels, folder], |row| row.get(0))?
    };
    let query = connection.prepare_cached(sql!("job_list"))?;
    let after = after.map_or(0, |after| after.0);
    let (jobs, has_more) = read_some(query, params![name, filter.is_enabled, labels, after, folder], limit, legible)?;
    let (ledger, up_to) = claim::lanes(connection)?.changes.covered()?;
    Ok(JobPage { jobs, total: unsigned(total)?, has_more, ledger, up_to })
}

pub(super) fn revisions(connection: &Connection, job: JobId, before: Option<Revision>, limit: u32) -> Result<Vec<JobRecord>> {
    let before = before.and_then(|before| signed(before).ok()).unwrap_or(i64::MAX);
    let query = connection.prepare_cached(sql!("job_revision_list"))?;
    Ok(read_some(query, [job.0, before], limit, Ok)?.0)
}

/// The first `limit` readable rows, and whether there are more.
fn read_some(
    mut query: CachedStatement<'_>,
    values: impl rusqlite::Params,
    limit: u32,
    check: impl Fn(JobRecord) -> std::result::Result<JobRecord, (JobId, String)>,
) -> Result<(Vec<JobRecord>, bool)> {
    let mut rows = query.query(values)?;
    let mut jobs = Vec::new();
    while let Some(row) = rows.next()? {
        match read(row)?.and_then(&check) {
            Ok(_) if jobs.len() == limit as usize => return Ok((jobs, true)),
            Ok(job) => jobs.push(job),
            Err((id, why)) => note_unreadable(id, &why),
        }
    }
    Ok((jobs, false))
}

/// Reads a job from the columns of a row. All queries of jobs use the same order. If the row can't be read, returns the reason.
pub(super) fn read(row: &Row<'_>) -> Result<std::result::Result<JobRecord, (JobId, String)>> {
    let id = JobId(row.get(0)?);
    let record = || -> Result<JobRecord> {
        Ok(JobRecord {
            id,
            revision: unsigned(row.get(1)?)?,
            created_at: UnixMs(row.get(2)?),
            updated_at: UnixMs(row.get(3)?),
            effective_from: UnixMs(row.get(4)?),
            author: row.get(5)?,
            spec: row.get_ref(6)?.as_str_or_null().map_err(rusqlite::Error::from)?.map(SpecText::from_text),
        })
    };
    Ok(record().map_err(|error| (id, reason(error))))
}
