//! The size limit of all jobs.

use serde_json::json;

use crate::server::Place;

#[test]
fn above_the_limit_jobs_can_be_paused_shrunk_and_deleted_but_not_added() {
    let place = Place::new();
    let mut server = place.start_with(&["--max-jobs-mib", "2"], &[]);
    let job = |n: usize| json!({"name": n.to_string(), "schedule": "@yearly", "command": "x".repeat(60_000)});
    let jobs: Vec<_> = (0..34).map(|n| server.api().create(job(n))).collect();
    let refused = server.api().try_call("POST", "/jobs", &[], Some(&job(34).to_string())).unwrap();
    assert!(refused.text.contains("limit of 2 MiB") && refused.text.contains("--max-jobs-mib"), "{}", refused.text);
    assert_eq!(refused.status, 409, "a client must not retry");
    server.stop();

    let server = place.start_with(&["--max-jobs-mib", "1"], &[]);
    let api = server.api();
    assert!(api.get("/metrics").text.contains("chrono_flow_jobs_limit_bytes 1048576"));
    let status = api.get("/cluster").text;
    assert!(status.contains("jobs_filling") && status.contains("% of their size limit of 1 MiB"), "{status}");
    api.patch(&jobs[0], json!({"is_enabled": false}));
    api.patch(&jobs[0], json!({"is_enabled": true}));
    api.patch(&jobs[1], json!({"command": "true"}));
    let grown = api.try_call("PATCH", &format!("/jobs/{}", jobs[1]["id"]), &[], Some(r#"{"command": "false"}"#)).unwrap();
    assert!(grown.text.contains("limit of 1 MiB"), "{}", grown.text);
    jobs[16..].iter().for_each(|job| api.delete(job));
    api.create(job(34));
    jobs[8..16].iter().for_each(|job| api.delete(job));
    assert!(!api.get("/cluster").text.contains("jobs_filling"));
}
