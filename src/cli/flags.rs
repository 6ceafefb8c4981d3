//! The flags of a server.

use std::path::PathBuf;

use chrono_flow_client::cli::values;

use super::container_flags::ContainerFlags;

#[derive(clap::ValueEnum, Clone, Copy, PartialEq, Eq, Debug, Default)]
pub(super) enum LogFormat {
    #[default]
    Text,
    Json,
}

#[derive(clap::Args, Debug, Default)]
pub struct Flags {
    /// `controller`: schedules jobs and serves the API. `worker`: runs commands. Without a role, one process does everything.
    #[arg(long, env = "CHRONO_FLOW_ROLE", value_name = "ROLE")]
    pub(super) role: Option<String>,

    /// The folder with all data. Keep it across restarts. The server creates it if it is missing.
    /// [default: ./chrono-flow-data/standalone, ./chrono-flow-data/worker, or with --node-id ./chrono-flow-data/ROLE-NODE_ID]
    #[arg(long, env = "CHRONO_FLOW_DATA_DIR", value_name = "DIR")]
    pub(super) data_dir: Option<PathBuf>,

    /// The format of the log. `json` writes one object per line.
    #[arg(long, env = "CHRONO_FLOW_LOG_FORMAT", value_name = "FORMAT", value_enum, ignore_case = true, default_value_t)]
    pub(super) log_format: LogFormat,

    /// The address of the API. Callers from other machines need a token.
    /// [default: 127.0.0.1:8080]
    #[arg(long, env = "CHRONO_FLOW_HTTP_LISTEN", value_name = "HOST:PORT")]
    pub(super) http_listen: Option<String>,

    /// Another host name of the API (repeatable). IP addresses and localhost always work. The server refuses all other names in the Host
    /// header, which protects against DNS rebinding.
    #[arg(long = "http-host", env = "CHRONO_FLOW_HTTP_HOST", value_name = "NAME", value_delimiter = ',')]
    pub(super) http_hosts: Vec<String>,

    /// The file with the certificate of the API and its chain (PEM). The server reloads it when it changes. Default: outside of loopback, a
    /// controller makes its own certificate, signed by the CA that `chrono-flow ca` prints.
    #[arg(long, env = "CHRONO_FLOW_HTTP_CERT_FILE", value_name = "FILE")]
    pub(super) http_cert_file: Option<PathBuf>,

    /// The file with the private key of --http-cert-file (PEM).
    #[arg(long, env = "CHRONO_FLOW_HTTP_KEY_FILE", value_name = "FILE")]
    pub(super) http_key_file: Option<PathBuf>,

    /// Use plain HTTP on all addresses. For a server behind a proxy that does TLS.
    #[arg(long, env = "CHRONO_FLOW_HTTP_INSECURE", value_name = "BOOL", value_parser = values::boolean, num_args = 0..=1, default_missing_value = "true")]
    pub(super) http_insecure: Option<bool>,

    /// Allow everything to everybody who reaches the API, without a token. For trials, and behind a proxy that checks its callers.
    #[arg(long, env = "CHRONO_FLOW_HTTP_OPEN", value_parser = clap::builder::BoolishValueParser::new())]
    pub(super) http_open: bool,

    /// The identity provider for signing in (OpenID Connect), such as https://sso.example/realms/kranich.
    #[arg(long, env = "CHRONO_FLOW_OIDC_ISSUER", value_name = "URL", help_heading = "Identity provider")]
    pub(super) oidc_issuer: Option<String>,

    /// The name of the provider on the sign-in page. [default: its host name]
    #[arg(long, env = "CHRONO_FLOW_OIDC_NAME", value_name = "NAME", help_heading = "Identity provider")]
    pub(super) oidc_name: Option<String>,

    /// The client id of Chrono-Flow at the provider. Its redirect URI is https://HOST/ui/sign-in/back.
    #[arg(long, env = "CHRONO_FLOW_OIDC_CLIENT_ID", value_name = "ID", help_heading = "Identity provider")]
    pub(super) oidc_client_id: Option<String>,

