//! Promises about waiting timers (PROTOCOL F9), and about the runs that have keys.

use std::sync::Arc;

use chrono_flow_model::limits::TIMERS_AT_TIME_MAX;
use chrono_flow_model::{JobId, Run, RunState, Timer, TimerName, Trigger, Values};
use chrono_flow_store::TimerBatchKind::{Anew, EndOfAnew};
use chrono_flow_store::TimersWritten::{self, Done, Lost, Partly};
use chrono_flow_store::{HistoryWriter, Retention, RunCursor, RunFilter, Spared, Step, StoreError, TimerBatch};

use super::{Harness, LEDGER, NOON, change, job, open_fresh, record, run, spec};

const ODD: &str = "ä'\"\0\u{1A}";

fn timer(number: u64) -> Timer {
    let parameters = Values::from_iter((number > 1).then(|| ("A".into(), ODD.into())));
    Timer { job: JobId(1), at: NOON, number, trigger: Trigger::Hook, key: format!("{ODD}{number}"), owner: ODD.into(), parameters }
}

fn batch(put: &[u64], gone: &[u64]) -> TimerBatch {
    TimerBatch { put: put.iter().copied().map(timer).collect(), gone: gone.into(), ..TimerBatch::default() }
}

async fn write(store: &Arc<impl HistoryWriter>, from: u64, to: u64, batch: TimerBatch) -> TimersWritten {
    store.record_timers(Step { ledger: LEDGER, from, to }, batch).await.unwrap()
}

async fn stored(store: &Arc<impl HistoryWriter>) -> Vec<Timer> {
    store.timers_to_import(0, 10).await.unwrap().into_iter().map(|(_, timer)| timer.unwrap()).collect()
}

pub async fn a_late_batch_brings_back_no_timer<H: Harness>() {
    let (harness, store) = open_fresh::<H>().await;
    assert_eq!(write(&store, 0, 5, batch(&[1, 2, 3], &[])).await, Done);
    // The next leader begins at the same position, and the first one's batch arrives once more.
    assert_eq!(write(&store, 0, 8, batch(&[1, 3, 4], &[2])).await, Done);
    assert_eq!(write(&store, 0, 5, batch(&[1, 2, 3], &[])).await, Done);
    assert_eq!(stored(&store).await, [1, 3, 4].map(timer));

    store.claim(LEDGER + 1).await.unwrap();
    let refused = store.record_timers(Step { ledger: LEDGER, from: 8, to: 9 }, batch(&[], &[3])).await;
    assert_eq!(refused, Err(StoreError::ClaimedBy(LEDGER + 1)));
    assert_eq!(store.record_timers(Step { ledger: LEDGER + 1, from: 0, to: 2 }, batch(&[], &[1])).await, Ok(Done));
    harness.tamper("UPDATE timers SET parameters = '{' WHERE number = 3").await;
    assert_eq!(store.timers_to_import(0, 1).await, Ok(vec![(3, None)]));
    assert_eq!(store.timers_to_import(3, 9).await, Ok(vec![(4, Some(timer(4)))]));
}

pub async fn lost_timers_are_noticed_and_written_anew<H: Harness>() {
    let (_harness, store) = open_fresh::<H>().await;
    write(&store, 0, 5, batch(&[1, 2], &[])).await;
    assert_eq!(write(&store, 7, 9, batch(&[9], &[1])).await, Lost);
    write(&store, 0, 9, TimerBatch { kind: Anew, ..batch(&[2, 3], &[]) }).await;
    assert_eq!(stored(&store).await, [1, 2, 3].map(timer), "nothing goes before all are written");
    assert_eq!(write(&store, 7, 7, TimerBatch::default()).await, Lost, "the next leader must begin again");
    write(&store, 0, 9, TimerBatch { kind: EndOfAnew, ..TimerBatch::default() }).await;
    write(&store, 0, 8, TimerBatch { kind: Anew, ..batch(&[1], &[]) }).await;
    assert_eq!(write(&store, 9, 9, TimerBatch::default()).await, Done);
    assert_eq!(stored(&store).await, [2, 3].map(timer));
}

