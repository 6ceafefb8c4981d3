//! The SQL of waiting timers. `keys` finds their runs. Each function runs in a transaction of its caller.

pub(super) mod keys;

use rusqlite::{Connection, params};
use serde_json::json;

use crate::position::signed;
use crate::writer::timers::{SWEPT_MAX, decode, encode_parameters};
use crate::{Result, Step, StoredTimer, TimerBatch, TimerBatchKind, TimersWritten};

use super::claim::lanes_for;
use super::sql::sql;

pub(super) fn record(connection: &Connection, step: Step, batch: &TimerBatch) -> Result<TimersWritten> {
    let lane = lanes_for(connection, step.ledger)?.timers;
    lane.admit(step.ledger)?;
    let ledger = signed(step.ledger)?;
    let to = signed(step.to)?;
    if let Some(result) = batch.refusal(lane.up_to, signed(step.from)?, to) {
        return Ok(result);
    }
    let mut put = connection.prepare_cached(concat!(sql!("timers_put"), sql!("timers_put_again")))?;
    for it in &batch.put {
        put.execute(params![
            signed(it.number)?,
            it.job.0,
            it.at.0,
            it.trigger.name(),
            it.key,
            it.owner,
            encode_parameters(it),
            ledger,
            to
        ])?;
    }
    let mut delete = connection.prepare_cached(sql!("timers_delete"))?;
    for number in &batch.gone {
        delete.execute([signed(*number)?])?;
    }
    if let Some((jobs, (ledger, index))) = batch.sweep((ledger, to))
        && connection.execute(sql!("timers_sweep"), params![json!(jobs).to_string(), ledger, index, SWEPT_MAX])? == SWEPT_MAX as usize
    {
        return Ok(TimersWritten::Partly);
    }
    if batch.kind != TimerBatchKind::Anew {
        connection.prepare_cached(sql!("meta_add_timers"))?.execute([to])?;
    }
    Ok(TimersWritten::Done)
}

pub(super) fn to_import(connection: &Connection, after: u64, limit: u32) -> Result<Vec<StoredTimer>> {
    let values = params![signed(after)?, limit];
    connection.prepare_cached(sql!("timers_import"))?.query_and_then(values, |row| Ok(decode(row.try_into()?)))?.collect()
}
