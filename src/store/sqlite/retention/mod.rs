//! Deletes old history. Each function runs in a transaction of its caller. `space` returns the freed pages to the file system.

pub(super) mod space;

use std::collections::HashMap;

use rusqlite::{Connection, params};

use crate::position::unsigned;
use crate::{HistorySize, Pruned, Result, Retention, RunCursor, Spared};
use chrono_flow_model::{RunId, UnixMs};

use super::counts;
use super::runs::{OLDEST_FIRST, merged, uuid};
use super::sql::sql;

/// How many pages of output without a run one call of `prune` removes.
const ORPHANS_BATCH_MAX: u32 = 1_000;
/// The output of this many runs is deleted in one call.
const OUTPUTS_BATCH_MAX: u32 = 500;

pub(super) fn prune(connection: &Connection, retention: Retention, spared: Spared, after: Option<RunCursor>) -> Result<Pruned> {
    let batch = u64::from(retention.batch_max.max(1));
    let (gone, mut pruned) = choose(connection, retention, spared, after)?;
    for RunCursor { id, .. } in &gone {
        connection.prepare_cached(sql!("run_delete"))?.execute([id.0.as_bytes()])?;
        connection.prepare_cached(sql!("output_delete"))?.execute([id.0.as_bytes()])?;
    }
    if let Some(newest) = gone.last() {
        connection.prepare_cached(sql!("meta_add_to_run_count"))?.execute([-(gone.len() as i64)])?;
        connection.prepare_cached(sql!("meta_note_deleted"))?.execute([newest.scheduled_at.0])?;
    }
    pruned.removed = gone.len() as u64;
    let left = batch - pruned.removed - pruned.spared;
    if let Some(limit) = retention.older_than.filter(|_| left > 0) {
        pruned.removed += connection.prepare_cached(sql!("job_revision_prune"))?.execute(params![limit.0, left as u32])? as u64;
        let lowest = RunId::at(limit, 0);
        connection.prepare_cached(sql!("output_delete_orphans"))?.execute(params![lowest.0.as_bytes(), ORPHANS_BATCH_MAX])?;
        counts::prune(connection, limit)?;
    }
    Ok(Pruned { is_done: pruned.removed + pruned.spared < batch, ..pruned })
}

/// The runs to delete, oldest first, and the spared ones among them.
fn choose(connection: &Connection, retention: Retention, spared: Spared, after: Option<RunCursor>) -> Result<(Vec<RunCursor>, Pruned)> {
    let count: i64 = connection.prepare_cached(sql!("meta_run_count"))?.query_row([], |row| row.get(0))?;
    let excess = retention.runs_max.map_or(0, |max| unsigned(count).unwrap_or(0).saturating_sub(max));
    let text = merged(sql!("run_oldest_of_state"), &[], OLDEST_FIRST, 1);
    let mut oldest = connection.prepare_cached(&format!("{} UNION ALL {text}", sql!("run_oldest_of_backfills")))?;
    let mut is_spared = connection.prepare_cached(sql!("run_is_spared"))?;
    let RunCursor { scheduled_at, attempt, id } = after.unwrap_or(RunCursor::BOTTOM);
    let mut rows = oldest.query(params![retention.batch_max.max(1), scheduled_at.0, attempt, id.0.as_bytes()])?;

    let mut gone = Vec::new();
    let mut pruned = Pruned { passed: after, ..Pruned::default() };
    // The parts of a fan-out share one answer.
    let mut answers: HashMap<(i64, i64), bool> = HashMap::new();
    while let Some(row) = rows.next()? {
        let run = RunCursor { id: RunId(uuid(&row.get::<_, Vec<u8>>(0)?)?), scheduled_at: UnixMs(row.get(1)?), attempt: row.get(2)? };
        if gone.len() as u64 >= excess && retention.older_than.is_none_or(|limit| run.scheduled_at >= limit) {
            break;
        }
        let (job, due) = (row.get(3)?, row.get(4)?);
        let stays = match answers.get(&(job, due)) {
            _ if !spared.may_cover(run.scheduled_at) => false,
            Some(known) => *known,
            None => {
                let answer = is_spared.query_row(params![job, due, spared.occurrences, spared.rows_max()], |row| row.get(0))?;
                *answers.entry((job, due)).or_insert(answer)
            }
        };
        // Any number of timers can have one due time, so they are never spared.
        if stays && !connection.prepare_cached(sql!("run_has_key"))?.query_row([run.id.0.as_bytes()], |row| row.get::<_, bool>(0))? {
            pruned.spared += 1;
            pruned.passed = Some(run);
        } else {
            gone.push(run);
        }
    }
    Ok((gone, pruned))
}

pub(super) fn size(connection: &Connection) -> Result<HistorySize> {
    let (runs, output_bytes) = connection.prepare_cached(sql!("history_size"))?.query_row([], |row| row.try_into())?;
    Ok(HistorySize { runs: unsigned(runs)?, output_bytes: unsigned(output_bytes)? })
}

pub(super) fn prune_output(connection: &Connection, bytes: u64, why: &str) -> Result<u64> {
    let mut oldest = connection.prepare_cached(sql!("output_oldest"))?;
    let oldest: Vec<(Vec<u8>, i64)> = oldest.query_map([OUTPUTS_BATCH_MAX], |row| row.try_into())?.collect::<rusqlite::Result<_>>()?;
    let mut deleted = 0;
    for (run, size) in oldest {
        if deleted >= bytes {
            break;
        }
        connection.prepare_cached(sql!("output_delete"))?.execute([&run])?;
        connection.prepare_cached(sql!("run_lose_output"))?.execute(params![run, why])?;
        deleted += unsigned(size)?;
    }
    Ok(deleted)
}
