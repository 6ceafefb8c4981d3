//! The place in which the HTTP server finds the engine. A controller serves the API before it has an engine, for example while it waits for
//! its peers. The API then answers with the reason.

use std::sync::{Arc, Mutex, OnceLock};

use uuid::Uuid;

use chrono_flow_engine::query::troubles::{Facts, troubles};
use chrono_flow_model::{ClusterId, NodeId};
use chrono_flow_platform::os::clock::wall_now;
use chrono_flow_platform::os::lock::Locked;

use super::calendars::CalendarsApi;
use super::clock::ClockApi;
use super::cluster::ClusterApi;
use super::error::EngineError;
use super::flows::FlowsApi;
use super::hooks::HooksApi;
use super::jobs::JobsApi;
use super::notifications::NotificationsApi;
use super::occurrences::OccurrencesApi;
use super::rights::RightsApi;
use super::runs::RunsApi;
use super::runs::timers::TimersApi;
use super::workers::WorkersApi;
use chrono_flow_api::views::status::{ClusterInfo, MemberInfo};

/// All topics.
pub trait EngineApi:
    ClockApi
    + JobsApi
    + RunsApi
    + TimersApi
    + OccurrencesApi
    + FlowsApi
    + CalendarsApi
    + WorkersApi
    + RightsApi
    + HooksApi
    + NotificationsApi
    + ClusterApi
{
}

impl<
    T: ClockApi
        + JobsApi
        + RunsApi
        + TimersApi
        + OccurrencesApi
        + FlowsApi
        + CalendarsApi
        + WorkersApi
        + RightsApi
        + HooksApi
        + NotificationsApi
        + ClusterApi,
> EngineApi for T
{
}

#[derive(Default)]
pub struct EngineSlot {
    engine: OnceLock<Arc<dyn EngineApi>>,
    waits_for: Mutex<String>,
    members: Vec<MemberInfo>,
}

impl EngineSlot {
    /// `members` are the configured ones. `/cluster` shows them until there is a ledger.
    pub fn empty(members: impl IntoIterator<Item = (NodeId, String)>) -> EngineSlot {
        let member = |(id, address)| MemberInfo {
            id,
            address,
            role: "follower",
            reachable: false,
            applied: None,
            level: None,
            time_zone_data: None,
            version: None,
            git_commit: None,
        };
        EngineSlot { members: members.into_iter().map(member).collect(), ..EngineSlot::default() }
    }

    pub fn filled(engine: Arc<dyn EngineApi>) -> EngineSlot {
        EngineSlot { engine: engine.into(), ..EngineSlot::default() }
    }

    /// Sets the engine. Only the first call counts.
    pub fn fill(&self, engine: Arc<dyn EngineApi>) {
        let _ = self.engine.set(engine);
    }

    /// Sets the reason why there is no engine yet.
    pub fn waits_for(&self, what: String) {
        *self.waits_for.locked() = what;
    }

    /// The engine, for a call that can fail.
    pub fn get(&self) -> Result<&dyn EngineApi, EngineError> {
        let starting = || EngineError::NoLeader(format!("this controller is starting: {}", self.reason()));
        self.engine.get().map(Arc::as_ref).ok_or_else(starting)
    }

    /// Makes a call that can't fail. Without an engine, it finds nothing.
    pub fn read<T: Default>(&self, call: impl FnOnce(&dyn EngineApi) -> T) -> T {
        self.get().map(call).unwrap_or_default()
    }

    /// Like `read`, for a call that waits.
    pub async fn read_async<'a, F: Future<Output: Default>>(&'a self, call: impl FnOnce(&'a dyn EngineApi) -> F) -> F::Output {
        match self.get() {
            Ok(engine) => call(engine).await,
            Err(_) => Default::default(),
        }
    }

    /// Without an engine, the cluster has the configured members, and the reason as its trouble.
    pub fn cluster(&self) -> ClusterInfo {
        self.get().map(ClusterApi::cluster).unwrap_or_else(|_| ClusterInfo {
            cluster_id: ClusterId(Uuid::nil()),
            leader: None,
            term: 0,
            commit: 0,
            applied: 0,
            level: 0,
            standalone: false,
            no_invitations: None,
            database: None,
            members: self.members.clone(),
            troubles: troubles(&Facts { now: wall_now(), starting: Some(self.reason()), ..Facts::default() }),
        })
    }

    fn reason(&self) -> String {
        self.waits_for.locked().clone()
    }
}
