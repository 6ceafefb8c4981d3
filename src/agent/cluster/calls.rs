//! The calls of a worker to the controllers: their content and their timeouts, and the grants that the worker gets (PROTOCOL C1, C3).
//! `session` and `reports` make them. Pure.

use std::collections::BTreeMap;
use std::time::Duration;

use uuid::Uuid;

use crate::runs::{Claims, Granted};
use chrono_flow_model::level::level_max;
use chrono_flow_model::limits::HEARTBEAT_MS;
use chrono_flow_model::time::MILLISECOND_US;
use chrono_flow_model::worker::NodeVersion;
use chrono_flow_model::{Accounts, SessionId, UnixMs, WorkerId};
use chrono_flow_platform::commit;
use chrono_flow_rpc::services::wire::{CloseSession, Grant, Heartbeat, Keeping, OpenSession, PROTOCOL_VERSION, Report, RunReport};

use super::requests::AgentStatus;

/// The timeout of a heartbeat. Two can fail before the permit ends.
pub const HEARTBEAT_DEADLINE: Duration = Duration::from_secs(2);
/// The timeout of a request for a session, in case the connection is dead. The request can be repeated safely (PROTOCOL C1). A leader that
/// takes longer could not keep a session alive anyway.
pub const OPEN_DEADLINE: Duration = HEARTBEAT_DEADLINE;
/// The timeout of a request to close a session.
pub const CLOSE_DEADLINE: Duration = HEARTBEAT_DEADLINE;
/// How long a stopping worker tries to close its session.
pub const LEAVE_PATIENCE: Duration = Duration::from_secs(3);
/// The timeout of a report.
pub const REPORT_DEADLINE: Duration = Duration::from_secs(10);

/// The heartbeats of a large fleet begin at multiples of this time. Waking a controller costs more than a heartbeat.
const BEAT_GRID_MS: i64 = 125;

/// The time from a heartbeat to the next one on the grid. It is never longer than the usual pause, whatever the clock shows.
pub(super) fn until_shared_beat(now: UnixMs) -> Duration {
    // A timer may ring a little before its time. That must not move the worker to an earlier place on the grid.
    const EARLY_MS: i64 = 5;
    let behind_ms = (now.0 + EARLY_MS).rem_euclid(BEAT_GRID_MS) - EARLY_MS;
    Duration::from_millis((HEARTBEAT_MS - behind_ms.max(0)) as u64)
}

/// The worker, as the controllers know it.
pub struct Caller {
    pub worker: WorkerId,
    /// The UUID of its data directory.
    pub data_dir: Uuid,
    /// The address at which it listens. Empty if it only dials out.
    pub address: String,
    pub labels: BTreeMap<String, String>,
    pub slots: u32,
    pub accounts: Option<Accounts>,
}

/// `now` is the time on the wall clock. Only `open_session` has a result for a worker that does not belong to a cluster yet.
impl Caller {
    pub fn open_session(&self, claims: Claims, now: UnixMs) -> OpenSession {
        OpenSession {
            cluster: claims.cluster,
            ledger: claims.ledger,
            protocol_version: PROTOCOL_VERSION,
            worker: self.worker.clone(),
            data_dir: self.data_dir,
            address: self.address.clone(),
            labels: self.labels.clone(),
            slots: self.slots,
            now,
            previous: claims.previous,
            not_started: claims.not_started,
            adopted: claims.adopted,
            to_report: claims.to_report,
            journal_is_whole: claims.journal_is_whole,
            strangers: claims.strangers,
            keeping: claims.keeping.or_else(|| self.accounts.as_ref().map(|_| Keeping { keep_ms: 0, kept: Vec::new() })),
            accounts: self.accounts.clone(),
        }
    }

    pub fn heartbeat(&self, status: &AgentStatus, session: SessionId, now: UnixMs) -> Option<Heartbeat> {
        Some(Heartbeat {
            cluster: status.cluster?,
            ledger: status.ledger,
            worker: self.worker.clone(),
            session,
            now,
            slots: self.slots,
            running: status.counts.running,
            waiting: status.counts.waiting,
            is_draining: status.is_draining,
            trouble: status.trouble.as_deref().map(str::to_owned),
            version: Some(NodeVersion::OWN),
            git_commit: commit::own(),
            level: Some(level_max()),
            findings: Vec::new(),
            secret_files: None,
            accounts: self.accounts.clone(),
        })
    }

    pub fn report(&self, status: &AgentStatus, session: SessionId, runs: Vec<RunReport>) -> Option<Report> {
        Some(Report {
            cluster: status.cluster?,
            ledger: status.ledger,
            worker: self.worker.clone(),
            session,
            runs,
            usage: Vec::new(),
            values: Vec::new(),
            secrets: Vec::new(),
            images: Vec::new(),
        })
    }

    pub fn close_session(&self, status: &AgentStatus, session: SessionId) -> Option<CloseSession> {
        Some(CloseSession { cluster: status.cluster?, ledger: status.ledger, worker: self.worker.clone(), session })
    }
}

/// Converts a grant to BOOTTIME. It counts from when its request was sent.
pub fn granted(sent_us: i64, session: SessionId, grant: &Grant) -> Granted {
    let end = |ms: u64| sent_us.saturating_add(i64::try_from(ms).unwrap_or(i64::MAX / MILLISECOND_US).saturating_mul(MILLISECOND_US));
    Granted {
        ledger: grant.ledger,
        session,
        term: grant.term,
        permit_end_us: end(grant.permit_ms),
        lease_end_us: end(grant.lease_ms),
        recorded_up_to: grant.recorded_up_to,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn heartbeats_reach_the_grid_and_never_pause_longer_than_usual() {
        for now in -300..300 {
            let pause_ms = until_shared_beat(UnixMs(now)).as_millis() as i64;
            assert!((HEARTBEAT_MS - BEAT_GRID_MS..=HEARTBEAT_MS).contains(&pause_ms), "{now}: {pause_ms}");
            assert!((now + pause_ms + 5).rem_euclid(BEAT_GRID_MS) <= 5, "{now}: {pause_ms}");
        }
    }
}
