//! The forms of locks, and the buttons of flows.

use serde_json::{Value, json};

use crate::api::Api;
use crate::flows::start;
use crate::user::{Form, User, has, says};
use crate::wait::eventually;

use super::YES;

pub fn locks(user: &mut User, api: &Api) {
    let new = Form::at("/ui/locks", ".fields .primary").with("name", "shop/a & b").with("max", "2").with("per", "worker");
    user.uses(new.refusing("max", "many", "many"), &says("2 runs at once on each worker"));
    user.uses(Form::at("", ".fields .primary").with("max", "3").refusing("max", "-1", "-1"), &says("3 runs at once on each worker"));
    assert_eq!(api.get("/locks/shop%2Fa%20%26%20b").expect(200)["max"], 3);
    user.uses(Form::at("", "[name=delete]"), &says("There are no locks yet"));
}

pub fn flows(user: &mut User, api: &Api) {
    let job = |name: &str, after: &[&str]| {
        // The command outlives the answer to a cancellation.
        let command = "trap 'sleep 0.3; exit 1' TERM; sleep 600 & wait";
        api.create(json!({"name": name, "command": command, "after": after, "worker_selector": {"stays": "yes"}}))["id"].clone()
    };
    let (root, child) = (format!("/ui/jobs/{}", job("flow/a", &[])), job("flow/b", &["flow/a"]));
    user.has_changed(2);
    for (page, action) in [(&*root, "run_flow"), (&format!("{root}/run"), "start_flow"), ("", "again_flow")] {
        user.uses(Form::at(page, format!("[value={action}]")), &has("[value=cancel_flow]"));
        user.uses(Form::at("", "[value=cancel_flow]").slow(), &has("a.primary[href$='/repair']"));
    }
    user.uses(Form::at(format!("{root}/delete"), YES), "location.pathname === '/ui/jobs'");
    assert_eq!(api.get(&format!("/jobs/{child}")).expect(200)["deleted_links"], json!(["flow/a"]));
}

pub fn repairs(user: &mut User, api: &Api) {
    let job = |name: &str, command: &str, after: &[&str]| {
        api.create(
            json!({"name": name, "command": command, "after": after, "parameters": {"ROWS": "0"}, "worker_selector": {"stays": "yes"}}),
        )
    };
    let [root, step, last] = [job("mend/a", "true", &[]), job("mend/b", "false", &["mend/a"]), job("mend/c", "true", &["mend/b"])];
    let first = start(api, &root);
    user.has_changed(4);
    let ends_as = |result: &str| {
        eventually(result, || Some(api.get(&format!("/runs/{first}/occurrence")).json()).filter(|it| it["result"] == result))
    };
    let page = |name: &str| format!("/ui/runs/{}/{name}", ends_as("failed")["step"]["run_id"].as_str().unwrap());
    for query in ["", "?again=true"] {
        user.uses(Form::at(page("repair") + query, "[value=repair]"), &has("#story"));
    }
    let mark = Form::at(page("mark-done"), "[value=mark_done]").with("reason", "Loaded by hand").with("values", "ROWS=7");
    user.uses(mark.refusing("values", "COLUMNS=7", "no later step"), &says("Loaded by hand"));
    ends_as("done");
    assert_eq!(api.runs_of(&step).iter().filter(|run| run.state == "failed").count(), 3);
    assert_eq!(api.get(&format!("/jobs/{}/occurrences", last["id"])).json()[0]["parameters"]["ROWS"], "7");

    let grid = format!("/ui/jobs/{}?select=true", root["id"]);
    let column = ends_as("done")["run_id"].as_str().unwrap().to_owned();
    let cell = |job: &Value, action: &str| Form::at(&grid, format!("[value={action}]")).with("cell", format!("{column}.{}", job["id"]));
    let confirm = "#confirm-cells .primary";
    user.uses(cell(&step, "cells_repair").changing(0), &says("Run again…"));
    // The step fails again, and leaves work for the mark.
    let again = user.browser.eval("document.querySelector('[href$=\"again=true\"]').getAttribute('href')");
    user.uses(Form::at(again.as_str().unwrap(), "[value=repair]"), &has("#story"));
    ends_as("failed");
    user.uses(cell(&step, "cells_mark").changing(0), &has(confirm));
    user.uses(Form::at("", confirm).with("reason", "Loaded again"), &has("[data-live=grid]"));
    ends_as("done");

    let command = "[ $CHRONO_FLOW_SHARD = 0 ]";
    let parts =
        api.create(json!({"name": "mend/parts", "command": command, "fan_out": {"shards": 2}, "worker_selector": {"stays": "yes"}}));
    let half_done = start(api, &parts);
    user.has_changed(2);
    let fails =
        || eventually("it fails", || (api.get(&format!("/runs/{half_done}/occurrence")).json()["result"] == "failed").then_some(()));
    fails();
    let run_of = |part: usize| api.get(&format!("/runs/{half_done}/flow")).json()["steps"][0]["parts"][part]["run_id"].clone();
    let before = [0, 1].map(run_of);
    user.uses(Form::at(format!("/ui/runs/{half_done}/repair"), "[value=repair]"), &has("#story"));
    fails();
    assert_eq!([0, 1].map(|part| run_of(part) == before[part]), [true, false]);
    let from = format!("/ui/jobs/{}/repair?run={half_done}&from=mend/parts", parts["id"]);
    user.uses(Form::at(from, "[value=repair]"), &has("#story"));
    fails();
    assert_ne!(run_of(0), before[0]);

    // Without later steps, the form has no values.
    let alone = api.wait_ended(api.run_now(&step, None)["id"].as_str().unwrap()).id;
    user.has_changed(1);
    user.uses(Form::at(format!("/ui/runs/{alone}/mark-done"), "[value=mark_done]").with("reason", "Not needed"), &says("Not needed"));
}
