//! Imports from Kubernetes, Dkron and Cronicle. The rules of each program have unit tests. These check the whole command.

use serde_json::{Value, json};

use crate::server::Place;
use crate::shell::Shell;

const CRON_JOB: &str = "kind: CronJob
metadata: {name: report}
spec:
  schedule: 0 9 * * 1/2
  suspend: yes
  concurrencyPolicy: forbid
  timezone: Asia/Tokyo
  jobTemplate: {spec: {template: {spec: {containers: [{command: [sleep, 5], env: [{name: PORT, value: 8080}]}]}}}}
";
const DKRON: &str =
    r#"[{"name": "ping", "schedule": "0 0 */48 * * *", "executor": "http", "executor_config": {"url": "http://127.0.0.1:1/"}}]"#;
const CRONICLE: &str = r#"global/categories/0 - {"items": [{"id": "old", "title": "Retired", "enabled": 0}]}
global/schedule/0 - {"items": [{"title": "A", "enabled": 1, "category": "old", "plugin": "shellplug", "params": {"script": "x"}}]}
global/schedule/1 - {"items": [{"title": "B", "enabled": 1, "timing": {"years": [2090], "minutes": [0]}, "plugin": "urlplug", PARAMS}]}
"#;

fn cronicle() -> String {
    CRONICLE.replace("PARAMS", r#""params": {"url": "http://127.0.0.1:1/"}"#)
}

#[test]
fn imported_jobs_arrive_on_the_server_with_their_meaning() {
    let place = Place::new();
    let server = place.start();
    let shell = Shell::new(&server);
    for (source, input, warnings) in [("kubernetes", CRON_JOB, 1), ("dkron", DKRON, 1), ("cronicle", &cronicle(), 0)] {
        let left = shell.run_with_input(&["import", source, "--time-zone", "UTC"], input);
        assert!(left.code == 0 && left.err.contains(&format!("Warnings: {warnings}.")), "{source}\n{}", left.err);
        let applied = shell.run_with_input(&["apply", "-f", "-"], &left.out);
        assert_eq!(applied.code, 0, "{}{}", left.out, applied.err);
    }
    let fields = |name: &str, pointers: &[&str]| -> Value {
        let job = shell.json(&["job", "show", name]);
        pointers.iter().map(|pointer| job.pointer(pointer).cloned()).collect()
    };
    assert_eq!(
        fields("report", &["/schedule", "/is_enabled", "/overlap", "/exec", "/env/PORT", "/kill_grace_s"]),
        json!(["0 9 * * MON,WED,FRI", false, "queue_one", ["sleep", "5"], "8080", 30])
    );
    assert_eq!(fields("ping", &["/schedule", "/timeout_s", "/http/follow_redirects"]), json!(["0 0 * * *", 30, true]));
    assert_eq!(fields("A", &["/is_enabled", "/labels/category"]), json!([false, "Retired"]));
    assert_eq!(fields("B", &["/starts_at", "/ends_at"]), json!(["2090-01-01T00:00:00Z", "2091-01-01T00:00:00Z"]));
}

#[test]
fn input_that_is_empty_or_cut_off_fails() {
    let shell = Shell::at("http://127.0.0.1:1");
    for source in ["kubernetes", "dkron", "cronicle"] {
        for input in ["", "# nothing\n", "[]"] {
            assert_eq!(shell.run_with_input(&["import", source], input).code, 1, "{source}: {input}");
        }
    }
    let whole = cronicle();
    let left = shell.run_with_input(&["import", "cronicle"], &whole[..whole.len() - 20]);
    assert!(left.code == 1 && left.err.contains("standard input:3: the line is cut off"), "{}", left.err);
}
