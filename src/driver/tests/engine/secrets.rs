//! The seals of stored secrets, and their replacement in the ledger (PROTOCOL L4).

use serde_json::json;
use uuid::Uuid;

use chrono_flow_driver::{Call, Delivery, OrderBatch};
use chrono_flow_engine::clock::Reading;
use chrono_flow_engine::staging::Orders;
use chrono_flow_ledger::{Command, ForeignRun, Ledger, Request, SecretCommand, encode_entry};
use chrono_flow_model::secrets::{SealFit, SecretKeys, SecretSource, SourceKind, StoredSecret};
use chrono_flow_model::settings::{POLICY, SECRET};
use chrono_flow_model::{EnvValue, JobSpec, Policy, RunId, SpecText, UnixMs, WorkerId};

use crate::world::{DAY, Habit, World};

const PATH: &str = "a/db";

fn keys(secret: &str, old: Option<&str>) -> SecretKeys {
    SecretKeys::new(secret.as_bytes(), old.map(str::as_bytes))
}

fn sealed(value: &str, salt: u128) -> StoredSecret {
    keys("one", None).seal(PATH, value, Uuid::from_u128(salt), UnixMs(0), "me".into()).unwrap()
}

/// The seal comes from Python's `cryptography`.
#[test]
fn the_formats_do_not_change() {
    let seal = "eaa3e9e8df79b601f5a28cfda00ac8bacdba01a85b";
    let stored = json!({"changed_at": "1970-01-01T00:00:00Z", "changed_by": "me", "salt": Uuid::from_u128(7), "seals": [seal]});
    assert_eq!(json!(sealed("horse", 7)), stored);

    let source = SecretSource { path: "p".into(), source: SourceKind::File, changed_at: Some(UnixMs(2)) };
    let reseal = SecretCommand::Reseal { path: "p".into(), salt: Uuid::nil(), text: "t".into() };
    let entry = encode_entry(&[reseal, SecretCommand::Used(vec![(RunId(Uuid::nil()), vec![source])])].map(Command::Secret));
    assert_eq!(entry, [&[5, 2, 33, 0, 1, b'p', 16][..], &[0; 16], &[1, b't', 33, 1, 1, 16], &[0; 16], &[1, 1, b'p', 1, 1, 4]].concat());
}

#[test]
fn a_value_opens_only_at_its_path_and_with_its_cluster_secret() {
    let stored = sealed("horse", 1);
    assert_eq!(keys("one", None).open(PATH, &stored).unwrap(), "horse");
    for (keys, path) in [(keys("one", None), "b/db"), (keys("two", None), PATH), (SecretKeys::default(), PATH)] {
        assert_eq!((keys.fit(path, &stored), keys.reseal(path, &stored)), (SealFit::Unreadable, None));
    }
}

#[test]
fn every_controller_opens_a_value_in_each_phase_of_a_replacement() {
    let [before, during, after] = [keys("one", None), keys("two", Some("one")), keys("two", None)];
    let with_both = during.reseal(PATH, &sealed("horse", 1)).unwrap();
    assert!([&before, &during, &after].iter().all(|keys| keys.open(PATH, &with_both).unwrap() == "horse"));
    assert_eq!([&before, &during].map(|keys| keys.reseal(PATH, &with_both)), [None, None]);
    let with_new = after.reseal(PATH, &with_both).unwrap();
    assert!(before.open(PATH, &with_new).is_err() && during.reseal(PATH, &with_new).is_none());
    // The operator gives up the secret `two`, and begins again.
    let again = keys("three", Some("one")).reseal(PATH, &with_both).unwrap();
    assert_eq!(keys("three", None).open(PATH, &again).unwrap(), "horse");
}

#[test]
fn a_new_seal_undoes_no_change_and_no_deletion() {
    let first = sealed("first", 1);
    let resealed = keys("two", Some("one")).reseal(PATH, &first).unwrap();
    let reseal = Command::Secret(SecretCommand::Reseal { path: PATH.into(), salt: first.salt, text: json!(resealed).to_string() });
    let second = sealed("second", 2);
    for (meanwhile, expected) in [(Some(&first), Some(&resealed)), (Some(&second), Some(&second)), (None, None)] {
        let put = Command::put(Request { id: Uuid::nil(), is_named: false }, SECRET, PATH, meanwhile).unwrap();
        let mut ledger = Ledger::default();
        ledger.apply(1, vec![put, reseal.clone()], &mut Vec::new());
        assert_eq!(ledger.value(SECRET, PATH).as_ref(), expected);
    }
}

/// A ledger with a secret, and with a job that names it.
fn with_job(schedule: &str) -> Ledger {
    let mut world = World::new(DAY);
    world.worker_up("w", Default::default());
    let env = [("DB".into(), EnvValue::Secret("db".into()))].into();
    world.create(JobSpec { env, ..JobSpec::new("a/job", schedule, "c") }, Habit { lasts_ms: 60_000, succeeds: true });
    world.apply(vec![Command::put(Request { id: Uuid::max(), is_named: false }, SECRET, PATH, Some(&sealed("horse", 1))).unwrap()]);
    world.run_to(DAY + 5_000);
    world.ledger.clone()
}

/// The job in the stage of an open run.
fn staged(ledger: &Ledger) -> SpecText {
    let orders = Orders { stage: ledger.open_runs().map(|run| run.id).collect(), ..Orders::default() };
    let batch = OrderBatch::new(ledger.sessions().last().unwrap().clone(), 1, Reading { wall: DAY, boot_ms: 0 }, orders, ledger);
    let Some(Call::Stage(stages)) = Delivery::of(batch, || keys("one", None)).next(DAY, 0) else { panic!("no stage") };
    stages[0].spec.clone()
}

#[test]
fn a_policy_that_is_newer_than_the_assignment_withholds_the_secret() {
    let mut ledger = with_job("* * * * * *");
    assert!(staged(&ledger).as_str().contains("horse"));
    assert_eq!(staged(&ledger).level(), 7, "an older worker would take its files");
    let policy = Policy { workers: [("team".into(), "a".into())].into(), ..Policy::default() };
    let put = Command::put(Request { id: Uuid::from_u128(u128::MAX - 1), is_named: false }, POLICY, "a", Some(&policy)).unwrap();
    ledger.apply(ledger.applied() + 1, vec![put], &mut Vec::new());
    assert!(staged(&ledger).as_str().contains("a policy no longer allows this worker"));
}

#[test]
fn a_run_that_a_worker_claims_from_a_lost_ledger_gets_no_secret() {
    let mut ledger = with_job("0 12 * * *");
    let origin = json!({
        "job": 1, "job_name": "a/job", "revision": 1, "trigger": "manual", "is_by_hand": true, "scheduled_at": DAY, "attempt": 1,
        "dies_with_lease": false,
    });
    let run = RunId(Uuid::max());
    let open = Command::OpenSession {
        at: DAY,
        worker: WorkerId("other".into()),
        data_dir: Uuid::max(),
        address: String::new(),
        labels: Default::default(),
        slots: 1,
        not_started: Vec::new(),
        held: vec![(run, 1)],
        unstarted_after: UnixMs::MIN,
        previous: None,
        strangers: vec![ForeignRun { run, epoch: 1, has_ended: false, origin: serde_json::from_value(origin).unwrap() }],
    };
    ledger.apply(ledger.applied() + 1, vec![open], &mut Vec::new());
    assert!(!staged(&ledger).as_str().contains(PATH));
}
