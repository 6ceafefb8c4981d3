//! A job at one of its revisions: as the engine uses it, and as the database has it.

use serde::{Deserialize, Serialize};

use crate::{JobId, Revision, UnixMs};

use super::spec::JobSpec;
use super::spec_text::SpecText;

/// A job at one of its revisions.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Job {
    pub id: JobId,
    pub revision: Revision,
    pub created_at: UnixMs,
    pub updated_at: UnixMs,
    /// This revision applies only to fires after this instant (PROTOCOL B3).
    pub effective_from: UnixMs,
    pub spec: JobSpec,
}

impl Job {
    /// The instant from which an `@every` schedule counts.
    pub fn anchor(&self) -> UnixMs {
        self.spec.starts_at.unwrap_or(self.created_at)
    }
}

/// A revision of a job in the database.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct JobRecord {
    pub id: JobId,
    pub revision: Revision,
    pub created_at: UnixMs,
    /// When this revision was written.
    pub updated_at: UnixMs,
    pub effective_from: UnixMs,
    /// The author of this revision.
    pub author: Box<str>,
    /// None if the job was deleted.
    pub spec: Option<SpecText>,
}

impl JobRecord {
    /// None if the job was deleted, or if a later version of the program wrote it and this one can't read it.
    pub fn read_spec(&self) -> Option<JobSpec> {
        self.spec.as_ref()?.read().ok()
    }
}

/// A revision, and the instant up to which it was in force.
#[derive(Clone, PartialEq, Debug)]
pub struct PastRevision {
    pub job: JobRecord,
    pub replaced_at: UnixMs,
}
