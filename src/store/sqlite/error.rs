//! Converts errors of SQLite to those of `store`.

use rusqlite::ErrorCode::*;

use crate::StoreError;

impl From<rusqlite::Error> for StoreError {
    fn from(error: rusqlite::Error) -> StoreError {
        match error.sqlite_error_code() {
            Some(
                DiskFull
                | SystemIoFailure
                | DatabaseBusy
                | DatabaseLocked
                | ReadOnly
                | CannotOpen
                | OutOfMemory
                | PermissionDenied
                | FileLockingProtocolFailed
                | NoLargeFileSupport,
            ) => StoreError::Unavailable(error.to_string()),
            Some(DatabaseCorrupt | NotADatabase) => {
                StoreError::Internal(format!("its file is damaged ({error}). Stop the process, and restore the file from a backup"))
            }
            _ => StoreError::Internal(error.to_string()),
        }
    }
}

/// Whether the row caused the error. Such an error is permanent, and does not affect other rows.
fn is_of_the_row(error: &rusqlite::Error) -> bool {
    matches!(error, rusqlite::Error::ToSqlConversionFailure(_))
        || matches!(error.sqlite_error_code(), Some(ConstraintViolation | TooBig | TypeMismatch))
}

/// Whether the file is damaged.
pub(super) fn is_damage(error: &rusqlite::Error) -> bool {
    matches!(error.sqlite_error_code(), Some(DatabaseCorrupt | NotADatabase))
}

/// The reason why a row was not written.
pub(super) enum RowError {
    /// A permanent error of the row.
    Row(String),
    Store(StoreError),
}

impl From<rusqlite::Error> for RowError {
    fn from(error: rusqlite::Error) -> RowError {
        if is_of_the_row(&error) { RowError::Row(error.to_string()) } else { RowError::Store(error.into()) }
    }
}
