//! Work that a manual run or a second timer has done is not repeated without a question.

use serde_json::{Value, json};

use super::cautions::plan_page;
use super::site::{Site, assert_has};
use crate::api::instant;
use crate::caller::text;
use crate::server::{eventually, now_ms};

const WARNING: &str = "may do or have done the same work";

fn redone_by(site: &Site, run: &str) -> Value {
    site.admin.get(&format!("/runs/{run}/occurrence?redone=true"))["redone_by"].clone()
}

fn fail(site: &Site, root: &str, job: &str) -> (i64, String) {
    site.set(job, "fail");
    let due = site.fire_to(root, "failed");
    site.clear(job, "fail");
    (due, site.run_id(root, due))
}

/// Returns its run.
fn timer(site: &Site, key: &str, who: &str, result: &str) -> String {
    let (path, at) = (site.path("mail"), instant(now_ms()));
    site.admin.send(&format!("PUT {path}/timers/{key}"), json!({"at": at, "parameters": {"WHO": who}}), 201);
    let list = || site.list(&format!("{path}/occurrences?key={key}&since={at}")).pop().filter(|it| it["result"] == result);
    text(&eventually("the timer ends", list)["run_id"]).to_owned()
}

#[test]
fn a_manual_run_may_have_done_the_work_until_the_schedule_runs_again() {
    let site = Site::new("{name: pay, parameters: {WHO: nobody}}");
    let (old, old_run) = fail(&site, "pay", "pay");
    let (due, run) = fail(&site, "pay", "pay");
    site.ends("pay", site.run_for("pay", "ann"), "done");
    assert_eq!(redone_by(&site, &run), Value::Null);

    let manual = site.run_to("pay", "done");
    assert_eq!([redone_by(&site, &old_run), redone_by(&site, &run)], [Value::Null, json!(site.run_id("pay", manual))]);
    site.client().fails(&format!("run repeat {run}"), WARNING);
    assert_has(site.why("pay", due), "may be done already");
    let span = format!("--from {} --until {}", instant(due), instant(due + 1_000));
    assert_has(site.client().ok(&format!("job backfill pay {span} --only failed --dry-run 2>&1")), WARNING);
    assert_has(site.admin.0.get(&format!("/ui/runs/{run}")).text, WARNING);
    for part in ["may be done already", &format!("/ui/runs/{run}/mark-done"), "Run anyway…"] {
        assert_has(plan_page(&site, &run), part);
    }
    site.client().ok(&format!("run repeat {old_run} --wait"));
    site.client().ok(&format!("run repeat {run} --unknown --wait"));
    assert_eq!(site.done("pay")[1..], [manual, old, due]);
}

#[test]
fn a_manual_run_counts_while_it_runs() {
    let site = Site::new("{name: pay, overlap: allow}");
    let (_, run) = fail(&site, "pay", "pay");
    site.set("pay", "hold");
    site.run("pay");
    site.wait_starts("pay", 2);
    site.client().fails(&format!("run repeat {run}"), WARNING);
    site.clear("pay", "hold");
}

#[test]
fn a_manual_run_names_the_retry_that_still_waits() {
    let site = Site::new("{name: pay, overlap: allow, retry: {max_attempts: 2, backoff_s: 600}}");
    site.set("pay", "fail");
    site.fire("pay");
    let retry = eventually("the retry waits", || site.list("/runs?state=queued").into_iter().find(|run| run["attempt"] == 2));
    site.clear("pay", "fail");
    let advice = format!("run cancel {}", text(&retry["id"]));
    assert_has(site.client().ok("job run pay --wait 2>&1"), &advice);
    let page = format!("/ui/runs/{}", site.run_id("pay", site.run_to("pay", "done")));
    assert_has(site.admin.0.get(&page).text, &advice);
    site.client().ok(&advice);
    assert!(!site.client().ok("job run pay --wait 2>&1").contains("warning"));
}

#[test]
fn a_manual_run_names_the_flow_that_is_still_open() {
    let site = Site::new(
        "{name: list, overlap: allow}
         {name: pay, after: [list], overlap: allow, retry: {max_attempts: 2, backoff_s: 600}}
         {name: mail, after: [pay], overlap: allow}",
    );
    site.set("pay", "fail");
    let due = site.fire("list");
    eventually("the retry waits", || site.list("/runs?state=queued").into_iter().find(|run| run["attempt"] == 2));
    site.clear("pay", "fail");
    let advice = format!("run cancel --flow {}", site.run_id("list", due));
    assert_has(site.client().ok("job run list --flow --wait 2>&1"), &advice);
    assert_has(site.client().ok("job run mail --wait 2>&1"), "is still open");
    let page = format!("/ui/runs/{}", site.run_id("list", site.run_to("list", "done")));
    assert_has(site.admin.0.get(&page).text, &advice);
    site.client().ok(&advice);
    eventually("the flow ends", || (site.occurrence("list", due)["result"] != "open").then_some(()));
    assert!(!site.client().ok("job run list --flow --wait 2>&1").contains("warning"));
}

#[test]
fn a_repeat_by_the_root_or_by_name_says_that_the_work_is_repaired() {
    const REPAIRED: &str = "a repair has done this work already";
    let site = Site::new("{name: list}\n{name: pay, after: [list]}");
    let (_, run) = fail(&site, "list", "pay");
    assert!(!site.client().ok(&format!("run repeat {run} --from pay --wait 2>&1")).contains(REPAIRED));
    for named in [&*run, "list"] {
        assert_has(site.client().ok(&format!("run repeat {named} --wait 2>&1")), REPAIRED);
    }
}

#[test]
fn a_resume_warns_of_a_step_that_was_run_by_hand() {
    let site = Site::new("{name: list}\n{name: pay, after: [list]}");
    let (_, run) = fail(&site, "list", "pay");
    site.run_to("pay", "done");
    assert_has(site.client().ok(&format!("run resume {run} --wait 2>&1")), "warning: This work may be done already: the manual run");
}

#[test]
fn a_mark_starts_no_step_that_a_manual_flow_has_run() {
    let site = Site::new("{name: list}\n{name: pay, after: [list]}");
    let (due, run) = fail(&site, "list", "list");
    site.ends("list", site.run_with("list", json!({})), "done");
    site.client().ok(&format!("run mark-done {run} --reason listed --wait"));
    assert_eq!(site.done("pay"), [due], "the manual run had no later steps");

    let (_, run) = fail(&site, "list", "list");
    site.set("pay", "fail");
    site.run_to("list", "failed");
    site.client().fails(&format!("run repeat {run}"), WARNING);
    site.client().fails(&format!("run mark-done {run} --reason listed"), "may have run already");
}

#[test]
fn timers_that_were_set_again_or_run_by_hand_are_not_repeated_with_the_others() {
    let site = Site::new("{name: mail, overlap: allow, parameters: {WHO: nobody}}");
    site.set("mail", "fail");
    let [_, bob, ..] = ["ann", "bob", "cem", "eva", "fay"].map(|who| timer(&site, who, who, "failed"));
    site.clear("mail", "fail");
    timer(&site, "ann", "ann", "done");
    timer(&site, "cem", "dan", "done");
    site.client().ok("timer set mail eva --at 1h -p WHO=eva");
    site.client().ok(&format!("run again {bob} --wait"));

    site.client().fails("timer repeat mail", "4 of those that are not done");
    site.has_metric("mail", "failures", 4);
    assert_eq!(site.notes("mail"), ["ann", "dan", "bob", "fay"]);
    assert_eq!(site.client().json("timer repeat mail --unknown")["repeated"], 4);
}
