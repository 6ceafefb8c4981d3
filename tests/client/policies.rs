//! The policy of a folder in the API, the client, files, pages and metrics. Other suites test its effect on runs.

use serde_json::{Value, json};

use crate::server::Place;
use crate::shell::Left;
use crate::teams::{Caller, Teams, path};
use chrono_flow_test_support::backups::Admin;

impl Caller {
    fn set_policy(&self, folder: &str, policy: Value) -> Value {
        self.send("PATCH", &format!("/folders/{folder}"), json!({"policy": policy})).expect(200)
    }

    fn policy_of_a(&self) -> Value {
        self.get("/folders/a").expect(200)["policy"].clone()
    }

    fn create_named(&self, name: &str, status: u16) -> Value {
        self.send("POST", "/jobs", json!({"name": name, "command": "true"})).expect(status)
    }

    #[track_caller]
    fn applies(&self, flags: &[&str], files: &str, code: i32) -> String {
        let Left { code: found, out, err } = self.shell.run_with_input(&[&["apply", "-f", "-"], flags].concat(), files);
        assert_eq!(found, code, "{out}{err}");
        out + &err
    }

    #[track_caller]
    fn types(&self, line: &str, code: i32) -> String {
        let left = self.shell.run(&Vec::from_iter(line.split(' ')));
        assert_eq!(left.code, code, "{line}: {}", left.err);
        Vec::from_iter((left.out + &left.err).split_whitespace()).join(" ")
    }
}

#[track_caller]
fn has(text: impl ToString, parts: &[&str]) {
    let text = text.to_string();
    assert!(parts.iter().all(|part| text.contains(part)), "{parts:?} in {text}");
}

#[test]
fn only_an_admin_who_names_the_policy_changes_it() {
    let teams = Teams::start();
    let admin = teams.admin();
    let policy = admin.set_policy("a", json!({"runs_max": 4}))["policy"].clone();
    let owner = teams.caller(&[("owner", "a"), ("editor", "")]);
    for method in ["PUT", "PATCH"] {
        for new in [json!(null), json!({"runs_max": 5})] {
            has(owner.send(method, "/folders/a", json!({"policy": new, "pause": {}})).expect(403), &["`policy`", "admin"]);
            assert_eq!(admin.get("/folders/a").json()["pause"], json!(null));
        }
        owner.send(method, "/folders/a", json!({"policy": policy})).expect(200);
        admin.send(method, "/folders/a", json!({})).expect(200);
        for wrong in [json!({"run_max": 1}), json!({"runs_max": 0}), json!({"jobs_max": -1}), json!({"workers": "a"}), json!(3)] {
            has(admin.send(method, "/folders/a", json!({"policy": wrong})).expect(422), &["policy"]);
        }
    }
    admin.send("PUT", "/folders/a", json!({"policy": null, "notify": {"to": ["nobody"]}})).expect(409);
    assert_eq!(admin.delete("/folders/a").status, 204);
    assert_eq!(admin.policy_of_a(), policy);
    assert_eq!(admin.get("/folders").json()[0].get("policy"), None, "older clients would export it");
    assert_eq!(admin.send("PUT", "/folders/a", json!({"policy": {"jobs_max": 2}})).expect(200)["policy"]["runs_max"], json!(null));
    assert_eq!(admin.set_policy("a", json!(null)).get("policy"), None);
    has(admin.types("audit list", 0), &["a // runs_max=4", "a // jobs_max=2", "a // no policy"]);
}

#[test]
fn files_change_a_policy_only_if_they_name_it() {
    let teams = Teams::start();
    let admin = teams.admin();
    let team = teams.caller(&[("editor", "a")]);
    admin.applies(&[], "{folder: a, pause: {}, policy: {workers: {x: a, z: b}, runs_max: 4}}\n---\n{name: a/x, command: x}", 0);
    let export = team.shell.ok(&["export"]);
    has(&export, &["runs_max: 4", "pause"]);
    assert_eq!(team.shell.run_with_input(&["check", "-f", "-"], &export).code, 0);
    has(team.applies(&["--prune", "a"], &export, 0), &["no changes: 2 up to date"]);
    for flags in [&["--dry-run"][..], &[]] {
        has(team.applies(flags, &export.replace("runs_max: 4", "runs_max: 5"), 1), &["`policy`", "admin"]);
    }
    for files in ["{folder: a}", "{folder: a, notify: {after_failures: 2}}", "{name: b, command: x}"] {
        admin.applies(&["--prune", "/"], files, 0);
        assert_eq!(admin.policy_of_a()["runs_max"], 4);
    }
    admin.applies(&[], "{folder: a, policy: {workers: {z: b}, jobs_max: 0}}", 0);
    assert!(admin.types("folder list", 0).ends_with("a 0 workers.z=b jobs_max=0"));
    has(admin.applies(&[], "{folder: a, policy: null}", 0), &["policy.jobs_max: 0 -> none"]);
    assert_eq!(admin.policy_of_a(), json!(null));
    has(admin.applies(&[], "{folder: a, policy: {worker: {x: a}}}\n---\n{name: a/x, command: x}", 1), &["could not get its policy"]);
    assert_eq!(admin.get("/jobs/by-name/a%2Fx").status, 404);
}

