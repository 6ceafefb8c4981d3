//! Tests of the web UI: pages show the right data, forms change it, and input never becomes markup.

use chrono_flow_model::{Reason, Run, RunId, RunState, Trigger};
use serde_json::{Value, json};

use crate::client::Response;
use crate::engine::run;
use crate::server::TestServer;

fn post(server: &TestServer, path: &str, form: &str) -> Response {
    post_with(server, path, &[], form)
}

fn post_with(server: &TestServer, path: &str, headers: &[&str], form: &str) -> Response {
    let origin = format!("origin: http://{}", server.address);
    let referer = format!("referer: http://{}/ui/jobs?folder=a", server.address);
    server.send("POST", path, &[&["content-type: application/x-www-form-urlencoded", &origin, &referer], headers].concat(), form)
}

#[test]
fn every_page_shows_hostile_text_as_text_and_lets_no_script_in() {
    let server = TestServer::start();
    let evil = "<script>alert(1)</script>\"'";
    let job = server.create(&format!("f/{evil}"), json!({"command": evil, "description": evil, "env": {"A": evil}, "labels": {"a": evil}}));
    let mut bad = run(1, 1, RunState::Failed);
    (bad.job_name, bad.error) = (evil.to_owned(), Some(evil.to_owned()));
    server.record(&[bad.clone(), run(2, 1, RunState::Succeeded)]);
    let job = format!("/ui/jobs/{}", job["id"]);
    let pages =
        ["/ui/", "/ui/jobs", "/ui/jobs?folder=f", "/ui/runs", "/ui/runs?show=bad", "/ui/why", "/ui/why?job=1", "/ui/cluster", "/ui/new"];
    let of_job = ["", "/definition", "/changes", "/edit", "/delete"].map(|tab| format!("{job}{tab}"));
    let of_run = format!("/ui/runs/{}", bad.id);
    let typed = "/ui/jobs?name=%3Cscript%3Ealert(1)%3C/script%3E".to_owned();
    for page in pages.map(str::to_owned).into_iter().chain(of_job).chain([of_run, typed]) {
        let answer = server.get(&page);
        let policy = answer.header("content-security-policy").unwrap().to_owned();
        assert!(
            answer.status == 200 && policy.starts_with("default-src 'none'") && !policy.contains("unsafe"),
            "{page}: {}",
            answer.status
        );
        let text = answer.text();
        assert!(text.starts_with("<!DOCTYPE html>") && !text.contains("<script>"), "{page}: {text}");
    }
}

#[test]
fn missing_objects_have_a_page_and_unchanged_pages_are_not_sent_again() {
    let server = TestServer::start();
    for path in ["/ui/nope", "/ui/jobs/7", "/ui/jobs/7/edit", "/ui/runs/018bcfe5-6800-7000-8000-000000000001"] {
        let answer = server.get(path);
        assert_eq!((answer.status, answer.header("content-type")), (404, Some("text/html; charset=utf-8")), "{path}");
        assert!(answer.text().contains("Not found"), "{path}");
    }
    let tag = format!("if-none-match: {}", server.get("/ui/cluster").header("etag").unwrap());
    assert_eq!(server.send("GET", "/ui/cluster", &[&tag], "").status, 304);
    let front = server.send("GET", "/", &["accept: text/html"], "");
    assert_eq!((front.status, front.header("location")), (303, Some("/ui/")));
    assert_eq!(server.get("/").status, 200);
    // The address of the styles contains their version.
    let page = server.get("/ui/").text();
    let style = page.split('"').find(|text| text.starts_with("/ui/assets/") && text.ends_with("app.css")).unwrap();
    assert_eq!(server.get(style).header("content-type"), Some("text/css; charset=utf-8"));
}

