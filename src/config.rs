//! The settings from the command line and the environment, after validation. Each role has its own settings, and refuses those of other
//! roles by name.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

pub use chrono_flow_agent::guardian::Setuid;

pub use crate::variables::{CLUSTER_SECRET_VARIABLE, DATABASE_PASSWORD_VARIABLE, DATABASE_URL_VARIABLE, INVITATION_VARIABLE};
use chrono_flow_agent::{AgentConfig, SPOOL_BYTES_MAX_DEFAULT};
use chrono_flow_driver::EngineConfig;
use chrono_flow_http as http;
use chrono_flow_http::oidc;
use chrono_flow_model::form::is_private_url;
use chrono_flow_model::schedule::Schedule;
use chrono_flow_model::time::SECOND_MS;
use chrono_flow_model::{NodeId, UnixMs, WorkerId, limits};
use chrono_flow_rpc::auth::credentials::CredentialFiles;
use chrono_flow_store::postgres::PostgresConfig;

/// The range of the election timeout.
const ELECTION_TIMEOUT_MS_MIN: u64 = 50;
const ELECTION_TIMEOUT_MS_MAX: u64 = 60_000;
/// Maximum number of controllers in a cluster. More would only make commits slower.
const CONTROLLERS_MAX: usize = 9;

/// The default of `--rpc-listen` on a worker.
pub(crate) const WORKER_LISTEN_DEFAULT: &str = "127.0.0.1:50051";

/// Settings that exist only as environment variables.
#[derive(Clone, Default)]
pub struct Secrets {
    pub cluster_secret: Option<String>,
    pub invitation: Option<String>,
    /// May contain the password.
    pub database_url: Option<String>,
    pub database_password: Option<String>,
}

/// The role of this process, with its settings.
#[derive(Clone, Debug, PartialEq)]
pub enum Config {
    Standalone(StandaloneConfig),
    Controller(ControllerConfig),
    Worker(WorkerConfig),
}

/// The settings of the API.
#[derive(Clone, Debug, PartialEq)]
pub struct HttpConfig {
    /// The address as `host:port`.
    pub listen: String,
    pub tls: HttpTls,
    pub settings: http::Settings,
}

/// The TLS settings of the API.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct HttpTls {
    pub cert_file: Option<PathBuf>,
    pub key_file: Option<PathBuf>,
    /// Allows plain text beyond loopback, because a proxy handles TLS.
    pub is_insecure: bool,
}

/// The settings for executing commands.
#[derive(Clone, Debug, PartialEq)]
pub struct Execution {
    pub slots: u32,
    pub labels: BTreeMap<String, String>,
    pub drain_s: u64,
    /// Commands outlive this process for so long. 0: they end with it.
    pub keep_runs_s: u64,
    /// Folders, and the users that their jobs may run as. If empty, all jobs run as the server's own user.
    pub run_as: Vec<(String, String)>,
    /// The user that a server started as root changes to.
    pub user: Option<String>,
    /// Whether setuid programs work in commands. None: they do, unless `run_as` has rules.
    pub setuid: Option<Setuid>,
    /// The directory with the secrets that jobs name.
    pub secrets_dir: Option<PathBuf>,
}

#[derive(Clone, Debug, PartialEq)]
pub struct StandaloneConfig {
    pub data_dir: PathBuf,
    pub http: HttpConfig,
    pub engine: EngineConfig,
    pub execution: Execution,
    /// The address on which the server listens for workers. None if it takes no others.
    pub rpc_listen: Option<String>,
    /// The address at which workers reach it. None: `rpc_listen`, or the name of this host if that is a wildcard.
    pub rpc_advertise: Option<String>,
}

/// The source of a secret: the cluster secret or an invitation.
#[derive(Clone, PartialEq)]
pub enum SecretConfig {
    None,
    File(PathBuf),
    /// The secret itself, from the environment.
    Text(String),
}

impl std::fmt::Debug for SecretConfig {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            SecretConfig::None => f.write_str("None"),
            SecretConfig::File(path) => f.debug_tuple("File").field(path).finish(),
            SecretConfig::Text(_) => f.write_str("Text(…)"),
        }
    }
}

/// The settings for connections between nodes.
#[derive(Clone, Debug, PartialEq)]
pub struct RpcConfig {
    /// Has no effect. Programs that were written against a release may set it.
    #[doc(hidden)]
    pub takes_plain: bool,
    /// Certificates from a company's authority. None if the cluster secret is used.
    pub files: Option<CredentialFiles>,
}