#[test]
fn no_race_batch_or_rename_exceeds_jobs_max() {
    let teams = Teams::start();
    let admin = teams.admin();
    let first = admin.create_named("a/first", 201);
    admin.set_policy("a", json!({"jobs_max": 4}));
    std::thread::scope(|scope| {
        for (number, caller) in (0..12).map(|number| (number, teams.admin())) {
            scope.spawn(move || caller.send("POST", "/jobs", json!({"name": format!("a/b/{number}"), "command": "x"})).status);
        }
    });
    assert_eq!(admin.get("/folders/a").json()["jobs"], 4);
    let outside = admin.create_named("ab/x", 201);
    has(admin.send("PATCH", &path(&outside), json!({"name": "a/b/x"})).expect(409), &["folder_full", "folder `a`", "`jobs_max` 4"]);
    admin.set_policy("a", json!({"jobs_max": 5}));
    for (flags, jobs) in [(&["--all-or-nothing"][..], 4), (&[], 5)] {
        has(admin.applies(flags, "{name: a/y, command: x}\n---\n{name: a/z, command: x}", 1), &["`a/z`", "`jobs_max` 5"]);
        assert_eq!(admin.get("/folders/a").json()["jobs"], jobs);
    }
    has(admin.set_policy("a", json!({"jobs_max": 1})), &["[limit_exceeded]"]);
    admin.send("PATCH", &path(&first), json!({"name": "a/c/first", "is_enabled": false})).expect(200);

    let place = Place::new();
    let restorer = Admin::new(&place, &format!("http://{}", teams.server.address()));
    restorer.ok("backup file");
    restorer.ok("restore file --data-dir data");
    let restored = Teams { server: place.start(), place };
    has(restored.admin().create_named("a/more", 409), &["`jobs_max` 1"]);
    has(restored.admin().types("folder show a", 0), &["with 5 jobs", "jobs_max 1 5"]);
}

#[test]
fn a_priority_above_the_limit_can_stay_but_not_rise() {
    let teams = Teams::start();
    let admin = teams.admin();
    admin.types("job create a/b/old --command x --priority 5", 0);
    admin.types("folder policy a priority_max=2", 0);
    admin.types("folder policy a/b priority_max=9", 0);
    let named = ["folder `a`", "`priority_max` 2"];
    has(admin.types("job create a/b/new --command x --priority 3", 1), &named);
    has(admin.types("job edit a/b/old --priority 6", 1), &named);
    has(admin.applies(&["--dry-run"], "{name: a/b/new, command: x, priority: 3}", 1), &named);
    admin.types("job create a/b/new --command x --priority 2", 0);
    has(admin.types("job edit a/b/old --command y", 0), &["[priority_capped]"]);
}

#[test]
fn only_an_admin_moves_a_job_out_of_a_policy() {
    let teams = Teams::start();
    let admin = teams.admin();
    let editor = teams.caller(&[("editor", "")]);
    admin.types("folder policy t/\u{e9} runs_max=1", 0);
    // The other Unicode form leads into the folder, although that has only its policy so far.
    let job = editor.create_named("t/e\u{301}/x", 201);
    assert_eq!(job["name"], "t/\u{e9}/x");
    for name in ["t/x", "x", "t/\u{e9}", "t/\u{e9}//x", "t/\u{e9}/ /x", "/t/\u{e9}/x", "t/\u{e9} /x", "T/\u{e9}/x"] {
        for method in ["PUT", "PATCH"] {
            has(editor.send(method, &path(&job), json!({"name": name, "command": "x"})).expect(403), &["out of `t/\u{e9}`"]);
        }
    }
    let moved = editor.send("PATCH", &path(&job), json!({"name": "t/e\u{301}/below/x"})).expect(200);
    assert_eq!((&moved["name"], moved.get("warnings")), (&json!("t/\u{e9}/below/x"), None));
    has(admin.send("PATCH", &path(&job), json!({"name": "t/x"})).expect(200), &["[outside_policy]"]);
    has(editor.create_named("t/\u{e9}//y", 201), &["[outside_policy]"]);
}

