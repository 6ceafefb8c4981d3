//! The flags of a worker for containers.

use std::path::PathBuf;

use chrono_flow_client::cli::values;
use chrono_flow_model::containers::{AllowedMount, Backend, ImagePattern};

#[derive(clap::Args, Debug, Default)]
pub(super) struct ContainerFlags {
    /// Run jobs with `container`: by `docker`, `podman` or `kubernetes`. Other jobs then run here only with --run-as.
    #[arg(long = "containers", env = "CHRONO_FLOW_CONTAINERS", value_name = "BACK_END", value_parser = backend, help_heading = "Containers")]
    pub backend: Option<Backend>,

    /// The socket of Docker or Podman. [default: /var/run/docker.sock, or podman/podman.sock in /run or, for other users than root, in
    /// $XDG_RUNTIME_DIR]
    #[arg(long, env = "CHRONO_FLOW_CONTAINER_SOCKET", value_name = "PATH", help_heading = "Containers")]
    pub container_socket: Option<PathBuf>,

    /// How long the start of a container may take, with the pull and the wait for a node, in seconds. [default: 600]
    #[arg(long, env = "CHRONO_FLOW_CONTAINER_START_S", value_name = "S", value_parser = values::seconds, help_heading = "Containers")]
    pub container_start_s: Option<u64>,

    /// Allow images for a folder, such as billing=registry.example/billing/* (repeatable). `/` is for all jobs. The longest matching folder
    /// applies. [default: /=*]
    #[arg(long, env = "CHRONO_FLOW_ALLOW_IMAGE", value_name = "FOLDER=IMAGES", value_delimiter = ',', help_heading = "Containers")]
    #[arg(value_parser = |text: &str| rule(text, ImagePattern::parse))]
    pub allow_image: Vec<(String, ImagePattern)>,

    /// Docker and Podman: allow mounts of a path for a folder, such as billing=/srv/out, or billing=/srv/in:ro (repeatable).
    #[arg(long, env = "CHRONO_FLOW_ALLOW_MOUNT", value_name = "FOLDER=PATH", value_delimiter = ',', help_heading = "Containers")]
    #[arg(value_parser = |text: &str| rule(text, AllowedMount::parse))]
    pub allow_mount: Vec<(String, AllowedMount)>,

    /// Docker and Podman: allow a network for a folder (repeatable). With FOLDER=none, its jobs don't get the default network.
    #[arg(long, env = "CHRONO_FLOW_ALLOW_NETWORK", value_name = "FOLDER=NAME", value_delimiter = ',', help_heading = "Containers")]
    #[arg(value_parser = |text: &str| rule(text, |name| Ok(name.to_owned())))]
    pub allow_network: Vec<(String, String)>,

    /// Kubernetes: the namespace of Pods whose template names none. [default: that of the service account]
    #[arg(long, env = "CHRONO_FLOW_POD_NAMESPACE", value_name = "NAME", help_heading = "Containers")]
    pub pod_namespace: Option<String>,

    /// Kubernetes: the folder with Pod templates: DIR/FOLDER/NAME.yaml, or DIR/NAME.yaml for all jobs.
    #[arg(long, env = "CHRONO_FLOW_POD_TEMPLATES", value_name = "DIR", help_heading = "Containers")]
    pub pod_templates: Option<PathBuf>,

    /// Kubernetes: the folder with `token`, `ca.crt` and `namespace`. [default: /var/run/secrets/kubernetes.io/serviceaccount]
    #[arg(long, env = "CHRONO_FLOW_SERVICE_ACCOUNT_DIR", value_name = "DIR", help_heading = "Containers")]
    pub service_account_dir: Option<PathBuf>,
}

fn backend(text: &str) -> Result<Backend, &'static str> {
    let named = [Backend::Docker, Backend::Podman, Backend::Kubernetes].into_iter().find(|it| it.title().eq_ignore_ascii_case(text.trim()));
    named.ok_or("allowed: docker, podman, kubernetes")
}

/// An empty folder stands for all jobs.
fn rule<T>(text: &str, parse: impl Fn(&str) -> Result<T, &'static str>) -> Result<(String, T), String> {
    match text.rsplit_once('=').map(|(folder, value)| (folder.trim(), value.trim())) {
        Some((folder, value)) if !folder.is_empty() && !value.is_empty() => {
            Ok((folder.trim_matches('/').to_owned(), parse(value).map_err(|allowed| format!("allowed: {allowed}"))?))
        }
        _ => Err("begin the rule with a folder and `=`, or with `/=` for all jobs".into()),
    }
}
