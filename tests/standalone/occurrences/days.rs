//! Commands and messages know the day that the work is for.

use chrono_flow_test_support::examples::blocks;
use serde_json::json;

use super::site::{DAY_MS, Site, assert_has};
use crate::api::{instant, parse_ms};
use crate::caller::text;
use crate::server::{eventually, now_ms};

/// A root with these fields. Both it and its step note their variables.
fn flow(fields: &str) -> Site {
    let env = "env: {NOTE: '$CHRONO_FLOW_DATE $CHRONO_FLOW_TIME_ZONE ${CHRONO_FLOW_MOVED_FROM-unmoved}'}";
    Site::new(&format!(
        "{{calendar: bank}}
         {{name: root, {fields}, ends_at: '2025-12-31T00:00:00Z', {env}}}
         {{name: step, after: [root], fan_out: {{shards: 1}}, {env}}}"
    ))
}

fn backfill(site: &Site, job: &str, dates: [&str; 2]) {
    assert_eq!(site.backfill(job, &dates.map(|date| parse_ms(&format!("{date}T00:00:00Z"))), "all"), "succeeded");
}

#[test]
fn all_steps_get_the_date_in_the_zone_of_their_root() {
    let site = flow("schedule: '0 6 * * *', time_zone: Asia/Tokyo");
    backfill(&site, "root", ["2025-12-09", "2025-12-10"]);
    assert_eq!(site.done("root"), [parse_ms("2025-12-09T21:00:00Z")]);
    assert_eq!([site.notes("root"), site.notes("step.0")], [["2025-12-10 Asia/Tokyo unmoved"]; 2]);
}

#[test]
fn a_moved_fire_keeps_its_date_also_in_a_repeat() {
    let site = flow("schedule: '0 18 L * *', calendar: bank, when_closed: next");
    backfill(&site, "root", ["2025-05-15", "2025-07-15"]);
    let monday = parse_ms("2025-06-02T18:00:00Z");
    for body in [json!({"only": "step"}), json!({})] {
        site.ask("repeat", "root", monday, body, 202);
        site.ends("root", monday, "done");
    }
    let [may, june] = ["2025-05-31 UTC 2025-05-31T18:00:00Z", "2025-06-30 UTC unmoved"];
    assert_eq!(site.notes("root"), [may, june, may]);
    assert_eq!(site.notes("step.0"), [may, june, may, may]);
}

#[test]
fn merged_fires_have_the_latest_of_their_dates() {
    // 7 and 8 June are a weekend.
    for (days, when_closed, date) in [("7,8", "next", 8), ("7-9", "next", 9), ("7,8", "previous", 8), ("6-8", "previous", 8)] {
        let site = flow(&format!("schedule: '0 18 {days} 6 *', calendar: bank, when_closed: {when_closed}"));
        backfill(&site, "root", ["2025-06-01", "2025-06-15"]);
        let dates = Vec::from_iter([site.notes("root"), site.notes("step.0")].concat().iter().map(|note| note[..10].to_owned()));
        assert_eq!(dates, vec![format!("2025-06-0{date}"); 2], "{days} {when_closed}");
    }
}

#[test]
fn a_live_fire_of_tomorrow_that_runs_today_has_the_date_of_tomorrow() {
    let site = flow("when_closed: previous, calendar: bank");
    let due = eventually("the change comes in time", || {
        let due = (now_ms() / 1_000 + 2) * 1_000;
        let at = instant(due + DAY_MS);
        site.admin.send("PUT /calendars/bank", json!({"open": [instant(due)[..10]], "closed": {&at[..10]: "Bank Day"}}), 200);
        let changed = site.patch("root", json!({"at": at, "ends_at": null}));
        (parse_ms(text(&changed["effective_from"])) < due).then_some(due)
    });
    site.ends("root", due, "done");
    let at = instant(due + DAY_MS);
    assert_eq!([site.notes("root"), site.notes("step.0")].concat(), vec![format!("{} UTC {at}", &at[..10]); 2]);
}

