//! Stored secrets on one server: by the client, the API and the page.

use std::fs;
use std::io::Write;

use chrono_flow_test_support::api::Api;
use chrono_flow_test_support::backups::files_with;
use chrono_flow_test_support::inbox::{Inbox, Manner};
use chrono_flow_test_support::long_run::LongRun;
use serde_json::{Value, json};

use crate::server::{Place, eventually};
use crate::shell::Shell;
use crate::teams::Teams;
use crate::terminal::Terminal;

fn set(api: &Api, path: &str, value: &str) -> Value {
    api.call("PUT", &format!("/secrets/{path}"), &[], Some(&json!({"value": value}).to_string())).expect(201)
}

/// A job that prints its secret in capitals, which the mask does not know.
fn reader(api: &Api, job: &str, secret: &str) -> Value {
    api.put(json!({"name": job, "command": "printf %s \"$DB\" | tr a-z A-Z", "env": {"DB": {"secret": secret}}}))
}

/// The ended run, with its `output`.
fn run(api: &Api, job: &Value) -> Value {
    let id = api.run_now(job, None)["id"].as_str().unwrap().to_owned();
    api.wait_ended(&id);
    let mut run = api.get(&format!("/runs/{id}")).expect(200);
    run["output"] = api.output(&id).into();
    run
}

fn write(place: &Place, path: &str, text: &str) {
    let path = place.path("secrets").join(path);
    fs::create_dir_all(path.parent().unwrap()).unwrap();
    fs::write(path, text).unwrap();
}

#[test]
fn the_nearest_secret_wins_a_file_wins_a_tie_and_the_run_records_which() {
    let place = Place::new();
    write(&place, "a/db", "file in a");
    let server = place.start_with(&["--secrets-dir", "secrets"], &[]);
    let api = server.api();
    let [top, _, inner] = ["db", "a/db", "a/b/db"].map(|path| set(&api, path, &format!("stored as {path}"))["changed_at"].clone());
    let job = reader(&api, "moves", "db");
    for (name, output, source) in [
        ("a/b/c/job", "STORED AS A/B/DB", json!({"path": "a/b/db", "source": "stored", "changed_at": inner})),
        ("a/bb/job", "FILE IN A", json!({"path": "a/db", "source": "file", "changed_at": null})),
        ("a/b//job", "STORED AS DB", json!({"path": "db", "source": "stored", "changed_at": top})),
    ] {
        let run = run(&api, &api.patch(&job, json!({"name": name})));
        assert_eq!((&run["output"], &run["secrets"], &run["parameters"]), (&json!(output), &json!([source]), &json!({})));
        let (id, path) = (run["id"].as_str().unwrap(), source["path"].as_str().unwrap());
        assert!(Shell::new(&server).ok(&["run", "show", id]).contains(&format!(" {path} ({}", source["source"].as_str().unwrap())));
        assert!(api.get(&format!("/ui/runs/{id}")).text.contains(&format!("<code><bdi>{path}</bdi>")));
    }
}

