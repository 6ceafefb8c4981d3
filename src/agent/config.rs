//! The settings of an agent.

use std::collections::BTreeMap;
use std::path::PathBuf;

use chrono_flow_model::WorkerId;
use chrono_flow_model::containers::ContainerRules;

/// The settings of an agent.
#[derive(Clone, Debug)]
pub struct AgentConfig {
    pub worker: WorkerId,
    /// The agent locks this directory, and creates it if necessary.
    pub data_dir: PathBuf,
    /// The address at which this worker listens. Empty if it only dials out.
    pub address: String,
    pub labels: BTreeMap<String, String>,
    /// Maximum number of concurrent commands.
    pub slots: u32,
    /// The `chrono-flow` executable, for the guardian.
    pub guardian_exe: PathBuf,
    /// The directory with the secrets that jobs name.
    pub secrets_dir: Option<PathBuf>,
    /// How long runs may continue after a call of `drain`.
    pub drain_ms: u64,
    /// Commands outlive the agent for so long. 0: they end with it.
    pub keep_runs_ms: u64,
    /// Maximum size of output that waits for the database.
    pub spool_bytes_max: u64,
}

/// The settings that [`AgentConfig`] lacks, because programs of releases name all its fields.
#[derive(Clone, Debug, Default)]
pub struct Extras {
    /// Up to so many HTTP requests wait for their servers without a slot.
    pub requests_max: u32,
    pub containers: Option<ContainerConfig>,
}

/// The settings of a worker with `--containers`.
#[derive(Clone, Debug, PartialEq)]
pub struct ContainerConfig {
    pub rules: ContainerRules,
    pub endpoint: Endpoint,
    /// The longest time from the turn of a run to the start of its command.
    pub start_s: u64,
}

#[derive(Clone, Debug, PartialEq)]
pub enum Endpoint {
    /// That of Docker or Podman.
    Socket(PathBuf),
    Kubernetes(PodConfig),
}

#[derive(Clone, Debug, PartialEq)]
pub struct PodConfig {
    /// The folder with `token`, `ca.crt` and `namespace`.
    pub service_account_dir: PathBuf,
    /// For templates without one. None: that of the service account.
    pub namespace: Option<String>,
    pub templates_dir: Option<PathBuf>,
}

impl Endpoint {
    /// The file whose users control the back end.
    pub(crate) fn key(&self) -> PathBuf {
        match self {
            Endpoint::Socket(path) => path.clone(),
            Endpoint::Kubernetes(pods) => pods.service_account_dir.join("token"),
        }
    }
}