#[test]
fn a_flow_keeps_its_day_when_tomorrow_becomes_a_holiday() {
    let site = flow("when_closed: previous, calendar: bank");
    let weekdays = ["mon", "tue", "wed", "thu", "fri", "sat", "sun"];
    site.admin.send("PUT /calendars/bank", json!({"weekdays": weekdays}), 200);
    site.set("root", "hold");
    site.patch("root", json!({"schedule": "* * * * * *", "overlap": "skip", "ends_at": null}));
    site.wait_starts("root", 1);
    let due = site.started("root")[0];
    site.admin.send("PUT /calendars/bank", json!({"weekdays": weekdays, "closed": {&instant(due + DAY_MS)[..10]: "Bank Day"}}), 200);
    site.clear("root", "hold");
    let date = &instant(due)[..10];
    assert_eq!(site.ends("root", due, "done")["date"], date);
    assert_eq!([&site.notes("root")[0], &site.notes("step.0")[0]], [&format!("{date} UTC unmoved"); 2]);
}

#[test]
fn a_backfill_of_the_flow_in_the_readme_loads_each_day() {
    let site = Site::new("");
    std::fs::write(site.place.path("etl.yaml"), &blocks("README.md", "yaml")[0]).unwrap();
    site.client().ok("apply -f etl.yaml");
    backfill(&site, "etl/extract", ["2025-03-01", "2025-03-04"]);
    let loads = site.list("/runs?job_name=etl/load&until=2026-01-01T00:00:00Z");
    let output = String::from_iter(loads.iter().rev().map(|run| site.admin.0.output(text(&run["id"]))));
    assert_eq!(output, "loading 2025-03-01\nloading 2025-03-02\nloading 2025-03-03\n");
}

#[test]
fn the_preview_of_a_backfill_warns_of_a_command_that_reads_the_clock() {
    let site = Site::new("{name: load, schedule: '@yearly'}");
    for (command, is_warned) in [("echo $(date +%F)", true), ("date -d $CHRONO_FLOW_DATE", false), ("echo update", false)] {
        site.patch("load", json!({"command": command}));
        let preview = site.ask_backfill("load", &[parse_ms("2025-01-01T00:00:00Z")], json!({"dry_run": true}), 200);
        assert_eq!(preview["warnings"].to_string().contains("CHRONO_FLOW_DATE"), is_warned, "{command}: {preview}");
    }
}

#[test]
fn a_message_names_the_local_day_the_parameters_and_the_description() {
    // At any time, one of these zones has another date than UTC.
    for (zone, offset_h) in [("Etc/GMT-14", 14), ("Etc/GMT+12", -12)] {
        let site = Site::new(&format!(
            "{{name: root, time_zone: {zone}, parameters: {{WHO: null}}}}
             {{name: pay, after: [root], parameters: {{WHO: null, BANK: north}}, description: Call the bank., notify: {{to: [ops]}}}}"
        ));
        site.set("pay", "fail");
        let due = site.run_for("root", "ann");
        let message = site.hears("ops", &["pay failure"]);
        assert_eq!(message["runs"][0]["parameters"], json!({"WHO": "ann", "BANK": "north"}));
        let occurrence = site.ends("pay", due, "failed");
        assert_eq!(text(&message["runs"][0]["flow"]["id"]), occurrence["flow_id"]);
        let date = &instant(due + offset_h * 3_600_000)[..10];
        let expected = json!([{
            "job_name": "pay", "due_at": occurrence["due_at"], "date": date, "time_zone": zone,
            "result": "failed", "cause": "failed", "description": "Call the bank.", "not_done": [], "deadline": null, "timers": null,
        }]);
        assert_eq!(message["occurrences"], expected);
        for part in [date, zone, "WHO=", "ann", "Call the bank."] {
            assert_has(&message["text"], part);
        }
    }
}

#[test]
fn steps_and_repeats_keep_their_day_when_the_root_gets_another_zone() {
    // These zones never have the same date.
    let site = Site::new(
        "{name: root, time_zone: Pacific/Kiritimati, env: {NOTE: $CHRONO_FLOW_DATE}}
         {name: step, after: [root], env: {NOTE: $CHRONO_FLOW_DATE}}",
    );
    site.set("root", "hold");
    let due = site.run("root");
    site.wait_starts("root", 1);
    let listed = site.occurrence("root", due);
    site.patch("root", json!({"time_zone": "Pacific/Pago_Pago"}));
    site.clear("root", "hold");
    site.ends("root", due, "done");
    site.repeat("root", due);
    assert_eq!(site.ends("root", due, "done")["date"], listed["date"]);
    assert_eq!([site.notes("root"), site.notes("step")], [[text(&listed["date"]); 2]; 2]);
    let newer = site.run_to("root", "done");
    assert_ne!(site.notes("step")[2], listed["date"]);
    site.delete("root");
    assert_eq!(site.ask("repeat", "step", newer, json!({"only": "step"}), 409)["code"], "job_deleted");
}
