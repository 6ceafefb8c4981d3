//! The warnings about likely mistakes are the same in the API, the client, the plan, the pages, "Why?" and `check`.

use serde_json::{Value, json};

use chrono_flow_model::Code;

use crate::flows::has;
use crate::shell::Shell;
use crate::simulated::serve;
use crate::teams::{Caller, Teams};

const OTHERS: &str = "
- {name: import, same_worker: true, schedule: 0 3 * * *, command: x}
- {name: load, after: [import], command: x}
- {name: monthly, schedule: 0 3 * * *, business_days: [1], command: x}
";

/// Each code with the fields that cause it, and those that its remedy asks for.
fn cases() -> Value {
    let failure = |job: &str| json!({"job": job, "on": "failure"});
    let request = |headers: Value| json!({"url": "http://a.example", "headers": headers});
    let expanded = |path: &str| json!({"url": format!("http://a/{path}"), "expand": true});
    json!([
        ["ignored_shebang", {"command": "#!/bin/bash -e\nfalse"}, {"shell": "/bin/bash -e"}],
        ["pipe_hides_failure", {"command": "pg_dump a | gzip"}, {"shell": "/bin/bash -o pipefail"}],
        ["password_in_command", {"command": "PGPASSWORD=a pg_dump"}, {"command": "pg_dump", "env": {"PGPASSWORD": {"secret": "db"}}}],
        ["carriage_return", {"command": "a\r\n"}, {"command": "a\n"}],
        ["parameter_in_path", {"command": "purge /customers/$C", "parameters": {"C": null}}, {"parameters": {"C": "test"}}],
        ["parameter_chooses_code", {"command": "x", "parameters": {"BASH_ENV": "a"}}, {"parameters": {"BASH_ENV": {"choices": ["a"]}}}],
        ["secret_as_text", {"http": request(json!({"A": "{secret: a}"}))}, {"http": request(json!({"A": {"secret": "a"}}))}],
        ["proxy_unused", {"http": request(json!({})), "env": {"HTTPS_PROXY": "a:1"}}, {"env": {"http_proxy": "a:1"}}],
        ["not_expanded", {"http": {"url": "http://a/${CHRONO_FLOW_DATE}"}}, {"http": expanded("${CHRONO_FLOW_DATE}")}],
        ["unknown_name", {"http": expanded("${ID}"), "env": {"ID": "1"}}, {"parameters": {"ID": "1"}}],
        ["parameter_unused", {"http": expanded("$ID"), "parameters": {"ID": "1"}}, {"http": expanded("${ID}")}],
        ["foreign_schedule", {"command": "x", "schedule": "0 12 * * ? *"}, {"schedule": "0 12 * * *"}],
        ["business_day_missed", {"command": "x", "schedule": "0 18 L * *", "business_days": [-1]}, {"schedule": "0 18 * 3,6,9,12 *"}],
        ["business_day_missed", {"command": "x", "schedule": "0 9 1-5,31 * *", "business_days": [1, -1]}, {"schedule": "0 9 * * 1-5"}],
        ["business_day_missed", {"command": "x", "schedule": "0 9 * * 1", "business_days": [1, 2]}, {"business_days": [1, 2, 3, 4, 5]}],
        ["no_coming_run", {"command": "x", "schedule": "0 9 * * SUN", "business_days": [1]}, {"schedule": "0 9 * * *"}],
        ["catch_up_defeated", {"command": "x", "schedule": "@hourly", "catch_up": "all", "overlap": "replace"}, {"overlap": "skip"}],
        ["catch_up_defeated", {"command": "x", "schedule": "@hourly", "catch_up": "all", "overlap": "queue_all", "queue_max": 5}, {"queue_max": 24}],
        ["needs_old_success", {"command": "x", "needs": [{"job": "import", "within_s": 86_400}]}, {"needs": [{"job": "import"}]}],
        ["needs_old_success", {"command": "x", "needs": [{"job": "load", "within_s": 90_000}]}, {"needs": [{"job": "monthly", "within_s": 90_000}]}],
        ["needs_itself", {"command": "x", "after": ["load"], "needs": [{"job": "import"}]}, {"needs": [{"job": "monthly"}]}],
        ["secret_as_text", {"command": "x", "env": {"A": "{secret: a}"}}, {"env": {"A": {"secret": "a"}}}],
        ["deadline_unused", {"command": "x", "notify": {"finish_by": "06:00"}}, {"schedule": "@hourly"}],
        ["deadline_unused", {"command": "x", "after": ["load"], "notify": {"finish_by": "06:00", "on": ["failure"]}}, {"notify": {"on": ["overdue"]}}],
        ["deadline_too_early", {"command": "x", "after": ["load"], "notify": {"finish_by": "03:00"}}, {"notify": {"finish_by": "03:10"}}],
        ["deadline_too_early", {"command": "x", "schedule": "@daily", "jitter_s": 900, "notify": {"finish_by": "00:10"}}, {"jitter_s": 60}],
        ["not_on_same_worker", {"command": "x", "after": ["load"], "worker_selector": {"gpu": "yes"}}, {"after": ["monthly"]}],
        ["undoes_unset", {"command": "x", "after": [{"job": "import", "on": "flow_end"}]}, {"undoes": false}],
        ["idle_hides_failure", {"command": "x", "idle_exit_codes": [3], "retry": {"max_attempts": 2}}, {"retry": {"max_attempts": 1}}],
        ["last_success_unset", {"command": "export --from ${CHRONO_FLOW_LAST_SUCCESS_AT:-2026}"}, {"overlap": "skip"}],
        ["last_success_unset", {"command": "x $CHRONO_FLOW_LAST_SUCCESS_AT", "after": ["load"], "overlap": "skip"}, {"command": "x"}],
        ["last_success_unset", {"http": expanded("${CHRONO_FLOW_LAST_SUCCESS_AT}")}, {"http": expanded("${CHRONO_FLOW_DATE}")}],
        ["edges_exclude", {"command": "x", "after": [failure("import"), failure("load")]}, {"after": ["import", failure("load")]}],
    ])
}

