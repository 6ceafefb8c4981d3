//! The columns from which both databases read a run. One list gives their names for the SQL, their positions and their types.

use uuid::Uuid;

use chrono_flow_model::{JobId, Reason, Run, RunId, RunState, Trigger, UnixMs, WorkerId};

use super::codec::{decode_flow, decode_parameters};
use super::error::{Result, StoreError};
use super::position::unsigned;

macro_rules! run_columns {
    ($($name:ident: $type:ty,)+) => {
        /// A row as a database returns it. `Id` is its type for the id of a run, and `Word` that for the name of a variant.
        pub(crate) struct RunColumns<Id, Word> {
            $($name: $type,)+
        }

        /// As a number, each variant is the position of its column.
        #[allow(non_camel_case_types, reason = "the variants are the names of the columns")]
        pub(crate) enum RunColumn {
            $($name,)+
        }

        const NAMES: &[&str] = &[$(stringify!($name),)+];

        impl RunColumns<Vec<u8>, String> {
            pub(crate) fn of_sqlite(row: &rusqlite::Row<'_>) -> rusqlite::Result<Self> {
                Ok(RunColumns { $($name: row.get(RunColumn::$name as usize)?,)+ })
            }
        }

        impl<'a> RunColumns<Uuid, &'a str> {
            pub(crate) fn of_postgres(row: &'a tokio_postgres::Row) -> std::result::Result<Self, tokio_postgres::Error> {
                Ok(RunColumns { $($name: row.try_get(RunColumn::$name as usize)?,)+ })
            }
        }
    };
}

run_columns! {
    id: Id,
    job_id: i64,
    job_name: String,
    job_revision: i64,
    trigger: Word,
    retry_of: Option<Id>,
    scheduled_at: i64,
    attempt: i64,
    state: Word,
    reason: Option<Word>,
    worker_id: Option<String>,
    started_at: Option<i64>,
    finished_at: Option<i64>,
    exit_code: Option<i32>,
    signal: Option<i32>,
    error: Option<String>,
    output_bytes: i64,
    output_truncated: bool,
    output_missing: Option<String>,
    skipped_from: Option<i64>,
    skipped_count: Option<i64>,
    decided_at: Option<i64>,
    staged_at: Option<i64>,
    parameters: Option<String>,
    cpu_ms: Option<i64>,
    memory_peak_bytes: Option<i64>,
    flow: Option<String>,
    moved_from: Option<i64>,
    backfill_id: Option<Id>,
    key: Option<String>,
}

impl<Id, Word: AsRef<str>> RunColumns<Id, Word> {
    /// `uuid` reads an id. `text` reads a text that can have any character, which PostgreSQL stores with escapes.
    pub(crate) fn into_run(self, uuid: impl Fn(Id) -> Result<Uuid>, text: impl Fn(String) -> String) -> Result<Run> {
        let run_id = |id: Id| uuid(id).map(RunId);
        let id = run_id(self.id)?;
        let bad = |what: &str| StoreError::Internal(format!("run {id}: its {what} can't be read"));
        let (parameters, secrets, image_digest, rolls_back) = decode_parameters(self.parameters).ok_or_else(|| bad("parameters"))?;
        Ok(Run {
            id,
            job_id: JobId(self.job_id),
            job_name: text(self.job_name),
            job_revision: unsigned(self.job_revision)?,
            trigger: Trigger::from_name(self.trigger.as_ref()).ok_or_else(|| bad("trigger"))?,
            retry_of: self.retry_of.map(run_id).transpose()?,
            scheduled_at: UnixMs(self.scheduled_at),
            attempt: u32::try_from(self.attempt).map_err(|_| bad("attempt"))?,
            state: RunState::from_name(self.state.as_ref()).ok_or_else(|| bad("state"))?,
            reason: self.reason.map(|name| Reason::from_name(name.as_ref()).ok_or_else(|| bad("reason"))).transpose()?,
            worker_id: self.worker_id.map(&text).map(WorkerId),
            started_at: self.started_at.map(UnixMs),
            finished_at: self.finished_at.map(UnixMs),
            exit_code: self.exit_code,
            signal: self.signal,
            error: self.error.map(&text),
            output_bytes: unsigned(self.output_bytes)?,
            output_truncated: self.output_truncated,
            output_missing: self.output_missing.map(&text),
            skipped_from: self.skipped_from.map(UnixMs),
            skipped_count: self.skipped_count.map(unsigned).transpose()?,
            decided_at: self.decided_at.map(UnixMs),
            staged_at: self.staged_at.map(UnixMs),
            parameters,
            secrets,
            image_digest,
            rolls_back,
            flow: decode_flow(self.flow).map_err(|_| bad("flow"))?,
            moved_from: self.moved_from.map(UnixMs),
            backfill_id: self.backfill_id.map(run_id).transpose()?,
            key: self.key.map(&text),
            waits_for: None,
            cpu_ms: self.cpu_ms.map(unsigned).transpose()?,
            memory_peak_bytes: self.memory_peak_bytes.map(unsigned).transpose()?,
        })
    }
}

/// Replaces `@run_columns` in a query with the names of the columns.
pub fn with_run_columns(query: &str) -> String {
    // `trigger` is a keyword in SQLite. The others get no quotes: SQLite reads an unknown quoted name as a string, so a misspelt column
    // would not fail.
    let names: Vec<&str> = NAMES.iter().map(|&name| if name == "trigger" { "\"trigger\"" } else { name }).collect();
    query.replace("@run_columns", &names.join(", "))
}

/// Like `with_run_columns`, for a constant query. It builds the text only once.
macro_rules! of_runs {
    ($query:expr) => {{
        static TEXT: std::sync::LazyLock<String> = std::sync::LazyLock::new(|| $crate::run_columns::with_run_columns($query));
        TEXT.as_str()
    }};
}
pub(crate) use of_runs;
