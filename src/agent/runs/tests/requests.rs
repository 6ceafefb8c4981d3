//! Requests that wait without a slot.

use super::*;

fn request(n: u128) -> Stage {
    with_spec(stage(n, 1, 0), |spec| spec.http = serde_json::from_str(r#"{"url": "http://localhost/"}"#).unwrap())
}

/// Lets run #`token` start and wait for a second. Returns the slots in use, and the live runs.
fn wait(runs: &mut Runs, token: Token) -> (u32, u32) {
    let now = at((token as i64 - 1) * SECOND);
    runs.tick(now);
    runs.spawned(now, token, 100, 1, now.wall());
    runs.tick(at(now.boot_us + SECOND));
    (runs.counts().running, runs.counts().live)
}

#[test]
fn a_limited_number_of_requests_waits_without_a_slot() {
    let mut runs = table(1);
    runs.spare_slots(1);
    accept(&mut runs, at(0), vec![request(1), request(2), request(3)]);
    assert_eq!(wait(&mut runs, 1), (1, 2));
    assert_eq!(wait(&mut runs, 2), (1, 2), "the second one keeps its slot");
    runs.group_gone(at(2 * SECOND), 1);
    runs.tick(at(3 * SECOND));
    assert_eq!((runs.counts().running, runs.counts().waiting), (1, 0), "until there is room");
    runs.group_gone(at(3 * SECOND), 2);
    live_and_die(&mut runs, at(3 * SECOND), 3, Exit::Code(0));
    runs.tick(at(4 * SECOND));
    assert_eq!((runs.slots_taken, runs.spared), (0, 0));
}

#[test]
fn a_run_with_its_own_process_keeps_its_slot() {
    for first in [stage(1, 1, 0), with_spec(request(1), |spec| spec.processes_max = Some(1))] {
        let mut runs = table(1);
        runs.spare_slots(1);
        accept(&mut runs, at(0), vec![first, request(2)]);
        assert_eq!(wait(&mut runs, 1), (1, 1));
    }
}