#[test]
fn admins_and_authors_hear_that_no_worker_qualifies() {
    let place = Place::new();
    let teams = Teams { server: place.start_with(&["--label", "team=a"], &[]), place };
    let admin = teams.admin();
    let team = teams.caller(&[("editor", "a/b")]);
    let codes = ["[policy_without_worker]", "[label_not_granted]"];
    has(admin.set_policy("a", json!({"workers": {"team": "a"}, "timers_max": 5})), &codes);
    has(admin.types("folder policy a runs_max=1", 0), &codes);
    has(admin.get("/ui/policy?folder=a").text, &codes);
    has(team.create_named("a/b/x", 201), &["[runs_nowhere]"]);
    has(team.applies(&[], "{name: a/b/y, command: x}", 0), &["[runs_nowhere]"]);
    has(teams.caller(&[("runner", "a")]).get("/ui/jobs/1").text, &["None is ready"]);
    admin.types("worker label standalone team=a", 0);
    assert!(!admin.types("folder policy a --unset timers_max", 0).contains("warning"));
    assert_eq!(team.create_named("a/b/z", 201).get("warnings"), None);
    team.types("job run a/b/z --wait", 0);
    has(team.types("job edit a/b/z --worker-selector team=b", 0), &["[runs_nowhere]", "`team=b`"]);
    for wrong in
        ["runs_max=", "run_max=1", "workers=a", "workers.team=", "workers.a=b,runs_max=1", "--unset run_max", "runs_max=1 --unset runs_max"]
    {
        has(admin.types(&format!("folder policy a {wrong}"), 2), &["allowed"]);
    }
    has(admin.types("folder policy a --clear", 0), &["no policy applies"]);
}

#[test]
fn a_team_sees_the_use_of_the_policies_above_it_and_nothing_of_its_neighbours() {
    let teams = Teams::start();
    let admin = teams.admin();
    assert_eq!(admin.form("/ui/policy?folder=a", "workers=worker%3Dstandalone&runs_max=1&jobs_max=9&timers_max=").status, 200);
    admin.types("folder policy a/neighbour jobs_max=7", 0);
    admin.send("POST", "/jobs", json!({"name": "a/neighbour/x", "command": "sleep 60"})).expect(201);
    admin.types("job run a/neighbour/x", 0);
    crate::server::eventually("it has a worker", || (admin.get("/policies").json()[0]["runs"] == 1).then_some(()));
    let team = teams.caller(&[("viewer", "a/b")]);
    for (text, parts) in [
        (team.get("/ui/policy?folder=a/b").text, ["1 of 1, full", "1 of 9"]),
        (team.get("/ui/jobs?folder=a/b").text, ["1 of 1, full", "1 of 9"]),
        (team.types("folder show a/b", 0), ["a runs_max 1 1", "worker=standalone standalone"]),
        (team.get("/policies").text, [r#""runs":1"#, r#""jobs":1"#]),
        (team.get("/metrics").text, [r#"folder_runs{folder="a"} 1"#, r#"folder_jobs_limit{folder="a"} 9"#]),
    ] {
        assert!(!text.contains("neighbour"), "{text}");
        has(text, &parts);
    }
    assert_eq!(teams.caller(&[("editor", "b")]).get("/policies?folder=a").json(), json!([]));
}

/// The numbers of jobs with metrics, when two teams have so many jobs each.
fn jobs_with_metrics(flags: &[&str], each: usize) -> [usize; 2] {
    let place = Place::new();
    let teams = Teams { server: place.start_with(flags, &[]), place };
    let admin = teams.admin();
    for folder in ["a", "b"] {
        let jobs = Vec::from_iter((0..each).map(|n| json!({"name": format!("{folder}/{n}"), "command": "x"})));
        for jobs in jobs.chunks(100) {
            admin.send("POST", "/jobs/batch", json!({"jobs": jobs})).expect(200);
        }
    }
    let notices = teams.server.log().iter().filter(|line| line.contains("--metrics-reserves turns them on")).count();
    assert_eq!(notices, usize::from(matches!(flags, ["--metrics-jobs", _])));
    let text = admin.get("/metrics").text;
    let counts = ["a", "b"].map(|folder| text.matches(&format!("chrono_flow_job_failures{{job_name=\"{folder}/")).count());
    has(text, &[&format!("chrono_flow_jobs_without_metrics {}", 2 * each - counts[0] - counts[1])]);
    counts
}

#[test]
fn the_jobs_of_one_team_leave_metrics_for_another() {
    assert_eq!(jobs_with_metrics(&[], 1_010), [1_000, 100]);
    assert_eq!(jobs_with_metrics(&["--metrics-jobs", "20", "--metrics-reserves"], 25), [20, 2]);
}

#[test]
fn a_limit_on_metrics_that_an_admin_has_set_holds() {
    assert_eq!(jobs_with_metrics(&["--metrics-jobs", "20"], 25), [20, 0]);
}
