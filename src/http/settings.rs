//! The settings of the server, with their defaults.

use crate::oidc;

/// Maximum number of connections. To accept another one, the server closes one on which it waits for the client. If there is none, only
/// health checks are answered.
pub const CONNECTIONS_MAX_DEFAULT: usize = 512;
/// Maximum number of clients that follow output. Lower than the number of connections, so that others can still connect.
pub const FOLLOWERS_MAX_DEFAULT: usize = 256;
/// Maximum size of the request bodies of one team together, without small ones.
pub const BODIES_BYTES_MAX_DEFAULT: usize = 32 * 1024 * 1024;
/// Maximum memory for the lists and outputs of one team, until they are sent.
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
    /// The URL at which people reach the server through a reverse proxy. Its host is allowed, and it may have a path.
    pub public_url: Option<String>,
    /// A second address, which serves only the calls to hooks, and the URL at which senders reach it.
    pub hooks_listen: Option<String>,
    pub hooks_url: Option<String>,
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
            public_url: None,
            hooks_listen: None,
            hooks_url: None,
            time_zone: "UTC".into(),
            is_open: false,
            oidc: oidc::Settings::default(),
            metrics_jobs_max: chrono_flow_model::limits::METRICS_JOBS_MAX_DEFAULT,
        }
    }
}
