//! The pages and "Why?" show the work of a due time, and offer the repairs that fit it.

use serde_json::{Value, json};

use crate::api::{Api, instant, instant_ms};
use crate::browser::Browser;
use crate::flows::start;
use crate::server::{Place, eventually};

/// One scheduled flow `night/extract`, `night/load`, `sales/publish`, whose second step has failed.
pub struct Night<'a> {
    api: &'a Api,
    pub root: Value,
    load: Value,
    publish: Value,
    failed: Value,
}

impl Night<'_> {
    pub fn fails(api: &Api) -> Night<'_> {
        let root = api.create_manual("night/extract", "true");
        let load = api.create(json!({"name": "night/load", "after": ["night/extract"], "command": "echo The disk is full; exit 3"}));
        let publish = api.create(json!({"name": "sales/publish", "after": ["night/load"], "command": "true"}));
        api.patch(&root, json!({"at": "5s"}));
        Night { api, failed: ends_as(api, &root, "failed"), root, load, publish }
    }

    fn failed_run(&self) -> &str {
        self.failed["step"]["run_id"].as_str().unwrap()
    }

    pub fn page(&self, rest: &str) -> String {
        format!("/ui/runs/{}{rest}", self.failed_run())
    }

    fn why(&self, job: &Value) -> String {
        format!("/jobs/{}/explain?at={}", job["id"], self.failed["due_at"].as_str().unwrap())
    }

    #[track_caller]
    fn shows(&self, path: &str, wanted: &[&str], unwanted: &[&str]) {
        for text in wanted {
            let page = eventually(&format!("{path} has {text}"), || Some(self.api.get(path).text).filter(|page| page.contains(text)));
            assert_eq!(unwanted.iter().find(|text| page.contains(*text)), None, "{page}");
        }
    }
}

fn ends_as(api: &Api, job: &Value, result: &str) -> Value {
    eventually(result, || Some(api.get(&format!("/jobs/{}/occurrences", job["id"])).json()[0].clone()).filter(|it| it["result"] == result))
}

fn post(api: &Api, address: &str, form: &str) -> String {
    let origin = format!("http://{address}");
    api.form("/ui/do", &[("origin", &origin), ("content-type", "application/x-www-form-urlencoded")], form).text
}

