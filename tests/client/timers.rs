//! Tests of `timer`, of the rights on timers, and of changes that need `--force`.

use serde_json::json;

use crate::flows::{create, has, words};
use crate::teams::{Caller, Teams};
use crate::wait::eventually;

fn holder(teams: &Teams, name: &str, flags: &str) -> Caller {
    teams.holder(&teams.admin().shell.json(&words(&format!("token create {name} {flags}"))))
}

fn keys(caller: &Caller) -> String {
    caller.shell.ok(&words("timer list shop/remind -o name"))
}

#[test]
fn client_and_pages_say_why_a_timer_waits_and_show_its_key_after_its_run() {
    let teams = Teams::start();
    let admin = teams.admin();
    let ok = |line: &str| admin.shell.ok(&words(line));
    create(&admin.shell, "shop/remind --disabled --parameter N=0 --time-zone Asia/Tokyo", "echo $N");
    assert_eq!(admin.shell.json(&words("timer set shop/remind later --at 2099-01-01T09:00"))["at"], "2099-01-01T00:00:00Z");
    has(&admin.shell.run(&words("timer set shop/remind <i>7 --at now -p N=7")).err, &["the job is paused"]);
    assert_eq!(keys(&admin), "<i>7\nlater\n");
    has(&admin.shell.run(&words("timer list shop/remind -n 1")).err, &["the first 1 of 2 timers", "pause"]);
    let said = ["timer list", "timer show shop/remind <i>7", "job show shop/remind", "why shop/remind"].map(ok);
    for text in said.into_iter().chain([admin.get("/ui/jobs/1").text]) {
        has(&text, &["the end of the job's pause"]);
    }
    has(&admin.get("/ui/jobs/1/timers").text, &["&lt;i&gt;7"]);

    ok("job resume shop/remind");
    eventually("it has run", || (keys(&admin) == "later\n").then_some(()));
    for line in ["run list", "run show shop/remind", "job history shop/remind", "why shop/remind"] {
        let text = ok(line);
        assert!(text.contains("<i>7") && !text.contains("manual"), "{line}: {text}");
    }
    for page in ["/ui/jobs/1", "/ui/runs", &format!("/ui/runs/{}", ok("run list -o name").trim())] {
        has(&admin.get(page).text, &["&lt;i&gt;7"]);
    }
    assert!(!admin.get("/ui/runs?key=later").text.contains("&lt;i&gt;7"));
    assert_eq!(admin.shell.run(&words("timer delete shop/remind <i>7 later")).code, 1);
    assert_eq!(keys(&admin), "");
}

#[test]
fn a_runner_changes_only_the_timers_of_its_name_and_starts_no_foreign_step() {
    let teams = Teams::start();
    let admin = teams.admin();
    create(&admin.shell, "shop/remind", "true");
    let [app, other, rotated] = ["app", "other", "app"].map(|name| holder(&teams, name, "--role runner --job shop/remind"));
    for key in ["a", "b", "c"] {
        app.shell.ok(&words(&format!("timer set shop/remind {key} --at 1d")));
    }
    admin.shell.ok(&["token", "revoke", &app.token.unwrap()["cflow_".len()..][..8]]);
    let results = other.send("POST", "/jobs/1/timers", json!({"set": [{"key": "a", "at": "now"}], "delete": ["b"]})).expect(200);
    assert_eq!([&results["set"][0]["status"], &results["delete"][0]["status"]], [403, 403]);
    assert_eq!(other.form("/ui/timers", "job=1&unwanted=a&sure=yes").status, 403);
    teams.caller(&[("runner", "shop"), ("viewer", ""), ("operator", "billing")]).delete("/jobs/1/timers/a").expect(403);
    rotated.shell.ok(&words("timer set shop/remind a --at 2d"));
    teams.caller(&[("operator", "shop")]).shell.ok(&words("timer delete shop/remind b"));

    create(&admin.shell, "shop/step --after shop/remind", "true");
    has(&rotated.shell.fails(1, &words("timer set shop/remind d --at 1d")), &["all later steps"]);
    rotated.shell.ok(&words("timer delete shop/remind c"));
    assert_eq!(keys(&other), "a\n");
}

