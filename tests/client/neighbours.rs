//! Hooks, steps and moves that cross a folder: each team learns what concerns it, and nothing else of the other.

use serde_json::{Value, json};

use crate::api::Response;
use crate::flows::{has, words};
use crate::teams::{Caller, Teams, path};
use crate::wait::eventually;

const KEY: &str = "the key of the hooks in these tests";
const REFUSES: &str = "step_refuses_values";

fn job(teams: &Teams, name: &str, mut fields: Value) -> Value {
    fields["name"] = json!(name);
    fields["command"] = json!("true");
    teams.server.api().create(fields)
}

fn save_hook(caller: &Caller, name: &str, job: &str, parameters: Value) -> Response {
    caller.send("PUT", &format!("/hooks/{name}"), json!({"job": job, "key": KEY, "parameters": parameters}))
}

fn call(teams: &Teams, hook: &str, body: &str) -> Response {
    teams.server.api().call("POST", &format!("/hooks/{hook}"), &[("authorization", &format!("Bearer {KEY}"))], Some(body))
}

fn set_timer(caller: &Caller, job: &Value, value: &str) -> Response {
    caller.send("PUT", &format!("{}/timers/{value}", path(job)), json!({"at": "in 1d", "parameters": {"REF": value}}))
}

/// The actions and objects, newest first.
fn audit(owner: &Caller) -> Vec<String> {
    let line = |record: &Value| format!("{} {}", record["action"].as_str().unwrap(), record["object"].as_str().unwrap());
    owner.get("/audit").expect(200).as_array().unwrap().iter().map(line).collect()
}

/// The root `b/deploy` and its step `a/step`, which both have the parameter `REF`.
fn flow(teams: &Teams) -> [Value; 2] {
    let root = job(teams, "b/deploy", json!({"parameters": {"REF": "main"}}));
    [root, job(teams, "a/step", json!({"after": ["b/deploy"], "parameters": {"REF": "only-this"}}))]
}

fn choices(allowed: &[&str]) -> Value {
    json!({"parameters": {"REF": {"choices": allowed, "default": "only-this"}}})
}

/// All that a caller can read about a hook and its job.
fn readable(caller: &Caller, job: &Value) -> String {
    let paths = ["/hooks".to_owned(), "/ui/hooks".into(), "/cluster".into(), "/ui/".into(), format!("/ui{}", path(job))];
    let of_job = ["next", "explain?at=2026-01-31T08:00:00Z"].map(|part| format!("{}/{part}", path(job)));
    paths.iter().chain(&of_job).map(|path| caller.get(path).text).collect()
}

#[test]
fn the_owner_of_a_job_sees_and_ends_a_hook_of_another_folder() {
    let teams = Teams::start();
    let deploy = job(&teams, "b/deploy", json!({}));
    job(&teams, "a/own", json!({}));
    let author = teams.caller(&[("editor", "a"), ("runner", "b")]);
    save_hook(&author, "a/push", "b/deploy", json!({})).expect(201);
    save_hook(&author, "a/private", "a/own", json!({})).expect(201);
    author.send("POST", "/hook-keys/a/push", json!({"key": KEY})).expect(200);
    let owner = teams.caller(&[("owner", "b")]);

    assert_eq!(owner.get("/hooks/a/push").expect(200)["job"], "b/deploy");
    for shown in [owner.shell.ok(&words("hook list")), owner.get("/ui/hooks").text, owner.get("/ui/audit").text] {
        assert!(shown.contains("a/push") && !shown.contains("private"), "{shown}");
    }
    let page = owner.get("/ui/hooks").text;
    assert!(page.contains("Delete a/push") && !page.contains("Edit a/push"), "{page}");
    // It is not the owner's to apply.
    for exported in [owner.shell.ok(&["export"]), owner.get("/ui/export").text] {
        assert!(exported.contains("b/deploy") && !exported.contains("a/push"), "{exported}");
    }
    save_hook(&owner, "a/push", "b/deploy", json!({})).expect(403);
    owner.send("POST", "/hook-keys/a/push", json!({})).expect(403);
    assert_eq!(["a/private", "a/none"].map(|name| owner.delete(&format!("/hooks/{name}")).status), [403, 403]);
    for other in [teams.caller(&[("editor", "b")]), teams.caller(&[("owner", "c")])] {
        assert_eq!((other.get("/hooks").json(), other.delete("/hooks/a/push").status), (json!([]), 403));
    }

    owner.shell.ok(&words("hook delete a/push"));
    call(&teams, "a/push", "").expect(401);
    save_hook(&author, "a/push", "b/deploy", json!({})).expect(201);
    owner.form("/ui/hooks", "delete=a/push");
    save_hook(&author, "a/push", "b/deploy", json!({})).expect(201);
    save_hook(&author, "a/push", "a/own", json!({})).expect(200);
    let [hooked, unhooked] = ["hook_job", "unhook_job"].map(|action| format!("{action} job {} b/deploy, by the hook a/push", deploy["id"]));
    let expected = [&unhooked, &hooked, &unhooked, &hooked, &unhooked, &hooked, &hooked];
    assert_eq!(Vec::from_iter(audit(&owner).iter().filter(|line| line.contains("hook"))), expected);
}

