//! Runs whose container has not started yet.

use super::*;

fn container(n: u128) -> Stage {
    with_spec(stage(n, 1, 0), |spec| spec.container = serde_json::from_str(r#"{"image": "debian"}"#).unwrap())
}

fn pulling() -> Runs {
    let mut runs = table(1);
    accept(&mut runs, at(0), vec![container(1)]);
    runs.tick(at(0));
    runs.take_actions();
    runs
}

#[test]
fn a_container_is_prepared_with_its_stage_and_dropped_with_it() {
    let mut runs = table(1);
    runs.stage(at(0), vec![container(1)]);
    runs.revoke(at(0), &[RunRef { run: run(1), epoch: 1 }]);
    assert_eq!(transcript(&mut runs), "journal accepted 1/1\nprepare 1\nunprepare 1\njournal revoked 1/1");
}

#[test]
fn the_next_session_starts_no_container_whose_run_was_given_up() {
    let mut runs = pulling();
    runs.tick(at(15 * SECOND));
    assert_eq!(runs.claims().keeping.unwrap().kept, [RunRef { run: run(1), epoch: 1 }]);
    runs.refused(at(16 * SECOND), &Refusal::RunsClosed(vec![run(1)]));
    assert_eq!(transcript(&mut runs), "session over\nstop #1 grace 0 GivenUp");
}

#[test]
fn a_drain_gives_an_unstarted_container_back() {
    let mut runs = pulling();
    runs.drain(at(1), 10 * SECOND, 0);
    runs.container_event(at(2), 1, ContainerEvent::Ended(ContainerEnd::stopped(UnixMs(0), Ending::Drained)));
    runs.tick(at(3));
    assert_eq!(transcript(&mut runs), "discard #1\njournal not-started 1");
    assert!(runs.revoke(at(4), &[RunRef { run: run(1), epoch: 1 }])[0].not_started);
}