impl Default for RpcConfig {
    fn default() -> RpcConfig {
        RpcConfig { takes_plain: true, files: None }
    }
}

#[derive(Clone, Debug, PartialEq)]
pub struct ControllerConfig {
    pub node_id: NodeId,
    /// The controllers that found the cluster, including this one, with their current addresses.
    pub cluster: BTreeMap<NodeId, String>,
    pub rpc_listen: String,
    pub rpc: RpcConfig,
    pub cluster_secret: SecretConfig,
    pub election_timeout_ms: u64,
    pub database: PostgresConfig,
    pub data_dir: PathBuf,
    pub http: HttpConfig,
    pub engine: EngineConfig,
}

#[derive(Clone, Debug, PartialEq)]
pub struct WorkerConfig {
    /// Empty: the invited name, or else that of the host.
    pub name: String,
    /// Empty: those of the invitation, and later those that the leader names.
    pub controllers: Vec<String>,
    /// With `controllers`, the worker listens here for as long as the cluster may have controllers of release 2.
    pub rpc_listen: String,
    /// The address of this worker for such controllers.
    pub rpc_advertise: String,
    pub rpc: RpcConfig,
    /// The URL of the proxy through which the worker reaches the controllers.
    pub rpc_proxy: Option<String>,
    /// None if the worker was invited, or if it uses plain text on loopback.
    pub cluster_secret: SecretConfig,
    pub invitation: SecretConfig,
    pub data_dir: PathBuf,
    pub execution: Execution,
}

type Checked = Result<(), String>;

impl Config {
    /// Checks the settings. The error names the flag, the problem, and the allowed values.
    pub fn validate(&self) -> Checked {
        match self {
            Config::Standalone(config) => {
                config.http.validate()?;
                validate_engine(&config.engine)?;
                config.rpc_listen.iter().try_for_each(|place| address("rpc-listen", place, 0))?;
                config.rpc_advertise.iter().try_for_each(|place| advertised(place, "workers reach this server"))?;
                let has_only_other_workers = config.execution.slots == 0 && config.rpc_listen.is_some();
                if has_only_other_workers { Ok(()) } else { config.execution.validate() }
            }
            Config::Controller(config) => config.validate(),
            Config::Worker(config) => config.validate(),
        }
    }
}

impl HttpConfig {
    fn validate(&self) -> Checked {
        let http::Settings { allowed_hosts, time_zone, .. } = &self.settings;
        if let Some(odd) = allowed_hosts.iter().find(|host| host.contains([':', '/', ' ', '*'])) {
            return Err(format!("--http-host is `{odd}`; it must be a host name without scheme and port, such as chrono-flow.example"));
        }
        if let Err(error) = Schedule::parse("@daily", Some(time_zone), 0, UnixMs(0)) {
            return Err(format!("--default-time-zone is `{time_zone}`; it must be {}", error.allowed()));
        }
        match &self.tls {
            HttpTls { cert_file: Some(_), key_file: None, .. } => return Err("--http-cert-file needs --http-key-file".into()),
            HttpTls { cert_file: None, key_file: Some(_), .. } => return Err("--http-key-file needs --http-cert-file".into()),
            HttpTls { cert_file: Some(_), is_insecure: true, .. } => {
                return Err("--http-cert-file (TLS) and --http-insecure (plain text) are both set. Remove one of them".into());
            }
            _ => {}
        }
        http::site(self.settings.public_url.as_deref())?;
        self.validate_oidc()?;
        self.validate_hooks()?;
        address("http-listen", &self.listen, 0)
    }

    fn validate_hooks(&self) -> Checked {
        match (&self.settings.hooks_listen, &self.settings.hooks_url) {
            (None, None) => Ok(()),
            (None, Some(_)) => Err("--hooks-url needs --hooks-listen. Without that, the URLs of hooks begin with --public-url".into()),
            (_, Some(url)) if !is_address(url) => {
                Err(format!("--hooks-url is `{url}`; it must be a URL such as https://hooks.example.com"))
            }
            (Some(listen), _) => address("hooks-listen", listen, 0),
        }
    }