#[test]
fn no_change_of_a_job_gives_a_hook_the_steps_that_its_editor_may_not_start() {
    let teams = Teams::start();
    let root = job(&teams, "a/root", json!({}));
    job(&teams, "b/step", json!({"after": ["a/root"]}));
    let editor = teams.caller(&[("editor", "a")]);
    let change = |job: &Value, fields: Value| editor.send("PATCH", &path(job), fields).status;
    save_hook(&editor, "a/h", "a/root", json!({})).expect(403);
    let first = job(&teams, "a/tmp", json!({}));
    save_hook(&editor, "a/h", "a/tmp", json!({})).expect(201);
    assert_eq!(change(&root, json!({"after": ["a/tmp"]})), 403);
    // Only the server knows of this step, so a dry run asks it.
    let document = "{name: a/root, command: 'true', after: [a/tmp]}";
    let dry_run = editor.shell.run_with_input(&words("apply -f - --dry-run"), document);
    assert_eq!(dry_run.code, 1);
    has(&dry_run.err, &["all later steps"]);
    has(&editor.form("/ui/import", &format!("format=documents&text={document}")).text, &["would be refused", "all later steps"]);

    // The hook would take the job with the saved name when its own job is deleted.
    assert_eq!(change(&first, json!({"name": "a/aside"})), 200);
    assert_eq!(change(&root, json!({"name": "a/tmp"})), 403);
    let second = job(&teams, "a/tmp", json!({}));
    assert_eq!(change(&root, json!({"after": ["a/tmp"]})), 403);
    for job in [&first, &second] {
        editor.delete(&path(job)).expect(204);
    }
    assert_eq!(change(&root, json!({"name": "a/tmp"})), 403);
    call(&teams, "a/h", "").expect(409);

    // A hook that starts the flow already is no obstacle.
    save_hook(&teams.admin(), "a/of-admin", "a/root", json!({})).expect(201);
    assert_eq!(["a/renamed", "a/root"].map(|name| change(&root, json!({"name": name}))), [200, 200]);
    teams.caller(&[("editor", "a"), ("runner", "b")]).send("PATCH", &path(&root), json!({"name": "a/tmp"})).expect(200);
    call(&teams, "a/h", "").expect(202);
}

#[test]
fn the_editor_of_a_step_is_warned_if_its_rule_can_refuse_the_values_of_another_folder() {
    let teams = Teams::start();
    let [_, step] = flow(&teams);
    let editor = teams.caller(&[("editor", "a")]);
    let is_warned = |job: &Value, fields: Value| editor.send("PATCH", &path(job), fields).expect(200).to_string().contains(REFUSES);
    let document = "{name: a/step, command: 'true', after: [b/deploy], parameters: {REF: {choices: [only-this], default: only-this}}}";
    has(&editor.shell.run_with_input(&words("apply -f - --dry-run"), document).err, &[REFUSES]);
    has(&editor.form("/ui/import", &format!("format=documents&text={document}")).text, &[REFUSES]);
    assert!(is_warned(&step, choices(&["only-this"])));
    assert!(!is_warned(&step, json!({"command": "false"})));
    assert!(!is_warned(&step, choices(&["only-this", "and-this"])));
    assert!(!is_warned(&step, json!({"parameters": {"REF": {"description": "The tag."}}})));
    assert!(is_warned(&step, json!({"parameters": {"REF": {"pattern": "[a-z-]+"}}})));

    job(&teams, "a/root", json!({"parameters": {"REF": "main"}}));
    let own = job(&teams, "a/own", json!({"after": ["a/root"], "parameters": {"REF": "only-this"}}));
    assert!(!is_warned(&own, choices(&["only-this"])));
    // An earlier step writes this one, so no hook and no timer brings it.
    let written = job(&teams, "a/written", json!({"after": ["b/deploy"], "parameters": {"COUNT": {"type": "integer"}}}));
    assert!(!written.to_string().contains(REFUSES));
    save_hook(&teams.admin(), "b/push", "b/deploy", json!({"COUNT": ""})).expect(201);
    assert!(is_warned(&written, json!({"parameters": {"COUNT": {"choices": ["1"]}}})));
    has(&job(&teams, "a/new", json!({"after": ["a/step"], "parameters": {"REF": {"type": "date"}}})).to_string(), &[REFUSES]);
}

