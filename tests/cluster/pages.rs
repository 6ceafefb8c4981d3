//! Tests of the pages on every controller, even on one without the others.

use serde_json::json;

use crate::browser::Browser;
use crate::cluster::Cluster;
use crate::wait::eventually;

#[test]
#[ignore = "needs PostgreSQL"]
fn every_controller_has_the_pages_and_one_without_a_leader_still_shows_what_it_knows() {
    let mut cluster = Cluster::start();
    cluster.api().create(json!({"name": "shop/stock", "schedule": "@daily", "command": "true"}));
    let pages = ["/ui/", "/ui/jobs", "/ui/jobs/1", "/ui/jobs/1/changes", "/ui/runs", "/ui/why?job=1", "/ui/cluster"];
    for id in cluster.up() {
        eventually("it has heard of the job", || cluster.api_of(id).get("/ui/jobs").text.contains("stock").then_some(()));
        for page in pages {
            let answer = cluster.api_of(id).get(page);
            assert_eq!(answer.status, 200, "controller {id}, {page}: {}", answer.text);
        }
    }
    let leader = cluster.wait_leader();
    let mut others = cluster.up();
    others.retain(|id| *id != leader);
    let left = others.pop().expect("three controllers");
    for id in others.into_iter().chain([leader]) {
        cluster.controller(id).kill();
    }
    eventually("it sees that nobody leads", || cluster.api_of(left).get("/ui/cluster").text.contains("There is no leader").then_some(()));
    for page in pages {
        let answer = cluster.api_of(left).get(page);
        assert_eq!(answer.status, 200, "{page}: {}", answer.text);
    }
}

#[test]
#[ignore = "needs PostgreSQL and Chromium"]
fn an_open_page_reports_the_death_of_the_leader_recovers_and_keeps_what_was_typed() {
    let mut cluster = Cluster::start();
    let leader = cluster.wait_leader();
    let mut browser = Browser::open(&cluster.http_address(leader));
    browser.expect("net::ERR_");
    browser.expect("503");
    browser.go("/ui/new");
    browser.fill(".edit [name=name]", "kept");
    browser.click("[name=when][value=manual]");
    browser.fill("[name=command]", "echo typed with care");
    cluster.controller(leader).kill();
    browser.sees("The server does not respond");
    cluster.wait_leader_but(Some(leader));
    cluster.controller(leader).start();
    browser.until("!document.querySelector('#away')");
    cluster.wait_ready();
    browser.press("Save");
    browser.until("location.pathname === '/ui/jobs/1'");
    assert_eq!(cluster.api_of(leader).get("/jobs/1").expect(200)["command"], "echo typed with care");
}

#[test]
#[ignore = "needs PostgreSQL"]
fn every_controller_shows_the_output_of_a_running_command_at_each_request() {
    let cluster = Cluster::start();
    let run = cluster.api().run_now(&cluster.api().create_manual("long", "echo $((6 * 7)) rows; sleep 60"), None);
    for id in cluster.up() {
        let has_output = || cluster.api_of(id).get(&format!("/ui/runs/{}", run["id"].as_str().unwrap())).text.contains("42 rows");
        eventually("the command has printed", || has_output().then_some(()));
        assert!((0..10).all(|_| has_output()), "controller {id}");
    }
}
