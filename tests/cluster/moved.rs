//! Moves a server under load into a cluster of three, and back, with its history and an invited worker.
//!
//! `CHRONO_FLOW_MOVED_JOBS` is the number of jobs. The history has ten runs for each. With `--nocapture`, the test prints its figures.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;
use std::thread::sleep;
use std::time::{Duration, Instant};

use chrono_flow_model::{OutputPart, RunId, Stream, UnixMs};
use rusqlite::params;
use serde_json::{Value, json};

use crate::api::{Api, instant};
use crate::backups::{Admin, count, database};
use crate::cluster::{Cluster, Options};
use crate::node::Node;
use crate::wait::{eventually, now_ms, wait_until_ms};

const JOBS_DEFAULT: i64 = 250;
const RUNS_PER_JOB: i64 = 10;
const HISTORY_MS: i64 = 3 * 24 * 3_600_000;
/// The load is one run a second for this many jobs, and one more.
const JOBS_PER_LOAD: i64 = 2_000;
const WORKER: &str = "far";

/// A server without `--role`, with the addresses of the controller `id`. It is not started yet.
pub fn server(cluster: &Cluster, name: &str, id: u64) -> Node {
    Node::new(name, &cluster.path(name), vec!["--http-listen".into(), cluster.http_address(id)])
}

fn server_for_workers(cluster: &Cluster, name: &str, id: u64) -> Node {
    let mut node = server(cluster, name, id);
    node.add_flag("--rpc-listen", &cluster.rpc_address(id));
    node
}

pub fn start(cluster: &Cluster, server: &mut Node, id: u64) -> (Api, Admin) {
    server.start();
    let api = cluster.api_of(id);
    eventually("the server is ready", || {
        assert!(!server.has_exited(), "{}", server.tail());
        api.try_call("GET", "/readyz", &[], None).ok().filter(|answer| answer.status == 200)
    });
    (api, Admin::new(cluster.path(""), &cluster.http_address(id)))
}

/// The flags of `restore`.
pub fn into_postgres(cluster: &Cluster) -> String {
    let (url, password) = (cluster.postgres.flag_url(), cluster.postgres.password_file());
    format!("--database-url {url} --database-password-file {password} --cluster-secret-file secret")
}

