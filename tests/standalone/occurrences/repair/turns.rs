//! Repairs that wait for their job, and for each other.

use serde_json::json;

use super::{date, states};
use crate::api::instant;
use crate::caller::text;
use crate::occurrences::site::{Site, assert_has};
use crate::server::eventually;

#[test]
fn ten_nights_are_repaired_in_order_and_once_through_a_crash_and_no_live_fire_is_skipped() {
    let mut site =
        Site::new("{name: extract, overlap: skip, time_zone: UTC}\n{name: load, after: [extract], env: {NOTE: $CHRONO_FLOW_DATE}}");
    let nights = site.failed_nights("extract", "load", 10);
    site.set("extract", "hold");
    let running = site.fire("extract");
    site.wait_starts("extract", 11);
    let named = Vec::from_iter(nights.iter().rev().map(|night| instant(*night)));
    assert_eq!(states(&site.repair("extract", json!({"when": named, "force": true}), 202)), ["started"; 10]);
    assert_eq!(states(&site.repair("extract", json!({"all": true}), 200)), ["open"; 10]);
    site.waits_for("load", "its turn");
    site.server.kill();
    site.server.wait_exit();
    site.set("load", "hold");
    site.clear("extract", "hold");
    site.start_again();

    site.ends("extract", running, "failed lost");
    site.wait_starts("load", 11);
    let live = site.fire("extract");
    site.clear("load", "hold");
    site.ends("extract", nights[9], "done");
    assert_eq!(site.done("load"), [&nights[..1], &[live], &nights[1..]].concat());
    assert_eq!(site.notes("load"), Vec::from_iter(site.done("load").into_iter().map(date)));
    assert_eq!(site.done("extract"), [&nights[..], &[live]].concat());
}

#[test]
fn two_people_who_ask_at_once_start_one_repair() {
    let site = Site::new("{name: plain}\n{name: extract}\n{name: load, after: [extract]}");
    for (root, step) in [("plain", "plain"), ("extract", "load")] {
        let due = site.fail_once(root, step);
        let (api, path) = (&site.admin.0, format!("{}/repairs", site.path(root)));
        let mut statuses = std::thread::scope(|scope| {
            let people = [(); 6].map(|()| scope.spawn(|| api.call("POST", &path, &[], Some("{}")).status));
            people.map(|person| person.join().unwrap())
        });
        statuses.sort_unstable();
        assert_eq!(statuses, [200, 200, 200, 200, 200, 202]);
        site.ends(root, due, "done");
        assert_eq!(site.done(step), [due]);
    }
}

#[test]
fn a_request_that_is_sent_again_starts_nothing_although_its_repair_has_failed() {
    let site = Site::new("{name: pay}");
    site.set("pay", "fail");
    let due = site.run_to("pay", "failed");
    for _ in 0..2 {
        site.admin.0.call("POST", &format!("{}/repairs", site.path("pay")), &[("Idempotency-Key", "one")], Some("{}")).expect(202);
        site.ends("pay", due, "failed");
    }
    assert_eq!(site.started("pay"), [due, due]);
}

#[test]
fn a_waiting_repair_does_not_start_after_a_manual_run_has_done_the_same() {
    let site = Site::new("{name: pay, overlap: skip}");
    let [old, due] = [site.fail_once("pay", "pay"), site.fail_once("pay", "pay")];
    site.set("pay", "hold");
    site.repair("pay", json!({"all": true}), 202);
    site.wait_starts("pay", 3);
    let manual = site.run("pay");
    site.clear("pay", "hold");
    site.ends("pay", manual, "done");
    site.ends("pay", due, "failed failed");
    assert_eq!(site.done("pay"), [old, manual]);
    assert_has(site.doubts("pay", due, "may_be_done"), "the manual run");
}

#[test]
fn a_waiting_repair_does_not_start_after_a_later_success_has_covered_it() {
    let site = Site::new("{name: export, overlap: skip, env: {NOTE: $CHRONO_FLOW_LAST_SUCCESS_AT}}");
    let due = site.fail_once("export", "export");
    site.set("export", "hold");
    let live = site.fire("export");
    site.wait_starts("export", 2);
    site.repair_at("export", due);
    site.clear("export", "hold");
    site.ends("export", live, "done");
    site.ends("export", due, "failed failed");
    assert_eq!(site.done("export"), [live]);
}

#[test]
fn a_waiting_repair_can_be_cancelled_and_then_changes_nothing() {
    let site = Site::new("{name: extract, overlap: skip}\n{name: load, after: [extract]}");
    let nights = site.failed_nights("extract", "load", 3);
    // With other edges, each repair gets a new flow, into which it carries the success of `extract`.
    site.add("{name: mail, after: [load]}");
    site.set("load", "hold");
    let answer = site.repair("extract", json!({"all": true}), 202);
    let flow = text(&answer["occurrences"][1]["flow_id"]);
    assert!(site.admin.0.call("POST", &format!("/runs/{flow}/cancel"), &[], Some(r#"{"flow": true}"#)).status < 300);
    site.ends("extract", nights[1], "failed failed");
    site.clear("load", "hold");
    eventually("the others are done", || (site.done("load") == [nights[0], nights[2]]).then_some(()));
}

#[test]
fn the_waiting_repair_of_a_step_that_ran_alone_is_dropped_too() {
    let site = Site::new("{name: extract}\n{name: load, after: [extract], overlap: queue_all}");
    site.set("load", "fail");
    let failed = site.run_to("load", "failed");
    site.clear("load", "fail");
    site.patch("load", json!({"parameters": {"WHO": "nobody"}}));
    site.set("load", "hold-ann");
    let other = site.run_for("load", "ann");
    site.wait_starts("load", 2);
    site.repair_at("load", failed);
    let same = site.run("load");
    site.clear("load", "hold-ann");
    site.ends("load", same, "done");
    site.ends("load", failed, "failed failed");
    assert_eq!(site.done("load"), [other, same]);
}

#[test]
fn a_job_that_always_has_a_queued_fire_is_repaired_too() {
    let site = Site::new("{name: pay, overlap: queue_all}");
    let due = site.fail_once("pay", "pay");
    site.set("pay", "hold");
    let [running, earlier] = [site.fire("pay"), site.fire("pay")];
    site.wait_starts("pay", 2);
    // A further fire shows that the one before it is queued.
    let marker = site.fire("pay");
    site.repair_at("pay", due);
    let later = site.fire("pay");
    site.clear("pay", "hold");
    site.ends("pay", later, "done");
    let order = Vec::from_iter(site.done("pay").into_iter().filter(|time| *time != marker));
    assert_eq!(order, [running, earlier, due, later]);
}
