//! Promises about recording changes of jobs (PROTOCOL F1, F4, F6).

use chrono_flow_model::{JobId, JobRecord, SpecText};
use chrono_flow_store::{ChangeRecord, HistoryReader, HistoryWriter, Recorded, Step};

use super::{Harness, LEDGER, NO_STEP, all_jobs, change, deletion, job, open_fresh, spec};

fn at(ledger_index: u64, job: JobRecord) -> ChangeRecord {
    ChangeRecord { ledger_index, job }
}

/// The revision and the name of each job, in short form.
async fn short(store: &impl HistoryWriter) -> Vec<String> {
    let name = |job: &JobRecord| job.spec.as_ref().unwrap().read().unwrap().name;
    all_jobs(store).await.iter().map(|job| format!("{}r{} {}", job.id, job.revision, name(job))).collect()
}

pub async fn a_change_written_again_changes_nothing<H: Harness>() {
    let (_harness, store) = open_fresh::<H>().await;
    let first = vec![at(1, job(1, 1, &spec("a"))), at(1, job(2, 1, &spec("b"))), at(2, job(3, 1, &spec("c")))];
    let second = vec![at(3, job(1, 2, &spec("a2"))), at(4, deletion(2, 2))];
    let steps = [Step { ledger: LEDGER, from: 0, to: 2 }, Step { ledger: LEDGER, from: 2, to: 4 }];
    for (step, changes) in [(0, &first), (0, &first), (1, &second), (1, &second), (0, &first)] {
        assert_eq!(store.record_changes(steps[step], changes.clone()).await, Ok(Recorded::default()));
    }
    assert_eq!(short(&*store).await, ["1r2 a2", "3r1 c"], "neither an older revision nor a deleted job comes back");
    assert_eq!(store.revisions(JobId(1), None, 10).await.unwrap(), [job(1, 2, &spec("a2")), job(1, 1, &spec("a"))]);
    assert_eq!(store.revisions(JobId(2), None, 10).await.unwrap(), [deletion(2, 2), job(2, 1, &spec("b"))]);
}

pub async fn of_several_changes_of_a_job_the_last_is_current<H: Harness>() {
    let (_harness, store) = open_fresh::<H>().await;
    // All changes are in one entry, which needs two transactions. The first one is repeated.
    let front = [job(1, 1, &spec("a")), job(2, 1, &spec("b")), job(1, 2, &spec("a2"))];
    let back = [job(1, 3, &spec("a3")), deletion(2, 2), job(3, 1, &spec("c")), deletion(3, 2)];
    for jobs in [&front[..], &back, &front] {
        change(&*store, 7, jobs).await;
    }
    assert_eq!(short(&*store).await, ["1r3 a3"]);
    assert_eq!(store.revisions(JobId(1), None, 10).await.unwrap().len(), 3);
}

pub async fn a_bad_change_is_set_aside_and_stops_nothing_else<H: Harness>() {
    let (_harness, store) = open_fresh::<H>().await;
    let mut changes: Vec<ChangeRecord> = (1..=40).map(|id| at(1, job(id, 1, &spec("job")))).collect();
    changes[11].job.spec = Some(SpecText::from_text("not JSON"));
    changes[12].ledger_index = u64::MAX;
    changes[30].job.revision = u64::MAX;
    let step = Step { ledger: LEDGER, from: 0, to: 9 };
    for _ in 0..2 {
        let recorded = store.record_changes(step, changes.clone()).await.unwrap();
        let what: Vec<&str> = recorded.aside.iter().map(|row| &*row.what).collect();
        assert_eq!(what, ["job 12, revision 1", "job 13, revision 1", "job 31, revision 18446744073709551615"]);
        assert!(recorded.aside.iter().all(|row| !row.error.is_empty()) && recorded.lost_after.is_none(), "{recorded:?}");
    }
    let written: Vec<i64> = all_jobs(&*store).await.iter().map(|job| job.id.0).collect();
    assert_eq!(written, (1..=40).filter(|id| ![12, 13, 31].contains(id)).collect::<Vec<_>>());
    assert_eq!(store.record_changes(Step { from: 9, to: 10, ..step }, vec![at(10, deletion(1, 2))]).await, Ok(Recorded::default()));
}

