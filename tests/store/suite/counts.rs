//! Promises about counts of runs and usual durations.

use chrono_flow_model::fates::{start_of, step_of};
use chrono_flow_model::{Fates, JobId, JobRecord, Run, RunState, Scope, Trigger, Unexplained, UnixMs};
use chrono_flow_store::{HistoryReader, HistoryWriter, RecordBatch, Retention, RunRecord};

use super::{Harness, LEDGER, NO_STEP, NOON, change, deletion, job, open_fresh, reopen, run, run_id, spec};

const STEP: i32 = step_of_noon();

const fn step_of_noon() -> i32 {
    (NOON.0 / 300_000) as i32
}

/// Records runs that each represent `count` scheduled ones in this step.
async fn record(store: &impl HistoryWriter, ledger_index: u64, runs: &[(Run, u64)]) {
    let record = |(run, count): &(Run, u64)| RunRecord { fires: vec![(STEP, *count)], ..RunRecord::new(ledger_index, run.clone()) };
    let batch = RecordBatch { runs: runs.iter().map(record).collect(), ..RecordBatch::default() };
    assert!(store.record_runs(NO_STEP, batch).await.unwrap().aside.is_empty());
}

async fn counted(store: &impl HistoryWriter, scope: Scope) -> Fates {
    let rows = store.fates(&[Scope::Folder("nothing".into()), scope], STEP, STEP + 1).await.unwrap();
    assert!(rows.len() <= 1 && rows.iter().all(|(place, step, _)| (*place, *step) == (1, STEP)), "{rows:?}");
    rows.first().map_or(Fates::default(), |(.., fates)| *fates)
}

pub async fn each_run_counts_once_by_how_it_ended<H: Harness>() {
    let (harness, store) = open_fresh::<H>().await;
    let named = |number, state| Run { job_name: "f\0/g/job".into(), ..run(number, JobId(7), NOON, state) };
    let retry = Run { trigger: Trigger::Retry, retry_of: Some(run_id(2)), attempt: 2, ..named(9, RunState::Succeeded) };
    let runs = [(named(1, RunState::Succeeded), 1), (named(2, RunState::Failed), 1), (named(3, RunState::Skipped), 40), (retry, 1)];
    record(&*store, 3, &runs).await;
    record(&*store, 3, &runs).await;
    let expected = Fates { succeeded: 1, failed: 1, skipped: 40, recovered: 1, ..Fates::default() };
    let store = reopen(&harness, store).await;
    for scope in [Scope::All, Scope::Job(JobId(7)), Scope::Folder("f\0".into()), Scope::Folder("f\0/g".into())] {
        assert_eq!(counted(&*store, scope).await, expected);
    }
    assert_eq!(counted(&*store, Scope::Job(JobId(70))).await, Fates::default());
    assert_eq!(store.fates(&[Scope::All], STEP + 1, STEP + 9).await, Ok(Vec::new()));
}

pub async fn a_corrected_run_is_counted_by_its_new_result<H: Harness>() {
    let (_harness, store) = open_fresh::<H>().await;
    let at = |state| run(1, JobId(1), NOON, state);
    record(&*store, 3, &[(at(RunState::Lost), 1)]).await;
    record(&*store, 5, &[(at(RunState::Succeeded), 1)]).await;
    record(&*store, 4, &[(at(RunState::Failed), 1)]).await;
    assert_eq!(counted(&*store, Scope::All).await, Fates { succeeded: 1, ..Fates::default() });
}

