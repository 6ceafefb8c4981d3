//! After an edit of a default, a repeat keeps the old one, and a resume warns of the new one.

use serde_json::json;

use super::cautions::{fail, repair};
use super::site::{Site, assert_has, past_days};
use crate::server::eventually;

const FLOW: &str = "{name: list, parameters: {WHO: ann}}
    {name: sum, after: [list], fan_out: {shards: 2}, parameters: {WHO: bob}}
    {name: send, after: [sum], parameters: {WHO: cat}}";
const OLD: [(&str, &str); 3] = [("list", "ann"), ("sum", "bob"), ("send", "cat")];
const OF_RESUME: &str = "a resume gets today";
const OF_REPEAT: &str = "keeps the old default of WHO";

fn set_default(site: &Site, job: &str, value: &str) -> String {
    site.patch(job, json!({"parameters": {"WHO": value}}))["warnings"].to_string()
}

fn edit_all(site: &Site) {
    OLD.iter().for_each(|(job, _)| drop(set_default(site, job, "new")));
}

fn last_values(site: &Site) -> [String; 4] {
    ["list", "sum.0", "sum.1", "send"].map(|command| site.notes(command).pop().unwrap_or_default())
}

#[test]
fn each_kind_of_repeat_keeps_the_defaults_of_a_failed_flow() {
    let site = Site::new(FLOW);
    for (failing, how) in [("sum.1", "repeat --rest"), ("sum.1", "repeat --from sum"), ("sum.1", "repeat"), ("list", "repeat --rest")] {
        OLD.iter().for_each(|(job, value)| drop(set_default(&site, job, value)));
        let (_, run) = fail(&site, &[failing]);
        edit_all(&site);
        assert_has(repair(&site, how, &run), OF_REPEAT);
        assert_eq!(last_values(&site), ["ann", "bob", "bob", "cat"], "{how} after a failure of {failing}");
    }
}

#[test]
fn the_old_defaults_outlast_failed_repairs_and_the_end_of_the_flow() {
    let site = Site::new(FLOW);
    let (due, _) = fail(&site, &["list"]);
    edit_all(&site);
    site.set("sum.1", "fail");
    for _ in 0..2 {
        site.repeat("list", due);
        site.ends("list", due, "failed");
    }
    site.clear("sum.1", "fail");
    repair(&site, "repeat --rest", &site.run_id("list", due));
    assert_eq!(last_values(&site), ["ann", "bob", "bob", "cat"]);

    for how in ["repeat", "repeat --only send"] {
        assert_has(repair(&site, how, &site.run_id("list", due)), OF_REPEAT);
        assert_eq!(last_values(&site), ["ann", "bob", "bob", "cat"], "{how}");
    }
    site.run_to("list", "done");
    assert_eq!(last_values(&site), ["new"; 4]);
}

#[test]
fn a_mark_keeps_the_defaults_of_later_steps() {
    let site = Site::new(FLOW);
    let (_, run) = fail(&site, &["list"]);
    edit_all(&site);
    assert_has(repair(&site, "mark-done --reason by-hand", &run), OF_REPEAT);
    assert_eq!(last_values(&site), ["", "bob", "bob", "cat"]);
}

#[test]
fn an_edit_while_a_fan_out_runs_does_not_reach_the_repeat_of_its_failed_part() {
    let site = Site::new(FLOW);
    site.set("sum.0", "hold");
    site.set("sum.1", "fail");
    let due = site.run("list");
    site.wait_starts("sum.0", 1);
    eventually("a part has failed", || site.list(&format!("{}/runs?state=failed", site.path("sum"))).pop());
    assert_has(set_default(&site, "sum", "new"), "default_changed");
    site.clear("sum.0", "hold");
    site.ends("list", due, "failed");
    site.clear("sum.1", "fail");
    repair(&site, "repeat --rest", &site.run_id("list", due));
    assert_eq!(last_values(&site), ["ann", "bob", "bob", "cat"]);
}

#[test]
fn a_given_value_that_was_the_default_of_the_root_still_reaches_later_steps() {
    let site = Site::new(FLOW);
    site.set("list", "fail");
    let due = site.run_for("list", "ann");
    site.ends("list", due, "failed");
    site.clear("list", "fail");
    edit_all(&site);
    repair(&site, "repeat", &site.run_id("list", due));
    assert_eq!(last_values(&site), ["ann"; 4]);
}

