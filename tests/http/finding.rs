//! Tests of finding runs: by folder, worker and trigger, and by a text in their output.

use chrono_flow_model::{OutputPart, Run, RunState, Stream, Trigger, WorkerId};
use serde_json::{Value, json};

use crate::engine::{NOW, run};
use crate::server::TestServer;

const MIB: usize = 1024 * 1024;

/// A server with the jobs 1 to 3.
fn server() -> TestServer {
    let server = TestServer::start();
    for name in ["a/one", "a/b/two", "ab/three"] {
        server.create(name, json!({"retry": {"max_attempts": 3}}));
    }
    server
}

fn viewer_of(server: &TestServer, folder: &str) -> String {
    let made = server.send_json("POST", "/tokens", &json!({"name": "t", "grants": [{"role": "viewer", "folder": folder}]})).json();
    format!("authorization: Bearer {}", made["token"].as_str().unwrap())
}

/// Follows the `Link` headers.
fn pages(server: &TestServer, first: &str, headers: &[&str]) -> Vec<Value> {
    let (mut pages, mut next) = (Vec::new(), Some(first.to_owned()));
    while let Some(target) = next {
        let answer = server.send("GET", &target, headers, "");
        assert!(answer.status == 200 && pages.len() < 100, "{target}: {}", answer.text());
        next = answer.header("link").map(|link| link[1..link.find('>').unwrap()].to_owned());
        pages.push(answer.json());
    }
    pages
}

/// The number that `run` got.
fn number(row: &Value) -> i64 {
    row["scheduled_at"].as_str().unwrap().parse::<chrono_flow_model::UnixMs>().unwrap().since(NOW) / 1_000
}

fn numbers(server: &TestServer, first: &str, headers: &[&str]) -> Vec<i64> {
    pages(server, first, headers).iter().flat_map(|page| page.as_array().unwrap()).map(number).collect()
}

/// The matches on all pages, as `run:line:text`.
fn found(server: &TestServer, query: &str, headers: &[&str]) -> Vec<String> {
    let line = |found: &Value| format!("{}:{}:{}", number(found), found["line"], found["text"].as_str().unwrap());
    pages(server, &format!("/runs/search?{query}"), headers).iter().flat_map(|page| page["matches"].as_array().unwrap()).map(line).collect()
}

/// Records a run whose output is stored in pieces of this size.
fn printed(server: &TestServer, number: u128, job: i64, output: &[u8], piece_bytes: usize) -> Run {
    let run = Run { output_bytes: output.len() as u64, ..run(number, job, RunState::Failed) };
    server.record(std::slice::from_ref(&run));
    for (index, bytes) in output.chunks(piece_bytes).enumerate() {
        server.record_output(run.id, vec![part(index * piece_bytes, bytes)]);
    }
    run
}

fn part(offset: usize, bytes: &[u8]) -> OutputPart {
    OutputPart { offset: offset as u64, stream: Stream::Stdout, bytes: bytes.to_vec() }
}

/// The address of the first link that begins with this text.
fn link(page: &str, text: &str) -> String {
    let before = &page[..page.find(&format!("\">{text}")).unwrap_or_else(|| panic!("no link {text}: {page}"))];
    before.rsplit("href=\"").next().unwrap().split('"').next().unwrap().replace("&amp;", "&")
}

#[test]
fn folder_worker_and_trigger_filter_ledger_and_database_within_the_rights() {
    let server = server();
    let all = (1..=24).map(|number| Run {
        worker_id: Some(WorkerId(format!("w{}", number % 2))),
        trigger: if number % 4 == 0 { Trigger::Manual } else { Trigger::Schedule },
        ..run(number, number as i64 % 3 + 1, RunState::Succeeded)
    });
    let (live, recorded): (Vec<Run>, Vec<Run>) = all.partition(|run| run.scheduled_at.since(NOW) % 5_000 == 0);
    server.record(&recorded);
    server.engine.state().live.extend(live.into_iter().map(|run| (run.id, run)));
    let (viewer, own): (_, &[&str]) = (viewer_of(&server, "a/b"), &[]);
    for (target, headers, expected) in [
        ("/runs?folder=a/b/", own, vec![22, 19, 16, 13, 10, 7, 4, 1]),
        ("/runs?folder=a&worker=w1", own, vec![21, 19, 15, 13, 9, 7, 3, 1]),
        ("/runs?trigger=Manual", own, vec![24, 20, 16, 12, 8, 4]),
        ("/jobs/3/runs?worker=w0&folder=ab", own, vec![20, 14, 8, 2]),
        ("/jobs/3/runs?folder=a", own, vec![]),
        ("/runs?folder=none", own, vec![]),
        ("/runs?worker=w", own, vec![]),
        ("/runs?folder=a&worker=w0", &[&*viewer], vec![22, 16, 10, 4]),
        ("/runs?folder=ab", &[&*viewer], vec![]),
    ] {
        for limit in [1, 3, 100] {
            assert_eq!(numbers(&server, &format!("{target}&limit={limit}"), headers), expected, "{target}, {limit}");
        }
    }
    for bad in ["trigger=cron", "worker=", "folder=/a", "worker=a&worker=b"] {
        assert_eq!(server.get(&format!("/runs?{bad}")).problem().1, "invalid_parameter", "{bad}");
    }
}

