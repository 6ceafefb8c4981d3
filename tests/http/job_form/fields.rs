//! The fields of the job form, and its errors.

use serde_json::{Value, json};

use crate::server::TestServer;

use super::page::Page;

fn new(server: &TestServer) -> Page<'_> {
    Page::open(server, "/ui/new").with(&[("name", "a/one"), ("schedule", "@daily"), ("command", "true")])
}

#[test]
fn units_and_times_are_read_and_shown_as_people_write_them() {
    let server = TestServer::start();
    let typed = [
        ("time_zone", "Asia/Tokyo"),
        ("timeout_s", "1 h 30 min"),
        ("memory_max_bytes", "512 MB"),
        ("max_output_bytes", "2 MiB"),
        ("success_exit_codes", "0, 24"),
        ("retry.max_attempts", "3"),
        ("ends_at", "2030-01-31T09:00"),
    ];
    new(&server).with(&typed).saves();
    let job = server.get("/jobs/1").json();
    let saved: Value = ["timeout_s", "memory_max_bytes", "success_exit_codes", "ends_at"].iter().map(|name| job[name].clone()).collect();
    assert_eq!(saved, json!([5_400, 512_000_000, [0, 24], "2030-01-31T00:00:00Z"]));
    // The zone of the reader does not matter.
    let page = Page::open_as(&server, "/ui/jobs/1/edit", &["cookie: zone=America/Lima"]);
    typed.iter().for_each(|(name, text)| assert_eq!(page.value(name), *text));
    let text = page.text();
    for words in ["Stops after 1 h 30 min · succeeds with 0, 24 · 3 attempts", "In the job’s time zone: Asia/Tokyo", "Europe/Berlin"] {
        assert!(text.contains(words), "{words}: {text}");
    }
    assert!(!text.contains("null") && !text.contains('`'), "{text}");
}

#[test]
fn all_errors_come_at_once_at_their_fields_and_nothing_typed_is_lost() {
    let server = TestServer::start();
    server.create("a/one", json!({}));
    let page = new(&server).press("add_row", "env").with(&[
        ("schedule", "0 25 * * *"),
        ("time_zone", "Mars/Olympus"),
        ("command", "\n\necho <b>"),
        ("timeout_s", "ten"),
        ("retry.backoff_s", "1 h"),
        ("retry.max_backoff_s", "1 min"),
        ("memory_max_bytes", "1 kB"),
        ("env[0].name", "CHRONO_FLOW_X"),
        ("env[1].value", "no name"),
        ("labels[0].name", "a=b"),
    ]);
    let refused = page.save();
    let errors = refused.errors();
    let labels: Vec<&str> = errors.iter().map(|error| error.split(':').next().unwrap()).collect();
    let variables = "Environment variables";
    let expected = ["Name", "Schedule", "Time zone", "Labels", variables, variables, "Memory", "Stop a run after", "Longest wait"];
    assert_eq!((refused.status, labels), (422, expected.to_vec()), "{errors:#?}");
    assert!(errors[6].contains("allowed: 1 MiB to 1 PiB"), "{errors:#?}");
    assert_eq!(refused.sent(), page.sent());
    assert_eq!(refused.html.matches("class=\"why\"").count(), expected.len());
    assert_eq!(refused.html.matches("<details class=\"fold\" open").count(), 4);
    assert!(refused.html.contains("<mark>25</mark>"));
    assert_eq!(Page::open(&server, "/ui/new").save().errors().len(), 3, "the name, the schedule and the command");
}

