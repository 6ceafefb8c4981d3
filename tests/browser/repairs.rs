//! The page of a repair shows the planner's answer, and starts what it has shown, once.

use std::fs;
use std::path::PathBuf;

use serde_json::{Value, json};
use tempfile::TempDir;

use crate::api::Api;
use crate::browser::Browser;
use crate::everybody::shoot;
use crate::flows::start;
use crate::server::{Place, Server, eventually};

/// The flow `extract`, `load`, `publish`. `load` fails until it is mended. Each command records its work.
struct Etl {
    server: Server,
    api: Api,
    root: Value,
    folder: TempDir,
    _place: Place,
}

impl Etl {
    fn new() -> Etl {
        let place = Place::new();
        let server = place.start();
        let api = server.api();
        let folder = tempfile::tempdir().unwrap();
        let step = |name: &str, after: &[&str], condition: &str| {
            let command = format!("cd {}; {condition} && echo {name} $CHRONO_FLOW_DATE >> work", folder.path().display());
            api.create(json!({"name": name, "after": after, "command": command, "time_zone": "UTC", "overlap": "skip"}))
        };
        let root = step("extract", &[], "true");
        step("load", &["extract"], "while test -e hold; do sleep 0.05; done; test -e mended");
        step("publish", &["load"], "true");
        Etl { server, api, root, folder, _place: place }
    }

    fn file(&self, name: &str) -> PathBuf {
        self.folder.path().join(name)
    }

    fn set(&self, switch: &str) {
        fs::write(self.file(switch), "").unwrap();
    }

    /// The lines that the commands have written since the last call.
    fn work(&self) -> Vec<String> {
        let text = fs::read_to_string(self.file("work")).unwrap();
        self.set("work");
        text.lines().map(str::to_owned).collect()
    }

    /// The same without their days.
    fn steps(&self) -> String {
        Vec::from_iter(self.work().iter().filter_map(|line| line.split(' ').next())).join(" ")
    }

    fn wait_for(&self, count: usize, result: &str) -> Vec<Value> {
        let list = || self.api.get(&format!("/jobs/1/occurrences?result={result}")).json().as_array().cloned();
        eventually(&format!("{count} are {result}"), || list().filter(|all| all.len() == count))
    }

    /// Lets one due time fail. Returns the address of the failed run.
    fn fail_once(&self) -> String {
        self.api.patch(&self.root, json!({"at": "5s"}));
        let failed = self.wait_for(1, "failed");
        assert_eq!(self.steps(), "extract");
        format!("/ui/runs/{}", failed[0]["step"]["run_id"].as_str().unwrap())
    }