#[test]
fn each_warning_is_the_same_everywhere_and_ends_with_its_remedy_or_its_silence() {
    let teams = Teams::start();
    let (admin, api) = (teams.admin(), teams.server.api());
    assert_eq!(admin.shell.run_with_input(&["apply", "-f", "-"], OTHERS).err, "");
    for name in ["a", "db"] {
        admin.shell.run_with_input(&["secret", "set", name], "horse");
    }
    for case in cases().as_array().unwrap() {
        let (code, mut job) = (case[0].as_str().unwrap(), case[1].clone());
        job["name"] = json!("a");
        let created = api.create(job.clone());
        let [warning] = &created["warning_details"].as_array().unwrap_or_else(|| panic!("{code}"))[..] else { panic!("{created}") };
        let sentence = format!("{} {} [{code}]", warning["text"].as_str().unwrap(), warning["remedy"].as_str().unwrap());
        assert_eq!(created["warnings"], json!([sentence]));
        let strict = if ["parameter_chooses_code", "undoes_unset"].contains(&code) { "--strict=all" } else { "--strict" };
        let said = |job: &Value| {
            let (files, page) = (format!("{OTHERS}---\n{job}"), format!("/ui/jobs/{}", created["id"]));
            let planned = admin.shell.run_with_input(&["apply", "-f", "-"], &files);
            assert_eq!(planned.code, 0, "{}", planned.err);
            let checked = admin.shell.run_with_input(&["check", "-f", "-", strict], &files);
            let [shown, resumed] = ["show", "resume"].map(|verb| admin.shell.run(&["job", verb, "a"]).err);
            let texts = [planned.err, checked.out, shown, resumed, admin.shell.ok(&["why", "a", "now"])];
            let pasted = form_urlencoded::Serializer::new(String::new()).extend_pairs([("format", "documents"), ("text", &files)]).finish();
            let pages = [admin.get(&page), admin.get(&format!("{page}/edit")), admin.form("/ui/import", &pasted)];
            let found =
                texts.iter().map(|text| text.contains(&sentence)).chain(pages.iter().map(|it| it.text.contains(&format!("[{code}]"))));
            found.chain([checked.code == 1]).collect::<Vec<bool>>()
        };
        assert_eq!(said(&job), [true; 9], "{sentence}");
        for change in [json!({"ignore_warnings": [code]}), case[2].clone()] {
            let mut changed = job.clone();
            changed.as_object_mut().unwrap().extend(change.as_object().unwrap().clone());
            assert_eq!(said(&changed), [false; 9], "{changed}");
        }
        api.delete(&api.get("/jobs/by-name/a").json());
    }
    has(&admin.shell.fails(1, &["job", "create", "b", "--command", "x", "--ignore-warning", "pipes"]), &["pipe_hides_failure"]);
}

#[test]
fn only_strict_all_fails_for_a_warning_that_release_4_lacked() {
    let teams = Teams::start();
    let check = |flag: &str, job: &str| teams.admin().shell.run_with_input(&["check", flag, "-f", "-"], job);
    for name in ["PATH", "LD_PRELOAD", "BASH_ENV"] {
        let job = format!("{{name: a, command: x, parameters: {{{name}: /srv}}}}");
        has(&check("--strict", &job).out, &[name, "[parameter_chooses_code]"]);
        assert_eq!([check("--strict", &job).code, check("--strict=all", &job).code], [0, 1]);
    }
    assert_eq!(check("--strict=all", "{name: a, command: pg_dump a | gzip}").code, 1);
    assert_eq!(check("--strict=all", "{name: a, command: x, parameters: {ENV: prod}}").code, 0);
}

