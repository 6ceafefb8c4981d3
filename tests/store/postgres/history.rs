//! Tests of daily partitions, and of texts that PostgreSQL can't store.

use chrono_flow_model::{JobFilter, JobId, JobRecord, JobSpec, Run, RunFilter, RunId, RunState, Stream, UnixMs, WorkerId};
use chrono_flow_store::{HistoryReader, HistoryWriter, OutputRecord, RecordBatch, Retention, RunRecord, with_run_columns};

use super::OnPostgres;
use crate::suite::{NO_STEP, NOON, all_jobs, change, job, open_fresh, part, record, record_page, reopen, run, run_id};

const DAY_MS: i64 = 24 * 60 * 60 * 1_000;

async fn partitions(harness: &OnPostgres) -> Vec<String> {
    let text = "SELECT inhrelid::regclass::text FROM pg_inherits
        WHERE inhparent IN ('runs'::regclass, 'run_output'::regclass) AND inhrelid <> 'run_output_undated'::regclass ORDER BY 1";
    harness.raw().await.query(text, &[]).await.unwrap().iter().map(|row| row.get(0)).collect()
}

/// A run whose id contains its instant, like that of a scheduled run.
fn dated(number: u64, at: UnixMs) -> Run {
    Run { id: RunId::at(at, u128::from(number)), ..run(number, JobId(1), at, RunState::Succeeded) }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs PostgreSQL"]
async fn each_day_has_a_partition_that_is_dropped_as_a_whole() {
    let (harness, store) = open_fresh::<OnPostgres>().await;
    let runs: Vec<Run> = (0..9).map(|number| dated(number, NOON + (number as i64 / 3) * DAY_MS)).collect();
    record(&*store, 1, &runs).await;
    for run in &runs {
        record_page(&*store, run.id, vec![part(0, Stream::Stdout, b"said")]).await;
        assert_eq!(store.run(run.id).await.unwrap().as_ref(), Some(run));
    }
    let expected = ["run_output_2026_09_21", "run_output_2026_09_22", "run_output_2026_09_23", "runs_2026_09_21", "runs_2026_09_22"];
    assert_eq!(partitions(&harness).await[..5], expected);
    let listed = store.runs(&RunFilter::default(), None, 100).await.unwrap();
    let mut newest_first = runs.clone();
    newest_first.sort_by_key(|run| std::cmp::Reverse((run.scheduled_at, run.attempt, run.id)));
    assert_eq!(listed, newest_first);

    // Removes the whole first day. On the second day, removes everything before noon, which is nothing yet.
    let retention = Retention { older_than: Some(NOON + DAY_MS), runs_max: None, batch_max: 100 };
    assert_eq!(store.prune_runs(retention).await, Ok(3));
    assert_eq!(partitions(&harness).await, ["run_output_2026_09_22", "run_output_2026_09_23", "runs_2026_09_22", "runs_2026_09_23"]);
    assert_eq!(store.output(runs[0].id, 0, 10).await.unwrap().parts, []);
    assert_eq!(store.output(runs[3].id, 0, 10).await.unwrap().parts.len(), 1);
    // A whole day counts with all its rows. If a call reaches its limit, there may be more to remove.
    let retention = Retention { older_than: None, runs_max: Some(1), batch_max: 2 };
    assert_eq!(store.prune_runs(retention).await, Ok(3));
    assert_eq!(store.prune_runs(retention).await, Ok(2));
    assert_eq!(store.prune_runs(retention).await, Ok(0));
    assert_eq!(partitions(&harness).await, ["run_output_2026_09_23", "runs_2026_09_23"]);
    // A late row creates its day again.
    record(&*store, 1, &runs[..1]).await;
    assert_eq!(store.run(runs[0].id).await.unwrap().as_ref(), Some(&runs[0]));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs PostgreSQL"]
async fn output_stays_with_a_run_whose_id_has_another_day() {
    let (harness, store) = open_fresh::<OnPostgres>().await;
    let early = dated(1, NOON);
    let drifted = Run { id: RunId::at(NOON, 2), ..run(2, JobId(1), NOON + DAY_MS, RunState::Failed) };
    record(&*store, 1, &[early.clone(), drifted.clone()]).await;
    for run in [&early, &drifted] {
        record_page(&*store, run.id, vec![part(0, Stream::Stdout, b"said")]).await;
    }
    assert_eq!(store.run(drifted.id).await.unwrap().as_ref(), Some(&drifted), "it is found, although not where its id says");
    let older_than = |instant| Retention { older_than: Some(instant), runs_max: None, batch_max: 100 };
    assert_eq!(store.prune_runs(older_than(NOON + DAY_MS)).await, Ok(1));
    assert_eq!(store.output(drifted.id, 0, 10).await.unwrap().parts.len(), 1);
    assert_eq!(store.prune_runs(older_than(NOON + 2 * DAY_MS)).await, Ok(1));
    assert_eq!(store.output(drifted.id, 0, 10).await.unwrap().parts, []);
    assert_eq!(partitions(&harness).await, [""; 0]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs PostgreSQL"]
async fn nul_is_kept_wherever_it_comes() {
    let (harness, store) = open_fresh::<OnPostgres>().await;
    let spec = JobSpec { env: [("A".into(), "\0".into())].into(), ..JobSpec::new("a\0b", "* * * * *", "printf '\0\u{1A}'") };
    let job = JobRecord { author: "\0".into(), ..job(1, 1, &spec) };
    change(&*store, 1, std::slice::from_ref(&job)).await;
    let full = Run {
        job_name: "a\0b".into(),
        error: Some("\0\u{1A}\0 at the end\0".into()),
        worker_id: Some(WorkerId("w\0".into())),
        ..run(1, job.id, NOON, RunState::Failed)
    };
    record(&*store, 1, std::slice::from_ref(&full)).await;
    let store = reopen(&harness, store).await;
    let found = store.jobs(&JobFilter { name: Some("A\0B".into()), ..JobFilter::default() }, None, 10).await.unwrap();
    assert_eq!((found.total, all_jobs(&*store).await), (1, vec![job]));
    assert_eq!(store.run(full.id).await.unwrap(), Some(full));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs PostgreSQL"]
async fn rows_that_the_database_refuses_are_set_aside_with_their_content() {
    let (harness, store) = open_fresh::<OnPostgres>().await;
    store.check().await.unwrap();
    let raw = harness.raw().await;
    raw.batch_execute(
        "CREATE FUNCTION no() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
             IF new.job_id IN (13, 14, 27) THEN RAISE 'not this one'; END IF; RETURN new; END $$;
         CREATE TRIGGER no BEFORE INSERT ON runs FOR EACH ROW EXECUTE FUNCTION no();
         CREATE FUNCTION nor() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
             IF new.\"offset\" = 5 THEN RAISE 'nor this one'; END IF; RETURN new; END $$;
         CREATE TRIGGER nor BEFORE INSERT ON run_output FOR EACH ROW EXECUTE FUNCTION nor();",
    )
    .await
    .unwrap();
    let runs = (0..30).map(|number| RunRecord::new(1, run(number, JobId(number as i64), NOON, RunState::Failed)));
    let page = |number, offset| OutputRecord { run: run_id(number), offset, parts: vec![part(offset, Stream::Stdout, b"x")] };
    let batch = RecordBatch { runs: runs.collect(), output: vec![page(1, 0), page(2, 5), page(3, 0)], ..RecordBatch::default() };
    let aside = store.record_runs(NO_STEP, batch).await.unwrap().aside;
    assert_eq!(aside.len(), 4, "{aside:?}");
    assert!(aside[..3].iter().all(|row| row.error.contains("not this one")) && aside[3].error.contains("nor this one"), "{aside:?}");
    for number in 0..30 {
        assert_eq!(store.run(run_id(number)).await.unwrap().is_some(), ![13, 14, 27].contains(&number));
    }
    assert_eq!(store.output(run_id(3), 0, 10).await.unwrap().parts.len(), 1);
    let kept = raw.query("SELECT content::text FROM set_aside WHERE error LIKE '%not this one%'", &[]).await.unwrap();
    assert_eq!(kept.len(), 3);
    assert!(kept.iter().all(|row| serde_json::from_str::<Run>(row.get(0)).unwrap().state == RunState::Failed));
    let retention = Retention { older_than: None, runs_max: Some(26), batch_max: 100 };
    assert_eq!(store.prune_runs(retention).await, Ok(1), "what was set aside is not counted");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs PostgreSQL"]
async fn a_list_reads_only_its_part_of_the_runs_of_backfills() {
    let (harness, store) = open_fresh::<OnPostgres>().await;
    let runs: Vec<Run> = (0..5_000).map(|at| Run { backfill_id: Some(run_id(7)), ..dated(at, UnixMs(at as i64)) }).collect();
    record(&*store, 1, &runs).await;
    let raw = harness.raw().await;
    for (name, job) in [("run_list", ""), ("run_list_of_job", ", 1")] {
        let text = std::fs::read_to_string(format!("{}/sql/postgres/queries/{name}.sql", env!("CARGO_MANIFEST_DIR"))).unwrap();
        raw.batch_execute(&format!("ANALYZE runs; PREPARE {name} AS {}", with_run_columns(&text))).await.unwrap();
        for (until, since) in [(9_999, 4_998), (3, 0)] {
            let values = format!("'{{succeeded}}', {until}, '{}', {since}, 10, {day}, {day}, 1{job}", run_id(1).0, day = i32::MIN);
            let rows = raw.query(&format!("EXPLAIN (ANALYZE, BUFFERS) EXECUTE {name}({values})"), &[]).await.unwrap();
            let plan = rows.iter().map(|row| row.get(0)).collect::<Vec<String>>().join("\n");
            let pages: u32 = plan.split_once("shared hit=").unwrap().1.split_whitespace().next().unwrap().parse().unwrap();
            assert!(pages < 25, "{plan}");
        }
    }
}

/// PostgreSQL must read lists of runs from the indexes, one day after the other.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs PostgreSQL"]
async fn run_lists_need_no_table_scan_and_no_sort() {
    let (harness, store) = open_fresh::<OnPostgres>().await;
    let runs: Vec<Run> = (0..3_000)
        .map(|number| Run { state: RunState::ALL[number as usize % 10], ..dated(number, NOON + number as i64 % 3 * DAY_MS) })
        .collect();
    record(&*store, 1, &runs).await;
    let raw = harness.raw().await;
    raw.batch_execute("ANALYZE; SET plan_cache_mode = force_generic_plan").await.unwrap();
    for (text, values) in [
        (
            include_str!("../../../sql/postgres/queries/run_list.sql"),
            "'{failed}', 9e15, 'ffffffff-ffff-ffff-ffff-ffffffffffff', 0, 10, 99999, 0, 1",
        ),
        (
            include_str!("../../../sql/postgres/queries/run_list_of_job.sql"),
            "'{failed,lost}', 9e15, 'ffffffff-ffff-ffff-ffff-ffffffffffff', 0, 10, 99999, 0, 1, 1",
        ),
        (include_str!("../../../sql/postgres/queries/run_last_of_each.sql"), "'{1,2}', '{failed,lost}', 99999, 0, 9e15"),
    ] {
        raw.batch_execute("DEALLOCATE ALL").await.unwrap();
        raw.batch_execute(&format!("PREPARE list AS {}", with_run_columns(text))).await.unwrap();
        let rows = raw.query(&format!("EXPLAIN (ANALYZE, COSTS off, TIMING off) EXECUTE list({values})"), &[]).await.unwrap();
        let plan: Vec<String> = rows.iter().map(|row| row.get(0)).collect();
        let shown = plan.join("\n");
        assert!(!shown.contains("Seq Scan on runs") && !shown.contains("Merge Append"), "{shown}");
        assert!(shown.contains("Index Scan") && !shown.contains("Incremental Sort"), "{shown}");
    }
}
