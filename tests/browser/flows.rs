//! Flows, fan-outs and locks on the pages.

use serde_json::{Value, json};

use crate::api::Api;
use crate::browser::Browser;
use crate::server::{Place, eventually};

/// Starts a job with its later steps. Returns the run.
pub fn start(api: &Api, job: &Value) -> String {
    let run = api.call("POST", &format!("/jobs/{}/run", job["id"]), &[], Some(r#"{"flow": true}"#)).expect(202);
    run["id"].as_str().unwrap().to_owned()
}

/// Waits until a box of the picture begins with these words.
#[track_caller]
fn draws(browser: &Browser, words: &str) {
    browser.until(&format!("[...document.querySelectorAll('.picture title')].some(one => one.textContent.startsWith({}))", json!(words)));
}

#[test]
#[ignore = "needs Chromium"]
fn a_user_builds_a_flow_watches_it_fail_repairs_it_and_deletes_its_parents() {
    let place = Place::new();
    let server = place.start();
    let api = server.api();
    let set_lock = |max: u32| api.call("PUT", "/locks/db", &[], Some(&json!({"max": max}).to_string()));
    set_lock(0).expect(201);
    api.create_manual("etl/extract", "true");
    let fails_once = "test $CHRONO_FLOW_SHARD != 2";
    let split = api
        .create(json!({"name": "etl/split", "after": ["etl/extract"], "command": fails_once, "fan_out": {"shards": 4}, "locks": ["db"]}));
    let mut browser = Browser::open(server.address());
    browser.expect("422");

    browser.go("/ui/new");
    browser.click("[name=when][value=after]");
    browser.click("[name=add_row][value=after]");
    for (name, text) in [("name", "etl/load"), ("command", "true"), ("after[0].name", "etl/splot"), ("after[1].name", "etl/extract")] {
        browser.fill(&format!(".edit [name='{name}']"), text);
    }
    browser.click("[name='after[1].value'] [value=done]");
    browser.press("Save");
    browser.until("document.querySelector('[data-key=after] .why')?.innerText.includes('etl/splot')");
    browser.fill("[name='after[0].name']", "etl/split");
    browser.eval("document.querySelector('[data-key=locks]').closest('details').open = true");
    browser.fill("[name='locks[0].name']", "bd");
    browser.press("Save");
    browser.sees("Locks: There is no lock");
    browser.fill("[name='locks[0].name']", "db");
    browser.press("Save");
    browser.sees("After etl/split, etl/extract (on any end)");

    browser.click(".picture [href='/ui/jobs/1']");
    browser.press("Run the flow");
    draws(&browser, "etl/extract: Succeeded");
    let root = browser.path();
    browser.go("/ui/locks?lock=db");
    browser.sees("Closed, 4 wait");
    browser.go(&root);
    draws(&browser, "etl/load: Not its turn yet");
    set_lock(1).expect(200);
    draws(&browser, "etl/split: Failed · 3/4 OK");
    draws(&browser, "etl/load: Skipped");

    browser.click(".picture .failed a");
    browser.sees("4 shards");
    assert_eq!(browser.eval("document.querySelector('.output')"), Value::Null);
    browser.click(".cells .failed a");
    browser.sees("shard 2 of a fan-out");
    browser.click(".again summary");
    browser.sees("Run only this job now, all parts");
    browser.click(".again summary");
    api.patch(&split, json!({"command": "true"}));
    browser.press("Repair…");
    browser.sees("etl/split, etl/load");
    browser.press("Repair");
    draws(&browser, "etl/load: Succeeded");
    assert_eq!(browser.eval("document.querySelectorAll('tr.slowest').length"), 3);
    browser.resize(390, 800);
    browser.until("document.querySelector('.times .job').offsetWidth > 120");
    browser.resize(1_280, 800);
    browser.go("/ui/jobs/2");
    assert_eq!(browser.eval("document.querySelectorAll('#newest ~ details tbody tr').length"), 2, "two attempts, and no parts");

    browser.go("/ui/jobs");
    for control in [".unfold summary", "[name=job][value='1']", "[name=job][value='2']", ".bulk [value=delete]"] {
        browser.click(control);
    }
    browser.sees("Other jobs depend on these 2 jobs: etl/load.");
    browser.press("Delete these 2 jobs anyway");
    browser.sees("Waits for a deleted job");
}

#[test]
fn a_failure_after_a_successful_root_shows_until_a_resume_mends_it() {
    let place = Place::new();
    let server = place.start();
    let api = server.api();
    api.create_manual("alarm", "true");
    api.call("PUT", "/targets/ops", &[], Some(r#"{"kind": "job", "job": "alarm"}"#)).expect(201);
    let root = api.create(json!({"name": "a/root", "command": "true", "notify": {"to": ["ops"]}}));
    let step = |name: &str, job: &str, on: &str, command: &str| {
        api.create(json!({"name": name, "after": [{"job": job, "on": on}], "command": command}))
    };
    let work = step("a/work", "a/root", "success", "false");
    let undo = step("a/undo", "a/root", "failure", "true");
    step("a/next", "a/work", "success", "true");
    step("a/clean", "a/work", "done", "true");
    let shows = |path: &str, text: &str| eventually(text, || Some(api.get(path).text).filter(|page| page.contains(text)));
    let first = start(&api, &root);
    shows("/ui/", "1 flow failed in a later step");
    let newest = format!("/ui/runs/{}", start(&api, &root));
    let page = shows("/ui/", "2 flows failed in a later step");
    assert!(page.contains(&format!("{newest}\">Show the newest")) && !page.contains(&api.runs_of(&undo)[0].id), "{page}");
    shows("/ui/jobs/2", ">2 failed<");
    for text in ["a/undo: Not needed", "a/next: Skipped", "<code>a/work</code>", "Repair…", "Run the flow now"] {
        shows(&newest, text);
    }
    let page = shows("/ui/jobs/3", "reports its failures");
    assert!(!page.contains("Nobody") && !page.contains("in a later step"), "{page}");
    assert_eq!(api.get("/ui/jobs").text.matches("Show the runs of this step").count(), 4);

    api.create_manual("b/other", "true");
    for (folder, is_shown) in [("a", true), ("b", false)] {
        let token = json!({"name": folder, "grants": [{"role": "viewer", "folder": folder}]}).to_string();
        let bearer = format!("Bearer {}", api.call("POST", "/tokens", &[], Some(&token)).expect(201)["token"].as_str().unwrap());
        let page = api.call("GET", "/ui/", &[("authorization", &*bearer)], None).text;
        assert!(page.contains("Scheduled runs") && page.contains("in a later step") == is_shown, "{page}");
    }
    api.patch(&work, json!({"command": "true"}));
    api.call("POST", &format!("/runs/{first}/resume"), &[], Some("{}"));
    shows(&format!("/ui/runs/{first}"), "a/next: Succeeded");
    shows("/ui/", "1 flow failed in a later step");
}

#[test]
fn a_large_fan_out_has_a_light_page_and_does_not_hide_earlier_runs() {
    let place = Place::new();
    let server = place.start();
    let api = server.api();
    let job = api.create(json!({"name": "wide", "command": "false", "fan_out": {"shards": 10_000, "parallel_max": 1, "failures_max": 1}}));
    let runs = [(); 2].map(|()| api.wait_ended(&start(&api, &job)).id);
    let page = api.get(&format!("/ui/runs/{}", runs[0])).text;
    assert!(page.len() < 30_000 && page.contains("2 failed") && page.contains("9,998 skipped"), "{page}");
    let page = api.get("/ui/jobs/1").text;
    assert!(runs.iter().all(|run| page.contains(run)) && page.matches("<tr").count() == 2 * 3, "{page}");
}

#[test]
fn a_step_of_another_folder_has_no_name_and_its_parent_can_still_be_deleted() {
    let place = Place::new();
    let server = place.start();
    let api = server.api();
    let root = api.create_manual("ours/root", "true");
    let child = api.create(json!({"name": "theirs/child", "after": ["ours/root"], "command": "true"}));
    let run = start(&api, &root);
    eventually("the child runs", || api.runs_of(&child).pop());
    let token = json!({"name": "us", "grants": [{"role": "editor", "folder": "ours"}]}).to_string();
    let bearer = format!("Bearer {}", api.call("POST", "/tokens", &[], Some(&token)).expect(201)["token"].as_str().unwrap());
    let origin = format!("http://{}", server.address());
    let headers = [("authorization", &*bearer), ("origin", &*origin), ("content-type", "application/x-www-form-urlencoded")];
    for path in ["/ui/jobs/1", &format!("/ui/runs/{run}")] {
        let page = api.call("GET", path, &headers, None).text;
        assert!(page.contains("Hidden step") && !page.contains("theirs"), "{page}");
    }
    let page = api.form("/ui/do", &headers, "do=delete&job=1&sure=yes").text;
    assert!(page.contains("Jobs in other folders") && page.contains(r#"name="force" value="1""#) && !page.contains("theirs"), "{page}");
    api.form("/ui/do", &headers, "do=delete&job=1&sure=yes&force=1");
    assert_eq!(api.get("/jobs/1").status, 404);
}
