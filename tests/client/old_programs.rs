//! Scripts that were written for release 2 (docs/upgrade.md).

use std::fs;

use serde_json::{Value, json};

use crate::flows::has;
use crate::inbox::{Inbox, Manner};
use crate::teams::Teams;

const COMPAT: &str = "CHRONO_FLOW_COMPAT";

#[test]
fn a_line_that_release_2_has_imported_is_never_doubled() {
    let teams = Teams::start();
    let (api, shell) = (teams.server.api(), teams.admin().shell);
    // The last line now gets the name that the first one had then.
    let lines =
        [("job", "php artisan schedule:run"), ("manage", "python3 manage.py a"), ("manage-2", "python3 manage.py b"), ("job-2", "true")];
    for (name, command) in lines {
        api.create(
            json!({"name": format!("web/{name}"), "schedule": "0 1 * * *", "time_zone": "UTC", "catch_up": "none", "command": command}),
        );
    }
    let import = |crontab: &str| shell.run_with_input(&["import", "crontab", "--folder", "web", "--time-zone", "UTC"], crontab).out;
    let crontab: String = lines.iter().map(|(_, command)| format!("0 1 * * * {command}\n")).collect();
    // Today's import starts each command in the home folder.
    for (flags, result) in [(&[][..], "4 changed\n"), (&["--prune", "web"], "no changes: 4 up to date\n")] {
        let left = shell.run_with_input(&[&["apply", "-f", "-"], flags].concat(), &import(&crontab));
        assert!(left.out.ends_with(result) && left.err.matches("[imported_before]").count() == 4, "{}{}", left.out, left.err);
    }
    let pasted = [("format", "crontab"), ("text", &crontab), ("folder", "web"), ("time_zone", "UTC")];
    let page = teams.admin().form("/ui/import", &form_urlencoded::Serializer::new(String::new()).extend_pairs(pasted).finish()).text;
    assert_eq!(page.matches("[imported_before]").count(), 4);
    let left = shell.run_with_input(&["apply", "-f", "-", "--dry-run"], &import("0 2 * * * python3 manage.py a\n"));
    has(&(left.out + &left.err), &["+ job web/manage-a", "`web/manage`", "[may_run_twice]"]);
    // A new line takes no job from an old one.
    for result in ["1 created, 4 unchanged\n", "no changes: 5 up to date\n"] {
        let left = shell.run_with_input(&["apply", "-f", "-"], &import(&format!("0 3 * * * true\n{crontab}")));
        assert!(left.out.ends_with(result), "{}{}", left.out, left.err);
    }
}

#[test]
fn a_file_of_cron_d_is_recognised_and_a_job_that_somebody_has_named_is_left_alone() {
    let teams = Teams::start();
    let (api, shell, dir) = (teams.server.api(), teams.admin().shell, teams.place.path("cron.d"));
    let job = |name: &str| json!({"name": name, "schedule": "0 1 * * *", "time_zone": "UTC", "catch_up": "none", "user": "root", "command": "certbot renew"});
    api.create(job("certbot"));
    fs::create_dir(&dir).unwrap();
    fs::write(dir.join("certbot"), "0 1 * * * root certbot renew\n").unwrap();
    let imported = shell.ok(&["import", "crontab", dir.to_str().unwrap(), "--time-zone", "UTC"]);
    assert!(imported.contains("name: certbot/certbot-renew"), "{imported}");
    let plan = |text: &str| shell.run_with_input(&["apply", "-f", "-", "--dry-run"], text).out;
    assert!(plan(&imported).starts_with("~ job certbot\n") && plan(&job("second").to_string()).starts_with("+ job second\n"));
}

#[test]
fn files_and_imports_without_jobs_stop_only_a_prune() {
    let teams = Teams::start();
    let (shell, dir) = (teams.admin().shell, teams.place.path("files"));
    shell.ok(&["job", "create", "a/old", "--command", "true"]);
    fs::create_dir(&dir).unwrap();
    fs::write(dir.join("a.yaml"), "{name: a/new, command: date}").unwrap();
    let [yaml, json] = ["yaml", "json"].map(|format| shell.run_with_input(&["import", "crontab", "-o", format], "# nothing\n"));
    assert_eq!([yaml.code, json.code], [0, 0]);
    for (name, text) in [("b.yaml", "# name: b"), ("off.yaml.disabled", "name: b"), ("c.yaml", &yaml.out), ("c.json", &json.out)] {
        fs::write(dir.join(name), text).unwrap();
        let apply = |flags: &[&str]| shell.run(&[&["apply", "-f", dir.to_str().unwrap()], flags].concat());
        let (plain, pruning) = (apply(&[]), apply(&["--prune", "a"]));
        assert!(plain.code == 0 && plain.err.contains("[file_not_read]") && pruning.code == 1, "{name}: {}{}", plain.err, pruning.err);
        fs::remove_file(dir.join(name)).unwrap();
    }
    assert_eq!(shell.run_with_input(&["apply", "-f", "-", "--prune", "a"], &format!("{}{{name: a/new, command: date}}", yaml.out)).code, 1);
    assert_eq!(shell.ok(&["job", "list", "-o", "name"]), "a/old\na/new\n");
}