    /// The file with the client secret. The server reads it for each sign-in.
    #[arg(long, env = "CHRONO_FLOW_OIDC_CLIENT_SECRET_FILE", value_name = "FILE", help_heading = "Identity provider")]
    pub(super) oidc_client_secret_file: Option<PathBuf>,

    /// The claim of an ID token that contains the groups. [default: groups]
    #[arg(long, env = "CHRONO_FLOW_OIDC_GROUPS_CLAIM", value_name = "CLAIM", help_heading = "Identity provider")]
    pub(super) oidc_groups_claim: Option<String>,

    /// The scopes to request, such as "profile email roles". [default: profile email, and groups if the provider allows it]
    #[arg(long, env = "CHRONO_FLOW_OIDC_SCOPES", value_name = "SCOPES", help_heading = "Identity provider")]
    pub(super) oidc_scopes: Option<String>,

    /// The folder with `token` and `ca.crt` of a Kubernetes service account, to fetch the keys of its cluster. In a pod:
    /// /var/run/secrets/kubernetes.io/serviceaccount.
    #[arg(long, env = "CHRONO_FLOW_OIDC_SERVICE_ACCOUNT_DIR", value_name = "DIR", help_heading = "Identity provider")]
    pub(super) oidc_service_account_dir: Option<PathBuf>,

    /// Accept ID tokens for this audience (`aud`) as API tokens. For CI systems and other programs.
    #[arg(long, env = "CHRONO_FLOW_OIDC_AUDIENCE", value_name = "AUDIENCE", help_heading = "Identity provider")]
    pub(super) oidc_audience: Option<String>,

    /// The number of jobs with metrics of their own. Failing jobs come first. [default: 1000]
    #[arg(long, env = "CHRONO_FLOW_METRICS_JOBS", value_name = "COUNT")]
    pub(super) metrics_jobs: Option<usize>,

    /// Give each top folder a reserve beyond --metrics-jobs. [default: true, unless --metrics-jobs is set]
    #[arg(long, env = "CHRONO_FLOW_METRICS_RESERVES", value_name = "BOOL", value_parser = values::boolean)]
    #[arg(num_args = 0..=1, default_missing_value = "true")]
    pub(super) metrics_reserves: Option<bool>,

    /// The time zone of new jobs that don't set one, such as Europe/Berlin. [default: UTC]
    #[arg(long, env = "CHRONO_FLOW_DEFAULT_TIME_ZONE", value_name = "ZONE")]
    pub(super) default_time_zone: Option<String>,

    /// The number of a controller, from 1, or the name of a worker. [default for a worker: the invited name, else that of the host]
    #[arg(long, env = "CHRONO_FLOW_NODE_ID", value_name = "ID", help_heading = "Cluster")]
    pub(super) node_id: Option<String>,

    /// Controller: the addresses of all controllers, including this one: 1=HOST:PORT,2=HOST:PORT,3=HOST:PORT
    #[arg(long, env = "CHRONO_FLOW_CLUSTER", value_name = "ID=HOST:PORT,…", help_heading = "Cluster")]
    pub(super) cluster: Option<String>,

    /// Worker: the addresses of all controllers: HOST:PORT,HOST:PORT,HOST:PORT. [default: those in the invitation, and later those
    /// that the leader names]
    #[arg(long, env = "CHRONO_FLOW_CONTROLLERS", value_name = "HOST:PORT,…", help_heading = "Cluster")]
    pub(super) controllers: Option<String>,

    /// The address on which this node listens for other nodes. Without a cluster secret, it must be loopback. With this flag, a server
    /// without --role takes workers. A worker listens only with --controllers, and only while its cluster is being upgraded.
    /// [default: controller 127.0.0.1:12000, worker 127.0.0.1:50051]
    #[arg(long, env = "CHRONO_FLOW_RPC_LISTEN", value_name = "HOST:PORT", help_heading = "Cluster")]
    pub(super) rpc_listen: Option<String>,

