//! Promises about durability, and about many callers at the same time.

use std::any::type_name;
use std::io::{BufRead, BufReader, Write};
use std::process::{Command, Stdio};

use chrono_flow_model::{ClusterId, JobFilter, JobId, RunFilter, RunState};
use chrono_flow_store::{ChangeRecord, ClusterBinding, HistoryReader, HistoryWriter, RecordBatch, Recorded, RunRecord, Step, StoreError};
use uuid::Uuid;

use super::{Harness, LEDGER, NO_STEP, NOON, all_jobs, change, job, open_fresh, record, reopen, run, run_id, spec};

/// Tells a child process the harness and the location of the store.
const LOCATION_VARIABLE: &str = "CHRONO_FLOW_TEST_STORE";
/// Maximum number of writes by a child, in case it is not killed.
const CHILD_WRITES_MAX: u64 = 5_000;
/// After this many acknowledgements, the child is killed.
const ACKNOWLEDGED_MIN: usize = 200;

/// The child: one task writes changes, one writes runs, and six others write in parallel. Each prints a line for every acknowledgement.
async fn write_until_killed<H: Harness>(location: &str) {
    let store = H::at(location).open().await;
    store.claim(LEDGER).await.unwrap();
    let tasks: Vec<_> = (0..8).map(|task| tokio::spawn(write_and_tell(store.clone(), task))).collect();
    for task in tasks {
        task.await.unwrap();
    }
}

async fn write_and_tell(store: std::sync::Arc<impl HistoryWriter>, task: u64) {
    for number in (task..CHILD_WRITES_MAX).step_by(8) {
        let step = Step { ledger: LEDGER, from: number - task, to: number - task + 8 };
        let what = match task {
            0 => {
                let changes = vec![ChangeRecord { ledger_index: number + 1, job: job(number as i64 + 1, 1, &spec("job")) }];
                assert_eq!(store.record_changes(step, changes).await, Ok(Recorded::default()));
                "changes up to"
            }
            1 => {
                let runs = vec![RunRecord::new(number, run(number, JobId(1), NOON, RunState::Succeeded))];
                assert_eq!(store.record_runs(step, RecordBatch { runs, ..RecordBatch::default() }).await, Ok(Recorded::default()));
                "runs up to"
            }
            2..5 => {
                change(&*store, 1, &[job(number as i64 + 1, 1, &spec("job"))]).await;
                "job"
            }
            _ => {
                record(&*store, 1, &[run(number, JobId(1), NOON, RunState::Succeeded)]).await;
                "run"
            }
        };
        let line = format!("\nacknowledged {number} {what} {}\n", step.to);
        std::io::stdout().write_all(line.as_bytes()).unwrap(); // One write for each line, so that a kill can't split it.
    }
}

pub async fn what_was_acknowledged_survives_kill_9<H: Harness>() {
    // The child process runs this test too, once for each harness. Only that of its parent writes.
    if let Ok(wanted) = std::env::var(LOCATION_VARIABLE) {
        if let Some(location) = wanted.strip_prefix(type_name::<H>()) {
            write_until_killed::<H>(location.trim_start()).await;
        }
        return;
    }
    let harness = H::fresh();
    let mut child = Command::new(std::env::current_exe().unwrap())
        .args(["what_was_acknowledged_survives_kill_9", "--include-ignored", "--nocapture"])
        .env(LOCATION_VARIABLE, format!("{} {}", type_name::<H>(), harness.location()))
        .stdout(Stdio::piped())
        .stderr(Stdio::inherit())
        .spawn()
        .unwrap();
    let mut acknowledged = Vec::new();
    for line in BufReader::new(child.stdout.take().unwrap()).lines() {
        acknowledged.extend(line.unwrap().strip_prefix("acknowledged ").map(str::to_owned));
        if acknowledged.len() == ACKNOWLEDGED_MIN {
            child.kill().unwrap(); // SIGKILL. Earlier output can still be read.
        }
    }
    child.wait().unwrap();
    assert!((ACKNOWLEDGED_MIN..CHILD_WRITES_MAX as usize).contains(&acknowledged.len()), "{} lines", acknowledged.len());

    let store = harness.open().await;
    // PostgreSQL may still finish a commit of the killed child. So the position is read before the rows.
    let stands_at = store.jobs(&JobFilter::default(), None, 1).await.unwrap().up_to;
    let jobs: Vec<i64> = all_jobs(&*store).await.iter().map(|job| job.id.0).collect();
    let (mut changes_up_to, mut runs_up_to) = (0, 0);
    for line in &acknowledged {
        let (number, what) = line.split_once(' ').unwrap();
        let number: u64 = number.parse().unwrap();
        match what.rsplit_once(' ').unwrap() {
            ("changes up to", index) => changes_up_to = index.parse().unwrap(),
            ("runs up to", index) => runs_up_to = index.parse().unwrap(),
            _ => {}
        }
        let is_there =
            if what.contains("run") { store.run(run_id(number)).await.unwrap().is_some() } else { jobs.contains(&(number as i64 + 1)) };
        assert!(is_there, "lost: {line}");
    }
    // A lane is at its last acknowledged position or one step further, and has all rows up to there.
    assert!(stands_at == changes_up_to || stands_at == changes_up_to + 8, "{stands_at}, acknowledged {changes_up_to}");
    assert!((0..stands_at).step_by(8).all(|number| jobs.contains(&(number as i64 + 1))));
    let next = Step { ledger: LEDGER, from: runs_up_to, to: runs_up_to };
    assert_eq!(store.record_runs(next, RecordBatch::default()).await, Ok(Recorded::default()));
}