/// A job with one timer, whose parameter is no integer.
fn with_timer(teams: &Teams) -> Caller {
    let admin = teams.admin();
    create(&admin.shell, "shop/remind --parameter N=0", "true");
    admin.shell.ok(&words("timer set shop/remind one --at 1d -p N=x"));
    admin
}

#[test]
fn apply_and_its_dry_run_need_force_to_harm_timers() {
    let teams = Teams::start();
    let admin = with_timer(&teams);
    create(&admin.shell, "shop/step --after shop/remind", "true");
    let apply = |flags: &str, text: &str, code: i32| {
        let left = admin.shell.run_with_input(&words(&format!("apply -f - {flags}")), text);
        assert_eq!(left.code, code, "{flags}: {}{}", left.out, left.err);
        left.out + &left.err
    };
    apply("--yes", "{name: shop/remind, command: 'true', parameters: {N: {required: true}}}", 0);
    for (flags, text, effect) in [
        ("--yes", "{name: shop/remind, command: 'true', parameters: {N: {type: integer}}}", "waiting timers invalid"),
        ("--prune shop", "{name: other, command: 'true'}", "This drops 1 timer."),
    ] {
        let jobs = || admin.get("/jobs?folder=shop").expect(200);
        let before = jobs();
        has(&apply(&format!("{flags} --dry-run"), text, 1), &["--force"]);
        has(&apply(flags, text, 1), &["--force"]);
        has(&apply(&format!("{flags} --dry-run --force"), text, 0), &[effect]);
        assert_eq!(jobs(), before, "the step stays, too");
        apply(&format!("{flags} --force"), text, 0);
        assert_ne!(jobs(), before);
    }
    assert_eq!(admin.get("/timers").expect(200), json!([]));
}

#[test]
fn job_edit_and_job_delete_need_force_to_harm_timers() {
    let teams = Teams::start();
    let admin = with_timer(&teams);
    let edit = |line: &str| admin.shell.run_with_input(&words(line), "parameters: {N: {type: integer}}").code;
    assert_eq!([edit("job edit shop/remind -f -"), edit("job edit shop/remind -f - --force")], [1, 0]);
    admin.shell.ok(&words("job pause shop/remind"));
    has(&admin.shell.fails(1, &words("job delete shop/remind")), &["--force"]);
    has(&admin.shell.run(&words("job delete shop/remind --force")).err, &["dropped 1 timer"]);
    admin.get("/jobs/1").expect(404);
}

#[test]
fn pages_ask_before_they_harm_timers() {
    let teams = Teams::start();
    let admin = with_timer(&teams);
    let form = "yaml={name:+shop/remind,+command:+date,+parameters:+{N:+{type:+integer}}}";
    has(&admin.form("/ui/save?view=yaml&id=1", form).text, &["timer", "Save anyway"]);
    assert_eq!(admin.form("/ui/save?view=yaml&id=1", &format!("{form}&force=true")).status, 200);
    assert_eq!(admin.get("/jobs/1").expect(200)["revision"], 2);

    create(&admin.shell, "billing/step --after shop/remind", "true");
    has(&teams.caller(&[("editor", "shop")]).get("/ui/jobs/1/delete").text, &["This drops 1 timer", "Jobs in other folders"]);
    admin.shell.ok(&words("job delete billing/step"));
    // As if the question was asked before the timer came.
    has(&admin.form("/ui/do", "do=delete&job=1&sure=yes").text, &["This drops 1 timer", "name=\"force\" value=\"1\""]);
    admin.form("/ui/do", "do=delete&job=1&sure=yes&force=1");
    admin.get("/jobs/1").expect(404);
}

