//! The stored secrets of one run, on their way to its worker. They travel in the text of its job, as its parameters do. A worker keeps that
//! text only in memory.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::level::TEAMS;
use crate::{SpecText, UnixMs};

/// The key in the text, and the field of `Carried`.
const KEY: &str = "stored_secrets";

/// By path.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Handed(pub BTreeMap<String, HandedSecret>);

#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum HandedSecret {
    Value {
        text: String,
        changed_at: UnixMs,
    },
    /// With the reason. Unless a file wins, the run fails: it must not take the secret of a folder above instead.
    Withheld(String),
}

impl Handed {
    /// The text of the job with these secrets. An older worker refuses it, because it would take its files instead.
    pub fn added_to(&self, job: &SpecText) -> SpecText {
        job.with_extra(KEY, serde_json::json!(self), TEAMS)
    }

    pub fn read(job: &SpecText) -> serde_json::Result<Handed> {
        #[derive(Deserialize)]
        struct Carried {
            #[serde(default)]
            stored_secrets: Handed,
        }
        if !job.as_str().contains(KEY) {
            return Ok(Handed::default());
        }
        // The error of the parser may quote a value.
        let carried: Carried =
            serde_json::from_str(job.as_str()).map_err(|_| serde::de::Error::custom("its secrets have an unknown form"))?;
        Ok(carried.stored_secrets)
    }
}