pub async fn due_runs_are_counted_only_once<H: Harness>() {
    let (_harness, store) = open_fresh::<H>().await;
    assert_eq!(store.due_up_to().await, Ok(None));
    let due = |count| vec![(Scope::All, STEP, count), (Scope::Job(JobId(1)), STEP, count)];
    assert_eq!(store.add_due(None, NOON, due(3)).await, Ok(true));
    assert_eq!(store.add_due(None, NOON + 5, due(100)).await, Ok(false), "somebody has begun already");
    assert_eq!(store.add_due(Some(NOON), NOON + 5, due(2)).await, Ok(true));
    assert_eq!(store.add_due(Some(NOON), NOON + 5, due(100)).await, Ok(false));
    assert_eq!(store.due_up_to().await, Ok(Some(NOON + 5)));
    assert_eq!(counted(&*store, Scope::All).await.due, 5);

    record(&*store, 1, &[(run(1, JobId(1), NOON, RunState::Succeeded), 4)]).await;
    assert_eq!(store.unbalanced(STEP, 10).await, Ok(vec![JobId(1)]), "one is missing");
    record(&*store, 2, &[(run(2, JobId(1), NOON, RunState::Skipped), 1)]).await;
    assert_eq!(store.unbalanced(STEP, 10).await, Ok(Vec::new()));
}

pub async fn the_versions_in_effect_at_a_time_are_found<H: Harness>() {
    let (_harness, store) = open_fresh::<H>().await;
    // Revision n applies from 0.1 s after second n - 1.
    for id in [1, 2] {
        change(&*store, id as u64, &[job(id, 1, &spec("a")), job(id, 2, &spec("b")), deletion(id, 3)]).await;
    }
    change(&*store, 3, &[job(3, 1, &spec("c"))]).await;
    let found = async |from: i64, to: i64, limit| {
        let (mut found, mut after) = (Vec::new(), (JobId(0), 0));
        loop {
            let page = store.past_revisions(NOON + from, NOON + to, after, limit).await.unwrap();
            found.extend(page.revisions.iter().map(|past| (past.job.id.0, past.job.revision, past.replaced_at.since(NOON))));
            match page.next {
                Some(next) => after = next,
                None => return found,
            }
        }
    };
    let all = vec![(1, 1, 1_100), (1, 2, 2_100), (2, 1, 1_100), (2, 2, 2_100)];
    for limit in [1, 2, 3, 4, 100] {
        assert_eq!(found(0, 9_000, limit).await, all, "{limit}");
    }
    assert_eq!(found(1_100, 9_000, 10).await, [(1, 2, 2_100), (2, 2, 2_100)], "the first ones did not count after that");
    assert_eq!(found(0, 1_100, 10).await, [(1, 1, 1_100), (2, 1, 1_100)]);
    assert_eq!(found(2_100, 9_000, 10).await, []);
}

pub async fn usual_durations_follow_the_last_runs<H: Harness>() {
    let (_harness, store) = open_fresh::<H>().await;
    let took = |number: u64, job, ms, state| Run { finished_at: Some(NOON + 3 + ms), ..run(number, JobId(job), NOON, state) };
    record(&*store, 1, &[(took(1, 1, 100, RunState::Succeeded), 1), (took(2, 1, 300, RunState::Succeeded), 1)]).await;
    record(&*store, 2, &[(took(3, 1, 9_000, RunState::Failed), 1), (took(4, 2, 50, RunState::Succeeded), 1)]).await;
    assert_eq!(store.usual_ms(&[JobId(1), JobId(3)], JobId(0), 10).await, Ok(vec![(JobId(1), 200)]));
    record(&*store, 3, &[(took(5, 1, 1_000, RunState::Succeeded), 1)]).await;
    assert_eq!(store.usual_ms(&[], JobId(0), 10).await, Ok(vec![(JobId(1), 300), (JobId(2), 50)]));
    assert_eq!(store.usual_ms(&[], JobId(1), 10).await, Ok(vec![(JobId(2), 50)]));
}