#[test]
fn the_owner_of_a_root_is_told_that_a_step_refuses_its_hook_but_not_by_which_rule() {
    let teams = Teams::start();
    let [root, step] = flow(&teams);
    let [editor, owner] = [("editor", "a"), ("owner", "b")].map(|role| teams.caller(&[role]));
    save_hook(&teams.admin(), "b/push", "b/deploy", json!({"REF": ""})).expect(201);
    let problem = || owner.get("/hooks/b/push").expect(200)["problem"].clone();
    editor.send("PATCH", &path(&step), choices(&["only-this"])).expect(200);
    assert_eq!(problem(), Value::Null);

    // The flow of a delivery waits for a paused step, which would then fail.
    editor.send("PATCH", &path(&step), json!({"is_enabled": false})).expect(200);
    let refusal = call(&teams, "b/push", "v2").expect(422).to_string();
    has(&refusal, &["a later step", "`REF`"]);
    has(problem().as_str().unwrap(), &["a later step in another folder", "`REF`"]);
    eventually("the trouble shows", || owner.get("/cluster").text.contains(REFUSES).then_some(()));
    for shown in [owner.shell.run(&words("cluster status")).out, owner.get("/ui/").text] {
        has(&shown, &["another folder", "b/deploy"]);
    }
    for shown in [owner.shell.run(&words("job show b/deploy")).err, owner.get(&format!("/ui{}", path(&root))).text] {
        has(&shown, &[REFUSES]);
    }
    let all = readable(&owner, &root) + &refusal;
    assert!(!all.contains("only-this") && !all.contains("a/step") && !all.contains("hook_broken"), "{all}");
    assert!(!editor.get("/cluster").text.contains("b/deploy"));

    editor.send("PATCH", &path(&step), choices(&["only-this", "v2"])).expect(200);
    assert_eq!(problem(), Value::Null);
    eventually("the trouble ends", || (!owner.get("/cluster").text.contains(REFUSES)).then_some(()));
    call(&teams, "b/push", "v2").expect(202);
    // The value may have been wrong, so saving the hook ends the problem too. `apply` does that, also without a role on the step.
    call(&teams, "b/push", "v3").expect(422);
    let exported = owner.shell.ok(&["export"]);
    assert_eq!((owner.shell.run_with_input(&words("apply -f -"), &exported).code, problem()), (0, Value::Null));
    save_hook(&owner, "b/push", "b/deploy", json!({"REF": ""})).expect(403);
    call(&teams, "b/push", "v3").expect(422);
    assert_eq!(save_hook(&teams.admin(), "b/push", "b/deploy", json!({"REF": ""})).expect(200)["problem"], Value::Null);
}

#[test]
fn the_owner_of_a_root_is_told_that_a_step_refuses_its_timers() {
    let teams = Teams::start();
    let [root, step] = flow(&teams);
    let [editor, owner] = [("editor", "a"), ("owner", "b")].map(|role| teams.caller(&[role]));
    let is_told = || owner.get(&format!("{}/next", path(&root))).text.contains(REFUSES);
    for value in ["v1", "v2"] {
        set_timer(&teams.admin(), &root, value).expect(201);
    }
    let refusal = editor.send("PATCH", &path(&step), choices(&["only-this"])).expect(409);
    assert!(refusal["code"] == "has_timers" && !refusal["detail"].as_str().unwrap().contains('2'), "{refusal}");
    assert!(!is_told());
    editor.send("PATCH", &format!("{}?force=true", path(&step)), choices(&["only-this"])).expect(200);
    assert!(is_told());

    editor.send("PATCH", &path(&step), choices(&["only-this", "v1", "v2"])).expect(200);
    assert!(!is_told());
    has(&set_timer(&teams.admin(), &root, "v3").expect(422).to_string(), &["only-this", "a/step"]);
    assert!(is_told() && !readable(&owner, &root).contains("only-this"));
    eventually("the trouble shows", || owner.get("/cluster").text.contains(REFUSES).then_some(()));
}

