//! Runs the suite with SQLite. Additional tests: refused files, and errors of the disk.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use chrono_flow_model::{JobFilter, JobId, JobRecord, JobSpec, RunState};
use chrono_flow_store::sqlite::SqliteStore;
use chrono_flow_store::{ChangeRecord, ClusterBinding, HistoryReader, HistoryWriter, RecordBatch, RunRecord, StoreError};
use rusqlite::Connection;
use tempfile::TempDir;

use crate::suite::{self, Harness, LEDGER, NO_STEP, NOON, all_jobs, change, job, open_fresh, run, run_id, spec};

pub struct Sqlite {
    path: PathBuf,
    /// Dropped with the harness, if it was created for it.
    _folder: Option<TempDir>,
}

impl Harness for Sqlite {
    type Store = SqliteStore;

    fn fresh() -> Sqlite {
        let folder = tempfile::tempdir().unwrap();
        Sqlite { path: folder.path().join("store.sqlite"), _folder: Some(folder) }
    }

    fn at(location: &str) -> Sqlite {
        Sqlite { path: location.into(), _folder: None }
    }

    fn location(&self) -> String {
        self.path.to_str().unwrap().to_owned()
    }

    async fn open(&self) -> Arc<SqliteStore> {
        Arc::new(SqliteStore::open(&self.path).unwrap())
    }

    async fn close(&self, store: Arc<SqliteStore>) {
        store.close().await.unwrap();
    }

    async fn tamper(&self, sql: &str) {
        self.raw().execute_batch(sql).unwrap();
    }
}

impl Sqlite {
    /// A direct connection to the file of a closed store, to change its data.
    fn raw(&self) -> Connection {
        Connection::open(&self.path).unwrap()
    }
}

/// A closed store with some jobs.
async fn filled() -> Sqlite {
    let (harness, store) = open_fresh::<Sqlite>().await;
    let jobs: Vec<JobRecord> = (1..=200).map(|id| job(id, 1, &JobSpec::new(&format!("job {id}"), "* * * * *", &"x".repeat(500)))).collect();
    change(&*store, 1, &jobs).await;
    harness.close(store).await;
    harness
}

/// The reason why a file is refused. It must name the file.
fn refusal(path: &Path) -> String {
    match SqliteStore::open(path) {
        Err(StoreError::Refused(why)) => {
            assert!(why.contains(path.to_str().unwrap()), "{why}");
            why
        }
        Err(other) => panic!("{other}"),
        Ok(_) => panic!("{} was opened", path.display()),
    }
}

mod promises {
    use super::Sqlite;
    crate::suite::promises!(Sqlite);
}

#[test]
fn files_of_other_programs_are_refused_and_not_changed() {
    let harness = Sqlite::fresh();
    for content in [&b"not a database, but long enough to have a header of one hundred bytes. ".repeat(4)[..], b"short"] {
        fs::write(&harness.path, content).unwrap();
        let why = refusal(&harness.path);
        assert!(why.contains("is not a SQLite database") && why.contains("move the file away"), "{why}");
        assert_eq!(fs::read(&harness.path).unwrap(), content);
    }
}

#[test]
fn another_programs_database_is_refused_and_left_alone() {
    for application_id in [0, 77] {
        let harness = Sqlite::fresh();
        harness.raw().execute_batch(&format!("PRAGMA application_id = {application_id}; CREATE TABLE jobs (id);")).unwrap();
        let before = fs::read(&harness.path).unwrap();
        let why = refusal(&harness.path);
        assert!(why.contains("another program"), "{why}");
        assert_eq!(fs::read(&harness.path).unwrap(), before);
    }
}

#[tokio::test]
async fn a_damaged_file_is_refused() {
    let whole = filled().await;
    let bytes = fs::read(&whole.path).unwrap();
    assert!(bytes.len() > 100_000);
    let mut scrambled = bytes.clone();
    scrambled[50_000..54_096].fill(0xA5);
    for (what, damaged) in [("cut short", &bytes[..70_000]), ("scrambled", &scrambled)] {
        fs::write(&whole.path, damaged).unwrap();
        let why = refusal(&whole.path);
        assert!(why.contains("is damaged") && why.contains("Restore it from a backup"), "{what}: {why}");
    }
    fs::write(&whole.path, bytes).unwrap();
    SqliteStore::open(&whole.path).expect("the whole file is opened");
}

