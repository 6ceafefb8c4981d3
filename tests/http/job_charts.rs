//! Tests of the numbers and the charts on the page of a job, and of the marks on folders.

use chrono_flow_model::fates::step_of;
use chrono_flow_model::{JobId, Run, RunId, RunState, Scope, Trigger, Unexplained};
use chrono_flow_store::released::Store;
use chrono_flow_store::{RecordBatch, RunRecord, Step};
use serde_json::json;

use crate::engine::{NOW, run};
use crate::server::TestServer;

const HOUR_S: i64 = 3_600;
const DAY_S: i64 = 24 * HOUR_S;

/// A run of job 1 that was due this many seconds ago. It started 4 ms late, and took 2 s.
fn ago(seconds: i64, state: RunState) -> Run {
    let (at, started) = (NOW.plus_secs(-seconds), run(0, 1, state).started_at);
    let (started_at, finished_at) = (started.map(|_| at + 4), Some(at + 2_004));
    Run { id: RunId::at(at, 1), scheduled_at: at, started_at, finished_at, ..run(0, 1, state) }
}

fn retry(first: &Run) -> Run {
    let id = RunId::at(first.scheduled_at, 2);
    Run { id, attempt: 2, trigger: Trigger::Retry, retry_of: Some(first.id), state: RunState::Succeeded, ..first.clone() }
}

/// Records runs, and counts the scheduled ones.
fn record(server: &TestServer, runs: Vec<Run>) {
    let counted = |(index, run): (usize, Run)| {
        let fires = Vec::from_iter((run.trigger != Trigger::Manual).then_some((step_of(run.scheduled_at), 1)));
        RunRecord { fires, ..RunRecord::new(index as u64 + 1, run) }
    };
    let batch =
        RecordBatch { last_successes: Default::default(), runs: runs.into_iter().enumerate().map(counted).collect(), output: Vec::new() };
    server.runtime.block_on(server.store.record_runs(Step { ledger: 1, from: 0, to: 0 }, batch)).unwrap();
}

#[track_caller]
fn says(page: &str, texts: &[&str]) {
    let plain: String = page.split('<').map(|piece| piece.split_once('>').map_or(piece, |(_, text)| text)).collect();
    texts.iter().for_each(|text| assert!(plain.contains(text), "`{text}` is not in: {plain}"));
}

fn rows(page: &str) -> usize {
    page.matches("<li data-key=").count()
}

#[test]
fn the_period_drives_the_numbers_and_the_charts_and_a_recovered_run_has_succeeded() {
    let server = TestServer::start();
    server.create("job", json!({}));
    let new = server.get("/ui/jobs/1").text();
    assert!(new.contains("No runs yet") && rows(&new) == 0, "{new}");

    let (recovered, failed) = (ago(HOUR_S, RunState::Failed), ago(3 * DAY_S, RunState::TimedOut));
    let manual = Run { trigger: Trigger::Manual, ..ago(60, RunState::Succeeded) };
    let old = ago(20 * DAY_S, RunState::Succeeded);
    let slow = Run { finished_at: Some(old.scheduled_at + 90_004), ..old };
    record(&server, vec![retry(&recovered), recovered.clone(), failed.clone(), ago(2 * HOUR_S, RunState::Skipped), manual, slow]);
    let lost_at = NOW.plus_secs(-2 * DAY_S);
    let due = [HOUR_S, 2 * HOUR_S, 2 * DAY_S, 3 * DAY_S, 20 * DAY_S].map(|s| (Scope::Job(JobId(1)), step_of(NOW.plus_secs(-s)), 1));
    assert!(server.runtime.block_on(server.store.add_due(None, NOW, due.into())).unwrap());
    let unexplained = [1, 2].map(|job| Unexplained { job_id: JobId(job), job_name: "job".into(), at: lost_at });
    server.runtime.block_on(server.store.add_unexplained(unexplained.into())).unwrap();

    let [day, week, month] = ["?days=1", "", "?days=30"].map(|query| server.get(&format!("/ui/jobs/1{query}")).text());
    says(&day, &["2 due · 1 succeeded · 0 failed · 1 skipped · 0 unexplained", "1 succeeded only after a retry", "2 succeeded, 1 skipped"]);
    says(
        &week,
        &["4 due · 1 succeeded · 1 failed · 1 skipped · 1 unexplained", "Took half within 2.0 s, at most 2.0 s", "half within 4 ms"],
    );
    says(&month, &["5 due · 2 succeeded · 1 failed", "at most 1 min 30 s", "1 run that was started by hand"]);
    for (page, name) in [(&day, "24 hours"), (&week, "4 days"), (&month, "21 days")] {
        assert!(rows(page) == 1 && page.contains(&format!("<time>{name}</time>")), "few runs share a row, from the first one on: {page}");
    }
    let chart = week.split_once("Newest runs").unwrap().0;
    assert!(chart.contains(&failed.id.to_string()) && !chart.contains(&recovered.id.to_string()) && !week.contains("sample"));
    assert_eq!(server.get("/ui/jobs/1?days=2").status, 400);

    server.store.set_away(true);
    let away = server.get("/ui/jobs/1").text();
    assert!(away.contains("The database is unreachable") && !away.contains("No runs yet"), "{away}");
}

