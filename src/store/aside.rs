//! Rows that can't be written (PROTOCOL F4): their names, storage and log messages, for all databases.

use std::fmt::Display;

use serde::Serialize;

use super::SetAside;
use chrono_flow_model::{JobRecord, Run, RunId};

/// How many of these rows are kept. The oldest are deleted first.
pub(super) const ROWS_MAX: u32 = 10_000;
/// The maximum size of the content that is kept. If it is larger, only the reason is kept.
const CONTENT_BYTES_MAX: usize = 64 * 1024;

/// A row that is about to be set aside.
pub(super) struct Aside {
    pub(super) what: String,
    pub(super) error: String,
    /// The row as JSON.
    pub(super) content: Option<String>,
}

impl Aside {
    pub(super) fn of_run(run: &Run, error: String) -> Aside {
        Aside { what: format!("run {}", run.id), error, content: content(run) }
    }

    pub(super) fn of_output(run: RunId, offset: impl Display, error: String) -> Aside {
        Aside { what: format!("output of run {run} at {offset}"), error, content: None }
    }

    pub(super) fn of_job(job: &JobRecord, error: String) -> Aside {
        Aside { what: format!("job {}, revision {}", job.id, job.revision), error, content: content(job) }
    }

    /// Logs the row after it is stored.
    pub(super) fn report(self) -> SetAside {
        log::error!("can't write a row to the database, so it is skipped: {}: {}", self.what, self.error);
        SetAside { what: self.what, error: self.error }
    }
}

fn content(row: &impl Serialize) -> Option<String> {
    serde_json::to_string(row).ok().filter(|text| text.len() <= CONTENT_BYTES_MAX)
}
