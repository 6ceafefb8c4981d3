//! Deletes old history. Drops complete days that are beyond retention, and deletes the oldest runs of the day at the limit in batches.
//! Undated runs take their turn among those by their ends. If some runs are spared, all days go in batches, and these runs become undated.

use std::collections::BTreeMap;

use uuid::Uuid;

use crate::position::{signed, unsigned};
use crate::{HistorySize, Pruned, Retention, RunCursor, Spared};
use chrono_flow_model::{RunId, RunState, UnixMs};

use super::connection::connect::Session;
use super::connection::error::Outcome;
use super::connection::statement::{Values, execute, query};
use super::counts;
use super::days::{self, Table, UNDATED};
use super::sql::sql;

/// How many pages of output without a run one call removes.
const ORPHANS_BATCH_MAX: i64 = 1_000;
/// The output of this many runs is deleted in one call.
const OUTPUTS_BATCH_MAX: i64 = 500;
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

pub(super) async fn size(session: &Session) -> Outcome<HistorySize> {
    let rows = session.alone(sql!("history_size"), &[]).await?;
    let Some(row) = rows.first() else { return Ok(HistorySize::default()) };
    Ok(HistorySize { runs: unsigned(row.try_get(0)?)?, output_bytes: unsigned(row.try_get(1)?)? })
}

pub(super) async fn prune_output(session: &Session, bytes: u64, why: &str) -> Outcome<u64> {
    let rows = session.alone(sql!("output_prune"), &[&signed(bytes)?, &OUTPUTS_BATCH_MAX, &why]).await?;
    Ok(unsigned(rows.first().map_or(Ok(0), |row| row.try_get(0))?)?)
}

pub(super) async fn prune(session: &mut Session, retention: Retention, spared: Spared, after: Option<RunCursor>) -> Outcome<Pruned> {
    let batch = u64::from(retention.batch_max.max(1));
    let mut pruned = Pruned { passed: after, ..Pruned::default() };
    let mut output_before = retention.older_than.map(days::bound);
    while pruned.removed + pruned.spared < batch {
        let rows = session.alone(sql!("days_of_runs"), &[]).await?;
        let Some(oldest) = rows.first() else { break };
        let (day, runs, total): (i32, i64, i64) = (oldest.try_get(0)?, oldest.try_get(1)?, oldest.try_get(2)?);
        let excess = retention.runs_max.map_or(0, |max| unsigned(total).unwrap_or(0).saturating_sub(max));
        let is_past = retention.older_than.is_some_and(|limit| days::is_past(day, limit));
        let has_backfills = oldest.try_get::<_, Option<i64>>(3)?.is_some_and(|ended| ended < days::end(day));
        let is_droppable = match spared.may_cover(UnixMs(days::end(day))) {
            true => runs == 0 && (is_past || day < oldest.try_get(4)?),
            false => is_past || (excess > 0 && excess >= unsigned(runs)? && !has_backfills),
        };
        if day != UNDATED && is_droppable {
            // Output of these runs in other days is deleted by run id. The output in the same day is dropped below with its partition.
            let before: [(&str, Values<'_>); 2] =
                [(sql!("output_delete_of_day"), &[&day]), (sql!("meta_note_deleted_day"), &[&day, &all_states()])];
            let Some(dropped) = Table::Runs.drop_day(session, day, &before).await? else { return Ok(Pruned { is_done: true, ..pruned }) };
            pruned.removed += unsigned(dropped)?;
            output_before = output_before.max(Some(day.saturating_add(1)));
            continue;
        }
        let ended_before = if has_backfills { days::end(day) } else { i64::MIN };
        let limit = retention.older_than.unwrap_or(UnixMs(i64::MIN));
        let RunCursor { scheduled_at, attempt, id } = pruned.passed.unwrap_or(RunCursor::BOTTOM);
        let (excess, rows_max) = (signed(excess)?, signed(batch - pruned.removed - pruned.spared)?);
        let (attempt, kept) = (i64::from(attempt), i64::from(spared.occurrences));
        let values: Values<'_> = &[
            &day,
            &excess,
            &limit.0,
            &rows_max,
            &all_states(),
            &ended_before,
            &scheduled_at.0,
            &attempt,
            &id.0,
            &kept,
            &spared.rows_max(),
        ];
        let rows = session.alone(sql!("run_oldest"), values).await?;
        if rows.is_empty() {
            break;
        }
        let (mut gone, mut moving) = (Vec::new(), Vec::new());
        for row in &rows {
            let (id, at) = (row.try_get(0)?, UnixMs(row.try_get(1)?));
            if !(row.try_get(4)? && spared.may_cover(at)) {
                gone.push(id);
            } else if row.try_get::<_, i32>(3)? == UNDATED {
                let attempt = u32::try_from(row.try_get::<_, i64>(2)?).unwrap_or(u32::MAX);
                pruned.passed = Some(RunCursor { scheduled_at: at, attempt, id: RunId(id) });
            } else {
                moving.push(id);
            }
        }
        pruned.spared += (rows.len() - gone.len()) as u64;
        pruned.removed += delete(session, day, has_backfills, &gone).await?;
        undate(session, day, &moving).await?;
    }
    if let Some(before) = output_before {
        drop_output(session, before).await?;
    }
    let left = batch.saturating_sub(pruned.removed + pruned.spared);
    if let Some(limit) = retention.older_than.filter(|_| left > 0) {
        counts::prune(session, limit).await?;
        pruned.removed += prune_revisions(session, limit, left).await?;
        let lowest = RunId::at(limit, 0);
        let day = days::of_output(lowest);
        session.alone(sql!("output_delete_orphans"), &[&day, &lowest.0, &ORPHANS_BATCH_MAX]).await?;
    }
    Ok(Pruned { is_done: pruned.removed + pruned.spared < batch, ..pruned })
}

/// Moves these runs of a day, and their output, to the partitions that stay.
async fn undate(session: &mut Session, day: i32, runs: &[Uuid]) -> Outcome<()> {
    if runs.is_empty() {
        return Ok(());
    }
    let runs = runs.to_vec();
    Table::Runs.create(session, &[UNDATED]).await?;
    session.begin().await?;
    Table::Runs.lock(session, &[UNDATED, day]).await?;
    // A late correction of a run that has already moved is a new row in its day. It replaces the moved one.
    let replaced = signed(execute(session, sql!("run_delete"), &[&runs, &vec![UNDATED]]).await?)?;
    let moved = signed(execute(session, sql!("run_undate"), &[&runs, &day]).await?)?;
    execute(session, sql!("output_undate"), &[&runs]).await?;
    execute(session, sql!("days_add_to_counts"), &[&vec![UNDATED, day], &vec![moved - replaced, -moved]]).await?;
    session.commit().await
}

/// Deletes these runs of a day that stays, with their output. `has_backfills`: some of them may be undated.
async fn delete(session: &mut Session, day: i32, has_backfills: bool, runs: &[Uuid]) -> Outcome<u64> {
    if runs.is_empty() {
        return Ok(0);
    }
    let mut locked = if has_backfills { vec![UNDATED, day] } else { vec![day] };
    locked.dedup();
    session.begin().await?;
    Table::Runs.lock(session, &locked).await?;
    let rows = query(session, sql!("run_delete"), &[&runs.to_vec(), &locked]).await?;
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
