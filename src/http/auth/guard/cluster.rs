//! The state of the cluster, without what it tells of the jobs of others. Only admins change its members, or back it up.

use chrono_flow_interface::{BackupStart, ClusterInfo, Measures, Requester};
use chrono_flow_model::codes::troubles::Audience;
use chrono_flow_model::trouble::{LISTED_MAX, grouped};
use chrono_flow_model::{NodeId, Permit, Trouble, TroubleCode, UnixMs};
use chrono_flow_store::transfer::Dump;
use chrono_flow_store::{JobFilter, StoreError};

use super::checks::Outcome;
use super::topics::ClusterGuard;

/// Whether this controller can do its work. Everybody may ask, because probes have no token.
pub struct Readiness {
    pub is_ready: bool,
    pub lacks_worker: bool,
    /// Empty for a caller without rights.
    pub troubles: Vec<Trouble>,
}

impl ClusterGuard<'_> {
    pub async fn catch_up(&self) -> bool {
        self.engine.read_async(|engine| engine.catch_up()).await
    }

    pub fn cluster(&self) -> ClusterInfo {
        let mut cluster = self.engine.cluster();
        if !self.inspects_all() {
            cluster.troubles = cluster.troubles.into_iter().filter_map(|trouble| self.own_part(trouble)).collect();
        }
        cluster.database = cluster.database.filter(|_| self.inspects_all());
        self.for_notifications().show_target_troubles(&mut cluster.troubles);
        cluster.troubles = grouped(cluster.troubles, LISTED_MAX);
        cluster
    }

    /// The part of a trouble that a caller with roles on some folders may see.
    fn own_part(&self, trouble: Trouble) -> Option<Trouble> {
        let is_shown = match trouble.audience() {
            Audience::AllTeams => true,
            Audience::InspectorsOfAll => false,
            Audience::TeamsOfJobs if trouble.of_jobs.is_none() => true,
            Audience::TeamsOfJobs => return trouble.for_team(|job| self.for_flows().sees_name(job)),
            Audience::HolderOfToken => trouble.subject.as_deref() == self.caller.token.as_deref(),
            Audience::ViewersOfCalendar => self.for_calendars().sees_calendar(trouble.subject.as_ref()?),
            // `show_target_troubles` decides.
            Audience::UsersOfTarget | Audience::ManagersOfTarget { .. } => true,
        };
        is_shown.then_some(trouble)
    }

    pub fn readiness(&self, needs_worker: bool) -> Readiness {
        let mut cluster = self.cluster();
        let no_worker = cluster.troubles.iter_mut().find(|trouble| trouble.is(TroubleCode::NoWorker));
        let lacks_worker = no_worker.is_some();
        if let Some(trouble) = no_worker.filter(|_| needs_worker) {
            trouble.blocks = Some("worker");
        }
        let is_ready = cluster.is_ready();
        Readiness { is_ready, lacks_worker, troubles: if self.inspects_any() { cluster.troubles } else { Vec::new() } }
    }

    pub async fn measure(&self, jobs_max: usize) -> Measures {
        let mut measures = self.engine.read_async(|engine| engine.measure(jobs_max)).await;
        measures.of_jobs.retain(|job| self.caller.rights.over_job(&job.name).has(Permit::Inspect));
        if self.inspects_all() {
            return measures;
        }
        let own = self.jobs(&JobFilter::default(), None, 1).await;
        let jobs = own.map_or(measures.of_jobs.len() as u64, |own| own.total);
        Measures { is_leader: measures.is_leader, jobs, of_jobs: measures.of_jobs, ..Measures::default() }
    }

    /// The time of the backup, while the cluster is on hold after its restore.
    pub fn hold(&self) -> Option<UnixMs> {
        self.engine.read(|engine| engine.hold()).filter(|_| self.caller.rights.over_any().has(Permit::See))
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
