//! Tests of `/readyz` at each stage of a cluster.

use serde_json::json;

use crate::cluster::Cluster;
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
    assert!(cluster.workers["worker-1"].healthcheck(&[]).unwrap_err().starts_with("error: no response from 127."));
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
        wait_unready(&cluster, id, "worker");
    }
    cluster.worker("worker-1").start();
    cluster.wait_ready();
    assert!(cluster.controllers[&1].healthcheck(&["--ready"]).is_ok());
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