#[test]
fn an_operator_deletes_a_waiting_delivery_by_the_id_of_its_run() {
    let teams = Teams::start();
    let admin = teams.admin();
    create(&admin.shell, "shop/remind --disabled", "true");
    let key = admin.shell.ok(&words("hook set shop/push --job shop/remind"));
    let deliver = |()| admin.send("POST", &format!("/hooks/shop/push?key={}", key.trim()), json!({})).expect(202);
    let [bad, good] = [(); 2].map(deliver).map(|answer| answer["run_id"].as_str().unwrap().to_owned());
    has(&admin.shell.fails(1, &words("timer delete shop/remind shop/push")), &["`run_id`", "-o wide"]);
    has(&admin.get("/ui/jobs/1/timers").text, &[&format!("name=\"unwanted\" value=\"{bad}\"")]);
    admin.delete("/jobs/1/timers/ffffffff-ffff-ffff-ffff-ffffffffffff").expect(404);
    teams.caller(&[("runner", "shop")]).delete(&format!("/jobs/1/timers/{bad}")).expect(403);
    teams.caller(&[("operator", "shop")]).shell.ok(&["timer", "delete", "shop/remind", &bad]);

    admin.shell.ok(&words("job resume shop/remind"));
    eventually("the other has run", || keys(&admin).is_empty().then_some(()));
    assert_eq!(admin.shell.ok(&words("run list -o name")).trim(), good);
}

#[test]
fn pause_and_apply_say_what_they_do_to_a_hook() {
    let teams = Teams::start();
    let admin = teams.admin();
    create(&admin.shell, "shop/remind", "true");
    create(&admin.shell, "shop/step --after shop/remind", "true");
    admin.shell.ok(&words("hook set shop/push --job shop/remind"));
    has(&admin.shell.ok(&words("job pause shop/step")), &["timer or hook waits for it"]);
    let apply = |rule: &str| {
        let job = format!("{{name: shop/remind, command: 'true', parameters: {{N: {rule}}}}}");
        admin.shell.run_with_input(&words("apply -f - --yes"), &job).err
    };
    assert!(!apply("x").contains("shop/push"));
    has(&apply("{required: true}"), &["hook `shop/push` refuses its calls", "parameters.N"]);
}

#[test]
fn no_repair_goes_on_without_a_value_that_was_given() {
    let teams = Teams::start();
    let shell = teams.admin().shell;
    let ok = |line: &str| shell.ok(&words(line));
    let failed = |job: &str, key: &str, flags: &str| {
        ok(&format!("timer set {job} {key} --at now{flags}"));
        eventually("it has run", || shell.run(&words(&format!("timer list {job} -o name"))).out.is_empty().then_some(()));
        ok(&format!("run list --key {key} -o name")).lines().next().unwrap().to_owned()
    };
    let rename_parameter = |job: &str| ok(&format!("job edit {job} --unset parameters.P --parameter S=all --command true"));
    let is_refused = |line: &str| {
        let left = shell.run(&words(line));
        has(&(left.out + &left.err), &["`P`", "no longer declares"]);
        assert_eq!(left.code, 1, "{line}");
    };

    create(&shell, "mail --parameter P=all", "false");
    let given = failed("mail", "given", " -p P=c42");
    let by_default = failed("mail", "default", "");
    rename_parameter("mail");
    ok(&format!("run repeat {by_default} --wait"));
    is_refused("timer repeat mail");
    is_refused(&format!("run repeat {given}"));
    ok("job edit mail --parameter P=all");
    ok(&format!("run repeat {given} --wait"));

    create(&shell, "root --parameter P=all", "true");
    create(&shell, "step --after root --parameter P=all", "false");
    let flow = failed("root", "flow", " -p P=c42");
    rename_parameter("step");
    is_refused(&format!("run resume {flow}"));
    is_refused(&format!("run repeat {flow} --from step"));
    // The root is done, so it needs the value no more.
    ok("job edit step --parameter P=all");
    rename_parameter("root");
    ok(&format!("run resume {flow} --wait"));
}
