//! Each trouble follows from its facts.

use chrono_flow_model::limits::DAY_MS;
use chrono_flow_model::trouble::{Finding, LISTED_MAX, grouped};
use chrono_flow_model::{RunId, WorkerId, WorkerInfo, WorkerState};

use super::*;

const NOW: UnixMs = UnixMs(1_790_000_000_000);

fn worker(id: &str, state: WorkerState) -> WorkerInfo {
    let trouble = (state == WorkerState::Blocked).then(|| "its disk is full".to_owned());
    WorkerInfo { trouble, ..WorkerInfo::named(WorkerId(id.into()), state) }
}

/// The facts of a healthy cluster of three.
fn good() -> Facts {
    Facts {
        now: NOW,
        leader: Some(2),
        voters: vec![(1, true), (2, true), (3, true)],
        zone_data: vec![(1, ZoneDataVersion::BUNDLED), (3, ZoneDataVersion::BUNDLED)],
        workers: vec![worker("w-1", WorkerState::Ready)],
        runs: Queue { is: 700, max: 1_000 },
        changes: Queue { is: 0, max: 256 << 20 },
        premises: HostFacts {
            disk: Some((100 << 30, 1000 << 30)),
            certificates: vec![("the API".into(), NOW + 90 * DAY_MS)],
            ..HostFacts::default()
        },
        ..Facts::default()
    }
}

/// The codes of the troubles, and what each blocks.
fn told(facts: &Facts) -> Vec<(&'static str, Option<&'static str>)> {
    troubles(facts).iter().map(|trouble| (trouble.code, trouble.blocks)).collect()
}

#[test]
fn a_healthy_cluster_has_no_troubles() {
    assert_eq!(troubles(&good()), []);
    let mut facts = good();
    facts.workers.extend([worker("w-2", WorkerState::Draining), worker("w-3", WorkerState::Unreachable)]);
    facts.stopped.insert(WorkerId("w-3".into()));
    assert_eq!(troubles(&facts), [], "a worker that was stopped is not missed");
}

#[test]
fn each_trouble_has_a_code_and_says_whether_the_controller_is_ready() {
    type Case = (&'static str, Option<&'static str>, fn(&mut Facts));
    let cases: [Case; 40] = [
        ("too_few_voters", None, |facts| _ = facts.voters.pop()),
        ("too_few_voters", None, |facts| facts.learners.push((4, "c-4:12000".into()))),
        ("worker_away", None, |facts| facts.never_returned.push(WorkerId("w-2".into()))),
        ("worker_disk_filling", None, |facts| facts.of_workers.push((WorkerId("w-1".into()), Finding::DiskLow))),
        ("disk_filling", None, |facts| facts.of_controllers.push((3, Finding::DiskLow))),
        ("database_not_encrypted", None, |facts| facts.premises.plain_database = Some("the TLS handshake has failed".into())),
        ("secret_readable", None, |facts| facts.premises.readable_secrets.push("/etc/secret".into())),
        ("output_dropped", None, |facts| facts.drops_output = true),
        ("on_hold", None, |facts| (facts.on_hold_since, facts.workers, facts.is_standalone) = (Some(NOW), Vec::new(), true)),
        ("no_secret", None, |facts| facts.lacks_secret = true),
        ("settings_unreadable", None, |facts| facts.settings_left_out = Some("token a".into())),
        ("settings_missing", None, |facts| facts.settings_missing = Some("token a".into())),
        ("starting", Some("leader"), |facts| facts.starting = Some("waiting for the database".into())),
        ("no_leader", Some("leader"), |facts| facts.leader = None),
        ("controller_away", None, |facts| facts.voters[0].1 = false),
        ("founded_anew", Some("deciding"), |facts| facts.shut_out = Some((1, 2))),
        ("reading_jobs", Some("deciding"), |facts| facts.is_importing = true),
        ("clock_off", Some("clock"), |facts| facts.clock = Some("the clock of this controller jumped by 5000 ms".into())),
        ("clock_was_ahead", None, |facts| facts.waits_until = Some(NOW + 1)),
        ("time_zones_differ", None, |facts| facts.zone_data.push((2, ZoneDataVersion::read("2020a").unwrap()))),
        ("no_worker", None, |facts| facts.workers.clear()),
        ("no_worker", Some("worker"), |facts| (facts.workers, facts.is_standalone) = (Vec::new(), true)),
        ("worker_away", None, |facts| facts.workers.push(worker("w-2", WorkerState::Unreachable))),
        ("worker_blocked", None, |facts| facts.workers.push(worker("w-2", WorkerState::Blocked))),
        ("worker_drained", None, |facts| {
            facts.workers.push(worker("w-2", WorkerState::Draining));
            facts.still_drained.insert(WorkerId("w-2".into()));
        }),
        ("container_unknown", None, |facts| _ = facts.unproven.insert((WorkerId("w-1".into()), RunId(uuid::Uuid::nil()), "why".into()))),
        ("process_unkillable", None, |facts| _ = facts.stuck.insert((WorkerId("w-1".into()), RunId(uuid::Uuid::nil()), "why".into()))),
        ("worker_clock_off", None, |facts| facts.workers.push(worker("w-2", WorkerState::BadClock))),
        ("database_away", None, |facts| facts.store = Some("connection refused".into())),
        ("history_full", Some("deciding"), |facts| facts.runs.is = 1_000),
        ("history_filling", None, |facts| facts.runs.is = 800),
        ("changes_full", None, |facts| facts.changes.is = 256 << 20),
        ("changes_filling", None, |facts| facts.changes.is = 250 << 20),
        ("jobs_filling", None, |facts| facts.jobs = Queue { is: 9 << 20, max: 10 << 20 }),
        ("jobs_unreadable", None, |facts| facts.left_out = Some("7, 9".into())),
        ("runs_unexplained", None, |facts| facts.unexplained = 1),
        ("certificate_ends", None, |facts| facts.premises.certificates[0].1 = NOW + 13 * DAY_MS),
        ("disk_filling", None, |facts| facts.premises.disk = Some((1 << 30, 1000 << 30))),
        ("api_open", None, |facts| facts.premises.is_open = true),
        ("old_secret", None, |facts| facts.premises.old_secret = vec!["worker w-1".into()]),
    ];
    for (code, blocks, happen) in cases {
        let mut facts = good();
        happen(&mut facts);
        assert_eq!(told(&facts), [(code, blocks)]);
        let trouble = &troubles(&facts)[0];
        for sentence in [&trouble.summary, &trouble.impact, &trouble.action] {
            assert!(sentence.starts_with(|first: char| first.is_uppercase()) && sentence.len() > 10, "{code}: {sentence:?}");
        }
        assert!(trouble.summary.ends_with('.'), "{code}: {}", trouble.summary);
    }
}

