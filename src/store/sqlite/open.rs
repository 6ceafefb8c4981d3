//! Opens SQLite connections, and checks the file: it must belong to Chrono-Flow, be undamaged, and have a schema of this version.
//!
//! SQLite's application id identifies the file. A file up to `QUICK_CHECK_BYTES_MAX` is read completely to find damage. For a larger one,
//! SQLite checks header, length and schema now, and each page when it is read.

use std::fs::OpenOptions;
use std::io;
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use std::time::Duration;

use refinery::{Migration, Runner};
use rusqlite::config::DbConfig;
use rusqlite::{Connection, OpenFlags, OptionalExtension};

use super::error::is_damage;
use crate::{Result, StoreError};
use chrono_flow_platform::os::disk::{LOG_BYTES_MAX, Room};

/// "CrFl": the application id of databases of Chrono-Flow.
const APPLICATION_ID: i32 = 0x4372_466C;
/// In the order of their versions. Never change a migration that was released.
pub(super) const MIGRATIONS: [(&str, &str); 11] = [
    ("V1__jobs_and_history", include_str!("../../../sql/sqlite/migrations/V1__jobs_and_history.sql")),
    ("V2__counted_runs", include_str!("../../../sql/sqlite/migrations/V2__counted_runs.sql")),
    ("V3__audit", include_str!("../../../sql/sqlite/migrations/V3__audit.sql")),
    ("V4__audit_of_runs", include_str!("../../../sql/sqlite/migrations/V4__audit_of_runs.sql")),
    ("V5__times_of_runs", include_str!("../../../sql/sqlite/migrations/V5__times_of_runs.sql")),
    ("V6__job_searches", include_str!("../../../sql/sqlite/migrations/V6__job_searches.sql")),
    ("V7__attempts_and_parameters", include_str!("../../../sql/sqlite/migrations/V7__attempts_and_parameters.sql")),
    ("V8__settings", include_str!("../../../sql/sqlite/migrations/V8__settings.sql")),
    ("V9__flows", include_str!("../../../sql/sqlite/migrations/V9__flows.sql")),
    ("V10__calendars", include_str!("../../../sql/sqlite/migrations/V10__calendars.sql")),
    ("V11__timers", include_str!("../../../sql/sqlite/migrations/V11__timers.sql")),
];
/// The name of refinery's table with the applied migrations.
const MIGRATIONS_TABLE: &str = "refinery_schema_history";

/// How long a connection waits for the lock of another process.
const BUSY_WAIT_MS_MAX: u64 = 5_000;
/// The page caches, 2 MiB in total. The system also caches the file.
const WRITER_CACHE_KIB: u32 = 1_536;
const READER_CACHE_KIB: u32 = 256;
/// SQLite's default.
const PAGE_BYTES: u64 = 4_096;
/// How many prepared statements a connection keeps.
const STATEMENTS_MAX: usize = 64;
/// Files up to this size are read completely at the start, which takes some tens of milliseconds.
const QUICK_CHECK_BYTES_MAX: u64 = 32 * 1024 * 1024;

/// Opens the connection for writing. Creates the file if it is missing, and updates its schema.
pub(super) fn writer(path: &Path) -> Result<Connection> {
    let path = absolute(path)?;
    create_private(&path)?;
    let mut connection = Connection::open_with_flags(&path, OpenFlags::SQLITE_OPEN_READ_WRITE | OpenFlags::SQLITE_OPEN_NO_MUTEX)
        .map_err(|error| refuse(&path, error))?;
    prepare(&mut connection, &path).map_err(|error| match error {
        OpenError::Sqlite(error) => refuse(&path, error),
        OpenError::Store(error) => error,
    })?;
    Ok(connection)
}

/// Opens a read-only connection to a file that `writer` has opened.
pub(super) fn reader(path: &Path) -> Result<Connection> {
    let path = absolute(path)?;
    let open = || {
        let connection = Connection::open_with_flags(&path, OpenFlags::SQLITE_OPEN_READ_ONLY | OpenFlags::SQLITE_OPEN_NO_MUTEX)?;
        connection.busy_timeout(Duration::from_millis(BUSY_WAIT_MS_MAX))?;
        connection.execute_batch(&format!("PRAGMA cache_size = -{READER_CACHE_KIB}; PRAGMA query_only = ON;"))?;
        keep_plans(&connection)?;
        Ok(connection)
    };
    open().map_err(|error| refuse(&path, error))
}

