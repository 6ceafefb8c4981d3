//! The pages of manual runs: their parameters, and what `overlap` does with them.

use serde_json::json;

use crate::browser::Browser;
use crate::server::{Place, eventually};

#[test]
#[ignore = "needs Chromium"]
fn a_run_shows_its_parameters_and_runs_again_with_them_while_the_job_declares_them() {
    let place = Place::new();
    let server = place.start();
    let api = server.api();
    let job = api.create(json!({"name": "load", "command": "echo \"loads $DAY\"", "parameters": {"DAY": "yesterday", "MODE": "full"}}));
    let run = api.call("POST", "/jobs/1/run", &[], Some(r#"{"parameters": {"DAY": "2026-12-14"}}"#)).expect(202);
    let first = run["id"].as_str().unwrap();
    api.wait_ended(first);
    let mut browser = Browser::open(server.address());
    browser.expect("422");
    for page in ["/ui/runs".to_owned(), "/ui/jobs/1".to_owned(), format!("/ui/runs/{first}")] {
        browser.go(&page);
        browser.sees("DAY=2026-12-14");
        browser.sees("MODE=full");
    }
    browser.press("Run the job now");
    browser.until(&format!("!location.pathname.endsWith('{first}')"));
    browser.sees("loads 2026-12-14");

    api.patch(&job, json!({"parameters": {"DAY": null}}));
    browser.press("Run the job now");
    browser.sees("the parameter DAY, which the job no longer declares");
    assert_eq!(api.runs().len(), 2);
}

#[test]
#[ignore = "needs Chromium"]
fn a_manual_run_that_is_skipped_or_waits_says_so() {
    let place = Place::new();
    let server = place.start();
    let api = server.api();
    for overlap in ["skip", "queue_all"] {
        let job = api.create(json!({"name": overlap, "command": "sleep 600", "overlap": overlap}));
        api.run_now(&job, None);
        eventually("it runs", || api.runs_of(&job).into_iter().find(|run| run.state == "running"));
    }
    let browser = Browser::open(server.address());
    for (job, text) in [(1, "This run was skipped: a previous run was still running"), (2, "This run waits until the run of")] {
        browser.go(&format!("/ui/jobs/{job}"));
        browser.press("Run now");
        browser.sees(text);
    }
    browser.go("/ui/jobs");
    browser.click("thead [type=checkbox]");
    browser.click(".bulk [value=run]");
    browser.press("Run these 2 jobs");
    for text in ["2 of 2 jobs did not start now", "skip: It was skipped", "queue_all: Its run waits"] {
        browser.sees(text);
    }
}
