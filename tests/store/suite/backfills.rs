//! Promises about runs of backfills, deleted history, and last successes.

use chrono_flow_model::{JobId, Reason, Run, RunCursor, RunFilter, RunId, RunState, Stream, Trigger, UnixMs};
use chrono_flow_store::{HistoryReader, HistoryWriter, OutputRecord, RecordBatch, Retention, RunRecord, Step, last_whole_run};

use super::{Harness, LEDGER, NO_STEP, NOON, change, deletion, job, open_fresh, part, record, record_page, run, run_id, spec};

const DAY_MS: i64 = 86_400_000;
const JOB: JobId = JobId(1);

fn live(number: u64, due: UnixMs) -> Run {
    Run { id: RunId::at(due, number.into()), ..run(number, JOB, due, RunState::Succeeded) }
}

fn filled(number: u64, due: UnixMs, end: UnixMs) -> Run {
    Run { trigger: Trigger::Backfill, backfill_id: Some(run_id(7)), started_at: Some(end), finished_at: Some(end), ..live(number, due) }
}

async fn prune(store: &impl HistoryWriter, older_than: Option<UnixMs>, runs_max: Option<u64>) -> u64 {
    store.prune_runs(Retention { older_than, runs_max, batch_max: 10_000 }).await.unwrap()
}

async fn all(store: &impl HistoryWriter) -> Vec<Run> {
    let mut all = Vec::new();
    loop {
        let page = store.runs(&RunFilter::default(), all.last().map(RunCursor::of), 1_000).await.unwrap();
        assert!(page.len() <= 1_000);
        if page.is_empty() {
            return all;
        }
        all.extend(page);
    }
}

pub async fn a_backfill_of_twenty_years_is_kept_from_its_end<H: Harness>() {
    let (_harness, store) = open_fresh::<H>().await;
    let mut runs: Vec<Run> = (0..7_305).map(|day| filled(1, NOON - day * DAY_MS, NOON + day)).collect();
    let said = |offset| vec![part(offset, Stream::Stdout, b"a")];
    let output = runs.iter().map(|run| OutputRecord { run: run.id, offset: 0, parts: said(0) }).collect();
    let batch = RecordBatch { runs: runs.iter().map(|run| RunRecord::new(1, run.clone())).collect(), output, ..RecordBatch::default() };
    assert_eq!(store.record_runs(NO_STEP, batch).await.unwrap().aside, []);
    let oldest = runs[7_304].clone();
    record_page(&*store, oldest.id, said(1)).await;
    runs.insert(2, live(2, NOON - DAY_MS - 1));
    record(&*store, 1, &runs[2..3]).await;
    assert!(all(&*store).await == runs, "lists have both kinds in one order");
    let before_noon = RunFilter { until: Some(NOON), ..RunFilter::default() };
    assert_eq!(store.runs(&before_noon, None, 1).await.unwrap(), runs[1..2], "it displaces a run from a full page");
    let of_day = RunFilter { job: Some(JOB), states: Vec::new(), since: Some(oldest.scheduled_at), until: Some(oldest.scheduled_at + 1) };
    assert_eq!(store.runs(&of_day, None, 9).await.unwrap(), runs[7_305..]);

    assert_eq!(prune(&*store, Some(NOON), None).await, 1);
    assert_eq!(store.output(runs[1].id, 0, 9).await.unwrap().parts, said(0));
    assert_eq!(prune(&*store, Some(NOON + 7_304), None).await, 7_304);
    assert_eq!(store.output(runs[1].id, 0, 9).await.unwrap().parts, []);
    assert_eq!(store.output(oldest.id, 0, 9).await.unwrap().parts, [said(0), said(1)].concat());
    assert_eq!(store.run(oldest.id).await, Ok(Some(oldest)));
}

pub async fn a_correction_keeps_the_move_and_the_backfill<H: Harness>() {
    let (_harness, store) = open_fresh::<H>().await;
    let moved = Run { moved_from: Some(NOON - DAY_MS), reason: Some(Reason::Calendar), ..live(1, NOON) };
    let retry = Run { trigger: Trigger::Retry, state: RunState::Failed, ..filled(2, NOON - 99 * DAY_MS, NOON) };
    let runs = [moved, Run { job_id: JobId(2), ..retry }];
    record(&*store, 1, &runs.clone().map(|run| Run { state: RunState::Lost, ..run })).await;
    record(&*store, 2, &runs.clone().map(|run| Run { moved_from: None, backfill_id: None, ..run })).await;
    assert_eq!(all(&*store).await, runs);
    assert_eq!(store.failing_jobs(&[RunState::Failed], JobId(0), 9).await.unwrap(), []);
}