#[tokio::test]
async fn another_schema_is_refused() {
    let harness = filled().await;
    let insert =
        "INSERT INTO refinery_schema_history SELECT 999, 'from_the_future', applied_on, checksum FROM refinery_schema_history LIMIT 1";
    harness.raw().execute(insert, []).unwrap();
    let why = refusal(&harness.path);
    assert!(why.contains("newer version") && why.contains("schema 999"), "{why}");
    harness
        .raw()
        .execute_batch("DELETE FROM refinery_schema_history WHERE version = 999; UPDATE refinery_schema_history SET checksum = '5'")
        .unwrap();
    let why = refusal(&harness.path);
    assert!(why.contains("has another schema 1"), "{why}");
}

#[test]
fn a_place_that_cannot_be_written_is_named() {
    let folder = tempfile::tempdir().unwrap();
    // Not even root can create files in /proc.
    for path in [Path::new("/proc/self/store.sqlite"), &folder.path().join("missing/store.sqlite"), folder.path()] {
        match SqliteStore::open(path) {
            Err(StoreError::Unavailable(why)) => assert!(why.contains(path.to_str().unwrap()) && why.contains("Check that"), "{why}"),
            Err(other) => panic!("{}: {other}", path.display()),
            Ok(_) => panic!("{} was opened", path.display()),
        }
    }
}

#[tokio::test]
async fn only_the_owner_can_access_the_files() {
    let (harness, store) = open_fresh::<Sqlite>().await;
    change(&*store, 1, &[job(1, 1, &spec("job"))]).await;
    let files: Vec<_> = fs::read_dir(harness.path.parent().unwrap()).unwrap().map(|entry| entry.unwrap()).collect();
    assert_eq!(files.len(), 3, "the file, its WAL and its index: {files:?}");
    for file in files {
        assert_eq!(file.metadata().unwrap().permissions().mode() & 0o077, 0, "{file:?}");
    }
}

#[tokio::test]
async fn a_closed_store_is_one_file_and_says_that_it_is_closed() {
    let (harness, store) = open_fresh::<Sqlite>().await;
    let last = tokio::spawn({
        let store = store.clone();
        async move { store.record_changes(NO_STEP, vec![ChangeRecord { ledger_index: 1, job: job(1, 1, &spec("job")) }]).await }
    });
    tokio::task::yield_now().await; // It is queued now, or already done.
    store.close().await.unwrap();
    store.close().await.unwrap();
    assert!(matches!(store.check().await, Err(StoreError::Unavailable(_))));
    assert!(matches!(store.cluster().await, Err(StoreError::Unavailable(_))));
    assert_eq!(fs::read_dir(harness.path.parent().unwrap()).unwrap().count(), 1, "the WAL is in the file");
    let is_written = last.await.unwrap().is_ok();
    assert_eq!(all_jobs(&*harness.open().await).await.len(), usize::from(is_written));
}

#[tokio::test]
async fn invalid_utf8_affects_only_its_own_row() {
    let harness = filled().await;
    harness.tamper("UPDATE jobs SET author = CAST(x'ff' AS TEXT) WHERE id = 7; UPDATE jobs SET labels = 'no JSON' WHERE id = 8").await;
    let store = harness.open().await;
    let imported = store.jobs_to_import(JobId(0), 1_000).await.unwrap();
    let wrong: Vec<_> = imported.iter().filter_map(|job| job.as_ref().err()).collect();
    assert!(imported.len() == 200 && wrong.len() == 1 && wrong[0].0 == JobId(7), "{wrong:?}");
    assert_eq!(all_jobs(&*store).await.len(), 199);
    let labelled = JobFilter { labels: vec![("zone".into(), None)], ..JobFilter::default() };
    assert_eq!(store.jobs(&labelled, None, 10).await.unwrap().total, 0);
}