    /// The address at which workers reach a server without --role, or older controllers a worker. [default: --rpc-listen. If a server
    /// listens on all addresses: the name of its host]
    #[arg(long, env = "CHRONO_FLOW_RPC_ADVERTISE", value_name = "HOST:PORT", help_heading = "Cluster")]
    pub(super) rpc_advertise: Option<String>,

    /// The file with the secret that all controllers share, and workers without an invitation. CHRONO_FLOW_CLUSTER_SECRET can contain the
    /// secret itself.
    #[arg(long, env = "CHRONO_FLOW_CLUSTER_SECRET_FILE", value_name = "FILE", help_heading = "Cluster")]
    pub(super) cluster_secret_file: Option<PathBuf>,

    /// Worker: the file with an invitation from `chrono-flow worker invite`. CHRONO_FLOW_INVITATION can contain the invitation itself. Only
    /// the first start needs it.
    #[arg(long, env = "CHRONO_FLOW_INVITATION_FILE", value_name = "FILE", help_heading = "Cluster")]
    pub(super) invitation_file: Option<PathBuf>,

    /// Worker: connect to the controllers through this proxy: http://HOST:PORT, also with https://, socks5:// or socks5h://. Put a URL with
    /// USER:PASSWORD@ into the variable, because all users of the machine can read flags.
    #[arg(long, env = "CHRONO_FLOW_RPC_PROXY", value_name = "URL", hide_env_values = true, help_heading = "Cluster")]
    pub(super) rpc_proxy: Option<String>,

    /// Has no effect. Nodes with a cluster secret always use TLS.
    #[arg(long, env = "CHRONO_FLOW_RPC_PLAIN", value_name = "BOOL", value_parser = values::boolean, help_heading = "Cluster")]
    pub(super) rpc_plain: Option<bool>,

    /// The file with the CA certificates (PEM) that sign the certificates of all nodes. By default, nodes make their own certificates from
    /// the cluster secret.
    #[arg(long, env = "CHRONO_FLOW_RPC_CA_FILE", value_name = "FILE", help_heading = "Cluster")]
    pub(super) rpc_ca_file: Option<PathBuf>,

    /// The file with the certificate of this node (PEM), for clients and servers, with the URI chrono-flow:controller/ID or
    /// chrono-flow:worker/NAME. The node reloads it when it changes.
    #[arg(long, env = "CHRONO_FLOW_RPC_CERT_FILE", value_name = "FILE", help_heading = "Cluster")]
    pub(super) rpc_cert_file: Option<PathBuf>,

    /// The file with the private key of --rpc-cert-file (PEM).
    #[arg(long, env = "CHRONO_FLOW_RPC_KEY_FILE", value_name = "FILE", help_heading = "Cluster")]
    pub(super) rpc_key_file: Option<PathBuf>,

    /// Controller: after this silence of the leader, up to twice as long, the others elect a new one, in milliseconds.
    /// [default: 500]
    #[arg(long, env = "CHRONO_FLOW_ELECTION_TIMEOUT_MS", value_name = "MS", value_parser = values::milliseconds::<u64>, help_heading = "Cluster")]
    pub(super) election_timeout_ms: Option<u64>,

    #[command(flatten)]
    pub(super) database: DatabaseFlags,

    /// How many commands run at once. Others wait. With 0 and --rpc-listen, a server leaves all jobs to its workers. [default: 64]
    #[arg(long, env = "CHRONO_FLOW_SLOTS", value_name = "N")]
    pub(super) slots: Option<u32>,

    /// The number of HTTP requests that may wait for their servers without a slot. [default: 10000, or 0 if --slots is set]
    #[arg(long, env = "CHRONO_FLOW_REQUESTS", value_name = "N")]
    pub(super) requests: Option<u32>,

    /// A label of this worker, as name=value (repeatable).
    #[arg(long = "label", env = "CHRONO_FLOW_LABEL", value_name = "NAME=VALUE", value_delimiter = ',', value_parser = values::label)]
    pub(super) labels: Vec<(String, String)>,