#[test]
fn the_charts_of_a_frequent_job_cover_the_whole_period_and_name_their_sample() {
    let server = TestServer::start();
    server.create("job", json!({}));
    let (recovered, failed) = (ago(10 * DAY_S + 1, RunState::Failed), ago(28 * DAY_S + 1, RunState::Failed));
    let took_s = |run: Run, seconds: i64| Run { finished_at: run.started_at.map(|at| at.plus_secs(seconds)), ..run };
    // Only the oldest runs are slow.
    let runs = (0..2_500).map(|number| took_s(ago(number * 1_000, RunState::Succeeded), if number < 2_375 { 1 } else { 45 }));
    record(&server, runs.chain([retry(&recovered), recovered.clone(), failed.clone()]).collect());
    let page = server.get("/ui/jobs/1?days=30").text();
    says(&page, &["2,502 due · 2,501 succeeded · 1 failed", "at most 45.0 s", "a sample of", "the last 20 of every 24 h"]);
    assert!(rows(&page) == 30 && !page.contains("No runs"), "{page}");
    assert!(page.contains(&failed.id.to_string()) && !page.contains(&recovered.id.to_string()));
}

#[test]
fn a_folder_has_a_mark_while_a_job_in_it_fails() {
    let server = TestServer::start();
    for name in ["flaky/one", "broken/inner/one", "mended/one", "good/one"] {
        server.create(name, json!({}));
    }
    let first = ago(60, RunState::Failed);
    let others = [run(1, 2, RunState::TimedOut), run(2, 3, RunState::Failed), run(3, 3, RunState::Succeeded)];
    server.record(&[&[retry(&first), first], &others[..]].concat());
    let marked = |query: &str, headers: &[&str]| -> Vec<String> {
        let page = server.send("GET", &format!("/ui/jobs{query}"), headers, "").text();
        let links = page.split("href=\"/ui/jobs?folder=").skip(1).filter_map(|rest| rest.split_once("</a>"));
        links.filter(|(link, _)| link.contains("has failing jobs")).map(|(link, _)| link.split('"').next().unwrap().to_owned()).collect()
    };
    assert_eq!(marked("", &[]), ["broken"]);
    assert_eq!(marked("?folder=broken", &[]), ["broken", "broken/inner"]);
    for (folder, expected) in [("broken/inner", vec!["broken/inner"]), ("good", vec![])] {
        let made = server.send_json("POST", "/tokens", &json!({"name": "team", "grants": [{"role": "viewer", "folder": folder}]})).json();
        assert_eq!(marked("", &[&format!("authorization: Bearer {}", made["token"].as_str().unwrap())]), expected);
    }
}
