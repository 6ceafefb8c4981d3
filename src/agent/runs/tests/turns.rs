//! Folders that compete for the slots of a full worker.

use chrono_flow_model::FanOut;

use super::*;

/// Runs of one job. A job named `bulk` has shards.
#[derive(Clone, Copy)]
struct Load {
    job: &'static str,
    runs: u128,
    priority: i32,
    due_ms: i64,
    lasts_ms: i64,
}

const FLOOD: Load = Load { job: "a/bulk", runs: 200, priority: 1, due_ms: 0, lasts_ms: 1_000 };
const TICK: Load = Load { job: "b/tick", runs: 1, priority: 0, due_ms: 0, lasts_ms: 10 };

/// For each load, the milliseconds at which its runs start.
fn starts<const N: usize>(slots: u32, loads: [Load; N]) -> [Vec<i64>; N] {
    let mut runs = table(slots);
    runs.granted(at(0), &grant(SESSION, 3, (100, 100), 0));
    for (load, first) in loads.iter().zip((0..).step_by(1_000)) {
        let one = |n| {
            with_spec(Stage { origin: origin_in_tests(load.job), ..stage(first + n, 1, load.due_ms) }, |spec| {
                spec.priority = load.priority;
                spec.fan_out = load.job.ends_with("bulk").then(|| FanOut { shards: Some(2), ..FanOut::default() });
            })
        };
        accept(&mut runs, at(0), (0..load.runs).map(one).collect());
    }
    let mut starts = loads.map(|_| Vec::new());
    let mut ends: Vec<(i64, Token)> = Vec::new();
    for ms in (0..60_000).step_by(10) {
        ends.extract_if(.., |(end, _)| *end <= ms).for_each(|(_, token)| live_and_die(&mut runs, at(ms * 1_000), token, Exit::Code(0)));
        runs.tick(at(ms * 1_000));
        for action in runs.take_actions() {
            let Action::Spawn { token, launch, .. } = action else { continue };
            let load = (launch.run.0.as_u128() / 1_000) as usize;
            starts[load].push(ms);
            ends.push((ms + loads[load].lasts_ms, token));
        }
    }
    starts
}

#[test]
fn a_folder_that_has_waited_three_seconds_gets_the_next_slot_and_then_a_share() {
    let [_, burst, later] = starts(4, [FLOOD, Load { runs: 100, ..TICK }, Load { due_ms: 10_000, ..TICK }]);
    assert_eq!((burst[0], burst[99], later[0]), (3_000, 3_490, 10_000));
}

#[test]
fn subfolders_get_no_turns_of_their_own() {
    assert_eq!(starts(4, [FLOOD, Load { job: "a/x/tick", ..TICK }])[1], [50_000]);
}

#[test]
fn shards_of_a_lower_priority_get_only_the_least_and_those_of_the_same_an_even_share() {
    let other = Load { job: "b/bulk", runs: 4, ..FLOOD };
    assert_eq!(starts(4, [FLOOD, Load { priority: 0, ..other }])[1], [3_000, 6_000, 9_000, 12_000]);
    assert_eq!(starts(4, [FLOOD, other])[1], [3_000, 3_000, 4_000, 4_000]);
}

#[test]
fn a_folder_that_has_just_had_the_slot_does_not_overtake_urgent_runs() {
    let urgent = Load { runs: 3, priority: 5, due_ms: 9_000, ..TICK };
    assert_eq!(starts(1, [Load { job: "a/slow", lasts_ms: 10_000, ..FLOOD }, urgent])[1], [10_000, 10_010, 10_020]);
}

#[test]
fn two_urgent_folders_cannot_keep_a_slot_between_them() {
    let slow = Load { lasts_ms: 10_000, ..FLOOD };
    assert_eq!(starts(1, [slow, Load { job: "c/bulk", ..slow }, TICK])[2], [20_000]);
}

#[test]
fn priority_counts_again_after_the_worker_has_had_a_slot_to_spare() {
    let floods = [0, 20_000].map(|due_ms| Load { runs: 5, due_ms, ..FLOOD });
    assert_eq!(starts(1, [floods[0], TICK, floods[1], Load { due_ms: 20_000, ..TICK }])[3], [23_000]);
}

#[test]
fn a_long_command_does_not_cost_its_folder_the_turn() {
    let slow = Load { lasts_ms: 10_000, ..FLOOD };
    let long = Load { priority: 9, lasts_ms: 99_000, ..TICK };
    assert_eq!(starts(2, [long, slow, Load { job: "c/bulk", ..slow }, TICK])[3], [20_000]);
}
