//! The SQL of counted runs, usual durations, last successes and failing jobs.

use std::collections::BTreeMap;

use tokio_postgres::Client;

use crate::PastPage;
use crate::codec::note_unreadable;
use crate::counts::Counts;
use crate::position::{signed, unsigned};
use chrono_flow_model::fates::{start_of, step_of};
use chrono_flow_model::{Fates, JobId, PastRevision, Revision, RunState, Scope, Unexplained, UnixMs};

use super::connection::connect::Session;
use super::connection::error::Outcome;
use super::connection::statement::{Values, execute, query};
use super::connection::text::{escape, unescape};
use super::jobs::read;
use super::sql::sql;

/// Maximum number of rows in one statement.
const ROWS_MAX: usize = 10_000;
/// How many counts one call of `prune` removes.
const PRUNED_MAX: i64 = 100_000;

/// Adds the changes of a batch to the counts, in the transaction that writes the batch. `added` has its new rows by day.
pub(super) async fn add(client: &Client, counts: &Counts, added: &BTreeMap<i32, i64>) -> Outcome<()> {
    let rows: Vec<(&str, i32, Fates)> = counts.fates.iter().map(|((scope, step), fates)| (scope.as_str(), *step, *fates)).collect();
    let (jobs, took_ms) = counts.took();
    let (failed, states): (Vec<i64>, Vec<&str>) = counts.failures.keys().copied().unzip();
    let failed_due: Vec<i64> = counts.failures.values().copied().collect();
    let (succeeded, succeeded_due): (Vec<i64>, Vec<i64>) = counts.successes.iter().unzip();
    let (days, runs): (Vec<i32>, Vec<i64>) = added.iter().unzip();
    let statements: [(usize, &str, Values<'_>); 4] = [
        (days.len(), sql!("days_add_to_counts"), &[&days, &runs]),
        (jobs.len(), sql!("durations_add"), &[&jobs, &took_ms]),
        (failed.len(), sql!("failures_add"), &[&failed, &states, &failed_due]),
        (succeeded.len(), sql!("failures_clear"), &[&succeeded, &succeeded_due]),
    ];
    // One round trip. They are sent in this order, and only the first error says what is wrong.
    let sent = Vec::from_iter(statements.iter().filter(|(rows, ..)| *rows > 0).map(|(_, text, values)| execute(client, text, values)));
    let (written, of_fates) = futures::join!(futures::future::join_all(sent), add_fates(client, &rows));
    written.into_iter().try_for_each(|written| written.map(drop)).and(of_fates)
}

async fn add_fates(client: &Client, rows: &[(&str, i32, Fates)]) -> Outcome<()> {
    for part in rows.chunks(ROWS_MAX) {
        let scopes: Vec<_> = part.iter().map(|(scope, ..)| escape(scope)).collect();
        let steps: Vec<i32> = part.iter().map(|(_, step, _)| *step).collect();
        let column = |read: fn(&Fates) -> i64| part.iter().map(|(.., fates)| read(fates)).collect::<Vec<i64>>();
        let (due, succeeded) = (column(|fates| fates.due), column(|fates| fates.succeeded));
        let (failed, timed_out) = (column(|fates| fates.failed), column(|fates| fates.timed_out));
        let (cancelled, skipped) = (column(|fates| fates.cancelled), column(|fates| fates.skipped));
        let (lost, recovered) = (column(|fates| fates.lost), column(|fates| fates.recovered));
        let values: Values<'_> = &[&scopes, &steps, &due, &succeeded, &failed, &timed_out, &cancelled, &skipped, &lost, &recovered];
        execute(client, sql!("fates_add"), values).await?;
    }
    Ok(())
}

pub(super) async fn due_up_to(session: &Session) -> Outcome<Option<UnixMs>> {
    let rows = session.alone(sql!("due_up_to"), &[]).await?;
    let up_to: Option<i64> = rows.first().map(|row| row.try_get(0)).transpose()?.flatten();
    Ok(up_to.map(UnixMs))
}

pub(super) async fn add_due(session: &mut Session, from: Option<UnixMs>, to: UnixMs, due: &[(Scope, i32, u64)]) -> Outcome<bool> {
    session.begin().await?;
    if execute(session, sql!("due_move"), &[&from.map(|from| from.0), &to.0]).await? == 0 {
        return session.commit().await.map(|()| false);
    }
    let mut rows: Vec<(String, i32, Fates)> = Vec::with_capacity(due.len());
    for (scope, step, count) in due {
        rows.push((scope.key(), *step, Fates { due: signed(*count)?, ..Fates::default() }));
    }
    rows.sort_unstable_by(|one, other| (&one.0, one.1).cmp(&(&other.0, other.1)));
    add_fates(session, &rows.iter().map(|(scope, step, fates)| (scope.as_str(), *step, *fates)).collect::<Vec<_>>()).await?;
    session.commit().await?;
    Ok(true)
}

pub(super) async fn count_anew(session: &mut Session, from: UnixMs, ledger: u64, index: u64) -> Outcome<()> {
    let next = step_of(from).saturating_add(1);
    session.begin().await?;
    execute(session, sql!("due_move_back"), &[&(start_of(next) - 1).0]).await?;
    execute(session, sql!("fates_delete_from"), &[&next]).await?;
    execute(session, sql!("job_revisions_cut"), &[&from.0, &signed(ledger)?, &signed(index)?]).await?;
    session.commit().await
}

pub(super) async fn fates(session: &Session, scopes: &[Scope], from: i32, to: i32) -> Outcome<Vec<(usize, i32, Fates)>> {
    let keys: Vec<String> = scopes.iter().map(|scope| escape(&scope.key()).into_owned()).collect();
    let rows = session.alone(sql!("fates_of"), &[&keys, &from, &to]).await?;
    let read = |row: &tokio_postgres::Row| {
        let place: i64 = row.try_get(0)?;
        let fates = Fates {
            due: row.try_get(2)?,
            succeeded: row.try_get(3)?,
            failed: row.try_get(4)?,
            timed_out: row.try_get(5)?,
            cancelled: row.try_get(6)?,
            skipped: row.try_get(7)?,
            lost: row.try_get(8)?,
            recovered: row.try_get(9)?,
        };
        Ok((place as usize - 1, row.try_get(1)?, fates))
    };
    rows.iter().map(read).collect()
}

pub(super) async fn unbalanced(session: &Session, step: i32, limit: u32) -> Outcome<Vec<JobId>> {
    let rows = session.alone(sql!("fates_unbalanced"), &[&step, &i64::from(limit)]).await?;
    let mut jobs = Vec::new();
    for row in &rows {
        jobs.extend(row.try_get::<_, &str>(0)?.parse().ok().map(JobId));
    }
    Ok(jobs)
}

pub(super) async fn past_revisions(session: &Session, from: UnixMs, to: UnixMs, after: (JobId, Revision), limit: u32) -> Outcome<PastPage> {
    let (job, revision) = (after.0.0, signed(after.1)?);
    let rows = session.alone(sql!("job_revisions_past"), &[&from.0, &to.0, &job, &revision, &i64::from(limit)]).await?;
    let mut page = PastPage::default();
    for row in &rows {
        match read(row, 0)? {
            Ok(job) => page.revisions.push(PastRevision { job, replaced_at: UnixMs(row.try_get(7)?) }),
            Err((id, why)) => note_unreadable(id, &why),
        }
    }
    if let Some(last) = rows.last().filter(|_| rows.len() == limit as usize) {
        page.next = Some((JobId(last.try_get(0)?), unsigned(last.try_get(1)?)?));
    }
    Ok(page)
}

pub(super) async fn add_unexplained(session: &Session, runs: &[Unexplained]) -> Outcome<()> {
    let at: Vec<i64> = runs.iter().map(|run| run.at.0).collect();
    let jobs: Vec<i64> = runs.iter().map(|run| run.job_id.0).collect();
    let names: Vec<_> = runs.iter().map(|run| escape(&run.job_name)).collect();
    session.alone(sql!("unexplained_add"), &[&at, &jobs, &names]).await.map(drop)
}

pub(super) async fn unexplained(session: &Session, from: UnixMs, to: UnixMs, limit: u32) -> Outcome<Vec<Unexplained>> {
    let rows = session.alone(sql!("unexplained_list"), &[&from.0, &to.0, &i64::from(limit)]).await?;
    let read = |row: &tokio_postgres::Row| {
        Ok(Unexplained { at: UnixMs(row.try_get(0)?), job_id: JobId(row.try_get(1)?), job_name: unescape(row.try_get(2)?) })
    };
    rows.iter().map(read).collect()
}

pub(super) async fn usual_ms(session: &Session, jobs: &[JobId], after: JobId, limit: u32) -> Outcome<Vec<(JobId, u64)>> {
    let rows = match jobs {
        [] => session.alone(sql!("durations_list"), &[&after.0, &i64::from(limit)]).await?,
        jobs => session.alone(sql!("durations_of"), &[&jobs.iter().map(|job| job.0).collect::<Vec<i64>>()]).await?,
    };
    rows.iter().map(|row| Ok((JobId(row.try_get(0)?), unsigned(row.try_get(1)?)?))).collect()
}

pub(super) async fn failing_jobs(session: &Session, states: &[RunState], after: JobId, limit: u32) -> Outcome<Vec<JobId>> {
    let states: Vec<&str> = states.iter().map(|state| state.name()).collect();
    let rows = session.alone(sql!("failures_list"), &[&states, &after.0, &i64::from(limit)]).await?;
    rows.iter().map(|row| Ok(JobId(row.try_get(0)?))).collect()
}

pub(super) async fn last_successes(session: &Session, jobs: &[JobId]) -> Outcome<Vec<(JobId, UnixMs)>> {
    let rows = session.alone(sql!("last_successes_of"), &[&jobs.iter().map(|job| job.0).collect::<Vec<i64>>()]).await?;
    rows.iter().map(|row| Ok((JobId(row.try_get(0)?), UnixMs(row.try_get(1)?)))).collect()
}

/// Removes counts that are older than the history, and those of deleted jobs.
pub(super) async fn prune(session: &mut Session, older_than: UnixMs) -> Outcome<()> {
    session.begin().await?;
    query(session, sql!("fates_prune"), &[&step_of(older_than), &PRUNED_MAX]).await?;
    execute(session, sql!("unexplained_prune"), &[&older_than.0]).await?;
    execute(session, sql!("durations_prune"), &[]).await?;
    execute(session, sql!("last_successes_prune"), &[]).await?;
    execute(session, sql!("failures_prune"), &[&older_than.0]).await?;
    session.commit().await
}
