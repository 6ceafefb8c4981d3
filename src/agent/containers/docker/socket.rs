//! The connection to the daemon, and the meaning of its errors.

use std::error::Error as _;
use std::path::Path;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use bollard::errors::Error;
use bollard::models::{SystemInfoCgroupDriverEnum, SystemInfoCgroupVersionEnum};

use crate::containers::service::{AGAIN, ASK_WAIT, Fault, MAKE_WAIT};
use chrono_flow_model::containers::Backend;
use chrono_flow_platform::os::lock::Locked;

/// Each caller has its own limit.
const TIMEOUT_S: u64 = 86_400;

#[derive(Clone)]
pub struct Socket {
    pub backend: Backend,
    path: Arc<str>,
    daemon: Arc<Mutex<Option<Daemon>>>,
}

#[derive(Clone)]
pub struct Daemon {
    pub api: bollard::Docker,
    pub abilities: Abilities,
}

/// A daemon drops the limits that it can't enforce, and goes on.
#[derive(Clone, Copy)]
pub struct Abilities {
    pub is_rootless: bool,
    pub limits_memory: bool,
    pub limits_cpu: bool,
    pub limits_processes: bool,
}

/// Believes a refusal only the second time. Podman reads containers and images without a lock, so a clean-up can come between.
pub async fn insist<T, F: Future<Output = Result<T, Fault>>>(read: impl Fn() -> F) -> Result<T, Fault> {
    match read().await {
        Err(Fault::Refused(_)) => tokio::time::sleep(AGAIN).await,
        other => return other,
    }
    read().await
}

impl Socket {
    pub fn new(path: &Path, backend: Backend) -> Socket {
        Socket { backend, path: path.to_string_lossy().into(), daemon: Arc::default() }
    }

    pub async fn connect(&self) -> Result<Daemon, Fault> {
        if let Some(daemon) = self.daemon.locked().clone() {
            return Ok(daemon);
        }
        let api = bollard::Docker::connect_with_unix(&self.path, TIMEOUT_S, bollard::API_DEFAULT_VERSION);
        let api = self.ask(api.map_err(|error| self.fault(error))?.negotiate_version()).await?;
        let info = self.ask(api.info()).await?;
        let is_rootless = info.security_options.iter().flatten().any(|option| option == "name=rootless") || self.is_of_user().await?;
        let is_v2 = info.cgroup_version == Some(SystemInfoCgroupVersionEnum::_2);
        // Podman's answers describe only cgroup v1, as root sees it. A rootless container gets a control group only from systemd.
        let has_group = !is_rootless || is_v2 && info.cgroup_driver == Some(SystemInfoCgroupDriverEnum::SYSTEMD);
        let has = |claim: Option<bool>| if self.backend == Backend::Podman { has_group } else { claim != Some(false) };
        let abilities = Abilities {
            is_rootless,
            limits_memory: has(info.memory_limit),
            limits_cpu: has(info.cpu_cfs_quota),
            limits_processes: has(info.pids_limit),
        };
        Ok(self.daemon.locked().insert(Daemon { api, abilities }).clone())
    }

    /// Podman 4 says that it is rootless only in a field that Docker's API lacks.
    async fn is_of_user(&self) -> Result<bool, Fault> {
        let listener = async { Ok(tokio::net::UnixStream::connect(&*self.path).await?.peer_cred()?.uid()) };
        Ok(self.backend == Backend::Podman && self.ask(listener).await? != 0)
    }

    pub async fn ask<T>(&self, call: impl Future<Output = Result<T, Error>>) -> Result<T, Fault> {
        self.within(ASK_WAIT, call).await
    }

    pub async fn make<T>(&self, call: impl Future<Output = Result<T, Error>>) -> Result<T, Fault> {
        self.within(MAKE_WAIT, call).await
    }

    async fn within<T>(&self, wait: Duration, call: impl Future<Output = Result<T, Error>>) -> Result<T, Fault> {
        tokio::time::timeout(wait, call).await.unwrap_or(Err(Error::RequestTimeoutError)).map_err(|error| self.fault(error))
    }

    pub fn fault(&self, error: Error) -> Fault {
        let title = self.backend.title();
        // After an upgrade, the daemon may need another version of the API.
        if !matches!(error, Error::DockerResponseServerError { status_code: 401.., .. } | Error::RequestTimeoutError) {
            self.daemon.locked().take();
        }
        let unreachable = |why: &str| Fault::Busy(format!("can't reach {title} at {}: {why}", self.path));
        match error {
            Error::DockerResponseServerError { status_code: 404, message } => Fault::Missing(message),
            Error::DockerResponseServerError { message, .. } | Error::DockerStreamError { error: message } => Fault::Refused(message),
            Error::SocketNotFoundError(_) => unreachable("there is no such socket. Start the service, or set --container-socket"),
            Error::HyperLegacyError { err } if err.is_connect() => unreachable(&err.source().unwrap_or(&err).to_string()),
            Error::RequestTimeoutError => Fault::Unanswered(format!("{title} does not respond")),
            other => Fault::Unanswered(format!("{title} gave no valid answer: {other}")),
        }
    }
}
