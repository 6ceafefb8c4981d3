//! Tests that no answer tells a caller of hidden values, or of the jobs of other folders.

use serde_json::json;

use crate::teams::{Teams, path};
use crate::wait::eventually;

#[test]
fn an_operator_gets_the_same_answer_for_a_right_and_a_wrong_guess() {
    let teams = Teams::start();
    let (api, operator) = (teams.server.api(), teams.caller(&[("operator", "billing")]));
    let script = api.create(json!({"name": "billing/script", "command": "true", "env": {"PW": "right"}}));
    let request = api.create(json!({"name": "billing/request", "http": {"url": "http://u:right@127.0.0.1:1/"}}));
    let guess = |word: &str| {
        let guesses =
            [(&script, json!({"env": {"PW": word}})), (&request, json!({"http": {"url": format!("http://u:{word}@127.0.0.1:1/")}}))];
        guesses.map(|(job, patch)| operator.send("PATCH", &path(job), patch)).map(|answer| (answer.status, answer.text))
    };
    assert_eq!(guess("right"), guess("wrong"));
    assert_eq!(guess("right").map(|(status, _)| status), [403, 403]);
    operator.send("PATCH", &path(&request), json!({"is_enabled": false})).expect(200);
    assert_eq!(api.get(&path(&request)).expect(200)["http"]["url"], "http://u:right@127.0.0.1:1/");
}

#[test]
fn an_operator_restores_no_version_even_if_it_looks_like_the_current_one() {
    let teams = Teams::start();
    let api = teams.server.api();
    let job = api.create(json!({"name": "billing/x", "command": "true", "env": {"PW": "old"}}));
    api.patch(&job, json!({"env": {"PW": "new"}}));
    let answer = teams.caller(&[("operator", "billing")]).form("/ui/do", &format!("do=restore&job={}&version=1", job["id"]));
    assert_eq!(answer.status, 403);
}

#[test]
fn only_editors_see_the_credentials_in_a_url() {
    let teams = Teams::start();
    let (api, viewer) = (teams.server.api(), teams.caller(&[("viewer", "billing")]));
    for (index, (url, shown)) in [
        ("http://u:s3cret@127.0.0.1:1/x?key=s3cret&b=s3cret#s3cret", "http://***@127.0.0.1:1/x?key=***&b=***#***"),
        ("https://s3cret:p@s3cret@127.0.0.1:1?s3cret", "https://***@127.0.0.1:1?***"),
        ("http://127.0.0.1:1/a@b?s3cret==&to=s3cret@b", "http://127.0.0.1:1/a@b?***&to=***"),
        ("http://127.0.0.1:1/plain", "http://127.0.0.1:1/plain"),
    ]
    .into_iter()
    .enumerate()
    {
        let document = json!({"name": format!("billing/{index}"), "http": {"url": url}});
        let job = path(&api.create(document.clone()));
        assert_eq!(viewer.get(&job).expect(200)["http"]["url"], shown);
        for page in ["/jobs".to_owned(), format!("{job}/revisions"), format!("/ui{job}"), format!("/ui{job}/definition")] {
            let answer = viewer.get(&page);
            assert!(answer.status == 200 && !answer.text.contains("s3cret"), "{page}: {}", answer.text);
        }
        // A plan neither confirms a guess, nor reports a change that it can't see.
        for guess in ["s3cret", "other"] {
            let plan = viewer.shell.run_with_input(&["apply", "-f", "-", "--dry-run"], &document.to_string().replace("s3cret", guess));
            assert_eq!(plan.out, "no changes: 1 up to date\n", "{}", plan.err);
        }
    }
    assert!(viewer.shell.fails(1, &["export"]).contains("an export needs the role `editor`"));
    assert!(teams.caller(&[("editor", "billing")]).shell.ok(&["export"]).contains("u:s3cret@"));
}

