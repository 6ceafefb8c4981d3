//! Tests of `/readyz` at each stage of a cluster.

use serde_json::json;

use crate::cluster::{Cluster, Options};
use crate::inbox::{Inbox, Manner};
use crate::wait::eventually;

/// Waits until a controller is not ready for this reason.
#[track_caller]
fn wait_unready(cluster: &Cluster, id: u64, part: &str) {
    let address = cluster.http_address(id);
    let api = crate::api::Api::any_of(&[address]);
    eventually(&format!("controller {id} is not ready because of its {part}"), || {
        let answer = api.try_call("GET", "/readyz", &[], None).ok()?;
        let is_so = answer.status == 503 && answer.header("retry-after").is_some();
        let reasons = answer.json()["reasons"].clone();
        (is_so && reasons[part].is_string()).then_some(())
    });
}

#[test]
#[ignore = "needs PostgreSQL"]
fn a_controller_is_ready_when_it_can_work_and_otherwise_gives_the_reason() {
    let mut cluster = Cluster::prepare(Default::default());
    assert!(cluster.controllers[&1].healthcheck(&[]).unwrap_err().starts_with("error: no response from 127."));
    assert!(cluster.workers["worker-1"].healthcheck(&[]).unwrap_err().starts_with("error: no response from the worker"));
    cluster.controller(1).start();
    wait_unready(&cluster, 1, "leader");
    assert_eq!(cluster.api_of(1).get("/healthz").status, 200, "it lives");
    assert!(cluster.controllers[&1].healthcheck(&[]).is_ok());
    assert!(cluster.controllers[&1].healthcheck(&["--ready"]).unwrap_err().contains("leader"));
    cluster.worker("worker-2").start();
    eventually("a worker without a cluster lives", || cluster.workers["worker-2"].healthcheck(&[]).ok());
    let not_ready = Err("error: not ready: it is not connected to a leader".to_owned());
    assert_eq!(cluster.workers["worker-2"].healthcheck(&["--ready"]), not_ready);
    cluster.worker("worker-2").kill();
    // A cluster is founded when all its founders are up.
    for id in [2, 3] {
        cluster.controller(id).start();
    }
    for id in 1..=3 {
        let said = eventually("it is ready without a worker", || cluster.controllers[&id].healthcheck(&["--ready"]).ok());
        assert!(said.contains("No worker has connected yet"), "{said}");
    }
    let metrics = cluster.api_of(1).get("/metrics").text;
    assert!(metrics.contains("chrono_flow_ready 1") && metrics.contains("chrono_flow_troubles{code=\"no_worker\"} 1"), "{metrics}");
    assert!(cluster.api_of(1).get("/readyz").text.contains("[no_worker]"));
    assert!(cluster.api_of(1).get("/readyz?worker=true").expect(503)["reasons"]["worker"].is_string());
    let zone_data = json!(chrono_flow_model::schedule::ZoneDataVersion::BUNDLED.to_string());
    eventually("it knows the time zone data of the others", || {
        let view = cluster.view(1)?;
        (0..3).all(|at| view["members"][at]["time_zone_data"] == zone_data).then_some(())
    });
    cluster.worker("worker-1").start();
    cluster.wait_ready();
    // The controllers know of the session before the worker does.
    assert_eq!(eventually("the worker is ready", || cluster.workers["worker-1"].healthcheck(&["--ready"]).ok()), "ready");

    cluster.postgres.stop();
    for id in 1..=3 {
        let api = cluster.api_of(id);
        eventually("it does its part, and says what is wrong", || {
            let answer = api.get("/readyz");
            (answer.status == 200 && answer.json()["warnings"].to_string().contains("The database is unreachable")).then_some(())
        });
    }
    cluster.postgres.start_again();
    cluster.wait_ready();

    let job = cluster.api().create_manual("asked", "true");
    for id in [2, 3] {
        cluster.controller(id).kill();
    }
    wait_unready(&cluster, 1, "leader");
    for noun in ["job", "worker"] {
        let listed = crate::members::client(&cluster, &[noun, "list"]).wait_with_output().expect("it ends");
        let said = String::from_utf8_lossy(&listed.stderr);
        assert!(listed.status.success() && said.contains("may be outdated"), "{noun} list: {said}");
    }
    let refused = cluster.api_of(1).call("POST", &format!("/jobs/{}/run", job["id"]), &[("idempotency-key", "k")], None);
    assert!(refused.header("retry-after").is_some(), "{}", refused.text);
    assert_eq!(refused.expect(503)["code"], json!("no_leader"));
    cluster.controller(3).start();
    cluster.wait_ready();
    let run = cluster.api_of(3).run_now(&job, Some("k"));
    assert_eq!(cluster.api_of(1).wait_ended(run["id"].as_str().expect("an id")).state, "succeeded");
}

#[test]
#[ignore = "needs PostgreSQL"]
fn without_a_worker_the_cluster_notifies_and_sends_no_heartbeat() {
    let mut cluster =
        Cluster::prepare(Options { controllers: 1, workers: 1, controller_flags: &["--private-targets"], ..Options::default() });
    cluster.controller(1).env = vec![("CHRONO_FLOW_TROUBLE_LASTS_MS", "1000".into())];
    cluster.controller(1).start();
    cluster.wait_ready();
    let (api, alerts, monitor) = (cluster.api(), Inbox::new(Manner::Answers(200)), Inbox::new(Manner::Answers(200)));
    let target = json!({"kind": "webhook", "url": alerts.url()}).to_string();
    assert!(api.call("PUT", "/targets/ops", &[], Some(&target)).status < 300);
    let settings = json!({"cluster_to": ["ops"], "heartbeat_url": monitor.url()}).to_string();
    api.call("PUT", "/notifications", &[], Some(&settings)).expect(200);
    eventually("the trouble is reported", || alerts.letters().into_iter().find(|letter| letter.text.contains("No worker has connected")));
    assert_eq!(monitor.letters().len(), 0, "nothing can run");

    let invitation = || api.call("POST", "/workers/worker-1/invitation", &[], Some("{}")).expect(201)["invitation"].take();
    let worker = cluster.worker("worker-1");
    let (file, data_dir) = (worker.dir().join("invitation"), worker.data_dir());
    let invite = || std::fs::write(&file, invitation().as_str().unwrap()).unwrap();
    invite();
    worker.take_flag("--cluster-secret-file");
    worker.add_flag("--invitation-file", file.to_str().unwrap());
    worker.start();
    eventually("the monitor is called", || monitor.letters().pop());
    // Kubernetes and Compose replace the file while the worker runs.
    invite();
    eventually("the worker is ready", || worker.healthcheck(&["--ready", "--data-dir", data_dir.to_str().unwrap()]).ok());
}
