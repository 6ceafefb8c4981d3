//! The YAML view, the copy of a job, and the notifications of a folder.

use serde_json::{Value, json};

use crate::server::TestServer;

use super::page::Page;

fn token(server: &TestServer, grants: &Value) -> String {
    let made = server.send_json("POST", "/tokens", &json!({"name": "t", "grants": grants})).json();
    format!("authorization: Bearer {}", made["token"].as_str().unwrap())
}

#[test]
fn a_switch_of_the_view_keeps_wrong_values_too() {
    let server = TestServer::start();
    let typed = [
        ("name", "a"),
        ("schedule", "0 25 * * *"),
        ("command", "a\n\nb"),
        ("timeout_s", "ten"),
        ("env[0].name", "A"),
        ("kill_grace_s", "90s"),
    ];
    let form = Page::open(&server, "/ui/new").press("show", "yaml").press("show", "form").with(&typed);
    let yaml = form.press("show", "yaml");
    assert!(yaml.status == 200 && yaml.value("yaml").contains("timeout_s: ten"), "{:?}", yaml.sent());
    assert_eq!(yaml.press("show", "form").sent(), form.sent());
}

#[test]
fn errors_in_yaml_name_their_line() {
    let server = TestServer::start();
    let page = |text: &str| Page::open(&server, "/ui/new?view=yaml").with(&[("yaml", text)]);
    let lines = |page: Page| page.errors().iter().map(|error| error.split(':').next().unwrap().to_owned()).collect::<Vec<_>>();
    let wrong = page("name: a\ncommand: x\ntimeout_s: ten\nretry:\n  max_attempts: 2\n  backof: 1\nschedule: never\n");
    assert_eq!(lines(wrong.save()), ["Line 3", "Line 6", "Line 7"]);
    // The form has no place for an unknown field.
    let stays = wrong.press("show", "form");
    assert_eq!(stays.sent(), wrong.sent());
    assert_eq!(lines(stays), ["Line 6"]);
    assert_eq!(lines(page("name: a\nname: b\n").save()), ["Line 2"]);
    assert_eq!(lines(page("name: a\ncommand: x\n---\nname: b\ncommand: y").save()), ["Line 4"]);
    let doubled = |level: usize| format!("a{level}: &a{level} [*a{0}, *a{0}]\n", level - 1);
    let errors = page(&format!("a0: &a0 x\n{}", (1..20).map(doubled).collect::<String>())).save().errors();
    assert!(errors[0].contains("32768 values"), "{errors:?}");
    page("name: a # the name\nexec: [sleep, 5]\ntimeout_s: 10 min\n").saves();
    assert_eq!(server.get("/jobs/1").json()["timeout_s"], 600);
}

#[test]
fn only_an_editor_of_a_job_can_copy_it() {
    let server = TestServer::start();
    server.create("a/one", json!({"env": {"KEY": "hidden value"}}));
    for (role, status) in [(None, 404), (Some("operator"), 403), (Some("editor"), 200)] {
        let grants = role.map(|role| json!({"role": role, "folder": "a"})).into_iter().chain([json!({"role": "editor", "folder": "b"})]);
        let page = Page::open_as(&server, "/ui/new?copy=1", &[&token(&server, &grants.collect())]);
        assert_eq!((page.status, page.html.contains("hidden value")), (status, status == 200), "{role:?}");
    }
    Page::open(&server, "/ui/new?copy=1").saves();
    let copy = server.get("/jobs/2").json();
    assert_eq!((&copy["name"], &copy["env"]["KEY"]), (&json!("a/one-copy"), &json!("hidden value")));
}

fn with_targets() -> TestServer {
    let server = TestServer::start();
    for (name, folders) in [("ops", json!([])), ("of-a", json!(["a"])), ("of-b", json!(["b"]))] {
        let target = json!({"kind": "slack", "url": "https://example.com/hook", "folders": folders});
        assert_eq!(server.send_json("PUT", &format!("/targets/{name}"), &target).status, 201);
    }
    server
}

#[test]
fn the_targets_are_those_of_the_folder_and_of_the_caller() {
    let server = with_targets();
    assert_eq!(Page::open(&server, "/ui/new?folder=a").offered("notify.to"), ["of-a", "ops"]);
    let page = Page::open_as(&server, "/ui/new", &[&token(&server, &json!([{"role": "editor", "folder": "b"}]))]);
    assert_eq!(page.offered("notify.to"), ["of-b", "ops"]);
    let page = page.with(&[("name", "b/one"), ("when", "manual"), ("command", "true"), ("notify.to", "ops"), ("notify.to:none", "yes")]);
    assert_eq!(page.save().errors().len(), 1);
    page.with(&[("notify.to", "ops")]).saves();
    assert_eq!(server.get("/jobs/1").json()["notify"]["to"], json!([]));
}

#[test]
fn a_folder_says_what_it_inherits_and_keeps_its_pause() {
    let server = with_targets();
    let put = |path: &str, folder: Value| assert_eq!(server.send_json("PUT", path, &folder).status, 200);
    put("/folders/a", json!({"notify": {"to": ["ops"], "late_after_s": 300}}));
    put("/folders/a%2Fb", json!({"pause": {"reason": "closed"}}));
    let open = || Page::open(&server, "/ui/folder?folder=a/b");
    let text = open().text();
    assert!(text.contains("ops is told, as set for the folder a.") && text.contains("If empty: 5 min"), "{text}");
    assert_eq!(open().offered("notify.to"), ["of-a", "ops"]);
    let page =
        open().with(&[("notify.to", "of-a"), ("notify.on", "late"), ("notify.after_failures", "0"), ("notify.overdue_after_s", "x")]);
    let refused = page.save();
    assert_eq!((refused.errors().len(), refused.sent()), (2, page.sent()));
    refused.with(&[("notify.after_failures", ""), ("notify.overdue_after_s", "2 h"), ("notify.remind_after_s", "4 h")]).saves();
    assert_eq!(server.get("/folders/a%2Fb").json()["notify"]["remind_after_s"], 14_400);
    let stored = || {
        let folder = server.get("/folders/a%2Fb").json();
        json!([folder["pause"]["reason"], folder["notify"]["to"], folder["notify"]["on"], folder["notify"]["overdue_after_s"]])
    };
    assert_eq!(stored(), json!(["closed", ["of-a"], ["late"], 7_200]));
    assert_eq!(open().press("clear", "yes").status, 303);
    assert_eq!(stored(), json!(["closed", null, null, null]));
    let below = Page::open_as(&server, "/ui/folder?folder=a/b", &[&token(&server, &json!([{"role": "editor", "folder": "a/b"}]))]).text();
    assert!(below.contains("A folder above that you can’t see") && !below.contains("5 min"), "{below}");
}
