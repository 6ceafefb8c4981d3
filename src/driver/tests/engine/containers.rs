//! The workers of jobs with and without `container` (PROTOCOL E8).

use chrono_flow_engine::placement::container_warning;
use chrono_flow_ledger::{Assign, Change, Command, Definition, Request, Write, encode_entry};
use chrono_flow_model::containers::{Backend, ContainerRules, ImagePattern};
use chrono_flow_model::settings::ACCOUNTS;
use chrono_flow_model::testing::mutation::{self, Mutation};
use chrono_flow_model::{Accounts, Event, JobId, JobSpec, RunId};
use serde_json::json;
use uuid::Uuid;

use super::notified::{self, BAD, GOOD, put, told};
use super::policies::{add, wait_text, workers_of};
use super::world::{DAY, World};

/// Beside the plain worker `w`, these run only containers. Each allows the image with its name in the folder `a`, and none elsewhere.
fn world(workers: &[(&'static str, Backend)]) -> World {
    let mut world = notified::world();
    world.apply(vec![Command::Raise { level: 7 }]);
    for (name, backend) in workers {
        world.worker_up(name, [].into());
        let data_dir = world.ledger.sessions().find(|session| session.worker.0 == *name).unwrap().data_dir;
        let rules = ContainerRules { images: vec![("a".into(), ImagePattern::parse(name).unwrap())], ..ContainerRules::new(*backend) };
        put(&mut world, ACCOUNTS.name, &data_dir.to_string(), &Accounts { containers: Some(rules), ..Accounts::default() });
    }
    world
}

const BOTH: [(&str, Backend); 2] = [("docker", Backend::Docker), ("pods", Backend::Kubernetes)];

fn warning(world: &World, job: JobId) -> String {
    container_warning(&world.ledger, &world.ledger.job(job).unwrap().spec).map(|warning| warning.text).unwrap_or_default()
}

#[test]
fn runs_go_to_the_workers_that_allow_their_container() {
    // With many workers, placement uses its index.
    for more in [&[][..], &["1", "2", "3", "4", "5", "6", "7"]] {
        let mut world = world(&BOTH);
        more.iter().for_each(|name| assert!(world.worker_up(name, [].into())));
        let refused = add(&mut world, json!({"name": "b/refused", "container": {"image": "docker"}}), BAD);
        for number in 0..4 {
            add(&mut world, json!({"name": format!("a/plain {number}")}), GOOD);
            for image in ["docker", "pods"] {
                let job = json!({"name": format!("a/{image} {number}"), "container": {"image": image}, "retry": {"max_attempts": 2}});
                add(&mut world, job, BAD);
            }
        }
        add(&mut world, json!({"name": "a/pods in shards", "container": {"image": "pods"}, "fan_out": {"shards": 4}}), GOOD);
        world.run_to(DAY + 60_000);
        assert_eq!([workers_of(&world, "a/docker"), workers_of(&world, "a/pods")], [["docker"], ["pods"]]);
        assert!(workers_of(&world, "a/plain").iter().all(|name| name == "w" || more.contains(&&**name)));
        assert_eq!(workers_of(&world, "b/"), ["docker"], "it fails at once, with the words of the worker");
        assert!(warning(&world, refused).ends_with("(--allow-image)."));
    }
}

#[test]
fn a_job_waits_while_the_workers_for_it_are_away() {
    let mut world = world(&BOTH);
    world.worker_dies("w");
    world.worker_dies("pods");
    let plain = add(&mut world, json!({"name": "a/plain", "schedule": "50 0 0 * * *"}), GOOD);
    let pod = add(&mut world, json!({"name": "a/pod", "schedule": "50 0 0 * * *", "container": {"image": "pods"}}), GOOD);
    world.run_to(DAY + 55_000);
    assert!(wait_text(&world, plain).starts_with("a worker for jobs without `container`"));
    assert!(wait_text(&world, pod).starts_with("a worker that allows its container. On docker, the worker does not allow the image"));
    assert_eq!([warning(&world, plain), warning(&world, pod)], ["", ""]);
}

#[test]
#[should_panic = "the old worker has the run"]
fn without_the_check_an_edit_reaches_the_worker_of_the_old_revision() {
    mutation::switch(&[Mutation::EditKeepsWorker]);
    an_edit_beside_an_assignment_does_not_reach_the_worker_of_the_old_revision();
}

#[test]
fn an_edit_beside_an_assignment_does_not_reach_the_worker_of_the_old_revision() {
    let boxed = json!({"name": "a/x", "container": {"image": "pods"}});
    let labelled = json!({"name": "a/x", "worker_selector": {"worker": "v"}});
    for (mut spec, old) in [(boxed, "pods"), (labelled, "v")] {
        let mut world = world(&BOTH[1..]);
        world.worker_dies("pods");
        spec["schedule"] = "50 0 0 * * *".into();
        let job = add(&mut world, spec, GOOD);
        world.run_to(DAY + 55_000);
        world.worker_up(old, [].into());
        let mut spec = JobSpec { container: None, command: Some("x".into()), ..world.ledger.job(job).unwrap().spec };
        spec.worker_selector.values_mut().for_each(|name| *name = "w".into());
        let change = Change::Replace { job, expected: None, definition: Definition::of(&spec, None).unwrap() };
        let request = Request { id: Uuid::from_u128(u128::MAX), is_named: false };
        let write = Write { request, author: "a test".into(), at: world.now, beyond: world.ledger.watermark(), change, missed: None };
        let run = world.ledger.open_runs_of(job).next().unwrap().id;
        let session = world.ledger.sessions().find(|session| session.worker.0 == old).unwrap().id;
        world.apply(vec![Command::Write(write), Command::Assign { runs: vec![Assign { run, session, is_late: false }] }]);
        assert_eq!(world.ledger.job(job).unwrap().spec, spec);
        assert_eq!(world.ledger.open_run(run).unwrap().assigned, None, "the old worker has the run");
        world.run_to(DAY + 60_000);
        assert_eq!(workers_of(&world, "a/x"), ["w"], "{:#?}", world.diary);
    }
}

#[test]
fn a_job_without_a_worker_of_its_kind_is_missed_and_told() {
    let mut world = world(&BOTH);
    let on = |worker: &str| json!({"worker": worker});
    let boxed = add(&mut world, json!({"name": "a/x", "container": {"image": "x"}, "worker_selector": on("w"), "catch_up": "none"}), GOOD);
    let plain = add(&mut world, json!({"name": "a/y", "worker_selector": on("pods")}), GOOD);
    world.run_to(DAY + 60_000);
    assert!(world.starts.is_empty());
    assert!(world.history.values().any(|run| run.error.as_ref().is_some_and(|cause| cause.ends_with("a worker with --containers"))));
    assert_eq!(told(&world.ledger), [(Event::Missed, 1, "a/x".into())]);
    assert!(warning(&world, boxed).ends_with("has --containers.") && warning(&world, plain).ends_with("run only containers."));
}

#[test]
fn a_part_or_a_step_that_its_worker_would_refuse_names_the_reason() {
    let mut world = world(&BOTH);
    add(&mut world, json!({"name": "a/each plain", "fan_out": {"each_worker": true}}), GOOD);
    add(&mut world, json!({"name": "a/each boxed", "fan_out": {"each_worker": true}, "container": {"image": "pods"}}), GOOD);
    add(&mut world, json!({"name": "a/root", "same_worker": true}), GOOD);
    let step = add(&mut world, json!({"name": "a/step", "after": ["a/root"], "container": {"image": "pods"}}), GOOD);
    world.run_to(DAY + 20_000);
    assert!(wait_text(&world, step).ends_with("started without --containers"));
    world.run_to(DAY + 60_000);
    assert_eq!([workers_of(&world, "a/each plain"), workers_of(&world, "a/each boxed")], [["w"], ["pods"]]);
    let causes = world.history.values().filter_map(|run| run.error.as_deref()?.strip_prefix("it needs the worker ")?.split_once('.'));
    let mut needed = Vec::from_iter(causes.map(|(worker, _)| worker));
    needed.sort_unstable();
    assert_eq!(needed, ["docker", "w"]);
}

#[test]
fn the_format_of_digests_does_not_change() {
    let entry = encode_entry(&[Command::Images(vec![(RunId(Uuid::nil()), "d".into())])]);
    assert_eq!(entry, [&[5, 1, 35, 1, 16][..], &[0; 16], &[1, b'd']].concat());
}