pub async fn jobs_are_rewritten_from_the_ledger<H: Harness>() {
    let (harness, store) = open_fresh::<H>().await;
    let old: Vec<JobRecord> = (1..=9).map(|id| job(id, 1, &spec("old"))).collect();
    change(&*store, 3, &old).await;
    harness.tamper("UPDATE jobs SET name = 'scribbled', author = 'nobody' WHERE id = 8").await;
    // The ledger has edited 2, deleted 1, 4, 5 and 9, and created 12.
    let chunks = [
        (0, vec![job(2, 5, &spec("new")), job(3, 1, &spec("old"))], false),
        (3, vec![job(6, 1, &spec("old")), job(7, 1, &spec("old"))], false),
        (7, vec![job(8, 1, &spec("old")), job(12, 1, &spec("new"))], true),
    ];
    for (after, jobs, is_last) in chunks.clone() {
        let before = store.jobs(&Default::default(), None, 0).await.unwrap().up_to;
        assert_eq!(before, 0, "the lane moves with the last chunk");
        store.rewrite_jobs(LEDGER, 40, JobId(after), jobs, is_last).await.unwrap();
    }
    let page = store.jobs(&Default::default(), None, 100).await.unwrap();
    let expected: Vec<JobRecord> = chunks.into_iter().flat_map(|(_, jobs, _)| jobs).collect();
    assert_eq!((page.jobs, page.total, page.ledger, page.up_to), (expected, 6, LEDGER, 40));
    assert_eq!(store.revisions(JobId(2), None, 10).await.unwrap().len(), 2, "what is known of their past stays");
    assert_eq!(store.revisions(JobId(4), None, 10).await.unwrap().len(), 1);
    let step = Step { ledger: LEDGER, from: 40, to: 41 };
    assert_eq!(store.record_changes(step, vec![at(41, deletion(12, 2))]).await, Ok(Recorded::default()));
    store.rewrite_jobs(LEDGER, 50, JobId(0), Vec::new(), true).await.unwrap();
    assert_eq!(short(&*store).await, [""; 0], "a ledger may have no jobs");
    assert_eq!(store.claim(LEDGER).await.unwrap().newest_job, 12);
}

/// From a leader that does not know yet that it was deposed.
pub async fn a_rewrite_that_comes_late_changes_nothing<H: Harness>() {
    let (_harness, store) = open_fresh::<H>().await;
    change(&*store, 10, &[job(1, 1, &spec("a")), job(2, 1, &spec("b")), job(3, 1, &spec("c"))]).await;
    let late = [job(1, 1, &spec("a")), job(2, 1, &spec("b")), job(3, 1, &spec("c"))];
    // The next leader has done half of it: 1 was edited since, 2 was deleted, and 4 was created.
    change(&*store, 30, &[job(1, 2, &spec("a2")), deletion(2, 2), job(4, 1, &spec("d"))]).await;
    store.rewrite_jobs(LEDGER, 20, JobId(0), late.to_vec(), true).await.unwrap();
    assert_eq!(short(&*store).await, ["1r2 a2", "3r1 c", "4r1 d"]);
    // Now it is complete, and 3 is gone.
    store.rewrite_jobs(LEDGER, 40, JobId(0), vec![job(4, 1, &spec("d"))], true).await.unwrap();
    for is_last in [false, true] {
        store.rewrite_jobs(LEDGER, 20, JobId(0), late.to_vec(), is_last).await.unwrap();
        assert_eq!(short(&*store).await, ["4r1 d"]);
    }
    assert_eq!(store.record_changes(Step { from: 40, to: 41, ..NO_STEP }, Vec::new()).await, Ok(Recorded::default()));
}

/// The deletion was lost with a restore, so no revision says that the job is gone.
pub async fn a_late_change_does_not_bring_back_a_job_that_a_rewrite_removed<H: Harness>() {
    let (_harness, store) = open_fresh::<H>().await;
    store.record_changes(Step { to: 10, ..NO_STEP }, vec![at(10, job(1, 1, &spec("a")))]).await.unwrap();
    store.rewrite_jobs(LEDGER, 40, JobId(0), Vec::new(), true).await.unwrap();
    let late = vec![at(20, job(1, 2, &spec("a2"))), at(20, job(2, 1, &spec("b")))];
    assert_eq!(store.record_changes(Step { from: 10, to: 20, ..NO_STEP }, late).await, Ok(Recorded::default()));
    assert_eq!(short(&*store).await, [""; 0]);
    assert_eq!(store.revisions(JobId(1), None, 10).await.unwrap().len(), 2, "the revision is recorded");
}
