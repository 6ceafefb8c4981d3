//! The decisions about a container, in the orders of events that a real back end rarely shows.

use super::*;

const RUNNING: State = State::Running { since: UnixMs(0) };

fn at(seconds: i64) -> UnixMs {
    UnixMs(seconds * 1000)
}

fn course(first: State) -> Course {
    let limits = Limits { start_s: 20, timeout_s: Some(60), kill_grace_s: 10, lost_after_s: 100, stops_directly: true };
    Course::new(at(0), Events::due_at(at(0)), limits, first)
}

fn exit_with_0(course: &mut Course, seconds: i64, interruption: Option<Interruption>) -> ContainerEnd {
    let exited = Exited { code: 0, started_at: at(0), finished_at: at(seconds), interruption, values: Ok(Vec::new()), image_digest: None };
    course.see(at(90), State::Exited(Box::new(exited)));
    course.end(at(90), Some(&[]))
}

#[test]
fn a_time_out_sends_one_sigterm_and_kills_after_the_grace() {
    let mut course = course(RUNNING);
    assert_eq!([59, 60].map(|now| course.decide(at(now), None)), [None, Some(Call::Terminate)]);
    course.done(Call::Terminate);
    assert_eq!([69, 70].map(|now| course.decide(at(now), None)), [None, Some(Call::Kill)]);
    assert_eq!(exit_with_0(&mut course, 70, None).ending, Some(Ending::TimedOut));
}

#[test]
fn work_that_ended_in_time_behind_a_silent_back_end_counts() {
    let mut course = course(RUNNING);
    assert_eq!(course.decide(at(60), None), Some(Call::Terminate));
    let end = exit_with_0(&mut course, 55, None);
    assert_eq!((end.ending, end.error, end.at), (None, None, at(55)));
}

#[test]
fn the_next_process_knows_why_a_container_was_stopped() {
    let mut first = course(RUNNING);
    first.decide(at(5), Some(Stop { why: Ending::Drained, grace_ms: 1000 }));
    let mut second = Course::new(at(80), first.events, first.limits, RUNNING);
    assert_eq!(second.decide(at(80), None), Some(Call::Kill));
    assert_eq!(exit_with_0(&mut second, 80, None).ending, Some(Ending::Drained));
}

#[test]
fn without_proof_a_run_stays_open_for_lost_after_s() {
    let mut course = course(RUNNING);
    for now in [10, 50] {
        course.see(at(now), State::Unknown("gone".into()));
    }
    assert_eq!([109, 110].map(|now| course.is_over(at(now))), [false, true]);
    assert_eq!(course.end(at(110), None).ending, Some(Ending::ContainerLost));
}

#[test]
fn a_container_that_is_given_up_before_its_start_says_that_it_may_start_later() {
    let may_start = |first| {
        let mut course = course(first);
        course.see(at(10), State::Unknown("silent".into()));
        course.end(at(110), None).error.expect("it says why").contains("or start later")
    };
    assert_eq!([State::Pending("no node".into()), RUNNING].map(may_start), [true, false]);
}

#[test]
fn an_interrupted_command_is_no_success_whatever_its_exit_code() {
    for interruption in [Interruption::Deadline, Interruption::Memory("memory".into()), Interruption::Outside("deleted".into())] {
        let end = exit_with_0(&mut course(RUNNING), 5, Some(interruption));
        assert!(end.ending.is_some() || end.error.is_some());
    }
}

#[test]
fn a_slow_start_fails_only_when_it_is_withdrawn() {
    let mut course = course(State::Pending("no node".into()));
    assert_eq!([19, 20].map(|now| course.decide(at(now), None)), [None, Some(Call::Withdraw)]);
    assert!(!course.is_over(at(21)));
    course.done(Call::Withdraw);
    assert_eq!(course.end(at(21), None).error, Some(too_slow(20, "no node")));
}

#[test]
fn the_wait_for_a_deleted_pod_begins_after_its_grace() {
    let course = course(State::Terminating("deleted".into()));
    assert_eq!([119, 120].map(|now| course.is_over(at(now))), [false, true]);
}

#[test]
fn a_container_that_somebody_restarts_is_killed_and_fails() {
    let mut course = course(RUNNING);
    course.see(at(8), State::Running { since: at(7) });
    assert_eq!(course.decide(at(8), None), Some(Call::Kill));
    assert!(exit_with_0(&mut course, 9, None).error.is_some_and(|error| error.contains("restarted")));
}

#[test]
fn a_command_that_has_ended_before_the_signal_keeps_its_result() {
    let mut course = course(RUNNING);
    assert_eq!(course.decide(at(5), Some(Stop { why: Ending::Drained, grace_ms: 1000 })), Some(Call::Terminate));
    course.refused();
    assert_eq!(exit_with_0(&mut course, 5, None).ending, None);
}

#[test]
fn a_run_that_the_ledger_has_closed_waits_for_no_proof() {
    let mut course = course(State::Unknown("gone".into()));
    course.decide(at(1), Some(Stop { why: Ending::GivenUp, grace_ms: 0 }));
    assert!(course.is_over(at(1)));
}

/// Podman keeps no exit code if a container takes more than 5 seconds to die.
#[test]
fn a_container_that_the_worker_has_killed_needs_no_exit_code() {
    for (now, is_direct, ending) in [(69, true, Ending::ContainerLost), (70, true, Ending::TimedOut), (70, false, Ending::ContainerLost)] {
        let mut course = course(RUNNING);
        course.limits.stops_directly = is_direct;
        course.decide(at(60), None);
        course.done(Call::Terminate);
        course.decide(at(now), None);
        course.see(at(76), State::Removed("no exit code".into()));
        assert_eq!(course.end(at(76), None).ending, Some(ending));
    }
}
