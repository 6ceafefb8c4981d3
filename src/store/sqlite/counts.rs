//! The SQL of counted runs, usual durations, last successes and failing jobs. Each function runs in a transaction of its caller.

use rusqlite::{Connection, Row, params};

use super::jobs::read;
use super::sql::sql;
use crate::codec::note_unreadable;
use crate::counts::Counts;
use crate::position::{signed, unsigned};
use crate::{PastPage, Result};
use chrono_flow_model::fates::{start_of, step_of};
use chrono_flow_model::{Fates, JobId, PastRevision, Revision, RunState, Scope, Unexplained, UnixMs};

/// How many counts one call of `prune` removes.
const PRUNED_MAX: u32 = 10_000;

/// Adds the changes of a batch to the counts.
pub(super) fn add(connection: &Connection, counts: &Counts) -> Result<()> {
    for ((scope, step), fates) in &counts.fates {
        add_fates(connection, scope, *step, fates)?;
    }
    let (jobs, took_ms) = counts.took();
    for (job, took_ms) in jobs.into_iter().zip(took_ms) {
        connection.prepare_cached(sql!("durations_add"))?.execute([job, took_ms])?;
    }
    for ((job, state), due) in &counts.failures {
        connection.prepare_cached(sql!("failures_add"))?.execute(params![job, state, due])?;
    }
    for (job, due) in &counts.successes {
        connection.prepare_cached(sql!("failures_clear"))?.execute([job, due])?;
    }
    Ok(())
}

fn add_fates(connection: &Connection, scope: &str, step: i32, fates: &Fates) -> Result<()> {
    let Fates { due, succeeded, failed, timed_out, cancelled, skipped, lost, recovered } = fates;
    let values = params![scope, step, due, succeeded, failed, timed_out, cancelled, skipped, lost, recovered];
    connection.prepare_cached(sql!("fates_add"))?.execute(values)?;
    Ok(())
}

pub(super) fn due_up_to(connection: &Connection) -> Result<Option<UnixMs>> {
    let up_to: Option<i64> = connection.prepare_cached(sql!("due_up_to"))?.query_row([], |row| row.get(0))?;
    Ok(up_to.map(UnixMs))
}

pub(super) fn add_due(connection: &Connection, from: Option<UnixMs>, to: UnixMs, due: &[(Scope, i32, u64)]) -> Result<bool> {
    if connection.prepare_cached(sql!("due_move"))?.execute(params![from.map(|from| from.0), to.0])? == 0 {
        return Ok(false);
    }
    for (scope, step, count) in due {
        add_fates(connection, &scope.key(), *step, &Fates { due: signed(*count)?, ..Fates::default() })?;
    }
    Ok(true)
}

pub(super) fn count_anew(connection: &Connection, from: UnixMs, ledger: u64, index: u64) -> Result<()> {
    let next = step_of(from).saturating_add(1);
    connection.execute(sql!("due_move_back"), [(start_of(next) - 1).0])?;
    connection.execute(sql!("fates_delete_from"), [next])?;
    connection.execute(sql!("job_revisions_cut"), [from.0, signed(ledger)?, signed(index)?])?;
    Ok(())
}

pub(super) fn fates(connection: &Connection, scopes: &[Scope], from: i32, to: i32) -> Result<Vec<(usize, i32, Fates)>> {
    let mut query = connection.prepare_cached(sql!("fates_of"))?;
    let read = |row: &Row<'_>| {
        let fates = Fates {
            due: row.get(1)?,
            succeeded: row.get(2)?,
            failed: row.get(3)?,
            timed_out: row.get(4)?,
            cancelled: row.get(5)?,
            skipped: row.get(6)?,
            lost: row.get(7)?,
            recovered: row.get(8)?,
        };
        Ok((row.get(0)?, fates))
    };
    let mut found = Vec::new();
    for (place, scope) in scopes.iter().enumerate() {
        for row in query.query_map(params![scope.key(), from, to], read)? {
            let (step, fates) = row?;
            found.push((place, step, fates));
        }
    }
    Ok(found)
}

pub(super) fn unbalanced(connection: &Connection, step: i32, limit: u32) -> Result<Vec<JobId>> {
    let mut query = connection.prepare_cached(sql!("fates_unbalanced"))?;
    let scopes: Vec<String> = query.query_map(params![step, limit], |row| row.get(0))?.collect::<rusqlite::Result<_>>()?;
    Ok(scopes.iter().filter_map(|scope| scope.parse().ok().map(JobId)).collect())
}

