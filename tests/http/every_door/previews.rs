//! Calls each preview, check and dry run, and then its change. Both must refuse the same callers, with the same words.

use chrono_flow_http::routes;
use chrono_flow_test_support::api::{Api, Response};
use chrono_flow_test_support::server::Place;
use serde_json::{Value, json};

use super::callers::{FORM, PASSED_ON};
use super::objects::{leap_day, send};

/// These look only at a schedule, and have no change of their own. The test of all routes calls them.
const OF_SCHEDULES: [&str; 2] = ["/schedules/preview", "/ui/preview"];

/// Each caller has these roles, each on a folder.
const CALLERS: [&[(&str, &str)]; 6] = [
    &[("editor", "a")],
    &[("editor", "a"), ("viewer", "b")],
    &[("editor", "a"), ("operator", "b")],
    &[("editor", "a"), ("editor", "b")],
    &[("operator", "a"), ("editor", "c")],
    &[("owner", "c")],
];

struct Caller<'a> {
    api: &'a Api,
    bearer: String,
}

impl Caller<'_> {
    fn with<'a>(api: &'a Api, roles: &[(&str, &str)]) -> Caller<'a> {
        let grants = Vec::from_iter(roles.iter().map(|(role, folder)| json!({"role": role, "folder": folder})));
        let made = send(api, "POST", "/tokens", json!({"name": "t", "grants": grants}));
        Caller { api, bearer: format!("Bearer {}", made["token"].as_str().unwrap()) }
    }

    fn send(&self, method: &str, path: &str, body: &Value) -> Response {
        self.api.call(method, path, &[PASSED_ON, ("authorization", &self.bearer)], Some(&body.to_string()))
    }
}

/// None if the guard has let the request pass.
fn refusal(problem: &Value) -> Option<(u64, String)> {
    let status = problem["status"].as_u64().filter(|status| [403, 404].contains(status))?;
    Some((status, problem["detail"].to_string()))
}

fn refusal_in(answer: &Response) -> Option<(u64, String)> {
    if answer.status < 400 { None } else { refusal(&answer.json()) }
}

/// A job in `b` with a timer, and the other objects that a job in `a` can name.
fn fill_b(api: &Api) -> Value {
    let hidden = api.create(json!({"name": "b/remind", "command": "true", "parameters": {"EMAIL": null}}));
    send(api, "PUT", &format!("/jobs/{}/timers/k", hidden["id"]), json!({"at": "in 1d", "parameters": {"EMAIL": "kim@shop.example"}}));
    send(api, "PUT", "/locks/b%2Flock", json!({}));
    send(api, "PUT", "/calendars/b%2Fdays", json!({}));
    send(api, "PUT", "/targets/chat", json!({"kind": "slack", "url": "https://example.com/hidden", "folders": ["b"]}));
    hidden
}

fn guess(pattern: &str) -> Value {
    json!({"after": ["b/remind"], "parameters": {"EMAIL": {"pattern": pattern}}})
}

fn job_with(name: &str, fields: &Value) -> Value {
    let mut job = json!({"name": name, "command": "true"});
    job.as_object_mut().unwrap().extend(fields.as_object().unwrap().clone());
    job
}

#[test]
fn the_previews_of_a_job_are_refused_like_its_change() {
    let known = ["/jobs/check", "/jobs/{id}/preview", OF_SCHEDULES[0], OF_SCHEDULES[1]];
    for (_, pattern, _) in routes().filter(|(_, pattern, _)| pattern.ends_with("/preview") || pattern.ends_with("/check")) {
        assert!(known.contains(&pattern), "compare {pattern} with its change");
    }
    let place = Place::new();
    let server = place.start();
    let api = server.api();
    fill_b(&api);
    api.create_manual("b/other", "true");
    let edits = [
        json!({"command": "false"}),
        guess("k.*"),
        guess("x.*"),
        json!({"after": ["b/none"]}),
        json!({"needs": [{"job": "b/remind"}]}),
        json!({"locks": ["b/lock"]}),
        json!({"schedule": "@daily", "calendar": "b/days"}),
        json!({"notify": {"to": ["chat"]}}),
    ];
    let mut refused = 0;
    for (number, roles) in CALLERS.into_iter().enumerate() {
        let caller = Caller::with(&api, roles);
        let moved = json!({"name": format!("b/moved-{number}")});
        for (place, edit) in edits.iter().chain([&moved]).enumerate() {
            let name = format!("a/{number}-{place}");
            let path = format!("/jobs/{}", api.create_manual(&name, "true")["id"]);
            let (job, case) = (job_with(&name, edit), format!("{edit} by {roles:?}"));
            let preview = caller.send("POST", &format!("{path}/preview"), &job);
            let change = caller.send("PUT", &path, &job);
            assert_eq!(refusal_in(&preview), refusal_in(&change), "{case}");
            assert_eq!(preview.status == 409, change.status == 409, "{case}");
            refused += usize::from(change.status == 403);

            // A check finds the job by its name.
            for name in [format!("a/new-{number}-{place}"), name, "b/other".to_owned()] {
                let job = job_with(&name, edit);
                let checked = caller.send("POST", "/jobs/check", &json!({"jobs": [job]})).expect(200);
                if name == "b/other" && roles.contains(&("editor", "b")) {
                    continue;
                }
                let change = caller.send("PUT", &format!("/jobs/by-name/{}", job["name"].as_str().unwrap().replace('/', "%2F")), &job);
                // If the path names a job that the caller may only see, the router refuses first, in its own words.
                let status = |refusal: Option<(u64, String)>| refusal.map(|(status, _)| status);
                assert_eq!(status(refusal(&checked["errors"][0])), status(refusal_in(&change)), "{name}: {case}");
            }
        }
    }
    assert!(refused > 20, "{refused}");
}

