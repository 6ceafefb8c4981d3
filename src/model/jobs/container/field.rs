//! The field `container` of a job.

use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde::{Deserialize, Serialize};

use crate::limits;

const MOUNTS_MAX: usize = 50;
const IMAGE_CHARS_MAX: usize = 500;

/// The container in which a job runs.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
#[schemars(extend("required" = ["image"]))]
pub struct Container {
    /// The image, such as `registry.example/report:3`.
    #[schemars(length(min = 1, max = IMAGE_CHARS_MAX))]
    pub image: Box<str>,
    /// When the worker pulls the image.
    pub pull: Pull,
    /// The arguments for the entry point of the image, or for `exec`. They replace those of the image.
    #[schemars(schema_with = "arguments")]
    pub args: Vec<Box<str>>,
    /// The login for a private registry.
    pub login: Option<Login>,
    /// Docker and Podman: paths of the worker, as `/srv/out:/out` or `/srv/in:/in:ro`. The worker must allow them (`--allow-mount`).
    #[schemars(length(max = MOUNTS_MAX), inner(length(min = 1, max = limits::WORKING_DIR_BYTES_MAX)))]
    pub mounts: Vec<Box<str>>,
    /// Docker and Podman: `none`, or a network that the worker allows (`--allow-network`). null: the default network.
    #[schemars(length(min = 1, max = limits::NAME_CHARS_MAX))]
    pub network: Option<Box<str>>,
    /// Kubernetes: the name of a Pod template of the worker (`--pod-templates`). null: `default`, if it exists.
    #[schemars(length(min = 1, max = limits::NAME_CHARS_MAX))]
    pub template: Option<Box<str>>,
}

/// When the worker pulls the image.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum Pull {
    /// If the machine does not have it.
    #[default]
    Missing,
    /// Before each run.
    Always,
    /// The machine must have it.
    Never,
}

/// The login for a private registry.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize, JsonSchema)]
pub struct Login {
    /// The name of a secret. Its value is `USER:PASSWORD`, or the `config.json` of Docker.
    #[schemars(length(min = 1, max = limits::SECRET_NAME_CHARS_MAX), extend("format" = "secret-name"))]
    pub secret: String,
}

fn arguments(_: &mut SchemaGenerator) -> Schema {
    json_schema!({
        "type": "array",
        "maxItems": limits::ARGUMENTS_MAX,
        "items": {"type": "string", "x-max-bytes": limits::ARGUMENT_BYTES_MAX},
    })
}
