//! Converts flags to the settings of a role.

use std::collections::BTreeMap;
use std::path::PathBuf;

use crate::config::{
    CLUSTER_SECRET_VARIABLE, Config, ControllerConfig, Execution, HttpConfig, HttpTls, INVITATION_VARIABLE, RpcConfig, SecretConfig,
    Secrets, Setuid, StandaloneConfig, WORKER_LISTEN_DEFAULT, WorkerConfig,
};
use chrono_flow_agent::Extras;
use chrono_flow_driver::EngineConfig;
use chrono_flow_driver::notify;
use chrono_flow_engine::core::{FATES_PER_ENTRY_MAX, Settings};
use chrono_flow_http as http;
use chrono_flow_http::oidc;
use chrono_flow_model::input::words;
use chrono_flow_model::{NodeId, limits};
use chrono_flow_rpc::auth::credentials::CredentialFiles;
use chrono_flow_store::postgres::PostgresConfig;

use super::flags::{DatabaseFlags, Flags, LogFormat};

const ELECTION_TIMEOUT_MS_DEFAULT: u64 = 500;
const DRAIN_S_DEFAULT: u64 = 10;
/// Maximum number of HTTP requests that wait without a slot.
const REQUESTS_MAX: u32 = 10_000;

impl DatabaseFlags {
    /// The settings of the PostgreSQL database.
    pub fn config(self, secrets: Secrets) -> Result<PostgresConfig, String> {
        let missing = "--database-url is missing. Example: --database-url postgres://USER@HOST:PORT/NAME";
        Ok(PostgresConfig {
            password: secrets.database_password,
            password_file: self.database_password_file,
            ca_file: self.database_ca_file,
            is_password_public: self.database_url.as_deref().is_some_and(has_password),
            ..PostgresConfig::new(&self.database_url.or(secrets.database_url).ok_or(missing)?)
        })
    }
}

/// Whether a database URL contains a password: as `postgres://USER:PASSWORD@…`, or as an option.
fn has_password(url: &str) -> bool {
    let login = url.split_once("://").and_then(|(_, rest)| rest.split_once('@'));
    let options = percent_encoding::percent_decode_str(url).decode_utf8_lossy().to_ascii_lowercase().replace(char::is_whitespace, "");
    login.is_some_and(|(login, _)| login.contains(':')) || options.contains("password=")
}

impl Flags {
    /// Whether the log is in JSON.
    pub fn logs_json(&self) -> bool {
        self.log_format == LogFormat::Json
    }

    /// Like `config`, with the settings that a `Config` lacks.
    pub(crate) fn settings(self, secrets: Secrets) -> Result<(Extras, Config), String> {
        // `--slots` alone may be meant to protect a slow server.
        let requests_max = self.requests.unwrap_or(if self.slots.is_some() { 0 } else { REQUESTS_MAX });
        Ok((Extras { requests_max, containers: self.container_config()? }, self.config(secrets)?))
    }

