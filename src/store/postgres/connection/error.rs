//! Converts errors of PostgreSQL to those of `store`. Repeats only message and code, because the details may contain a whole row with the
//! secrets of a job.

use std::error::Error;
use std::str::Utf8Error;

use tokio_postgres::error::SqlState;
use tokio_postgres::types::{WasNull, WrongType};

use crate::StoreError;

/// An error that may still be handled.
#[derive(Debug)]
pub(crate) enum Fault {
    Store(StoreError),
    /// A conflict between two transactions. An immediate retry may succeed.
    Again(String),
    /// A permanent error of the row. Other rows are not affected.
    Row(String),
    /// A day of the history has no partition yet.
    NoPartition,
    /// The user lacks a right, or has no schema.
    Denied(String),
    /// A table of another program has the name of one of ours.
    NameTaken(String),
}

pub type Outcome<T> = std::result::Result<T, Fault>;

impl From<StoreError> for Fault {
    fn from(error: StoreError) -> Fault {
        Fault::Store(error)
    }
}

impl From<Fault> for StoreError {
    fn from(fault: Fault) -> StoreError {
        match fault {
            Fault::Store(error) => error,
            Fault::Again(why) | Fault::Denied(why) | Fault::NameTaken(why) => StoreError::Unavailable(why),
            Fault::Row(why) => StoreError::Internal(why),
            Fault::NoPartition => StoreError::Unavailable("a day of history was removed while it was written".into()),
        }
    }
}

impl From<tokio_postgres::Error> for Fault {
    fn from(error: tokio_postgres::Error) -> Fault {
        Fault::from(&error)
    }
}

impl From<&tokio_postgres::Error> for Fault {
    fn from(error: &tokio_postgres::Error) -> Fault {
        let text = describe(error);
        let Some(code) = error.code() else {
            // If a parameter or a column can't be converted, there is a bug in this program. All other errors without a code come from the
            // connection.
            let is_ours =
                error.source().is_some_and(|source| source.is::<WrongType>() || source.is::<WasNull>() || source.is::<Utf8Error>());
            return Fault::Store(if is_ours { StoreError::Internal(text) } else { StoreError::Unavailable(text) });
        };
        if *code == SqlState::T_R_SERIALIZATION_FAILURE || *code == SqlState::T_R_DEADLOCK_DETECTED {
            return Fault::Again(text);
        }
        match &code.code()[..2] {
            // Connection, login, missing database, resources, shutdown, system; a read-only server; locks.
            "08" | "28" | "3D" | "53" | "57" | "58" => Fault::Store(StoreError::Unavailable(text)),
            _ if ["25006", "55P03", "25P03"].contains(&code.code()) => Fault::Store(StoreError::Unavailable(text)),
            _ if ["42501", "3F000"].contains(&code.code()) => Fault::Denied(text),
            // Data, constraints, limits, and errors of triggers.
            "22" | "23" | "54" | "P0" => Fault::Row(text),
            _ => Fault::Store(StoreError::Internal(text)),
        }
    }
}

/// The message of the server, or the error of the connection.
pub fn describe(error: &tokio_postgres::Error) -> String {
    if let Some(said) = error.as_db_error() {
        return format!("PostgreSQL reports: {} ({})", said.message(), said.code().code());
    }
    let mut text = error.to_string();
    let mut cause = error.source();
    while let Some(link) = cause {
        let said = link.to_string();
        if !text.contains(&said) {
            text = format!("{text}: {said}");
        }
        cause = link.source();
    }
    text
}