pub async fn the_timers_of_a_deleted_job_go_in_parts<H: Harness>() {
    let (harness, store) = open_fresh::<H>().await;
    let many = "WITH RECURSIVE counted (n) AS (SELECT 2 UNION ALL SELECT n + 1 FROM counted WHERE n < 100005)
                INSERT INTO timers SELECT n, 2, 0, 1, 1, 'timer', 'k', '', NULL FROM counted";
    harness.tamper(many).await;
    let deletion = TimerBatch { deleted_jobs: vec![JobId(2)], ..batch(&[1], &[]) };
    assert_eq!([write(&store, 0, 5, deletion.clone()).await, write(&store, 0, 5, deletion).await], [Partly, Done]);
    assert_eq!(stored(&store).await, [timer(1)]);
}

fn keyed(number: u64, job: i64, key: &str, state: RunState) -> Run {
    Run { trigger: Trigger::Timer, key: Some(key.into()), parameters: timer(2).parameters, ..run(number, JobId(job), NOON, state) }
}

pub async fn runs_are_found_by_their_keys<H: Harness>() {
    let (_harness, own) = open_fresh::<H>().await;
    let store: &dyn HistoryWriter = &*own;
    record(&*own, 1, &[run(9, JobId(1), NOON, RunState::Failed)]).await;
    assert_eq!(store.has_keys().await, Ok(false));
    let first = keyed(1, 1, ODD, RunState::Lost);
    let retry = Run { attempt: 2, ..keyed(2, 1, ODD, RunState::Failed) };
    let others = [keyed(3, 1, "Z", RunState::Failed), keyed(4, 1, "a", RunState::Failed), keyed(5, 2, ODD, RunState::Succeeded)];
    record(&*own, 1, &[&[first.clone(), retry.clone()], &others[..]].concat()).await;
    assert_eq!(store.has_keys().await, Ok(true));

    let of_job = RunFilter { job: Some(JobId(1)), ..RunFilter::default() };
    assert_eq!(store.runs_with_key(ODD, &of_job, None, 1).await, Ok(vec![retry.clone()]));
    assert_eq!(store.runs_with_key(ODD, &of_job, Some(RunCursor::of(&retry)), 9).await, Ok(vec![first.clone()]));
    let successes = RunFilter { states: vec![RunState::Succeeded], ..RunFilter::default() };
    assert_eq!(store.runs_with_key(ODD, &successes, None, 9).await.unwrap(), others[2..]);

    let names = ["Z", "a", ODD].map(|key| TimerName { job: JobId(1), due: NOON, key: key.into() });
    assert_eq!(store.runs_of_timers(&[names[0].clone()].into()).await.unwrap(), others[..1]);
    assert_eq!(store.unsuccessful_timers(&TimerName::before(JobId(1), NOON), 9).await.unwrap(), names);
    assert_eq!(store.unsuccessful_timers(&names[0], 1).await.unwrap(), names[1..2]);

    // A result from a lost ledger has no key, and the defaults of its job.
    let done = Run { state: RunState::Succeeded, ..first };
    record(&*own, 2, &[Run { key: None, parameters: [("A".into(), "default".into())].into(), ..done.clone() }]).await;
    assert_eq!(store.run(done.id).await, Ok(Some(done)));
}

pub async fn many_timers_of_one_time_hide_no_fire_and_are_not_spared<H: Harness>() {
    let (_harness, own) = open_fresh::<H>().await;
    let store: &dyn HistoryWriter = &*own;
    change(&*own, 1, &[job(1, 1, &spec("a"))]).await;
    let fire = run(0, JobId(1), NOON, RunState::Succeeded);
    let timers = (1..300).map(|number| keyed(number, 1, &number.to_string(), RunState::Succeeded));
    record(&*own, 1, &Vec::from_iter(timers.chain([fire.clone()]))).await;
    let found = store.runs_at(&[(JobId(1), NOON)], &[]).await.unwrap();
    assert_eq!((found.contains(&fire), found.len()), (true, TIMERS_AT_TIME_MAX + 1));

    let retention = Retention { older_than: Some(NOON + 9 * 86_400_000), runs_max: None, batch_max: 1_000 };
    store.prune_sparing(retention, Spared { occurrences: 3, since: None }, None).await.unwrap();
    assert_eq!(store.runs(&RunFilter::default(), None, 9).await, Ok(vec![fire]));
}
