//! The pages and "Why?" show the work of a due time, and offer the repairs that fit it.

use serde_json::{Value, json};

use crate::api::{Api, instant, instant_ms};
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
        &["<b>1</b> failed", cause, "The disk is full", "Needs attention <span>2<"],
        &["All is well", "<b>1</b> succeeded"],
    );
    night.shows("/ui/jobs?last=bad", &["3 jobs", ">Failed<", ">Missed<", "<title>1 failed"], &["state succeeded"]);
    night.shows("/ui/jobs?last=succeeded", &["No jobs match"], &[]);
    night.shows("/ui/jobs/1", &["<b>1</b> failed", cause], &["1 succeeded", ">Done<"]);
    night.shows("/ui/jobs/3", &["It did not run, because an earlier step was not done."], &["state succeeded"]);
    night.shows(&night.page(""), &["Repeat for ", "Mark as done…", "Run again for now", "Resume the flow"], &["button primary"]);
    night.shows(&night.why(&night.root), &["Its step `night/load` failed.", r#""result":"failed""#, "run resume"], &["mark-done"]);

    let token = json!({"name": "sales", "grants": [{"role": "viewer", "folder": "sales"}]}).to_string();
    let bearer = format!("Bearer {}", api.call("POST", "/tokens", &[], Some(&token)).expect(201)["token"].as_str().unwrap());
    let page = api.call("GET", "/ui/", &[("authorization", &*bearer)], None).text;
    assert!(page.contains("Needs attention <span>1<") && page.contains(">Missed<") && !page.contains("night/extract"), "{page}");

    api.patch(&night.publish, json!({"is_enabled": false}));
    night.shows(&night.page("/repeat"), &["are stale: <b><bdi>sales/publish<", "will not run: <b><bdi>sales/publish<"], &[]);
}

#[test]
fn no_resume_is_offered_after_a_backfill_has_done_the_work() {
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
    night.shows(&night.page(""), &[r#"data-result="done""#, "Show the run that counts"], &["Resume", "Mark as done"]);
    for job in [&night.root, &night.load, &night.publish] {
        night.shows(&night.why(job), &[r#""result":"done""#], &["run resume", "run repeat", "mark-done"]);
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
    night.shows(&night.why(&night.load), &["No command ran", "marked_done"], &["run logs", "run resume"]);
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
    assert!(why["answer"].to_string().contains("It is incomplete") && why["advice"].to_string().contains("run resume"), "{why}");
}

#[test]
fn a_pause_asks_before_it_drops_a_one_time_run_and_why_then_offers_a_repeat() {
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
    assert!(page.contains(">Excused<") && page.contains("run repeat") && !page.contains("chrono-flow job run"), "{page}");
}
