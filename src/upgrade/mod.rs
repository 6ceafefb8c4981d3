//! Opens the data of release 1 (commit ff7d103). Its log and its journal have other formats, and its database has another schema 1.
//!
//! The database of release 1 has the jobs and the recorded history. So a new ledger imports them, as after the loss of the old one
//! (PROTOCOL A5). Each step is atomic, and can be repeated after a crash:
//!
//! 1. [`set_journal_aside`]: a worker reports the runs that only its journal has, and moves its directory aside.
//! 2. [`set_log_aside`]: a controller replays its log, writes the result into the database, and moves the log aside. It answers other
//!    controllers only after that. So when they found the cluster, the database has the results of all logs.
//! 3. [`convert`]: one transaction turns the schema into today's schema 1. The store applies the later migrations.
//! 4. [`carry_over`]: writes the ended and the open runs of the newest log into the history, and reports what is lost.
//! 5. [`first_ledger`]: the new ledger goes on where the old one stopped. So no fire runs twice, and `catch_up` applies to the gap.
//!
//! Only the roles call this module, and only it knows the formats of release 1.
//!
//! - `formats`: its entries and records. `replay` applies its log to its `ledger`, and `handover` combines the results of all logs.
//! - `journal`: the directory of a worker. `aside`: the folder for the old files.
//! - `database`: the calls of the upgrade, for `sqlite` and `postgres`.

mod aside;
mod database;
mod formats;
mod handover;
mod journal;
mod ledger;
mod postgres;
mod replay;
mod sqlite;

use std::collections::BTreeSet;
use std::path::Path;
use std::sync::Arc;

use anyhow::{Context, Result, ensure};

use self::aside::Aside;
pub use self::database::Database;
use self::formats::{ENTRY_VERSION, SNAPSHOT_VERSION};
use self::handover::{Handover, LogResult};
pub use self::journal::set_journal_aside;
pub use self::postgres::Postgres;
pub use self::sqlite::Sqlite;

use chrono_flow_consensus::StoredLog;
use chrono_flow_ledger::Begin;
use chrono_flow_model::failpoint;
use chrono_flow_model::{ClusterId, NodeId, RunId, UnixMs};
use chrono_flow_store::{HistoryWriter, RecordBatch, RunRecord, Step, StoreError};

/// The folder of the log in a data directory.
const LOG: &str = "raft";
/// The name of the report about the log.
const LOG_REPORT: &str = "log-report.txt";
/// How many runs one transaction writes.
const BATCH_ROWS_MAX: usize = 1_000;
/// For this many runs, the report checks whether the database had them already.
const CHECKED_MAX: usize = 10_000;

/// The replayed log of release 1.
pub struct OldLog {
    cluster: ClusterId,
    result: LogResult,
}

/// Replays the log in the data directory. None if it is not from release 1, or if it can't be opened: consensus then names the cause.
pub fn read_log(data_dir: &Path) -> Result<Option<OldLog>> {
    let dir = data_dir.join(LOG);
    let Some(log) = StoredLog::read(&dir) else { return Ok(None) };
    let is_old = match log.commands().next() {
        Some((_, command)) => command.first() == Some(&ENTRY_VERSION),
        None => log.snapshot().is_ok_and(|snapshot| snapshot.is_some_and(|snapshot| snapshot.body.first() == Some(&SNAPSHOT_VERSION))),
    };
    if !is_old {
        return Ok(None);
    }
    let (cluster, snapshot) = (log.identity.cluster_id, log.snapshot()?);
    let after = snapshot.as_ref().map_or(0, |snapshot| snapshot.index);
    let entries = log.commands().filter(|(index, _)| *index > after);
    let remains = replay::replay(cluster, snapshot.as_ref().map(|snapshot| &snapshot.body[..]), entries)
        .with_context(|| format!("{} is a log of release 1. Nothing was changed", dir.display()))?;
    let result = LogResult { node: log.identity.node_id, last: log.last(), voters: log.voters(snapshot.as_ref()), remains };
    Ok(Some(OldLog { cluster, result }))
}