pub(super) fn past_revisions(connection: &Connection, from: UnixMs, to: UnixMs, after: (JobId, Revision), limit: u32) -> Result<PastPage> {
    let mut query = connection.prepare_cached(sql!("job_revisions_past"))?;
    let mut rows = query.query(params![from.0, to.0, after.0.0, signed(after.1)?, limit])?;
    let (mut page, mut count) = (PastPage::default(), 0);
    while let Some(row) = rows.next()? {
        count += 1;
        page.next = Some((JobId(row.get(0)?), unsigned(row.get(1)?)?));
        match read(row)? {
            Ok(job) => page.revisions.push(PastRevision { job, replaced_at: UnixMs(row.get(7)?) }),
            Err((id, why)) => note_unreadable(id, &why),
        }
    }
    page.next = page.next.filter(|_| count == limit);
    Ok(page)
}

pub(super) fn add_unexplained(connection: &Connection, runs: &[Unexplained]) -> Result<()> {
    for run in runs {
        connection.prepare_cached(sql!("unexplained_add"))?.execute(params![run.at.0, run.job_id.0, run.job_name])?;
    }
    Ok(())
}

pub(super) fn unexplained(connection: &Connection, from: UnixMs, to: UnixMs, limit: u32) -> Result<Vec<Unexplained>> {
    let mut query = connection.prepare_cached(sql!("unexplained_list"))?;
    let read = |row: &Row<'_>| Ok(Unexplained { at: UnixMs(row.get(0)?), job_id: JobId(row.get(1)?), job_name: row.get(2)? });
    Ok(query.query_map(params![from.0, to.0, limit], read)?.collect::<rusqlite::Result<_>>()?)
}

pub(super) fn usual_ms(connection: &Connection, jobs: &[JobId], after: JobId, limit: u32) -> Result<Vec<(JobId, u64)>> {
    let read = |row: &Row<'_>| Ok((JobId(row.get(0)?), row.get::<_, i64>(1)?));
    let mut found = Vec::new();
    if jobs.is_empty() {
        found = connection
            .prepare_cached(sql!("durations_list"))?
            .query_map(params![after.0, limit], read)?
            .collect::<rusqlite::Result<_>>()?;
    }
    for job in jobs {
        found.extend(connection.prepare_cached(sql!("durations_of"))?.query_map([job.0], read)?.collect::<rusqlite::Result<Vec<_>>>()?);
    }
    found.into_iter().map(|(job, ms)| Ok((job, unsigned(ms)?))).collect()
}

pub(super) fn failing_jobs(connection: &Connection, states: &[RunState], after: JobId, limit: u32) -> Result<Vec<JobId>> {
    let states: serde_json::Value = states.iter().map(|state| state.name()).collect();
    let mut query = connection.prepare_cached(sql!("failures_list"))?;
    Ok(query.query_map(params![states.to_string(), after.0, limit], |row| row.get(0).map(JobId))?.collect::<rusqlite::Result<_>>()?)
}

pub(super) fn last_successes(connection: &Connection, jobs: &[JobId]) -> Result<Vec<(JobId, UnixMs)>> {
    let jobs: serde_json::Value = jobs.iter().map(|job| job.0).collect();
    let mut query = connection.prepare_cached(sql!("last_successes_of"))?;
    query.query_and_then([jobs.to_string()], |row| Ok((JobId(row.get(0)?), UnixMs(row.get(1)?))))?.collect()
}

/// Removes counts that are older than the history, and those of deleted jobs.
pub(super) fn prune(connection: &Connection, older_than: UnixMs) -> Result<()> {
    connection.prepare_cached(sql!("fates_prune"))?.execute(params![step_of(older_than), PRUNED_MAX])?;
    connection.prepare_cached(sql!("unexplained_prune"))?.execute([older_than.0])?;
    connection.prepare_cached(sql!("durations_prune"))?.execute([])?;
    connection.prepare_cached(sql!("last_successes_prune"))?.execute([])?;
    connection.prepare_cached(sql!("failures_prune"))?.execute([older_than.0])?;
    Ok(())
}