#[test]
fn a_form_creates_a_job_shows_errors_and_keeps_concurrent_changes() {
    let server = TestServer::start();
    let made = post(&server, "/ui/save", "name=web%2Fone&schedule=%40daily&command=echo+a%0D%0Aecho+b&env=A%3D1%0D%0AB%3D2&timeout_s=");
    assert_eq!((made.status, made.header("location")), (303, Some("/ui/jobs/1")));
    let job = server.get("/jobs/1").json();
    assert_eq!((&job["command"], &job["env"]), (&json!("echo a\necho b"), &json!({"A": "1", "B": "2"})));

    let refused = post(&server, "/ui/save", "name=x&schedule=%40dayly&command=mine");
    assert_eq!(refused.status, 422);
    let page = refused.text();
    assert!(page.contains("@dayly") && page.contains("mine") && page.contains("role=\"alert\""), "what was typed is still there: {page}");

    // Somebody else edits the job at the same time. The form says so, and the next attempt succeeds.
    assert_eq!(server.send_json("PATCH", "/jobs/1", &json!({"description": "theirs"})).status, 200);
    let late = post(&server, "/ui/save?id=1", "revision=1&name=web%2Fone&command=mine");
    assert_eq!(late.status, 412);
    let page = late.text();
    assert!(page.contains("Somebody changed the job") && page.contains("name=\"revision\" value=\"2\""), "{page}");
    assert!(page.contains("<code>description</code> is now &quot;theirs&quot;."), "{page}");
    assert_eq!(server.get("/jobs/1").json()["description"], "theirs");
    assert_eq!(post(&server, "/ui/save?id=1", "revision=2&name=web%2Fone&command=mine").status, 303);
    let job = server.get("/jobs/1").json();
    assert_eq!((&job["command"], &job["description"], &job["schedule"]), (&json!("mine"), &Value::Null, &Value::Null));

    // The other change is kept as a revision.
    assert!(server.get("/ui/jobs/1/changes").text().contains("description: theirs"));
    assert_eq!(post(&server, "/ui/do", "do=restore&job=1&version=2").status, 303);
    let job = server.get("/jobs/1").json();
    assert_eq!((&job["command"], &job["description"], &job["revision"]), (&json!("echo a\necho b"), &json!("theirs"), &json!(4)));
    assert_eq!(post(&server, "/ui/do", "do=restore&job=1&version=9").status, 400);
}

#[test]
fn buttons_work_and_only_from_our_own_pages() {
    let server = TestServer::start();
    server.create("a/one", json!({}));
    server.create("a/two", json!({}));
    let is_enabled = |id: u32| server.get(&format!("/jobs/{id}")).json()["is_enabled"].clone();
    let foreign: [&[&str]; 3] = [&[], &["origin: http://evil.example"], &["origin: null"]];
    for headers in foreign {
        let headers: Vec<&str> = headers.iter().copied().chain(["content-type: application/x-www-form-urlencoded"]).collect();
        assert_eq!(server.send("POST", "/ui/do", &headers, "do=delete&job=1").status, 403, "{headers:?}");
    }
    let paused = post(&server, "/ui/do", "do=pause&job=1&job=2&sure=yes");
    assert_eq!((paused.status, paused.header("location")), (303, Some("/ui/jobs?folder=a")));
    assert_eq!((is_enabled(1), is_enabled(2)), (json!(false), json!(false)));
    assert_eq!(post(&server, "/ui/do", "do=resume&job=1").status, 303);
    assert_eq!(is_enabled(1), json!(true));
    assert_eq!(post(&server, "/ui/do", "do=pause&folder=a").status, 303);
    assert_eq!(server.get("/jobs/1").json()["paused_by"]["folder"], "a");
    let started = post(&server, "/ui/do", "do=run&job=1");
    assert!(started.status == 303 && started.header("location").unwrap().starts_with("/ui/runs/"));
    assert_eq!(post(&server, "/ui/do", "do=explode&job=1").status, 400);
    assert_eq!(post(&server, "/ui/do", "do=explode&folder=a").status, 400);
    assert!(post(&server, "/ui/do", "do=delete&job=1").text().contains("Delete this job?"));
    assert_eq!(post(&server, "/ui/do", "do=delete&job=1&sure=yes").status, 303);
    assert_eq!(server.get("/jobs/1").status, 404);
    let dark = post(&server, "/ui/theme", "theme=dark%3B+Domain%3Dx");
    assert!(dark.header("set-cookie").unwrap().starts_with("theme=; "));
}

