//! The database: a record of all jobs with their revisions, of the settings, and of the history. It serves lists, searches and backups. The
//! ledger is the authority (PROTOCOL A1, F).
//!
//! - `reader`, `writer` and `binding` are the interface: one trait for the API, one for the recorder, and one for the start of a node.
//!   `error` has their errors. `scan` finds runs by conditions that have no index.
//! - `settings` has the rows of settings, and `seal` protects them. `credentials` finds those that let somebody in.
//! - `transfer` reads and writes the whole database for backups.
//! - `released` has the trait `Store`, for other programs. `unindexed` answers the other queries of runs for them, from plain lists.
//! - `sqlite` implements it for standalone, and `postgres` for clusters.
//! - Both use `codec` for formats, `position` for lanes, `counts` for the counts of runs, and `aside` for rows that can't be written.
//!   They read a run by `run_columns`.
//!
//! No trait of the interface has a default body, so a database of ours does not compile if it lacks a method.
//!
//! Rules for every database (`tests/store` checks them):
//! - Each row has the ledger number and the index that it comes from. Only a later write replaces it (PROTOCOL F1). If one entry changes a
//!   job several times, the higher revision is later.
//! - A ledger can't write if one with a higher number has claimed the database (F1).
//! - There are three lanes: changes, runs and timers. A transaction writes rows and moves the position of their lane. So it never covers
//!   missing rows (F2, F6).
//! - It does not repeat the checks of the ledger: names need not be unique, and there are no foreign keys (F4). A row that can't be written
//!   is set aside.
//! - When a call returns, its data is on disk, including the fsync (F2).
//! - Callers pass the time. The database code reads no clock.
//!
//! This crate is internal, and promises nothing. Other programs use `chrono_flow`.

mod aside;
mod binding;
mod codec;
mod counts;
pub mod credentials;
mod error;
mod position;
pub mod postgres;
mod reader;
pub mod released;
mod run_columns;
mod scan;
pub mod seal;
mod settings;
pub mod sqlite;
pub mod transfer;
pub mod unindexed;
mod writer;

pub use chrono_flow_model::{JobFilter, RunCursor, RunFilter};
pub use error::{Result, StoreError};
pub use reader::{AUDIT_OF_FOLDER_MAX, AUDIT_OF_RUN_MAX, JobPage, StoredOutput, is_unsuccessful, last_whole_run};
pub use settings::{RestoreMark, SettingRow, SettingsChange, StoredSettings};
pub use writer::{ChangeRecord, Claim, OutputRecord, PastPage, RecordBatch, Recorded, Retention, RunRecord, SetAside, Step};

pub use binding::ClusterBinding;
pub use reader::HistoryReader;
pub use run_columns::with_run_columns;
pub use scan::{Read, RunSelection, Scan, Scanned, rows_of_page};
pub use writer::timers::{StoredTimer, TimerBatch, TimerBatchKind, TimersWritten};
pub use writer::{HistorySize, HistoryWriter, Pruned, Spared};
