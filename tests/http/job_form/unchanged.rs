//! A change touches only what it names, for random jobs. Their values come from the schema, so new fields are included.

use chrono_flow_model::JobSpec;
use chrono_flow_model::form;
use serde_json::{Map, Value, json};

use crate::random::{OnPanic, Random, seeds};
use crate::server::TestServer;

use super::page::Page;

#[rustfmt::skip]
const PIECES: &[&str] = &[
    "a", "B", "é", " ", " ", "\n", "\r\n", "\r", "\t", "=", ",", ": ", " #", "/", "\"", "'", "\\", "&amp;", "</textarea>", "***", "null", "1.10", "10 min",
    "{\"secret\": \"db\"}", "---", "- ", "|", "[0]", ".", "\u{a0}", "\u{85}", "\u{202e}", "\u{feff}", "\u{2028}", "\u{1b}",
];
/// The last three are in an hour that Berlin has twice, or have milliseconds.
const TIMES: &[&str] =
    &["2030-01-31T08:00:00Z", "2031-07-01T23:59:59Z", "2030-10-27T00:30:00Z", "2030-10-27T01:30:00Z", "2032-02-29T12:00:00.250Z"];

fn text(random: &mut Random) -> String {
    (0..random.below(5)).map(|_| random.pick(PIECES)).collect()
}

/// A value that the schema allows.
fn value(random: &mut Random, name: &str, schema: &Value) -> Value {
    loop {
        let value = attempt(random, name, schema);
        if form::check(schema, &value, "").is_ok() {
            return value;
        }
    }
}

fn attempt(random: &mut Random, name: &str, schema: &Value) -> Value {
    let (choices, takes) = (form::choices(schema), |kind| form::takes(schema, kind));
    match (name, schema["format"].as_str()) {
        _ if takes("null") && random.chance(10) => Value::Null,
        ("schedule", _) => {
            random.pick(&["@daily", " 30  2 * * * ", "@every 90m", "H 3 * * MON", "0 9 * * *\n30 17 * * FRI\n", "@daily; 0 9 * * *"]).into()
        }
        // The simulated engine has no calendars.
        ("calendar", _) => Value::Null,
        ("time_zone", _) => random.pick(&["UTC", "Europe/Berlin", "Europe/Berlin", "Asia/Kathmandu"]).into(),
        // Few random texts are names of headers.
        ("headers", _) if random.chance(50) => json!({"X-A": value(random, "", &schema["additionalProperties"])}),
        // Most random ones contradict the body or the expected statuses, so few requests would be left.
        ("method", _) if random.chance(70) => random.pick(&["POST", "PUT", "PATCH", "DELETE"]).into(),
        ("final_status", _) => (0..random.below(3)).map(|_| random.pick(&[404, 410])).collect(),
        // Few random fan-outs are valid.
        ("fan_out", _) if random.chance(70) => json!({"shards": 400}),
        ("image", _) => random.pick(&["debian", "r.example:5000/a/b:1.10"]).into(),
        ("mounts", _) => (0..random.below(3)).map(|number| format!("/a b:/in{number}:ro")).collect(),
        ("network" | "template", _) => random.pick(&["none", "null", "1.10"]).into(),
        ("to", _) => (0..random.below(4)).map(|_| random.pick(&["ops", "pager"])).collect(),
        (_, Some("date-time")) => random.pick(TIMES).into(),
        _ if !choices.is_empty() => random.pick(&choices).0.into(),
        _ if schema["properties"]["job"].is_object() && takes("string") => {
            json!({"job": text(random), "on": random.pick(&["success", "failure", "done"])})
        }
        _ if schema["properties"]["pattern"].is_object() && random.chance(50) => {
            let default = format!("a{}", text(random));
            json!({"required": random.chance(50), "default": default, "pattern": "(?s)a.*", "description": text(random)})
        }
        _ if takes("string") && takes("object") && random.chance(30) => json!({"secret": "db"}),
        (_, Some("http-url")) => "https://u:p@a.example/?b=c&d".into(),
        (_, Some("absolute-path")) => format!("/{}", text(random)).into(),
        _ if takes("string") => text(random).into(),
        _ if takes("boolean") => random.chance(50).into(),
        _ if takes("number") => (random.below(4_000) as f64 / 1_000.0).into(),
        _ if takes("integer") => (random.below(400) * random.pick(&[0, 1, 1, 60, 3_600, 1_000_000, 1 << 20])).into(),
        _ if takes("array") => (0..random.below(4)).map(|_| value(random, "", &schema["items"])).collect(),
        _ if schema["properties"].is_object() => {
            let mut object = Map::new();
            for (name, schema) in form::properties(schema) {
                object.extend(random.chance(60).then(|| (name.to_owned(), value(random, name, schema))));
            }
            object.into()
        }
        _ => (0..random.below(4)).map(|_| (text(random), value(random, "", &schema["additionalProperties"]))).collect(),
    }
}

