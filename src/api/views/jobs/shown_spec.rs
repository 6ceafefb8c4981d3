//! The fields of a job in responses.
//!
//! The client of release 2 exports unknown fields, and then refuses its own file. So later fields appear only if the job uses them.

use serde::{Serialize, Serializer};

use chrono_flow_model::JobSpec;
use chrono_flow_model::jobs::sparse;
use chrono_flow_model::jobs::spec_text::default_above;

/// The level of release 2.
const ALWAYS_SHOWN_LEVEL_MAX: u32 = 3;

pub struct ShownSpec<'a>(pub &'a JobSpec);

impl Serialize for ShownSpec<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        sparse::serialize(self.0, |place| default_above(ALWAYS_SHOWN_LEVEL_MAX, place), serializer)
    }
}
