//! Promises about claims and positions (PROTOCOL F1, F2, F6).

use chrono_flow_model::{JobFilter, JobId, RunState};
use chrono_flow_store::{ChangeRecord, Claim, HistoryReader, HistoryWriter, RecordBatch, Recorded, RunRecord, Step, StoreError};

use super::{Harness, LEDGER, NOON, all_jobs, job, open_fresh, reopen, run, run_id, spec};

fn runs(numbers: impl Iterator<Item = u64>) -> RecordBatch {
    let record = |number| RunRecord::new(number, run(number, JobId(1), NOON, RunState::Succeeded));
    RecordBatch { runs: numbers.map(record).collect(), ..RecordBatch::default() }
}

fn change(ledger_index: u64) -> Vec<ChangeRecord> {
    vec![ChangeRecord { ledger_index, job: job(ledger_index as i64, 1, &spec("job")) }]
}

fn lost_after(index: u64) -> Recorded {
    Recorded { aside: Vec::new(), lost_after: Some(index) }
}

/// The ledger and the index that a page of jobs covers.
async fn covered(store: &impl HistoryWriter) -> (u64, u64) {
    let page = store.jobs(&JobFilter::default(), None, 1).await.unwrap();
    (page.ledger, page.up_to)
}

pub async fn an_older_ledger_cannot_write<H: Harness>() {
    let harness = H::fresh();
    let store = harness.open().await;
    assert_eq!(store.claim(5).await, Ok(Claim { newest_job: 0 }));
    let step = |ledger, from, to| Step { ledger, from, to };
    store.record_changes(step(5, 0, 3), change(3)).await.unwrap();
    store.record_runs(step(5, 0, 4), runs(4..5)).await.unwrap();
    assert_eq!(store.claim(5).await, Ok(Claim { newest_job: 3 }), "the same claim again");
    assert_eq!(covered(&*store).await, (5, 3), "changes nothing");

    assert_eq!(store.claim(7).await, Ok(Claim { newest_job: 3 }));
    assert_eq!(covered(&*store).await, (7, 0));
    let store = reopen(&harness, store).await;
    let refused = StoreError::ClaimedBy(7);
    assert_eq!(store.claim(6).await, Err(refused.clone()));
    for ledger in [5, 6] {
        for (from, to) in [(3, 5), (3, 3)] {
            assert_eq!(store.record_changes(step(ledger, from, to), change(5)).await, Err(refused.clone()));
            assert_eq!(store.record_runs(step(ledger, from, to), runs(5..6)).await, Err(refused.clone()));
        }
        assert_eq!(store.rewrite_jobs(ledger, 9, JobId(0), Vec::new(), true).await, Err(refused.clone()));
    }
    assert_eq!(all_jobs(&*store).await.len(), 1);
    assert_eq!(store.run(run_id(5)).await, Ok(None));
    assert_eq!(store.record_runs(step(7, 0, 1), runs(5..6)).await, Ok(Recorded::default()));
}

pub async fn a_lane_advances_with_its_rows_and_never_goes_back<H: Harness>() {
    let (harness, store) = open_fresh::<H>().await;
    let step = |from, to| Step { ledger: LEDGER, from, to };
    for (from, to, stands_at) in [(0, 0, 0), (0, 5, 5), (5, 5, 5), (5, 9, 9), (0, 5, 9), (5, 9, 9), (7, 12, 12)] {
        assert_eq!(store.record_changes(step(from, to), change(to.max(1))).await, Ok(Recorded::default()));
        assert_eq!(covered(&*store).await, (LEDGER, stands_at), "from {from} to {to}");
        assert_eq!(store.record_runs(step(from, to), runs(from..to)).await, Ok(Recorded::default()));
    }
    let store = reopen(&harness, store).await;
    assert_eq!(covered(&*store).await, (LEDGER, 12));
    assert_eq!(store.record_runs(step(12, 13), runs(12..13)).await, Ok(Recorded::default()), "runs have come as far");
}

pub async fn lost_commits_are_noticed<H: Harness>() {
    let (_harness, store) = open_fresh::<H>().await;
    let step = |from, to| Step { ledger: LEDGER, from, to };
    store.record_changes(step(0, 10), change(10)).await.unwrap();
    store.record_runs(step(0, 20), runs(1..3)).await.unwrap();
    for (from, to) in [(30, 31), (30, 30)] {
        assert_eq!(store.record_changes(step(from, to), change(31)).await, Ok(lost_after(10)));
        assert_eq!((all_jobs(&*store).await.len(), covered(&*store).await), (1, (LEDGER, 10)), "nothing is written on top of a hole");
    }
    store.rewrite_jobs(LEDGER, 31, JobId(0), vec![job(31, 1, &spec("job"))], true).await.unwrap();
    assert_eq!(store.record_changes(step(31, 33), change(33)).await, Ok(Recorded::default()));

    assert_eq!(store.record_runs(step(40, 41), runs(41..42)).await, Ok(lost_after(20)));
    assert!(store.run(run_id(41)).await.unwrap().is_some(), "of runs the rest is written");
    assert_eq!(store.record_runs(step(41, 42), runs(42..43)).await, Ok(Recorded::default()));
    assert_eq!(store.record_runs(step(50, 50), runs(51..52)).await, Ok(lost_after(42)));
    assert_eq!(store.record_runs(step(50, 51), runs(52..53)).await, Ok(Recorded::default()), "it is said once");
}

/// Even if this ledger has not recorded anything yet, and for both lanes.
pub async fn a_store_from_before_the_claim_needs_all_jobs_rewritten<H: Harness>() {
    for is_runs_first in [false, true] {
        let (harness, store) = open_fresh::<H>().await;
        store.record_changes(Step { ledger: LEDGER, from: 0, to: 10 }, change(10)).await.unwrap();
        let step = |from, to| Step { ledger: LEDGER + 5, from, to };
        if is_runs_first {
            assert_eq!(store.record_runs(step(0, 2), runs(1..2)).await, Ok(lost_after(0)));
            assert_eq!(store.record_runs(step(2, 3), runs(2..3)).await, Ok(Recorded::default()));
        }
        for _ in 0..2 {
            assert_eq!(store.record_changes(step(0, 2), change(2)).await, Ok(lost_after(0)));
            assert_eq!(covered(&*store).await, (0, 0), "a page from here says nothing about this ledger");
        }
        let store = reopen(&harness, store).await;
        assert_eq!(store.claim(LEDGER).await, Err(StoreError::ClaimedBy(LEDGER + 5)), "it has claimed the store by writing");
        store.rewrite_jobs(LEDGER + 5, 2, JobId(0), vec![job(1, 1, &spec("job"))], false).await.unwrap();
        assert_eq!(store.record_changes(step(0, 2), change(2)).await, Ok(lost_after(0)), "until all jobs are there");
        store.rewrite_jobs(LEDGER + 5, 2, JobId(1), vec![job(2, 1, &spec("job"))], true).await.unwrap();
        assert_eq!(store.record_changes(step(2, 3), change(3)).await, Ok(Recorded::default()));
        assert_eq!(all_jobs(&*store).await.iter().map(|job| job.id.0).collect::<Vec<_>>(), [1, 2, 3]);
    }
}
