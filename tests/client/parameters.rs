//! The rules of parameters in files, edits, requests and the form.

use serde_json::{Value, json};

use crate::teams::{Caller, Teams};

const LINES: [&str; 5] = [
    "WHO: {required: true, pattern: '[a-z]+', description: The <short> name}",
    "PLAN: {choices: [007, no, 1.10, 2], default: 1.10}",
    "DRY: {type: boolean, default: yes}",
    "ROWS: {type: integer}",
    "DAY: {type: date, default: 2027-01-31}",
];

fn file(lines: &[&str]) -> String {
    format!("name: help/purge\ncommand: echo $WHO $PLAN $DRY ${{ROWS-all}} $DAY\nparameters:\n  {}\n", lines.join("\n  "))
}

fn apply(caller: &Caller, text: &str) -> String {
    let left = caller.shell.run_with_input(&["apply", "-f", "-"], text);
    assert_eq!(left.code, 0, "{}", left.err);
    left.out
}

fn stored(caller: &Caller) -> Value {
    caller.get("/jobs/1").expect(200)["parameters"].take()
}

fn names(caller: &Caller) -> String {
    Vec::from_iter(stored(caller).as_object().unwrap().keys().cloned()).join(" ")
}

#[track_caller]
fn has(text: &str, parts: &[&str]) {
    parts.iter().for_each(|part| assert!(text.contains(part), "`{part}` is not in: {text}"));
}

#[test]
fn files_and_edits_keep_the_rules_and_their_order() {
    let teams = Teams::start();
    let admin = teams.admin();
    apply(&admin, &file(&LINES));
    assert_eq!(stored(&admin)["PLAN"], json!({"type": "text", "default": "1.10", "choices": ["007", "no", "1.10", "2"]}));
    apply(&admin, &admin.shell.ok(&["export"]));
    apply(&admin, &file(&LINES));
    assert_eq!(admin.get("/jobs/1").expect(200)["revision"], 1);
    has(&admin.shell.ok(&["job", "show", "1"]), &["WHO (required): text with the pattern `[a-z]+`. The <short> name\n"]);

    has(&apply(&admin, &file(&Vec::from_iter(LINES.into_iter().rev()))), &["parameters (order)"]);
    admin.shell.ok(&["job", "edit", "1", "--parameter", "ROWS=5", "--parameter", "A={}"]);
    has(&admin.shell.fails(1, &["job", "edit", "1", "--parameter", "ROWS=x"]), &["parameters.ROWS.default"]);
    admin.send("PATCH", "/jobs/1", json!({"parameters": {"A": {"required": true}, "DRY": null}})).expect(200);
    assert_eq!(names(&admin), "DAY ROWS PLAN WHO A");
    assert_eq!(stored(&admin)["A"], json!({"type": "text", "required": true, "default": "{}"}));
    assert_eq!(admin.send("PATCH", "/jobs/1", json!({"schedule": "@daily"})).expect(422)["field"], "parameters.WHO");

    has(&apply(&admin, &file(&["WHO: null", "DAY: a"])), &["parameters.WHO: its rule is removed"]);
    assert_eq!(stored(&admin).to_string(), r#"{"DAY":"a","WHO":null}"#);
    admin.send("PATCH", "/jobs/1", json!({"parameters": {"WHO": {}, "NEW": "", "DAY": "b"}})).expect(200);
    assert_eq!(names(&admin), "WHO NEW DAY");
}

#[test]
fn a_missing_or_wrong_value_starts_nothing_and_its_error_names_the_field() {
    let teams = Teams::start();
    apply(&teams.admin(), &file(&LINES));
    let runner = teams.caller(&[("runner", "help")]);
    assert_eq!(runner.send("POST", "/jobs/1/run", json!({})).expect(422)["code"], "missing_field");
    has(&runner.form("/ui/do", "do=start&job=1&value.WHO=&unset=WHO").text, &["<code>WHO</code> needs a value"]);
    for (name, value) in [("WHO", ""), ("WHO", " "), ("WHO", "a/.."), ("PLAN", "7"), ("DRY", "maybe"), ("ROWS", "1.5"), ("DAY", "")] {
        let mut given = json!({"WHO": "ann"});
        given[name] = value.into();
        assert_eq!(runner.send("POST", "/jobs/1/run", json!({"parameters": given})).expect(422)["field"], format!("parameters.{name}"));
        has(&runner.shell.fails(1, &["job", "run", "1", "-p", "WHO=ann", "-p", &format!("{name}={value}")]), &[&format!("`{name}` got")]);

        let fields = given.as_object().unwrap().iter().map(|(name, value)| format!("&value.{name}={}", value.as_str().unwrap()));
        let page = runner.form("/ui/do", &format!("do=start&job=1{}", String::from_iter(fields)));
        assert_eq!(page.status, 422);
        has(&page.text, &[&format!("class=\"mistake\"><code>{name}</code>"), &format!("value={}", given["WHO"]), "The &lt;short&gt; name"]);
    }
    has(&runner.shell.fails(1, &["job", "run", "1", "-p", "WHO=ann "]), &["a blank at its start or end"]);
    assert_eq!(runner.get("/runs").expect(200), json!([]));
    assert_eq!(runner.shell.ok(&["job", "run", "1", "--wait", "-p", "WHO=ann"]), "ann 1.10 true all 2027-01-31\n");
    let run = runner.send("POST", "/jobs/1/run", json!({"parameters": {"WHO": "a", "ROWS": 5, "DRY": false}})).expect(202);
    assert_eq!([&run["parameters"]["ROWS"], &run["parameters"]["DRY"]], ["5", "false"]);

    teams.admin().send("POST", "/jobs", json!({"name": "other/step", "after": ["help/purge"], "command": "true"})).expect(201);
    let form = runner.get("/ui/jobs/1/run").text;
    assert!(form.contains("Only this job will run") && !form.contains("start_flow"), "{form}");
}

#[test]
fn a_cluster_below_level_7_refuses_rules() {
    let teams = Teams::with(&[("CHRONO_FLOW_LEVEL_MAX", "6")]);
    let job = |entry: Value| json!({"name": "a", "command": "true", "parameters": {"A": entry}});
    let refused = teams.admin().send("POST", "/jobs", job(json!({"required": true})));
    assert!(refused.status >= 400 && refused.text.contains("level"), "{}", refused.text);
    teams.admin().send("POST", "/jobs", job(Value::Null)).expect(201);
}

#[test]
fn a_flow_runs_again_with_the_value_for_its_later_step() {
    let teams = Teams::start();
    let admin = teams.admin();
    apply(&admin, "[{name: a, command: 'true'}, {name: b, after: [a], command: 'true', parameters: {N: {type: integer}}}]");
    let run = admin.shell.ok(&["job", "run", "a", "-q", "--flow", "-p", "N=0"]);
    has(&admin.shell.fails(1, &["run", "again", run.trim()]), &["job run --flow -p"]);
    admin.form("/ui/do", &format!("do=again_flow&run={}", run.trim()));
    let runs = admin.get("/jobs/1/runs").expect(200);
    assert_eq!([&runs[0]["parameters"]["N"], &runs[1]["parameters"]["N"]], ["0", "0"]);

    admin.form("/ui/do", &format!("do=again&run={}", run.trim()));
    let runs = admin.get("/jobs/1/runs").expect(200);
    let without = runs.as_array().unwrap().iter().filter(|run| run["parameters"]["N"].is_null());
    assert_eq!(without.count(), 1, "the root alone has no use for the value: {runs}");
}