/// Frozen: later versions must be able to read the data of the first one. A new field needs a default.
#[tokio::test]
async fn a_job_of_the_first_version_can_be_read() {
    let harness = filled().await;
    let json = r#"{"name":"job 0","schedule":"*/5 * * * *","time_zone":"UTC","kind":"shell","command":"date","is_enabled":true,"description":null,
        "labels":{"zone":"eu"},"env":{},"working_dir":null,"timeout_s":null,"kill_grace_s":10,
        "retry":{"max_attempts":1,"backoff_s":5,"max_backoff_s":3600},"overlap":"queue_one","catch_up":"last","catch_up_window_s":86400,
        "catch_up_max":100,"start_deadline_s":30,"starts_at":"2026-01-31T12:00:00Z","ends_at":null,"max_output_bytes":1048576}"#;
    harness.raw().execute("UPDATE jobs SET spec = ?1 WHERE id = 1", [json]).unwrap();
    let spec = all_jobs(&*harness.open().await).await[0].spec.as_ref().unwrap().read().unwrap();
    assert_eq!((spec.command.as_deref(), spec.overlap), (Some("date"), chrono_flow_model::Overlap::QueueOne));
    assert_eq!(spec.starts_at.unwrap().to_string(), "2026-01-31T12:00:00Z");
}

#[tokio::test]
async fn a_row_that_the_database_refuses_is_set_aside_with_its_content() {
    let (harness, store) = open_fresh::<Sqlite>().await;
    let raw = harness.raw();
    raw.execute_batch("CREATE TRIGGER no BEFORE INSERT ON runs WHEN new.job_id = 13 BEGIN SELECT RAISE(ABORT, 'not this one'); END")
        .unwrap();
    let runs = (0..30).map(|number| RunRecord::new(1, run(number, JobId(number as i64), NOON, RunState::Failed))).collect();
    let aside = store.record_runs(NO_STEP, RecordBatch { runs, ..RecordBatch::default() }).await.unwrap().aside;
    assert_eq!(aside.len(), 1);
    assert!(aside[0].what.contains(&run_id(13).to_string()) && aside[0].error.contains("not this one"), "{aside:?}");
    for number in 0..30 {
        assert_eq!(store.run(run_id(number)).await.unwrap().is_some(), number != 13);
    }
    let kept: String = raw.query_row("SELECT content FROM set_aside WHERE error LIKE '%not this one%'", [], |row| row.get(0)).unwrap();
    assert_eq!(serde_json::from_str::<chrono_flow_model::Run>(&kept).unwrap(), run(13, JobId(13), NOON, RunState::Failed));
}

/// Even if it has written something before it failed.
#[tokio::test]
async fn a_change_that_the_database_refuses_leaves_nothing_behind() {
    let (harness, store) = open_fresh::<Sqlite>().await;
    harness.tamper("CREATE TRIGGER no BEFORE INSERT ON jobs WHEN new.id % 10 = 7 BEGIN SELECT RAISE(ABORT, 'not this one'); END").await;
    let changes = (1..=40).map(|id| ChangeRecord { ledger_index: 1, job: job(id, 1, &spec("job")) }).collect();
    let aside = store.record_changes(NO_STEP, changes).await.unwrap().aside;
    assert_eq!(aside.iter().map(|row| &*row.what).collect::<Vec<_>>(), [7, 17, 27, 37].map(|id| format!("job {id}, revision 1")));
    assert_eq!(all_jobs(&*store).await.len(), 36);
    assert_eq!(store.revisions(JobId(7), None, 10).await.unwrap(), []);
    let kept: String = harness.raw().query_row("SELECT content FROM set_aside WHERE what LIKE 'job 7,%'", [], |row| row.get(0)).unwrap();
    assert_eq!(serde_json::from_str::<JobRecord>(&kept).unwrap(), job(7, 1, &spec("job")));
}

