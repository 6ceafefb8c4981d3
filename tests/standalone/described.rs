//! Tests that `/openapi.json` is right: schemathesis sends thousands of requests, and compares the responses with it.

use crate::python::python_tool;
use crate::server::Place;

#[test]
#[ignore = "needs the Python tools"]
fn every_response_matches_the_api_description() {
    let place = Place::new();
    let server = place.start();
    // The jobs are random, so they must not run.
    server.api().call("POST", "/workers/standalone/drain", &[], None);
    let checks = "not_a_server_error,status_code_conformance,content_type_conformance,response_schema_conformance";
    let output = python_tool("schemathesis")
        .current_dir(&place)
        .args(["run", &format!("http://{}/openapi.json", server.address()), "--checks", checks])
        .args(["--phases", "examples,coverage,fuzzing", "--max-examples", "20", "--seed", "1", "--no-color"])
        // With random tokens, it would only see 401.
        .args(["--generation-with-security-parameters", "false"])
        // Without a worker, the server is not ready, and returns 503.
        .args(["--exclude-path", "/readyz"])
        .output()
        .expect("schemathesis starts");
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stdout));
    assert!(server.log().iter().all(|line| !line.contains("panicked")), "{:?}", server.log());
}
