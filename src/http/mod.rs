//! The HTTP API (docs/api.md): JSON over warp. Every controller serves all of it.
//!
//! `server` accepts connections and limits them. `router` finds the handler of a request and converts its result to a response. The
//! handlers are in one file for each topic. All errors are a [`problem::Problem`].
//!
//! Invariants:
//! - Everything that a client sends is limited in size and time before it is processed. So is every wait for a client.
//! - The limits for connections and memory apply to all clients together. If they are reached, the server closes connections of clients
//!   that keep it waiting.
//! - Every request gets a response. If a handler panics, the response is 500, and the process continues.
//! - Jobs can be read and written while the database is down. Older runs are missing then, and the response says so.
//!
//! `caller` identifies the caller of each request. `routes` has the role that each route needs.

mod api;
mod auth;
#[doc(hidden)]
pub mod fuzz;
mod limits;
mod message;
mod openapi;
mod pages;
mod router;
mod routes;
mod server;

use std::ops::Deref;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::Semaphore;
use tokio_util::sync::CancellationToken;

use crate::engine::api::Engine;
use crate::model::{Role, UnixMs};
use crate::oidc::{self, Providers};
use crate::store::Store;
use crate::ui::Clock;

use auth::caller::Caller;
use auth::guard::Guard;
use auth::refusals::Refusals;
use limits::budget::Budget;
use limits::connections::Places;
use message::job_json::Reading;

pub use server::Server;

/// All routes and pages: method, path, and the required role.
pub fn routes() -> impl Iterator<Item = (&'static str, &'static str, Option<Role>)> {
    routes::all().map(|route| (route.method, route.pattern, route.role))
}

/// Maximum number of connections. To accept another one, the server closes one on which it waits for the client. If there is none, only
/// health checks are answered.
pub const CONNECTIONS_MAX_DEFAULT: usize = 512;
/// Maximum number of clients that follow output. Lower than the number of connections, so that others can still connect.
pub const FOLLOWERS_MAX_DEFAULT: usize = 256;
/// Maximum size of all request bodies together, without small ones.
pub const BODIES_BYTES_MAX_DEFAULT: usize = 32 * 1024 * 1024;
/// Maximum memory for all lists and outputs, until they are sent.
pub const ANSWERS_BYTES_MAX_DEFAULT: usize = 128 * 1024 * 1024;
/// The timeout for a client that sends no request or does not read its response. Also the timeout for the head of a request.
pub const IDLE_MS_DEFAULT: u64 = 30_000;
/// The timeout for the body of a request, after its head.
pub const BODY_MS_DEFAULT: u64 = 30_000;
/// How long a stopping server waits for responses in progress.
pub const DRAIN_MS_DEFAULT: u64 = 5_000;
/// How often a followed output sends a comment if there is nothing new, so that proxies don't close the connection.
pub const FOLLOW_COMMENT_MS_DEFAULT: u64 = 15_000;

/// The settings of the server.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Settings {
    pub connections_max: usize,
    pub followers_max: usize,
    pub bodies_bytes_max: usize,
    pub answers_bytes_max: usize,
    pub idle_ms: u64,
    pub body_ms: u64,
    pub drain_ms: u64,
    pub follow_comment_ms: u64,
    /// Names (without port) that are allowed in the `Host` header, in addition to `localhost`, IP addresses and the name that the server
    /// listens on.
    pub allowed_hosts: Vec<String>,
    /// The time zone of jobs that don't name one.
    pub time_zone: String,
    /// Everybody who can reach the server may do everything.
    pub is_open: bool,
    /// The identity providers for people and programs.
    pub oidc: oidc::Settings,
    /// How many jobs have their own metrics.
    pub metrics_jobs_max: usize,
}

