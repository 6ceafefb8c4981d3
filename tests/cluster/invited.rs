//! Tests of invited workers: they don't know the cluster secret, do only what the invitation allows, and can be revoked within a second.

use std::collections::BTreeMap;
use std::fs;
use std::sync::Arc;
use std::time::{Duration, Instant};

use chrono_flow_model::rights::invitation;
use chrono_flow_model::{JobId, Origin, RunId, Trigger, UnixMs, WorkerId};
use chrono_flow_platform::tls::authority::{Certified, new_node_key};
use chrono_flow_rpc::auth::credentials::Credentials;
use chrono_flow_rpc::auth::handshake::Service;
use chrono_flow_rpc::codec::{transport, transport_of};
use chrono_flow_rpc::services::admission::{ADMISSION_BYTES_MAX, AdmissionClient, Certify};
use chrono_flow_rpc::services::wire::{ControllerClient, OpenSession, PROTOCOL_VERSION, RunRef};
use chrono_flow_rpc::tcp::dial::TcpDial;
use chrono_flow_rpc::within;
use rustls_pki_types::{CertificateDer, PrivatePkcs8KeyDer};
use serde_json::{Value, json};
use tarpc::context;
use tokio::sync::watch;
use uuid::Uuid;

use crate::api::Row;
use crate::cluster::{Cluster, Options};
use crate::node::Node;
use crate::wait::eventually;

const ALIVE: &str = "while :; do w alive; sleep 0.2; done";
/// How soon a revoked worker must be disconnected.
const OUT_MS_MAX: u128 = 1_000;
/// The lifetime of certificates in a test of their renewal.
const LIFE_MS: &str = "15000";

fn with_one_worker() -> Cluster {
    let cluster = Cluster::start_with(Options { workers: 1, ..Options::default() });
    cluster.wait_level(3);
    cluster
}

pub fn invite(cluster: &Cluster, worker: &str, wish: Value) -> String {
    let path = format!("/workers/{worker}/invitation");
    let answer = cluster.api().call("POST", &path, &[], Some(&wish.to_string())).expect(201);
    answer["invitation"].as_str().expect("a text").to_owned()
}

pub fn revoke(cluster: &Cluster, worker: &str) {
    cluster.api().call("DELETE", &format!("/workers/{worker}/invitation"), &[], None).expect(204);
}

/// A worker with this invitation and without the cluster secret. It is not started yet.
pub fn prepare<'a>(cluster: &'a mut Cluster, number: u32, invitation: &str) -> &'a mut Node {
    let node = cluster.prepare_worker(number);
    node.take_flag("--cluster-secret-file");
    node.env = vec![("CHRONO_FLOW_INVITATION", invitation.into())];
    node
}

#[test]
#[ignore = "needs PostgreSQL"]
fn an_invited_worker_runs_the_jobs_of_its_folders_and_needs_neither_secret_nor_database() {
    let mut cluster = with_one_worker();
    cluster.postgres.stop();
    let invitation = invite(&cluster, "worker-2", json!({"folders": ["billing"], "labels": {"zone": "eu"}}));
    let node = prepare(&mut cluster, 2, &invitation);
    node.add_flag("--label", "zone=eu");
    node.start();
    cluster.wait_worker_state("worker-2", "ready");
    cluster.postgres.start_again();

    let api = cluster.api();
    let listed = api.get("/invitations");
    assert!(!listed.text.contains(&invitation[11..33]), "the list has the secret: {}", listed.text);
    let listed = listed.expect(200)[0].clone();
    assert_eq!((&listed["worker"], &listed["state"], &listed["joined"]), (&json!("worker-2"), &json!("used"), &json!(["worker-2"])));
    let job = |name: &str| {
        let command = cluster.witness.command("w end");
        let often = json!({"schedule": "* * * * * *", "start_deadline_s": 1, "catch_up": "none"});
        let mut job = json!({"name": name, "command": command, "worker_selector": {"zone": "eu"}});
        job.as_object_mut().unwrap().extend(often.as_object().unwrap().clone());
        api.create(job)
    };
    let (own, foreign) = (job("billing/own"), job("other/foreign"));
    let starts = cluster.witness.wait_starts(&own, 2);
    assert!(starts.iter().all(|line| line.place == "worker-2"), "{starts:?}");
    let skipped = eventually("a run is skipped", || api.runs_of(&foreign).into_iter().find(Row::is_skipped));
    assert_eq!(skipped.reason, "no_worker");
    let why = api.get(&format!("/jobs/{}/explain?at={}", foreign["id"], crate::api::instant(skipped.at_ms))).expect(200);
    let answer = why["answer"].as_str().expect("an answer");
    assert!(answer.contains("no connected worker may run jobs of the folder `other`"), "{answer}");
    assert!(cluster.witness.starts_of(&foreign).is_empty());

    // Its certificate is in its data directory.
    let node = cluster.worker("worker-2");
    node.stop();
    node.env.clear();
    node.start();
    cluster.wait_ready();
    let node = cluster.worker("worker-2");
    let data_dir = node.data_dir().to_string_lossy().into_owned();
    // The controllers know of the session before the worker does.
    assert_eq!(eventually("the worker is ready", || node.healthcheck(&["--ready", "--data-dir", &data_dir]).ok()), "ready");
}

