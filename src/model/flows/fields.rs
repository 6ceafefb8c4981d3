//! The types of the fields `after`, `needs` and `fan_out` of a job.

use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde::ser::SerializeStruct;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use strum::VariantArray;

use crate::variants::variants;
use crate::{form, limits};

/// The end of a parent after which a step runs.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize, Deserialize, JsonSchema, VariantArray)]
#[serde(rename_all = "snake_case")]
pub enum On {
    /// It has succeeded.
    #[default]
    Success,
    /// It has failed, timed out, or was lost.
    Failure,
    /// It has ended in any way, or was skipped.
    Done,
    /// For a root: all ordinary steps have ended, and one has failed, or the flow was cancelled or replaced. A pause does not count.
    FlowFailure,
    /// For a root: all other steps have ended, in any way.
    FlowEnd,
}

/// The steps of a flow run in these stages. Those after the first are its final steps (PROTOCOL I10).
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Default)]
pub enum Stage {
    #[default]
    Ordinary,
    AfterFailure,
    AtEnd,
}

impl Stage {
    pub fn is_final(self) -> bool {
        self != Stage::Ordinary
    }
}

impl On {
    pub const ALL: [On; On::VARIANTS.len()] = variants();

    pub fn name(self) -> &'static str {
        match self {
            On::Success => "success",
            On::Failure => "failure",
            On::Done => "done",
            On::FlowFailure => "flow_failure",
            On::FlowEnd => "flow_end",
        }
    }

    pub fn stage(self) -> Stage {
        match self {
            On::Success | On::Failure | On::Done => Stage::Ordinary,
            On::FlowFailure => Stage::AfterFailure,
            On::FlowEnd => Stage::AtEnd,
        }
    }

    /// Whether a step with this edge is a handler, which may take work back.
    #[doc(hidden)]
    pub fn starts_handler(self) -> bool {
        matches!(self, On::Failure | On::FlowFailure | On::FlowEnd)
    }

    /// Whether a step with this edge never runs in a flow that goes well.
    pub fn is_for_failure(self) -> bool {
        matches!(self, On::Failure | On::FlowFailure)
    }
}

/// A parent of a step. In JSON, an edge on success is only the name.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Edge {
    pub job: Box<str>,
    pub on: On,
}

#[derive(Serialize, Deserialize)]
#[serde(untagged)]
enum WrittenEdge {
    Name(Box<str>),
    Whole {
        job: Box<str>,
        #[serde(default)]
        on: On,
    },
}

impl Serialize for Edge {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match self.clone() {
            // The guardian gets jobs in a binary format, which can't tell two forms apart.
            Edge { job, on } if !serializer.is_human_readable() => (job, on).serialize(serializer),
            Edge { job, on: On::Success } => WrittenEdge::Name(job).serialize(serializer),
            Edge { job, on } => WrittenEdge::Whole { job, on }.serialize(serializer),
        }
    }
}

impl<'de> Deserialize<'de> for Edge {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Edge, D::Error> {
        if !deserializer.is_human_readable() {
            return Deserialize::deserialize(deserializer).map(|(job, on)| Edge { job, on });
        }
        Ok(match WrittenEdge::deserialize(deserializer)? {
            WrittenEdge::Name(job) => Edge { job, on: On::Success },
            WrittenEdge::Whole { job, on } => Edge { job, on },
        })
    }
}

impl JsonSchema for Edge {
    fn schema_name() -> std::borrow::Cow<'static, str> {
        "Edge".into()
    }

    fn json_schema(_: &mut SchemaGenerator) -> Schema {
        json_schema!({
            "type": ["string", "object"],
            "format": "name",
            "maxLength": limits::NAME_CHARS_MAX,
            "properties": {
                "job": {"description": "The name of the parent.", "type": "string", "format": "name", "maxLength": limits::NAME_CHARS_MAX},
                "on": form::schema_of::<On>(),
            },
            "required": ["job"],
        })
    }
}

/// A job whose work must be done first.
#[derive(Clone, PartialEq, Eq, Debug, Deserialize, JsonSchema)]
pub struct Need {
    /// The name of the job.
    #[schemars(length(max = limits::NAME_CHARS_MAX), extend("format" = "name"))]
    pub job: Box<str>,
    /// The maximum age of its last success, in seconds. Without it, its newest occurrence that is due by the run's own time must be done.
    // 0 stands for none, because a release has this type.
    #[serde(default, skip_serializing_if = "is_zero")]
    #[schemars(range(min = 1, max = limits::WITHIN_S_MAX))]
    pub within_s: u32,
}

fn is_zero(number: &u32) -> bool {
    *number == 0
}

impl Need {
    /// Whether it has no `within_s`.
    pub fn is_by_due_time(&self) -> bool {
        is_zero(&self.within_s)
    }
}

impl Serialize for Need {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        // The binary format of the guardian can't leave out a field.
        let has_age = !self.is_by_due_time() || !serializer.is_human_readable();
        let mut need = serializer.serialize_struct("Need", 1 + usize::from(has_age))?;
        need.serialize_field("job", &self.job)?;
        if has_age {
            need.serialize_field("within_s", &self.within_s)?;
        }
        need.end()
    }
}

/// Splits each run into parts.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct FanOut {
    /// Run one part on each worker that matches `worker_selector`.
    pub each_worker: bool,
    /// Run this many parts, on any workers.
    #[schemars(range(min = 1, max = limits::SHARDS_MAX))]
    pub shards: Option<u32>,
    /// The maximum number of parts that run at once. null: no limit.
    #[schemars(range(min = 1, max = limits::SHARDS_MAX))]
    pub parallel_max: Option<u32>,
    /// If more parts than this fail, the rest is skipped. null: no limit.
    #[schemars(range(min = 0, max = limits::SHARDS_MAX))]
    pub failures_max: Option<u32>,
}