#[test]
fn a_hook_tells_its_readers_nothing_new_of_a_job_that_they_may_not_see() {
    let teams = Teams::start();
    let deploy = job(&teams, "b/deploy", json!({"parameters": {"REF": {"choices": ["hidden-choice"]}}}));
    save_hook(&teams.admin(), "a/push", "b/deploy", json!({"REF": ""})).expect(201);
    let viewer = teams.caller(&[("viewer", "a")]);
    let mut shown = call(&teams, "a/push", "v2").expect(422).to_string() + &readable(&viewer, &deploy);
    teams.server.api().patch(&deploy, json!({"name": "b/hidden-name", "parameters": {"REF": null, "REF2": "1"}}));
    shown += &(call(&teams, "a/push", "v2").expect(409).to_string() + &readable(&viewer, &deploy));
    assert!(shown.contains("no longer fits") && ["hidden-choice", "hidden-name", "REF2"].iter().all(|it| !shown.contains(it)), "{shown}");
    has(&teams.admin().get("/hooks/a/push").text, &["b/hidden-name", "REF2"]);

    // A role on a new job with the saved name gives no key for the old one.
    let other = job(&teams, "b/deploy", json!({}));
    let grants = json!([{"role": "editor", "folder": "a"}, {"role": "runner", "job": other["id"]}]);
    let editor = teams.holder(&teams.admin().send("POST", "/tokens", json!({"name": "t", "grants": grants})).expect(201));
    editor.send("POST", "/hook-keys/a/push", json!({})).expect(403);
}

#[test]
fn a_hook_tells_the_viewer_of_one_job_nothing_of_its_steps() {
    let teams = Teams::start();
    let root = job(&teams, "b/deploy", json!({}));
    let step = job(&teams, "b/step", json!({"after": ["b/deploy"], "parameters": {"REF": {"choices": ["hidden-choice"]}}}));
    save_hook(&teams.admin(), "b/push", "b/deploy", json!({"REF": ""})).expect(201);
    let grants = json!([{"role": "viewer", "job": root["id"]}]);
    let viewer = teams.holder(&teams.admin().send("POST", "/tokens", json!({"name": "t", "grants": grants})).expect(201));
    has(&call(&teams, "b/push", "v2").expect(422).to_string(), &["hidden-choice"]);
    teams.server.api().patch(&step, json!({"parameters": {"REF": null, "REF2": "1"}}));
    call(&teams, "b/push", "v2").expect(409);
    let shown = readable(&viewer, &root);
    assert!(shown.contains("b/push") && !shown.contains("hidden-choice") && !shown.contains("REF2"), "{shown}");
}

#[test]
fn the_owners_of_both_folders_read_a_move_in_their_audit() {
    let teams = Teams::start();
    for (from, to) in [("a", "b"), ("c/one", "c/two"), ("d", "d/inner")] {
        let moved = job(&teams, &format!("{from}/x"), json!({}));
        let [old, new] = [from, to].map(|folder| teams.caller(&[("owner", folder)]));
        teams.server.api().patch(&moved, json!({"name": format!("{to}/x"), "command": "false"}));
        assert_eq!(audit(&old)[0], format!("change_job job {} {from}/x", moved["id"]));
        assert_eq!(audit(&new)[0], format!("move_job job {} {to}/x", moved["id"]));
        let records = audit(&new).len();
        assert_eq!(new.get("/audit").json()[0]["changed"], json!(["command", "name"]));

        teams.server.api().patch(&moved, json!({"name": format!("{to}/renamed")}));
        assert_eq!(audit(&new).len(), records + 1, "a new name in the same folder is no move");
    }
    teams.admin().shell.ok(&words("audit verify"));
}
