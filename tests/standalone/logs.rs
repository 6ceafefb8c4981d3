//! Tests of the JSON log.

use serde_json::{Value, json};

use crate::server::Place;

#[test]
fn each_line_is_an_object_and_a_run_that_fails_is_a_warning_that_names_it() {
    let place = Place::new();
    let server = place.start_with(&["--log-format", "json"], &[]);
    let api = server.api();
    let job = api.create_manual("a \"quoted\" name", "echo 'says \"this\"'; exit 3");
    let run = api.run_now(&job, None)["id"].clone();
    server.wait_log("exit code 3");
    let lines: Vec<Value> =
        server.log().iter().map(|line| serde_json::from_str(line).unwrap_or_else(|error| panic!("{error}: {line}"))).collect();
    assert!(lines.iter().all(|line| ["time", "level", "target", "message"].iter().all(|name| line[*name].is_string())), "{lines:#?}");
    let of_run: Vec<&Value> = lines.iter().filter(|line| line["run"] == run).collect();
    assert!(of_run.iter().all(|line| line["job"] == "a \"quoted\" name"), "{of_run:#?}");
    assert!(of_run.iter().any(|line| line["target"] == "job" && line["message"] == "says \"this\""), "{of_run:#?}");
    let failure = of_run.iter().find(|line| line["message"].as_str().unwrap().starts_with("failed, exit code 3"));
    assert_eq!(failure.map(|line| &line["level"]), Some(&json!("warn")), "{of_run:#?}");
    assert!(lines.iter().any(|line| line["term"].is_u64() && line["message"].to_string().contains("became the LEADER")));
}