/// Returns a token.
fn add_jobs_and_settings(api: &Api, admin: &Admin, jobs: i64) -> String {
    let job = api.create_manual("real", "echo first");
    api.patch(&job, json!({"command": "seq 200000; printf 'a\\0b' >&2; exit 3"}));
    api.wait_ended(api.run_now(&job, None)["id"].as_str().unwrap());
    let job = |n| json!({"name": format!("team-{}/job-{n}", n % 20), "schedule": "0 0 29 2 *", "command": "true", "labels": {"n": format!("{}", n % 7)}});
    for first in (0..jobs).step_by(500) {
        let batch: Vec<Value> = (first..jobs.min(first + 500)).map(job).collect();
        api.call("POST", "/jobs/batch", &[], Some(&json!({"jobs": batch}).to_string())).expect(200);
    }
    api.delete(&json!({"id": 2}));
    api.patch(&json!({"id": 3}), json!({"is_enabled": false}));
    admin.ok("folder pause team-3 --reason closed");
    api.call("PUT", "/targets/ops", &[], Some(r#"{"kind": "slack", "url": "https://hooks.example/hidden"}"#)).expect(201);
    api.call("PUT", "/access/ops", &[], Some(r#"{"group": "ops", "grants": [{"role": "viewer"}]}"#)).expect(200);
    admin.ok("token create deploy --role editor").trim().to_owned()
}

/// Writes into the database of a stopped server, because a million real runs take too long. Returns some of the runs.
fn add_history(data_dir: &Path, jobs: i64) -> Vec<String> {
    let (sqlite, runs, first_ms) = (database(data_dir), jobs * RUNS_PER_JOB, now_ms() - HISTORY_MS - 3_600_000);
    let run = "INSERT INTO runs (id, job_id, job_name, job_revision, trigger, scheduled_at, attempt, state, worker_id, started_at,
                   finished_at, exit_code, output_bytes, output_truncated, ledger, ledger_index)
               VALUES (?1, ?2, 'job-' || ?2, 1, 'manual', ?3, 1, 'succeeded', 'old', ?3 + 2, ?3 + 50, 0, 100, 0, 1, 1)";
    let (mut run, mut output) = (sqlite.prepare(run).unwrap(), sqlite.prepare("INSERT INTO run_output VALUES (?1, 0, ?2)").unwrap());
    sqlite.execute_batch(&format!("PRAGMA cache_size = -200000; BEGIN; UPDATE meta SET run_count = run_count + {runs}")).unwrap();
    let at = |n| first_ms + n * HISTORY_MS / runs;
    let id = |n| RunId::at(UnixMs(at(n)), n as u128);
    for n in 0..runs {
        let parts = vec![OutputPart { offset: 0, stream: Stream::Stdout, bytes: format!("{n:>99}\n").into() }];
        run.execute(params![id(n).0.as_bytes(), 2 + n % jobs, at(n)]).unwrap();
        output.execute(params![id(n).0.as_bytes(), postcard::to_vec(&parts).unwrap()]).unwrap();
    }
    sqlite.execute_batch("COMMIT").unwrap();
    (0..10).map(|tenth| id(tenth * jobs).to_string()).collect()
}

/// The rows of all pages, without the fields that move with the time.
fn rows(api: &Api, path: &str) -> Vec<String> {
    let (mut rows, mut next) = (Vec::new(), Some(path.to_owned()));
    while let Some(path) = next {
        let answer = api.get(&path);
        assert_eq!(answer.status, 200, "{path}: {}", answer.text);
        next = answer.header("link").and_then(|link| Some(link.strip_prefix('<')?.split_once('>')?.0.to_owned()));
        let Ok(Value::Array(page)) = serde_json::from_str(&answer.text) else { return vec![answer.text] };
        for mut row in page {
            row.as_object_mut().unwrap().retain(|name, _| !["next_fire_at", "last_run", "effective_from"].contains(&&**name));
            rows.push(row.to_string());
        }
    }
    rows
}

/// Everything that users can see of a server, by its path.
struct Seen(BTreeMap<String, Vec<String>>);

impl Seen {
    fn now(api: &Api, old_runs: &[String]) -> Seen {
        let until = now_ms();
        eventually("earlier runs have ended", || api.open_runs().iter().all(|run| run.at_ms > until).then_some(()));
        let lists = "/jobs?limit=1000 /jobs?limit=1000&label=n%3D3 /jobs/1/revisions /jobs/2/revisions /jobs/3/revisions /folders/team-3 \
                     /targets /access /tokens /invitations /audit?limit=1000";
        let real = api.runs_of(&json!({"id": 1})).remove(0).id;
        let outputs = old_runs.iter().chain([&real]).map(|run| format!("/runs/{run}/output"));
        let paths = lists.split(' ').map(str::to_owned).chain(outputs).chain([format!("/runs?limit=1000&until={}", instant(until))]);
        Seen(paths.map(|path| (path.clone(), rows(api, &path))).collect())
    }

    fn check(self, api: &Api, token: &str) {
        let mut wrong = Vec::new();
        for (path, expected) in self.0 {
            let mut found = rows(api, &path);
            if path.starts_with("/audit") {
                assert!(found.remove(0).contains("\"backup\""));
            }
            let differing = found.iter().zip(&expected).find(|(found, expected)| found != expected);
            if differing.is_some() || found.len() != expected.len() || found.iter().all(String::is_empty) {
                wrong.push(format!("{path}: {} of {} rows, {differing:?}", found.len(), expected.len()));
            }
        }
        assert!(wrong.is_empty(), "{}", wrong.join("\n"));
        api.call("GET", "/whoami", &[("authorization", &format!("Bearer {token}"))], None).expect(200);
    }
}

fn memory_mib(pid: i32, field: &str) -> u64 {
    let status = fs::read_to_string(format!("/proc/{pid}/status")).unwrap_or_default();
    status.lines().find_map(|line| line.strip_prefix(field)?.split_whitespace().next()?.parse().ok()).unwrap_or(0) / 1024
}

/// Runs a command, and prints its time and its peak memory, and that of a server.
fn measure(admin: &Admin, what: &str, line: &str, server: Option<&Node>) {
    let of_server = || server.map(|server| memory_mib(server.pid().as_raw_nonzero().get(), "VmRSS:"));
    let (began, before, mut child) = (Instant::now(), of_server(), admin.command("", line).spawn().unwrap());
    let (mut own, mut peak) = (0, before);
    while child.try_wait().unwrap().is_none() {
        (own, peak) = (own.max(memory_mib(child.id() as i32, "VmHWM:")), peak.max(of_server()));
        sleep(Duration::from_millis(20));
    }
    assert!(child.wait().unwrap().success(), "{line}");
    let server = before.zip(peak).map(|(before, peak)| format!("; the server: {before} MiB before, at most {peak} MiB"));
    println!("{what}: {:.1} s, at most {own} MiB{}", began.elapsed().as_secs_f64(), server.unwrap_or_default());
}

/// Checks that every fire around the backup starts once, and prints how late.
fn back_up_under_load(cluster: &Cluster, admin: &Admin, server: &Node, load: &[Value]) {
    let quiet_ms = (now_ms() / 1_000 + 1) * 1_000;
    wait_until_ms(quiet_ms + 2_900);
    let began_ms = now_ms();
    measure(admin, &format!("backup of {}", server.name), "backup file", Some(server));
    println!("  file: {} MiB", fs::metadata(cluster.path("file")).unwrap().len() >> 20);
    for (when, span) in [("before", quiet_ms..began_ms), ("during", began_ms..now_ms().max(began_ms + 1_000))] {
        let due = span.clone().filter(|ms| ms % 1_000 == 0).count() * load.len();
        let mut late: Vec<i64> = eventually("every fire starts once", || {
            let starts = cluster.witness.lines().into_iter().filter(|line| span.contains(&line.at_ms));
            Some(starts.map(|line| line.clock_ms - line.at_ms).collect::<Vec<_>>()).filter(|late| late.len() == due)
        });
        late.sort_unstable();
        println!("  lateness of {due} fires {when} it: median {} ms, at most {} ms", late[due / 2], late[due - 1]);
    }
}

fn wait_for_runs(cluster: &Cluster, job: &Value) {
    // The worker can still start what an earlier server has staged, within the look-ahead.
    let since = now_ms() + 2_100;
    eventually("the worker runs the job", || cluster.witness.starts_of(job).into_iter().find(|start| start.at_ms > since));
}

#[test]
#[ignore = "needs PostgreSQL"]
fn a_server_moves_into_a_cluster_and_back_with_its_history_and_its_workers() {
    let jobs = std::env::var("CHRONO_FLOW_MOVED_JOBS").map_or(JOBS_DEFAULT, |jobs| jobs.parse().unwrap());
    let mut cluster = Cluster::prepare(Options { workers: 0, ..Options::default() });
    let mut original = server_for_workers(&cluster, "original", 1);
    let (api, admin) = start(&cluster, &mut original, 1);
    let token = add_jobs_and_settings(&api, &admin, jobs);
    eventually("the jobs are recorded", || (count(&original.data_dir(), "jobs") == jobs).then_some(()));
    original.stop();
    let old_runs = add_history(&original.data_dir(), jobs);
    let (api, admin) = start(&cluster, &mut original, 1);
    let mut worker = invited(&cluster, &api);
    worker.start();
    wait_for_worker(&cluster, 1);
    let load: Vec<Value> = (0..=jobs / JOBS_PER_LOAD).map(|n| tick(&cluster, &api, n)).collect();
    wait_for_runs(&cluster, &load[load.len() - 1]);

    let seen = Seen::now(&api, &old_runs);
    back_up_under_load(&cluster, &admin, &original, &load);
    original.stop();
    fs::remove_file(cluster.path("secret")).unwrap();
    measure(&admin, "restore into PostgreSQL", &format!("restore file {}", into_postgres(&cluster)), None);
    cluster.start_all();
    cluster.wait_ready();
    seen.check(&cluster.api_of(2), &token);
    admin.ok("cluster resume");
    wait_for_runs(&cluster, &load[0]);

    let follower = cluster.wait_leader() % 3 + 1;
    let seen = Seen::now(&cluster.api_of(follower), &old_runs);
    back_up_under_load(&cluster, &Admin::new(cluster.path(""), &cluster.http_address(follower)), &cluster.controllers[&follower], &load);
    cluster.controllers.values_mut().for_each(Node::kill);
    let mut returned = server_for_workers(&cluster, "returned", 1);
    measure(&admin, "restore into a directory", "restore file --data-dir returned/data", None);
    let (api, admin) = start(&cluster, &mut returned, 1);
    seen.check(&api, &token);
    admin.ok("cluster resume");
    wait_for_runs(&cluster, &load[0]);
    admin.ok("audit verify");
    check_each_fire_ran_once_on_the_worker(&cluster);

    let sqlite = database(&returned.data_dir());
    sqlite.execute("ATTACH ?1 AS original", [original.data_dir().join("chrono-flow.sqlite").to_str()]).unwrap();
    for table in ["run_output", "job_revisions"] {
        let lost = format!("SELECT * FROM original.{table} EXCEPT SELECT * FROM main.{table}");
        assert!(!sqlite.prepare(&lost).unwrap().exists([]).unwrap(), "{table}");
    }
}

#[test]
#[ignore = "needs PostgreSQL"]
fn a_restored_copy_runs_nothing_and_takes_no_worker_from_the_original() {
    let cluster = Cluster::prepare(Options { controllers: 0, workers: 0, ..Options::default() });
    let (mut original, mut copy) = (server_for_workers(&cluster, "original", 1), server_for_workers(&cluster, "copy", 2));
    let (api, admin) = start(&cluster, &mut original, 1);
    let mut worker = invited(&cluster, &api);
    worker.add_flag("--controllers", &format!("{},{}", cluster.rpc_address(2), cluster.rpc_address(1)));
    worker.start();
    wait_for_worker(&cluster, 1);
    let job = tick(&cluster, &api, 0);
    admin.ok("backup file");
    let listed = admin.json("restore file --data-dir copy/data");
    assert_eq!((&listed["invitations"][0]["worker"], &listed["workers"]), (&json!(WORKER), &json!([WORKER])));
    let (of_copy, _) = start(&cluster, &mut copy, 2);
    let restored = of_copy.runs();

    // After its restart, the worker calls the copy first.
    wait_until_ms(now_ms() + 6_000);
    worker.stop();
    worker.start();
    wait_for_runs(&cluster, &job);
    let starts = cluster.witness.starts_of(&job);
    let known = api.runs_of(&job);
    assert!(starts.iter().all(|start| known.iter().any(|run| run.id == start.run)));
    assert_eq!(of_copy.runs(), restored);
    assert_ne!(cluster.worker_state(2, WORKER).as_deref(), Some("ready"));
    check_each_fire_ran_once_on_the_worker(&cluster);
}

fn invited(cluster: &Cluster, api: &Api) -> Node {
    let made = api.call("POST", &format!("/workers/{WORKER}/invitation"), &[], Some(r#"{"labels": {"zone": "far"}}"#)).expect(201);
    let flags = ["--role", "worker", "--node-id", WORKER, "--label", "zone=far"];
    let mut worker = Node::new(WORKER, &cluster.path(WORKER), flags.map(str::to_owned).into());
    worker.env.push(("CHRONO_FLOW_INVITATION", made["invitation"].as_str().unwrap().into()));
    worker
}

fn wait_for_worker(cluster: &Cluster, id: u64) {
    eventually("the worker is ready", || cluster.worker_state(id, WORKER).filter(|state| state == "ready"));
}

fn tick(cluster: &Cluster, api: &Api, number: i64) -> Value {
    let (name, command) = (format!("tick-{number}"), cluster.witness.command(""));
    api.create(json!({"name": name, "schedule": "* * * * * *", "overlap": "allow", "command": command, "worker_selector": {"zone": "far"}}))
}

fn check_each_fire_ran_once_on_the_worker(cluster: &Cluster) {
    let mut fires = BTreeMap::new();
    for start in cluster.witness.lines() {
        assert_eq!((fires.insert((start.job, start.at_ms), start.run), &*start.place), (None, WORKER));
    }
}
