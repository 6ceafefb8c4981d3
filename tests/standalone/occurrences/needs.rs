//! `needs` without `within_s` waits for the occurrence of its own time.

use serde_json::json;

use super::site::{DAY_MS, NEVER, Site, past_days};
use crate::api::instant;
use crate::server::{eventually, now_ms};

const JOBS: &str = "{name: a/import}\n{name: report, needs: [{job: a/import}], notify: {to: [ops]}}";

#[test]
fn only_the_success_of_the_newest_scheduled_import_starts_the_report() {
    let site = Site::new(JOBS);
    site.fire_to("a/import", "done");
    site.set("a/import", "hold");
    let import = site.fire("a/import");
    let report = site.fire("report");
    site.waits_for("report", "a/import");
    site.set("a/import", "fail");
    site.clear("a/import", "hold");
    site.ends("a/import", import, "failed");
    site.clear("a/import", "fail");
    site.run_to("a/import", "done");
    site.fire_to("a/import", "done");
    assert_eq!(site.started("report"), NEVER, "neither a manual nor a later import counts");
    site.repeat("a/import", import);
    site.ends("report", report, "done");
}

#[test]
fn a_report_that_is_due_with_its_import_reads_that_import() {
    let site = Site::new(JOBS);
    site.patch("a/import", json!({"schedule": "* * * * * *"}));
    let note = "$(grep -c $CHRONO_FLOW_SCHEDULED_AT work/a/import.done)";
    site.patch("report", json!({"schedule": "* * * * * *", "env": {"NOTE": note}}));
    assert_eq!(eventually("three reports run", || site.notes("report").get(..3).map(<[_]>::to_vec)), ["1"; 3]);
}

#[test]
fn a_need_passes_over_a_closed_time_but_not_over_a_pause() {
    let site = Site::new(JOBS);
    site.patch("report", json!({"wait_max_s": 1}));
    site.fire_to("report", "missed needs");
    site.hears("ops", &["report missed"]);
    site.patch("report", json!({"wait_max_s": 600}));
    site.fire_to("a/import", "done");
    let window = json!({"from": instant((now_ms() / 1_000 + 1) * 1_000), "until": "2099-01-01T00:00:00Z"});
    let calendar = json!({"weekdays": ["mon", "tue", "wed", "thu", "fri", "sat", "sun"], "windows": [window]});
    site.admin.send("PUT /calendars/shut", calendar, 201);
    site.patch("a/import", json!({"calendar": "shut"}));
    site.fire_to("a/import", "excused calendar");
    site.fire_to("report", "done");

    site.patch("a/import", json!({"calendar": null}));
    site.pause("a");
    site.fire_to("a/import", "excused paused");
    site.patch("report", json!({"wait_max_s": 1}));
    site.fire_to("report", "missed needs");
}

#[test]
fn a_time_that_was_skipped_for_overlap_is_passed_over_only_back_to_the_previous_report() {
    let site = Site::new(JOBS);
    site.patch("a/import", json!({"overlap": "skip"}));
    site.set("a/import", "hold");
    site.fire("a/import");
    site.fire_to("a/import", "excused overlap");
    site.clear("a/import", "hold");
    site.fire_to("report", "done");

    site.set("a/import", "hold");
    site.run("a/import");
    site.fire_to("a/import", "excused overlap");
    site.clear("a/import", "hold");
    site.patch("report", json!({"wait_max_s": 1}));
    site.fire_to("report", "missed needs");
}

#[test]
fn a_backfill_asks_about_its_own_time() {
    let site = Site::new(JOBS);
    let imports = past_days(&site, "a/import", 4);
    let reports = past_days(&site, "report", 1);
    site.run_to("a/import", "done");
    site.backfill("a/import", &imports[..1], "missing");
    site.backfill("a/import", &imports[2..], "missing");
    site.backfill("report", &reports[..1], "missing");
    let backfill = site.start_backfill("report", &reports, "missing");
    site.waits_for("report", "a/import");
    site.fire_to("a/import", "done");
    assert_eq!(site.started("report"), reports[..1]);
    site.backfill("a/import", &imports, "missing");
    site.wait_backfill(&backfill);
    assert_eq!(site.done("report"), reports);
}

#[test]
fn an_edit_of_the_schedule_lets_no_import_stand_in_for_another_day() {
    for (old_hour, new_hour) in [(2, 1), (2, 3), (22, 2), (2, 22)] {
        let site = Site::new(JOBS);
        let day = (now_ms() / DAY_MS - 3) * DAY_MS;
        site.patch("a/import", json!({"schedule": format!("0 {old_hour} * * *"), "time_zone": "UTC"}));
        site.patch("report", json!({"schedule": "0 23 * * *", "time_zone": "UTC", "wait_max_s": 1}));
        site.backfill("a/import", &[day + old_hour * 3_600_000], "missing");
        site.patch("a/import", json!({"schedule": format!("0 {new_hour} * * *")}));
        let reports = [day, day + DAY_MS].map(|day| day + 23 * 3_600_000);
        site.backfill("report", &reports, "missing");
        assert_eq!(site.done("report"), reports[..1], "from {old_hour} to {new_hour}: only the first day has its import");
    }
}

#[test]
fn a_change_of_the_zone_hides_no_failed_import_behind_an_older_one() {
    let site = Site::new(JOBS);
    let day = (now_ms() / DAY_MS - 3) * DAY_MS;
    // In Tokyo, the second time is already on the next day.
    let [older, newer, report] = [10, 16, 23].map(|hour| day + hour * 3_600_000);
    site.patch("a/import", json!({"schedule": "0 1,19 * * *", "time_zone": "Asia/Tokyo"}));
    site.patch("report", json!({"schedule": "0 23 * * *", "time_zone": "UTC", "wait_max_s": 1}));
    site.backfill("a/import", &[older], "missing");
    site.set("a/import", "fail");
    site.backfill("a/import", &[newer], "missing");
    site.clear("a/import", "fail");
    site.patch("a/import", json!({"schedule": "0 22 * * *", "time_zone": "UTC"}));
    site.backfill("report", &[report], "missing");
    assert_eq!(site.started("report"), NEVER);
    site.repeat("a/import", newer);
    site.ends("a/import", newer, "done");
    site.backfill("report", &[report], "missing");
    assert_eq!(site.done("report"), [report]);
}
