//! Promises about the deletion of old history.

use chrono_flow_model::limits::DAY_MS;
use chrono_flow_model::{JobId, RunFilter, RunId, RunState, Stream};
use chrono_flow_store::{HistoryReader, HistoryWriter, RecordBatch, Retention, RunRecord, Spared};

use super::{Harness, NO_STEP, NOON, all_jobs, change, deletion, job, open_fresh, part, record, record_page, reopen, run, run_id, spec};

const KEEP_ALL: Retention = Retention { older_than: None, runs_max: None, batch_max: 100 };

/// Runs 0 to `count`, one for each millisecond, with all states and with output.
async fn fill(store: &impl HistoryWriter, count: u64) {
    let state = |number: u64| RunState::ALL[number as usize % 10];
    let runs: Vec<_> = (0..count).map(|number| run(number, JobId(1), NOON + number as i64, state(number))).collect();
    record(store, 1, &runs).await;
    for number in 0..count {
        record_page(store, run_id(number), vec![part(0, Stream::Stdout, b"a")]).await;
        record_page(store, run_id(number), vec![part(1, Stream::Stdout, b"b")]).await;
    }
}

/// The remaining runs among the first `of`, oldest first. They must have their output, and the others must not.
async fn left(store: &impl HistoryWriter, of: u64) -> Vec<u64> {
    let rows = store.runs(&RunFilter::default(), None, 1_000).await.unwrap();
    let mut left = Vec::new();
    for number in 0..of {
        let is_left = rows.iter().any(|run| run.id == run_id(number));
        assert_eq!(store.run(run_id(number)).await.unwrap().is_some(), is_left);
        assert_eq!(!store.output(run_id(number), 0, 10).await.unwrap().parts.is_empty(), is_left, "output of run {number}");
        left.extend(is_left.then_some(number));
    }
    assert_eq!(left.len(), rows.len());
    left
}

pub async fn old_runs_are_deleted_with_their_output<H: Harness>() {
    let (_harness, store) = open_fresh::<H>().await;
    fill(&*store, 20).await;
    assert_eq!(store.prune_runs(KEEP_ALL).await, Ok(0));
    assert_eq!(store.prune_runs(Retention { older_than: Some(NOON), ..KEEP_ALL }).await, Ok(0), "the limit itself stays");
    assert_eq!(store.prune_runs(Retention { older_than: Some(NOON + 12), ..KEEP_ALL }).await, Ok(12));
    assert_eq!(left(&*store, 20).await, (12..20).collect::<Vec<_>>());
    // Output that arrives after its run was deleted is deleted later. Output that arrives before its run is kept.
    let (late, coming) = (RunId::at(NOON + 1, 7), RunId::at(NOON + 30, 7));
    for run in [late, coming] {
        record_page(&*store, run, vec![part(0, Stream::Stdout, b"a")]).await;
    }
    assert_eq!(store.prune_runs(Retention { older_than: Some(NOON + 12), ..KEEP_ALL }).await, Ok(0));
    assert_eq!(store.output(late, 0, 10).await.unwrap().parts, []);
    assert_eq!(store.output(coming, 0, 10).await.unwrap().parts.len(), 1);
}

pub async fn the_oldest_runs_above_the_limit_are_deleted<H: Harness>() {
    let (_harness, store) = open_fresh::<H>().await;
    fill(&*store, 20).await;
    assert_eq!(store.prune_runs(Retention { runs_max: Some(20), ..KEEP_ALL }).await, Ok(0));
    assert_eq!(store.prune_runs(Retention { runs_max: Some(13), ..KEEP_ALL }).await, Ok(7));
    assert_eq!(left(&*store, 20).await, (7..20).collect::<Vec<_>>());
    let both = Retention { runs_max: Some(5), older_than: Some(NOON + 9), ..KEEP_ALL };
    assert_eq!(store.prune_runs(both).await, Ok(8), "whichever asks for more");
    assert_eq!(store.prune_runs(Retention { runs_max: Some(0), ..KEEP_ALL }).await, Ok(5));
    assert_eq!(left(&*store, 20).await, [0; 0]);
}

pub async fn pruning_goes_in_batches_until_nothing_is_left<H: Harness>() {
    let (_harness, store) = open_fresh::<H>().await;
    fill(&*store, 20).await;
    let retention = Retention { older_than: Some(NOON + 15), runs_max: None, batch_max: 6 };
    for (gone, oldest_left) in [(6, 6), (6, 12), (3, 15), (0, 15)] {
        assert_eq!(store.prune_runs(retention).await, Ok(gone));
        assert_eq!(left(&*store, 20).await, (oldest_left..20).collect::<Vec<_>>());
    }
}

pub async fn the_number_of_runs_stays_exact<H: Harness>() {
    let (harness, store) = open_fresh::<H>().await;
    fill(&*store, 10).await;
    // Repeated rows with the same or another index don't count again.
    for index in [1, 2, 2, 1] {
        record(&*store, index, &(0..10).map(|number| run(number, JobId(1), NOON + number as i64, RunState::Lost)).collect::<Vec<_>>())
            .await;
    }
    let mut bad = run(50, JobId(1), NOON, RunState::Failed);
    bad.output_bytes = u64::MAX;
    let batch = RecordBatch { runs: vec![RunRecord::new(1, bad)], ..RecordBatch::default() };
    assert_eq!(store.record_runs(NO_STEP, batch).await.unwrap().aside.len(), 1, "set aside, so not counted");
    let store = reopen(&harness, store).await;
    assert_eq!(store.prune_runs(Retention { runs_max: Some(10), ..KEEP_ALL }).await, Ok(0));
    assert_eq!(store.prune_runs(Retention { runs_max: Some(9), ..KEEP_ALL }).await, Ok(1));
    assert_eq!(store.prune_runs(Retention { runs_max: Some(9), ..KEEP_ALL }).await, Ok(0));
    assert_eq!(left(&*store, 10).await, (1..10).collect::<Vec<_>>());
}

