//! One suite for all back ends. A back end takes long to start, so its scenarios share one, and run side by side.
//!
//! After each scenario, the witness has seen no command twice and no two at once, and nothing of its runs is left. The workers of the other
//! scenarios would notice if one touched their containers. `CHRONO_FLOW_SCENARIOS=login,killed` chooses scenarios by parts of their names.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Mutex;
use std::time::Instant;

use chrono_flow_model::testing::failpoint::CONTAINER_NAMES;
use chrono_flow_test_support::port::reserve_port;
use chrono_flow_test_support::server::Place;
use chrono_flow_test_support::wait::now_ms;

use crate::sandbox::{Backend, Sandbox, inside};
use crate::suite::scenario::{Scenario, Shared};
use crate::suite::{answers, faults, images, jobs, pods, rules, stops};

const SCENARIOS_AT_ONCE: usize = 10;
/// The calls of Podman wait for one lock, so more scenarios only make them time out.
const SCENARIOS_AT_ONCE_ON_PODMAN: usize = 4;

type Case = (String, Box<dyn Fn(&mut Scenario) + Send>);

macro_rules! cases {
    ($($function:path),* $(,)?) => { Vec::<Case>::from([$((stringify!($function).to_owned(), Box::new($function) as _)),*]) };
}

#[test]
#[ignore = "needs root, dockerd and a registry"]
fn all_scenarios_pass_on_docker() {
    inside(Backend::Docker, run);
}

#[test]
#[ignore = "needs root, Podman and a registry"]
fn all_scenarios_pass_on_podman() {
    inside(Backend::Podman, run);
}

#[test]
#[ignore = "needs root, Kubernetes and a registry"]
fn all_scenarios_pass_on_kubernetes() {
    inside(Backend::Kubernetes, run);
}

/// The long ones come first.
fn cases_of(backend: Backend) -> Vec<Case> {
    let mut cases = match backend {
        Backend::Kubernetes => cases![
            pods::a_vanished_pod_keeps_its_place_until_it_is_lost,
            pods::an_evicted_pod_fails,
            pods::a_failed_init_container_is_quoted,
            pods::a_pod_that_waits_for_a_volume_can_be_cancelled,
            pods::a_deleted_pod_fails_even_if_it_exits_with_0,
            pods::a_pending_pod_says_why_and_is_given_up,
            pods::output_that_was_rotated_away_is_marked,
            pods::a_beginning_that_was_rotated_away_unseen_is_marked,
            pods::a_rotation_under_the_reader_is_marked,
            pods::an_end_that_the_node_has_lost_is_marked,
            pods::a_misspelt_field_of_a_template_is_named,
            pods::a_sidecar_does_not_keep_the_run_open,
            pods::a_new_token_is_used_without_a_restart,
            rules::only_a_template_of_the_folder_gives_an_account_or_a_volume,
        ],
        Backend::Docker | Backend::Podman => cases![
            answers::a_broken_copy_of_the_values_is_not_believed,
            answers::a_passing_refusal_before_the_start_fails_no_run,
            answers::a_refused_removal_is_no_proof_of_the_end,
            jobs::a_killed_child_counts_also_without_a_limit_of_the_job,
            faults::a_container_that_somebody_else_ends_is_no_success,
            rules::a_job_gets_only_the_allowed_mounts,
            faults::a_container_that_is_pruned_before_its_turn_is_made_again,
            rules::a_job_gets_only_the_allowed_networks,
        ],
    };
    cases.extend(cases![
        faults::a_worker_without_its_data_removes_only_its_own_containers,
        faults::a_restarted_worker_takes_over_with_each_line_once,
        faults::a_time_out_holds_across_a_restart,
        images::a_slow_pull_shows_its_progress_and_is_limited,
        images::a_private_image_needs_the_login_also_from_the_cache,
        images::a_missing_image_is_named,
        images::only_always_follows_a_moved_tag,
        jobs::one_file_runs_unchanged,
        jobs::texts_arrive_as_they_are_written,
        jobs::each_attempt_has_its_exit_code,
        jobs::too_little_memory_is_named,
        jobs::a_child_that_is_killed_for_its_memory_is_no_success,
        stops::a_time_out_leaves_nothing,
        stops::a_cancelled_run_gets_its_grace_and_keeps_its_output,
        stops::a_replaced_run_ends_before_the_next_starts,
        stops::a_drained_worker_leaves_no_command,
        rules::a_job_gets_only_the_allowed_images,
        rules::a_command_runs_only_as_a_user_without_the_back_end,
    ]);
    if backend == Backend::Podman {
        cases.extend(cases![jobs::a_limit_that_rootless_podman_ignores_is_refused]);
    }
    for place in CONTAINER_NAMES.iter().chain(faults::WORKER_PLACES) {
        cases.push((format!("faults::killed_at {place}"), Box::new(|scenario| faults::killed_at(scenario, place))));
    }
    cases
}