#[test]
fn many_dead_workers_are_one_trouble_and_hide_no_other() {
    let mut facts = good();
    facts.workers = (0..500).map(|id| worker(&format!("w-{id}"), WorkerState::Unreachable)).collect();
    facts.store = Some("connection refused".into());
    facts.voters[0].1 = false;
    let found = grouped(troubles(&facts), LISTED_MAX);
    let counts = Vec::from_iter(found.iter().map(|trouble| (trouble.code, trouble.subjects.len())));
    assert_eq!(counts, [("no_worker", 0), ("controller_away", 0), ("worker_away", 500), ("database_away", 0)]);
    assert!(found[2].summary.starts_with("Worker w-0 does not respond. The same for 499 more: w-1, w-2, "), "{}", found[2].summary);
}

#[test]
fn nobody_is_told_to_start_an_embedded_database() {
    let found = troubles(&Facts { is_standalone: true, store: Some("the disk is full".into()), ..good() });
    assert!(found[0].action.starts_with("Free space") && found[0].impact.contains("jobs stop"), "{found:?}");
}

#[test]
fn a_trouble_of_a_machine_has_the_same_alarm_on_every_controller() {
    let mut own = Facts { own: Some(3), ..good() };
    own.premises.certificates[0].1 = NOW;
    own.premises.disk = Some((0, 1 << 30));
    let findings = own.premises.findings(NOW);
    let other = Facts { own: Some(1), of_controllers: findings.into_iter().map(|finding| (3, finding)).collect(), ..good() };
    let alarms = |facts: &Facts| Vec::from_iter(troubles(facts).iter().map(Trouble::alarm));
    assert_eq!(alarms(&own), ["certificate_ends controller 3: the API", "disk_filling controller 3"]);
    assert_eq!(alarms(&own), alarms(&other));
}

#[test]
fn without_a_majority_no_advice_needs_a_leader() {
    let facts = Facts { leader: None, voters: vec![(1, true), (2, false), (3, false)], ..good() };
    assert!(troubles(&facts).iter().all(|it| it.action.contains("chrono-flow recover") && !it.action.contains("replace")));
}

#[test]
fn a_team_sees_only_the_names_of_its_own_jobs() {
    let facts = Facts { unexplained: 2, unexplained_jobs: vec!["a/x".into(), "b/y".into()], ..good() };
    let of = |folder: &'static str| troubles(&facts).remove(0).for_team(|job| job.starts_with(folder)).map(|own| own.summary);
    assert_eq!(of("a/").unwrap(), "The history has no result for runs of some jobs in the last 24 hours: `a/x`.");
    assert_eq!(of("c/"), None);
}

#[test]
fn without_a_leader_no_worker_is_blamed_for_its_silence() {
    let mut facts = Facts { leader: None, ..good() };
    facts.workers.push(worker("w-2", WorkerState::Unreachable));
    assert_eq!(told(&facts), [("no_leader", Some("leader"))]);
}

#[test]
fn a_trouble_keeps_its_start_time_until_it_ends() {
    let mut since = Since::default();
    let mut dated = |facts: &Facts| {
        let mut found = troubles(facts);
        since.date(&mut found);
        found.into_iter().map(|trouble| (trouble.code, trouble.since.since(NOW))).collect::<Vec<_>>()
    };
    let away = |after_ms| Facts { now: NOW + after_ms, store: Some(format!("try {after_ms}")), ..good() };
    assert_eq!(dated(&away(0)), [("database_away", 0)]);
    assert_eq!(dated(&Facts { unexplained: 1, ..away(5) }), [("database_away", 0), ("runs_unexplained", 5)]);
    assert_eq!(dated(&good()), []);
    assert_eq!(dated(&away(9)), [("database_away", 9)]);
}

#[test]
fn a_majority_without_a_leader_is_not_told_to_start_controllers() {
    let text = format!("{:?}", troubles(&Facts { leader: None, ..good() }));
    assert!(text.contains("have not elected") && !text.contains("Start the controllers"), "{text}");
}