#[test]
fn the_theme_is_found_in_any_cookie_header() {
    let server = TestServer::start();
    // With HTTP/2, browsers send each cookie in a header of its own.
    let page = server.send("GET", "/ui/", &["cookie: zone=UTC", "cookie: theme=dark"], "").text();
    assert!(page.contains("data-theme=\"dark\""), "{page}");
}

#[test]
fn the_cluster_page_makes_changes_and_confirms_irreversible_ones_first() {
    let server = TestServer::start();
    let question = server.get("/ui/cluster/forget?worker=a%20%3Cb%3E").text();
    assert!(question.contains("a &lt;b&gt; gone for good?") && question.contains("value=\"a &lt;b&gt;\""), "{question}");
    assert!(server.get("/ui/cluster/remove?member=3").text().contains("Remove controller 3?"));
    let send = |form: &str| post(&server, "/ui/cluster", form).status;
    for wish in
        ["do=drain&worker=worker-1", "do=undrain&worker=worker-1", "do=add&member=4&address=controller-4%3A12000", "do=lead&member=3"]
    {
        assert_eq!(send(wish), 303, "{wish}");
    }
    assert_eq!((send("do=hand_over"), send("do=remove&member=4"), send("do=forget&worker=gone")), (303, 303, 409));
    for wrong in ["do=add&member=0&address=a%3A1", "do=add&member=4&address=nowhere", "do=remove&member=x", "do=nothing", ""] {
        assert!([400, 422].contains(&send(wrong)), "{wrong}");
    }
    let wishes = [
        "drain worker-1 true",
        "drain worker-1 false",
        "add 4 controller-4:12000",
        "transfer Some(3)",
        "transfer None",
        "remove 4",
        "forget gone",
    ];
    assert_eq!(server.engine.state().wishes, wishes);
}

#[test]
fn jobs_are_filtered_by_last_result_and_bulk_changes_need_a_confirmation() {
    let server = TestServer::start();
    let ids: Vec<u64> = ["good", "bad", "new"].map(|name| server.create(name, json!({}))["id"].as_u64().unwrap()).into();
    server.record(&[run(1, ids[0] as i64, RunState::Succeeded), run(2, ids[1] as i64, RunState::Failed)]);
    let found = |query: &str| {
        let text = server.get(&format!("/ui/jobs?{query}")).text();
        ["good", "bad", "new"].map(|name| text.contains(&format!("<bdi>{name}</bdi>")))
    };
    assert_eq!(found(""), [true; 3]);
    assert_eq!(found("last=failed"), [false, true, false]);
    assert_eq!(found("last=bad"), [false, true, false]);
    assert_eq!(found("last=succeeded&paused=no"), [true, false, false]);
    assert_eq!(found("last=succeeded&paused=yes"), [false; 3]);
    assert_eq!(server.get("/ui/jobs?last=nonsense").status, 400);

    let asked = post(&server, "/ui/do", "do=delete&job=1&job=2");
    assert!(asked.status == 200 && asked.text().contains("Delete these 2 jobs?"));
    assert_eq!(server.get("/jobs").json().as_array().unwrap().len(), 3, "nothing is done yet");
    assert_eq!(post(&server, "/ui/do", "do=delete&job=1&job=2&sure=yes&back=//evil.example").header("location"), Some("/ui/jobs"));
    assert_eq!(server.get("/jobs").json().as_array().unwrap().len(), 1);
}

