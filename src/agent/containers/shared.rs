//! The state that the tasks of all runs share, and the removal of containers that have no task.

use std::collections::HashMap;
use std::path::PathBuf;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use tokio::sync::{Semaphore, mpsc, oneshot, watch};
use uuid::Uuid;

use crate::config::ContainerConfig;
use crate::executor::Lease;
use crate::runs::ContainerEvent;
use crate::users::User;
use chrono_flow_model::{ClusterId, JobId, RunId, Stream, WorkerId};
use chrono_flow_platform::os::clock;
use chrono_flow_platform::os::lock::Locked;

use super::course::Stop;
use super::host;
use super::notes::Notes;
use super::service::{AGAIN, Fault, Service};

const SWEEP_EVERY: Duration = Duration::from_secs(10);

/// A message of a task to the main loop.
pub enum News {
    Event(ContainerEvent),
    /// Masked output.
    Output {
        parts: Vec<(Stream, Vec<u8>)>,
        has_gap: bool,
        stored: oneshot::Sender<()>,
    },
}

/// All that the main loop has told a task.
#[derive(Clone, Copy, Default)]
pub struct Orders {
    pub is_due: bool,
    /// The worker is stopping. If the start has not been requested, the run goes back to the leader.
    pub is_held_back: bool,
    pub stop: Option<Stop>,
    pub is_released: bool,
}

pub struct Shared {
    pub config: ContainerConfig,
    pub worker: WorkerId,
    pub secrets_dir: Option<PathBuf>,
    /// Those of `--run-as`.
    pub users: Vec<User>,
    pub service: Box<dyn Service>,
    pub notes: Notes,
    pub news: mpsc::Sender<(RunId, News)>,
    pub lease: watch::Sender<Option<Lease>>,
    /// The names of the containers with a task. One that may still run after the end of its run has its job.
    pub known: watch::Sender<HashMap<String, Option<JobId>>>,
    pub has_swept: watch::Sender<bool>,
    pub trouble: Mutex<Option<Trouble>>,
    /// Limits the containers that are made before their turn.
    pub ahead: Semaphore,
    /// Tasks read-lock this during calls that the end of the process should not cut off.
    pub busy: tokio::sync::RwLock<()>,
}

#[derive(Clone, PartialEq)]
pub enum Trouble {
    Service(String),
    /// Commands could control the back end.
    Exposed(String),
}

impl Shared {
    /// By the name, so that a worker finds its containers after it has lost its data directory.
    pub fn owner(&self, cluster: ClusterId) -> String {
        Uuid::new_v5(&cluster.0, self.worker.0.as_bytes()).simple().to_string()
    }

    pub async fn tell(&self, run: RunId, event: ContainerEvent) {
        let _ = self.news.send((run, News::Event(event))).await;
    }

    /// The cluster, while this worker may start runs.
    pub fn permit(&self) -> Option<ClusterId> {
        self.lease.borrow().filter(|lease| clock::boottime_us() < lease.permit_end_us).map(|lease| lease.cluster)
    }

    pub async fn wait_for_permit(&self) -> ClusterId {
        let mut lease = self.lease.subscribe();
        loop {
            match self.permit() {
                Some(cluster) => return cluster,
                None => drop(lease.changed().await),
            }
        }
    }

    /// No other container of the job starts here until this one is removed.
    pub fn give_up(&self, name: &str, job: JobId) {
        self.known.send_modify(|known| _ = known.entry(name.to_owned()).and_modify(|given_up| *given_up = Some(job)));
    }

    pub fn check_users(&self) -> Result<(), String> {
        self.users.iter().try_for_each(|user| host::check_apart(user, &self.config.endpoint.key()))
    }

    /// Removes leftovers for ever. It also notices the troubles of the back end.
    pub async fn sweep(self: Arc<Shared>) {
        loop {
            let swept = self.sweep_once().await.map_err(|fault| Trouble::Service(fault.to_string()));
            // A daemon makes a new socket at each start.
            let trouble = self.check_users().map_err(Trouble::Exposed).and(swept).err();
            let before = std::mem::replace(&mut *self.trouble.locked(), trouble.clone());
            match &trouble {
                _ if trouble == before => {}
                Some(Trouble::Service(why) | Trouble::Exposed(why)) => log::error!("can't run containers: {why}"),
                None => log::warn!("{} works again", self.config.rules.backend.title()),
            }
            let is_urgent = trouble.is_some() || !*self.has_swept.borrow();
            tokio::time::sleep(if is_urgent { AGAIN } else { SWEEP_EVERY }).await;
        }
    }

    async fn sweep_once(&self) -> Result<(), Fault> {
        let owner = self.owner(self.wait_for_permit().await);
        let mut places = self.service.list(&owner).await?;
        // With a permit after the list, no later worker with this name has made any of them.
        if self.permit().is_none() {
            return Ok(());
        }
        places.retain(|place| !self.known.borrow().contains_key(&place.name));
        let mut are_gone = true;
        let mut result = Ok(());
        for place in places {
            match self.service.remove(&place).await {
                Ok(is_gone) => {
                    log::info!("removing the container {}, which belongs to no run of this worker", place.name);
                    are_gone &= is_gone;
                }
                Err(Fault::Refused(why)) => log::warn!("can't remove the container {}: {why}", place.name),
                Err(fault) => result = Err(fault),
            }
        }
        result?;
        self.has_swept.send_modify(|has_swept| *has_swept |= are_gone);
        Ok(())
    }
}