pub async fn each_job_keeps_its_last_occurrences_whatever_their_age<H: Harness>() {
    let (_harness, store) = open_fresh::<H>().await;
    change(&*store, 1, &[job(1, 1, &spec("rare")), job(2, 1, &spec("busy"))]).await;
    // Runs 0 to 4 are of a rare job, and 5 is a retry of 4. Runs 6 to 11 are of a busy one, and 12 is of a job that is gone.
    let of_day = |number: u64, job: i64, day: i64| run(number, JobId(job), NOON + day * DAY_MS, RunState::Succeeded);
    let mut runs = Vec::from_iter((0..5).map(|number| of_day(number, 1, number as i64)));
    runs.push(chrono_flow_model::Run { attempt: 2, ..of_day(5, 1, 4) });
    runs.extend([3, 4, 40, 41, 42, 43].into_iter().zip(6..).map(|(day, number)| of_day(number, 2, day)));
    runs.push(of_day(12, 3, 2));
    record(&*store, 1, &runs).await;
    for run in &runs {
        record_page(&*store, run.id, vec![part(0, Stream::Stdout, b"a")]).await;
    }
    let prune = async |retention: Retention, since| {
        let mut passed = None;
        for _ in 0..100 {
            let pruned = store.prune_sparing(retention, Spared { occurrences: 3, since }, passed).await.unwrap();
            if pruned.is_done {
                return left(&*store, 13).await;
            }
            passed = pruned.passed;
        }
        panic!("it does not end");
    };
    let by_age = Retention { older_than: Some(NOON + 30 * DAY_MS), runs_max: None, batch_max: 2 };
    for _ in 0..2 {
        assert_eq!(prune(by_age, None).await, [2, 3, 4, 5, 8, 9, 10, 11]);
    }
    assert_eq!(prune(Retention { runs_max: Some(1), ..by_age }, None).await, [2, 3, 4, 5, 9, 10, 11]);
    record(&*store, 2, &[of_day(0, 1, 44)]).await;
    record_page(&*store, run_id(0), vec![part(0, Stream::Stdout, b"a")]).await;
    assert_eq!(prune(by_age, None).await, [0, 3, 4, 5, 9, 10, 11], "a new occurrence replaces the oldest");
    assert_eq!(prune(by_age, by_age.older_than).await, [0, 9, 10, 11], "days that the user has set win");
    assert_eq!(store.history_size().await.unwrap().runs, 4);
}

pub async fn the_oldest_output_is_deleted_and_its_runs_say_so<H: Harness>() {
    let (_harness, store) = open_fresh::<H>().await;
    let ids = Vec::from_iter((0..10).map(|number| RunId::at(NOON + number * 1_000, 7)));
    for (number, id) in (0..).zip(&ids) {
        let run = run(0, JobId(1), NOON + number * 1_000, RunState::Succeeded);
        record(&*store, 1, &[chrono_flow_model::Run { id: *id, output_bytes: 10_000, ..run }]).await;
        let noise = Vec::from_iter((0..625).flat_map(|_| uuid::Uuid::new_v4().into_bytes()));
        record_page(&*store, *id, vec![part(0, Stream::Stdout, &noise)]).await;
    }
    let size = store.history_size().await.unwrap();
    assert!(size.runs == 10 && (100_000..110_000).contains(&size.output_bytes), "{size:?}");
    let deleted = store.prune_output(35_000, "no room").await.unwrap();
    assert_eq!(store.history_size().await.unwrap().output_bytes, size.output_bytes - deleted);
    for (number, id) in ids.into_iter().enumerate() {
        let found = (store.run(id).await.unwrap().unwrap().output_missing, store.output(id, 0, 10).await.unwrap().parts.is_empty());
        assert_eq!(found, ((number < 4).then(|| "no room".to_owned()), number < 4), "run {number}");
    }
}

/// There is one revision each second. It takes effect 100 ms after it was written.
pub async fn replaced_revisions_are_pruned_with_the_history_of_their_time<H: Harness>() {
    let (_harness, store) = open_fresh::<H>().await;
    change(&*store, 1, &[job(1, 1, &spec("a")), job(2, 1, &spec("b")), job(3, 1, &spec("c"))]).await;
    change(&*store, 2, &[job(1, 2, &spec("a2")), job(1, 3, &spec("a3")), deletion(2, 2)]).await;
    change(&*store, 3, &[job(1, 4, &spec("a4"))]).await;
    let left = async |id| {
        let revisions = store.revisions(JobId(id), None, 10).await.unwrap();
        revisions.iter().map(|job| job.revision).collect::<Vec<_>>()
    };
    let older_than = |ms| Retention { older_than: Some(NOON + ms), runs_max: None, batch_max: 100 };
    for (limit_ms, gone, of_1, of_2) in [
        (1_100, 0, vec![4, 3, 2, 1], vec![2, 1]),
        // The first revision of both was replaced at this instant. The deletion replaced the same one.
        (1_101, 3, vec![4, 3, 2], vec![]),
        (3_100, 1, vec![4, 3], vec![]),
        (1_000_000_000, 1, vec![4], vec![]),
    ] {
        assert_eq!(store.prune_runs(older_than(limit_ms)).await, Ok(gone), "{limit_ms}");
        assert_eq!((left(1).await, left(2).await, left(3).await), (of_1, of_2, vec![1]), "{limit_ms}");
    }
    assert_eq!(all_jobs(&*store).await.len(), 2, "what is current stays, however old");
    assert_eq!(store.claim(super::LEDGER).await.unwrap().newest_job, 3);
}