    fn validate_oidc(&self) -> Checked {
        let oidc::Settings { issuer, name, client_id, client_secret_file, audience, scopes, service_account_dir, .. } = &self.settings.oidc;
        if let Some(odd) = issuer.as_ref().filter(|issuer| !is_private_url(issuer)) {
            return Err(format!("--oidc-issuer is `{odd}`; it must be the https:// URL of an identity provider"));
        }
        let needs = [
            ("--oidc-client-id needs --oidc-issuer", client_id.is_some() && issuer.is_none()),
            ("--oidc-issuer needs --oidc-client-id for people, or --oidc-audience for programs", {
                issuer.is_some() && client_id.is_none() && audience.is_none()
            }),
            ("--oidc-client-secret-file needs --oidc-client-id", client_secret_file.is_some() && client_id.is_none()),
            ("--oidc-name needs --oidc-client-id", name.is_some() && client_id.is_none()),
            ("--oidc-scopes needs --oidc-client-id", scopes.is_some() && client_id.is_none()),
            ("--oidc-service-account-dir needs --oidc-audience", service_account_dir.is_some() && audience.is_none()),
        ];
        needs.iter().find(|(_, is_missing)| *is_missing).map_or(Ok(()), |(why, _)| Err((*why).to_owned()))
    }
}

fn validate_engine(engine: &EngineConfig) -> Checked {
    if let Some(url) = engine.notify.public_url.as_ref().filter(|url| !is_address(url)) {
        return Err(format!("--public-url is `{url}`; it must be the URL of the web pages, such as https://cron.example.com"));
    }
    // It can have a login, so the error does not repeat it.
    if engine.notify.traces_url.as_ref().is_some_and(|url| !is_address(&url.replace('@', ""))) {
        return Err("--traces-url must be the URL of a collector, such as http://collector:4318 or https://USER:PASSWORD@HOST".into());
    }
    // A run must be staged well before the permit ends that allows its start (PROTOCOL C5).
    within("lookahead-ms", engine.settings.lookahead_ms.into(), 0, (limits::START_PERMIT_MS - limits::HEARTBEAT_MS).into(), " ms")?;
    within("max-clock-skew-ms", engine.settings.skew_ms_max.into(), 10, 60_000, " ms")?;
    within("history-days", engine.history_days.into(), 1, 36_500, " days")?;
    within("history-runs", engine.history_runs.into(), 1, i64::MAX.into(), "")?;
    within("history-occurrences", engine.history.occurrences_kept.into(), 0, 1_000, "")?;
    if let Some(bytes) = engine.history.bytes_max {
        within("history-bytes", bytes.into(), 1 << 20, i64::MAX.into(), " bytes")?;
    }
    within("max-jobs-mib", (engine.settings.jobs_bytes_max >> 20).into(), 1, 65_536, " MiB")?;
    within("max-unrecorded", engine.settings.unrecorded_max.into(), 1_000, 100_000_000, "")
}

impl Execution {
    /// The settings for the agent of `worker`, which controllers reach at `address`.
    pub fn for_worker(&self, worker: WorkerId, address: &str, data_dir: &Path) -> AgentConfig {
        AgentConfig {
            worker,
            data_dir: data_dir.join("worker"),
            address: address.into(),
            labels: self.labels.clone(),
            slots: self.slots,
            guardian_exe: "/proc/self/exe".into(),
            secrets_dir: self.secrets_dir.clone(),
            drain_ms: self.drain_s * SECOND_MS as u64,
            keep_runs_ms: self.keep_runs_s * SECOND_MS as u64,
            spool_bytes_max: SPOOL_BYTES_MAX_DEFAULT,
        }
    }

    fn validate(&self) -> Checked {
        within("slots", self.slots.into(), 1, limits::WORKER_SLOTS_MAX.into(), "")?;
        within("keep-runs-s", self.keep_runs_s.into(), 0, 86_400, " s")?;
        within("drain-s", self.drain_s.into(), 0, 86_400, " s")
    }
}

impl ControllerConfig {
    fn validate(&self) -> Checked {
        within("node-id", self.node_id.into(), 1, i64::MAX.into(), "")?;
        let ids: Vec<String> = self.cluster.keys().map(ToString::to_string).collect();
        if !self.cluster.contains_key(&self.node_id) {
            return Err(format!(
                "--cluster lists the controllers {}, but not this one, {}. Add it, or correct --node-id",
                ids.join(", "),
                self.node_id
            ));
        }
        if self.cluster.len() > CONTROLLERS_MAX {
            return Err(format!("--cluster lists {} controllers; allowed: up to {CONTROLLERS_MAX}", self.cluster.len()));
        }
        for (id, place) in &self.cluster {
            address("cluster", place, 1).map_err(|why| format!("{why} (controller {id})"))?;
        }
        address("rpc-listen", &self.rpc_listen, 0)?;
        let (from, to) = (ELECTION_TIMEOUT_MS_MIN.into(), ELECTION_TIMEOUT_MS_MAX.into());
        within("election-timeout-ms", self.election_timeout_ms.into(), from, to, " ms")?;
        if !self.database.has_known_form() {
            return Err("--database-url is not valid; allowed: postgres://USER@HOST:PORT/NAME".into());
        }
        self.http.validate()?;
        // A snapshot must fit into one message of Raft, together with the runs.
        within("max-jobs-mib", (self.engine.settings.jobs_bytes_max >> 20).into(), 1, 1_024, " MiB in a cluster")?;
        validate_engine(&self.engine)
    }
}