fn run(sandbox: &Sandbox) {
    let place = Place::new();
    let port = reserve_port("127.0.0.1");
    let server = place.start_with(&["--rpc-listen", &port.local_addr().unwrap().to_string(), "--lookahead-ms", "4000"], &[]);
    let namespace = &format!("suite-{}", now_ms());
    let shared = Shared { sandbox, address: server.address(), dir: place.as_ref(), namespace, worker_env: sandbox.worker_env(namespace) };
    let mut results = side_by_side(&shared, "team", cases_of(sandbox.backend));
    if sandbox.backend != Backend::Kubernetes {
        results.extend(side_by_side(&shared, "calm", cases![images::the_container_is_ready_before_it_is_due]));
    }
    results.extend(side_by_side(&shared, "alone", cases![faults::a_frozen_back_end_proves_nothing]));
    if sandbox.backend == Backend::Docker {
        results.extend(side_by_side(&shared, "last", cases![faults::a_restart_of_docker_with_live_restore_is_marked]));
    }
    assert!(!server.log().iter().any(|line| line.contains("panicked")));
    // Otherwise a failure would print its long log.
    drop(server);
    assert!(!results.is_empty(), "CHRONO_FLOW_SCENARIOS matches no scenario");
    let failed: Vec<String> = results.into_iter().filter_map(Result::err).collect();
    assert!(failed.is_empty(), "these scenarios have failed: {failed:#?}");
}

fn side_by_side(shared: &Shared, prefix: &str, cases: Vec<Case>) -> Vec<Result<(), String>> {
    let wanted = std::env::var("CHRONO_FLOW_SCENARIOS").unwrap_or_default();
    let queue = Mutex::new(cases.into_iter().filter(|(name, _)| wanted.split(',').any(|part| name.contains(part))).enumerate());
    let work = || -> Vec<_> {
        let cases = std::iter::from_fn(|| queue.lock().unwrap().next());
        cases.map(|(number, case)| run_one(Scenario::new(shared, format!("{prefix}-{number}")), case)).collect()
    };
    let at_once = if shared.sandbox.backend == Backend::Podman { SCENARIOS_AT_ONCE_ON_PODMAN } else { SCENARIOS_AT_ONCE };
    std::thread::scope(|scope| {
        let threads: Vec<_> = (0..at_once).map(|_| scope.spawn(work)).collect();
        threads.into_iter().flat_map(|thread| thread.join().unwrap()).collect()
    })
}

/// The error is the name of the scenario.
fn run_one(mut scenario: Scenario, (name, test): Case) -> Result<(), String> {
    let began = Instant::now();
    let result = catch_unwind(AssertUnwindSafe(|| {
        test(&mut scenario);
        scenario.check();
    }));
    match result {
        Ok(()) => eprintln!("ok {:3} s {name}", began.elapsed().as_secs()),
        Err(_) => eprintln!("FAILED {name}\n{}\n---", scenario.evidence()),
    }
    result.map_err(|_| name)
}