    /// Opens a page. Returns the fields that its button sends.
    fn open(&self, path: &str) -> String {
        let page = self.api.get(path).text;
        let main = page.split("<main").nth(1).unwrap();
        assert!(main.contains(r#"value="repair""#), "{main}");
        let mut form = "do=repair".to_owned();
        for field in main.split(r#"<input type="hidden" name=""#).skip(1) {
            let parts = Vec::from_iter(field.splitn(4, '"'));
            form += &format!("&{}={}", parts[0], parts[2]);
        }
        form
    }

    /// Returns the page that follows.
    fn send(&self, form: &str) -> String {
        let origin = format!("http://{}", self.server.address());
        let answer = self.api.form("/ui/do", &[("origin", &origin), ("content-type", "application/x-www-form-urlencoded")], form);
        assert!(answer.status < 400, "{}", answer.text);
        answer.text
    }
}

/// Saves pictures if `CHRONO_FLOW_SHOTS` names a folder.
fn look(browser: &Browser, name: &str) {
    shoot(browser, std::env::var("CHRONO_FLOW_SHOTS").ok().as_deref(), name);
}

#[test]
#[ignore = "needs Chromium"]
fn ten_failed_nights_from_the_grid_are_repaired_in_order_each_once() {
    let etl = Etl::new();
    let far_hour = (jiff::Timestamp::now().to_zoned(jiff::tz::TimeZone::UTC).hour() + 12) % 24;
    etl.api.patch(&etl.root, json!({"schedule": format!("0 {far_hour} * * *")}));
    let nights = json!({"from": "2020-01-10T00:00:00Z", "until": "2020-01-20T00:00:00Z", "only": "all"});
    etl.api.call("POST", "/jobs/1/backfills", &[], Some(&nights.to_string())).expect(201);
    etl.wait_for(10, "failed");
    assert_eq!(etl.work().len(), 10);
    etl.set("mended");

    let browser = Browser::open(etl.server.address());
    browser.go("/ui/jobs/1");
    browser.press("Select…");
    browser.sees("0 selected");
    for column in 2..12 {
        browser.click(&format!("#whole-flow > :nth-child({column}) input"));
    }
    browser.click("[value=cells_repair]");
    browser.sees("The oldest goes first, and the others wait");
    let plans = browser.eval("[...document.querySelectorAll('.repairs dd')].map(one => one.innerText)");
    assert_eq!(plans, json!(["extract", "load, publish"].repeat(10)));
    look(&browser, "ten-nights");
    browser.press("Repair all 10");
    browser.until("location.pathname === '/ui/jobs/1'");

    etl.wait_for(10, "done");
    let expected = (10..20).flat_map(|day| ["load", "publish"].map(|step| format!("{step} 2020-01-{day}")));
    assert_eq!(etl.work(), Vec::from_iter(expected));
    browser.sees("10 done");
}

#[test]
fn people_who_open_the_same_alert_start_one_repair() {
    let etl = Etl::new();
    let repair = etl.fail_once() + "/repair";
    let [first, during, after] = [(); 3].map(|()| etl.open(&repair));
    etl.set("mended");
    etl.set("hold");
    assert!(!etl.send(&first).contains("Nothing was started"));

    let page = etl.send(&during);
    assert!(page.contains("Nothing was started") && page.contains("is under way") && !page.contains(r#"value="repair""#), "{page}");
    fs::remove_file(etl.file("hold")).unwrap();
    etl.wait_for(1, "done");
    for form in [after, first] {
        let page = etl.send(&form);
        assert!(page.contains("Nothing was started") && page.contains("nothing to repair") && page.contains("Run again…"), "{page}");
    }
    assert_eq!(etl.steps(), "load publish");
}

#[test]
fn an_old_page_starts_nothing_after_a_repair_has_failed_or_the_work_has_run_again() {
    let etl = Etl::new();
    let repair = etl.fail_once() + "/repair";
    let [first, second] = [(); 2].map(|()| etl.open(&repair));
    etl.send(&first);
    let failures = || etl.api.runs_of(&json!({"id": 2})).iter().filter(|run| run.state == "failed").count();
    eventually("the repair fails", || (failures() == 2).then_some(()));
    etl.wait_for(1, "failed");
    etl.set("mended");
    let page = etl.send(&second);
    assert!(page.contains("Nothing was started") && page.contains(r#"value="repair""#), "{page}");

    etl.send(&etl.open(&repair));
    etl.wait_for(1, "done");
    assert_eq!(etl.steps(), "load publish");
    let [first, second] = [(); 2].map(|()| etl.open(&format!("{repair}?again=true")));
    etl.send(&first);
    etl.wait_for(1, "done");
    assert!(etl.send(&second).contains("Nothing was started"));
    assert_eq!(etl.steps(), "load publish");
}

#[test]
#[ignore = "needs Chromium"]
fn a_new_run_is_no_repair_and_leaves_a_doubt_with_ways_out() {
    let etl = Etl::new();
    etl.fail_once();
    etl.set("mended");
    let browser = Browser::open(etl.server.address());
    let main_buttons = || browser.eval("[...document.querySelectorAll('main .primary')].map(one => one.innerText)");
    browser.go("/ui/jobs/1");
    assert_eq!(main_buttons(), json!(["Repair…"]));
    browser.press("Run the flow…");
    browser.sees("a new run will not get it done");
    look(&browser, "run-while-undone");
    browser.press("Run the flow");
    etl.wait_for(1, "done");
    assert_eq!(etl.steps(), "extract load publish");

    browser.go("/ui/jobs/1");
    assert_eq!(main_buttons(), json!(["Repair…"]));
    browser.press("Repair…");
    browser.sees("may be done already");
    assert_eq!(main_buttons(), json!([]), "a doubt stops it");
    look(&browser, "doubt");
    browser.press("Run anyway…");
    browser.sees("Repair anyway");
    browser.press("Repair anyway");
    etl.wait_for(2, "done");
    assert_eq!(etl.steps(), "load publish");
    browser.go("/ui/jobs/1");
    assert_eq!(main_buttons(), json!(["Run the flow"]));
}

#[test]
fn a_paused_step_refuses_the_repair_and_the_page_has_no_button() {
    let etl = Etl::new();
    let run = start(&etl.api, &etl.root);
    etl.wait_for(1, "failed");
    etl.api.patch(&json!({"id": 3}), json!({"is_enabled": false}));
    for path in [format!("/ui/runs/{run}/repair"), format!("/ui/runs/{run}/repeat"), "/ui/jobs/2/repair?all=true".to_owned()] {
        let page = etl.api.get(&path).text;
        assert!(page.contains("can’t be repaired now") && page.contains("publish") && !page.contains(r#"value="repair""#), "{page}");
    }
}