impl WorkerConfig {
    fn validate(&self) -> Checked {
        if !self.name.is_empty() && !WorkerId::is_name(&self.name) {
            return Err(format!("--node-id is not a valid worker name; allowed: 1 to {} characters without `/`", limits::NAME_CHARS_MAX));
        }
        if self.invitation != SecretConfig::None && (self.cluster_secret != SecretConfig::None || self.rpc.files.is_some()) {
            return Err(
                "a worker with an invitation needs no cluster secret and no --rpc-cert-file. Remove them, or remove the invitation".into(),
            );
        }
        self.controllers.iter().try_for_each(|place| address("controllers", place, 1))?;
        address("rpc-listen", &self.rpc_listen, 0)?;
        if !self.controllers.is_empty() {
            advertised(&self.rpc_advertise, "controllers reach this worker")?;
        }
        self.execution.validate()
    }
}

fn advertised(place: &str, purpose: &str) -> Checked {
    address("rpc-advertise", place, 1)?;
    match place.rsplit_once(':') {
        Some(("0.0.0.0" | "[::]", _)) => {
            Err(format!("--rpc-advertise is `{place}`; set it to the host name or IP address at which {purpose}"))
        }
        _ => Ok(()),
    }
}

fn is_address(url: &str) -> bool {
    let host = url.strip_prefix("https://").or_else(|| url.strip_prefix("http://"));
    host.is_some_and(|host| !host.is_empty()) && !url.contains(['?', '#', '@', ' '])
}

fn within(flag: &str, value: i128, from: i128, to: i128, unit: &str) -> Checked {
    if (from..=to).contains(&value) { Ok(()) } else { Err(format!("--{flag} is {value}; allowed: {from} to {to}{unit}")) }
}