    /// Run the jobs of a folder as another user, as folder=user (repeatable). `/` is for all jobs. The longest matching folder applies. If
    /// a folder has several users, jobs use the first one, unless they name another. Jobs in other folders don't run on this worker. Start
    /// the server as root, or with CAP_SETUID, CAP_SETGID and CAP_KILL.
    #[arg(long, env = "CHRONO_FLOW_RUN_AS", value_name = "FOLDER=USER", value_delimiter = ',', value_parser = run_as)]
    pub(super) run_as: Vec<(String, String)>,

    /// With --run-as, if you start the server as root: the user of the server itself. [default: the owner of the data directory]
    #[arg(long, env = "CHRONO_FLOW_USER", value_name = "USER")]
    pub(super) user: Option<String>,

    /// Commands can't gain rights: sudo, sendmail and other setuid programs don't work. With --run-as, this is the default.
    #[arg(long, env = "CHRONO_FLOW_NO_NEW_PRIVILEGES", value_name = "BOOL", value_parser = values::boolean, num_args = 0..=1, default_missing_value = "true")]
    pub(super) no_new_privileges: Option<bool>,

    /// With --run-as: let sudo, sendmail and other setuid programs work in commands. Without --run-as, this is the default.
    #[arg(long, env = "CHRONO_FLOW_ALLOW_SETUID", value_name = "BOOL", value_parser = values::boolean, num_args = 0..=1, default_missing_value = "true")]
    pub(super) allow_setuid: Option<bool>,

    /// The folder with secrets, one per file. Worker: the secrets that jobs use in `env`, DIR/FOLDER/NAME, or DIR/NAME for all jobs.
    /// Controller: the secrets of notification targets, DIR/NAME.
    #[arg(long, env = "CHRONO_FLOW_SECRETS_DIR", value_name = "DIR")]
    pub(super) secrets_dir: Option<PathBuf>,

    /// The URL at which people reach the server, such as https://example.com/cron. Set it behind a reverse proxy. Notifications link to it.
    #[arg(long, env = "CHRONO_FLOW_PUBLIC_URL", value_name = "URL")]
    pub(super) public_url: Option<String>,

    /// A second address that serves only the calls to hooks, so that the API can stay private. It uses TLS if the API does.
    #[arg(long, env = "CHRONO_FLOW_HOOKS_LISTEN", value_name = "HOST:PORT")]
    pub(super) hooks_listen: Option<String>,

    /// The URL at which senders reach --hooks-listen, such as https://hooks.example.com. The URLs of hooks begin with it.
    #[arg(long, env = "CHRONO_FLOW_HOOKS_URL", value_name = "URL")]
    pub(super) hooks_url: Option<String>,

    /// Allow notifications to private addresses, and to this machine. By default they are refused, so that nobody can use a notification
    /// target to reach internal services.
    #[arg(long, env = "CHRONO_FLOW_PRIVATE_TARGETS", value_name = "BOOL", value_parser = values::boolean, num_args = 0..=1, default_missing_value = "true")]
    pub(super) private_targets: Option<bool>,

    /// The URL of an OpenTelemetry collector for traces of runs (OTLP over HTTP), such as http://collector:4318.
    /// [default: from OTEL_EXPORTER_OTLP_ENDPOINT]
    #[arg(long, env = "CHRONO_FLOW_TRACES_URL", value_name = "URL", hide_env_values = true)]
    pub(super) traces_url: Option<String>,

    /// How early runs are sent to workers, before their scheduled time, in milliseconds. [default: 2000]
    #[arg(long, env = "CHRONO_FLOW_LOOKAHEAD_MS", value_name = "MS", value_parser = values::milliseconds::<i64>)]
    pub(super) lookahead_ms: Option<i64>,

    /// How much the clock of a node may be wrong, in milliseconds. [default: 500]
    #[arg(long, env = "CHRONO_FLOW_MAX_CLOCK_SKEW_MS", value_name = "MS", value_parser = values::milliseconds::<i64>)]
    pub(super) max_clock_skew_ms: Option<i64>,

