//! The processor time and the peak memory of a run reach the API, the commands, the page and the database.

use serde_json::json;

use crate::server::Place;
use crate::shell::Shell;

#[test]
fn the_usage_of_a_run_is_shown_at_its_end_and_after_a_restart() {
    let place = Place::new();
    let mut server = place.start();
    server.api().create_manual("large", "dd if=/dev/zero of=/dev/null bs=104857600 count=3");
    server.api().create(json!({"name": "hangs", "command": "while :; do :; done", "timeout_s": 1}));
    server.api().create(json!({"name": "never", "exec": ["/no/such/program"]}));
    let shell = Shell::new(&server);
    let [large, hangs, never] = ["large", "hangs", "never"]
        .map(|job| serde_json::from_str::<serde_json::Value>(&shell.run(&["job", "run", job, "--wait", "-o", "json"]).out).unwrap());
    assert!((100 << 20..108 << 20).contains(&large["memory_peak_bytes"].as_u64().unwrap()), "{large}");
    assert!(hangs["state"] == "timed_out" && hangs["cpu_ms"].as_u64().unwrap() > 20 && hangs["memory_peak_bytes"].is_null(), "{hangs}");
    assert!(never["cpu_ms"].is_null() && never["memory_peak_bytes"].is_null(), "{never}");

    server.stop();
    let server = place.start();
    let (shell, id) = (Shell::new(&server), large["id"].as_str().unwrap());
    assert_eq!(shell.json(&["run", "show", id]), large);
    let shown = format!("{:.1} MiB", large["memory_peak_bytes"].as_f64().unwrap() / 1024.0 / 1024.0);
    for text in [shell.ok(&["run", "show", id]), shell.ok(&["run", "list", "-o", "wide"]), server.api().get(&format!("/ui/runs/{id}")).text]
    {
        assert!(text.contains(&shown), "{shown}: {text}");
    }
    assert!(server.api().get(&format!("/ui/runs/{}", hangs["id"].as_str().unwrap())).text.contains("Too small to measure"));
}
