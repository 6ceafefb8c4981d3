//! The health of a job follows the due times of its occurrences, in whatever order they end.

use chrono_flow_model::{Cause, JobHealth, OccurrenceResult, RunId, Times, Undone, UnixMs, Verdict};

const FAILED: Verdict = Verdict::new(OccurrenceResult::Failed, Cause::Failed);

fn failure(day: i64) -> Undone {
    Undone { times: Times::one(UnixMs(day)), verdict: FAILED, run: RunId::at(UnixMs(day), 0), is_partial: false }
}

#[test]
fn each_order_of_results_gives_the_failures_after_the_newest_success() {
    const DAYS: usize = 4;
    const RESULTS: u32 = 6;
    for history in 0..(2 * DAYS).pow(RESULTS) {
        let mut health = JobHealth::default();
        let mut is_done = [None; DAYS];
        for result in (0..RESULTS).map(|place| history / (2 * DAYS).pow(place) % (2 * DAYS)) {
            let day = result / 2;
            match result % 2 {
                _ if is_done[day] == Some(true) => continue,
                0 => health.succeed(UnixMs(day as i64), false),
                _ => health.fail(failure(day as i64)),
            }
            is_done[day] = Some(result % 2 == 0);
        }
        let failures = is_done.iter().rev().flatten().take_while(|is_done| !**is_done).count();
        assert_eq!((health.failures() as usize, health.newest().is_some()), (failures, failures > 0), "history {history}");
        let left = (0..DAYS).filter(|day| is_done[*day] == Some(false));
        assert!(health.left().map(|times| times.last.0 as usize).eq(left), "history {history}");
    }
}

#[test]
fn a_full_list_loses_no_count_and_ends_no_trouble() {
    let mut health = JobHealth::default();
    health.fail(failure(0));
    (1..100).for_each(|day| health.fail(Undone { is_partial: true, ..failure(day) }));
    assert_eq!((health.failures(), health.left().map(|times| times.count).sum()), (100, 100_u64));
    health.succeed(UnixMs(100), true);
    assert_eq!(health.newest(), Some(&failure(0)));
}

#[test]
fn times_that_were_missed_together_are_subtracted_once_each() {
    let mut health = JobHealth::default();
    let times = Times { first: UnixMs(1), last: UnixMs(4), count: 4 };
    health.fail(Undone { times, verdict: Verdict::new(OccurrenceResult::Missed, Cause::Late), ..failure(3) });
    [2, 1, 1, 2].into_iter().for_each(|day| health.succeed(UnixMs(day), false));
    assert_eq!(health.missed(), Some(UnixMs(4)));
    health.succeed(UnixMs(4), false);
    assert_eq!((health.newest(), Vec::from_iter(health.left())), (None, vec![Times { count: 1, ..times }]));
}

#[test]
fn the_history_corrects_a_trouble_from_level_6() {
    let mut stored = JobHealth::default();
    [1, 2].into_iter().for_each(|day| stored.fail(failure(day)));
    // The failure of day 1 has ended last.
    let mut health = stored.clone().with_later(&JobHealth::inherited(failure(1), 5));
    assert_eq!((health.failures(), health.left().count()), (5, 2));
    health.succeed(UnixMs(1), false);
    assert_eq!(health.newest(), Some(&failure(2)));

    let verdict = Verdict::new(OccurrenceResult::Missed, Cause::Late);
    let guess = Undone { times: Times { count: 0, ..Times::one(UnixMs(9)) }, verdict, ..failure(9) };
    assert_eq!(stored.clone().with_later(&JobHealth::inherited(guess, 0)), stored);
    assert_eq!(JobHealth::done_at(UnixMs(2)).with_later(&stored).newest(), None, "a backfill has done it");
    assert_eq!(stored.with_later(&JobHealth::inherited(failure(3), 1)).failures(), 3);
}

#[test]
fn many_pauses_of_a_root_hide_no_repair_of_its_step() {
    let mut health = JobHealth::default();
    health.fail(failure(0));
    let verdict = Verdict::new(OccurrenceResult::Missed, Cause::Upstream);
    (1..100).for_each(|day| health.fail(Undone { times: Times { count: 0, ..Times::one(UnixMs(day)) }, verdict, ..failure(day) }));
    health.succeed(UnixMs(0), false);
    assert_eq!((health.failures(), health.missed()), (0, Some(UnixMs(99))));
}
