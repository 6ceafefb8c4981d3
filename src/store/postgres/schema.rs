//! The schema of the database: applies numbered migrations. If several controllers start, the first one does it, and the others wait.
//! Refuses the schema of a newer version.

use std::ops::Deref;
use std::sync::Arc;

use refinery::Migration;
use tokio_postgres::Client;
use tokio_postgres::error::SqlState;

use crate::{Result, StoreError};

use super::connection::connect::{BEGIN, Connection};
use super::connection::error::{Fault, Outcome, describe};
use super::connection::hosts::Connector;
use super::connection::statement::{execute, one, query};
use super::rights;

/// In the order of their versions. Never change a migration that was released.
const MIGRATIONS: [(&str, &str); 11] = [
    ("V1__jobs_and_history", include_str!("../../../sql/postgres/migrations/V1__jobs_and_history.sql")),
    ("V2__counted_runs", include_str!("../../../sql/postgres/migrations/V2__counted_runs.sql")),
    ("V3__audit", include_str!("../../../sql/postgres/migrations/V3__audit.sql")),
    ("V4__audit_of_runs", include_str!("../../../sql/postgres/migrations/V4__audit_of_runs.sql")),
    ("V5__times_of_runs", include_str!("../../../sql/postgres/migrations/V5__times_of_runs.sql")),
    ("V6__job_searches", include_str!("../../../sql/postgres/migrations/V6__job_searches.sql")),
    ("V7__attempts_and_parameters", include_str!("../../../sql/postgres/migrations/V7__attempts_and_parameters.sql")),
    ("V8__settings", include_str!("../../../sql/postgres/migrations/V8__settings.sql")),
    ("V9__flows", include_str!("../../../sql/postgres/migrations/V9__flows.sql")),
    ("V10__calendars", include_str!("../../../sql/postgres/migrations/V10__calendars.sql")),
    ("V11__timers", include_str!("../../../sql/postgres/migrations/V11__timers.sql")),
];
/// The table with the applied migrations.
const MIGRATIONS_TABLE: &str = "chrono_flow_schema";
const MIGRATIONS_COLUMNS: &str =
    "(version INTEGER PRIMARY KEY, name TEXT NOT NULL, applied_on TIMESTAMPTZ NOT NULL, checksum TEXT NOT NULL)";
/// The advisory lock for migrations: "CrFl" and 1.
const MIGRATION_LOCK: i64 = 0x4372_466C_0000_0001;
/// The oldest supported server, as `server_version_num`.
const SERVER_VERSION_MIN: i32 = 140_000;

/// The result of `prepare`.
pub(super) struct Prepared {
    /// The previous version of the schema.
    pub(super) before: i32,
    pub(super) after: i32,
}

/// Updates the schema of the database, on a separate connection.
///
/// # Errors
///
/// `Refused`: the server is too old, or the schema is newer than this program.
pub(super) async fn prepare(connector: &Connector) -> Outcome<Prepared> {
    let client = connector.open().await?;
    let place = connector.place();
    client.batch_execute(BEGIN).await?;
    check_server(&client, place).await?;
    let known = migrations()?;
    let newest = known.last().map_or(0, Migration::version);
    let before = applied_version(&client, &known, place).await?;
    if before == newest {
        return Ok(Prepared { before, after: newest });
    }
    lock(&client).await?;
    let before = applied_version(&client, &known, place).await?; // Another controller may have been first.
    if before < newest {
        client.batch_execute(&format!("CREATE TABLE IF NOT EXISTS {MIGRATIONS_TABLE} {MIGRATIONS_COLUMNS}")).await?;
        for migration in known.iter().filter(|migration| migration.version() > before) {
            apply(&client, migration).await?;
        }
        client.batch_execute("COMMIT").await?; // of all, so that a crash leaves the old schema or the new one
        log::info!("upgraded the schema of {place} from version {before} to {newest}");
    }
    Ok(Prepared { before, after: newest })
}

/// Keeps other migrations out until the transaction ends. A migration may take long, but waiting for one of another controller is limited.
async fn lock(client: &Client) -> Outcome<()> {
    execute(client, "SELECT pg_advisory_xact_lock($1)", &[&MIGRATION_LOCK]).await?;
    Ok(client.batch_execute("SET LOCAL statement_timeout = 0; SET LOCAL idle_in_transaction_session_timeout = 0").await?)
}

/// A transaction with the lock of the migrations, on a separate connection and in whatever schema. Dropping it rolls it back.
pub struct SchemaChange {
    client: Connection,
    connector: Arc<Connector>,
}

impl SchemaChange {
    pub(super) async fn begin(connector: &Arc<Connector>) -> Outcome<SchemaChange> {
        let client = connector.open().await?;
        client.batch_execute(BEGIN).await?;
        lock(&client).await?;
        Ok(SchemaChange { client, connector: connector.clone() })
    }