/// After some errors, SQLite rolls back the whole transaction, with the writes of other callers. None of them may get a success.
#[tokio::test]
async fn a_rolled_back_transaction_fails_all_writes_that_shared_it() {
    let (harness, store) = open_fresh::<Sqlite>().await;
    harness
        .tamper(
            "CREATE TRIGGER no_job BEFORE INSERT ON jobs WHEN new.id % 10 = 7 BEGIN SELECT RAISE(ROLLBACK, 'all gone'); END;
             CREATE TRIGGER no_run BEFORE INSERT ON runs WHEN new.job_id % 10 = 8 BEGIN SELECT RAISE(ROLLBACK, 'all gone'); END",
        )
        .await;
    let writes = (1..=60).map(|id| {
        let store = store.clone();
        tokio::spawn(async move {
            let job = ChangeRecord { ledger_index: 1, job: job(id, 1, &spec("job")) };
            // The first row of each batch may be invalid.
            let runs = [id, 1_000].map(|job| run((id * 2 + job / 1_000) as u64, JobId(job), NOON, RunState::Failed));
            let runs = runs.into_iter().map(|run| RunRecord::new(1, run)).collect();
            let recorded = store.record_changes(NO_STEP, vec![job]).await;
            (id, recorded, store.record_runs(NO_STEP, RecordBatch { runs, ..RecordBatch::default() }).await)
        })
    });
    for write in writes.collect::<Vec<_>>() {
        let (id, of_job, of_runs) = write.await.unwrap();
        assert_eq!(store.revisions(JobId(id), None, 1).await.unwrap().len(), usize::from(of_job.is_ok()), "job {id}: {of_job:?}");
        for number in [id * 2, id * 2 + 1] {
            assert_eq!(store.run(run_id(number as u64)).await.unwrap().is_some(), of_runs.is_ok(), "runs of {id}: {of_runs:?}");
        }
        assert!(of_job.is_ok() || matches!(of_job, Err(StoreError::Unavailable(_))), "{of_job:?}");
        assert!(id % 10 != 7 || of_job.is_err());
        assert!(id % 10 != 8 || of_runs.is_err());
    }
    change(&*store, 2, &[job(100, 1, &spec("after"))]).await;
}

const FULL_DISK_VARIABLE: &str = "CHRONO_FLOW_TEST_FULL_DISK";

/// The body of a child process that can't write files larger than a MiB.
async fn write_until_the_disk_is_full(location: &str) {
    let store = Sqlite::at(location).open().await;
    store.claim(LEDGER).await.unwrap();
    for id in 1..10_000 {
        let job = job(id, 1, &JobSpec::new(&format!("job {id}"), "* * * * *", &"x".repeat(20_000)));
        match store.record_changes(NO_STEP, vec![ChangeRecord { ledger_index: 1, job }]).await {
            Ok(_) => println!("\nacknowledged {id}"),
            Err(StoreError::Unavailable(why)) => {
                println!("\nfull: {why}");
                assert_eq!(store.revisions(JobId(1), None, 1).await.unwrap().len(), 1, "what is there can still be read");
                return;
            }
            Err(other) => panic!("{other}"),
        }
    }
    panic!("it never was full");
}

#[tokio::test]
async fn a_full_disk_is_unavailable_and_loses_nothing() {
    // The child process runs this test too.
    if let Ok(location) = std::env::var(FULL_DISK_VARIABLE) {
        return write_until_the_disk_is_full(&location).await;
    }
    let harness = Sqlite::fresh();
    let child = std::process::Command::new("sh")
        .args(["-c", "trap '' XFSZ; ulimit -f 2048; exec \"$@\"", "sh"])
        .arg(std::env::current_exe().unwrap())
        .args(["--exact", "sqlite::a_full_disk_is_unavailable_and_loses_nothing", "--nocapture"])
        .env(FULL_DISK_VARIABLE, harness.location())
        .output()
        .unwrap();
    let said = String::from_utf8(child.stdout).unwrap();
    assert!(child.status.success() && said.contains("\nfull: "), "{said}\n{}", String::from_utf8_lossy(&child.stderr));
    let acknowledged = said.lines().filter(|line| line.starts_with("acknowledged ")).count();
    assert!(acknowledged > 10, "{said}");
    let store = harness.open().await;
    assert_eq!(store.jobs(&JobFilter::default(), None, 100).await.unwrap().total, acknowledged as u64);
    change(&*store, 2, &[job(10_000, 1, &spec("with room again, all goes on"))]).await;
    suite::reopen(&harness, store).await;
}

/// Behind a bridge, the engine would get only the methods of the released trait.
#[tokio::test]
async fn a_store_of_the_library_reaches_the_engine_without_a_bridge() {
    let (_harness, store) = open_fresh::<Sqlite>().await;
    let released: Arc<dyn chrono_flow::store::Store> = store.clone();
    assert!(std::ptr::addr_eq(Arc::as_ptr(&released.into_writer()), Arc::as_ptr(&store)));
}
