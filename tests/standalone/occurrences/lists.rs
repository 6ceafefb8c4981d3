//! Lists have each occurrence once, with any filter and any size of a page.

use serde_json::{Value, json};

use super::site::{Site, past_days};
use crate::api::{instant, instant_ms};
use crate::caller::{Caller, text};
use crate::server::{eventually, now_ms, wait_until_ms};

fn due(occurrence: &Value) -> i64 {
    instant_ms(&occurrence["due_at"])
}

#[track_caller]
fn assert_pages(site: &Site, path: &str, all: &[Value], is_listed: impl Fn(&Value) -> bool) {
    let expected = Vec::from_iter(all.iter().filter(|it| is_listed(it)).cloned());
    assert!(!expected.is_empty(), "{path}");
    let list = |limit: u32| site.list(&format!("{path}{}limit={limit}", if path.contains('?') { '&' } else { '?' }));
    let whole = list(1_000);
    assert!(whole.iter().rev().is_sorted_by_key(due), "{path}");
    for limit in [1, 2, 3, 5] {
        assert_eq!(json!(list(limit)).to_string(), json!(whole).to_string(), "{path}, {limit} on a page");
    }

    // The order of unrelated jobs within one instant depends on the filter. The sort keeps that of a flow's steps.
    let by_flow = |mut list: Vec<Value>| {
        list.sort_by_key(|it| (due(it), text(&it["job_name"]).starts_with("a/")));
        json!(list).to_string()
    };
    assert_eq!(by_flow(whole), by_flow(expected), "{path}");
}

#[test]
fn attempts_parts_and_repairs_add_no_entry_and_a_skipped_root_loses_no_step() {
    let site = Site::new(
        "{name: a/root}
         {name: a/sum, after: [a/root], fan_out: {shards: 3}, retry: {max_attempts: 2, backoff_s: 0}}
         {name: a/b/mail, after: [a/sum]}
         {name: alone, retry: {max_attempts: 3, backoff_s: 0}}",
    );
    let days = past_days(&site, "a/root", 1);
    site.patch("alone", json!({"schedule": site.job("a/root")["schedule"]}));
    site.set("a/sum.1", "fail");
    site.set("alone", "fail");
    site.backfill("a/root", &days, "missing");
    site.backfill("alone", &days, "missing");
    let manual = site.run_to("alone", "failed");
    site.clear("a/sum.1", "fail");
    site.backfill("a/root", &days[..1], "failed");
    site.resume("a/root", days[2]);
    site.ends("a/root", days[2], "done");
    site.pause("a");
    let skipped = site.fire_to("a/root", "excused paused");

    let all = site.list("/occurrences");
    assert!(all.iter().rev().is_sorted_by_key(due));
    let of_flow = |second| [(skipped, "excused"), (days[2], "done"), (days[1], second), (days[0], "done")];
    let of_alone = [manual, days[2], days[1], days[0]].map(|time| (time, "failed"));
    let jobs = [("a/root", of_flow("failed")), ("a/sum", of_flow("failed")), ("a/b/mail", of_flow("missed")), ("alone", of_alone)];
    for (job, expected) in jobs {
        assert_eq!(Vec::from_iter(site.history(job).iter().map(|it| (due(it), text(&it["result"])))), expected, "{job}");
        assert_pages(&site, &format!("{}/occurrences", site.path(job)), &all, |it| it["job_name"] == job);
        assert_eq!(site.client().json(&format!("job history {job}")), json!(site.history(job)));
    }
    assert_pages(&site, "/occurrences", &all, |_| true);
    for results in ["done", "failed", "missed", "excused", "failed,missed"] {
        assert_pages(&site, &format!("/occurrences?result={results}"), &all, |it| results.contains(text(&it["result"])));
    }
    for folder in ["a", "a/b"] {
        assert_pages(&site, &format!("/occurrences?folder={folder}"), &all, |it| text(&it["job_name"]).starts_with(&format!("{folder}/")));
    }
    assert_pages(&site, &format!("/occurrences?since={}&until={}", instant(days[1]), instant(days[2])), &all, |it| due(it) == days[1]);
    let seen = Caller::with(&site.server, "viewer", &["a/b"]).get("/occurrences");
    assert_eq!(Vec::from_iter(seen.as_array().unwrap().iter().map(|it| &it["job_name"])), ["a/b/mail"; 4]);
}

