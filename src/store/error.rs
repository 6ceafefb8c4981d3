//! The errors of all databases.

/// The reason why a call failed.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum StoreError {
    /// The database can't be reached, or can't write now. A retry may help. It may be unknown whether a write was done.
    #[error("the database is unavailable: {0}")]
    Unavailable(String),
    /// The database belongs to another cluster or to a newer version. Nothing was changed.
    #[error("{0}")]
    Refused(String),
    /// A ledger with this higher number has claimed the database (PROTOCOL F1).
    #[error("a newer cluster (ledger {0}) uses the database")]
    ClaimedBy(u64),
    #[error("the database has failed: {0}")]
    Internal(String),
}

pub type Result<T> = std::result::Result<T, StoreError>;