#[test]
fn a_new_shebang_fills_in_the_shell_and_an_old_one_is_only_warned_of() {
    let server = TestServer::start();
    let page = new(&server).with(&[("command", "#!/usr/bin/env bash\na | b")]).press("show", "form");
    assert!(page.value("shell") == "bash" && page.text().contains("[pipe_hides_failure]"), "{}", page.text());
    assert!(!page.with(&[("ignore_warnings", "pipe_hides_failure")]).press("show", "form").text().contains("A failure of"));
    new(&server).with(&[("command", "#!/bin/bash -e\nfalse")]).saves();
    assert_eq!(server.get("/jobs/1").json()["shell"], "/bin/bash -e");

    server.create("a/old", json!({"command": "#!/bin/bash -e\nfalse"}));
    Page::open(&server, "/ui/jobs/2/edit").with(&[("timeout_s", "5")]).saves();
    assert_eq!(server.get("/jobs/2").json()["shell"], Value::Null);
    assert!(Page::open(&server, "/ui/jobs/2/edit").text().contains("[ignored_shebang]"));
}

#[test]
fn the_input_of_another_choice_is_dropped_only_on_request() {
    let server = TestServer::start();
    new(&server).saves();
    let request = [("what", "http"), ("http.url", "hook"), ("http.url:kind", "secret"), ("when", "manual")];
    let page = Page::open(&server, "/ui/jobs/1/edit").with(&request);
    for refused in [page.save(), page.press("show", "yaml")] {
        assert_eq!((refused.status, refused.errors().len(), refused.sent()), (422, 2, page.sent()), "{:?}", refused.errors());
    }
    assert_eq!(server.get("/jobs/1").json()["revision"], 1);
    page.with(&[("discard", "command"), ("discard", "schedule")]).saves();
    let job = server.get("/jobs/1").json();
    assert_eq!((&job["http"]["url"], &job["command"], &job["schedule"]), (&json!({"secret": "hook"}), &Value::Null, &Value::Null));
}

#[test]
fn rows_are_added_and_removed_without_scripts_and_take_any_value() {
    let server = TestServer::start();
    let page = new(&server).with(&[("env[0].name", "A"), ("env[0].value", "\n a=b \nc")]).press("add_row", "env").press("add_row", "env");
    assert!(page.html.contains("autofocus") && page.html.contains("<details class=\"fold\" open"));
    let page = page.with(&[("env[1].name", "GONE"), ("env[2].name", "A"), ("env[2].kind", "secret"), ("env[2].value", "db")]);
    let page = page.press("remove_row", "env[1]").press("add_row", "parameters");
    let page = page.with(&[("parameters[0].name", "EMPTY"), ("parameters[1].name", "DAY"), ("parameters[1].kind", "unset")]);
    assert_eq!(page.save().errors(), ["Environment variables: A has two rows."]);
    assert_eq!(server.get("/jobs/1").status, 404);
    page.with(&[("env[2].name", "B")]).saves();
    let job = server.get("/jobs/1").json();
    assert_eq!(job["env"], json!({"A": "\n a=b \nc", "B": {"secret": "db"}}));
    assert_eq!(job["parameters"], json!({"EMPTY": "", "DAY": null}));
}

#[test]
fn edges_needs_locks_and_a_fan_out_have_controls_of_their_own() {
    let server = TestServer::start();
    server.engine.state().declare_lock("db");
    for (name, after) in [("import", json!([])), ("a/first, really", json!(["import"])), ("a/check", json!(["import"]))] {
        assert_eq!(server.send_json("POST", "/jobs", &json!({"name": name, "command": "true", "after": after})).status, 201);
    }
    let typed = [
        ("when", "after"),
        ("schedule", ""),
        ("after[0].name", "a/first, really"),
        ("after[1].name", "a/check"),
        ("after[1].value", "failure"),
        ("needs[0].name", "import"),
        ("locks[0].name", "db"),
        ("priority", "-5"),
        ("wait_max_s", "10 min"),
        ("fan_out.parallel_max", "2"),
        ("fan_out.failures_max", "0"),
    ];
    let refused = new(&server).press("add_row", "after").with(&typed).save();
    let errors = refused.errors();
    assert!(errors.len() == 1 && errors[0].starts_with("Shards"), "{errors:#?}");
    let rest = [("needs[0].value", "2 h"), ("fan_out.shards", "8")];
    refused.with(&rest).saves();
    let job = server.get("/jobs/4").json();
    assert_eq!(job["after"], json!(["a/first, really", {"job": "a/check", "on": "failure"}]));
    assert_eq!((&job["needs"], &job["locks"]), (&json!([{"job": "import", "within_s": 7_200}]), &json!(["db"])));
    let page = Page::open(&server, "/ui/jobs/4/edit");
    typed.iter().chain(&rest).for_each(|(name, text)| assert_eq!(page.value(name), *text));
    page.with(&[("needs[0].value", ""), ("notify.remind_after_s", "4 h")]).saves();
    let job = server.get("/jobs/4").json();
    assert_eq!((&job["needs"], &job["notify"]["remind_after_s"]), (&json!([{"job": "import"}]), &json!(14_400)));
    assert_eq!(Page::open(&server, "/ui/jobs/4/edit").value("needs[0].value"), "");
    assert!(server.get("/ui/jobs/4").text().contains("for its newest due time"));
}

