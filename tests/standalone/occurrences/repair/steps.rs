//! The steps that a repair keeps and runs, and their values.

use serde_json::json;

use super::{keeps_and_runs, states};
use crate::api::instant;
use crate::occurrences::site::{NEVER, Site, assert_has};

const FLOW: &str = "{name: extract, overlap: skip}
    {name: load, after: [extract], parameters: {WHO: nobody}}
    {name: mail, after: [load], parameters: {WHO: nobody}}";

#[test]
fn a_repair_keeps_what_is_done_and_runs_the_rest_with_its_values() {
    let site = Site::new(&format!("{FLOW}\n{{name: sum, after: [extract], fan_out: {{shards: 3}}}}"));
    site.set_values("extract", "WHO=ann");
    site.set("sum.1", "fail");
    let due = site.fail_once("extract", "load");
    site.clear("sum.1", "fail");
    assert_eq!(keeps_and_runs(&site.repair_at("mail", due)), json!([["extract"], ["load", "mail", "sum"]]));
    site.ends("extract", due, "done");
    for command in ["extract", "load", "mail", "sum.0", "sum.1", "sum.2"] {
        assert_eq!(site.done(command), [due], "{command}");
    }
    assert_eq!(site.notes("mail"), ["ann"]);
}

#[test]
fn from_runs_earlier_steps_of_undone_work_and_only_again_runs_done_work() {
    let site = Site::new(FLOW);
    site.set_values("extract", "WHO=ann");
    let due = site.fail_once("extract", "mail");
    let from_load = json!({"when": [instant(due)], "from": "load"});
    assert_eq!(keeps_and_runs(&site.repair("extract", from_load.clone(), 202)["occurrences"][0]), json!([["extract"], ["load", "mail"]]));
    site.ends("extract", due, "done");
    assert_eq!(states(&site.repair("extract", from_load, 200)), ["done"]);

    assert_eq!(keeps_and_runs(&site.repair("mail", json!({"again": true}), 202)["occurrences"][0]), json!([["extract", "load"], ["mail"]]));
    site.ends("extract", due, "done");
    assert_eq!(["extract", "load", "mail"].map(|step| site.done(step).len()), [1, 2, 2]);
    assert_eq!(site.notes("mail"), ["ann", "ann"]);
}

#[test]
fn a_repair_follows_todays_edges_and_keeps_done_steps_even_if_a_new_one_fails() {
    let site = Site::new(FLOW);
    site.set_values("extract", "WHO=ann");
    let due = site.fail_once("extract", "mail");
    site.add("{name: check, after: [extract]}\n{name: archive, after: [mail], parameters: {WHO: nobody}}");
    site.patch("load", json!({"after": ["check"]}));
    site.set("check", "fail");
    assert_eq!(keeps_and_runs(&site.repair_at("extract", due)), json!([["extract", "load"], ["check", "mail", "archive"]]));
    site.ends("extract", due, "failed");
    site.clear("check", "fail");
    site.repair_at("extract", due);
    site.ends("extract", due, "done");
    for command in ["extract", "check", "load", "mail", "archive"] {
        assert_eq!(site.done(command), [due], "{command}");
    }
    assert_eq!(site.history("extract").len(), 1);
}

#[test]
fn a_flow_that_the_ledger_has_lost_is_repaired_from_the_history() {
    let mut site = Site::new("{name: extract}\n{name: load, after: [extract], parameters: {WHO: nobody}}");
    site.set_values("extract", "WHO=ann");
    let due = site.fail_once("extract", "load");
    site.lose_ledger();
    crate::server::eventually("the new ledger has begun", || site.history("extract").pop());
    site.repair_at("extract", due);
    site.ends("extract", due, "done");
    assert_eq!((site.done("extract"), site.notes("load")), (vec![due], vec!["ann".to_owned()]));
}

#[test]
fn a_flow_whose_failed_step_was_deleted_becomes_done_without_a_command() {
    let site = Site::new(FLOW);
    let due = site.fail_once("extract", "mail");
    site.delete("mail");
    assert_eq!(keeps_and_runs(&site.repair_at("extract", due)), json!([["extract", "load"], []]));
    site.ends("extract", due, "done");
    assert_eq!([site.started("extract"), site.started("load")], [[due], [due]]);
}

#[test]
fn a_paused_step_refuses_the_repair_and_a_paused_root_does_not() {
    let site = Site::new(FLOW);
    let due = site.fail_once("extract", "extract");
    site.patch("extract", json!({"is_enabled": false}));
    site.patch("mail", json!({"is_enabled": false}));
    let problem = site.repair("extract", json!({"when": [instant(due)], "force": true}), 409);
    assert_eq!(problem["code"], "step_paused");
    assert_has(problem, "`mail`");
    assert_eq!(site.done("extract"), NEVER);
    site.patch("mail", json!({"is_enabled": true}));
    site.repair_at("extract", due);
    site.ends("extract", due, "done");
}

#[test]
fn a_handler_runs_again_if_its_step_fails_again_and_a_failed_clean_up_runs_alone() {
    let site = Site::new(
        "{name: extract}
         {name: load, after: [extract]}
         {name: tell, after: [{job: load, on: failure}]}
         {name: tell-more, after: [tell]}
         {name: clean, after: [{job: extract, on: flow_end}], undoes: false}",
    );
    let due = site.fail_once("extract", "load");
    site.set("load", "fail");
    assert_eq!(keeps_and_runs(&site.repair_at("extract", due)), json!([["extract"], ["load", "clean"]]));
    site.ends("extract", due, "failed");
    site.clear("load", "fail");
    site.set("clean", "fail");
    site.repair_at("extract", due);
    site.ends("extract", due, "failed");
    site.clear("clean", "fail");
    site.patch("clean", json!({"undoes": null}));
    assert_eq!(keeps_and_runs(&site.repair_at("extract", due)), json!([["extract", "load"], ["clean"]]));
    site.ends("extract", due, "done");
    assert_eq!(["extract", "load", "tell", "tell-more", "clean"].map(|step| site.done(step).len()), [1, 1, 2, 2, 3]);
}

#[test]
fn each_repair_gets_the_last_success_before_its_own_time() {
    let site = Site::new("{name: export, overlap: skip, env: {NOTE: $CHRONO_FLOW_LAST_SUCCESS_AT}}");
    let first = site.fire_to("export", "done");
    let failed = [site.fail_once("export", "export"), site.fail_once("export", "export")];
    site.repair("export", json!({"all": true}), 202);
    site.ends("export", failed[1], "done");
    site.fire_to("export", "done");
    site.repair("export", json!({"when": [instant(failed[0])], "again": true}), 202);
    site.ends("export", failed[0], "done");
    assert_eq!(site.notes("export")[1..], [first, failed[0], failed[1], first].map(instant));
}

#[test]
fn a_step_that_was_not_needed_is_in_the_plan_if_its_new_edge_holds() {
    let site = Site::new("{name: extract}\n{name: load, after: [extract]}\n{name: tell, after: [{job: extract, on: failure}]}");
    let due = site.fail_once("extract", "load");
    site.patch("tell", json!({"after": [{"job": "extract", "on": "done"}]}));
    assert_eq!(site.repair_at("extract", due)["run"], json!(["load", "tell"]));
}