#[test]
fn a_backfill_that_reads_the_clock_is_warned_of_unless_its_job_says_otherwise() {
    let teams = Teams::start();
    let shell = teams.admin().shell;
    shell.ok(&["job", "create", "a", "--schedule", "@daily", "--command", "load $(date +%F)"]);
    let is_warned = || shell.run(&["job", "backfill", "a", "--from", "3d", "--dry-run"]).err.contains("[backfill_reads_clock]");
    assert!(is_warned());
    shell.ok(&["job", "edit", "a", "--ignore-warning", "backfill_reads_clock"]);
    assert!(!is_warned());
}

#[test]
fn a_repair_warns_that_its_command_gets_no_last_success() {
    let teams = Teams::start();
    let shell = teams.admin().shell;
    shell.ok(&["job", "create", "a", "--schedule", "@daily", "--overlap", "skip", "--command", "echo $CHRONO_FLOW_LAST_SUCCESS_AT"]);
    shell.ok(&["job", "run", "a", "--wait"]);
    for repair in [&["job", "backfill", "a", "--from", "3d", "--dry-run"][..], &["run", "repeat", "a", "--wait"]] {
        has(&shell.fails(0, repair), &["[last_success_unset]"]);
    }
}

#[test]
fn a_grant_on_a_job_and_a_check_for_all_teams_are_warned_of() {
    let teams = Teams::start();
    let (admin, shell) = (teams.admin(), teams.admin().shell);
    for name in ["support/resend", "both", "both/inner"] {
        shell.ok(&["job", "create", name, "--command", "true"]);
    }
    for (folder, is_job) in [("support/resend", true), ("support", false), ("both", false), ("later", false)] {
        let rule = format!("{{access: r, group: g, grants: [{{role: viewer, folder: {folder}}}]}}");
        let texts = [
            shell.run(&["token", "create", "t", "--role", "operator", "--folder", folder]).err,
            shell.run_with_input(&["apply", "-f", "-", "--dry-run"], &rule).err,
            shell.run(&["access", "set", "r", "--group", "g", "--role", "viewer", "--folder", folder]).err,
            admin.get("/ui/access").text,
            admin.form("/ui/tokens", &format!("name=t&role=viewer&folder={folder}")).text,
            admin.form("/ui/import", &format!("format=documents&text={rule}")).text,
        ];
        assert_eq!(texts.map(|text| text.contains("[grant_on_job]")), [is_job; 6], "{folder}");
    }
    for (folders, is_shared) in [("", true), ("a,b/c", true), ("a,a/b", false)] {
        let target = json!({"target": "t", "kind": "healthchecks", "url": "https://a.example", "folders": Vec::from_iter(folders.split_terminator(','))});
        let texts = [
            shell.run_with_input(&["check", "-f", "-"], &target.to_string()).out,
            shell.run_with_input(&["apply", "-f", "-"], &target.to_string()).err,
            admin.send("PUT", "/targets/t", json!({"kind": "healthchecks", "url": "***", "folders": target["folders"]})).text,
            admin.get("/ui/targets?target=t").text,
        ];
        assert_eq!(texts.map(|text| text.contains("[shared_check]")), [is_shared; 4], "{folders}");
    }
}

/// Whether the plans of the client and of the page have this warning. They must agree.
fn is_planned(admin: &Caller, code: Code, text: &str) -> bool {
    let pasted = form_urlencoded::Serializer::new(String::new()).extend_pairs([("format", "documents"), ("text", text)]).finish();
    let texts = [admin.shell.run_with_input(&["apply", "-f", "-", "--dry-run"], text).err, admin.form("/ui/import", &pasted).text];
    let [of_client, of_page] = texts.map(|text| text.contains(&format!("[{}]", code.name())));
    assert_eq!(of_client, of_page, "{text}");
    of_client
}

#[test]
fn a_step_in_a_container_is_told_that_the_same_worker_shares_no_files() {
    let teams = Teams::start();
    let admin = teams.admin();
    admin.shell.run_with_input(&["apply", "-f", "-"], OTHERS);
    let warns = |after| is_planned(&admin, Code::FilesNotShared, &format!("{{name: a, after: [{after}], container: {{image: 'a:1'}}}}"));
    assert_eq!(["load", "monthly", "{job: import, on: flow_failure}"].map(warns), [true, false, false]);
}

