//! Tests of the page of a job: its head, its versions, and the form that runs it with parameters.

use serde_json::{Value, json};

use crate::teams::{Caller, Teams, path};

#[track_caller]
fn has(text: &str, parts: &[&str]) {
    parts.iter().for_each(|part| assert!(text.contains(part), "`{part}` is not in: {text}"));
}

#[test]
fn the_head_says_what_a_job_does_and_who_is_told_within_the_readers_rights() {
    let teams = Teams::start();
    let admin = teams.admin();
    admin.send("PUT", "/targets/pager", json!({"kind": "slack", "url": "http://127.0.0.1:1/"})).expect(201);
    admin.send("PUT", "/folders/shop", json!({"notify": {"to": ["pager"], "after_failures": 3}})).expect(200);
    let (description, selector) = ("First line\nSee https://wiki.example/a.", json!({"zone": "moon"}));
    for job in [
        json!({"name": "shop/eu/one", "command": "echo hello", "description": description, "worker_selector": selector}),
        json!({"name": "two", "exec": ["echo", "a b"], "at": "2099-01-31T08:00:00Z"}),
        json!({"name": "three", "http": {"method": "POST", "url": "https://example.com/ping?token=hush-hush"}}),
    ] {
        admin.send("POST", "/jobs", job).expect(201);
    }
    let one = admin.get("/ui/jobs/1").text;
    has(&one, &["<pre>echo hello</pre>", "First line\nSee <a href=\"https://wiki.example/a\"", "zone=moon", "None is ready"]);
    has(&one, &["<bdi>pager</bdi>, as set on the folder <bdi>shop</bdi>", "3 failures in a row"]);
    has(&admin.get("/ui/jobs/2").text, &["<pre>echo 'a b'</pre>", "Once, at 31 Jan 2099", "Nobody"]);
    let request = admin.get("/ui/jobs/3").text;
    assert!(request.contains("POST https://example.com/ping") && !request.contains("hush-hush"), "{request}");
    let inner = teams.caller(&[("viewer", "shop/eu")]).get("/ui/jobs/1").text;
    assert!(inner.contains("Others, as set on the folder") && !inner.contains("pager"), "{inner}");
}

#[test]
fn the_definition_is_yaml_and_changes_of_a_script_are_shown_by_line() {
    let teams = Teams::start();
    let admin = teams.admin();
    let script: String = (1..=20).map(|number| format!("step {number}\n")).collect();
    let job = admin.send("POST", "/jobs", json!({"name": "one", "command": script, "retry": {"max_attempts": 3}})).expect(201);
    let definition = admin.get("/ui/jobs/1/definition").text;
    has(&definition, &["<b>command:</b> |\n  step 1\n  step 2\n", "<b>retry:</b>\n  max_attempts: 3\n</pre>", "/ui/export?job=1"]);

    let changed = script.replace("step 5\n", "step five\n").replace("step 16\n", "");
    admin.send("PATCH", &path(&job), json!({"command": changed, "timeout_s": 60})).expect(200);
    admin.send("PATCH", &path(&job), json!({"is_enabled": false})).expect(200);
    let page = admin.get("/ui/jobs/1/changes").text;
    has(&page, &["<b>Paused</b>", "<b>Changed command, timeout_s</b>", "<b>Created</b>"]);
    let second = page.split("<li>").find(|version| version.contains("Changed command")).unwrap();
    has(second, &["<del>  step 5</del><ins>  step five</ins><span>  step 6</span>", "<del>  step 16</del>", "<ins>timeout_s: 60</ins>"]);
    assert!(second.matches("<del>").count() == 2 && !second.contains("step 10"), "{second}");
}

/// The parameters of all runs, newest first.
fn parameters(caller: &Caller) -> Vec<Value> {
    caller.get("/runs").expect(200).as_array().unwrap().iter().map(|run| run["parameters"].clone()).collect()
}

#[test]
fn a_job_with_parameters_starts_only_with_the_values_of_its_form() {
    let teams = Teams::start();
    let admin = teams.admin();
    let job = json!({"name": "etl/load", "command": "true", "parameters": {"DAY": null, "MODE": "full"}});
    let job = admin.send("POST", "/jobs", job).expect(201);
    admin.send("POST", "/jobs", json!({"name": "plain", "command": "true"})).expect(201);
    has(&admin.get("/ui/jobs/1").text, &["href=\"/ui/jobs/1/run\"", "Run now…"]);
    has(&admin.form("/ui/do", "do=run&job=1").text, &["name=\"value.DAY\" value=\"\"", "name=\"value.MODE\" value=\"full\""]);
    let start = |fields: &str| admin.form("/ui/do", &format!("do=start&job=1&back=/ui/jobs/1/run&{fields}"));
    for (fields, why) in [
        ("value.DAY=&value.MODE=typed", "needs a value. Enter one"),
        ("value.DAY=1&unset=DAY&value.MODE=typed", "Remove one of the two"),
        ("value.DAY=1&value.GONE=typed", "no longer declares"),
        ("value.DAY=%00&value.MODE=typed", "DAY"),
    ] {
        let answer = start(fields);
        assert_eq!(answer.status, 422, "{fields}");
        has(&answer.text, &[why, "typed"]);
    }
    let viewer = teams.caller(&[("viewer", "etl"), ("operator", "other")]);
    assert_eq!([viewer.get("/ui/jobs/1/run").status, viewer.form("/ui/do", "do=start&job=1&value.DAY=1").status], [403, 403]);
    assert_eq!(parameters(&admin), [] as [Value; 0]);

    start("value.DAY=&unset=DAY&value.MODE=");
    start("value.DAY=a%0D%0Ab&value.MODE=quick");
    assert_eq!(parameters(&admin), [json!({"DAY": "a\nb", "MODE": "quick"}), json!({"MODE": ""})]);

    let run = admin.get("/runs").expect(200)[0]["id"].as_str().unwrap().to_owned();
    has(&admin.get(&format!("/ui/jobs/1/run?from={run}")).text, &["\na\nb</textarea>", "value=\"quick\""]);
    assert_eq!(admin.get(&format!("/ui/jobs/2/run?from={run}")).status, 400);
    has(&admin.form("/ui/do", "do=run&job=1&job=2").text, &["with the defaults of its parameters"]);
    has(&admin.form("/ui/do", "do=run&job=1&job=2&sure=yes").text, &["1 of 2 jobs", "<code>DAY</code> has no default"]);
    assert_eq!(parameters(&admin).len(), 3);
    has(&admin.get(&format!("/ui{}/delete", path(&job))).text, &["It starts no more runs"]);

    let job = admin.send("POST", "/jobs", json!({"name": "lines", "command": "true", "parameters": {"TEXT": "a\r\nb\rc"}})).expect(201);
    admin.form("/ui/do", &format!("do=start&job={}&value.TEXT=a%0D%0Ab%0D%0Ac", job["id"]));
    let kept = admin.get(&format!("{}/runs", path(&job))).expect(200);
    assert_eq!(kept[0]["parameters"]["TEXT"], "a\r\nb\rc", "the browser has changed the line breaks, not the user");
}