#[test]
fn the_runs_of_a_deleted_job_are_found_by_its_name() {
    let server = server();
    server.record(&[Run { job_name: "a/one".into(), ..run(1, 1, RunState::Failed) }, run(2, 2, RunState::Failed)]);
    assert_eq!(server.send("DELETE", "/jobs/1", &[], "").status, 204);
    assert_eq!(numbers(&server, "/runs?job_name=a/one", &[]), [1]);
    assert_eq!(numbers(&server, "/runs?job_name=a/one", &[&viewer_of(&server, "a")]).len(), 0, "a deleted job is in no folder");
    let page = server.get("/ui/runs?job=a/one").text();
    assert!(page.contains("No job is named") && page.matches("<tr").count() == 1 + 1, "{page}");
}

#[test]
fn a_list_with_a_rare_worker_stops_early_says_so_and_goes_on() {
    let server = server();
    let mut runs: Vec<Run> = (1..=103_000).map(|number| run(number, 1, RunState::Succeeded)).collect();
    runs[0].worker_id = Some(WorkerId("rare".into()));
    server.record(&runs);
    let first = server.get("/runs?worker=rare");
    let at = first.header("x-chrono-flow-searched-to").expect("it stopped early");
    let last_read = runs.iter().find(|run| run.scheduled_at == at.parse().unwrap()).unwrap();
    assert!(!first.header("link").unwrap().contains(&last_read.id.0.simple().to_string()), "the caller may have no right to this run");
    let next = first.header("link").unwrap()[1..].split('>').next().unwrap().to_owned();
    assert_eq!(first.json(), json!([]));
    assert_eq!(numbers(&server, &next, &[]), [1]);
    let page = server.get("/ui/runs?worker=rare").text();
    assert!(page.contains("Older runs were not checked yet") && !page.contains("data-live=\"runs\""), "{page}");
    assert!(link(&page, "Search further back").starts_with("/ui/runs?worker=rare&cursor="));
    assert_eq!(server.get("/runs?folder=a/b").header("link"), None, "a small folder needs no scan");
}

#[test]
fn a_team_with_many_jobs_gets_its_runs_on_the_first_page_behind_those_of_others() {
    let server = server();
    (0..201).for_each(|number| drop(server.create(&format!("big/{number}"), json!({}))));
    let runs: Vec<Run> =
        (1..=103_000).map(|number| run(number, if number <= 2 { 100 + number as i64 } else { 1 }, RunState::Succeeded)).collect();
    server.record(&runs);
    let first = pages(&server, "/runs", &[&viewer_of(&server, "big")]).remove(0);
    assert_eq!(Vec::from_iter(first.as_array().unwrap().iter().map(number)), [2, 1]);
}