    /// A side effect of these flags, for the log.
    pub fn notice(&self) -> Option<&'static str> {
        (self.metrics_jobs.is_some() && self.metrics_reserves.is_none())
            .then_some("the reserves of top folders for metrics are off, because --metrics-jobs is set. --metrics-reserves turns them on")
    }

    /// The validated settings of the role. The error names the flag.
    pub fn config(mut self, secrets: Secrets) -> Result<Config, String> {
        self.role = self.role.map(|role| words::choose(&role, ["controller", "worker"], |name| name).map_or(role, str::to_owned));
        // Only a controller may have the URL, as a flag or as a variable.
        if self.role.as_deref() != Some("controller") {
            self.database.database_url = self.database.database_url.or_else(|| secrets.database_url.clone());
        }
        if self.no_new_privileges == Some(true) {
            self.refuse("contradicts --no-new-privileges. Give only one of them", &[("allow-setuid", self.allow_setuid == Some(true))])?;
        }
        if let Some(requests) = self.requests.filter(|requests| *requests > REQUESTS_MAX) {
            return Err(format!("--requests is {requests}; allowed: 0 to {REQUESTS_MAX}"));
        }
        let config = match self.role.as_deref().unwrap_or_default() {
            "" => self.standalone()?,
            "controller" => self.controller(secrets)?,
            "worker" => self.worker(secrets)?,
            other => return Err(format!("--role is `{other}`; allowed: controller, worker, or no --role for everything in one process")),
        };
        config.validate()?;
        Ok(config)
    }

    fn standalone(self) -> Result<Config, String> {
        self.refuse("needs --role", &[&self.of_cluster()[..], &self.of_controller()[..], &self.of_worker_alone()[..]].concat())?;
        self.refuse("needs --rpc-listen", &[("rpc-advertise", self.rpc_advertise.is_some() && self.rpc_listen.is_none())])?;
        if self.slots == Some(0) && self.rpc_listen.is_some() {
            // The systemd unit sets the two times.
            let unused =
                self.of_execution().map(|(flag, is_given)| (flag, is_given && !matches!(flag, "slots" | "drain-s" | "keep-runs-s")));
            self.refuse("has no effect with --slots 0, because this server runs no jobs. Give it to a worker", &unused)?;
        }
        Ok(Config::Standalone(StandaloneConfig {
            data_dir: self.data_dir.clone().unwrap_or_else(|| "./chrono-flow-data/standalone".into()),
            http: self.http(),
            engine: self.engine(),
            execution: self.execution(),
            rpc_listen: self.rpc_listen.clone(),
            rpc_advertise: self.rpc_advertise.clone(),
        }))
    }

    fn controller(self, secrets: Secrets) -> Result<Config, String> {
        self.refuse("is not a flag of a controller", &[&self.of_worker_alone()[..], &self.of_execution()[..]].concat())?;
        self.refuse("is not a flag of a controller", &[("rpc-advertise", self.rpc_advertise.is_some())])?;
        let id = self.node_id.as_deref().ok_or("--node-id is missing. Give this controller a number, from 1")?;
        let node_id: NodeId = id.parse().map_err(|_| format!("--node-id is `{id}`; for a controller, it must be a number, from 1"))?;
        let cluster = self.cluster.as_deref().ok_or("--cluster is missing. List all controllers: 1=HOST:PORT,2=HOST:PORT,3=HOST:PORT")?;
        Ok(Config::Controller(ControllerConfig {
            node_id,
            cluster: members(cluster)?,
            rpc_listen: self.rpc_listen.clone().unwrap_or_else(|| "127.0.0.1:12000".into()),
            rpc: self.rpc()?,
            cluster_secret: secret(
                "cluster-secret-file",
                &self.cluster_secret_file,
                CLUSTER_SECRET_VARIABLE,
                secrets.cluster_secret.clone(),
            )?,
            election_timeout_ms: self.election_timeout_ms.unwrap_or(ELECTION_TIMEOUT_MS_DEFAULT),
            database: self.database.clone().config(secrets)?,
            data_dir: self.data_dir_of("controller", id),
            http: self.http(),
            engine: self.engine(),
        }))
    }

    fn worker(self, secrets: Secrets) -> Result<Config, String> {
        self.refuse("is not a flag of a worker", &[&self.of_controller()[..], &self.of_engine()[..]].concat())?;
        let places = self.controllers.iter().flat_map(|list| list.split(',')).map(str::trim);
        let controllers: Vec<String> = places.filter(|place| !place.is_empty()).map(str::to_owned).collect();
        let empty =
            [("node-id", self.node_id.as_deref() == Some("")), ("controllers", self.controllers.is_some() && controllers.is_empty())];
        self.refuse("is empty. Give it a value, or leave it out", &empty)?;
        let rpc_listen = self.rpc_listen.clone().unwrap_or_else(|| WORKER_LISTEN_DEFAULT.into());
        Ok(Config::Worker(WorkerConfig {
            data_dir: match &self.node_id {
                Some(name) => self.data_dir_of("worker", name),
                None => self.data_dir.clone().unwrap_or_else(|| "./chrono-flow-data/worker".into()),
            },
            name: self.node_id.clone().unwrap_or_default(),
            controllers,
            rpc_advertise: self.rpc_advertise.clone().unwrap_or_else(|| rpc_listen.clone()),
            rpc_listen,
            rpc: self.rpc()?,
            rpc_proxy: self.rpc_proxy.clone().filter(|url| !url.is_empty()),
            cluster_secret: secret("cluster-secret-file", &self.cluster_secret_file, CLUSTER_SECRET_VARIABLE, secrets.cluster_secret)?,
            invitation: secret("invitation-file", &self.invitation_file, INVITATION_VARIABLE, secrets.invitation)?,
            execution: self.execution(),
        }))
    }

    fn rpc(&self) -> Result<RpcConfig, String> {
        let files = match (&self.rpc_ca_file, &self.rpc_cert_file, &self.rpc_key_file) {
            (None, None, None) => None,
            (Some(authorities), Some(certificate), Some(key)) => {
                Some(CredentialFiles { authorities: authorities.clone(), certificate: certificate.clone(), key: key.clone() })
            }
            _ => return Err("--rpc-ca-file, --rpc-cert-file and --rpc-key-file belong together. Set all three of them, or none".into()),
        };
        Ok(RpcConfig { files, ..RpcConfig::default() })
    }

    fn data_dir_of(&self, role: &str, id: &str) -> PathBuf {
        self.data_dir.clone().unwrap_or_else(|| format!("./chrono-flow-data/{role}-{id}").into())
    }

    /// People copy the address from their browser, where it ends with `/ui/`.
    fn public_url(&self) -> Option<String> {
        let url = self.public_url.as_deref()?.trim_end_matches('/');
        Some(url.strip_suffix("/ui").filter(|rest| !rest.ends_with('/')).unwrap_or(url).to_owned())
    }

    fn http(&self) -> HttpConfig {
        let hosts = self.http_hosts.iter().map(|host| host.trim()).filter(|host| !host.is_empty());
        HttpConfig {
            listen: self.http_listen.clone().unwrap_or_else(|| "127.0.0.1:8080".into()),
            tls: HttpTls {
                cert_file: self.http_cert_file.clone(),
                key_file: self.http_key_file.clone(),
                is_insecure: self.http_insecure.unwrap_or_default(),
            },
            settings: http::Settings {
                allowed_hosts: hosts.map(str::to_owned).collect(),
                public_url: self.public_url(),
                hooks_listen: self.hooks_listen.clone(),
                hooks_url: self.hooks_url.clone(),
                time_zone: self.default_time_zone.clone().unwrap_or_else(|| "UTC".into()),
                is_open: self.http_open,
                oidc: oidc::Settings {
                    issuer: self.oidc_issuer.clone(),
                    name: self.oidc_name.clone(),
                    client_id: self.oidc_client_id.clone(),
                    client_secret_file: self.oidc_client_secret_file.clone(),
                    audience: self.oidc_audience.clone(),
                    groups_claim: self.oidc_groups_claim.clone().unwrap_or_else(|| "groups".into()),
                    scopes: self.oidc_scopes.clone().filter(|scopes| !scopes.trim().is_empty()),
                    service_account_dir: self.oidc_service_account_dir.clone(),
                },
                metrics_jobs_max: self.metrics_jobs.unwrap_or(limits::METRICS_JOBS_MAX_DEFAULT),
                ..http::Settings::default()
            },
        }
    }

    fn engine(&self) -> EngineConfig {
        EngineConfig {
            settings: Settings {
                lookahead_ms: self.lookahead_ms.unwrap_or(limits::LOOKAHEAD_MS_DEFAULT),
                skew_ms_max: self.max_clock_skew_ms.unwrap_or(limits::CLOCK_SKEW_MS_DEFAULT),
                unrecorded_max: self.max_unrecorded.unwrap_or(limits::UNRECORDED_MAX_DEFAULT),
                jobs_bytes_max: self.max_jobs_mib.map_or(limits::JOBS_BYTES_MAX_DEFAULT, |mib| u64::from(mib) << 20),
                fates_max: FATES_PER_ENTRY_MAX,
            },
            history_days: self.history_days.unwrap_or(limits::HISTORY_DAYS_DEFAULT),
            history_runs: self.history_runs.unwrap_or(limits::HISTORY_RUNS_DEFAULT),
            history: chrono_flow_driver::HistoryLimits {
                occurrences_kept: self.history_occurrences.unwrap_or(limits::HISTORY_OCCURRENCES_DEFAULT),
                are_days_strict: self.history_days.is_some(),
                bytes_max: self.history_bytes,
            },
            has_metrics_reserves: self.metrics_reserves.unwrap_or(self.metrics_jobs.is_none()),
            notify: notify::Settings {
                allows_private: self.private_targets.unwrap_or_default(),
                secrets_dir: self.secrets_dir.clone(),
                public_url: self.public_url(),
                traces_url: self.traces_url.clone(),
            },
        }
    }

    fn execution(&self) -> Execution {
        Execution {
            slots: self.slots.unwrap_or(limits::WORKER_SLOTS_DEFAULT),
            labels: self.labels.iter().cloned().collect::<BTreeMap<_, _>>(),
            drain_s: self.drain_s.unwrap_or(DRAIN_S_DEFAULT),
            keep_runs_s: self.keep_runs_s.unwrap_or(self.containers.keep_runs_s()),
            run_as: self.run_as.clone(),
            user: self.user.clone(),
            setuid: match (self.no_new_privileges, self.allow_setuid) {
                (Some(true), _) => Some(Setuid::Off),
                (_, Some(true)) => Some(Setuid::Allowed),
                _ => None,
            },
            secrets_dir: self.secrets_dir.clone(),
        }
    }

    /// The flags of both cluster roles.
    fn of_cluster(&self) -> [(&'static str, bool); 6] {
        [
            ("node-id", self.node_id.is_some()),
            ("cluster-secret-file", self.cluster_secret_file.is_some()),
            ("rpc-plain", self.rpc_plain.is_some()),
            ("rpc-ca-file", self.rpc_ca_file.is_some()),
            ("rpc-cert-file", self.rpc_cert_file.is_some()),
            ("rpc-key-file", self.rpc_key_file.is_some()),
        ]
    }

    fn of_controller(&self) -> [(&'static str, bool); 5] {
        [
            ("cluster", self.cluster.is_some()),
            ("election-timeout-ms", self.election_timeout_ms.is_some()),
            ("database-url", self.database.database_url.is_some()),
            ("database-password-file", self.database.database_password_file.is_some()),
            ("database-ca-file", self.database.database_ca_file.is_some()),
        ]
    }

    fn of_engine(&self) -> [(&'static str, bool); 30] {
        [
            ("http-listen", self.http_listen.is_some()),
            ("http-cert-file", self.http_cert_file.is_some()),
            ("http-key-file", self.http_key_file.is_some()),
            ("http-insecure", self.http_insecure.is_some()),
            ("http-host", !self.http_hosts.is_empty()),
            ("http-open", self.http_open),
            ("oidc-issuer", self.oidc_issuer.is_some()),
            ("oidc-name", self.oidc_name.is_some()),
            ("oidc-client-id", self.oidc_client_id.is_some()),
            ("oidc-client-secret-file", self.oidc_client_secret_file.is_some()),
            ("oidc-audience", self.oidc_audience.is_some()),
            ("oidc-groups-claim", self.oidc_groups_claim.is_some()),
            ("oidc-scopes", self.oidc_scopes.is_some()),
            ("oidc-service-account-dir", self.oidc_service_account_dir.is_some()),
            ("metrics-jobs", self.metrics_jobs.is_some()),
            ("metrics-reserves", self.metrics_reserves.is_some()),
            ("default-time-zone", self.default_time_zone.is_some()),
            ("lookahead-ms", self.lookahead_ms.is_some()),
            ("max-clock-skew-ms", self.max_clock_skew_ms.is_some()),
            ("history-days", self.history_days.is_some()),
            ("history-runs", self.history_runs.is_some()),
            ("history-occurrences", self.history_occurrences.is_some()),
            ("history-bytes", self.history_bytes.is_some()),
            ("max-unrecorded", self.max_unrecorded.is_some()),
            ("max-jobs-mib", self.max_jobs_mib.is_some()),
            ("public-url", self.public_url.is_some()),
            ("hooks-listen", self.hooks_listen.is_some()),
            ("hooks-url", self.hooks_url.is_some()),
            ("private-targets", self.private_targets.is_some()),
            ("traces-url", self.traces_url.is_some()),
        ]
    }

    fn of_worker_alone(&self) -> [(&'static str, bool); 3] {
        [
            ("controllers", self.controllers.is_some()),
            ("invitation-file", self.invitation_file.is_some()),
            ("rpc-proxy", self.rpc_proxy.is_some()),
        ]
    }

    fn of_execution(&self) -> [(&'static str, bool); 10] {
        [
            ("containers", self.containers.backend.is_some()),
            ("slots", self.slots.is_some()),
            ("requests", self.requests.is_some()),
            ("label", !self.labels.is_empty()),
            ("drain-s", self.drain_s.is_some()),
            ("keep-runs-s", self.keep_runs_s.is_some()),
            ("run-as", !self.run_as.is_empty()),
            ("user", self.user.is_some()),
            ("no-new-privileges", self.no_new_privileges == Some(true)),
            ("allow-setuid", self.allow_setuid == Some(true)),
        ]
    }

    pub(super) fn refuse(&self, why: &str, flags: &[(&str, bool)]) -> Result<(), String> {
        match flags.iter().find(|(_, is_given)| *is_given) {
            None => Ok(()),
            Some((flag, _)) => {
                let variable = format!("CHRONO_FLOW_{}", flag.replace('-', "_").to_uppercase());
                Err(format!("--{flag} (or {variable}) {why}"))
            }
        }
    }
}

/// The source of a secret: a file or an environment variable.
fn secret(flag: &str, file: &Option<PathBuf>, variable: &str, text: Option<String>) -> Result<SecretConfig, String> {
    match (file, text) {
        (Some(_), Some(_)) => Err(format!("--{flag} and {variable} are both set. Remove one of them")),
        (Some(path), None) => Ok(SecretConfig::File(path.clone())),
        (None, Some(text)) => Ok(SecretConfig::Text(text)),
        (None, None) => Ok(SecretConfig::None),
    }
}

fn members(text: &str) -> Result<BTreeMap<NodeId, String>, String> {
    let mut members = BTreeMap::new();
    for part in text.split(',').map(str::trim).filter(|part| !part.is_empty()) {
        let wrong = || format!("--cluster contains `{part}`; allowed: ID=HOST:PORT, with ids from 1");
        let (id, place) = part.split_once('=').ok_or_else(wrong)?;
        let id: NodeId = id.trim().parse().ok().filter(|id| *id > 0).ok_or_else(wrong)?;
        if members.insert(id, place.trim().to_owned()).is_some() {
            return Err(format!("--cluster names controller {id} twice"));
        }
    }
    Ok(members)
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::*;
    use crate::cli::Cli;

    fn config(args: &[&str]) -> Result<Config, String> {
        Cli::try_parse_from(["chrono-flow"].iter().chain(args)).unwrap().flags.config(Secrets::default())
    }

    #[test]
    fn without_arguments_it_is_standalone_on_loopback() {
        let Ok(Config::Standalone(config)) = config(&[]) else { panic!("not standalone") };
        assert_eq!(config.http.listen, "127.0.0.1:8080");
        assert_eq!(config.data_dir, PathBuf::from("./chrono-flow-data/standalone"));
        assert_eq!((config.execution.slots, config.engine.settings.lookahead_ms), (64, 2_000));
    }

    #[test]
    fn labels_are_pairs() {
        let Ok(Config::Standalone(config)) = config(&["--label", "zone=eu", "--label", "gpu="]) else { panic!("not standalone") };
        assert_eq!(config.execution.labels, BTreeMap::from([("zone".into(), "eu".into()), ("gpu".into(), String::new())]));
        assert!(Cli::try_parse_from(["chrono-flow", "--label", "=x"]).is_err());
        assert!(Cli::try_parse_from(["chrono-flow", "--label", "x"]).is_err());
    }

    #[test]
    fn setuid_programs_are_allowed_or_turned_off_but_not_both() {
        let setuid = |args: &[&str]| match config(args) {
            Ok(Config::Standalone(config)) => config.execution.setuid,
            _ => panic!("not standalone"),
        };
        assert_eq!((setuid(&[]), setuid(&["--no-new-privileges=false"])), (None, None));
        assert_eq!((setuid(&["--no-new-privileges"]), setuid(&["--allow-setuid"])), (Some(Setuid::Off), Some(Setuid::Allowed)));
        assert!(config(&["--no-new-privileges", "--allow-setuid"]).unwrap_err().contains("contradicts --no-new-privileges"));
    }

    #[test]
    fn a_rule_names_a_folder_and_a_user() {
        let args = ["--run-as", "billing/=deploy", "--run-as", "/=nobody,a=b/c=d"];
        let Ok(Config::Standalone(config)) = config(&args) else { panic!("not standalone") };
        let rules: Vec<(&str, &str)> = config.execution.run_as.iter().map(|(folder, user)| (folder.as_str(), user.as_str())).collect();
        assert_eq!(rules, [("billing", "deploy"), ("", "nobody"), ("a=b/c", "d")]);
        for wrong in ["billing", "=deploy", "billing="] {
            assert!(Cli::try_parse_from(["chrono-flow", "--run-as", wrong]).is_err(), "{wrong}");
        }
    }

    #[test]
    fn the_flags_select_the_cluster_role() {
        let cluster = "1=a:1,2=b:2,3=c:3";
        let args = ["--role", "controller", "--node-id", "2", "--cluster", cluster, "--database-url", "postgres://u@db/x"];
        let Ok(Config::Controller(controller)) = config(&args) else { panic!("no controller") };
        assert_eq!((controller.node_id, controller.cluster[&3].as_str()), (2, "c:3"));
        assert_eq!(controller.data_dir, PathBuf::from("./chrono-flow-data/controller-2"));
        let args = ["--role", "worker", "--node-id", "w", "--controllers", "a:1,b:2", "--rpc-listen", "127.0.0.1:9"];
        let Ok(Config::Worker(worker)) = config(&args) else { panic!("no worker") };
        assert_eq!((worker.controllers.len(), worker.rpc_advertise.as_str()), (2, "127.0.0.1:9"));
    }

    #[test]
    fn a_password_on_the_command_line_works_with_a_warning() {
        let controller = |url: &str, environment: Option<&str>| {
            let mut args = vec!["chrono-flow", "--role", "controller", "--node-id", "1", "--cluster", "1=a:1"];
            args.extend([["--database-url", url]].iter().filter(|[_, url]| !url.is_empty()).flatten());
            let secrets = Secrets { database_url: environment.map(str::to_owned), ..Secrets::default() };
            match Cli::try_parse_from(args).unwrap().flags.config(secrets) {
                Ok(Config::Controller(controller)) => Ok((controller.database.url.clone(), controller.database.warnings().concat())),
                other => Err(other.unwrap_err()),
            }
        };
        for url in [
            "postgres://u:secret@db/x",
            "postgres://u:@db/x",
            "postgres://u@db/x?password=secret",
            "postgres://u@db/x?a=b&PASSWORD=c",
            "postgres://u@db/x?pass%77ord=c",
        ] {
            let (used, warning) = controller(url, None).unwrap();
            assert!(used == url && warning.contains("CHRONO_FLOW_DATABASE_URL") && !warning.contains("secret"), "{warning}");
            assert!(controller("", Some(url)).is_ok_and(|(used, warning)| used == url && !warning.contains("password")));
        }
        for url in ["postgres://db:5432/x", "postgres://u@db:5432,other:5432/x?sslmode=disable"] {
            assert_eq!(controller(url, Some("postgres://u:secret@other/x")).unwrap().0, url, "the flag goes first");
        }
        assert!(controller("", None).unwrap_err().starts_with("--database-url is missing"));
    }

    #[test]
    fn a_flag_that_a_role_has_no_use_for_is_refused_by_name() {
        let says = |args: &[&str]| config(args).unwrap_err();
        assert_eq!(says(&["--cluster", "1=a:1"]), "--cluster (or CHRONO_FLOW_CLUSTER) needs --role");
        assert_eq!(
            says(&["--role", "worker", "--database-url", "postgres://x"]),
            "--database-url (or CHRONO_FLOW_DATABASE_URL) is not a flag of a worker"
        );
        assert_eq!(says(&["--role", "controller", "--slots", "3"]), "--slots (or CHRONO_FLOW_SLOTS) is not a flag of a controller");
        assert!(says(&["--rpc-listen", "a:1", "--slots", "0", "--run-as", "/=nobody"]).contains("has no effect with --slots 0"));
        assert!(says(&["--role", "boss"]).contains("allowed: controller, worker"));
        assert!(says(&["--role", "controller"]).starts_with("--node-id is missing"));
        let twice = ["--role", "controller", "--node-id", "1", "--cluster", "1=a:1,1=b:1", "--database-url", "postgres://x"];
        assert_eq!(says(&twice), "--cluster names controller 1 twice");
    }
}
