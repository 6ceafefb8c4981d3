//! What a handler gets: the state of the server, and engine and database as its caller may use them.

use std::ops::Deref;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::Semaphore;
use tokio_util::sync::CancellationToken;

use crate::oidc::Providers;
use chrono_flow_model::UnixMs;
use chrono_flow_ui::Clock;

use super::auth::caller::Caller;
use super::auth::guard::{EngineGuard, StoreGuard};
use super::auth::refusals::Refusals;
use super::cache::forms::RecentForms;
use super::cache::refreshes::Refreshes;
use super::limits::connections::Places;
use super::limits::patches::PatchTurns;
use super::limits::teams::Teams;
use super::message::job_json::Reading;
use super::settings::Settings;
use super::site::{HookSite, Site};

/// A server sends at most this many backups at once. Each keeps a snapshot of the database open.
const BACKUPS_MAX: usize = 2;

/// Everything that a handler needs, restricted to one caller.
pub struct Context {
    pub store: StoreGuard,
    pub engine: EngineGuard,
    pub caller: Arc<Caller>,
    shared: Arc<ServerState>,
}

impl Deref for Context {
    type Target = ServerState;

    fn deref(&self) -> &ServerState {
        &self.shared
    }
}

/// State that all callers share.
pub struct ServerState {
    pub refreshes: Refreshes,
    pub recent_forms: RecentForms,
    pub settings: Settings,
    pub site: Site,
    pub hooks: HookSite,
    pub providers: Providers,
    /// The server can't be reached from other machines.
    pub is_loopback_only: bool,
    pub places: Places,
    pub patches: PatchTurns,
    pub refusals: Refusals,
    /// A place for each client that follows output.
    pub followers: Arc<Semaphore>,
    pub backups: Arc<Semaphore>,
    pub teams: Teams,
    /// Cancelled when the server stops, to end long streams.
    pub stopping: CancellationToken,
}

impl Context {
    pub fn new(
        engine: EngineGuard,
        settings: Settings,
        site: Site,
        hooks: HookSite,
        is_loopback_only: bool,
        stopping: CancellationToken,
    ) -> Context {
        let places = Places::new(settings.connections_max);
        let followers = Arc::new(Semaphore::new(settings.followers_max));
        let teams = Teams::new(settings.bodies_bytes_max, settings.answers_bytes_max);
        let shared = ServerState {
            refusals: Refusals::default(),
            providers: Providers::new(settings.oidc.clone()),
            settings,
            site,
            hooks,
            is_loopback_only,
            places,
            patches: PatchTurns::default(),
            followers,
            backups: Arc::new(Semaphore::new(BACKUPS_MAX)),
            teams,
            refreshes: Refreshes::default(),
            recent_forms: RecentForms::default(),
            stopping,
        };
        Context { store: StoreGuard::of(engine.clone()), engine, caller: Arc::new(Caller::nobody()), shared: Arc::new(shared) }
    }

    /// The context for this caller.
    pub fn of(&self, caller: Caller) -> Context {
        let caller = Arc::new(caller);
        let engine = self.engine.for_caller(caller.clone());
        Context { store: StoreGuard::of(engine.clone()), engine, caller, shared: self.shared.clone() }
    }

    /// The context for reading jobs.
    pub fn reading(&self) -> Reading<'_> {
        Reading { now: self.now_to_show(), time_zone: &self.settings.time_zone }
    }

    /// The present in the zone of the server, for reading times.
    pub fn present(&self) -> jiff::Zoned {
        self.reading().present()
    }

    /// Formats times for people, in this zone or in the zone of the server.
    pub fn clock(&self, zone: Option<&str>) -> Clock {
        Clock::new(self.now_to_show(), zone.unwrap_or(self.settings.time_zone.as_str()))
    }

    /// The time for display. Decisions must use `engine.for_cluster().checked_now()`, which fails if the clock is not good.
    pub fn now_to_show(&self) -> UnixMs {
        self.engine.for_cluster().now().unwrap_or_else(|_| {
            let since_epoch = std::time::SystemTime::now().duration_since(std::time::UNIX_EPOCH).unwrap_or(Duration::ZERO);
            UnixMs(i64::try_from(since_epoch.as_millis()).unwrap_or(i64::MAX))
        })
    }
}