#[test]
#[ignore = "needs PostgreSQL"]
fn wrong_used_expired_revoked_and_foreign_invitations_are_refused() {
    let mut cluster = with_one_worker();
    let soon = crate::api::instant(crate::wait::now_ms() + 4_000);
    let short = invite(&cluster, "worker-9", json!({"expires_at": soon}));
    let used = invite(&cluster, "worker-*", json!({}));
    prepare(&mut cluster, 2, &used).start();
    cluster.wait_worker_state("worker-2", "ready");
    let taken_back = invite(&cluster, "worker-8", json!({}));
    revoke(&cluster, "worker-8");
    let mut wrong = invite(&cluster, "worker-9", json!({}));
    wrong.replace_range(20..21, if &wrong[20..21] == "x" { "y" } else { "x" });
    // An invitation of a cluster with the same secret, which this ledger does not know.
    let authority = invitation::read(&used).expect("an invitation").authority;
    let unknown = invitation::write([7; 16], &authority);
    crate::wait::wait_until_ms(crate::api::parse_ms(&soon));
    for (number, text, why) in [
        (9, &short, "has expired"),
        (3, &used, "this invitation is already used"),
        (8, &taken_back, "was revoked"),
        (9, &wrong, "Check that you have copied all of it"),
        (9, &unknown, "was revoked"),
        (7, &invite(&cluster, "worker-6", json!({})), "for a worker with another name"),
    ] {
        let name = format!("worker-{number}");
        let _ = fs::remove_dir_all(cluster.path(&name));
        let node = prepare(&mut cluster, number, text);
        node.start();
        assert!(!node.wait_exit().success());
        assert!(node.log().iter().any(|line| line.contains(why)), "{why}: {}", node.tail());
        cluster.workers.remove(&name);
    }
}

