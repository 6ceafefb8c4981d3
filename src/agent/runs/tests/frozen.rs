//! Tests of a worker that was frozen while a command ended.

use super::*;

/// The result of a command that exits with 0, if its worker wakes up after the lease of 15 s.
fn result(exit_s: i64, timeout_s: Option<u32>, dies_with_lease: bool, ticks_first: bool) -> String {
    let mut stage = with_spec(stage(1, 1, 0), |spec| spec.timeout_s = timeout_s);
    stage.origin.dies_with_lease = dies_with_lease;
    let mut runs = table(1);
    accept(&mut runs, at(0), vec![stage]);
    runs.tick(at(0));
    runs.spawned(at(0), 1, 100, 1, UnixMs(0));

    let now = at(22 * SECOND);
    if ticks_first {
        runs.tick(now);
    }
    runs.exit_time(1, exit_s * SECOND);
    runs.exited(now, 1, Exit::Code(0), at(exit_s * SECOND).wall());
    runs.captured(1, captured());
    runs.group_gone(now, 1);
    transcript(&mut runs).lines().last().unwrap().to_owned()
}

#[test]
fn a_command_is_lost_only_if_it_has_outlived_its_lease() {
    for ticks_first in [true, false] {
        assert_eq!(result(4, None, true, ticks_first), "report 1 succeeded");
        assert_eq!(result(16, None, true, ticks_first), "report 1 lost worker_lost", "it has caught the guardian's signal");
        assert_eq!(result(16, None, false, ticks_first), "report 1 succeeded");
    }
}

#[test]
fn a_command_that_the_guardian_stops_for_the_lease_is_lost_although_the_table_has_a_later_one() {
    let result = |exit_s: i64, timeout_s: Option<u32>, exit: Exit| {
        let mut stage = with_spec(stage(1, 1, 0), |spec| spec.timeout_s = timeout_s);
        stage.origin.dies_with_lease = true;
        let mut runs = table(1);
        accept(&mut runs, at(0), vec![stage]);
        runs.tick(at(0));
        runs.spawned(at(0), 1, 100, 1, UnixMs(0));

        // The guardian knew only a lease of 5 s.
        let now = at(12 * SECOND);
        runs.tick(now);
        runs.stopped_for_lease(1, 5 * SECOND);
        runs.exit_time(1, exit_s * SECOND);
        runs.exited(now, 1, exit, at(exit_s * SECOND).wall());
        runs.captured(1, captured());
        runs.group_gone(now, 1);
        transcript(&mut runs).lines().last().unwrap().to_owned()
    };
    for exit in [Exit::Signal(15), Exit::Code(143), Exit::Code(0)] {
        assert_eq!(result(6, None, exit), "report 1 lost worker_lost");
    }
    assert_eq!(result(4, None, Exit::Code(0)), "report 1 succeeded");
    assert_eq!(result(11, Some(8), Exit::Signal(9)), "report 1 lost worker_lost", "its time-out came in the grace");
    assert_eq!(result(11, Some(3), Exit::Signal(9)), "report 1 timed_out");
}

#[test]
fn a_command_that_has_ended_in_time_does_not_time_out() {
    assert_eq!(result(4, Some(10), false, true), "report 1 succeeded");
    assert_eq!(result(11, Some(10), false, true), "report 1 timed_out");
}
