//! Jobs that run in a container or a Pod.
//!
//! - `field`: `container` of a job. `image` and `mount` read its texts.
//! - `rules`: the back end of a worker, and what its owner allows. `manifest`: the YAML of Pods.

mod field;
mod image;
mod manifest;
mod mount;
mod rules;
#[cfg(test)]
mod tests;

pub(crate) use field::check;
pub use field::{Container, Login, Pull};
pub use image::{DEFAULT_REGISTRY, Image, ImagePattern};
pub use manifest::as_kubectl_reads;
pub use mount::{AllowedMount, Mount, OWN_DIR};
pub use rules::{Backend, ContainerRules};