#[test]
#[ignore = "needs PostgreSQL"]
fn a_revoked_worker_is_out_within_a_second_and_its_runs_are_lost_as_if_it_had_died() {
    let mut cluster = Cluster::start_with(Options { workers: 1, ..Options::short_lease() });
    cluster.wait_level(3);
    let invitation = invite(&cluster, "worker-2", json!({"uses": 3}));
    prepare(&mut cluster, 2, &invitation).start();
    cluster.wait_ready();
    let api = cluster.api();
    let command = cluster.witness.command(ALIVE);
    let job = api.put(json!({"name": "long", "command": command, "on_worker_lost": "retry", "kill_grace_s": 1}));
    let runs: Vec<String> = (0..4).map(|key| Row::read(&api.run_now(&job, Some(&key.to_string()))).id).collect();
    let places: Vec<String> = runs.iter().map(|run| cluster.witness.wait_word(run, "start").place).collect();
    let lost: Vec<&String> = runs.iter().zip(&places).filter(|(_, place)| *place == "worker-2").map(|(run, _)| run).collect();
    assert!(!lost.is_empty(), "{places:?}");

    let began = Instant::now();
    revoke(&cluster, "worker-2");
    for id in cluster.up() {
        eventually("it is out", || (cluster.worker_state(id, "worker-2").as_deref() == Some("blocked")).then_some(()));
    }
    assert!(began.elapsed().as_millis() < OUT_MS_MAX, "{:?}", began.elapsed());
    for run in &lost {
        let second = eventually("another attempt runs", || {
            api.runs_of(&job).into_iter().find(|row| row.retry_of.as_deref() == Some(run) && row.state == "running")
        });
        assert_eq!((second.worker.as_str(), second.attempt), ("worker-1", 2));
        let last = cluster.witness.lines().into_iter().filter(|line| line.run == **run).map(|line| line.clock_ms).max();
        assert!(last < Some(cluster.witness.wait_word(&second.id, "start").clock_ms), "both ran at once");
        assert_eq!(Row::read(&api.get(&format!("/runs/{run}")).expect(200)).state, "lost");
    }
    // Neither its certificate nor its invitation is accepted, although the invitation could be used again.
    let node = cluster.worker("worker-2");
    eventually("it says why", || node.log().iter().any(|line| line.contains("worker worker-2 has no valid invitation")).then_some(()));
    node.kill();
    node.wipe();
    node.start();
    assert!(!node.wait_exit().success());
    assert!(node.log().iter().any(|line| line.contains("this invitation was revoked")), "{}", node.tail());
    let anew = invite(&cluster, "worker-2", json!({}));
    let node = cluster.worker("worker-2");
    node.env = vec![("CHRONO_FLOW_INVITATION", anew.into())];
    node.start();
    cluster.wait_ready();
    for row in api.runs_of(&job).iter().filter(|row| !row.is_final()) {
        api.call("POST", &format!("/runs/{}/cancel", row.id), &[], None);
    }
}

#[test]
#[ignore = "needs PostgreSQL"]
fn a_certificate_is_renewed_before_it_expires() {
    let mut cluster = Cluster::prepare(Options { workers: 1, ..Options::default() });
    cluster.controllers.values_mut().for_each(|node| node.env.push(("CHRONO_FLOW_CERTIFICATE_LIFE_MS", LIFE_MS.into())));
    cluster.start_all();
    cluster.wait_ready();
    cluster.wait_level(3);
    let invitation = invite(&cluster, "worker-2", json!({}));
    prepare(&mut cluster, 2, &invitation).start();
    cluster.wait_ready();
    let kept = cluster.workers["worker-2"].data_dir().join("membership");
    let read = || fs::read(&kept).expect("a membership");
    for _ in 0..4 {
        let before = read();
        eventually("the certificate is renewed", || (read() != before).then_some(()));
    }
    // All current certificates are newer than the first one, which has expired.
    for id in cluster.up() {
        cluster.controller(id).kill();
        cluster.controller(id).start();
        cluster.wait_ready();
    }
}

/// An invited worker that sends wrong requests.
struct Hostile {
    /// Its credentials, by the name that it claims.
    credentials: Arc<Credentials>,
    as_another: Arc<Credentials>,
}

async fn join(address: &str, name: &str, text: &str) -> Hostile {
    let (private_key, key) = new_node_key().unwrap();
    let authority = invitation::read(text).unwrap().authority;
    let guest = Credentials::invited(WorkerId(name.into()), vec![authority], None).unwrap();
    for service in [Service::Controller, Service::Peer, Service::Orders, Service::Output] {
        assert!(dial(&guest).connect(address, service).await.is_err(), "without a certificate there is nothing but joining");
    }
    let stream = dial(&guest).connect(address, Service::Join).await.unwrap();
    let client = AdmissionClient::new(Default::default(), transport_of(stream, ADMISSION_BYTES_MAX)).spawn();
    let ask = |invitation: Option<&str>| {
        client.certify(context::current(), Certify { key, invitation: invitation.map(str::to_owned), wants_labels: false })
    };
    assert!(ask(None).await.unwrap().is_err(), "a certificate is for who shows something");
    let admitted = ask(Some(text)).await.unwrap().unwrap();
    let with = |name: &str| {
        let chain = admitted.chain.iter().map(|certificate| CertificateDer::from(certificate.to_vec())).collect();
        let key = PrivatePkcs8KeyDer::from(private_key.clone()).into();
        Credentials::invited(WorkerId(name.into()), admitted.authorities.clone(), Some(Certified { chain, key })).unwrap()
    };
    Hostile { credentials: with(name), as_another: with("worker-1") }
}

