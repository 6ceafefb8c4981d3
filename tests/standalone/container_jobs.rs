//! A job with `container` on a server without `--containers`. `tests/containers` has the real back ends.

use serde_json::{Value, json};

use crate::caller::{Caller, each, text};
use crate::server::{Place, eventually};

#[test]
fn a_job_leaves_its_container_only_if_its_editor_says_so() {
    let place = Place::new();
    let server = place.start();
    let admin = Caller::admin(&server);
    let saved = admin.create("x", json!({"container": {"image": "debian", "login": {"secret": "registry"}}}), 201);
    assert!(each(&saved["warning_details"], "code").as_array().unwrap().contains(&json!("runs_nowhere")), "{saved}");
    server.api().call("PUT", "/secrets/registry", &[], Some(r#"{"value": "ann:horse"}"#));
    assert_eq!(each(&admin.get("/secrets"), "jobs"), json!([["x"]]));

    let run = server.api().run_now(&saved, None);
    let why = format!("/jobs/1/explain?at={}", text(&run["scheduled_at"]));
    eventually("it names its wait", || text(&admin.get(&why)["answer"]).contains("a worker with --containers").then_some(()));

    for path in ["PUT /jobs/1", "PUT /jobs/by-name/x"] {
        assert_eq!(admin.send(path, json!({"name": "x", "command": "true"}), 422)["field"], "container");
    }
    assert_eq!(admin.send("PUT /jobs/1", json!({"name": "x", "command": "true", "container": null}), 200)["container"], Value::Null);
    assert_eq!(server.api().wait_ended(text(&run["id"])).state, "succeeded");
}
