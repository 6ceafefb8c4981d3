//! The size limit of all jobs, and the size of the process.

use chrono_flow_test_support::wait::eventually;
use serde_json::json;

use crate::server::Place;

#[test]
fn above_the_limit_jobs_can_be_paused_shrunk_and_deleted_but_not_added() {
    let place = Place::new();
    let mut server = place.start_with(&["--max-jobs-mib", "2"], &[]);
    let job = |n: usize| json!({"name": n.to_string(), "schedule": "@yearly", "command": "x".repeat(60_000)});
    let jobs: Vec<_> = (0..34).map(|n| server.api().create(job(n))).collect();
    let refused = server.api().try_call("POST", "/jobs", &[], Some(&job(34).to_string())).unwrap();
    assert!(refused.text.contains("limit of 2 MiB") && refused.text.contains("--max-jobs-mib"), "{}", refused.text);
    assert_eq!(refused.status, 409, "a client must not retry");
    server.stop();

    let server = place.start_with(&["--max-jobs-mib", "1"], &[]);
    let api = server.api();
    assert!(api.get("/metrics").text.contains("chrono_flow_jobs_limit_bytes 1048576"));
    let status = api.get("/cluster").text;
    assert!(status.contains("jobs_filling") && status.contains("% of their size limit of 1 MiB"), "{status}");
    api.patch(&jobs[0], json!({"is_enabled": false}));
    api.patch(&jobs[0], json!({"is_enabled": true}));
    api.patch(&jobs[1], json!({"command": "true"}));
    let grown = api.try_call("PATCH", &format!("/jobs/{}", jobs[1]["id"]), &[], Some(r#"{"command": "false"}"#)).unwrap();
    assert!(grown.text.contains("limit of 1 MiB"), "{}", grown.text);
    jobs[16..].iter().for_each(|job| api.delete(job));
    api.create(job(34));
    jobs[8..16].iter().for_each(|job| api.delete(job));
    assert!(!api.get("/cluster").text.contains("jobs_filling"));
}

#[test]
fn the_metrics_of_the_process_agree_with_the_system() {
    let before = jiff::Timestamp::now().as_second() as f64;
    let place = Place::new();
    let server = place.start_with(&[], &[]);
    let metrics = server.api().get("/metrics").text;
    let status = std::fs::read_to_string(format!("/proc/{}/status", server.pid().as_raw_nonzero())).unwrap();
    let number = |text: &str, name: &str| -> f64 {
        text.lines().find_map(|line| line.strip_prefix(name)?.split_whitespace().next()).expect(name).parse().unwrap()
    };
    let metric = |name: &str| number(&metrics, &format!("process_{name} "));
    let pairs = [("resident_memory_bytes", "VmRSS:", 1024.0), ("virtual_memory_bytes", "VmSize:", 1024.0), ("threads", "Threads:", 1.0)];
    for (name, field, unit) in pairs {
        let ratio = metric(name) / (number(&status, field) * unit);
        assert!((0.5..2.0).contains(&ratio), "{name}: {ratio}");
    }
    let after = jiff::Timestamp::now().as_second() as f64;
    assert!((before - 1.0..=after).contains(&metric("start_time_seconds")));
    assert!(metric("cpu_seconds_total") <= (after - before + 1.0) * metric("threads"));
    assert!((4.0..metric("max_fds")).contains(&metric("open_fds")));
}

#[test]
fn a_server_at_rest_drops_the_code_of_its_start_and_still_runs_jobs() {
    let place = Place::new();
    let server = place.start_with(&[], &[]);
    let job = server.api().create_manual("greet", "echo hello");
    let resident_kib = || -> u64 {
        let status = std::fs::read_to_string(format!("/proc/{}/status", server.pid().as_raw_nonzero())).unwrap();
        status.lines().find_map(|line| line.strip_prefix("RssFile:")?.split_whitespace().next()).unwrap().parse().unwrap()
    };
    let after_start = resident_kib();
    eventually("a quarter of the program's pages are gone", || (resident_kib() < after_start * 3 / 4).then_some(()));
    let run = server.api().run_now(&job, None);
    assert_eq!(server.api().wait_ended(run["id"].as_str().unwrap()).state, "succeeded");
}

#[test]
#[ignore = "needs root"]
fn the_heap_of_a_small_server_has_no_huge_pages_but_its_commands_may() {
    let place = Place::new();
    let server = place.start_with(&[], &[]);
    let pid = server.pid().as_raw_nonzero().to_string();
    let read = |pid: &str, file: &str| std::fs::read_to_string(format!("/proc/{pid}/{file}")).unwrap();
    let maps = read(&pid, "smaps");
    let values = |name: &'static str| maps.lines().filter_map(move |line| line.strip_prefix(name));
    let huge = values("Size:").zip(values("VmFlags:")).filter(|(_, flags)| flags.contains(" hg"));
    let huge_kib: u64 = huge.map(|(size, _)| size.trim_end_matches("kB").trim().parse::<u64>().unwrap()).sum();
    // mimalloc maps its table before `main`, and asks for a huge page if one happens to fit at the random address.
    assert!(huge_kib << 10 <= chrono_flow_platform::os::memory::RESERVED_BYTES, "{maps}");
    let switch = |pid: &str| read(pid, "status").lines().find(|line| line.starts_with("THP_enabled:")).map(str::to_owned);
    assert_eq!(switch(&pid), switch("self"));
}
