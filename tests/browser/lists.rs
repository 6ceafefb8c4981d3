//! Flows and idle runs fold in lists, and nothing hides in a fold.

use std::process::Command;

use serde_json::{Value, json};

use crate::api::Api;
use crate::browser::Browser;
use crate::flows::start;
use crate::server::{Place, eventually};

/// A flow that has failed in its second step. The order of its names is not that of its steps.
fn failed_flow(api: &Api) -> Value {
    let root = api.create_manual("etl/start", "true");
    api.create(json!({"name": "etl/load", "after": ["etl/start"], "command": "echo The disk is full; false"}));
    api.create(json!({"name": "ads/publish", "after": ["etl/load"], "command": "true"}));
    start(api, &root);
    api.wait_settled();
    root
}

fn between<'a>(text: &'a str, start: &str, end: &str) -> Vec<&'a str> {
    text.split(start).skip(1).filter_map(|rest| Some(rest.split_once(end)?.0)).collect()
}

/// The names in each group of rows, without their folders.
fn groups(page: &str) -> Vec<String> {
    between(page, "<tbody", "</tbody>").iter().map(|rows| between(rows, "<b><bdi>", "<").join(" ")).collect()
}

#[test]
fn a_flow_is_one_group_and_filters_and_rights_find_its_steps() {
    let place = Place::new();
    let server = place.start();
    let api = server.api();
    failed_flow(&api);
    api.create_manual("zebra", "true");
    for (path, expected, is_folded) in [
        ("/ui/jobs", &["start load publish", "zebra"][..], true),
        ("/ui/jobs?kind=flows", &["start load publish"], true),
        ("/ui/jobs?folder=etl", &["start load"], true),
        ("/ui/jobs?folder=ads", &["publish"], false),
        ("/ui/jobs?name=load", &["load"], false),
        ("/ui/jobs?name=etl", &["start load"], false),
        ("/ui/runs", &["start start load publish"], true),
        ("/ui/runs?show=failed", &["load"], false),
        ("/ui/", &["start", ""], false),
    ] {
        let page = api.get(path).text;
        assert_eq!(groups(&page), expected, "{path}");
        assert_eq!(page.contains("unfold"), is_folded, "{path}");
    }

    let token = json!({"name": "ads", "grants": [{"role": "viewer", "folder": "ads"}]}).to_string();
    let bearer = format!("Bearer {}", api.call("POST", "/tokens", &[], Some(&token)).expect(201)["token"].as_str().unwrap());
    for path in ["/ui/jobs", "/ui/runs", "/ui/"] {
        let page = api.call("GET", path, &[("authorization", &*bearer)], None).text;
        assert!(groups(&page)[0] == "publish" && !page.contains("etl/start") && !page.contains("/repair"), "{page}");
    }
}

#[test]
fn pages_of_runs_end_between_flows_and_a_job_shows_its_last_ten_results() {
    let place = Place::new();
    let server = place.start();
    let api = server.api();
    let root = failed_flow(&api);
    for _ in 0..39 {
        start(&api, &root);
    }
    api.wait_settled();
    let first = api.get("/ui/runs").text;
    let second = api.get(&format!("/ui/runs?cursor={}", between(&first, "cursor=", "\"")[0])).text;
    assert_eq!([groups(&first), groups(&second)].concat(), ["start start load publish"; 40]);

    api.patch(&json!({"id": 2}), json!({"command": "true"}));
    start(&api, &root);
    api.wait_settled();
    let expected = ["Failed, ", "Failed, ", "Missed, "].map(|word| word.repeat(9) + "Done");
    assert_eq!(between(&api.get("/ui/jobs").text, "Oldest first: ", "<"), expected);
}

#[test]
fn idle_runs_fold_up_to_a_run_that_found_work() {
    let place = Place::new();
    let server = place.start();
    let api = server.api();
    let job = api.create(json!({"name": "poll", "command": "true", "idle_exit_codes": [3]}));
    api.create(json!({"name": "import", "after": ["poll"], "command": "true"}));
    for code in [3, 3, 0, 3, 3, 3] {
        api.patch(&job, json!({"command": format!("exit {code}")}));
        start(&api, &job);
        api.wait_settled();
    }
    assert_eq!(between(&api.get("/ui/runs").text, "unfold\"><summary>", "<"), ["3 times", "2 steps", "2 times"]);

    let list = |format: &str| {
        let mut client = Command::new(env!("CARGO_BIN_EXE_chrono-flow"));
        client.args(["run", "list", "-o", format, "--server", &format!("http://{}", server.address())]);
        String::from_utf8(client.output().unwrap().stdout).unwrap()
    };
    let table = list("table");
    assert_eq!((between(&table, "idle, ", " "), table.lines().count()), (vec!["3", "2"], 5), "{table}");
    assert_eq!(list("name").lines().count(), 12);
}

#[test]
#[ignore = "needs Chromium"]
fn an_unfolded_flow_stays_open_and_the_overview_leads_to_its_repair() {
    let place = Place::new();
    let server = place.start();
    let api = server.api();
    failed_flow(&api);
    let browser = Browser::open(server.address());
    for (path, name) in [("/ui/jobs", "a-first"), ("/ui/runs", "a-second")] {
        browser.go(path);
        assert!(browser.text().contains("Failed") && !browser.text().contains("publish"));
        browser.click(".unfold summary");
        api.run_now(&api.create_manual(name, "true"), None);
        browser.sees(name);
        browser.sees("publish");
    }
    browser.go("/ui/");
    browser.sees("The disk is full");
    api.patch(&json!({"id": 2}), json!({"command": "true"}));
    browser.click(".attention .button");
    browser.click("main button.primary");
    eventually("it is repaired", || api.get("/ui/").text.contains("All is well").then_some(()));
}

#[test]
#[ignore = "needs Chromium"]
fn a_window_that_gives_up_its_stream_follows_the_output_to_its_end() {
    let place = Place::new();
    let server = place.start();
    let api = server.api();
    let gate = place.path("gate");
    let job = api.create_manual("slow", &format!("echo first; until [ -e {} ]; do sleep 0.1; done; echo last", gate.display()));
    let browser = Browser::open(server.address());
    browser.go(&format!("/ui/runs/{}", api.run_now(&job, None)["id"].as_str().unwrap()));
    browser.until("document.querySelector('#L1')");
    browser.eval(
        "void (close => EventSource.prototype.close = function () { close.call(window.stream = this) })(EventSource.prototype.close)",
    );
    browser.eval("new BroadcastChannel('output').postMessage('streaming')");
    browser.until("window.stream?.readyState === EventSource.CLOSED");
    std::fs::write(gate, "").unwrap();
    browser.until("document.querySelector('#L2') && document.querySelector('.switch').hidden");
}

#[test]
fn a_failed_night_stays_on_the_overview_after_the_next_one_is_done() {
    let place = Place::new();
    let server = place.start();
    let api = server.api();
    let root = api.create_manual("start", "true");
    let load = api.create(json!({"name": "load", "after": ["start"], "command": "false"}));
    api.patch(&root, json!({"schedule": "* * * * * *"}));
    let shows = |text: &str| eventually(text, || Some(api.get("/ui/").text).filter(|page| page.contains(text)));
    shows("Its step <code>load</code> failed");
    api.patch(&load, json!({"command": "true"}));
    let page = shows("Needs attention <span>0<");
    assert!(page.contains("Earlier work that is still not done") && page.contains("/repair") && !page.contains("All is well"), "{page}");
}
