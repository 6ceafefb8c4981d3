//! The back ends for containers.
//!
//! - `rules`: the back end of a worker, and what its owner allows. `manifest`: the YAML of Pods.

mod manifest;
mod rules;
#[cfg(test)]
mod tests;

pub use crate::jobs::container::field::{Container, Login, Pull};
pub use crate::jobs::container::image::{DEFAULT_REGISTRY, Image, ImagePattern};
pub use crate::jobs::container::mount::{AllowedMount, Mount, OWN_DIR};
pub use manifest::as_kubectl_reads;
pub use rules::{Backend, ContainerRules};
