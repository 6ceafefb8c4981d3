//! Promises about the reads that collect the runs of occurrences.

use chrono_flow_model::{JobId, Membership, Reason, Run, RunId, RunState, Trigger, UnixMs};
use chrono_flow_store::HistoryReader;

use super::{Harness, NOON, open_fresh, record, run, run_id};

const DAY_MS: i64 = 86_400_000;

fn member(number: u64, job: i64, flow: RunId, part: Option<u32>) -> Run {
    let place =
        Membership { id: flow, step: 0, steps: 2, after: Vec::new(), part, parts: None, worker: None, resumes: 0, released_at: NOON };
    Run { flow: Some(place.into()), ..run(number, JobId(job), flow.instant(), RunState::Succeeded) }
}

fn backfilled(run: Run) -> Run {
    Run { trigger: Trigger::Backfill, backfill_id: Some(run_id(99)), ..run }
}

fn sorted(mut runs: Vec<Run>) -> Vec<Run> {
    runs.sort_by_key(|run| run.id);
    runs
}

pub async fn the_runs_of_due_times_are_found_without_parts_and_known_ones<H: Harness>() {
    let (_harness, store) = open_fresh::<H>().await;
    let times = [(JobId(1), NOON), (JobId(2), NOON - DAY_MS), (JobId(1), NOON - 400 * DAY_MS)];
    assert_eq!(store.runs_at(&times, &[]).await.unwrap(), []);

    let failed = |number, job, due: UnixMs| run(number, JobId(job), due, RunState::Failed);
    let mut wanted = vec![failed(1, 2, NOON - DAY_MS), backfilled(failed(2, 1, NOON)), backfilled(failed(3, 1, NOON - 400 * DAY_MS))];
    let states = RunState::ALL.into_iter().filter(|state| state.is_final());
    wanted.extend(states.zip(10..).map(|(state, number)| run(number, JobId(1), NOON, state)));
    let others = [failed(4, 2, NOON), failed(5, 1, NOON - DAY_MS), failed(6, 1, NOON + 1), member(7, 1, RunId::at(NOON, 1), Some(0))];
    record(&*store, 1, &[&wanted[..], &others].concat()).await;

    assert_eq!(sorted(store.runs_at(&times, &[]).await.unwrap()), sorted(wanted.clone()));
    assert_eq!(sorted(store.runs_at(&times, &[run_id(1), run_id(2)]).await.unwrap()), sorted(wanted[2..].to_vec()));
    assert_eq!(store.runs_at(&[], &[]).await.unwrap(), []);
}

pub async fn the_steps_of_flows_are_found_without_parts<H: Harness>() {
    let (_harness, store) = open_fresh::<H>().await;
    let flows @ [today, yesterday, old] = [0, 1, 400].map(|days| RunId::at(NOON - days * DAY_MS, 1));
    assert_eq!(store.steps_of_flows(&flows).await.unwrap(), []);

    let wanted = [member(1, 1, today, None), member(2, 2, today, None), member(3, 1, yesterday, None), backfilled(member(4, 1, old, None))];
    let others = [member(5, 2, today, Some(0)), member(6, 1, RunId::at(NOON, 2), None), run(7, JobId(1), NOON, RunState::Failed)];
    record(&*store, 1, &[&wanted[..], &others].concat()).await;

    assert_eq!(sorted(store.steps_of_flows(&flows).await.unwrap()), sorted(wanted.to_vec()));
    assert_eq!(store.steps_of_flows(&[]).await.unwrap(), []);
}

pub async fn the_last_times_of_jobs_are_found_once_each_however_old<H: Harness>() {
    let (_harness, store) = open_fresh::<H>().await;
    let ago = |days: i64| NOON - days * DAY_MS;
    let mut runs = Vec::from_iter((0..9).map(|n| run(n, JobId(1), ago(n as i64 / 2 * 30), RunState::Succeeded)));
    runs.extend([
        run(10, JobId(1), ago(30), RunState::Failed),
        run(11, JobId(1), ago(40), RunState::Skipped),
        backfilled(run(12, JobId(1), ago(2), RunState::Succeeded)),
        Run { reason: Some(Reason::Calendar), ..run(13, JobId(1), ago(1), RunState::Skipped) },
        run(14, JobId(2), ago(400), RunState::Lost),
        run(15, JobId(3), ago(1), RunState::Failed),
    ]);
    record(&*store, 1, &runs).await;

    let mut times = store.last_times(&[JobId(1), JobId(2), JobId(4)], NOON, 4).await.unwrap();
    times.sort_unstable();
    assert_eq!(times, [(1, 60), (1, 40), (1, 30), (1, 2), (2, 400)].map(|(job, days)| (JobId(job), ago(days))));
}