#[test]
fn the_earlier_versions_of_a_moved_job_need_a_role_on_their_own_folder() {
    let teams = Teams::start();
    let api = teams.server.api();
    let job = teams.caller(&[("editor", "shop")]);
    let job = job.send("POST", "/jobs", json!({"name": "shop/old", "command": "old-command", "env": {"PW": "s3cret"}})).expect(201);
    api.patch(&job, json!({"command": "true", "env": null}));
    api.patch(&job, json!({"name": "billing/moved"}));
    let seen = |roles: &[(&str, &str)]| {
        let caller = teams.caller(roles);
        let (versions, page) = (caller.get(&format!("{}/revisions", path(&job))), caller.get(&format!("/ui{}/changes", path(&job))));
        assert_eq!((versions.json().as_array().map(Vec::len), page.status), (Some(3), 200));
        let text = versions.text + &page.text;
        ["\"team\"", "old-command", "s3cret"].map(|part| text.contains(part))
    };
    assert_eq!(seen(&[("editor", "billing")]), [false, false, false]);
    assert_eq!(seen(&[("editor", "billing"), ("viewer", "shop")]), [true, true, false]);
    assert_eq!(seen(&[("viewer", "billing"), ("editor", "shop")]), [true, true, false]);
    assert_eq!(seen(&[("editor", "billing"), ("editor", "shop")]), [true, true, true]);
    let restored = teams.caller(&[("editor", "billing")]).form("/ui/do", &format!("do=restore&job={}&version=1", job["id"]));
    assert_eq!((restored.status, api.get(&path(&job)).expect(200)["revision"].clone()), (403, json!(3)));
}

#[test]
fn a_stream_delivers_no_output_after_its_job_has_moved() {
    let teams = Teams::start();
    let (api, go) = (teams.server.api(), teams.place.path("go"));
    let job = api.create_manual("billing/x", &format!("echo before; until [ -e {} ]; do sleep 0.05; done; echo after", go.display()));
    let run = api.run_now(&job, None);
    let id = run["id"].as_str().unwrap();
    let mut lines = teams.caller(&[("viewer", "billing")]).follow(&format!("/runs/{id}/output?follow=true"));
    assert!(lines.any(|line| line.contains("before")));
    api.patch(&job, json!({"name": "shop/x"}));
    std::fs::write(go, "").unwrap();
    let rest: String = lines.collect();
    assert!(!rest.contains("after"), "{rest}");
    api.wait_ended(id);
    assert_eq!(api.output(id), "before\nafter\n");
}

#[test]
fn the_metrics_of_a_folder_count_nothing_of_other_folders() {
    let teams = Teams::start();
    let api = teams.server.api();
    for name in ["billing/x", "shop/x", "shop/y"] {
        api.create_manual(name, "true");
    }
    let (own, all) = (teams.caller(&[("viewer", "billing")]), teams.caller(&[("viewer", "")]));
    let own = eventually("the job has metrics", || Some(own.get("/metrics").text).filter(|text| text.contains("billing/x")));
    let all = all.get("/metrics").text;
    assert!(own.contains("\nchrono_flow_jobs 1\n") && own.contains("\nchrono_flow_jobs_without_metrics 0\n"), "{own}");
    assert!(all.contains("\nchrono_flow_jobs 3\n"), "{all}");
    for sum in ["chrono_flow_runs_total", "chrono_flow_open_runs", "chrono_flow_unrecorded_runs", "chrono_flow_run_duration_seconds"] {
        assert!(all.contains(sum) && !own.contains(sum), "{sum}");
    }
}

#[test]
fn a_secret_is_not_both_in_env_and_a_parameter() {
    let teams = Teams::start();
    let admin = teams.admin();
    let both = json!({"name": "billing/x", "command": "true", "env": {"PW": {"secret": "db"}}, "parameters": {"PW": "d"}});
    assert_eq!(admin.send("POST", "/jobs", both.clone()).expect(422)["field"], "parameters");
    let plan = admin.shell.run_with_input(&["apply", "-f", "-", "--dry-run"], &both.to_string());
    assert!(plan.code == 1 && plan.err.contains("`PW`, which is in `env` too"), "{}", plan.err);
    let job = teams.server.api().create(json!({"name": "billing/y", "command": "true", "parameters": {"PW": null}}));
    admin.send("PATCH", &path(&job), json!({"env": {"PW": {"secret": "db"}}})).expect(422);
}

#[test]
fn an_empty_token_is_a_wrong_token() {
    let teams = Teams::start();
    for header in ["Bearer", "bearer ", "Bearer\t"] {
        assert_eq!(teams.server.api().call("GET", "/whoami", &[("authorization", header)], None).status, 401, "{header:?}");
    }
    assert!(teams.admin().shell.env("CHRONO_FLOW_TOKEN", "").fails(2, &["whoami"]).contains("CHRONO_FLOW_TOKEN is empty"));
}
