//! Tests of unreadable rows of jobs.

use chrono_flow_model::{JobFilter, JobId, JobRecord};
use chrono_flow_store::{HistoryReader, HistoryWriter};

use super::OnPostgres;
use crate::suite::{Harness, all_jobs, change, job, open_fresh, spec};

/// For any change of the table, and even if the server itself fails at a row because of damaged files.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs PostgreSQL"]
async fn a_corrupt_row_is_left_out_of_an_import() {
    let (harness, store) = open_fresh::<OnPostgres>().await;
    let jobs: Vec<JobRecord> = (1..=9).map(|id| job(id, 1, &spec("job"))).collect();
    change(&*store, 1, &jobs).await;
    harness
        .tamper(
            "ALTER TABLE jobs ALTER author DROP NOT NULL, ALTER created_at TYPE TEXT;
             UPDATE jobs SET author = NULL WHERE id = 3",
        )
        .await;
    let imported = store.jobs_to_import(JobId(0), 100).await.unwrap();
    assert!(imported.len() == 9 && imported.iter().all(Result::is_err), "{imported:?}");
    assert_eq!(store.jobs(&JobFilter::default(), None, 100).await.unwrap().jobs, []);

    harness
        .tamper(
            "ALTER TABLE jobs ALTER created_at TYPE BIGINT USING created_at::bigint;
             ALTER TABLE jobs RENAME TO jobs_on_disk;
             CREATE FUNCTION damaged(id BIGINT) RETURNS BIGINT LANGUAGE plpgsql STABLE AS $$ BEGIN
                 IF id = 5 THEN RAISE 'missing chunk number 0 for toast value' USING ERRCODE = 'data_corrupted'; END IF; RETURN 1; END $$;
             CREATE VIEW jobs AS SELECT id, damaged(id) AS revision, created_at, updated_at, effective_from, author, spec FROM jobs_on_disk",
        )
        .await;
    let imported = store.jobs_to_import(JobId(1), 7).await.unwrap();
    let wrong: Vec<_> = imported.iter().filter_map(|job| job.as_ref().err()).map(|(id, why)| (id.0, &**why)).collect();
    assert!(matches!(wrong[..], [(3, null), (5, damaged)] if null.contains("NULL") && damaged.contains("missing chunk")), "{wrong:?}");
    let read: Vec<&JobRecord> = imported.iter().filter_map(|job| job.as_ref().ok()).collect();
    assert_eq!(read, [&jobs[1], &jobs[3], &jobs[5], &jobs[6], &jobs[7]]);
    harness.tamper("DROP VIEW jobs; ALTER TABLE jobs_on_disk RENAME TO jobs").await;
    assert_eq!(all_jobs(&*store).await.len(), 8);
}