#[test]
fn the_form_says_whether_the_minute_of_the_next_run_is_busy() {
    let server = TestServer::start();
    for number in 0..64 {
        server.create(&format!("hourly-{number}"), json!({}));
    }
    // This request waits for the plan. The form does not.
    assert_eq!(server.get("/plan").status, 200);
    let preview = |schedule: &str| server.get(&format!("/ui/preview?schedule={schedule}")).text();
    let busy = preview("0+15+*+*+*");
    assert!(busy.contains("At 15:00, the existing jobs need 64 of 64 slots") && busy.contains("This minute is busy"), "{busy}");
    assert!(preview("30+15+*+*+*").contains("need 0 of 64 slots. There is room."));
    assert!(!preview("0+0+1+1+*").contains("How busy"), "the plan ends after 24 hours");
}

#[test]
fn times_are_shown_in_the_chosen_zone_and_unknown_zones_are_ignored() {
    let server = TestServer::start();
    server.create("one", json!({"time_zone": "Europe/Berlin"}));
    server.record(&[run(1, 1, RunState::Succeeded)]);
    let cookie = |form: &str| post(&server, "/ui/zone", form).header("set-cookie").unwrap().to_owned();
    assert!(cookie("zone=Asia%2FTokyo").starts_with("zone=Asia/Tokyo; "));
    assert!(cookie("zone=UTC%3B+Domain%3Dx").starts_with("zone=; "));
    // These requests accept the content of other tabs.
    let page = |path: &str, zone: &str| server.send("GET", path, &["cache-control: max-age=1", &format!("cookie: zone={zone}")], "").text();
    assert!(page("/ui/runs", "Asia/Tokyo").contains("23:13:21"));
    assert!(page("/ui/jobs/1", "job").contains("Time zone: Berlin"));
    for zone in ["UTC", "job", "", "../../etc/passwd", "<script>", "Etc/Unknown"] {
        let text = page("/ui/runs", zone);
        assert!(text.contains("14:13:21") && text.contains("Time zone: UTC") && !text.contains("<script>"), "{zone}: {text}");
    }
}

#[test]
fn typed_times_are_read_in_the_shown_zone_unless_they_have_an_offset() {
    let server = TestServer::start();
    let origin = format!("origin: http://{}", server.address);
    let headers = ["cookie: zone=Asia/Tokyo", "content-type: application/x-www-form-urlencoded", origin.as_str()];
    let form = "name=a%2Fone&command=true&schedule=%40daily&starts_at=2030-01-31T10:00&ends_at=2031-01-31T10:00%2B02:00";
    assert_eq!(server.send("POST", "/ui/save", &headers, form).status, 303);
    let job = server.get("/jobs/1").json();
    assert_eq!((&job["starts_at"], &job["ends_at"]), (&json!("2030-01-31T01:00:00Z"), &json!("2031-01-31T08:00:00Z")));
    assert!(server.send("GET", "/ui/jobs?folder=a", &headers[..1], "").text().contains("name=\"zone\" value=\"Asia/Tokyo\""));
    assert_eq!(post(&server, "/ui/do", "do=pause&folder=a&zone=Asia%2FTokyo&until=2030-01-31T10:00").status, 303);
    assert_eq!(server.get("/folders/a").json()["pause"]["until"], "2030-01-31T01:00:00Z");
}

#[test]
fn a_new_job_begins_in_the_zone_of_the_page_and_takes_no_command_line_as_a_program() {
    let server = TestServer::start();
    let page = server.send("GET", "/ui/new", &["cookie: browser_zone=Asia/Tokyo"], "").text();
    let field = page.split('<').find(|tag| tag.starts_with("input") && tag.contains(" name=\"time_zone\"")).unwrap();
    assert!(field.contains("value=\"Asia/Tokyo\""), "{field}");
    let save = |exec: &str| post(&server, "/ui/save?view=form", &format!("name=a&when=manual&what=exec&exec={exec}"));
    assert!(save("/bin/echo+hello").text().contains("each argument on its own line, or choose Command"));
    assert_eq!(save("/bin/echo%0D%0Ahello+world").status, 303);
}

