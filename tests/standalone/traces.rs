//! Tests of traces: each run is a valid trace for OpenTelemetry collectors, and the command can continue it.

use std::io::Write;
use std::process::Stdio;

use serde_json::{Value, json};

use crate::inbox::{Inbox, Letter, Manner};
use crate::python::python_tool;
use crate::server::{Place, eventually};

/// Parses a request by the definition of OTLP, which allows no other fields.
const READ: &str = "
import sys
from google.protobuf.json_format import Parse
from opentelemetry.proto.collector.trace.v1.trace_service_pb2 import ExportTraceServiceRequest
print(len(Parse(sys.stdin.read(), ExportTraceServiceRequest()).resource_spans[0].scope_spans[0].spans))
";

fn spans(letters: &[Letter]) -> Vec<Value> {
    let spans = |letter: &Letter| letter.json()["resourceSpans"][0]["scopeSpans"][0]["spans"].as_array().cloned().expect("spans");
    letters.iter().flat_map(spans).collect()
}

/// Checks the spans of both attempts, and returns the first request that the collector accepted.
fn trace_a_run_with_a_retry() -> Letter {
    let (place, inbox) = (Place::new(), Inbox::new(Manner::Answers(503)));
    let url = format!("http://{}/", inbox.address);
    let server = place.start_with(&["--traces-url", &url], &[]);
    let api = server.api();
    let job = api
        .create(json!({"name": "billing/nightly", "command": "echo $TRACEPARENT; exit 3", "retry": {"max_attempts": 2, "backoff_s": 0}}));
    let first = api.run_now(&job, None);
    eventually("the collector is asked", || (!inbox.letters().is_empty()).then_some(()));
    inbox.set(Manner::Answers(200));
    let taken = eventually("both attempts are there", || Some(inbox.taken()).filter(|letters| spans(letters).len() >= 4));
    assert!(taken.iter().all(|letter| letter.path == "/v1/traces" && letter.header("content-type") == "application/json"));

    let (spans, id) = (spans(&taken), first["id"].as_str().unwrap());
    let of_first: Vec<&Value> = spans.iter().filter(|span| span["traceId"] == id.replace('-', "")).collect();
    let find = |name: &str| *of_first.iter().find(|span| span["name"] == name).unwrap_or_else(|| panic!("{name}: {spans:#?}"));
    let (root, command) = (find("billing/nightly"), find("command"));
    assert_eq!((&root["status"]["code"], &command["parentSpanId"]), (&json!(2), &root["spanId"]));
    assert_eq!((&root["events"][0]["name"], &root["events"][0]["timeUnixNano"]), (&json!("decided"), &root["startTimeUnixNano"]));
    let printed = api.get(&format!("/runs/{id}/output")).text;
    assert_eq!(printed.trim(), format!("00-{}-{}-01", root["traceId"].as_str().unwrap(), command["spanId"].as_str().unwrap()));
    let second = spans.iter().find(|span| !span["links"][0].is_null()).expect("the second attempt leads to the first");
    assert_eq!((&second["links"][0]["traceId"], &second["links"][0]["spanId"]), (&root["traceId"], &root["spanId"]));
    taken.into_iter().next().expect("a request")
}

#[test]
fn a_run_is_a_trace_to_which_its_command_can_add_also_after_the_collector_was_away() {
    trace_a_run_with_a_retry();
}

#[test]
#[ignore = "needs the Python tools"]
fn a_trace_fits_the_definition_of_otlp() {
    let letter = trace_a_run_with_a_retry();
    let mut reader = python_tool("python").args(["-c", READ]).stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
    reader.stdin.take().unwrap().write_all(letter.text.as_bytes()).unwrap();
    let read = reader.wait_with_output().unwrap();
    assert!(read.status.success() && String::from_utf8_lossy(&read.stdout).trim() != "0", "{read:?}");
}