    /// How long running commands may continue after SIGTERM or Ctrl-C, in seconds. Then they are stopped. With --keep-runs-s, this
    /// applies only to Ctrl-C. [default: 10]
    #[arg(long, env = "CHRONO_FLOW_DRAIN_S", value_name = "S", value_parser = values::seconds)]
    pub(super) drain_s: Option<u64>,

    /// How long running commands outlive this process after SIGTERM or a crash, in seconds. The next process in the data directory takes
    /// them over. [default: 0, or 30 with --containers kubernetes]
    #[arg(long, env = "CHRONO_FLOW_KEEP_RUNS_S", value_name = "S", value_parser = values::seconds)]
    pub(super) keep_runs_s: Option<u64>,

    /// How many days the history keeps. If you set it, it also limits --history-occurrences. [default: 30]
    #[arg(long, env = "CHRONO_FLOW_HISTORY_DAYS", value_name = "DAYS", value_parser = values::days)]
    pub(super) history_days: Option<u32>,

    /// How many runs the history keeps. [default: 10000000]
    #[arg(long, env = "CHRONO_FLOW_HISTORY_RUNS", value_name = "N")]
    pub(super) history_runs: Option<u64>,

    /// How many occurrences each job keeps beyond the other limits of the history. [default: 10]
    #[arg(long, env = "CHRONO_FLOW_HISTORY_OCCURRENCES", value_name = "N")]
    pub(super) history_occurrences: Option<u32>,

    /// The size limit of the history, such as 20GiB. The oldest output is deleted first, and then the oldest runs. [default: none]
    #[arg(long, env = "CHRONO_FLOW_HISTORY_BYTES", value_name = "SIZE", value_parser = values::bytes)]
    pub(super) history_bytes: Option<u64>,

    /// How many ended runs may wait for the database. At this limit, nothing new starts until the database is back. [default: 1000000]
    #[arg(long, env = "CHRONO_FLOW_MAX_UNRECORDED", value_name = "N")]
    pub(super) max_unrecorded: Option<u64>,

    /// The size limit of all jobs together. At this limit, no job can be added or made larger. [default: 512]
    #[arg(long, env = "CHRONO_FLOW_MAX_JOBS_MIB", value_name = "MIB")]
    pub(super) max_jobs_mib: Option<u32>,

    #[command(flatten)]
    pub(super) containers: ContainerFlags,
}

/// How the database is reached.
#[derive(clap::Args, Clone, Debug, Default)]
pub struct DatabaseFlags {
    /// Controller: the URL of the PostgreSQL database, as for psql: postgres://USER@HOST:PORT/NAME. With several hosts, the controller uses
    /// the one that accepts writes. To insist on TLS, add ?sslmode=verify-full, or set --database-ca-file. Others can read a password in
    /// this flag, but not in CHRONO_FLOW_DATABASE_URL.
    #[arg(long, value_name = "URL", help_heading = "Database")]
    pub(super) database_url: Option<String>,

    /// Controller: the file with the database password. CHRONO_FLOW_DATABASE_PASSWORD can contain the password itself.
    #[arg(long, env = "CHRONO_FLOW_DATABASE_PASSWORD_FILE", value_name = "FILE", help_heading = "Database")]
    pub(super) database_password_file: Option<PathBuf>,

    /// Controller: the file with the CA certificates (PEM) to trust for the database. It turns TLS on.
    #[arg(long, env = "CHRONO_FLOW_DATABASE_CA_FILE", value_name = "FILE", help_heading = "Database")]
    pub(super) database_ca_file: Option<PathBuf>,
}

/// An empty folder stands for all jobs.
fn run_as(text: &str) -> Result<(String, String), String> {
    match text.rsplit_once('=').map(|(folder, user)| (folder.trim(), user.trim())) {
        Some((folder, user)) if !folder.is_empty() && !user.is_empty() => {
            Ok((folder.strip_suffix('/').unwrap_or(folder).to_owned(), user.to_owned()))
        }
        _ => Err("write the rule as folder=user, or as /=user for all jobs".into()),
    }
}
