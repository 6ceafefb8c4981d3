//! The state of the whole database: its cluster, the ledger that claimed it, and the positions of the lanes. Each function runs in a
//! transaction of its caller.

use std::path::Path;

use rusqlite::{Connection, OptionalExtension, Row, params};
use uuid::Uuid;

use super::sql::sql;
use crate::position::{LOST, Position, signed};
use crate::{Claim, Result, StoreError};
use chrono_flow_model::ClusterId;

/// The positions of the lanes.
pub(super) struct Lanes {
    pub(super) changes: Position,
    pub(super) runs: Position,
    pub(super) timers: Position,
}

pub(super) fn cluster_of(connection: &Connection) -> Result<Option<ClusterId>> {
    let id: Option<Vec<u8>> = connection.prepare_cached(sql!("meta_cluster"))?.query_row([], |row| row.get(0)).optional()?.flatten();
    let id = id.map(|bytes| Uuid::from_slice(&bytes).map(ClusterId)).transpose();
    id.map_err(|error| StoreError::Internal(format!("its cluster id can't be read: {error}")))
}

pub(super) fn found_cluster(connection: &Connection, candidate: ClusterId) -> Result<ClusterId> {
    connection.prepare_cached(sql!("meta_found_cluster"))?.execute(params![candidate.0.as_bytes()])?;
    Ok(cluster_of(connection)?.unwrap_or(candidate))
}

pub(super) fn bind_cluster(connection: &Connection, cluster: ClusterId, path: &Path) -> Result<()> {
    match found_cluster(connection, cluster)? {
        bound if bound == cluster => Ok(()),
        bound => Err(StoreError::Refused(format!(
            "the database {} belongs to cluster {bound}, not to {cluster}. Restore the matching data directory, or move the file away",
            path.display()
        ))),
    }
}

pub(super) fn claim(connection: &Connection, ledger: u64) -> Result<Claim> {
    connection.prepare_cached(sql!("meta_claim"))?.execute([signed(ledger)?, 0])?;
    lanes(connection)?.changes.admit(ledger)?;
    let newest_job = connection.prepare_cached(sql!("meta_newest_job"))?.query_row([], |row| row.get(0))?;
    Ok(Claim { newest_job })
}

pub(super) fn lanes(connection: &Connection) -> Result<Lanes> {
    let read = |row: &Row<'_>| Ok((row.get(0)?, row.get(1)?, row.get(2)?, row.get(3)?));
    let (ledger, changes, runs, timers) = connection.prepare_cached(sql!("meta_lanes"))?.query_row([], read)?;
    let [changes, runs, timers] = [changes, runs, timers].map(|up_to| Position { ledger, up_to });
    Ok(Lanes { changes, runs, timers })
}

/// The lanes, for a write by this ledger.
pub(super) fn lanes_for(connection: &Connection, ledger: u64) -> Result<Lanes> {
    connection.prepare_cached(sql!("meta_claim"))?.execute([signed(ledger)?, LOST])?;
    lanes(connection)
}