#[test]
fn prune_leaves_the_calendars_of_others_and_warns_of_its_own() {
    let teams = Teams::start();
    let (admin, team) = (teams.admin(), teams.caller(&[("editor", "a")]));
    for name in ["shared", "a/own"] {
        admin.shell.ok(&["calendar", "set", name]);
    }
    team.shell.ok(&["job", "create", "a/old", "--command", "true"]);
    let (flags, job) = (["apply", "-f", "-", "--prune", "/"], "{name: a/new, command: date, schedule: '@daily', calendar: shared}");
    let left = teams.caller(&[("editor", "a")]).shell.env(COMPAT, "prune").run_with_input(&flags, job);
    assert!(left.code == 0 && left.out.ends_with("1 created, 1 deleted\n") && left.err.is_empty(), "{}{}", left.out, left.err);
    let left = team.shell.run_with_input(&flags, job);
    assert!(left.code == 0 && left.err.contains("a/own. To keep them") && left.err.contains("[prunes_shared]"), "{}", left.err);
    assert_eq!(admin.shell.ok(&["calendar", "list", "-o", "name"]), "shared\n");
    has(&admin.shell.env(COMPAT, "prunes").fails(2, &["job", "list"]), &["found `prunes`; allowed: proxy, labels, prune, readyz"]);
}

#[test]
fn a_filter_finds_the_labels_that_the_same_text_has_created() {
    let teams = Teams::start();
    for (compat, text, labels) in [
        ("", "q=a,b=c", json!({"q": "a", "b": "c"})),
        ("", "k= v", json!({"k": "v"})),
        ("labels", "q=a,b=c", json!({"q": "a,b=c"})),
        ("all", "k= v", json!({"k": " v"})),
    ] {
        let shell = teams.admin().shell.env(COMPAT, compat);
        let left = shell.run(&["job", "create", "a", "--command", "true", "--label", text, "-o", "json"]);
        assert_eq!(serde_json::from_str::<Value>(&left.out).unwrap()["labels"], labels);
        assert_eq!(left.err.contains("[labels_differ]"), compat.is_empty(), "{}", left.err);
        assert_eq!(shell.ok(&["job", "list", "--label", text, "-o", "name"]), "a\n");
        shell.ok(&["job", "delete", "a"]);
    }
}

#[test]
fn a_parameter_may_override_a_variable_and_a_script_can_read_itself() {
    let teams = Teams::start();
    let shell = teams.admin().shell;
    let script = "echo $A; cat /dev/fd/20";
    shell.ok(&["job", "create", "a", "--shell", "sh", "--command", script, "--env", "A=env", "--parameter", "A"]);
    assert_eq!(shell.ok(&["job", "run", "a", "--wait"]).trim_end(), format!("env\n{script}"));
    assert!(shell.ok(&["job", "run", "a", "--wait", "-p", "A=given"]).starts_with("given\n"));
    let secret = json!({"name": "b", "command": "true", "env": {"A": {"secret": "a"}}, "parameters": {"A": null}});
    assert_eq!(teams.admin().send("POST", "/jobs", secret).status, 422);
}

#[test]
fn a_request_takes_the_proxy_of_another_scheme_only_if_its_worker_is_told_so() {
    for (compat, said) in [("proxy", "through the proxy in `HTTP_PROXY`"), ("", "`HTTP_PROXY` has no effect")] {
        let (teams, server, proxy) = (Teams::with(&[(COMPAT, compat)]), Inbox::new(Manner::Answers(200)), Inbox::new(Manner::Answers(200)));
        teams.server.api().create(json!({"name": "a", "http": {"url": server.url()}, "env": {"HTTP_PROXY": proxy.url()}}));
        has(&teams.admin().shell.run(&["job", "run", "a", "--wait"]).err, &[said]);
    }
}

#[test]
fn an_admin_that_renews_its_token_hears_that_the_end_stays() {
    let teams = Teams::start();
    let renew =
        |caller: &crate::teams::Caller, expires| caller.shell.run(&["token", "create", "t", "--role", "admin", "--expires", expires]).err;
    let holder = teams.caller(&[("admin", "")]);
    let texts = [renew(&holder, "200d"), renew(&holder, "20d"), renew(&teams.admin(), "200d")];
    assert_eq!(texts.map(|text| text.contains("[expiry_capped]")), [true, false, false]);
}