#[test]
fn a_plan_names_the_hook_that_would_not_fit_its_flow() {
    let teams = Teams::start();
    let admin = teams.admin();
    let jobs = "- {name: root, command: x}\n- {name: step, after: [root], command: x, parameters: {REF: a}}\n";
    let hook = |name: &str| format!("- {{hook: push, job: root, parameters: {{{name}: /ref}}}}\n");
    let check = |text: String| admin.shell.run_with_input(&["check", "-f", "-"], &text).out.contains("[hook_broken]");
    assert_eq!([hook("REV") + jobs, hook("REF") + jobs, hook("REF")].map(check), [true, false, false]);
    assert_eq!(admin.shell.run_with_input(&["apply", "-f", "-"], &(hook("REF") + jobs)).code, 0);
    for (text, is_broken) in [
        (&*hook("REV"), true),
        (&*hook("REF"), false),
        ("{name: root, command: x, parameters: {N: {required: true}}}", true),
        ("{name: root, command: x, parameters: {N: a}}", false),
        ("{name: step, after: [root], command: x}", true),
        ("{name: step, command: x, parameters: {REF: a}}", true),
    ] {
        assert_eq!(is_planned(&admin, Code::HookBroken, text), is_broken, "{text}");
    }
}

#[test]
fn an_address_of_ntfy_without_a_topic_is_warned_of() {
    let teams = Teams::start();
    let admin = teams.admin();
    for (path, is_wrong) in [("", true), ("/?topic=a", true), ("/a.b", true), ("/sub/a-1/?auth=x", false)] {
        let url = format!("https://ntfy.example{path}");
        assert_eq!(is_planned(&admin, Code::NoTopic, &format!("{{target: t, kind: ntfy, url: '{url}'}}")), is_wrong, "{url}");
        let texts = [admin.send("PUT", "/targets/t", json!({"kind": "ntfy", "url": url})).text, admin.get("/ui/targets?target=t").text];
        assert_eq!(texts.map(|text| text.contains("[no_topic]")), [is_wrong; 2], "{url}");
    }
}

#[test]
fn a_new_daily_time_that_drops_or_doubles_the_run_of_today_is_warned_of() {
    let teams = Teams::start();
    let api = teams.server.api();
    let zone_at_noon = format!("Etc/GMT{:+}", jiff::Timestamp::now().as_second() / 3_600 % 24 - 12);
    let job = |name: &str, hours| json!({"name": name, "command": "x", "schedule": format!("0 {hours} * * *"), "time_zone": zone_at_noon});
    api.create(job("early", "6"));
    api.create(job("late", "18"));
    let (with_old_jobs, _) = serve(move |request, _| {
        let response = match request.split_once(' ').unwrap().1 {
            path @ "/schedules/preview" => api.call("POST", path, &[], Some(r#"{"schedule": "@daily", "count": 1}"#)),
            path => api.get(path),
        };
        let mut answer = response.json();
        let jobs = match &mut answer {
            Value::Array(all) => all.as_mut_slice(),
            one => std::slice::from_mut(one),
        };
        for job in jobs.iter_mut().filter(|it| it.get("updated_at").is_some()) {
            ["created_at", "updated_at"].into_iter().for_each(|field| job[field] = json!("2020-01-01T00:00:00Z"));
        }
        (response.status, answer)
    });
    let plan = |shell: &Shell, name, hours| shell.run_with_input(&["apply", "-f", "-", "--dry-run"], &job(name, hours).to_string()).err;
    has(&plan(&with_old_jobs, "early", "18"), &["twice today", "[today_changed]"]);
    has(&plan(&with_old_jobs, "late", "6"), &["does not run today", "[today_changed]"]);
    for (name, hours) in [("early", "7"), ("late", "19"), ("early", "6,18"), ("early", "*")] {
        assert_eq!(plan(&with_old_jobs, name, hours), "");
    }
    assert_eq!(plan(&teams.admin().shell, "early", "18"), "", "it did not exist at 06:00");

    // A step runs at the times of its root.
    let step = |name: &str, parent: &str| json!({"name": name, "command": "x", "after": [parent]});
    teams.server.api().create(step("step", "early"));
    let plan = |job: Value| with_old_jobs.run_with_input(&["apply", "-f", "-", "--dry-run"], &job.to_string()).err;
    has(&plan(step("late", "early")), &["does not run today", "job run late", "[today_changed]"]);
    has(&plan(step("step", "late")), &["twice today", "[today_changed]"]);
    has(&plan(job("step", "18")), &["twice today", "job skip step"]);
    assert_eq!(plan(job("step", "7")), "");
}

#[test]
fn the_manual_has_every_code() {
    let page = include_str!("../../docs/warnings.md");
    let listed: Vec<&str> = page.lines().filter_map(|line| line.strip_prefix("| `")?.split('`').next()).collect();
    assert_eq!(listed, Vec::from_iter(Code::all().map(Code::name)));
}