fn address(flag: &str, text: &str, port_min: u16) -> Checked {
    let (host, port) = text.rsplit_once(':').ok_or(format!("--{flag} is `{text}`; allowed: HOST:PORT"))?;
    let is_port = port.parse::<u16>().is_ok_and(|port| port >= port_min);
    if host.is_empty() {
        Err(format!("--{flag} is `{text}`; allowed: HOST:PORT"))
    } else if is_port {
        Ok(())
    } else {
        Err(format!("--{flag} has the port `{port}`; allowed: {port_min} to 65535"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use chrono_flow_driver::notify;
    use chrono_flow_engine::core::{FATES_PER_ENTRY_MAX, Settings};

    fn engine() -> EngineConfig {
        let settings = Settings {
            lookahead_ms: 2_000,
            skew_ms_max: 500,
            unrecorded_max: 1_000_000,
            jobs_bytes_max: 512 << 20,
            fates_max: FATES_PER_ENTRY_MAX,
        };
        EngineConfig {
            settings,
            has_metrics_reserves: true,
            history_days: 30,
            history_runs: 10_000_000,
            history: Default::default(),
            notify: notify::Settings::default(),
        }
    }

    fn execution() -> Execution {
        Execution {
            slots: 64,
            labels: BTreeMap::new(),
            drain_s: 10,
            keep_runs_s: 0,
            run_as: Vec::new(),
            user: None,
            setuid: None,
            secrets_dir: None,
        }
    }

    fn http() -> HttpConfig {
        HttpConfig { listen: "127.0.0.1:8080".into(), tls: HttpTls::default(), settings: http::Settings::default() }
    }

    fn standalone() -> StandaloneConfig {
        StandaloneConfig {
            data_dir: "data".into(),
            http: http(),
            engine: engine(),
            execution: execution(),
            rpc_listen: None,
            rpc_advertise: None,
        }
    }

    fn controller() -> ControllerConfig {
        let place = |id: NodeId| (id, format!("controller-{id}:12000"));
        ControllerConfig {
            node_id: 1,
            cluster: BTreeMap::from([place(1), place(2), place(3)]),
            rpc_listen: "0.0.0.0:12000".into(),
            rpc: RpcConfig::default(),
            cluster_secret: SecretConfig::None,
            election_timeout_ms: 500,
            database: PostgresConfig::new("postgres://db/x"),
            data_dir: "data".into(),
            http: http(),
            engine: engine(),
        }
    }

    fn worker() -> WorkerConfig {
        WorkerConfig {
            rpc_proxy: None,
            name: "worker-1".into(),
            controllers: vec!["controller-1:12000".into()],
            rpc_listen: "0.0.0.0:50051".into(),
            rpc_advertise: "worker-1:50051".into(),
            rpc: RpcConfig::default(),
            cluster_secret: SecretConfig::None,
            invitation: SecretConfig::None,
            data_dir: "data".into(),
            execution: execution(),
        }
    }

    #[test]
    fn a_wrong_setting_is_named_with_what_is_allowed() {
        let says = |config: StandaloneConfig| Config::Standalone(config).validate().unwrap_err();
        assert_eq!(Config::Standalone(standalone()).validate(), Ok(()));
        assert_eq!(
            says(StandaloneConfig { execution: Execution { slots: 0, ..execution() }, ..standalone() }),
            "--slots is 0; allowed: 1 to 100000"
        );
        let engine = EngineConfig { settings: Settings { lookahead_ms: 5_000, ..engine().settings }, ..engine() };
        assert_eq!(says(StandaloneConfig { engine, ..standalone() }), "--lookahead-ms is 5000; allowed: 0 to 4000 ms");
        let listen = |text: &str| StandaloneConfig { http: HttpConfig { listen: text.into(), ..http() }, ..standalone() };
        assert_eq!(says(listen("8080")), "--http-listen is `8080`; allowed: HOST:PORT");
        assert_eq!(says(listen("a:b")), "--http-listen has the port `b`; allowed: 0 to 65535");
        let named = |host: &str| {
            let settings = http::Settings { allowed_hosts: vec![host.into()], ..http::Settings::default() };
            StandaloneConfig { http: HttpConfig { settings, ..http() }, ..standalone() }
        };
        assert_eq!(Config::Standalone(named("chrono-flow.example")).validate(), Ok(()));
        for odd in ["http://a", "a:8080", "*.example"] {
            assert!(says(named(odd)).starts_with(&format!("--http-host is `{odd}`")), "{odd}");
        }
    }

    #[test]
    fn the_default_time_zone_must_be_known() {
        let in_zone = |zone: &str| {
            let settings = http::Settings { time_zone: zone.into(), ..http::Settings::default() };
            Config::Standalone(StandaloneConfig { http: HttpConfig { settings, ..http() }, ..standalone() }).validate()
        };
        assert_eq!(in_zone("Europe/Berlin"), Ok(()));
        assert!(in_zone("Berlin").unwrap_err().starts_with("--default-time-zone is `Berlin`"));
    }

    #[test]
    fn a_controller_must_be_listed_in_its_cluster_and_have_a_database() {
        let says = |config: ControllerConfig| Config::Controller(config).validate().unwrap_err();
        assert_eq!(Config::Controller(controller()).validate(), Ok(()));
        assert_eq!(
            says(ControllerConfig { node_id: 4, ..controller() }),
            "--cluster lists the controllers 1, 2, 3, but not this one, 4. Add it, or correct --node-id"
        );
        let database = PostgresConfig::new("mysql://x");
        assert_eq!(
            says(ControllerConfig { database, ..controller() }),
            "--database-url is not valid; allowed: postgres://USER@HOST:PORT/NAME"
        );
        let slow = ControllerConfig { election_timeout_ms: 5, ..controller() };
        assert_eq!(says(slow), "--election-timeout-ms is 5; allowed: 50 to 60000 ms");
    }

    #[test]
    fn a_worker_needs_a_reachable_address() {
        let says = |config: WorkerConfig| Config::Worker(config).validate().unwrap_err();
        assert_eq!(Config::Worker(worker()).validate(), Ok(()));
        assert!(
            says(WorkerConfig { rpc_advertise: "0.0.0.0:50051".into(), ..worker() }).contains("at which controllers reach this worker")
        );
        assert!(says(WorkerConfig { controllers: vec!["a".into()], ..worker() }).contains("--controllers"));
        assert!(says(WorkerConfig { name: "a/b".into(), ..worker() }).contains("--node-id"));
    }
}