pub async fn a_backfill_says_nothing_about_its_job<H: Harness>() {
    let (_harness, store) = open_fresh::<H>().await;
    let (good, bad) = (live(1, NOON), Run { state: RunState::Failed, ..live(2, NOON + 1) });
    let other = Run { job_id: JobId(2), state: RunState::Failed, ..filled(3, NOON, NOON + 9) };
    record(&*store, 1, &[good.clone(), bad.clone(), other, filled(4, NOON + 2, NOON + 9), filled(5, NOON + 3, NOON + 9)]).await;
    assert_eq!(store.failing_jobs(&[RunState::Failed], JobId(0), 9).await.unwrap(), [JOB]);
    assert_eq!(store.last_runs(&[JOB, JobId(2)]).await.unwrap(), [bad]);
    assert_eq!(last_whole_run(&*store, JOB, vec![RunState::Succeeded], None).await, Ok(Some(good)));
    assert_eq!(last_whole_run(&*store, JobId(2), vec![RunState::Failed], None).await, Ok(None));
}

pub async fn the_history_knows_up_to_when_it_is_deleted<H: Harness>() {
    let (harness, store) = open_fresh::<H>().await;
    let next = NOON + DAY_MS;
    let old = NOON - 99 * DAY_MS;
    let of_backfill = [filled(6, old, next + 2), filled(7, old - 1, next + DAY_MS)];
    record(&*store, 1, &[live(1, NOON), live(2, NOON + 5), live(3, next), live(4, next + 1), live(5, next + 3)]).await;
    record(&*store, 1, &of_backfill).await;
    assert_eq!((prune(&*store, Some(NOON), Some(7)).await, store.deleted_up_to().await), (0, Ok(None)));
    harness.tamper("UPDATE meta SET deleted_up_to = NULL").await;
    assert_eq!(store.deleted_up_to().await, Ok(Some(NOON)), "an older version may have deleted all before it");
    for (older_than, runs_max, gone, up_to) in [
        (Some(next), None, 2, NOON + 5),
        (Some(next + 1), None, 1, next),
        (None, Some(2), 2, next + 2),
        (None, Some(1), 1, next + 3),
        (None, Some(0), 1, next + DAY_MS),
    ] {
        assert_eq!((prune(&*store, older_than, runs_max).await, store.deleted_up_to().await), (gone, Ok(Some(up_to))));
    }
    record(&*store, 1, &[live(1, NOON)]).await;
    assert_eq!((prune(&*store, Some(next), None).await, store.deleted_up_to().await), (1, Ok(Some(next + DAY_MS))), "it never goes back");
}

pub async fn the_last_success_follows_the_lane_and_lasts_as_long_as_its_job<H: Harness>() {
    let (harness, store) = open_fresh::<H>().await;
    let jobs = [1, 2, 3].map(JobId);
    change(&*store, 1, &[job(1, 1, &spec("a")), job(2, 1, &spec("b")), deletion(2, 2)]).await;
    // The database refuses one row of each batch.
    harness.tamper("ALTER TABLE runs ADD COLUMN probe INTEGER CHECK (attempt < 9)").await;
    for (ledger, to, written, read) in [(LEDGER, 5, 50, 50), (LEDGER, 4, 60, 50), (LEDGER, 6, 40, 40), (LEDGER + 1, 1, 30, 30)] {
        store.claim(ledger).await.unwrap();
        let runs = [live(to, NOON), Run { attempt: 9, ..live(99, NOON) }].map(|run| RunRecord::new(to, run)).into();
        let batch = RecordBatch { runs, output: Vec::new(), last_successes: jobs.map(|job| (job, NOON + written)).into() };
        assert_eq!(store.record_runs(Step { ledger, from: 0, to }, batch).await.unwrap().aside.len(), 1);
        assert_eq!(store.last_successes(&[JOB, JobId(4)]).await.unwrap(), [(JOB, NOON + read)]);
    }
    prune(&*store, Some(NOON + DAY_MS), None).await;
    assert_eq!(all(&*store).await, []);
    assert_eq!(store.last_successes(&jobs).await.unwrap(), [(JOB, NOON + 30), (JobId(3), NOON + 30)], "job 3 may still arrive");
}