#[test]
fn a_running_job_needs_attention_only_if_it_has_not_succeeded_since_its_failure() {
    // The failure is run 2.
    for (success, is_recorded, is_well) in [(3, true, true), (3, false, true), (1, true, false)] {
        let server = TestServer::start();
        server.create("job", json!({}));
        let (mut recorded, mut live) = (vec![run(2, 1, RunState::Failed)], vec![run(4, 1, RunState::Running)]);
        let place = if is_recorded { &mut recorded } else { &mut live };
        place.push(run(success, 1, RunState::Succeeded));
        server.record(&recorded);
        server.engine.state().live.extend(live.into_iter().map(|run| (run.id, run)));
        assert_eq!(server.get("/ui/").text().contains("All is well"), is_well, "success {success}, recorded: {is_recorded}");
    }
}

#[test]
fn the_filter_by_last_run_finds_each_job_once_whether_the_state_is_rare_or_not() {
    let server = TestServer::start();
    (1..=120).for_each(|job| drop(server.create(&format!("job-{job}"), json!({}))));
    let state = |job| if job % 2 == 0 { RunState::Failed } else { RunState::Succeeded };
    let old = (1..=2_100).map(|second| run(second, 2, RunState::Succeeded)).chain([run(2_500, 1, RunState::Failed)]);
    server.record(&old.chain((1..=120).map(|job| run(3_000 + job as u128, job, state(job)))).collect::<Vec<_>>());
    for wanted in [RunState::Failed, RunState::Succeeded] {
        let path = format!("/ui/jobs?last={}", wanted.name());
        let first = server.get(&path).text();
        let cursor = first.split("cursor=").nth(1).and_then(|rest| rest.split('"').next()).expect("a next page");
        let second = server.get(&format!("{path}&cursor={cursor}")).text();
        assert!(!second.contains("cursor="));
        for job in 1..=120 {
            let pages = [&first, &second].iter().filter(|page| page.contains(&format!("<bdi>job-{job}</bdi>"))).count();
            assert_eq!(pages, usize::from(state(job) == wanted), "job {job}, {wanted:?}");
        }
    }
}

#[test]
fn only_an_editor_of_the_job_restores_a_version_whatever_it_contains() {
    let server = TestServer::start();
    server.create("a/one", json!({"env": {"PW": "old"}}));
    assert_eq!(server.send_json("PATCH", "/jobs/1", &json!({"env": {"PW": "new"}})).status, 200);
    let grants = json!([{"role": "operator", "folder": "a"}, {"role": "editor", "folder": "b"}]);
    let made = server.send_json("POST", "/tokens", &json!({"name": "operator", "grants": grants})).json();
    let operator = format!("authorization: Bearer {}", made["token"].as_str().unwrap());
    // A version that differs in a hidden value, the current one, and one that does not exist.
    for version in [1, 2, 9] {
        assert_eq!(post_with(&server, "/ui/do", &[&operator], &format!("do=restore&job=1&version={version}")).status, 403, "{version}");
    }
    assert_eq!(server.get("/jobs/1").json()["revision"], 2);
}

#[test]
fn a_refused_form_comes_back_with_its_input_as_text_and_never_for_another_site() {
    let server = TestServer::start();
    server.create("a/one", json!({}));
    let (typed, shown) = ("%22%3E%3Cscript%3E+name%3D", "&quot;&gt;&lt;script&gt; name=");
    let pause = format!("do=pause&folder=a&reason={typed}&until=2001-01-31T08:00");
    let cases: [(&str, &[&str], String, u16); 4] = [
        ("/ui/do", &[], pause.clone(), 422),
        ("/ui/do", &["x-forwarded-for: 192.0.2.7"], pause.clone(), 401),
        ("/ui/save?view=form", &[], format!("name=x&command={typed}&timeout_s=ten"), 422),
        ("/ui/save?id=7", &[], format!("name=deleted&command={typed}"), 404),
    ];
    for (path, headers, form, status) in cases {
        let answer = post_with(&server, path, headers, &form);
        assert_eq!((answer.status, answer.header("cache-control")), (status, Some("no-store")), "{form}");
        let page = answer.text();
        assert!(page.contains(shown) && page.contains(&format!("action=\"{path}\"")) && !page.contains("<script>"), "{form}: {page}");
    }
    // Otherwise, another site could offer its own form here, with a button to send it.
    for origin in [&["origin: http://evil.example"][..], &[]] {
        let headers = [&["content-type: application/x-www-form-urlencoded"], origin].concat();
        assert!(!server.send("POST", "/ui/do", &headers, &pause).text().contains(shown), "{origin:?}");
    }
}

