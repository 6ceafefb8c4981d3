//! Converts the flags for containers to settings.

use std::path::PathBuf;

use chrono_flow_agent::{ContainerConfig, Endpoint, PodConfig};
use chrono_flow_model::containers::{Backend, ContainerRules};

use super::container_flags::ContainerFlags;
use super::flags::Flags;

const START_S_DEFAULT: u64 = 600;
const START_S_MAX: u64 = 86_400;
const KEEP_PODS_S: u64 = 30;
const SERVICE_ACCOUNT_DIR: &str = "/var/run/secrets/kubernetes.io/serviceaccount";

impl Flags {
    pub(super) fn container_config(&self) -> Result<Option<ContainerConfig>, String> {
        let flags = &self.containers;
        if !matches!(flags.backend, Some(Backend::Docker | Backend::Podman)) {
            let of_docker = [
                ("container-socket", flags.container_socket.is_some()),
                ("allow-mount", !flags.allow_mount.is_empty()),
                ("allow-network", !flags.allow_network.is_empty()),
            ];
            self.refuse("needs --containers docker or podman", &of_docker)?;
        }
        if flags.backend != Some(Backend::Kubernetes) {
            let of_kubernetes = [
                ("pod-namespace", flags.pod_namespace.is_some()),
                ("pod-templates", flags.pod_templates.is_some()),
                ("service-account-dir", flags.service_account_dir.is_some()),
            ];
            self.refuse("needs --containers kubernetes", &of_kubernetes)?;
        }
        let Some(backend) = flags.backend else {
            let of_all = [("container-start-s", flags.container_start_s.is_some()), ("allow-image", !flags.allow_image.is_empty())];
            return self.refuse("needs --containers", &of_all).map(|()| None);
        };
        let start_s = flags.container_start_s.unwrap_or(START_S_DEFAULT);
        if !(1..=START_S_MAX).contains(&start_s) {
            return Err(format!("--container-start-s is {start_s}; allowed: 1 to {START_S_MAX} s"));
        }
        let rules = ContainerRules {
            backend,
            images: flags.allow_image.clone(),
            mounts: flags.allow_mount.clone(),
            networks: flags.allow_network.clone(),
        };
        Ok(Some(ContainerConfig { rules, endpoint: flags.endpoint(backend), start_s }))
    }
}

impl ContainerFlags {
    /// The default of `--keep-runs-s`. Kubernetes restarts workers all the time, and that must not stop their Pods.
    pub(super) fn keep_runs_s(&self) -> u64 {
        if self.backend == Some(Backend::Kubernetes) { KEEP_PODS_S } else { 0 }
    }

    fn endpoint(&self, backend: Backend) -> Endpoint {
        let given = self
            .container_socket
            .as_deref()
            .map(|path| path.to_str().and_then(|url| url.strip_prefix("unix://")).map_or(path.into(), PathBuf::from));
        match backend {
            Backend::Docker => Endpoint::Socket(given.unwrap_or_else(|| "/var/run/docker.sock".into())),
            Backend::Podman => {
                let of_user = std::env::var_os("XDG_RUNTIME_DIR").filter(|_| !rustix::process::geteuid().is_root());
                Endpoint::Socket(given.unwrap_or_else(|| of_user.map_or("/run".into(), PathBuf::from).join("podman/podman.sock")))
            }
            Backend::Kubernetes => Endpoint::Kubernetes(PodConfig {
                service_account_dir: self.service_account_dir.clone().unwrap_or_else(|| SERVICE_ACCOUNT_DIR.into()),
                namespace: self.pod_namespace.clone(),
                templates_dir: self.pod_templates.clone(),
            }),
        }
    }
}