fn dial(credentials: &Arc<Credentials>) -> TcpDial {
    TcpDial::new(credentials.clone(), watch::Sender::new(None).subscribe())
}

#[test]
#[ignore = "needs PostgreSQL"]
fn a_hostile_worker_cannot_impersonate_others_or_exceed_its_invitation() {
    let cluster = with_one_worker();
    let text = invite(&cluster, "guest", json!({"folders": ["billing"], "labels": {"zone": "eu"}}));
    let job = cluster.api().create_manual("other/job", "true");
    let address = cluster.rpc_address(cluster.wait_leader());
    let runtime = tokio::runtime::Runtime::new().unwrap();
    runtime.block_on(async {
        let hostile = join(&address, "guest", &text).await;
        let refused = dial(&hostile.as_another).connect(&address, Service::Controller).await.err().unwrap().to_string();
        assert!(refused.contains("worker worker-1 may not use"), "{refused}");
        assert!(dial(&hostile.credentials).connect(&address, Service::Peer).await.is_err());
        let stream = dial(&hostile.credentials).connect(&address, Service::Controller).await.unwrap();
        let client = ControllerClient::new(Default::default(), transport(stream)).spawn();
        let open = |change: &dyn Fn(&mut OpenSession)| {
            let mut request = OpenSession {
                cluster: None,
                ledger: 0,
                protocol_version: PROTOCOL_VERSION,
                worker: WorkerId("guest".into()),
                data_dir: Uuid::new_v4(),
                address: "127.0.0.1:1".into(),
                labels: BTreeMap::from([("zone".into(), "eu".into())]),
                slots: 1,
                now: UnixMs(crate::wait::now_ms()),
                previous: None,
                not_started: Vec::new(),
                adopted: Vec::new(),
                to_report: Vec::new(),
                journal_is_whole: true,
                strangers: Vec::new(),
                keeping: None,
                accounts: None,
            };
            change(&mut request);
            let asked = client.open_session(within(Duration::from_secs(30)), request);
            async { asked.await.unwrap() }
        };
        let says = |refusal: String, what: &str| assert!(refusal.contains(what), "{refusal}");
        says(open(&|it| it.worker = WorkerId("worker-1".into())).await.unwrap_err().to_string(), "may not use the name of another worker");
        let other_label = |it: &mut OpenSession| drop(it.labels.insert("gpu".into(), "yes".into()));
        says(open(&other_label).await.unwrap_err().to_string(), "may not have the label gpu=yes");
        says(open(&|it| drop(it.labels.insert("zone".into(), "us".into()))).await.unwrap_err().to_string(), "zone=us");
        let origin = Origin {
            job: JobId(job["id"].as_i64().unwrap()),
            job_name: "billing/made-up".into(),
            revision: 1,
            trigger: Trigger::Manual,
            is_by_hand: true,
            retry_of: None,
            scheduled_at: UnixMs(0),
            attempt: 1,
            dies_with_lease: false,
        };
        let run = RunRef { run: RunId(Uuid::new_v4()), epoch: 1 };
        let foreign = |it: &mut OpenSession| {
            it.adopted.push(run);
            it.strangers.push((run, origin.clone()));
        };
        says(open(&foreign).await.unwrap_err().to_string(), "has runs of jobs that it may not run");
        assert!(open(&|_| {}).await.is_ok(), "what it was invited for is open to it");
    });
    assert_eq!(cluster.worker_state(cluster.wait_leader(), "worker-1").as_deref(), Some("ready"));
}