    /// Commits if the work has succeeded.
    pub async fn finish<T>(self, work: std::result::Result<T, tokio_postgres::Error>) -> Result<T> {
        let fault = match work {
            Ok(done) => return Ok(self.client.batch_execute("COMMIT").await.map(|()| done).map_err(Fault::from)?),
            Err(error) => Fault::from(error),
        };
        drop(self.client);
        Err(rights::explain(&self.connector, fault).await)
    }
}

impl Deref for SchemaChange {
    type Target = Client;
    fn deref(&self) -> &Client {
        &self.client
    }
}

async fn apply(client: &Client, migration: &Migration) -> Outcome<()> {
    let wrong = |error: tokio_postgres::Error| match Fault::from(&error) {
        _ if matches!(error.code(), Some(&SqlState::DUPLICATE_TABLE | &SqlState::DUPLICATE_OBJECT)) => Fault::NameTaken(describe(&error)),
        Fault::Row(why) => Fault::Store(StoreError::Internal(format!("can't upgrade the schema: {why}"))),
        other => other,
    };
    client.batch_execute(migration.sql().unwrap_or_default()).await.map_err(wrong)?;
    let insert = format!("INSERT INTO {MIGRATIONS_TABLE} (version, name, applied_on, checksum) VALUES ($1, $2, now(), $3)");
    execute(client, &insert, &[&migration.version(), &migration.name(), &migration.checksum().to_string()]).await.map(drop)
}

async fn check_server(client: &Client, place: &str) -> Outcome<()> {
    let settings =
        "SELECT current_setting('server_version_num')::int, current_setting('server_version'), current_setting('server_encoding')";
    let row = one(client, settings, &[]).await?;
    let (number, version, encoding): (i32, String, String) = (row.try_get(0)?, row.try_get(1)?, row.try_get(2)?);
    if number < SERVER_VERSION_MIN {
        let needed = SERVER_VERSION_MIN / 10_000;
        return Err(StoreError::Refused(format!("{place} is PostgreSQL {version}, but chrono-flow needs version {needed} or newer")).into());
    }
    if encoding != "UTF8" {
        let what = format!("{place} has the encoding {encoding}, but chrono-flow needs a database with ENCODING 'UTF8'");
        return Err(StoreError::Refused(what).into());
    }
    Ok(())
}

/// The version of the existing schema. 0 if there is none. Refused if it is not a version of this program.
async fn applied_version(client: &Client, known: &[Migration], place: &str) -> Outcome<i32> {
    // Reads the catalogue directly, because `to_regclass` caches within a transaction that a table was missing.
    let is_there = "SELECT EXISTS (SELECT 1 FROM pg_class WHERE relname = $1 AND pg_table_is_visible(oid))";
    let table = one(client, is_there, &[&MIGRATIONS_TABLE]).await?;
    if !table.try_get::<_, bool>(0)? {
        return Ok(0);
    }
    let rows = query(client, &format!("SELECT version::bigint, checksum FROM {MIGRATIONS_TABLE} ORDER BY version"), &[]).await?;
    let applied: Vec<(i64, String)> = rows.iter().map(|row| Ok((row.try_get(0)?, row.try_get(1)?))).collect::<Outcome<_>>()?;
    let newest = known.last().map_or(0, Migration::version);
    for (version, checksum) in &applied {
        let refusal = match known.iter().find(|migration| i64::from(migration.version()) == *version) {
            None => format!(
                "{place} was written by a newer version of chrono-flow (schema {}, this one supports {newest}). Use the newer version",
                applied.last().map_or(0, |(version, _)| *version)
            ),
            Some(migration) if migration.checksum().to_string() != *checksum => {
                let advice = "If it is from release 1, run `chrono-flow migrate`. Otherwise use the version that wrote it";
                format!("{place} has another schema {version} than this version of chrono-flow. {advice}")
            }
            Some(_) => continue,
        };
        return Err(StoreError::Refused(refusal).into());
    }
    Ok(applied.last().map_or(0, |(version, _)| i32::try_from(*version).unwrap_or(i32::MAX)))
}

fn migrations() -> Result<Vec<Migration>> {
    let read = MIGRATIONS.iter().map(|(name, sql)| Migration::unapplied(name, sql)).collect();
    let read: std::result::Result<Vec<Migration>, refinery::Error> = read;
    read.map_err(|error| StoreError::Internal(format!("a migration in the program is unusable: {error}")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_migration_in_the_folder_is_known_to_the_program() {
        let folder = concat!(env!("CARGO_MANIFEST_DIR"), "/../../sql/postgres/migrations");
        let mut files: Vec<String> =
            std::fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().file_name().into_string().unwrap()).collect();
        files.sort_by_key(|name| Migration::unapplied(name.trim_end_matches(".sql"), "").unwrap().version());
        assert_eq!(files, MIGRATIONS.map(|(name, _)| format!("{name}.sql")));
    }
}