#[test]
fn no_preview_confirms_a_guess_of_a_hidden_timer() {
    let place = Place::new();
    let server = place.start();
    let api = server.api();
    // This step has lost its parent. A pause does not bind the name to the new job.
    let deleted = api.create(json!({"name": "b/remind", "command": "true"}));
    let orphan = api.create(json!({"name": "a/orphan", "command": "true", "after": ["b/remind"], "parameters": {"EMAIL": null}}));
    api.call("DELETE", &format!("/jobs/{}?force=true", deleted["id"]), &[], None).expect(204);
    fill_b(&api);
    let editor = Caller::with(&api, CALLERS[0]);
    let origin = format!("http://{}", server.address());

    for job in [api.create_manual("a/x", "true"), orphan] {
        let answers = ["k.*", "x.*"].map(|pattern| {
            let mut edit = job_with(job["name"].as_str().unwrap(), &guess(pattern));
            edit["is_enabled"] = json!(false);
            let form = |fields: &[(&str, &str)]| form_urlencoded::Serializer::new(String::new()).extend_pairs(fields).finish();
            let headers = [FORM, PASSED_ON, ("origin", &origin), ("authorization", &editor.bearer)];
            let plan = api.form("/ui/import", &headers, &form(&[("format", "documents"), ("text", &edit.to_string())]));
            let checked = editor.send("POST", "/jobs/check", &json!({"jobs": [edit]}));
            // The warning would tell that the hidden job has this parameter.
            assert!(!plan.text.contains("step_refuses_values") && !checked.text.contains("step_refuses_values"), "{}", checked.text);
            let preview = editor.send("POST", &format!("/jobs/{}/preview", job["id"]), &edit);
            (preview.status, preview.text, checked.text, plan.status)
        });
        assert_eq!(answers[0], answers[1]);
    }
}

#[test]
fn a_dry_run_is_refused_like_its_change() {
    let place = Place::new();
    let server = place.start();
    let api = server.api();
    let mut outcomes = Vec::new();
    for (number, roles) in CALLERS.into_iter().enumerate() {
        let caller = Caller::with(&api, roles);
        let root = api.create(json!({"name": format!("a/{number}"), "command": "true", "schedule": "0 0 29 2 *"}));
        api.create(json!({"name": format!("b/{number}"), "command": "true", "after": [root["name"]]}));

        let (path, mut dry) = (format!("/jobs/{}/backfills", root["id"]), leap_day());
        dry["dry_run"] = json!(true);
        let page = format!("/ui/jobs/{}/backfill?from=2024-02-01T00:00:00Z&until=2024-03-02T00:00:00Z&only=all", root["id"]);
        let page = api.call("GET", &page, &[PASSED_ON, ("authorization", &caller.bearer)], None);
        let (preview, change) = (caller.send("POST", &path, &dry), caller.send("POST", &path, &leap_day()));
        assert_eq!((refusal_in(&preview), page.status < 400), (refusal_in(&change), change.status < 400), "{roles:?}");
        outcomes.push(change.status);

        let path = format!("/calendars/b%2F{number}");
        let (preview, change) = (caller.send("PUT", &format!("{path}?dry_run=true"), &json!({})), caller.send("PUT", &path, &json!({})));
        assert_eq!(refusal_in(&preview), refusal_in(&change), "{roles:?}");
        outcomes.push(change.status);
    }
    assert_eq!(outcomes, [403, 403, 403, 403, 201, 403, 201, 201, 403, 403, 404, 403]);
}
