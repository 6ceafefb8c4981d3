//! Tests with working directories that do not respond.

use super::*;
use chrono_flow_model::RunState;

const HANGS_IN_DIR: Hang = Hang { is_in_working_dir: true, since: Now { boot_us: 0, wall_us: WALL_US } };

/// A run in `/dead` that is due at 0, with a timeout of 3 s.
fn stage_in_dead(n: u128) -> Stage {
    with_spec(stage(n, 1, 0), |spec| (spec.working_dir, spec.timeout_s) = (Some("/dead".into()), Some(3)))
}

/// Runs 1 to `count` in `/dead`. They start at once, as #1 to #`count`.
fn starting(slots: u32, count: u128) -> Runs {
    let mut runs = table(slots);
    accept(&mut runs, at(0), (1..=count).map(stage_in_dead).collect());
    runs.tick(at(0));
    runs.take_actions();
    runs
}

#[test]
fn only_one_start_tries_a_hanging_directory_and_the_others_wait_without_a_slot() {
    let mut runs = starting(4, 3);
    runs.hangs(1, HANGS_IN_DIR);
    runs.hangs(2, HANGS_IN_DIR);
    runs.hangs(3, HANGS_IN_DIR);
    assert_eq!(transcript(&mut runs), "#1 hangs\n#2 hangs\ngive up #2\n#3 hangs\ngive up #3");
    for token in [2, 3] {
        runs.spawn_failed(at(SECOND), token, SpawnFailure::GivenUp);
        runs.group_gone(at(SECOND), token);
    }
    accept(&mut runs, at(SECOND), vec![stage_in_dead(4), stage(5, 1, 0)]);
    runs.tick(at(SECOND));
    assert_eq!(transcript(&mut runs), "journal starting 5\nspawn 5 as #4");
    assert_eq!(runs.counts(), Counts { running: 2, waiting: 3, live: 2, held: 5, ..Counts::default() });
    assert_eq!(runs.next_deadline_us(at(SECOND)), Some(3 * SECOND), "what stands aside wakes nobody; then #1 has had its time");
    assert!(runs.revoke(at(SECOND), &[RunRef { run: run(2), epoch: 1 }])[0].not_started);

    runs.spawned(at(2 * SECOND), 1, 100, 1, UnixMs(0));
    runs.take_actions();
    runs.tick(at(2 * SECOND));
    assert_eq!(transcript(&mut runs), "journal starting 3\nspawn 3 as #5\njournal starting 4\nspawn 4 as #6", "it answers");
    assert_eq!(runs.next_deadline_us(at(2 * SECOND)), Some(5 * SECOND), "the time-out counts from the start");
}

#[test]
fn a_start_that_hangs_ends_by_its_time_out_and_keeps_its_slot_until_its_process_is_gone() {
    let mut runs = starting(1, 1);
    accept(&mut runs, at(0), vec![stage_in_dead(2)]);
    runs.hangs(1, HANGS_IN_DIR);
    runs.take_actions();
    runs.tick(at(3 * SECOND));
    assert_eq!(transcript(&mut runs), "stop #1 grace 10000 TimedOut");
    runs.spawn_failed(at(3 * SECOND), 1, SpawnFailure::GivenUp);
    let actions = runs.take_actions();
    let ended = actions.iter().find_map(|action| match action {
        Action::ReportEnded(ended) => Some(ended.outcome.clone()),
        _ => None,
    });
    let ended = ended.expect("an end is reported, whatever the kernel does with the process");
    assert_eq!((ended.state, ended.started_at), (RunState::TimedOut, None));
    let error = "the command never ran: its working directory `/dead` has not responded since 2026-09-21T14:13:20Z";
    assert_eq!(ended.error.as_deref(), Some(error));
    runs.tick(at(4 * SECOND));
    assert_eq!((runs.counts().running, transcript(&mut runs)), (1, String::new()));
    runs.group_gone(at(4 * SECOND), 1);
    runs.tick(at(4 * SECOND));
    assert_eq!((runs.counts().running, transcript(&mut runs)), (1, "journal starting 2\nspawn 2 as #2".into()), "the next one tries");
}

#[test]
fn the_process_of_a_hanging_start_may_end_before_the_spawn_returns() {
    let mut runs = starting(1, 1);
    runs.cancel(at(0), &[Cancel { run: run(1), epoch: 1, reason: Reason::Requested }]);
    assert_eq!(transcript(&mut runs), "", "no word goes to a process that there may not be yet");
    runs.hangs(1, HANGS_IN_DIR);
    assert_eq!(transcript(&mut runs), "stop #1 grace 0 Cancelled(Requested)");
    runs.group_gone(at(SECOND), 1);
    runs.spawn_failed(at(SECOND), 1, SpawnFailure::GivenUp);
    assert!(transcript(&mut runs).ends_with("report 1 cancelled requested"));
    assert_eq!(runs.counts(), Counts { unreported: 1, held: 1, ..Counts::default() });
    assert_eq!(runs.next_deadline_us(at(SECOND)), Some(15 * SECOND), "nothing but the lease");
}

#[test]
fn a_stopping_worker_returns_a_run_whose_start_hangs() {
    let mut runs = starting(2, 1);
    runs.hangs(1, HANGS_IN_DIR);
    runs.drain(at(0), SECOND, 1_000);
    runs.tick(at(SECOND));
    runs.take_actions();
    runs.spawn_failed(at(SECOND), 1, SpawnFailure::GivenUp);
    assert_eq!((transcript(&mut runs).as_str(), runs.counts().live), ("discard #1\njournal not-started 1", 0));
    assert!(runs.revoke(at(SECOND), &[RunRef { run: run(1), epoch: 1 }])[0].not_started);
}