/// Keeps prepared statements with their query plans. By default, SQLite plans again when the value of a parameter changes. That takes ten
/// times as long as reading the last run of a job.
fn keep_plans(connection: &Connection) -> rusqlite::Result<()> {
    connection.set_prepared_statement_cache_capacity(STATEMENTS_MAX);
    connection.set_db_config(DbConfig::SQLITE_DBCONFIG_ENABLE_QPSG, true).map(drop)
}

enum OpenError {
    Sqlite(rusqlite::Error),
    Store(StoreError),
}

impl From<rusqlite::Error> for OpenError {
    fn from(error: rusqlite::Error) -> OpenError {
        OpenError::Sqlite(error)
    }
}

impl From<StoreError> for OpenError {
    fn from(error: StoreError) -> OpenError {
        OpenError::Store(error)
    }
}

/// An absolute path, which SQLite can't take for a URI or a special name.
fn absolute(path: &Path) -> Result<PathBuf> {
    std::path::absolute(path).map_err(|error| unavailable(path, &error))
}

/// Creates the file, if necessary, with access only for its owner, because jobs may contain secrets. SQLite uses the same mode for its
/// other files.
fn create_private(path: &Path) -> Result<()> {
    let created = OpenOptions::new().read(true).write(true).create_new(true).mode(0o600).open(path);
    match created {
        Err(error) if error.kind() != io::ErrorKind::AlreadyExists => Err(unavailable(path, &error)),
        _ => Ok(()),
    }
}

fn prepare(connection: &mut Connection, path: &Path) -> std::result::Result<(), OpenError> {
    connection.busy_timeout(Duration::from_millis(BUSY_WAIT_MS_MAX))?;
    let is_fresh = identify(connection, path)?;
    if is_fresh {
        // Lets the file shrink. It must come before the first write.
        connection.pragma_update(None, "auto_vacuum", "INCREMENTAL")?;
    }
    let mode: String = connection.query_row("PRAGMA journal_mode = WAL", [], |row| row.get(0))?;
    if mode != "wal" {
        return Err(refused(path, "needs a local file system for its write-ahead log. Move the data directory to a local disk").into());
    }
    // At this size, the WAL is copied into the file, and cut. A larger one means fewer but larger fsyncs of the file.
    let log_bytes = Room::of(path).map_or(LOG_BYTES_MAX, Room::for_log);
    let log_pages = log_bytes.div_ceil(PAGE_BYTES);
    connection.execute_batch(&format!(
        "PRAGMA synchronous = FULL; PRAGMA foreign_keys = ON; PRAGMA cache_size = -{WRITER_CACHE_KIB};
         PRAGMA wal_autocheckpoint = {log_pages}; PRAGMA journal_size_limit = {log_bytes};"
    ))?;
    keep_plans(connection)?;
    if is_fresh {
        connection.pragma_update(None, "application_id", APPLICATION_ID)?;
    } else {
        check_whole(connection, path)?;
    }
    migrate(connection, path)
}

/// Refuses a file of another program before anything is changed. Returns true if the file is empty.
fn identify(connection: &Connection, path: &Path) -> std::result::Result<bool, OpenError> {
    let application: i32 = connection.query_row("PRAGMA application_id", [], |row| row.get(0))?;
    let tables: i64 = connection.query_row("SELECT count(*) FROM sqlite_schema", [], |row| row.get(0))?;
    match (application, tables) {
        (APPLICATION_ID, _) => Ok(false),
        (0, 0) => Ok(true),
        _ => Err(refused(path, "is the SQLite database of another program. Use another --data-dir, or move the file away").into()),
    }
}