#[test]
fn without_scripts_a_double_click_creates_one_token_and_both_responses_show_it() {
    let server = TestServer::start();
    let click = |form: &str| post_with(&server, "/ui/tokens", &["accept: text/html"], form).text();
    let form = "name=one&role=viewer&make=yes";
    let (first, second) = std::thread::scope(|scope| {
        let first = scope.spawn(|| click(form));
        let second = click(form);
        (first.join().unwrap(), second)
    });
    assert!(first.contains("cflow_") && first == second, "{first}\n{second}");
    let count = || server.get("/tokens").json().as_array().unwrap().len();
    assert_eq!(count(), 1);
    // After another form, the first one is a new wish.
    click("name=two&role=viewer&make=yes");
    click(form);
    assert_eq!(count(), 3);
}

#[test]
fn a_job_that_has_recovered_by_a_retry_is_nowhere_shown_as_failed() {
    let server = TestServer::start();
    server.create("job", json!({}));
    // The failed attempt has the higher id.
    let first = run(0, 1, RunState::Failed);
    let first = Run { id: RunId::at(first.scheduled_at, 9), ..first };
    let retry = Run { attempt: 2, trigger: Trigger::Retry, retry_of: Some(first.id), ..run(0, 1, RunState::Succeeded) };
    server.record(&[first, retry]);
    assert!(server.get("/ui/").text().contains("All is well"));
    assert!(!server.get("/ui/jobs").text().contains("state failed"));
    assert!(server.get("/ui/jobs?last=bad").text().contains("No jobs match"));
    let page = server.get("/ui/jobs/1").text();
    let (top, rows) = page.split_once("Newest runs").unwrap();
    assert!(top.contains("state succeeded") && top.contains("1 succeeded") && !top.contains("1 failed"), "{top}");
    assert!(!top.contains("state failed") && !top.contains("<a class=\"failed\""), "{top}");
    let (newest, older) = rows.split_once("attempt 2").unwrap();
    assert!(newest.contains("state succeeded") && older.contains("state failed") && !older.contains("attempt"), "{rows}");
}

#[test]
fn intended_skips_and_backfills_are_no_trouble_and_hide_none() {
    let server = TestServer::start();
    server.create("job", json!({"schedule": "@daily"}));
    let skipped = |number, reason| Run { reason: Some(reason), error: Some("a cause".into()), ..run(number, 1, RunState::Skipped) };
    let filled = |number, state| Run { trigger: Trigger::Backfill, ..run(number, 1, state) };
    server.record(&Vec::from_iter((10..50).map(|number| skipped(number, Reason::Calendar))));
    server.record(&[filled(2, RunState::Succeeded), filled(3, RunState::Failed), skipped(4, Reason::Requested)]);
    let (overview, job) = (server.get("/ui/").text(), server.get("/ui/jobs/1").text());
    assert!(overview.contains("All is well") && !overview.contains("/ui/runs/"), "{overview}");
    assert!(job.contains("<span>41 skipped as planned</span>") && job.contains("state intended"), "{job}");
    let offers = |number| server.get(&format!("/ui/runs/{}", run(number, 1, RunState::Skipped).id)).text().contains("Backfill this run");
    assert_eq!([4, 10].map(offers), [false; 2], "a backfill would not run these times");
    server.record(&[run(1, 1, RunState::Failed)]);
    assert!(server.get("/ui/").text().contains("state failed"));
}
