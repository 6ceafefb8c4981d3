//! Tests that the overview says what went wrong, and since when.

use chrono_flow_model::runs::ending::sentence;
use chrono_flow_model::{OutputPart, Reason, Run, RunId, RunState, Stream, Trigger};
use serde_json::json;

use crate::engine::run;
use crate::server::TestServer;

/// The overview of a job with this history.
fn overview(runs: &[Run]) -> String {
    let server = TestServer::start();
    server.create("job", json!({}));
    server.record(runs);
    server.get("/ui/").text()
}

fn failed(number: u128) -> Run {
    Run { exit_code: Some(3), ..run(number, 1, RunState::Failed) }
}

fn retry(of: &Run, state: RunState) -> Run {
    let id = RunId::at(of.scheduled_at, 999);
    Run { id, state, attempt: of.attempt + 1, trigger: Trigger::Retry, retry_of: Some(of.id), ..of.clone() }
}

#[test]
fn each_way_to_go_wrong_has_its_sentence() {
    let ended = |state, signal, error: Option<&str>| Run { signal, error: error.map(str::to_owned), ..run(1, 1, state) };
    let no_worker = ended(RunState::Skipped, None, Some("no connected worker has the labels `host=web-1`"));
    for (run, sentence) in [
        (failed(1), "It ran on worker-1, and failed after 1 ms with exit code 3."),
        (ended(RunState::TimedOut, Some(15), None), "was stopped after 1 ms, because it had reached <code>timeout_s</code>."),
        (ended(RunState::Failed, Some(11), None), "was ended by signal 11 after 1 ms."),
        (Run { error: Some("HTTP 503".into()), ..failed(1) }, "and failed after 1 ms: HTTP 503."),
        (Run { started_at: None, ..ended(RunState::Failed, None, Some("no file a`b")) }, "It could not start: no file a`b."),
        (
            Run { reason: Some(Reason::NoWorker), ..no_worker },
            "no worker could take it: no connected worker has the labels <code>host=web-1</code>.",
        ),
    ] {
        let page = overview(&[run]);
        assert!(page.contains(sentence) && !page.contains("signal 15") && !page.contains("All is well"), "{sentence}: {page}");
    }
}

#[test]
fn a_failing_job_says_since_when_and_counts_a_run_with_retries_once() {
    let page = overview(&[failed(1), run(2, 1, RunState::Succeeded), failed(3), failed(4), retry(&failed(4), RunState::Failed)]);
    assert!(page.contains("Due today, 14:13:24") && page.contains("2 times are not done, since 14:13:23"), "{page}");
    let many: Vec<Run> = (2..50).map(failed).collect();
    assert!(overview(&many).contains("48 times are not done"));
    assert!(overview(&[&many[..], &[run(1, 1, RunState::Succeeded)]].concat()).contains("not done, since 14:13:22"));
}

#[test]
fn an_entry_follows_the_runs_of_its_job() {
    let server = TestServer::start();
    server.create("job", json!({}));
    let skipped = Run { reason: Some(Reason::Missed), ..run(3, 1, RunState::Skipped) };
    let steps = [(failed(1), "Due today, 14:13:21"), (failed(2), "2 times are not done"), (skipped, "3 times are not done")];
    for (run, text) in steps.into_iter().chain([(run(4, 1, RunState::Succeeded), "All is well")]) {
        server.record(&[run]);
        assert!((0..2).all(|_| server.get("/ui/").text().contains(text)), "{text}");
    }
}

#[test]
fn a_job_that_failed_last_week_still_needs_attention() {
    let at = failed(1).scheduled_at - 7 * 86_400_000;
    let page = overview(&[Run { id: RunId::at(at, 1), scheduled_at: at, ..failed(1) }]);
    assert!(page.contains("exit code 3") && page.contains("days ago"), "{page}");
}

#[test]
fn a_failure_shows_its_last_line_unless_a_retry_follows() {
    let server = TestServer::start();
    server.create("job", json!({}));
    let bytes = format!("{}\n10 %\r\x1b[31m<disk> is full\x1b[0m\r\n \n", "x".repeat(10_000)).into_bytes();
    let bad = Run { output_bytes: bytes.len() as u64, ..failed(1) };
    server.record_output(bad.id, vec![OutputPart { offset: 0, stream: Stream::Stderr, bytes }]);
    server.record(std::slice::from_ref(&bad));
    let page = server.get("/ui/").text();
    assert!(page.contains("<bdi>&lt;disk&gt; is full</bdi>"), "{page}");
    let next = retry(&bad, RunState::Queued);
    server.engine.state().live.insert(next.id, next);
    assert!(server.get("/ui/").text().contains("All is well"));
}

#[test]
fn without_the_database_the_overview_says_that_it_cannot_count() {
    let server = TestServer::start();
    server.create("job", json!({}));
    for is_away in [false, true] {
        server.store.set_away(is_away);
        let page = server.get("/ui/").text();
        assert_eq!(page.contains("be counted while the database is unavailable"), is_away, "{page}");
        assert_eq!(page.contains("<b>0</b> due"), !is_away, "{page}");
    }
}

#[test]
fn times_are_in_the_zone_of_the_browser_unless_the_reader_has_chosen_one() {
    let server = TestServer::start();
    server.create("job", json!({}));
    for (cookies, zone) in [
        ("browser_zone=Asia/Tokyo", "Tokyo time"),
        ("browser_zone=Asia/Tokyo; zone=browser", "Tokyo time"),
        ("browser_zone=Asia/Tokyo; zone=job", "Tokyo time"),
        ("browser_zone=Europe/Kiev", "Kyiv time"),
        ("browser_zone=Etc/GMT+5", "UTC−5"),
        ("browser_zone=Asia/Tokyo; zone=Europe/Berlin", "Berlin time"),
        ("browser_zone=Asia/Tokyo; zone=", "UTC"),
        ("browser_zone=Mars/Olympus", "UTC"),
    ] {
        let page = server.send("GET", "/ui/", &["cache-control: max-age=1", &format!("cookie: {cookies}")], "").text();
        assert!(page.contains(&format!("All times are in {zone}.")), "{cookies}: {page}");
    }
}

#[test]
fn a_sentence_names_only_the_cause_that_its_row_knows() {
    let group = |state, reason, error: Option<&str>| Run {
        reason,
        error: error.map(str::to_owned),
        worker_id: None,
        exit_code: None,
        ..run(1, 1, state)
    };
    let mark = Run { trigger: Trigger::MarkDone, ..group(RunState::Succeeded, None, Some("ann marked it as done: paid.")) };
    let partial = group(RunState::Cancelled, Some(Reason::Overlap), Some("1 of 2 parts did not run"));
    let drained = Run { reason: Some(Reason::Drained), ..run(1, 1, RunState::Cancelled) };
    assert_eq!(sentence(&mark), "No command ran, and ann marked it as done: paid.");
    assert_eq!(sentence(&partial), "It is incomplete, because a previous run was still running: 1 of 2 parts did not run.");
    assert_eq!(sentence(&drained), "It was cancelled, because its worker was stopped or drained.");
    assert_eq!(sentence(&group(RunState::Failed, None, None)), "It failed.");
}