#[test]
fn a_value_comes_from_a_pipe_a_file_a_hidden_prompt_or_the_page() {
    let place = Place::new();
    let server = place.start();
    let (shell, api) = (Shell::new(&server), server.api());
    let job = reader(&api, "a/job", "db");
    let value = || run(&api, &job)["output"].clone();
    let piped = |flags: &[&str], input| shell.run_with_input(&[&["secret", "set", "a/db"], flags].concat(), input);
    assert_eq!(piped(&[], " two words \r\n").out, "secret `a/db` saved; used by a/job\n");
    assert!(piped(&[], "\n").err.contains("it is empty"));
    assert_eq!(value(), " TWO WORDS ");
    write(&place, "key", "one\ntwo\n");
    piped(&["--exact", "--file", place.path("secrets/key").to_str().unwrap()], "");
    assert_eq!(value(), "ONE\nTWO\n");

    for (keys, code) in [("x\x15horsü\x7fe\rpasted\r", 0), ("horse\x03", 2), ("horse\x1b[D\r", 2)] {
        let (mut terminal, mut keyboard) = Terminal::with_keyboard(shell.command(&["secret", "set", "a/db"]));
        terminal.shows("Value (hidden):");
        keyboard.write_all(keys.as_bytes()).unwrap();
        assert!(terminal.end() == code && !terminal.written().contains("hors"), "{}", terminal.written());
    }
    assert_eq!(value(), "HORSE\nPASTED");

    let origin = format!("http://{}", server.address());
    let form = |referer: &str, path: &str| {
        let headers = [
            ("origin", origin.as_str()),
            ("referer", &format!("{origin}{referer}")),
            ("content-type", "application/x-www-form-urlencoded"),
        ];
        api.form("/ui/secrets", &headers, &format!("path={path}&secret_value=a%0D%0Ahorse%0D%0A"))
    };
    form("/ui/secrets", "a/db");
    assert_eq!(value(), "A\nHORSE");
    for refused in ["/ui/secrets", "/ui/"].map(|referer| form(referer, "a/.db")) {
        assert!(refused.status == 422 && refused.text.contains("a/.db") && !refused.text.contains("horse"), "{}", refused.text);
    }
    let long = json!({"value": "horse".repeat(14_000)}).to_string();
    for body in
        [r#"{"value": ["horse"]}"#, r#"{"value": "horse\u0000"}"#, r#"{"value": horse}"#, r#"{"valeu": "horse"}"#, "horse", "{}", &long]
    {
        let refused = api.call("PUT", "/secrets/a/db", &[], Some(body));
        assert!([400, 422].contains(&refused.status) && !refused.text.contains("horse"), "{}", refused.text);
    }
}

#[test]
fn a_team_sees_the_secrets_that_it_can_use_and_deletes_a_used_one_only_by_force() {
    let place = Place::new();
    let server = place.start();
    let (admin, api) = (Shell::new(&server), server.api());
    assert_eq!(set(&api, "a/db", "horse")["warnings"], Value::Null, "there is no other team yet");
    let job = reader(&api, "a/job", "db");
    for name in ["a/mail", "b/mail"] {
        reader(&api, name, "smtp");
    }
    set(&api, "smtp", "horse");
    api.call("PUT", "/targets/ops", &[], Some(r#"{"kind": "slack", "url": {"secret": "smtp"}}"#)).expect(201);
    let is_warned = || admin.run_with_input(&["secret", "set", "b/db"], "horse").err.contains("[shared_user]");
    eventually("the teams share the user of the server", || is_warned().then_some(()));

    let token = admin.ok(&["token", "create", "team", "--role", "editor", "--folder", "a"]);
    let team = Shell::new(&server).env("CHRONO_FLOW_TOKEN", token.trim());
    let listed = team.json(&["secret", "list"]);
    let seen = Value::from_iter(listed.as_array().unwrap().iter().map(|it| json!([it["path"], it["jobs"], it["job_count"]])));
    assert_eq!(seen, json!([["a/db", ["a/job"], 1], ["smtp", ["a/mail"], 1]]));
    assert!(team.run_with_input(&["secret", "set", "db"], "x").err.contains("Did you mean `a/db`?"));
    for path in ["smtp", "b/db", "b/none"] {
        assert!(team.run(&["secret", "delete", "--force", path]).err.contains("needs the role `editor`"));
    }
    assert!(admin.fails(1, &["secret", "delete", "smtp"]).contains("used by a/mail, b/mail, target ops"));
    assert_eq!(admin.run_with_input(&["apply", "-f", "-", "--prune", "/", "--yes"], &admin.ok(&["export"])).code, 0);
    assert_eq!(run(&api, &job)["output"], "HORSE");
    team.ok(&["secret", "delete", "--force", "a/db"]);
    assert!(run(&api, &job)["error"].as_str().unwrap().contains("no such secret is stored"));

    assert!(api.call("PATCH", "/folders/b", &[], Some(r#"{"policy": {"runs_max": 9}}"#)).text.contains("[shared_user]"));
    api.call("PATCH", "/folders/a", &[], Some(r#"{"policy": {"workers": {"team": "a"}}}"#)).expect(200);
    assert!(!is_warned());
}

#[test]
fn a_mistyped_name_is_a_warning_unless_a_worker_may_have_the_file() {
    let place = Place::new();
    write(&place, "a/database2", "file");
    let server = place.start_with(&["--secrets-dir", "secrets"], &[]);
    let api = server.api();
    set(&api, "a/database", "horse");
    let warning = |job, name| Some(reader(&api, job, name)["warnings"][0].as_str()?.to_owned());
    assert!(eventually("the worker has listed its files", || warning("a/job", "databse")).contains("Did you mean `database`?"));
    assert_eq!([warning("a/b/job", "database"), warning("a/b/job", "database2")], [None, None]);
    assert!(warning("b/job", "database2").unwrap().contains("`chrono-flow secret set b/database2`"));
    assert_eq!(set(&api, "a/database2", "horse")["warning_details"][0]["code"], "file_wins");
    let origin = format!("http://{}", server.address());
    let browser = [("origin", origin.as_str()), ("content-type", "application/x-www-form-urlencoded")];
    let plan = api.form("/ui/import", &browser, "format=documents&text={name:+c,+command:+x,+env:+{A:+{secret:+none}}}");
    assert!(plan.text.contains("[unknown_secret]"), "{}", plan.text);
    let apply = |more: &str| {
        let file = format!("[{{name: c, command: x, env: {{A: {{secret: none}}}}, {more}}}, {{name: d, command: x}}]");
        let warns = |flag| Shell::new(&server).run_with_input(&["apply", "-f", "-", flag], &file).err.contains("[unknown_secret]");
        let is_foreseen = warns("--dry-run");
        assert_eq!(warns("--yes"), is_foreseen, "{more}");
        is_foreseen
    };
    assert_eq!(
        ["", "worker_selector: {comes: later}", "timeout_s: 5", "ignore_warnings: [unknown_secret]"].map(apply),
        [true, false, true, false]
    );
}

#[test]
fn requests_values_retries_and_kept_runs_leave_no_value_behind() {
    let place = Place::new();
    let mut server = place.start_with(&["--keep-runs-s", "60"], &[]);
    let api = server.api();
    set(&api, "db", "correct-horse");
    let secret = json!({"secret": "db"});
    let inbox = Inbox::new(Manner::Answers(200));
    run(&api, &api.create(json!({"name": "request", "http": {"url": inbox.url(), "headers": {"X-Key": secret}}})));
    assert_eq!(inbox.letters()[0].header("x-key"), "correct-horse");

    let command = "#!/bin/sh\necho $DB; echo COPY=$DB > $CHRONO_FLOW_VALUES; [ $CHRONO_FLOW_ATTEMPT = 2 ]";
    let root =
        api.create(json!({"name": "a/root", "command": command, "env": {"DB": secret}, "retry": {"max_attempts": 2, "backoff_s": 0}}));
    api.create(json!({"name": "b/step", "after": ["a/root"], "command": "env", "parameters": {"COPY": null}}));
    Shell::new(&server).run(&["job", "run", "a/root", "--flow", "--wait"]);
    assert_eq!(Vec::from_iter(api.runs_of(&root).iter().map(|run| api.output(&run.id))), ["***\n"; 2]);

    let kept = LongRun::start(&api, "await away; echo $DB; touch $D/said; await back; echo $DB", json!({"env": {"DB": secret}}));
    server.hand_over();
    kept.allow("away");
    eventually("it has printed", || kept.path("said").exists().then_some(()));
    assert_eq!(files_with(&place.path(""), "horse"), "");
    let server = place.start_with(&["--keep-runs-s", "60"], &[]);
    kept.allow("back");
    assert_eq!(kept.wait_state(&server.api(), "succeeded")["secrets"][0]["source"], "stored");
    assert_eq!(server.api().output(&kept.id), "***\n***\n");
}

#[test]
fn a_team_has_its_own_room_and_a_run_with_too_much_fails_alone() {
    let place = Place::new();
    let server = place.start();
    let api = server.api();
    let value = "x".repeat(64 << 10);
    let names = Vec::from_iter((0..16).map(|number| format!("S{number}")));
    names.iter().for_each(|name| drop(set(&api, &format!("a/{name}"), &value)));
    assert!(api.call("PUT", "/secrets/a/b/more", &[], Some(r#"{"value": "x"}"#)).text.contains("1024 KiB in all"));
    let env = Value::from_iter(names.iter().map(|name| (name.clone(), json!({"secret": name}))));
    assert!(run(&api, &api.create(json!({"name": "a/all", "command": "true", "env": env})))["error"].as_str().unwrap().contains("512 KiB"));
    set(&api, "b/db", "horse");
    assert_eq!(run(&api, &reader(&api, "b/job", "db"))["output"], "HORSE");
}

#[test]
fn a_value_is_masked_in_the_quotes_of_a_shell() {
    let place = Place::new();
    let server = place.start();
    let api = server.api();
    set(&api, "db", r#"horse'a$b"c\d"#);
    for shell in ["/bin/sh", "/bin/bash"] {
        let job = json!({"name": "a", "shell": shell, "command": "set; export -p; set -x; true \"$DB\"", "env": {"DB": {"secret": "db"}}});
        let output = run(&api, &api.put(job))["output"].to_string();
        assert!(output.contains("***") && !output.contains("horse"), "{output}");
    }
}

#[test]
fn the_parts_and_the_escaped_forms_of_a_secret_are_masked_and_fail_no_values() {
    let place = Place::new();
    let server = place.start();
    let api = server.api();
    set(&api, "settings", "HOST=db.example.com\nexport DB_PASSWORD='first/example+value'\n");
    set(&api, "db", r"Xk9\tR7\\pQ2!mZ");
    let command = r#"eval "$SETTINGS"; echo "$HOST $DB_PASSWORD $DB"
        echo "$DB_PASSWORD" | sed 's|/|\\/|'; echo "$DB_PASSWORD" | sed 's|/|%2F|; s|+|%2b|'
        echo "PASSWORD=$DB_PASSWORD" > "$CHRONO_FLOW_VALUES""#;
    let env = json!({"SETTINGS": {"secret": "settings"}, "DB": {"secret": "db"}});
    let job = api.create(json!({"name": "root", "command": command, "env": env}));
    api.create(json!({"name": "step", "command": "true", "after": ["root"]}));
    let run = run(&api, &job);
    assert_eq!((&run["state"], &run["output"]), (&json!("succeeded"), &json!("db.example.com *** ***\n***\n***\n")));
    assert!(!server.log().concat().contains("first"));
}

#[test]
fn a_kept_run_can_have_the_largest_secrets() {
    let place = Place::new();
    let mut server = place.start_with(&["--keep-runs-s", "60"], &[]);
    let api = server.api();
    // With its quoted forms, this does not fit into a message to the guardian.
    let value = |number: usize| format!("{number} 'a' \"b\"\n").repeat(6_000);
    (0..8).for_each(|number| drop(set(&api, &format!("S{number}"), &value(number))));
    let env = Value::from_iter((0..8).map(|number| (format!("S{number}"), json!({"secret": format!("S{number}")}))));
    let kept = LongRun::start(&api, r#"await go; printf '<%s>' "$S1"; await end; printf '<%s>' "$S7""#, json!({"env": env}));
    server.hand_over();
    kept.allow("go");
    let server = place.start();
    kept.allow("end");
    kept.wait_state(&server.api(), "succeeded");
    let output = server.api().output(&kept.id);
    assert_eq!(output.replace('*', ""), "<><>");
}

#[test]
fn a_very_short_value_is_a_warning_for_the_one_who_sets_it() {
    let teams = Teams::start();
    let admin = teams.admin();
    for (value, is_short) in [("prod", true), (" 1 ", true), ("horse", false)] {
        let saved = admin.form("/ui/secrets", &format!("path=a/env&secret_value={value}"));
        let texts = [
            admin.send("PUT", "/secrets/a/env", json!({"value": value})).text,
            admin.shell.run_with_input(&["secret", "set", "a/env"], value).err,
            saved.text,
        ];
        assert_eq!(texts.map(|text| text.contains("[short_secret]")), [is_short; 3], "{value}");
        assert!(!admin.get("/ui/secrets?saved=a/env").text.contains("[short_secret]"));
    }
}

#[test]
fn an_admins_target_can_use_a_secret_that_no_job_gets_and_is_warned_of_others() {
    let files = tempfile::tempdir().unwrap();
    let inbox = Inbox::new(Manner::Answers(200));
    fs::create_dir(files.path().join("alerts")).unwrap();
    fs::write(files.path().join("alerts/filed"), inbox.url()).unwrap();
    let teams = Teams::with(&[("CHRONO_FLOW_SECRETS_DIR", files.path().to_str().unwrap())]);
    let (admin, api) = (teams.admin(), teams.server.api());
    let store = |path: &str| admin.send("PUT", &format!("/secrets/{path}"), json!({"value": inbox.url()})).text;
    let target = |path: &str| json!({"kind": "slack", "url": {"secret": path}, "folders": ["a"]});
    for path in ["chat", "a/chat", "alerts/chat"] {
        store(path);
    }
    reader(&api, "a/deep/job", "chat");
    for (path, is_open) in [("chat", true), ("a/chat", true), ("alerts/chat", false), ("alerts/filed", false)] {
        let url = json!({"secret": path});
        let saved = admin.form("/ui/targets", &format!("name=t&kind=slack&folders=a&url={url}"));
        let texts = [
            saved.text,
            admin.shell.run(&["target", "set", "t", "kind=slack", "folders=a", &format!("url={url}")]).err,
            admin.send("PUT", "/targets/t", target(path)).text,
        ];
        assert_eq!(texts.map(|text| text.contains("[target_secret_open]")), [is_open; 3], "{path}");
        admin.send("POST", "/targets/t/test", json!({})).expect(204);
    }
    admin.send("PUT", "/targets/t", target("later")).expect(200);
    assert!(store("later").contains("[target_secret_open]"));
    admin.send("PUT", "/targets/t", target("alerts/chat")).expect(200);
    admin.delete("/secrets/alerts/chat").expect(409);

    // Nobody else can name a path.
    let owner = teams.caller(&[("owner", "a")]);
    for path in ["alerts/chat", "a/chat", "../alerts/chat"] {
        owner.send("PUT", "/targets/own", target(path)).expect(422);
        owner.send("POST", "/jobs", json!({"name": "a/peek", "command": "x", "env": {"S": {"secret": path}}})).expect(422);
    }
    owner.send("PUT", "/targets/t", target("chat")).expect(403);
    assert!(!owner.get("/secrets").text.contains("alerts"));
    admin.send("PUT", "/targets/t", target("alerts/../alerts/filed")).expect(200);
    admin.send("POST", "/targets/t/test", json!({})).expect(409);
}
