//! The file of a backup: the cluster secret, and all rows of the database. It is the same for SQLite and PostgreSQL.
//!
//! - `frames` divides the file into parts with checksums. `format` says what the parts contain.
//! - `contents` counts what a backup has.
//! - `tests` has the frozen bytes, and damages random files.
//!
//! Invariants:
//! - The reader returns nothing that it has not checked. A file is whole only if its last frame says so.
//! - Later versions read every file: frames never change, and rows name their table and their columns.
//! - Nothing is left out in silence. An unknown format, table or column is refused as being from a newer version.

mod contents;
mod format;
mod frames;
#[cfg(test)]
mod tests;

pub use contents::Contents;
pub use format::{Head, Reader, Unfinished, Writer};
pub use frames::{BackupError, MAGIC};

/// The secret in the data directory of a server without `--role`.
pub const SECRET_FILE: &str = "cluster-secret";
/// The database in a data directory, while a restore fills it.
pub const UNFINISHED_FILE: &str = "restoring.sqlite";
