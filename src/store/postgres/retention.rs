//! Deletes old history. Drops complete days that are beyond retention, and deletes the oldest runs of the day at the limit in batches.
//! Runs of backfills take their turn among those by their ends.

use std::collections::BTreeMap;

use uuid::Uuid;

use crate::Retention;
use crate::position::unsigned;
use chrono_flow_model::{RunId, RunState, UnixMs};

use super::connection::connect::Session;
use super::connection::error::Outcome;
use super::connection::statement::{Values, execute, query};
use super::counts;
use super::days::{self, Table, UNDATED};
use super::sql::sql;

/// How many pages of output without a run one call removes.
const ORPHANS_BATCH_MAX: i64 = 1_000;
/// How many days of output one call drops.
const OUTPUT_DAYS_BATCH_MAX: usize = 64;

pub(super) async fn deleted_up_to(session: &Session) -> Outcome<Option<UnixMs>> {
    let rows = session.alone(sql!("meta_deleted_up_to"), &[&all_states()]).await?;
    let up_to: Option<i64> = rows.first().map(|row| row.try_get(0)).transpose()?.flatten();
    Ok(up_to.filter(|up_to| *up_to != i64::MIN).map(UnixMs))
}

fn all_states() -> Vec<&'static str> {
    RunState::ALL.map(RunState::name).into()
}

pub(super) async fn prune(session: &mut Session, retention: Retention) -> Outcome<u64> {
    let batch = u64::from(retention.batch_max.max(1));
    let mut gone = 0;
    let mut output_before = retention.older_than.map(days::bound);
    while gone < batch {
        let rows = session.alone(sql!("days_of_runs"), &[]).await?;
        let Some(oldest) = rows.first() else { break };
        let (day, runs, total): (i32, i64, i64) = (oldest.try_get(0)?, oldest.try_get(1)?, oldest.try_get(2)?);
        let excess = retention.runs_max.map_or(0, |max| unsigned(total).unwrap_or(0).saturating_sub(max));
        let is_past = retention.older_than.is_some_and(|limit| days::is_past(day, limit));
        let has_backfills = oldest.try_get::<_, Option<i64>>(3)?.is_some_and(|ended| ended < days::end(day));
        if day != UNDATED && (is_past || (excess > 0 && excess >= unsigned(runs)? && !has_backfills)) {
            // Output of these runs in other days is deleted by run id. The output in the same day is dropped below with its partition.
            let before: [(&str, Values<'_>); 2] =
                [(sql!("output_delete_of_day"), &[&day]), (sql!("meta_note_deleted_day"), &[&day, &all_states()])];
            let Some(dropped) = Table::Runs.drop_day(session, day, &before).await? else { return Ok(gone) };
            gone += unsigned(dropped)?;
            output_before = output_before.max(Some(day.saturating_add(1)));
            continue;
        }
        let deleted = delete_oldest(session, day, has_backfills, excess, retention.older_than, batch - gone).await?;
        gone += deleted;
        if deleted == 0 {
            break;
        }
    }
    if let Some(before) = output_before {
        drop_output(session, before).await?;
    }
    if let Some(limit) = retention.older_than.filter(|_| gone < batch) {
        counts::prune(session, limit).await?;
        gone += prune_revisions(session, limit, batch - gone).await?;
        let lowest = RunId::at(limit, 0);
        let day = days::of_output(lowest);
        session.alone(sql!("output_delete_orphans"), &[&day, &lowest.0, &ORPHANS_BATCH_MAX]).await?;
    }
    Ok(gone)
}

/// Deletes the oldest runs of a day that stays, with their output. `has_backfills`: runs of backfills ended on that day or earlier.
async fn delete_oldest(
    session: &mut Session,
    day: i32,
    has_backfills: bool,
    excess: u64,
    older_than: Option<UnixMs>,
    rows_max: u64,
) -> Outcome<u64> {
    let (mut locked, ended_before) = if has_backfills { (vec![UNDATED, day], days::end(day)) } else { (vec![day], i64::MIN) };
    locked.dedup();
    let limit = older_than.unwrap_or(UnixMs(i64::MIN));
    let (excess, rows_max) = (i64::try_from(excess).unwrap_or(i64::MAX), i64::try_from(rows_max).unwrap_or(i64::MAX));
    session.begin().await?;
    Table::Runs.lock(session, &locked).await?;
    let rows = query(session, sql!("run_delete_oldest"), &[&day, &excess, &limit.0, &rows_max, &all_states(), &ended_before]).await?;
    if rows.is_empty() {
        return session.commit().await.map(|()| 0);
    }
    let mut gone: (Vec<Uuid>, Vec<i32>) = Default::default();
    let (mut added, mut newest) = (BTreeMap::<i32, i64>::new(), i64::MIN);
    for row in &rows {
        gone.0.push(row.try_get(0)?);
        gone.1.push(row.try_get(1)?);
        *added.entry(row.try_get(2)?).or_default() -= 1;
        newest = newest.max(row.try_get(3)?);
    }
    execute(session, sql!("output_delete"), &[&gone.0, &gone.1]).await?;
    let (days, counts): (Vec<i32>, Vec<i64>) = added.into_iter().unzip();
    execute(session, sql!("days_add_to_counts"), &[&days, &counts]).await?;
    execute(session, sql!("meta_note_deleted"), &[&newest]).await?;
    session.commit().await?;
    Ok(rows.len() as u64)
}

/// Deletes revisions of jobs that were replaced before `limit`, oldest first.
async fn prune_revisions(session: &mut Session, limit: UnixMs, rows_max: u64) -> Outcome<u64> {
    let rows_max = i64::try_from(rows_max).unwrap_or(i64::MAX);
    session.begin().await?;
    let gone = execute(session, sql!("job_revisions_prune"), &[&limit.0, &rows_max]).await?;
    session.commit().await?;
    Ok(gone)
}

/// Drops days of output before `before` if no run needs them.
async fn drop_output(session: &mut Session, before: i32) -> Outcome<()> {
    let rows = session.alone(sql!("days_of_output_before"), &[&before]).await?;
    for row in rows.iter().take(OUTPUT_DAYS_BATCH_MAX) {
        if Table::Output.drop_day(session, row.try_get(0)?, &[]).await?.is_none() {
            break;
        }
    }
    Ok(())
}
