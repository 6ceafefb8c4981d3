//! A step gets no value of another team that its editor was refused.

use serde_json::{Value, json};

use crate::flows::{create, words};
use crate::teams::Teams;

/// Runs `b/root` → `b/mid` → `a/step`. Returns the path of the root's run.
fn flow(teams: &Teams, exit_code: i32) -> String {
    let admin = teams.admin();
    create(&admin.shell, "b/root", "true");
    create(&admin.shell, "b/mid --after b/root", r#"printf 'PUB=1\nPRIVATE=2\n' > "$CHRONO_FLOW_VALUES""#);
    create(&admin.shell, "a/step --after b/mid --parameter PUB=0", &format!("echo got $PUB $PRIVATE; exit {exit_code}"));
    admin.shell.fails(exit_code, &words("job run b/root --flow --wait"));
    format!("/runs/{}", admin.get("/jobs/1/runs").expect(200)[0]["id"].as_str().unwrap())
}

fn untied() -> Value {
    json!({"after": [], "parameters": {"PRIVATE": "x"}})
}

#[test]
fn a_step_that_leaves_a_resumable_flow_gets_no_new_parameter() {
    let teams = Teams::start();
    flow(&teams, 1);
    let editor = teams.caller(&[("editor", "a")]);
    editor.send("PATCH", "/jobs/3", untied()).expect(403);
    editor.send("PATCH", "/jobs/3", json!({"after": []})).expect(200);
    editor.send("PATCH", "/jobs/3", untied()).expect(403);
}

#[test]
fn a_repeat_fills_no_parameter_that_a_step_has_added_after_leaving_the_flow() {
    let teams = Teams::start();
    let repeat = flow(&teams, 0) + "/repeat";
    let editor = teams.caller(&[("editor", "a")]);
    editor.send("PATCH", "/jobs/3", untied()).expect(200);
    // `only` would open the flow for a later resume.
    for body in [json!({"from": "b/mid"}), json!({"only": "b/mid"}), json!({"only": "b/root"})] {
        assert!(teams.admin().send("POST", &repeat, body).expect(409).to_string().contains("`PRIVATE`"));
    }
    editor.send("PATCH", "/jobs/3", json!({"parameters": {"PRIVATE": null}})).expect(200);
    teams.admin().send("POST", &repeat, json!({"from": "b/mid"})).expect(202);
}