/// Creates a random job. Removes the fields that contradict others.
fn create(server: &TestServer, random: &mut Random, seed: u64) -> Value {
    loop {
        let mut job = value(random, "", JobSpec::schema());
        job["name"] = format!("{}{seed}", job["name"].as_str().unwrap()).into();
        let kept = random.pick(&["command", "exec", "http"]);
        job.as_object_mut().unwrap().retain(|name, _| name == kept || !["command", "exec", "http"].contains(&name.as_str()));
        declare_ties(server, &job);
        loop {
            let answer = server.send_json("POST", "/jobs", &job);
            if answer.status == 201 {
                return answer.json();
            }
            let problem = answer.json();
            let field = problem["field"].as_str().unwrap_or_else(|| panic!("{problem}")).split('.').next().unwrap();
            if job.as_object_mut().unwrap().shift_remove(field).is_none() {
                break;
            }
        }
    }
}

/// Creates the jobs and locks that a job names.
fn declare_ties(server: &TestServer, job: &Value) {
    let list = |field: &str| job[field].as_array().into_iter().flatten();
    server.send_json("POST", "/jobs", &json!({"name": "root", "command": "true"}));
    for other in list("after").chain(list("needs")) {
        server.send_json("POST", "/jobs", &json!({"name": other["job"], "command": "true", "after": ["root"]}));
    }
    list("locks").for_each(|lock| server.engine.state().declare_lock(lock.as_str().unwrap()));
}

fn written(job: &Value) -> Map<String, Value> {
    form::properties(JobSpec::schema()).map(|(name, _)| (name.to_owned(), job[name].clone())).collect()
}

fn server_with_targets() -> TestServer {
    let server = TestServer::start();
    for name in ["ops", "pager"] {
        server.send_json("PUT", &format!("/targets/{name}"), &json!({"kind": "slack", "url": "https://example.com/hook"}));
    }
    server
}

/// The paths of all single fields, such as `http.url`, with their schemas.
fn leaves() -> Vec<(String, &'static Value)> {
    let of = |(name, schema): (&str, &'static Value)| match schema["properties"].is_object() {
        true => form::properties(schema).map(|(inner, schema)| (format!("{name}.{inner}"), schema)).collect(),
        false => vec![(name.to_owned(), schema)],
    };
    form::properties(JobSpec::schema()).flat_map(of).collect()
}

fn at<'a>(job: &'a Value, path: &str) -> &'a Value {
    path.split('.').fold(job, |outer, name| &outer[name])
}

/// The fields that docs/api.md says a change of this one takes with it, because they would contradict it.
fn gives_way(path: &str, before: &Value) -> &'static [&'static str] {
    match path.split('.').next().unwrap() {
        "http" if before["http"].is_null() => &["http", "command", "exec", "shell", "stdin", "idle_exit_codes", "container"],
        "container" if before["container"].is_null() => &["container"],
        "command" => &["exec", "http"],
        "exec" => &["command", "http", "shell"],
        "schedule" | "at" | "after" => &["schedule", "at", "after", "business_days"],
        "fan_out" if before["fan_out"].is_null() => &["fan_out"],
        "fan_out" => &["fan_out.shards", "fan_out.each_worker"],
        "retry" => &["retry.backoff_s", "retry.max_backoff_s"],
        _ => &[],
    }
}

