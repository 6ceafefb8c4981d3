//! The state of the cluster, without what it tells of the jobs of others. Only admins change its members, or back it up.

use chrono_flow_engine::api::{BackupStart, ClusterInfo, Measures, Requester};
use chrono_flow_model::{NodeId, Trouble, UnixMs};
use chrono_flow_store::transfer::Dump;
use chrono_flow_store::{JobFilter, StoreError};

use super::checks::{EngineGuard, Outcome};

/// The troubles that name or count the jobs or settings of any folder.
const TROUBLES_OF_JOBS: [&str; 11] = [
    "parent_deleted",
    "lock_missing",
    "calendar_ends",
    "calendar_ended",
    "calendar_missing",
    "settings_unreadable",
    "settings_missing",
    "target_unreached",
    "jobs_unreadable",
    "runs_unexplained",
    "time_zones_outdated",
];

/// Whether this controller can do its work. Everybody may ask, because probes have no token.
pub struct Readiness {
    pub is_ready: bool,
    /// Empty for a caller without rights.
    pub troubles: Vec<Trouble>,
}

impl EngineGuard {
    pub async fn catch_up(&self) -> bool {
        self.engine.read_async(|engine| engine.catch_up()).await
    }

    pub fn cluster(&self) -> ClusterInfo {
        let mut cluster = self.engine.cluster();
        cluster.troubles.retain(|trouble| self.sees_all() || !TROUBLES_OF_JOBS.contains(&trouble.code));
        cluster.database = cluster.database.filter(|_| self.sees_all());
        self.show_target_troubles(&mut cluster.troubles);
        cluster
    }

    pub fn readiness(&self) -> Readiness {
        let cluster = self.cluster();
        let is_ready = cluster.is_ready();
        Readiness { is_ready, troubles: self.caller.rights.somewhere().map(|_| cluster.troubles).unwrap_or_default() }
    }

    pub async fn measure(&self, jobs_max: usize) -> Measures {
        let mut measures = self.engine.read_async(|engine| engine.measure(jobs_max)).await;
        measures.of_jobs.retain(|job| self.caller.rights.on_job(&job.name).is_some());
        if self.sees_all() {
            return measures;
        }
        let own = self.jobs(&JobFilter::default(), None, 1).await;
        let jobs = own.map_or(measures.of_jobs.len() as u64, |own| own.total);
        Measures { is_leader: measures.is_leader, jobs, of_jobs: measures.of_jobs, ..Measures::default() }
    }

    /// The time of the backup, while the cluster is on hold after its restore.
    pub fn hold(&self) -> Option<UnixMs> {
        self.caller.rights.somewhere().and(self.engine.read(|engine| engine.hold()))
    }

    pub async fn resume(&self, requester: Requester) -> Outcome<UnixMs> {
        self.as_admin()?.resume(requester).await
    }

    pub async fn begin_backup(&self, requester: Requester) -> Outcome<BackupStart> {
        self.as_admin()?.begin_backup(requester).await
    }

    pub async fn dump(&self, dump: Dump) -> Result<(), StoreError> {
        self.as_admin().map_err(|error| StoreError::Refused(error.to_string()))?;
        self.store.dump(dump).await
    }

    pub async fn add_member(&self, id: NodeId, address: String, requester: Requester) -> Outcome<()> {
        self.as_admin()?.add_member(id, address, requester).await
    }

    pub async fn remove_member(&self, id: NodeId, requester: Requester) -> Outcome<()> {
        self.as_admin()?.remove_member(id, requester).await
    }

    pub async fn transfer_leadership(&self, to: Option<NodeId>, requester: Requester) -> Outcome<()> {
        self.as_admin()?.transfer_leadership(to, requester).await
    }
}
