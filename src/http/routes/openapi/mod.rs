//! `/openapi.json`: describes the routes as OpenAPI 3.1, with the schemas of the Rust types.
//!
//! Its parts are the `parameters` of requests, the `headers` of responses, and the `schemas` of bodies.

mod headers;
mod parameters;
mod schemas;

use serde_json::{Map, Value, json};

use chrono_flow_api::views::problem::ProblemView;

use super::route::{Content, Route};
use parameters::{describe, header, in_path};
use schemas::Schemas;
pub use schemas::{make_compact, named};

const LICENSE: &str = "MIT OR Apache-2.0";

/// The statuses that every route can return, with their meanings.
const ERRORS: &[(u16, &str)] = &[
    (400, "The request or a parameter is not valid."),
    (401, "The token is missing or not valid."),
    (403, "The role of the caller is too low, or the request comes from a page of another site."),
    (404, "It does not exist."),
    (408, "The body did not arrive in time."),
    (409, "The request conflicts with the current state."),
    (412, "The job or the calendar has changed in the meantime."),
    (413, "The body is too large."),
    (415, "The body is not JSON."),
    (421, "The host name in the `Host` header is not allowed."),
    (422, "A field is missing, unknown or not valid. `field` names it."),
    (429, "Too many calls. Try again after the seconds in `Retry-After`."),
    (500, "An internal error. The log of the server has the details."),
    (503, "Temporarily unavailable. Try again after the seconds in `Retry-After`."),
];
const OF_ALL: &[u16] = &[400, 401, 403, 421, 500, 503];
/// Also for routes without a body, because they refuse one.
const OF_CHANGES: &[u16] = &[408, 413, 415, 422];

/// The complete document.
pub fn document(routes: &[Route]) -> Value {
    let mut schemas = Schemas::default();
    let problem = json!({"application/problem+json": {"schema": schemas.reference(&named::<ProblemView>())}});
    let mut paths: Map<String, Value> = Map::new();
    for route in routes {
        let path = paths.entry(route.pattern).or_insert_with(|| json!({}));
        path[route.method.to_lowercase()] = operation(route, &problem, &mut schemas);
    }
    let bearer = |about: &str| json!({"type": "http", "scheme": "bearer", "description": about});
    let logins = json!({
        "token": bearer("A token from `chrono-flow token create`, or an ID token. The server's own user needs none on the same machine."),
        "hook_key": bearer("The key of a hook with `verify: token`. Other hooks check the headers of their sender."),
    });
    let license = json!({"name": LICENSE, "identifier": LICENSE});
    let about = "A distributed job scheduler: cron for many machines. docs/api.md explains the concepts, such as when changes take effect. \
        OpenAPI Generator needs `/openapi.json?compact=true`.";
    json!({
        "openapi": "3.1.0",
        "info": {"title": "Chrono-Flow", "version": env!("CARGO_PKG_VERSION"), "description": about, "license": license},
        "servers": [{"url": "/"}],
        "paths": paths,
        "security": [{"token": []}],
        "components": {"schemas": schemas.0, "securitySchemes": logins},
    })
}

/// `problem` is the content of an error.
fn operation(route: &Route, problem: &Value, schemas: &mut Schemas) -> Value {
    let mut responses = Map::new();
    let mut respond = |status: u16, mut response: Value| {
        let headers = headers::of_response(route, status);
        if !headers.is_empty() {
            response["headers"] = headers.into();
        }
        responses.insert(status.to_string(), response);
    };
    for (status, content) in route.answers {
        respond(*status, success(*status, *content, schemas));
    }
    let of_changes = if route.method == "GET" { &[][..] } else { OF_CHANGES };
    let mut errors: Vec<u16> = [route.errors, OF_ALL, of_changes].concat();
    errors.sort_unstable();
    for status in errors {
        let meaning = ERRORS.iter().find(|(known, _)| *known == status).map_or("", |(_, meaning)| meaning);
        respond(status, json!({"description": meaning, "content": problem}));
    }
    let parameters = parameters_of(route);
    let mut operation =
        json!({"summary": route.about, "operationId": operation_id(route), "parameters": parameters, "responses": responses});
    if let Some(body) = route.body {
        operation["requestBody"] = request_body(route, body(), schemas);
    }
    if route.permit.is_none() {
        operation["security"] = if route.is_call_of_hook() { json!([{"hook_key": []}, {}]) } else { json!([]) };
    }
    operation
}

fn parameters_of(route: &Route) -> Vec<Value> {
    let segments = route.pattern.split('/').filter_map(|segment| segment.strip_prefix('{')?.strip_suffix('}'));
    let mut all: Vec<Value> = segments.map(|segment| describe(in_path(route.pattern, segment), "path")).collect();
    all.extend(route.parameters.iter().map(|parameter| describe(*parameter, "query")));
    all.extend(route.headers.iter().map(|name| describe(header(name), "header")));
    for parameter in &mut all {
        schemas::make_enums_plain(&mut parameter["schema"]);
    }
    all
}

fn request_body(route: &Route, schema: Value, schemas: &mut Schemas) -> Value {
    let is_required = schema["required"].get(0).is_some();
    let example = schema["examples"].get(0).cloned();
    let mut content = json!({"schema": schemas.body(schema)});
    if route.method == "PATCH" {
        schemas.make_patch(&mut content["schema"]);
    }
    if let Some(example) = example {
        content["example"] = example;
    }
    json!({"required": is_required, "content": {"application/json": content}})
}