#[test]
fn a_pause_during_the_edit_stays() {
    let server = TestServer::start();
    new(&server).saves();
    let page = Page::open(&server, "/ui/jobs/1/edit").with(&[("command", "mine")]);
    assert_eq!(server.send_json("PATCH", "/jobs/1", &json!({"is_enabled": false})).status, 200);
    let late = page.press("show", "yaml").save();
    assert_eq!(late.status, 412);
    late.saves();
    let job = server.get("/jobs/1").json();
    assert_eq!((&job["command"], &job["is_enabled"]), (&json!("mine"), &json!(false)));
}

#[test]
fn a_form_of_release_2_keeps_the_values_that_it_could_not_show() {
    let server = TestServer::start();
    let job = server.create("a", json!({"command": null, "exec": ["printf", "a\nb", ""], "env": {"A": "1\r\nB=2"}}));
    let headers = ["content-type: application/x-www-form-urlencoded", &format!("origin: http://{}", server.address)];
    let form = "name=a&command=&exec=printf%0D%0Aa%0D%0Ab%0D%0A%0D%0A&env=A%3D1%0D%0AB%3D2%0D%0A&notify.to=&http.method=GET&timeout_s=5";
    assert_eq!(server.send("POST", "/ui/save?id=1", &headers, &format!("{form}&colour=red")).status, 422);
    assert_eq!(server.send("POST", "/ui/save?id=1", &headers, form).status, 303);
    let saved = server.get("/jobs/1").json();
    assert_eq!((&saved["exec"], &saved["env"], &saved["timeout_s"]), (&job["exec"], &job["env"], &json!(5)));
}

#[test]
fn a_job_with_an_image_needs_no_command() {
    let server = TestServer::start();
    let form = || Page::open(&server, "/ui/new").with(&[("name", "a"), ("when", "manual")]);
    assert!(form().with(&[("command", "x"), ("container.network", "none")]).save().errors()[0].contains("Image: Fill this in."));
    assert!(form().with(&[("container.image", "a:1"), ("container.args", "--to b")]).save().errors()[0].contains("its own line"));
    form().with(&[("container.image", " a:1 "), ("container.args", "--to\nb, c"), ("container.login.secret", "hub")]).saves();
    let edit = || Page::open(&server, "/ui/jobs/1/edit");
    edit().saves();
    let job = server.get("/jobs/1").json();
    let saved = ["image", "args", "login"].map(|name| &job["container"][name]);
    assert_eq!(json!([job["command"], saved]), json!([null, ["a:1", ["--to", "b, c"], {"secret": "hub"}]]));

    let emptied = edit().with(&[("container.image", ""), ("container.args", ""), ("container.login.secret", "")]);
    assert!(emptied.save().errors()[0].contains("Type the command"));
    emptied.with(&[("command", "x")]).saves();
    assert!(server.get("/jobs/1").json()["container"].is_null());
}
