//! Converts runs to traces, in the JSON format of OTLP (OpenTelemetry Protocol 1.x, "JSON Protobuf Encoding"). Pure.
//!
//! A trace has the id of its run. The root span is the time from the decision to the end. It contains the waiting time and the command,
//! which gets its own span in `TRACEPARENT`.
//!
//! The members of a flow share the trace with the id of the flow. The span of the flow contains its steps, and a fan-out its parts. A row
//! with the id of its flow stands for the flow itself.

use std::collections::BTreeMap;

use serde_json::{Value, json};

use chrono_flow_model::runs::ending;
use chrono_flow_model::{Membership, Run, RunId, RunState, UnixMs};

/// SPAN_KIND_INTERNAL, STATUS_CODE_OK and STATUS_CODE_ERROR.
const INTERNAL: u8 = 1;
const OK: u8 = 1;
const ERROR: u8 = 2;

/// The body of a request to `/v1/traces`. `resource` has attributes of this server, which override the defaults.
pub fn request(runs: &[Run], resource: &[(String, String)]) -> Value {
    let mut attributes = BTreeMap::from([("service.name", "chrono-flow"), ("service.version", env!("CARGO_PKG_VERSION"))]);
    attributes.extend(resource.iter().map(|(key, value)| (key.as_str(), value.as_str())));
    let spans: Vec<Value> = runs.iter().flat_map(spans).collect();
    json!({"resourceSpans": [{
        "resource": {"attributes": attributes.into_iter().map(|(key, value)| text(key, value)).collect::<Vec<_>>()},
        "scopeSpans": [{"scope": {"name": "chrono-flow"}, "spans": spans}],
    }]})
}

fn spans(run: &Run) -> Vec<Value> {
    let ended = run.finished_at.unwrap_or(run.scheduled_at);
    let place = run.flow.as_deref();
    if let Some(place) = place.filter(|place| place.id == run.id) {
        return vec![of_flow(run, place, ended)];
    }
    let trace = |run: RunId| trace_id(place.map_or(run, |place| place.id));
    let due = if run.is_backfill() { run.decided_at.or(run.started_at).unwrap_or(ended) } else { run.scheduled_at };
    let turn = ending::released_at(run).unwrap_or(due);
    let began = run.started_at.unwrap_or(ended).min(turn).min(run.decided_at.unwrap_or(ended)).min(ended);
    let event = |(name, at): (&str, Option<UnixMs>)| Some(json!({"name": name, "timeUnixNano": nanos(at?)}));
    let events: Vec<Value> = [("decided", run.decided_at), ("staged", run.staged_at)].into_iter().filter_map(event).collect();
    let root = place.filter(|_| run.has_parts()).map_or(run.id.command_span() ^ 1, |place| group_span(place, true));
    let link = |first: RunId| json!({"traceId": trace(first), "spanId": span_id(first.command_span() ^ 1)});
    let mut spans = vec![json!({
        "traceId": trace(run.id), "spanId": span_id(root), "name": run.job_name, "kind": INTERNAL,
        "startTimeUnixNano": nanos(began), "endTimeUnixNano": nanos(ended),
        "attributes": attributes(run), "status": status(run), "events": events,
        "links": Vec::from_iter(run.retry_of.filter(|_| !run.has_parts()).map(link)),
    })];
    if let Some(place) = place {
        spans[0]["parentSpanId"] = span_id(group_span(place, run.is_part())).into();
    }
    let mut add = |id: u64, name: &str, from: UnixMs, to: UnixMs| {
        spans.push(json!({
            "traceId": trace(run.id), "spanId": span_id(id), "parentSpanId": span_id(root), "name": name, "kind": INTERNAL,
            "startTimeUnixNano": nanos(from), "endTimeUnixNano": nanos(to.max(from)),
        }));
    };
    if let Some(started) = run.started_at.filter(|_| !run.has_parts()) {
        if started > turn {
            add(root ^ 2, "waits", turn, started);
        }
        add(run.id.command_span(), "command", started, ended);
    }
    spans
}

/// A span can't change once it is sent. So each resume gets another one, below the first.
fn of_flow(flow: &Run, place: &Membership, ended: UnixMs) -> Value {
    let mut attributes = vec![text("chrono_flow.job", &flow.job_name), text("chrono_flow.state", flow.state.name())];
    attributes.extend(flow_attributes(place));
    let began = flow.started_at.unwrap_or(flow.scheduled_at).min(ended);
    let mut span = json!({
        "traceId": trace_id(place.id), "spanId": span_id(group_span(place, false)), "name": format!("flow {}", flow.job_name),
        "kind": INTERNAL, "startTimeUnixNano": nanos(began), "endTimeUnixNano": nanos(ended),
        "attributes": attributes, "status": if flow.state.is_failure() { json!({"code": ERROR}) } else { status(flow) },
    });
    if place.resumes > 0 {
        span["parentSpanId"] = span_id(place.id.command_span()).into();
    }
    span
}

/// The span of the flow, or of the fan-out of this step. Members derive it, because they are sent before it.
fn group_span(place: &Membership, is_fan_out: bool) -> u64 {
    place.id.command_span() ^ (u64::from(place.resumes) << 24) ^ if is_fan_out { u64::from(place.step) + 1 } else { 0 }
}

fn flow_attributes(place: &Membership) -> [Value; 2] {
    [text("chrono_flow.flow", &place.id.to_string()), number("chrono_flow.resumes", place.resumes.into())]
}

fn attributes(run: &Run) -> Vec<Value> {
    let mut attributes = vec![
        text("chrono_flow.job", &run.job_name),
        number("chrono_flow.job_id", run.job_id.0),
        text("chrono_flow.run", &run.id.to_string()),
        text("chrono_flow.trigger", run.trigger.name()),
        text("chrono_flow.state", run.state.name()),
        number("chrono_flow.attempt", run.attempt.into()),
    ];
    attributes.extend(run.reason.map(|reason| text("chrono_flow.reason", reason.name())));
    attributes.extend(run.worker_id.as_ref().map(|worker| text("chrono_flow.worker", &worker.0)));
    attributes.extend(run.backfill_id.map(|id| text("chrono_flow.backfill", &id.to_string())));
    attributes.extend(run.exit_code.map(|code| number("process.exit.code", code.into())));
    if let Some(place) = &run.flow {
        let numbers = [("chrono_flow.step", Some(place.step)), ("chrono_flow.part", place.part), ("chrono_flow.parts", place.parts)];
        attributes.extend(numbers.into_iter().filter_map(|(key, value)| Some(number(key, value?.into()))).chain(flow_attributes(place)));
    }
    attributes
}

fn status(run: &Run) -> Value {
    match run.state {
        RunState::Succeeded => json!({"code": OK}),
        RunState::Cancelled | RunState::Skipped => json!({}),
        _ => json!({"code": ERROR, "message": ending::sentence(run)}),
    }
}

fn number(key: &str, value: i64) -> Value {
    json!({"key": key, "value": {"intValue": value.to_string()}})
}

fn text(key: &str, value: &str) -> Value {
    json!({"key": key, "value": {"stringValue": value}})
}

fn trace_id(run: RunId) -> String {
    run.0.simple().to_string()
}

fn span_id(id: u64) -> String {
    format!("{id:016x}")
}

/// This encoding writes 64-bit numbers as texts.
fn nanos(at: UnixMs) -> String {
    (i128::from(at.0.max(0)) * 1_000_000).to_string()
}