fn success(status: u16, content: Content, schemas: &mut Schemas) -> Value {
    let meaning = match status {
        201 => "It was created.",
        202 => "It was accepted, and is in progress.",
        204 => "Done.",
        _ => "OK",
    };
    let content = match content {
        Content::None => return json!({"description": meaning}),
        Content::Json(schema) => json!({"application/json": {"schema": schemas.body(schema())}}),
        Content::Page(schema) => json!({"application/json": {"schema": {"type": "array", "items": schemas.body(schema())}}}),
        Content::Binary => json!({"application/octet-stream": {"schema": {"type": "string", "format": "binary"}}}),
        Content::Text => {
            let text = json!({"type": "string"});
            let event = json!({"type": "object", "properties": {"id": text, "event": text, "data": text}});
            json!({"text/plain": {"schema": text}, "text/event-stream": {"schema": event}})
        }
    };
    json!({"description": meaning, "content": content})
}

/// For example `get_jobs_id_runs`.
fn operation_id(route: &Route) -> String {
    let words = route.pattern.split(['/', '{', '}', '-', '.']).filter(|word| !word.is_empty());
    std::iter::once(route.method.to_lowercase().as_str()).chain(words).collect::<Vec<_>>().join("_")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::message::job_json::{self, Reading};
    use crate::routes::api::ROUTES;
    use chrono_flow_api::views::jobs::JobView;
    use chrono_flow_model::limits::JITTER_S_MAX;
    use chrono_flow_model::{Job, JobId, JobSpec, SpecText, UnixMs, form};

    /// No code of the server names this field, so it stands for a new one.
    #[test]
    fn a_new_field_of_a_job_shows_up_everywhere() {
        const NAME: &str = "jitter_s";
        let reading = Reading { now: UnixMs(0), time_zone: "UTC" };
        let read = |value: Value| {
            let job = json!({"name": "n", "command": "c", NAME: value});
            job_json::parse(job.as_object().unwrap(), None, reading)
        };
        let spec = read(json!(7)).unwrap();
        assert_eq!(spec.jitter_s, 7);
        assert!(read(json!(-1)).unwrap_err().detail.starts_with("`jitter_s`: found the number `-1`; allowed: a whole number from 0 to "));
        let misspelt = json!({"name": "n", "command": "c", "jiter_s": 1});
        let problem = job_json::parse(misspelt.as_object().unwrap(), None, reading).unwrap_err();
        assert_eq!(problem.members.suggestion.as_deref(), Some(NAME));

        let text = SpecText::of(&spec).unwrap();
        assert!(text.as_str().contains("\"jitter_s\":7") && text.read().unwrap() == spec, "stored and sent to workers: {text:?}");
        let job = Job { id: JobId(1), revision: 1, created_at: UnixMs(0), updated_at: UnixMs(0), effective_from: UnixMs(0), spec };
        assert_eq!(serde_json::to_value(JobView::new(&job, None, None, UnixMs(0), None)).unwrap()[NAME], 7);

        let document = document(ROUTES);
        let body = &document["paths"]["/jobs"]["post"]["requestBody"]["content"]["application/json"]["schema"];
        assert_eq!((&body["properties"][NAME]["maximum"], &body["properties"][NAME]["default"]), (&json!(JITTER_S_MAX), &json!(0)));
        for name in JobSpec::schema()["properties"].as_object().unwrap().keys() {
            assert!(body["properties"][name]["description"].is_string(), "{name}");
        }
    }

    #[test]
    fn named_schemas_have_only_forms_that_generators_understand() {
        fn check(value: &Value, path: &str) {
            let is_object = value["type"] == "object" && value["properties"].is_object();
            assert!(!is_object || path.matches('/').count() == 1, "{path} has no name: declare its route by `named`");
            assert!(value.get("oneOf").is_none() && value.get("const").is_none(), "{path}");
            assert!(value.get("default").is_none() || path.ends_with("/properties"), "{path}");
            assert!(value["type"].as_array().is_none_or(|kinds| kinds[1..] == ["null"]), "{path}");
            value.as_object().into_iter().flatten().for_each(|(name, inner)| check(inner, &format!("{path}/{name}")));
            value.as_array().into_iter().flatten().for_each(|inner| check(inner, path));
        }
        let schemas = &document(ROUTES)["components"]["schemas"];
        check(schemas, "");
        assert_eq!(form::choices(&schemas["Overlap"]), form::choices(&JobSpec::schema()["properties"]["overlap"]));
    }

    #[test]
    fn a_route_needs_the_token_unless_it_is_open() {
        let document = document(ROUTES);
        assert_eq!(document["components"]["securitySchemes"]["token"]["scheme"], "bearer");
        let login = |path: &str| document["paths"][path]["get"].get("security").unwrap_or(&document["security"]);
        assert_eq!(*login("/jobs"), json!([{"token": []}]));
        assert_eq!(*login("/healthz"), json!([]));
    }

    #[test]
    fn every_route_documents_its_request_and_response() {
        let document = document(ROUTES);
        for route in ROUTES {
            let operation = &document["paths"][route.pattern][route.method.to_lowercase()];
            assert!(operation["summary"].as_str().unwrap().ends_with('.'), "{}", route.pattern);
            for parameter in operation["parameters"].as_array().unwrap() {
                assert!(parameter["description"].as_str().unwrap().ends_with('.'), "{}: {parameter}", route.pattern);
            }
            if route.body.is_some() {
                assert!(
                    !operation["requestBody"]["content"]["application/json"]["example"].is_null(),
                    "{} {}",
                    route.method,
                    route.pattern
                );
            }
        }
    }
}