pub async fn a_store_belongs_to_one_cluster<H: Harness>() {
    let (harness, store) = open_fresh::<H>().await;
    let (ours, theirs) = (ClusterId(Uuid::from_u128(7)), ClusterId(Uuid::from_u128(8)));
    assert_eq!(store.cluster().await, Ok(None));
    assert_eq!(store.bind_cluster(ours).await, Ok(()));
    let store = reopen(&harness, store).await;
    assert_eq!(store.bind_cluster(ours).await, Ok(()));
    let Err(StoreError::Refused(why)) = store.bind_cluster(theirs).await else { panic!("must be refused") };
    assert!(why.contains(&ours.to_string()) && why.contains(&theirs.to_string()), "{why}");
    assert_eq!(store.cluster().await, Ok(Some(ours)));
}

pub async fn a_check_changes_nothing<H: Harness>() {
    let (_harness, store) = open_fresh::<H>().await;
    change(&*store, 1, &[job(1, 1, &spec("job"))]).await;
    let before = store.jobs(&JobFilter::default(), None, 10).await.unwrap();
    for _ in 0..3 {
        assert_eq!(store.check().await, Ok(()));
    }
    assert_eq!(store.jobs(&JobFilter::default(), None, 10).await.unwrap(), before);
}

/// A reader sees either all rows of a batch or none.
pub async fn readers_and_writers_run_side_by_side<H: Harness>() {
    const BATCH_ROWS: u64 = 25;
    const BATCHES: u64 = 10;
    let (_harness, store) = open_fresh::<H>().await;
    let writers: Vec<_> = (0..4u64)
        .map(|writer| {
            let store = store.clone();
            tokio::spawn(async move {
                for batch in 0..BATCHES {
                    let numbers = (writer * BATCHES + batch) * BATCH_ROWS..(writer * BATCHES + batch + 1) * BATCH_ROWS;
                    let runs = numbers.clone().map(|number| run(number, JobId(writer as i64), NOON, RunState::Succeeded));
                    let runs = runs.map(|run| RunRecord::new(1, run)).collect();
                    assert_eq!(store.record_runs(NO_STEP, RecordBatch { runs, ..RecordBatch::default() }).await, Ok(Recorded::default()));
                    let jobs: Vec<_> = numbers.map(|number| job(number as i64 + 1, 1, &spec("job"))).collect();
                    change(&*store, 1, &jobs).await;
                }
            })
        })
        .collect();
    while !writers.iter().all(|writer| writer.is_finished()) {
        let seen = store.runs(&RunFilter::default(), None, 10_000).await.unwrap().len() as u64;
        assert_eq!(seen % BATCH_ROWS, 0);
        let page = store.jobs(&JobFilter::default(), None, 10_000).await.unwrap();
        assert_eq!((page.total % BATCH_ROWS, page.total), (0, page.jobs.len() as u64));
    }
    for writer in writers {
        writer.await.unwrap();
    }
    let all = 4 * BATCHES * BATCH_ROWS;
    assert_eq!(store.runs(&RunFilter::default(), None, 10_000).await.unwrap().len() as u64, all);
    assert_eq!(all_jobs(&*store).await.len() as u64, all);
}
