//! The state of the whole database: its cluster, the ledger that claimed it, and the positions of the lanes.

use tokio_postgres::Client;
use uuid::Uuid;

use crate::position::{LOST, Position, signed};
use crate::{Claim, Step, StoreError};
use chrono_flow_model::{ClusterId, JobId};

use super::connection::connect::Session;
use super::connection::error::Outcome;
use super::connection::statement::{execute, one};
use super::sql::sql;

/// A lane, as a column of the table.
#[derive(Clone, Copy)]
pub(super) enum Lane {
    Changes,
    Runs,
    Timers,
}

impl Lane {
    fn name(self) -> &'static str {
        match self {
            Lane::Changes => "changes",
            Lane::Runs => "runs",
            Lane::Timers => "timers",
        }
    }

    /// Begins a transaction that writes to the lane. Returns its previous position.
    pub(super) async fn step(self, session: &mut Session, step: Step) -> Outcome<Position> {
        let up_to = if step.from == step.to { None } else { Some(signed(step.to)?) };
        self.enter(session, step.ledger, up_to).await
    }

    /// Begins a transaction that writes to the lane, and moves it to `up_to`. Returns its previous position. Until the transaction ends, no
    /// other ledger can claim the database.
    pub(super) async fn enter(self, session: &mut Session, ledger: u64, up_to: Option<i64>) -> Outcome<Position> {
        let number = signed(ledger)?;
        loop {
            let rows = match up_to {
                Some(up_to) => session.begin_with(sql!("lane_move"), &[&self.name(), &up_to]).await?,
                None => session.begin_with(sql!("lane_share"), &[&self.name()]).await?,
            };
            let row = rows.first().ok_or_else(|| StoreError::Internal(format!("the lane of {} is missing", self.name())))?;
            let position = Position { ledger: row.try_get(0)?, up_to: row.try_get(1)? };
            position.admit(ledger)?;
            if position.ledger == number {
                return Ok(position);
            }
            session.begin_with(sql!("lanes_claim"), &[&number, &LOST]).await?;
            session.commit().await?;
        }
    }

    /// Moves the lane to `up_to`, unless it is further already.
    pub(super) async fn move_on(self, client: &Client, up_to: u64) -> Outcome<()> {
        execute(client, sql!("lane_move"), &[&self.name(), &signed(up_to)?]).await.map(drop)
    }
}

pub(super) async fn claim(session: &mut Session, ledger: u64) -> Outcome<Claim> {
    for lane in session.begin_with(sql!("lanes_lock"), &[]).await? {
        Position { ledger: lane.try_get(0)?, up_to: 0 }.admit(ledger)?;
    }
    execute(session, sql!("lanes_claim"), &[&signed(ledger)?, &0i64]).await?;
    let newest_job = one(session, sql!("meta_newest_job"), &[]).await?.try_get(0)?;
    session.commit().await?;
    Ok(Claim { newest_job })
}

pub(super) async fn reserve_jobs(session: &Session, up_to: JobId) -> Outcome<()> {
    session.alone(sql!("meta_note_job"), &[&up_to.0]).await.map(drop)
}

pub(super) async fn cluster_of(session: &Session) -> Outcome<Option<ClusterId>> {
    let rows = session.alone(sql!("meta_cluster"), &[]).await?;
    let id: Option<Uuid> = rows.first().map(|row| row.try_get(0)).transpose()?.flatten();
    Ok(id.map(ClusterId))
}

pub(super) async fn found_cluster(session: &Session, candidate: ClusterId) -> Outcome<ClusterId> {
    if let Some(bound) = cluster_of(session).await? {
        return Ok(bound);
    }
    session.alone(sql!("meta_found_cluster"), &[&candidate.0]).await?; // Waits for the commit of another founder.
    Ok(cluster_of(session).await?.unwrap_or(candidate))
}
