//! The back end of a worker, and what its owner allows. Controllers place runs by these rules, and the worker enforces them.

use std::path::Path;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::JobSpec;
use crate::jobs::container::field::{Container, Pull};
use crate::jobs::container::image::{Image, ImagePattern};
use crate::jobs::container::mount::{AllowedMount, Mount};
use crate::jobs::container_checks::field_of_docker;
use crate::jobs::folder::ruling_folder;

const NO_NETWORK: &str = "none";

/// The service that runs the containers of a worker.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum Backend {
    /// The Docker Engine.
    Docker,
    /// The API service of Podman.
    Podman,
    /// Each run is a Pod.
    Kubernetes,
}

impl Backend {
    /// The name for people.
    pub fn title(self) -> &'static str {
        match self {
            Backend::Docker => "Docker",
            Backend::Podman => "Podman",
            Backend::Kubernetes => "Kubernetes",
        }
    }
}

/// A format. Each list has folders, of which the longest one that contains a job applies. The empty folder contains all jobs.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct ContainerRules {
    pub backend: Backend,
    /// Empty: any image.
    pub images: Vec<(String, ImagePattern)>,
    pub mounts: Vec<(String, AllowedMount)>,
    pub networks: Vec<(String, String)>,
}

impl ContainerRules {
    /// Any image, and nothing else.
    pub fn new(backend: Backend) -> ContainerRules {
        ContainerRules { backend, images: Vec::new(), mounts: Vec::new(), networks: Vec::new() }
    }

    /// The error says why the worker does not run this container.
    pub fn check(&self, job: &JobSpec, container: &Container) -> Result<(), String> {
        match (self.backend, field_of_docker(job, container)) {
            (Backend::Kubernetes, Some(field)) => {
                return Err(format!("Kubernetes has no `{field}`. Volumes and the user of a Pod come from `container.template`"));
            }
            (Backend::Docker | Backend::Podman, _) if container.template.is_some() => {
                return Err(format!(
                    "{} has no `container.template`. It needs a worker with --containers kubernetes",
                    self.backend.title()
                ));
            }
            _ => {}
        }
        let image = Image::parse(&container.image).map_err(|allowed| format!("its image is not valid. Allowed: {allowed}"))?;
        if !self.images.is_empty() && !of_job(&self.images, &job.name).any(|pattern| pattern.matches(&image)) {
            return Err(format!("the worker does not allow the image `{image}` for this folder (--allow-image)"));
        }
        container.mounts.iter().try_for_each(|text| self.check_mount(&job.name, text))?;
        match container.network.as_deref() {
            Some(wanted) if wanted != NO_NETWORK && !of_job(&self.networks, &job.name).any(|name| name == wanted) => {
                Err(format!("the worker does not allow the network `{wanted}` for this folder (--allow-network)"))
            }
            _ => Ok(()),
        }
    }

    fn check_mount(&self, job: &str, text: &str) -> Result<(), String> {
        let Mount { source, is_read_only, .. } =
            Mount::parse(text).map_err(|allowed| format!("a mount is not valid. Allowed: {allowed}"))?;
        let around = of_job(&self.mounts, job).filter(|allowed| Path::new(&source).starts_with(&allowed.path));
        match around.map(|allowed| allowed.is_read_only).min() {
            None => Err(format!("the worker does not allow a mount of `{source}` for this folder (--allow-mount)")),
            Some(true) if !is_read_only => Err(format!("the worker allows `{source}` only for reading (--allow-mount). Add `:ro` to it")),
            Some(_) => Ok(()),
        }
    }

    /// The network of a container. None for the default one, which a rule with `none` takes away.
    pub fn network<'a>(&self, job: &str, container: &'a Container) -> Option<&'a str> {
        container.network.as_deref().or_else(|| of_job(&self.networks, job).any(|name| name == NO_NETWORK).then_some(NO_NETWORK))
    }

    /// Whether a job may take an image from the cache without the consent of its registry.
    pub fn vouch_for(&self, job: &str, image: &Image, pull: Pull) -> bool {
        let is_named = |pattern: &ImagePattern| !matches!(pattern, ImagePattern::Below(_)) && pattern.matches(image);
        image.is_local() || pull == Pull::Never && of_job(&self.images, job).any(is_named)
    }
}

fn of_job<'a, T>(rules: &'a [(String, T)], job: &str) -> impl Iterator<Item = &'a T> + use<'a, T> {
    let folder = ruling_folder(rules, job);
    rules.iter().filter(move |(of, _)| Some(of.as_str()) == folder).map(|(_, rule)| rule)
}