#[test]
fn a_search_reads_lines_as_the_page_of_the_run_shows_them() {
    let server = server();
    let output = b"one\r\n\r\nDisk \x1b[31mfu\x1b[0mll\x1b]0;title\x07\n\xff disk FULL\ndisk full\rfine\ndisk\nfull\nlast: disk full";
    let short = printed(&server, 1, 1, output, 7);
    // The text lies across the place at which a long line is split.
    let long = printed(&server, 2, 3, format!("{}disk full{}\n", "x".repeat(16 * 1024 - 4), "y".repeat(999)).as_bytes(), 5_000);
    let live = run(3, 2, RunState::Running);
    server.engine.state().output.insert(live.id, (vec![part(0, b"so far: disk full")], false));
    server.engine.state().live.insert(live.id, live);
    let excerpt = format!("2:2:…{}disk full{}…", "x".repeat(100), "y".repeat(291));
    let expected = ["3:1:so far: disk full", &excerpt, "1:3:Disk full", "1:4:\u{fffd} disk FULL", "1:8:last: disk full"];
    for limit in [1, 2, 100] {
        assert_eq!(found(&server, &format!("text=DISK+full&limit={limit}"), &[]), expected, "limit {limit}");
    }
    for (run, line, matches) in [(&short, 3, "1 of 3"), (&long, 2, "1 of 1")] {
        let page = server.get(&format!("/ui/runs/{}?find=disk+full", run.id)).text();
        assert!(page.contains(matches) && page.contains(&format!("id=\"L{line}\" class=\"now\"")), "{page}");
    }
    assert_eq!(found(&server, "text=d.sk", &[]).len(), 0, "it is no pattern");
    assert_eq!(found(&server, "text=full&job=2", &[]), expected[..1]);
    assert_eq!(found(&server, "text=disk+full&state=failed&folder=a", &[]), expected[2..]);
    assert_eq!(found(&server, "text=disk+full", &[&viewer_of(&server, "ab")]), expected[1..2]);
    for bad in ["", "text=", "text=a%0Ab", &format!("text={}", "x".repeat(257)), "text=a&cursor=r1", "text=a&job=one"] {
        assert_eq!(server.get(&format!("/runs/search?{bad}")).problem().1, "invalid_parameter", "{bad}");
    }
    assert_eq!(server.get("/runs/search?text=a&job=9").problem().1, "no_such_job");
}

#[test]
fn a_search_goes_on_inside_an_output_that_is_larger_than_its_limit() {
    let server = server();
    let line = format!("{}\n", "x".repeat(8_191));
    printed(&server, 1, 1, format!("needle\n{}needle", line.repeat(33 * 128)).as_bytes(), MIB);
    let pages = pages(&server, "/runs/search?text=needle", &[]);
    assert!(pages.len() > 1 && pages[0]["bytes"].as_u64().unwrap() < 33 * MIB as u64 && pages[0]["searched_to"].is_string());
    let lines: Vec<&Value> = pages.iter().flat_map(|page| page["matches"].as_array().unwrap()).map(|found| &found["line"]).collect();
    assert_eq!(lines, [1, 33 * 128 + 2]);
    assert_eq!(pages.iter().map(|page| page["runs"].as_u64().unwrap()).sum::<u64>(), 1);
}

#[test]
fn a_search_names_the_output_that_it_could_not_read() {
    let server = server();
    let cut = Run { output_bytes: 99, output_truncated: true, ..run(1, 1, RunState::Failed) };
    server.record(&[cut.clone(), Run { output_bytes: 5, ..run(2, 1, RunState::Failed) }, run(3, 1, RunState::Succeeded)]);
    server.record_output(cut.id, vec![part(0, b"nee"), part(96, b"dle")]);
    let away = run(4, 1, RunState::Unreachable);
    server.engine.state().live.insert(away.id, away);
    let search = server.get("/runs/search?text=needle").json();
    assert_eq!([&search["runs"], &search["cut_runs"], &search["unreadable_runs"]], [4, 1, 2]);
    let errors: Vec<&Value> = search["gaps"].as_array().unwrap().iter().map(|gap| &gap["error"]).collect();
    assert_eq!(json!([search["matches"], errors]), json!([[], ["its worker does not respond", "the database does not have it", null]]));
    let page = server.get("/ui/runs?text=needle").text();
    assert!(page.contains("It can’t be read for 2 runs") && page.contains("A part was dropped in 1 run."), "{page}");
    server.store.set_away(true);
    assert_eq!(server.get("/runs/search?text=needle").header("x-chrono-flow-source"), Some("ledger"));
    assert!(server.get("/ui/runs?text=needle").text().contains("The database is unreachable"));
}

#[test]
fn the_page_keeps_its_filters_in_tabs_on_further_pages_and_after_an_error() {
    let server = server();
    server.record(&(1..=210).map(|number| run(number, number as i64 % 2 + 1, RunState::Failed)).collect::<Vec<_>>());
    let page = server.get("/ui/runs?job=2&folder=a&worker=worker-1&trigger=&since=2h&until=&show=&text=").text();
    let filters = "job=a/b/two&folder=a&worker=worker-1&since=2h";
    assert_eq!(link(&page, "Failed<"), format!("/ui/runs?show=failed&{filters}"));
    assert!(page.contains("data-live=\"runs\"") && page.contains("<option value=\"a\" selected>"), "{page}");
    let older = server.get(&link(&page, "Older")).text();
    assert_eq!((older.matches("<tr").count(), link(&older, "Back to the newest")), (1 + 5, format!("/ui/runs?{filters}")));
    // `NOW` is 23:13 in Tokyo.
    let in_tokyo = server.send("GET", "/ui/runs?since=21:36", &["cookie: zone=Asia/Tokyo"], "").text();
    assert!(in_tokyo.contains("today, 21:36:00</time> (Tokyo time)"), "{in_tokyo}");
    for (name, value) in [("since", "soon"), ("folder", "/a")] {
        let answer = server.get(&format!("/ui/runs?text=kept&{name}={value}"));
        assert_eq!(answer.status, 400);
        let page = answer.text();
        assert!(["value=\"kept\"", &format!("value=\"{value}\""), "role=\"alert\""].iter().all(|part| page.contains(part)), "{page}");
    }
}