#[test]
fn nothing_is_green_after_a_failed_night_and_each_team_sees_its_part() {
    let place = Place::new();
    let server = place.start();
    let api = server.api();
    let night = Night::fails(&api);
    let cause = "Its step <code>night/load</code> failed.";
    night.shows(
        "/ui/",
        &["<b>1</b> failed", cause, "The disk is full", "Needs attention <span>1<"],
        &["All is well", "<b>1</b> succeeded"],
    );
    night.shows("/ui/jobs?last=bad", &["3 jobs", ">Failed<", ">Missed<", "<title>1 failed"], &["state succeeded"]);
    night.shows("/ui/jobs?last=succeeded", &["No jobs match"], &[]);
    night.shows("/ui/jobs/1", &[">1 failed<", cause], &["1 done"]);
    night.shows("/ui/jobs/1?days=7", &["<b>1</b> failed", cause], &["1 succeeded", ">Done<"]);
    night.shows("/ui/jobs/3", &["It did not run, because an earlier step was not done."], &["state succeeded"]);
    night.shows(&night.page(""), &["Repair…", "Mark as done…", "It does not do the work for"], &["Run again for", "Resume", "Repeat"]);
    night.shows(&night.why(&night.root), &["Its step `night/load` failed.", r#""result":"failed""#, "chrono-flow repair"], &["mark-done"]);

    let token = json!({"name": "sales", "grants": [{"role": "viewer", "folder": "sales"}]}).to_string();
    let bearer = format!("Bearer {}", api.call("POST", "/tokens", &[], Some(&token)).expect(201)["token"].as_str().unwrap());
    let page = api.call("GET", "/ui/", &[("authorization", &*bearer)], None).text;
    assert!(page.contains("Needs attention <span>1<") && page.contains(">Missed<") && !page.contains("night/extract"), "{page}");

    night.shows(
        &night.page("/repair"),
        &["Keep</dt><dd><bdi>night/extract<", "Run</dt><dd><bdi>night/load</bdi>, <bdi>sales/publish<"],
        &[],
    );
}

#[test]
fn no_repair_is_offered_after_a_backfill_has_done_the_work() {
    let place = Place::new();
    let server = place.start();
    let api = server.api();
    let night = Night::fails(&api);
    night.shows("/ui/jobs/1/backfill", &["CHRONO_FLOW_DATE"], &[]);
    api.patch(&night.load, json!({"command": "true"}));
    let due_ms = instant_ms(&night.failed["due_at"]);
    let backfill = json!({"from": instant(due_ms), "until": instant(due_ms + 1), "only": "failed"});
    api.call("POST", "/jobs/1/backfills", &[], Some(&backfill.to_string())).expect(201);
    ends_as(&api, &night.root, "done");
    night.shows(&night.page(""), &[r#"data-result="done""#, "Show the run that counts"], &["Repair…", "Mark as done"]);
    for job in [&night.root, &night.load, &night.publish] {
        night.shows(&night.why(job), &[r#""result":"done""#], &["chrono-flow repair", "mark-done"]);
    }
    night.shows("/ui/", &["All is well", "<b>1</b> succeeded"], &["in a later step"]);
}

#[test]
fn a_mark_needs_a_reason_and_shows_as_such() {
    let place = Place::new();
    let server = place.start();
    let api = server.api();
    let night = Night::fails(&api);
    let mark = |fields: &str| post(&api, server.address(), &format!("do=mark_done&run={}&{fields}", night.failed_run()));
    assert!(mark("reason=+").contains("must be one line") && mark("reason=a&values=b").contains("line 1"));
    mark("reason=%3Ci%3Eby+hand");
    ends_as(&api, &night.root, "done");
    night.shows("/ui/jobs/2", &["Marked as done", "&lt;i&gt;by hand"], &["<i>"]);
    night.shows(&night.why(&night.load), &["No command ran", "marked_done"], &["run logs", "chrono-flow repair"]);
    night.shows("/ui/audit?action=mark_done", &[&format!("mark as done <a href=\"{}", night.page(""))], &[]);
}

#[test]
fn a_fan_out_that_a_pause_has_cut_short_gets_a_resume_and_no_backfill() {
    let place = Place::new();
    let server = place.start();
    let api = server.api();
    let folder = tempfile::tempdir().unwrap();
    let go = folder.path().join("go");
    let command = format!("until test -e {}; do sleep 0.05; done", go.display());
    let job = api.create(json!({"name": "a/wide", "at": "5s", "command": command, "fan_out": {"shards": 3, "parallel_max": 1}}));
    eventually("a shard runs", || api.runs().into_iter().find(|run| run.trigger == "fan_out" && run.state == "running"));
    post(&api, server.address(), "do=pause&folder=a&sure=yes");
    std::fs::write(go, "").unwrap();
    let occurrence = ends_as(&api, &job, "incomplete");
    let why = api.get(&format!("/jobs/1/explain?at={}", occurrence["due_at"].as_str().unwrap())).json();
    assert_eq!((&why["occurrence"], &why["backfill"]), (&occurrence, &Value::Null));
    assert!(why["answer"].to_string().contains("It is incomplete") && why["advice"].to_string().contains("chrono-flow repair"), "{why}");
}

#[test]
fn a_pause_asks_before_it_drops_a_one_time_run_and_why_then_offers_a_repair() {
    let place = Place::new();
    let server = place.start();
    let api = server.api();
    api.call("PUT", "/locks/db", &[], Some(r#"{"max": 0}"#)).expect(201);
    let job = api.create(json!({"name": "a/once", "at": "5s", "command": "true", "locks": ["db"]}));
    ends_as(&api, &job, "open");
    let question = post(&api, server.address(), "do=pause&folder=a");
    assert!(question.contains("Pause anyway") && question.contains("a/once"), "{question}");
    post(&api, server.address(), "do=pause&folder=a&sure=yes");
    ends_as(&api, &job, "excused");
    let page = api.get("/ui/why?job=1").text;
    assert!(page.contains(">Excused<") && page.contains("chrono-flow repair") && !page.contains("chrono-flow job run"), "{page}");
}

/// The classes of the cells in each row of the grid, from the whole flow on.
fn grid(page: &str) -> Vec<Vec<&str>> {
    fn cells(row: &str) -> Vec<&str> {
        row.split("<td class=\"").skip(1).filter_map(|cell| cell.split('"').next()).filter(|class| *class != "wide").collect()
    }
    page.split("tbody>").nth(1).unwrap().split("<tr").skip(1).map(cells).collect()
}

/// The fields that confirm the plans of a page.
fn confirmation(page: &str) -> String {
    let keys = page.split(r#"name="seen" value=""#).skip(1).filter_map(|rest| rest.split('"').next());
    keys.fold("&sure=yes".to_owned(), |form, key| form + "&seen=" + key)
}

#[test]
fn the_cells_of_a_column_are_one_mark_and_each_refusal_is_shown() {
    let place = Place::new();
    let server = place.start();
    let api = server.api();
    let folder = tempfile::tempdir().unwrap();
    let witness = folder.path().join("witness");
    let step = |name: &str, after: &[&str], code: u32| {
        api.create(json!({"name": name, "after": after, "command": format!("printf {name} >> {}; exit {code}", witness.display())}))
    };
    let root = step("r", &[], 0);
    for (name, after, code) in [("a", &["r"][..], 0), ("b", &["a"], 0), ("c", &["b"], 1), ("d", &["b"], 1), ("e", &["c", "d"], 0)] {
        step(name, after, code);
    }
    let ran = |result: &str| {
        ends_as(&api, &root, result);
        let names = std::fs::read_to_string(&witness).unwrap();
        std::fs::write(&witness, "").unwrap();
        names
    };
    let [old, new] = [(); 2].map(|()| (start(&api, &root), ran("failed")).0);
    let ask = |form: &str| post(&api, server.address(), form);

    let question = ask(&format!("do=cells_mark&job=1&cell={new}.4"));
    assert!(question.contains("a parent is not done</dt><dd><bdi>e<"), "{question}");
    let form = format!("do=cells_mark&job=1&reason=by+hand&cell={old}.2&cell={new}.3&cell={new}.4&cell={new}.5");
    let question = ask(&form);
    assert!(question.contains("Marked as done</dt><dd><bdi>c</bdi>, <bdi>d</bdi></dd>") && question.contains("Refused"), "{question}");
    assert_eq!(ran("failed"), "");
    let confirmed = form + &confirmation(&question);
    let answer = ask(&confirmed);
    assert!(answer.contains("1 of 2 due times were marked") && answer.contains("Refused"), "{answer}");
    assert_eq!(ran("done"), "e");
    assert!(ask(&confirmed).contains("0 of 2 due times were marked"), "an old confirmation marks nothing");

    let marked = ["failed", "succeeded by-hand mended"];
    let kept = ["succeeded"; 2];
    let rows = [marked, kept, kept, kept, marked, marked, ["skipped", "succeeded mended"]];
    assert_eq!(grid(&api.get("/ui/jobs/1").text), rows);
}

#[test]
fn idle_times_share_a_column_and_older_ones_are_on_the_next_page() {
    let place = Place::new();
    let server = place.start();
    let api = server.api();
    let command = "case $CHRONO_FLOW_DATE in 2020-02-0[2-5]) exit 75;; 2020-01-01) exit 1;; esac";
    let job =
        json!({"name": "poll", "schedule": "@daily", "time_zone": "UTC", "is_enabled": false, "idle_exit_codes": [75], "command": command});
    api.create(job);
    api.create(json!({"name": "load", "after": ["poll"], "command": "true"}));
    let backfill = json!({"from": "2020-01-01T00:00:00Z", "until": "2020-02-07T00:00:00Z", "only": "all", "parallel_max": 20});
    api.call("POST", "/jobs/1/backfills", &[], Some(&backfill.to_string())).expect(201);
    eventually("all have ended", || (api.get("/jobs/1/occurrences?result=done,failed").json().as_array()?.len() == 37).then_some(()));
    let page = api.get("/ui/jobs/1").text;
    assert!(page.contains(">29 done · 4 idle<") && grid(&page)[0].len() == 30, "{page}");
    let older = page.split("\">Older<").next().unwrap().rsplit('"').next().unwrap();
    let page = api.get(older).text;
    assert!(page.contains(">3 done · 1 failed<") && !page.contains(">Older<"), "{page}");
}

#[test]
#[ignore = "needs Chromium"]
fn a_phone_shows_the_end_of_the_failing_output_and_one_action_that_leads_past_a_clean_up() {
    let place = Place::new();
    let server = place.start();
    let api = server.api();
    let root = api.create_manual("etl/extract", "true");
    let command = "seq 9000; echo shard $CHRONO_FLOW_SHARD ends; exit $CHRONO_FLOW_SHARD";
    let load = api.create(json!({"name": "etl/load", "after": ["etl/extract"], "command": command, "fan_out": {"shards": 2}}));
    api.create(json!({"name": "etl/clean", "after": [{"job": "etl/extract", "on": "flow_end"}], "command": "true"}));
    let first = start(&api, &root);
    let failed = ends_as(&api, &root, "failed");
    let browser = Browser::open(server.address());
    browser.resize(390, 660);
    for run in [&first, failed["step"]["run_id"].as_str().unwrap()] {
        browser.go(&format!("/ui/runs/{run}"));
        browser.until("document.querySelector('.last-lines pre')?.innerText.endsWith('9000\\nshard 1 ends\\n')");
        assert_eq!(browser.eval("document.querySelector('.last-lines pre').getBoundingClientRect().bottom <= innerHeight"), true);
        assert_eq!(browser.eval("document.querySelectorAll('main .primary').length"), 1);
    }
    api.patch(&load, json!({"command": "true"}));
    browser.click("main .primary");
    browser.sees("Repair from etl/extract…");
    browser.press("Repair from etl/extract…");
    browser.sees("even if they are done");
    browser.press("Repair");
    ends_as(&api, &root, "done");
    assert_eq!(api.runs_of(&root).len(), 2);
}
