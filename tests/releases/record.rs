//! Stores the data and the list of a release, with its own program. `scripts/add-release` runs this.

use std::fs;
use std::path::Path;
use std::process::Command;

use serde_json::{Value, json};

use crate::api::{Api, Row, instant};
use crate::node::Node;
use crate::postgres::binaries;
use crate::stored::{BACKUP, LISTS, Standalone, cluster, items, old_program, path_of, run, sha256, use_stored_addresses};
use crate::surface::Surface;
use crate::wait::{eventually, now_ms};
use crate::{alarms, applications, unfinished};

/// Creates jobs, history and settings. Returns the last answers of the API. The jobs will run again in tests, so they must be harmless.
fn fill(api: &Api) -> Value {
    let jobs = [
        json!({
            "name": "Nächtlicher Bericht", "schedule": "30 2 * * *", "time_zone": "Europe/Berlin", "description": "two\nlines",
            "command": "printf 'gr\\303\\274n\\n'; echo warn >&2; exit 3", "labels": {"team": "ops"}, "env": {"A": "b c"},
            "timeout_s": 60, "overlap": "skip", "catch_up": "none",
        }),
        json!({"name": "big output", "schedule": "@yearly", "command": "seq 1 30000"}),
        json!({"name": "retried", "schedule": "@yearly", "command": "exit 1", "retry": {"max_attempts": 2, "backoff_s": 0}}),
        json!({"name": "deleted", "command": "echo gone"}),
        json!({"name": "billing/argv", "exec": ["/bin/echo", "a  b"], "parameters": {"DAY": "today"}}),
    ];
    let jobs = jobs.map(|job| api.create(job));
    for job in &jobs {
        api.wait_ended(api.run_now(job, None)["id"].as_str().unwrap());
    }
    api.delete(&jobs[3]);
    let settings = [
        ("PUT", "/targets/ops", json!({"kind": "job", "job": "big output"})),
        ("PUT", "/folders/billing", json!({"pause": {"reason": "closed", "until": "2099-01-01T00:00:00Z"}})),
        ("POST", "/tokens", json!({"name": "ci", "grants": [{"role": "viewer"}]})),
    ];
    for (method, path, body) in settings {
        let answer = api.call(method, path, &[], Some(&body.to_string()));
        assert!(answer.status < 300, "{path}: {}", answer.text);
    }
    let applications = applications::begin(api);
    let alarms = alarms::begin(api);
    let tick = api.create(json!({"name": "tick", "schedule": "* * * * * *", "command": "echo tick $CHRONO_FLOW_SCHEDULED_AT"}));
    let unfinished = unfinished::begin(api);
    eventually("it has fired", || (api.runs_of(&tick).iter().filter(|row| row.state == "succeeded").count() >= 3).then_some(()));
    api.patch(&tick, json!({"is_enabled": false}));
    eventually("only the retry is open", || (api.open_runs().len() == 1).then_some(()));
    let mut said = json!({"applications": applications, "alarms": alarms, "unfinished": unfinished, "at": instant(now_ms())});
    said["jobs"] = api.get("/jobs").expect(200);
    said["runs"] = api.get("/runs?limit=10000").expect(200);
    for (list, _, _) in LISTS {
        said[list] = api.get(&path_of(list)).expect(200);
    }
    let mut timers = Vec::new();
    for job in items(&said["jobs"]) {
        timers.extend_from_slice(items(&api.get(&format!("/jobs/{}/timers", job["id"])).expect(200)));
    }
    said["timers"] = timers.into();
    said["runs"].as_array_mut().unwrap().retain(|run| Row::read(run).is_final());
    let ids = items(&said["runs"]).iter().map(|run| run["id"].as_str().unwrap());
    said["output_sha256"] = Value::Object(ids.map(|id| (id.to_owned(), sha256(&api.output(id)).into())).collect());
    said
}

/// Stops the node, and copies its data into the folder.
fn keep(node: &mut Node, folder: &Path) {
    node.stop();
    run(Command::new("cp").arg("-R").arg(node.data_dir()).arg(folder.join(&node.name)));
}

#[test]
#[ignore = "needs the program of a release: scripts/add-release runs it"]
fn the_data_and_the_list_of_a_release() {
    let name = std::env::var("CHRONO_FLOW_RELEASE").expect("CHRONO_FLOW_RELEASE is the path of the files, without their endings");
    let (program, folder) = (old_program(), tempfile::tempdir().unwrap());
    let write = |file: &str, said: Value| fs::write(folder.path().join(file), format!("{said:#}\n")).unwrap();

    let mut standalone = Standalone::new();
    standalone.node.exe = Some(program.clone());
    let mut worker = standalone.prepare_worker();
    let api = standalone.start();
    let invited = api.call("POST", "/workers/invited/invitation", &[], Some(r#"{"labels": {"site": "b"}}"#)).expect(201);
    worker.exe = Some(program.clone());
    worker.env.push(("CHRONO_FLOW_INVITATION", invited["invitation"].as_str().unwrap().into()));
    worker.add_flag("--label", "site=b");
    worker.start();
    unfinished::check_invited_worker(&api);
    let deliveries = applications::begin_sealed(&api);
    let mut said = fill(&api);
    said["deliveries"] = deliveries;
    write("standalone.json", said);
    run(Command::new(&program).args(["--server", &standalone.address, "backup"]).arg(folder.path().join(BACKUP)));
    keep(&mut worker, folder.path());
    keep(&mut standalone.node, folder.path());
    let surface = Surface::of(&program, &standalone.start());

    let mut cluster = cluster();
    let _lock = use_stored_addresses(&mut cluster);
    cluster.controllers.values_mut().chain(cluster.workers.values_mut()).for_each(|node| node.exe = Some(program.clone()));
    cluster.start_all();
    cluster.wait_ready();
    let has_its_level = |view: &Value| items(&view["members"]).iter().all(|member| member["level"] == view["level"]);
    eventually("the level has risen", || cluster.view(cluster.wait_leader()).filter(has_its_level));
    // A follower shows a run with all of its times only when it is recorded.
    write("cluster.json", fill(&cluster.api_of(cluster.wait_leader())));
    cluster.workers.values_mut().chain(cluster.controllers.values_mut()).for_each(|node| keep(node, folder.path()));
    let dump = run(Command::new(binaries().join("pg_dump")).args(["--no-owner", "--no-privileges", &cluster.postgres.url()]));
    fs::write(folder.path().join("database.sql"), dump).unwrap();

    let anonymous = ["--sort=name", "--owner=0", "--group=0", "--numeric-owner"];
    run(Command::new("tar").args(anonymous).args(["-czf", &format!("{name}.tar.gz"), "-C"]).arg(folder.path()).arg("."));
    fs::write(format!("{name}.txt"), surface.text()).unwrap();
}