#[test]
fn the_steps_of_a_skipped_time_get_the_defaults_of_that_time() {
    let site = Site::new(FLOW);
    site.patch("list", json!({"overlap": "skip"}));
    site.set("list", "hold");
    let earlier = site.run("list");
    site.wait_starts("list", 1);
    let due = site.fire_to("list", "excused overlap");
    site.clear("list", "hold");
    site.ends("list", earlier, "done");
    edit_all(&site);
    for _ in 0..2 {
        repair(&site, "repeat", &site.run_id("list", due));
        assert_eq!(last_values(&site), ["ann", "bob", "bob", "cat"]);
    }
}

#[test]
fn a_written_value_is_no_default() {
    let site = Site::new(FLOW);
    site.set_values("list", "WHO=dan");
    site.set("send", "fail");
    let due = site.run_to("list", "failed");
    site.clear("send", "fail");
    assert!(!set_default(&site, "sum", "new").contains("default_changed"));
    set_default(&site, "send", "new");
    let said = repair(&site, "resume", &site.run_id("list", due));
    assert!(!said.contains(OF_RESUME), "{said}");
    assert_eq!(last_values(&site), ["ann", "dan", "dan", "dan"]);
}

#[test]
fn a_resume_gets_the_new_default_and_warns() {
    let site = Site::new(FLOW);
    let [(_, first), (_, run)] = [(); 2].map(|()| fail(&site, &["send"]));
    site.patch("send", json!({"description": "edited"}));
    assert!(!repair(&site, "resume", &first).contains(OF_RESUME));

    assert_has(set_default(&site, "send", "new"), "default_changed");
    assert_has(repair(&site, "resume", &run), OF_RESUME);
    assert_eq!(site.notes("send"), ["cat", "new"]);
    assert!(!set_default(&site, "send", "newer").contains("default_changed"));
}

#[test]
fn a_repeat_is_refused_if_the_rule_forbids_the_old_default() {
    let site = Site::new(FLOW);
    let (due, _) = fail(&site, &["send"]);
    site.patch("send", json!({"parameters": {"WHO": {"choices": ["new"], "default": "new"}}}));
    assert_has(site.ask("repeat", "list", due, json!({"rest": true}), 409), "keeps its old default");
    assert_eq!(site.started("send").len(), 1);
}

#[test]
fn a_renamed_parameter_lacks_the_value_of_an_earlier_step() {
    const WARNING: &str = "No earlier step has written a value";
    let site = Site::new("{name: list}\n{name: send, after: [list], parameters: {OLD: all}}");
    site.set_values("list", "OLD=ann");
    let [(_, first), (_, second), (_, third)] = [(); 3].map(|()| fail(&site, &["send"]));
    site.set_values("list", "WHO=ann");
    site.patch("send", json!({"parameters": {"WHO": "all"}}));
    assert_has(repair(&site, "resume", &first), WARNING);
    assert_has(repair(&site, "repeat --from send", &second), "later steps get the defaults");
    assert!(!repair(&site, "resume --from list", &third).contains(WARNING));
    assert_eq!(site.notes("send"), ["all", "all", "ann"]);
}

#[test]
fn a_backfill_warns_that_it_gets_another_default() {
    let site = Site::new(FLOW);
    let days = past_days(&site, "list", 1);
    let preview = || site.ask_backfill("list", &days, json!({"dry_run": true}), 200)["warnings"].to_string();
    site.patch("send", json!({"description": "edited"}));
    assert!(!preview().contains("default"));
    set_default(&site, "send", "new");
    assert_has(preview(), "The backfill gets today");
}

#[test]
fn a_message_names_no_default_that_did_not_run() {
    let site = Site::new("{name: list, parameters: {WHO: ann}, notify: {to: [ops]}}\n{name: send, after: [list]}");
    site.set("send", "fail");
    let due = site.fire_to("list", "failed");
    site.hears("ops", &["list failure"]);
    site.clear("send", "fail");
    set_default(&site, "list", "unused");
    repair(&site, "repeat --rest", &site.run_id("list", due));
    let message = site.hears("ops", &["list recovery"]).to_string();
    assert!(!message.contains("unused"), "{message}");
}

#[test]
fn a_repeated_timer_keeps_its_default() {
    let site = Site::new("{name: mail, parameters: {WHO: ann}}");
    site.set("mail", "fail");
    site.client().ok("timer set mail first --at 1s");
    site.has_metric("mail", "failures", 1);
    site.clear("mail", "fail");
    set_default(&site, "mail", "new");
    assert_has(site.client().ok("timer repeat mail 2>&1"), OF_REPEAT);
    site.has_metric("mail", "failures", 0);
    assert_eq!(site.notes("mail"), ["ann"]);
}