pub async fn unexplained_runs_are_kept_as_long_as_history<H: Harness>() {
    let (_harness, store) = open_fresh::<H>().await;
    let lost = |ms: i64| Unexplained { job_id: JobId(1), job_name: "a\0".into(), at: NOON + ms };
    store.add_unexplained(vec![lost(1), lost(2)]).await.unwrap();
    store.add_unexplained(vec![lost(2), lost(3)]).await.unwrap();
    assert_eq!(store.unexplained(NOON, NOON + 3, 10).await, Ok(vec![lost(2), lost(1)]));
    record(&*store, 1, &[(run(1, JobId(1), NOON, RunState::Succeeded), 1)]).await;
    let keep = |older_than: UnixMs| Retention { older_than: Some(older_than), runs_max: None, batch_max: 100 };
    store.prune_runs(keep(NOON + 3)).await.unwrap();
    assert_eq!(store.unexplained(NOON, NOON + 9, 10).await, Ok(vec![lost(3)]));
    assert_eq!(counted(&*store, Scope::All).await.succeeded, 1, "five minutes go as a whole");
    store.prune_runs(keep(NOON + 600_000)).await.unwrap();
    assert_eq!(counted(&*store, Scope::All).await, Fates::default());
    assert_eq!(step_of(NOON), STEP);
}

pub async fn a_job_is_failing_until_a_later_run_succeeds<H: Harness>() {
    use RunState::{Failed, Lost, Skipped, Succeeded};
    let (_harness, store) = open_fresh::<H>().await;
    let ended = |job: i64, ms: i64, state| (run((job * 100 + ms) as u64, JobId(job), NOON + ms, state), 1);
    let failing = async |states: &[RunState], after, limit| -> Vec<i64> {
        store.failing_jobs(states, JobId(after), limit).await.unwrap().iter().map(|job| job.0).collect()
    };
    record(&*store, 1, &[ended(1, 5, Failed), ended(2, 5, Failed), ended(3, 5, Failed), ended(3, 6, Lost)]).await;
    record(&*store, 2, &[ended(4, 5, Failed), ended(4, 6, Succeeded)]).await;
    assert_eq!(failing(&[Failed, Lost], 0, 9).await, [1, 2, 3]);
    assert_eq!(failing(&[Failed], 1, 1).await, [2]);
    assert_eq!(failing(&[Lost], 0, 9).await, [3]);
    // Job 2 has older runs that end late.
    record(&*store, 3, &[ended(1, 6, Succeeded), ended(2, 3, Failed), ended(2, 4, Succeeded), ended(3, 7, Skipped)]).await;
    assert_eq!(failing(&[Failed], 0, 9).await, [2, 3]);
    store.prune_runs(Retention { older_than: Some(NOON + 6), runs_max: None, batch_max: 100 }).await.unwrap();
    assert_eq!(failing(&[Failed, Lost], 0, 9).await, [3]);
}

pub async fn the_time_after_a_forgiven_clock_is_counted_anew<H: Harness>() {
    let (_harness, store) = open_fresh::<H>().await;
    let (from, far) = (NOON + 500, NOON + 86_400_000);
    store.add_due(None, far, vec![(Scope::All, STEP, 3), (Scope::All, STEP + 1, 5)]).await.unwrap();
    let ahead = |id| JobRecord { effective_from: far, ..job(id, 2, &spec("b")) };
    change(&*store, 1, &[job(1, 1, &spec("a")), ahead(1), job(2, 1, &spec("c"))]).await;
    change(&*store, 3, &[ahead(2)]).await;
    let runs = [run(1, JobId(1), NOON, RunState::Failed), run(2, JobId(1), far, RunState::Succeeded)];
    super::record(&*store, 1, &runs).await;

    store.count_anew(from, LEDGER, 2).await.unwrap();
    let steps: Vec<i32> = store.fates(&[Scope::All], STEP, STEP + 9).await.unwrap().iter().map(|(_, step, _)| *step).collect();
    assert_eq!((steps, store.due_up_to().await), (vec![STEP], Ok(Some(start_of(STEP + 1) - 1))));
    let past = store.past_revisions(NOON, far, (JobId(0), 0), 10).await.unwrap().revisions;
    assert_eq!(past.iter().map(|past| past.replaced_at).collect::<Vec<_>>(), [from, far], "the second change came afterwards");
    assert_eq!(store.last_runs_before(&[JobId(1)], far).await.unwrap(), runs[..1]);
}
