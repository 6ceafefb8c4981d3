//! The SQL of waiting timers, and of the runs that have keys.

use std::collections::BTreeSet;

use tokio_postgres::{Client, Row};

use crate::position::{LOST, signed};
use crate::run_columns::of_runs;
use crate::writer::timers::{SWEPT_MAX, decode, encode_parameters};
use crate::{Result, RunCursor, RunFilter, Step, StoredTimer, TimerBatch, TimerBatchKind, TimersWritten};
use chrono_flow_model::{JobId, Run, Timer, TimerName, UnixMs};

use super::claim::Lane;
use super::connection::connect::Session;
use super::connection::error::{Fault, Outcome};
use super::connection::statement::{Values, execute};
use super::connection::text::{escape, unescape};
use super::sift::undo_if_refused;
use super::sql::sql;
use super::{days, runs};

pub(super) async fn record(session: &mut Session, step: Step, batch: &TimerBatch) -> Outcome<TimersWritten> {
    // No position is lower, so this locks the lane, and does not move it.
    let lane = Lane::Timers.enter(session, step.ledger, Some(LOST)).await?;
    let position = (signed(step.ledger)?, signed(step.to)?);
    if let Some(result) = batch.refusal(lane.up_to, signed(step.from)?, position.1) {
        return Ok(result);
    }
    if !batch.put.is_empty() {
        put(session, position, &batch.put).await?;
    }
    if !batch.gone.is_empty() {
        execute(session, sql!("timers_delete"), &[&batch.gone.iter().copied().map(signed).collect::<Result<Vec<_>>>()?]).await?;
    }
    if let Some((jobs, (ledger, index))) = batch.sweep(position)
        && execute(session, sql!("timers_sweep"), &[&jobs, &ledger, &index, &SWEPT_MAX]).await? == SWEPT_MAX as u64
    {
        return session.commit().await.map(|()| TimersWritten::Partly);
    }
    if batch.kind != TimerBatchKind::Anew {
        Lane::Timers.move_on(session, step.to).await?;
    }
    session.commit().await.map(|()| TimersWritten::Done)
}

async fn put(client: &Client, (ledger, index): (i64, i64), timers: &[Timer]) -> Outcome<()> {
    let numbers = timers.iter().map(|it| signed(it.number)).collect::<Result<Vec<_>>>()?;
    let (jobs, times, triggers): (Vec<_>, Vec<_>, Vec<_>) = timers.iter().map(|it| (it.job.0, it.at.0, it.trigger.name())).collect();
    let (keys, owners): (Vec<_>, Vec<_>) = timers.iter().map(|it| (escape(&it.key), escape(&it.owner))).collect();
    let parameters = Vec::from_iter(timers.iter().map(encode_parameters));
    let values: Values<'_> = &[&numbers, &jobs, &times, &triggers, &keys, &owners, &parameters, &ledger, &index];
    // Nearly always, all rows are new, and ON CONFLICT would search the index twice for each.
    match undo_if_refused(client, execute(client, sql!("timers_put"), values)).await {
        Err(Fault::Row(_)) => execute(client, concat!(sql!("timers_put"), sql!("timers_put_again")), values).await.map(drop),
        written => written.map(drop),
    }
}

pub(super) async fn to_import(session: &Session, after: u64, limit: u32) -> Outcome<Vec<StoredTimer>> {
    let read = |row: &Row| {
        let text = |column: usize| row.try_get(column).map(unescape);
        Ok(decode((row.try_get(0)?, row.try_get(1)?, row.try_get(2)?, text(3)?, text(4)?, text(5)?, row.try_get(6)?)))
    };
    session.alone(sql!("timers_import"), &[&signed(after)?, &i64::from(limit)]).await?.iter().map(read).collect()
}

pub(super) async fn runs_with_key(
    session: &Session,
    key: &str,
    filter: &RunFilter,
    after: Option<RunCursor>,
    limit: u32,
) -> Outcome<Vec<Run>> {
    let RunCursor { scheduled_at, attempt, id } = RunCursor::top(filter.until, after);
    let (first, last) = filter.jobs();
    let since = filter.since.map_or(i64::MIN, |since| since.0);
    let values: Values<'_> =
        &[&escape(key), &first, &last, &filter.state_names(), &scheduled_at.0, &i64::from(attempt), &id.0, &since, &i64::from(limit)];
    session.alone(of_runs!(sql!("run_list_with_key")), values).await?.iter().map(runs::read).collect()
}

pub(super) async fn runs_of(session: &Session, timers: &BTreeSet<TimerName>) -> Outcome<Vec<Run>> {
    let (keys, jobs, times, days): (Vec<_>, Vec<_>, Vec<_>, Vec<_>) =
        timers.iter().map(|it| (escape(&it.key), it.job.0, it.due.0, days::bound(it.due))).collect();
    let values: Values<'_> = &[&keys, &jobs, &times, &days, &runs::partitions(&days)];
    session.alone(of_runs!(sql!("run_list_of_timers")), values).await?.iter().map(runs::read).collect()
}

pub(super) async fn unsuccessful(session: &Session, after: &TimerName, limit: u32) -> Outcome<Vec<TimerName>> {
    let read = |row: &Row| Ok(TimerName { job: JobId(row.try_get(0)?), due: UnixMs(row.try_get(1)?), key: unescape(row.try_get(2)?) });
    let values: Values<'_> = &[&after.job.0, &after.due.0, &escape(&after.key), &i64::from(limit)];
    session.alone(sql!("run_unsuccessful_timers"), values).await?.iter().map(read).collect()
}

pub(super) async fn has_keys(session: &Session) -> Outcome<bool> {
    Ok(session.alone(sql!("run_has_keys"), &[]).await?.first().map(|row| row.try_get(0)).transpose()?.unwrap_or_default())
}