#[test]
fn the_page_links_to_matching_lines_and_does_not_repeat_its_search() {
    let server = server();
    let run = printed(&server, 1, 1, format!("first\n{}", "<b> \u{202e}\x1b[2JStraße\n".repeat(6)).as_bytes(), MIB);
    let page = server.get("/ui/runs?text=strasse").text();
    assert!(!page.contains("data-live") && page.contains("Found in 1 run."), "{page}");
    assert_eq!(page.matches("&lt;b&gt; \\u{202e}<mark>Straße</mark>").count(), 5, "{page}");
    assert_eq!(link(&page, "3</a>"), format!("/ui/runs/{}?find=strasse&after=2#L3", run.id));
    assert!(page.contains("More matches in this run") && page.contains("after=6\""), "{page}");
    let target = format!("/ui/runs/{}?find=strasse&after=2", run.id);
    assert!(server.get(&target).text().contains("id=\"L3\" class=\"now\""));
    assert!(!server.send("GET", &target, &["cache-control: max-age=1"], "").text().contains("id=\"L3\""), "a refresh reads no output");
}

#[test]
fn a_failed_attempt_says_what_became_of_its_retry() {
    let server = server();
    let retry = |number, of: &Run, state| Run {
        trigger: Trigger::Retry,
        retry_of: Some(of.id),
        attempt: of.attempt + 1,
        scheduled_at: of.scheduled_at,
        ..run(number, 1, state)
    };
    let (recovered, open, alone) = (run(1, 1, RunState::Failed), run(2, 1, RunState::Failed), run(3, 1, RunState::Failed));
    let second = retry(4, &recovered, RunState::TimedOut);
    let (third, waiting) = (retry(5, &second, RunState::Succeeded), retry(6, &open, RunState::Queued));
    server.record(&[recovered.clone(), open.clone(), alone, second.clone(), third.clone()]);
    server.engine.state().live.insert(waiting.id, waiting);
    for target in ["/ui/runs", "/ui/runs?show=failed"] {
        let page = server.get(target).text();
        let counts = ["class=\"recovered\"", "Attempt 3 succeeded", "Attempt 2 waits"].map(|text| page.matches(text).count());
        assert_eq!(counts, [2, 2, 1], "{page}");
    }
    let page = server.get(&format!("/ui/runs/{}", second.id)).text();
    assert!(page.contains("This is not the last attempt"), "{page}");
    assert_eq!(link(&page, "Attempt 1 failed"), format!("/ui/runs/{}", recovered.id));
    assert_eq!(link(&page, "Attempt 3 succeeded"), format!("/ui/runs/{}", third.id));
    assert!(server.get(&format!("/ui/runs/{}", open.id)).text().contains("Attempt 2 waits"));
}

#[test]
fn the_page_of_a_run_shows_what_ran_without_credentials() {
    let server = TestServer::start();
    let http = json!({"url": "https://h.example/a?key=hidden1", "method": "POST", "headers": {"X-A": "hidden2", "X-B": {"secret": "b"}}});
    server.create("program", json!({"command": null, "exec": ["echo", "a b"], "parameters": {"DAY": "today"}}));
    server.create("request", json!({"command": null, "http": http}));
    let runs = [run(1, 1, RunState::Succeeded), run(2, 2, RunState::Succeeded)];
    server.record(&runs);
    let [program, request] = runs.each_ref().map(|run| server.get(&format!("/ui/runs/{}", run.id)).text());
    assert!(program.contains("<pre>echo 'a b'</pre>"), "{program}");
    assert_eq!(link(&program, "Run now with other parameters"), format!("/ui/jobs/1/run?from={}", runs[0].id));
    assert!(request.contains("POST https://h.example/a?key=***\nX-A: ***\nX-B: (the secret b)<"), "{request}");
    assert!(!request.contains("other parameters"));
}