#[test]
fn times_that_were_missed_together_leave_their_entry_as_they_are_backfilled() {
    let mut site = Site::new("{name: tick, schedule: '* * * * * *', catch_up: none, start_deadline_s: 1}\n{name: step, after: [tick]}");
    site.wait_starts("step", 1);
    site.server.stop();
    wait_until_ms(now_ms() + 6_000);
    site.start_again();
    let gap = eventually("the gap is listed", || site.history("tick").into_iter().find(|it| it["count"].as_u64() >= Some(3)));
    site.patch("tick", json!({"is_enabled": false, "start_deadline_s": 60}));
    site.admin.0.wait_settled();
    let times = Vec::from_iter((instant_ms(&gap["first_due_at"])..=due(&gap)).step_by(1_000));
    site.ask("repeat", "tick", due(&gap), json!({}), 409);

    let span = format!("since={}&until={}", instant(times[0]), instant(due(&gap) + 1));
    for (filled, done) in [(&times[1..2], 1), (&[due(&gap)], 2), (&times, times.len())] {
        assert_eq!(site.backfill("tick", filled, "missing"), "succeeded");
        for job in ["tick", "step"] {
            let path = format!("{}/occurrences?{span}", site.path(job));
            let all = site.list(&path);
            let count = |result: &str| all.iter().filter(|it| it["result"] == result).map(|it| it["count"].as_u64().unwrap()).sum::<u64>();
            assert_eq!([count("done"), count("missed")], [done as u64, (times.len() - done) as u64], "{}", json!(all));
            assert_eq!(site.done(job).iter().filter(|time| times.contains(time)).count(), done);
            // The entry of the gap keeps its place among the pages when its last time leaves it.
            let mut paged = site.list(&format!("{path}&limit=1"));
            paged.sort_by_key(|it| -due(it));
            assert_eq!(paged, all);
        }
    }
}

#[test]
fn the_list_of_failures_has_a_cancelled_fan_out_with_failed_parts() {
    let site = Site::new("{name: sum, fan_out: {shards: 12, parallel_max: 1}}\n{name: alone}");
    site.set("alone", "fail");
    site.run_to("alone", "failed");
    (0..11).for_each(|part| site.set(&format!("sum.{part}"), "fail"));
    site.set("sum.11", "hold");
    let cancelled = site.run("sum");
    site.wait_starts("sum.11", 1);
    site.client().ok(&format!("run cancel {}", site.run_id("sum", cancelled)));
    site.ends("sum", cancelled, "failed");
    assert_eq!(site.job("sum")["last_run"]["state"], "cancelled");
    site.run_to("alone", "failed");
    assert_pages(&site, "/occurrences?result=failed", &site.list("/occurrences"), |_| true);
}

#[test]
fn the_repeat_of_an_old_day_hides_no_later_day_of_a_backfill() {
    let site = Site::new("{name: load}");
    let days = past_days(&site, "load", 1);
    site.backfill("load", &days[..2], "missing");
    site.set("load", "fail");
    site.backfill("load", &days[2..], "missing");
    site.clear("load", "fail");
    site.repeat("load", days[0]);
    eventually("the repeat is done", || (site.done("load").len() == 3).then_some(()));
    site.ends("load", days[0], "done");
    let last = &site.admin.get(&format!("{}?last_occurrence=true", site.path("load")))["last_occurrence"];
    assert_eq!((&last["result"], instant_ms(&last["due_at"])), (&json!("failed"), days[2]));
}
