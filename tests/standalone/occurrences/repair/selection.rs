//! The work that a request for a repair means.

use serde_json::json;

use super::{date, states};
use crate::api::{instant, instant_ms};
use crate::caller::{Caller, text};
use crate::occurrences::site::{NEVER, Site, assert_has};
use crate::server::{eventually, now_ms, wait_until_ms};

#[test]
fn a_repair_takes_the_newest_time_a_date_a_run_or_all_and_never_does_work_twice() {
    let site = Site::new("{name: pay, time_zone: UTC}");
    let nights = site.failed_nights("pay", "pay", 5);
    assert_eq!(states(&site.repair("pay", json!({"all": true, "dry_run": true}), 200)), ["planned"; 5]);
    assert_eq!(site.done("pay"), NEVER);

    let requests = [json!({}), json!({"when": [date(nights[0])]}), json!({"run": [site.run_id("pay", nights[2])]})];
    for (request, night) in requests.into_iter().zip([4, 0, 2]) {
        site.repair("pay", request.clone(), 202);
        site.ends("pay", nights[night], "done");
        assert_eq!(states(&site.repair("pay", request, 200)), ["done"]);
    }
    assert_has(site.client().ok("repair pay 2>&1"), "chrono-flow repair pay --all");
    assert_eq!(states(&site.repair("pay", json!({"all": true, "since": instant(nights[2])}), 202)), ["started"]);
    site.ends("pay", nights[3], "done");
    site.repair("pay", json!({"all": true}), 202);
    site.ends("pay", nights[1], "done");
    assert_eq!(site.repair("pay", json!({"all": true}), 200), json!({"occurrences": []}));
    assert_eq!(site.done("pay"), [4, 0, 2, 3, 1].map(|night| nights[night]));
    assert_eq!(site.list("/audit").iter().filter(|record| record["action"] == "repair").count(), 5);
}

#[test]
fn a_request_that_is_only_partly_understood_starts_nothing() {
    let site = Site::new("{name: pay, time_zone: UTC}\n{name: other}");
    assert_has(site.repair("pay", json!({}), 409), "backfill");
    let night = site.failed_nights("pay", "pay", 1)[0];
    let foreign = site.run_id("other", site.run_to("other", "done"));
    let cases = [
        (json!({"when": [date(night), "2020-01-01"]}), "when", "job backfill"),
        (json!({"when": ["some day"]}), "when", "not a valid time"),
        (json!({"run": [foreign]}), "run", "have no run"),
        (json!({"key": ["order-7"]}), "key", "order-7"),
        (json!({"all": true, "force": true}), "force", "named"),
        (json!({"all": true, "when": [date(night)]}), "all", "does not go with"),
        (json!({"since": instant(night)}), "since", "needs `all`"),
        (json!({"from": "nobody"}), "from", "not a step"),
    ];
    for (request, field, words) in cases {
        let problem = site.repair("pay", request, 422);
        assert_eq!(problem["field"], field, "{problem}");
        assert_has(problem, words);
    }
    assert_eq!(site.repair("pay", json!({"from": "other"}), 409)["code"], "no_such_step");
    assert_eq!(site.started("pay"), [night]);
}

#[test]
fn work_that_somebody_has_cancelled_runs_only_if_it_is_named() {
    let site = Site::new("{name: pay}");
    site.set("pay", "hold");
    let due = site.fire("pay");
    site.wait_starts("pay", 1);
    site.admin.0.call("POST", &format!("/runs/{}/cancel", site.run_id("pay", due)), &[], None);
    site.ends("pay", due, "incomplete requested");
    site.clear("pay", "hold");
    assert_eq!(site.repair("pay", json!({"all": true}), 200), json!({"occurrences": []}));
    assert_has(site.repair("pay", json!({}), 409), "name its date");
    site.repair_at("pay", due);
    site.ends("pay", due, "done");
}

#[test]
fn times_that_were_missed_together_are_repaired_one_by_one() {
    let mut site = Site::new("{name: tick, catch_up: none, start_deadline_s: 1, overlap: skip}");
    let first = (now_ms() / 1_000 + 8) * 1_000;
    let times = [first, first + 1_000, first + 2_000];
    site.patch("tick", json!({"schedule": times.map(crate::occurrences::site::schedule_for).join("; ")}));
    site.server.kill();
    site.server.wait_exit();
    wait_until_ms(times[2] + 2_500);
    site.start_again();
    assert_eq!(site.ends("tick", times[2], "missed")["count"], 3);

    site.repair_at("tick", times[1]);
    site.ends("tick", times[1], "done");
    // The client sends the runs of the plan that it has shown.
    let plan = site.repair("tick", json!({"all": true, "dry_run": true}), 200);
    let planned = plan["occurrences"].as_array().unwrap();
    assert_eq!(Vec::from_iter(planned.iter().map(|it| instant_ms(&it["due_at"]))), [times[0], times[2]]);
    let request = json!({"run": Vec::from_iter(planned.iter().map(|it| text(&it["run_id"])))});
    site.repair("tick", request.clone(), 202);
    eventually("all are done", || Some(site.history("tick")).filter(|all| all.len() == 3 && all.iter().all(|it| it["result"] == "done")));
    assert_eq!(states(&site.repair("tick", request, 200)), ["done", "done"]);
    assert_eq!(site.done("tick"), [times[1], times[0], times[2]]);
}

#[test]
fn timers_are_repaired_by_their_keys_or_all_unless_they_are_dismissed() {
    let site = Site::new("{name: mail, parameters: {WHO: null}}");
    let timer = |who: &str| {
        let at = now_ms();
        site.admin.send(&format!("PUT {}/timers/{who}", site.path("mail")), json!({"at": instant(at), "parameters": {"WHO": who}}), 201);
        site.ends("mail", at, "failed");
        at
    };
    site.set("mail", "fail");
    timer("old");
    site.admin.0.call("POST", &format!("{}/dismiss-timers", site.path("mail")), &[], None);
    let [ann, bob] = ["ann", "bob"].map(timer);
    site.clear("mail", "fail");
    site.repair("mail", json!({"key": ["bob"]}), 202);
    site.ends("mail", bob, "done");
    assert_eq!(states(&site.repair("mail", json!({"when": [date(ann)], "dry_run": true}), 200)), ["planned"]);
    site.repair("mail", json!({"all": true}), 202);
    site.ends("mail", ann, "done");
    assert_eq!(site.notes("mail"), ["bob", "ann"]);
    assert_eq!(states(&site.repair("mail", json!({"key": ["ann", "bob"]}), 200)), ["done", "done"]);
}

#[test]
fn a_repair_needs_the_role_operator_on_the_steps_that_it_runs_and_names_no_hidden_one() {
    let site = Site::new("{name: a/extract}\n{name: b/load, after: [a/extract]}\n{name: c/mail, after: [b/load]}");
    let due = site.fail_once("a/extract", "b/load");
    let request = format!("POST {}/repairs", site.path("b/load"));
    Caller::with(&site.server, "operator", &["a", "c"]).send(&request, json!({}), 404);
    Caller::with(&site.server, "operator", &["b"]).send(&request, json!({}), 403);
    let answer = Caller::with(&site.server, "operator", &["b", "c"]).send(&request, json!({}), 202);
    assert_eq!(answer["occurrences"][0]["run"], json!(["b/load", "c/mail"]));
    assert!(!answer.to_string().contains("extract"), "{answer}");
    site.ends("a/extract", due, "done");
}