/// Writes the result of the log into the database, and moves the log aside.
///
/// # Errors
///
/// A [`StoreError`] if the database fails. Also fails if the database is not the one of this log.
pub async fn set_log_aside(data_dir: &Path, log: &OldLog, database: &dyn Database) -> Result<()> {
    let found = database.cluster().await?;
    ensure!(
        found == Some(log.cluster),
        "{} is a log of release 1, whose jobs are in the database of cluster {}. But this database {}. Use or restore the right \
         database, or move the log away to start without its jobs",
        data_dir.join(LOG).display(),
        log.cluster,
        found.map_or("is empty".to_owned(), |other| format!("belongs to cluster {other}"))
    );
    database.hand_in(log.result.node, serde_json::to_string(&log.result)?).await?;
    failpoint!("upgrade-before-log-moved");
    Aside::of(data_dir).take(LOG)?;
    failpoint!("upgrade-after-log-moved");
    Ok(())
}

/// Converts the database if it has the schema of release 1. Returns whether it did.
pub async fn convert(database: &dyn Database) -> Result<bool, StoreError> {
    let is_converted = database.convert().await?;
    if is_converted {
        log::info!("converted the database of release 1, with its jobs, history and output");
        failpoint!("upgrade-after-converted");
    }
    Ok(is_converted)
}

/// Whether this controller has moved a log aside, and has not reported on it yet.
pub fn owes_report(data_dir: &Path) -> bool {
    let aside = Aside::of(data_dir);
    aside.path(LOG).exists() && !aside.path(LOG_REPORT).exists()
}

/// Completes the history from the newest log, and writes the report. Call it after [`convert`], and before the cluster is founded with
/// these `members`. Does nothing if the database is not from release 1.
pub async fn carry_over(data_dir: &Path, members: &BTreeSet<NodeId>, database: &dyn Database, store: &dyn HistoryWriter) -> Result<()> {
    let Some(handover) = Handover::read(database).await? else { return Ok(()) };
    let now = chrono_flow_platform::os::clock::wall_now();
    let rows = handover.rows(now)?;
    if handover.is_open() {
        write(store, &rows).await?;
        failpoint!("upgrade-after-carried-over");
    } else if !owes_report(data_dir) {
        return Ok(());
    }
    // The database can have a later row of a run, if the log has not noted that.
    let mut known = BTreeSet::<RunId>::new();
    for RunRecord { run, .. } in rows.iter().filter(|row| handover::is_incomplete(&row.run)).take(CHECKED_MAX) {
        known.extend(store.run(run.id).await?.filter(|stored| !handover::is_incomplete(stored)).map(|stored| stored.id));
    }
    let rows = rows.iter().map(|row| &row.run).filter(|run| !known.contains(&run.id));
    Aside::of(data_dir).report(LOG_REPORT, &handover.summary(), &handover.losses(rows, members, now))?;
    failpoint!("upgrade-after-report");
    Ok(())
}

/// Writes rows as ledger 0, which stands for release 1. So they replace only older rows of the same runs (PROTOCOL F1).
async fn write(store: &dyn HistoryWriter, rows: &[RunRecord]) -> Result<(), StoreError> {
    for runs in rows.chunks(BATCH_ROWS_MAX) {
        match store
            .record_runs(
                Step { ledger: 0, from: 0, to: 0 },
                RecordBatch { runs: runs.to_vec(), output: Vec::new(), ..RecordBatch::default() },
            )
            .await
        {
            // The controller that founded the cluster has written all rows before.
            Err(StoreError::ClaimedBy(_)) => break,
            written => drop(written?),
        }
    }
    Ok(())
}

/// The beginning of the ledger with this number. `usual` is the beginning after the loss of a ledger.
pub async fn first_ledger(database: Arc<dyn Database>, number: u64, usual: Begin) -> Result<Begin> {
    let Some(handover) = Handover::read(&*database).await? else { return Ok(usual) };
    let watermark: UnixMs = handover.watermark(usual.watermark);
    // Only one ledger continues release 1. After its loss, the next one must not decide the same fires again.
    if !database.reserve(number, watermark).await? {
        return Ok(usual);
    }
    failpoint!("upgrade-before-begin");
    Ok(Begin { next_job: handover.next_job(), watermark })
}