/// Returns whether the field has changed.
#[track_caller]
fn assert_only(path: &str, before: &Value, after: &Value) -> bool {
    let may_change =
        |other: &str| other == path || gives_way(path, before).iter().any(|it| other == *it || other.starts_with(&format!("{it}.")));
    for (other, _) in leaves().iter().filter(|(other, _)| !may_change(other)) {
        assert_eq!(at(after, other), at(before, other), "a change of `{path}` has changed `{other}`");
    }
    at(before, path) != at(after, path)
}

#[test]
fn a_patch_or_a_form_changes_only_the_field_that_it_names() {
    let server = server_with_targets();
    let (mut patched, mut typed) = (std::collections::BTreeSet::new(), 0);
    for seed in seeds(20) {
        let (_seed, random) = (OnPanic(seed), &mut Random(seed));
        let (job, other) = (create(&server, random, seed), create(&server, random, seed + 1_000_000));
        let address = format!("/jobs/{}", job["id"]);
        let restore = || assert_eq!(server.send_json("PUT", &address, &without_nulls(written(&job))).status, 200);
        let form_of = |job: &Value| Page::open(&server, &format!("/ui/jobs/{}/edit", job["id"]));
        let donor = form_of(&other);
        for (path, schema) in leaves().iter().filter(|(path, _)| path != "name") {
            let new = value(random, path.rsplit('.').next().unwrap(), schema);
            let patch = path.rsplit('.').fold(new.clone(), |inner, name| json!({name: inner}));
            declare_ties(&server, &patch);
            let answer = server.send_json("PATCH", &address, &patch);
            if answer.status == 200 {
                patched.extend(assert_only(path, &job, &answer.json()).then(|| path.clone()));
                restore();
            } else if path.starts_with("http.") && job["http"].is_object() {
                assert_ne!(answer.json()["code"], "missing_field", "{patch}");
            }
            let form = form_of(&job);
            let has_one = |page: &Page| page.sent().iter().filter(|(name, _)| name == path).count() == 1;
            let is_text = !form::takes(schema, "array") || path == "exec";
            // The form shows times in the zone of the job, and they stay as they are shown.
            let is_moved = path == "time_zone" && ["at", "starts_at", "ends_at"].iter().any(|time| !job[time].is_null());
            // Without its image, the whole container goes.
            let is_removed = path == "container.image" && other["container"].is_null();
            if is_text && !is_moved && !is_removed && has_one(&form) && has_one(&donor) && form.value(path) != donor.value(path) {
                form.with(&[(path, donor.value(path))]).save();
                typed += usize::from(assert_only(path, &job, &server.get(&address).json()));
                restore();
            }
        }
    }
    let nested =
        ["http.url", "http.method", "http.headers", "http.expect_status", "retry.max_attempts", "notify.on", "fan_out.parallel_max"];
    assert!(nested.iter().all(|path| patched.contains(*path)) && typed > 100, "{typed} {patched:?}");
}

fn without_nulls(mut job: Map<String, Value>) -> Value {
    // A `PUT` removes a container only if it names the field.
    job.retain(|name, value| !value.is_null() || name == "container");
    job.into()
}

#[test]
fn an_unchanged_form_changes_nothing_in_either_view_and_makes_an_exact_copy() {
    let server = server_with_targets();
    for seed in seeds(30) {
        let _seed = OnPanic(seed);
        let job = create(&server, &mut Random(seed), seed);
        let id = &job["id"];
        let open = |query: &str| Page::open(&server, &format!("/ui/jobs/{id}/edit{query}"));
        let ways: [&dyn Fn(); 3] =
            [&|| open("").saves(), &|| open("?view=yaml").saves(), &|| open("").press("show", "yaml").press("show", "form").saves()];
        for (way, save) in ways.iter().enumerate() {
            save();
            assert_eq!(written(&server.get(&format!("/jobs/{id}")).json()), written(&job), "way {way}");
        }
        Page::open(&server, &format!("/ui/new?copy={id}")).with(&[("name", &format!("copy-{seed}"))]).saves();
        let mut copy = server.get(&format!("/jobs/by-name/copy-{seed}")).json();
        copy["name"] = job["name"].clone();
        assert_eq!(written(&copy), written(&job), "the copy");
    }
}