impl Default for Settings {
    fn default() -> Settings {
        Settings {
            connections_max: CONNECTIONS_MAX_DEFAULT,
            followers_max: FOLLOWERS_MAX_DEFAULT,
            bodies_bytes_max: BODIES_BYTES_MAX_DEFAULT,
            answers_bytes_max: ANSWERS_BYTES_MAX_DEFAULT,
            idle_ms: IDLE_MS_DEFAULT,
            body_ms: BODY_MS_DEFAULT,
            drain_ms: DRAIN_MS_DEFAULT,
            follow_comment_ms: FOLLOW_COMMENT_MS_DEFAULT,
            allowed_hosts: Vec::new(),
            time_zone: "UTC".into(),
            is_open: false,
            oidc: oidc::Settings::default(),
            metrics_jobs_max: crate::model::limits::METRICS_JOBS_MAX_DEFAULT,
        }
    }
}

/// The engine and the database behind the API.
#[derive(Clone)]
pub struct Services {
    pub store: Arc<dyn Store>,
    pub engine: Arc<dyn Engine>,
}

/// Everything that a handler needs, restricted to one caller.
pub(crate) struct Context {
    pub store: Arc<dyn Store>,
    pub engine: Arc<dyn Engine>,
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
pub(crate) struct ServerState {
    /// Without restrictions. Handlers must use the services in their context instead.
    unguarded: Services,
    plan: api::jobs::plan::Kept,
    refreshes: pages::refreshes::Refreshes,
    recent_forms: pages::forms::Recent,
    pub settings: Settings,
    pub providers: Providers,
    /// The server can't be reached from other machines.
    pub is_loopback_only: bool,
    pub places: Places,
    pub refusals: Refusals,
    /// A place for each client that follows output.
    pub followers: Arc<Semaphore>,
    pub bodies: Budget,
    pub answers: Budget,
    /// Cancelled when the server stops, to end long streams.
    pub stopping: CancellationToken,
}

impl Context {
    fn new(services: Services, settings: Settings, is_loopback_only: bool, stopping: CancellationToken) -> Context {
        let Services { store, engine } = services.clone();
        let places = Places::new(settings.connections_max);
        let followers = Arc::new(Semaphore::new(settings.followers_max));
        let (bodies, answers) = (Budget::new(settings.bodies_bytes_max), Budget::new(settings.answers_bytes_max));
        let shared = ServerState {
            unguarded: services,
            refusals: Refusals::default(),
            providers: Providers::new(settings.oidc.clone()),
            settings,
            is_loopback_only,
            places,
            followers,
            bodies,
            answers,
            plan: api::jobs::plan::Kept::default(),
            refreshes: pages::refreshes::Refreshes::default(),
            recent_forms: pages::forms::Recent::default(),
            stopping,
        };
        Context { store, engine, caller: Arc::new(Caller::nobody()), shared: Arc::new(shared) }
    }

    /// The context for this caller.
    fn of(&self, caller: Caller) -> Context {
        let Services { store, engine } = self.unguarded.clone();
        let (caller, shared) = (Arc::new(caller), self.shared.clone());
        if caller.may_do_all() {
            return Context { store, engine, caller, shared };
        }
        let guard = Arc::new(Guard { engine, store, caller: caller.clone() });
        Context { store: guard.clone(), engine: guard, caller, shared }
    }

    /// The context for reading jobs.
    pub fn reading(&self) -> Reading<'_> {
        Reading { now: self.now_to_show(), time_zone: &self.settings.time_zone }
    }

    /// Formats times for people, in this zone or in the zone of the server.
    pub fn clock(&self, zone: Option<&str>) -> Clock {
        Clock::new(self.now_to_show(), zone.unwrap_or(self.settings.time_zone.as_str()))
    }

    /// The time for display. Decisions must use `engine.checked_now()`, which fails if the clock is not good.
    pub fn now_to_show(&self) -> UnixMs {
        self.engine.now().unwrap_or_else(|_| {
            let since_epoch = std::time::SystemTime::now().duration_since(std::time::UNIX_EPOCH).unwrap_or(Duration::ZERO);
            UnixMs(i64::try_from(since_epoch.as_millis()).unwrap_or(i64::MAX))
        })
    }
}