fn check_whole(connection: &Connection, path: &Path) -> std::result::Result<(), OpenError> {
    let bytes: i64 =
        connection.query_row("SELECT page_count * page_size FROM pragma_page_count, pragma_page_size", [], |row| row.get(0))?;
    if bytes.unsigned_abs() > QUICK_CHECK_BYTES_MAX {
        return Ok(());
    }
    let finding: String = connection.query_row("PRAGMA quick_check(1)", [], |row| row.get(0))?;
    if finding == "ok" { Ok(()) } else { Err(damaged(path, &finding).into()) }
}

fn migrate(connection: &mut Connection, path: &Path) -> std::result::Result<(), OpenError> {
    let known = migrations()?;
    let applied = applied(connection)?;
    for (version, checksum) in &applied {
        match known.iter().find(|migration| i64::from(migration.version()) == *version) {
            None => {
                let newest = known.last().map_or(0, Migration::version);
                let found = applied.last().map_or(0, |(version, _)| *version);
                let what = format!(
                    "was written by a newer version of chrono-flow (schema {found}, this one supports {newest}). Use the newer version"
                );
                return Err(refused(path, &what).into());
            }
            Some(migration) if migration.checksum().to_string() != *checksum => {
                let what = format!("has another schema {version} than this version of chrono-flow. Use the version that wrote it");
                return Err(refused(path, &what).into());
            }
            Some(_) => {}
        }
    }
    if applied.len() < known.len() {
        // One transaction, so a crash leaves the old or the new schema.
        let runner = Runner::new(&known).set_grouped(true);
        runner.run(connection).map_err(|error| StoreError::Internal(format!("can't upgrade the schema of {}: {error}", path.display())))?;
    }
    Ok(())
}

fn migrations() -> Result<Vec<Migration>> {
    let read = MIGRATIONS.iter().map(|(name, sql)| Migration::unapplied(name, sql)).collect();
    let read: std::result::Result<Vec<Migration>, refinery::Error> = read;
    read.map_err(|error| StoreError::Internal(format!("a migration in the program is unusable: {error}")))
}

/// Versions and checksums of the applied migrations.
fn applied(connection: &Connection) -> rusqlite::Result<Vec<(i64, String)>> {
    let table = connection.query_row("SELECT 1 FROM sqlite_schema WHERE name = ?1", [MIGRATIONS_TABLE], |_| Ok(())).optional()?;
    if table.is_none() {
        return Ok(Vec::new());
    }
    let mut rows = connection.prepare(&format!("SELECT version, checksum FROM {MIGRATIONS_TABLE} ORDER BY version"))?;
    rows.query_map([], |row| Ok((row.get(0)?, row.get(1)?)))?.collect()
}

fn refuse(path: &Path, error: rusqlite::Error) -> StoreError {
    match error.sqlite_error_code() {
        Some(rusqlite::ErrorCode::NotADatabase) => refused(path, "is not a SQLite database. Use another --data-dir, or move the file away"),
        _ if is_damage(&error) => damaged(path, &error.to_string()),
        _ => match StoreError::from(error) {
            StoreError::Unavailable(why) => unavailable(path, &why),
            other => other,
        },
    }
}

fn damaged(path: &Path, finding: &str) -> StoreError {
    let what = "Restore it from a backup, or move it and its -wal and -shm files away to start without its jobs and history";
    refused(path, &format!("is damaged ({finding}). {what}"))
}

fn refused(path: &Path, what: &str) -> StoreError {
    StoreError::Refused(format!("the database {} {what}", path.display()))
}

fn unavailable(path: &Path, why: &dyn std::fmt::Display) -> StoreError {
    StoreError::Unavailable(format!("can't open {} for writing ({why}). Check that its directory exists and is writable", path.display()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_migration_in_the_folder_is_known_to_the_program() {
        let folder = concat!(env!("CARGO_MANIFEST_DIR"), "/../../sql/sqlite/migrations");
        let mut files: Vec<String> =
            std::fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().file_name().into_string().unwrap()).collect();
        files.sort_by_key(|name| Migration::unapplied(name.trim_end_matches(".sql"), "").unwrap().version());
        assert_eq!(files, MIGRATIONS.map(|(name, _)| format!("{name}.sql")));
    }
}
