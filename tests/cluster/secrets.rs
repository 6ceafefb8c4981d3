//! Stored secrets under faults, backups and a new cluster secret (PROTOCOL L4).

use std::fs::{self, File};
use std::os::unix::fs::FileExt;

use serde_json::{Value, json};

use crate::api::Api;
use crate::backups::{Admin, files_with};
use crate::cluster::{Cluster, Options};
use crate::invited::{invite, prepare};
use crate::node::Node;
use crate::sealed::{found_anew, has_trouble, tool, wait_count};
use crate::wait::eventually;

const VALUE: &str = "zebra-correct-horse-staple";
/// The mask does not know the capitals, so they show that the command had the value.
const OUTPUT: &str = "***\nZEBRA-CORRECT-HORSE-STAPLE\n";
const NEW: &str = "what only this cluster knows from now on";

fn reader(api: &Api) -> Value {
    api.create(json!({"name": "bank/report", "command": "echo $DB; echo $DB | tr a-z A-Z", "env": {"DB": {"secret": "db"}}}))
}

fn set(api: &Api, path: &str, status: u16) -> Value {
    api.call("PUT", &format!("/secrets/{path}"), &[], Some(&json!({"value": VALUE}).to_string())).expect(status)
}

fn start(api: &Api, job: &Value) -> String {
    let accepted = || Some(api.call("POST", &format!("/jobs/{}/run", job["id"]), &[], None)).filter(|it| it.status != 503);
    eventually("the cluster takes a run", accepted).expect(202)["id"].as_str().unwrap().to_owned()
}

#[track_caller]
fn assert_has_value(api: &Api, run: &str) {
    api.wait_ended(run);
    // A follower that has just started has no output until the worker has dialled it, or the run is recorded.
    eventually("the output is in reach", || (api.get(&format!("/runs/{run}/output")).status != 503).then_some(()));
    assert_eq!(api.output(run), OUTPUT, "{}", api.get(&format!("/runs/{run}")).text);
}

/// Whether the writable memory of a node has the end of the value. An allocator overwrites the beginning of a free block.
fn remembers(node: &Node) -> bool {
    let process = format!("/proc/{}", node.pid().as_raw_nonzero());
    let memory = File::open(format!("{process}/mem")).unwrap();
    fs::read_to_string(format!("{process}/maps")).unwrap().lines().filter(|line| line.contains(" rw")).any(|line| {
        let bounds = Vec::from_iter(line.split(['-', ' ']).take(2).map(|address| u64::from_str_radix(address, 16).unwrap()));
        let mut bytes = vec![0; (bounds[1] - bounds[0]) as usize];
        memory.read_exact_at(&mut bytes, bounds[0]).is_ok() && String::from_utf8_lossy(&bytes).contains(&VALUE[16..])
    })
}

#[test]
#[ignore = "needs PostgreSQL and root"]
fn a_secret_reaches_a_new_worker_without_database_and_leader_and_is_found_nowhere_else() {
    let mut cluster = Cluster::start_with(Options { workers: 0, ..Options::default() });
    cluster.wait_level(7);
    let invitation = invite(&cluster, "worker-1", json!({}));
    prepare(&mut cluster, 1, &invitation).start();
    cluster.wait_ready();
    cluster.postgres.stop();
    let leader = cluster.wait_leader();
    let api = cluster.api_of(leader % 3 + 1);
    api.call("PUT", "/folders/bank", &[], Some(r#"{"policy": {"workers": {"team": "bank"}}}"#)).expect(200);
    let origin = format!("http://{}", cluster.http_address(leader % 3 + 1));
    let browser = [("origin", origin.as_str()), ("content-type", "application/x-www-form-urlencoded")];
    let mut shown = api.form("/ui/secrets", &browser, &format!("path=bank/db&secret_value={VALUE}")).text;
    let job = reader(&api);
    let invitation = invite(&cluster, "worker-2", json!({"labels": {"team": "bank"}}));

    cluster.controller(leader).kill();
    let second = cluster.wait_leader_but(Some(leader));
    prepare(&mut cluster, 2, &invitation).add_flag("--label", "team=bank");
    cluster.worker("worker-2").start();
    cluster.wait_worker_state("worker-2", "ready");
    let run = start(&api, &job);
    assert_has_value(&api, &run);
    let long = api.create(json!({"name": "bank/long", "command": cluster.witness.command("sleep 600"), "env": job["env"]}));
    start(&api, &long);
    cluster.witness.wait_starts(&long, 1);
    assert_eq!(["worker-1", "worker-2"].map(|name| remembers(&cluster.workers[name])), [false, true]);
    assert_eq!(files_with(&cluster.path(""), VALUE), "");

    // A third leader records the run.
    cluster.controller(leader).start();
    cluster.controller(second).kill();
    cluster.postgres.start_again();
    let api = cluster.api_of(cluster.wait_leader_but(Some(second)));
    for rows in ["settings WHERE kind = 'secret'", "runs WHERE parameters LIKE '%bank/db%'", "run_output"] {
        wait_count(&cluster, rows, 1);
    }
    let listed = api.get("/secrets").expect(200)[0].clone();
    assert_eq!(listed["jobs"], json!(["bank/long", "bank/report"]));
    let source = json!([{"path": "bank/db", "source": "stored", "changed_at": listed["changed_at"]}]);
    assert_eq!(api.get(&format!("/runs/{run}")).expect(200)["secrets"], source);

    let pages = [format!("/ui/runs/{run}"), format!("/ui/jobs/{}", job["id"]), format!("/ui/jobs/{}/edit", job["id"])];
    let lists = ["/secrets", "/ui/secrets", "/jobs", "/runs", "/audit", "/ui/audit", "/ui/export", "/metrics"];
    for path in pages.iter().map(String::as_str).chain(lists) {
        shown += &eventually(path, || Some(api.get(path)).filter(|answer| answer.status == 200)).text;
    }
    shown += &Admin::new(cluster.path(""), &cluster.http_address(cluster.wait_leader())).ok("export");
    shown += &tool(&cluster, "pg_dump", &[]);
    // A dump has bytes in hexadecimal.
    let in_hex = String::from_iter(VALUE.bytes().map(|byte| format!("{byte:02x}")));
    assert!(shown.contains("set_secret") && !shown.contains(VALUE) && !shown.contains(&in_hex));
    for dir in [cluster.path(""), cluster.postgres.data()] {
        assert_eq!([VALUE, &in_hex].map(|text| files_with(&dir, text)), ["", ""]);
        assert_ne!(files_with(&dir, "bank/db"), "", "the search reads these files");
    }
}

#[test]
#[ignore = "needs PostgreSQL"]
fn a_secret_survives_a_new_cluster_secret_under_any_leader_a_lost_ledger_and_a_backup() {
    let mut cluster = Cluster::prepare(Options { workers: 1, ..Options::default() });
    let (shared, own) = (cluster.path("secret"), cluster.path("secret-of-3"));
    fs::copy(&shared, &own).unwrap();
    cluster.controller(3).set_flag("--cluster-secret-file", own.to_str().unwrap());
    cluster.start_all();
    cluster.wait_ready();
    let api = cluster.api_of(1);
    set(&api, "bank/db", 201);
    let job = reader(&api);
    api.call("PUT", "/hooks/bank/h", &[], Some(&json!({"job": "bank/report", "key": VALUE}).to_string())).expect(201);
    let before = api.get("/secrets").expect(200);
    let lead = |id: u64| {
        eventually("the leader changes", || {
            api.call("POST", "/cluster/transfer", &[], Some(&json!({"to": id}).to_string()));
            cluster.leader().filter(|leader| *leader == id)
        })
    };
    let is_named = || api.get("/readyz").text.contains("the stored secrets");

    // Controller 3 knows only the old secret, so it can't make the new seal. It must still open the value afterwards.
    lead(3);
    let both = format!("{NEW}\nold: {}", fs::read_to_string(&shared).unwrap());
    fs::write(&shared, &both).unwrap();
    eventually("the value lacks the new seal", || is_named().then_some(()));
    lead(1);
    eventually("it has the new seal", || (!is_named()).then_some(()));
    lead(3);
    assert_has_value(&api, &start(&api, &job));

    fs::write(&own, &both).unwrap();
    eventually("nothing needs the old secret", || (1..=3).all(|id| !has_trouble(&cluster, id, "old_secret")).then_some(()));
    found_anew(&mut cluster, |_| [&shared, &own].into_iter().for_each(|file| fs::write(file, NEW).unwrap()));
    cluster.wait_ready();
    assert_has_value(&api, &start(&api, &job));
    // The key of a hook is sealed in the same way.
    cluster.api().call("POST", &format!("/hooks/bank/h?key={VALUE}"), &[], None).expect(202);

    let admin = Admin::new(cluster.path(""), &cluster.http_address(1));
    admin.ok("backup file");
    cluster.controllers.clear();
    let mut server = Node::new("server", &cluster.path("server"), vec!["--http-listen".into(), cluster.http_address(9)]);
    admin.ok("restore file --resume --without-credentials --data-dir server/data");
    server.start();
    eventually("its worker is ready", || cluster.worker_state(9, "standalone").filter(|state| state == "ready"));
    let api = cluster.api_of(9);
    assert_has_value(&api, &start(&api, &job));
    assert_eq!(api.get("/secrets").expect(200), before);
}

#[test]
#[ignore = "needs PostgreSQL"]
fn a_secret_needs_its_cluster_secret_and_an_upgraded_worker() {
    let mut cluster = Cluster::start_with(Options { controllers: 1, workers: 0, has_secret: false, ..Options::default() });
    let api = cluster.api();
    assert!(set(&api, "bank/db", 409)["detail"].as_str().unwrap().contains("--cluster-secret-file"));
    let file = cluster.path("secret");
    cluster.controller(1).kill();
    cluster.controller(1).add_flag("--cluster-secret-file", file.to_str().unwrap());
    cluster.prepare_worker(1).add_flag("--cluster-secret-file", file.to_str().unwrap());
    cluster.worker("worker-1").env.push(("CHRONO_FLOW_LEVEL_MAX", "6".into()));
    cluster.start_all();
    cluster.wait_ready();
    cluster.wait_worker_version("worker-1");
    set(&api, "bank/db", 201);
    let job = reader(&api);
    let run = start(&api, &job);
    let why = Admin::new(cluster.path(""), &cluster.http_address(1)).ok("why bank/report");
    assert!(why.contains("older ones can't receive stored secrets"), "{why}");

    // The operator upgrades the worker, and replaces the cluster secret without a line `old:`.
    let old = fs::read_to_string(&file).unwrap();
    cluster.worker("worker-1").kill();
    cluster.worker("worker-1").env.pop();
    cluster.controller(1).kill();
    fs::write(&file, NEW).unwrap();
    cluster.start_all();
    eventually("the trouble shows", || has_trouble(&cluster, 1, "secrets_unreadable").then_some(()));
    api.wait_ended(&run);
    assert!(api.get(&format!("/runs/{run}")).text.contains("`bank/db` was sealed with another cluster secret"));
    fs::write(&file, format!("{NEW}\nold: {old}")).unwrap();
    eventually("the trouble ends", || (!has_trouble(&cluster, 1, "secrets_unreadable")).then_some(()));
    assert_has_value(&api, &start(&api, &job));
}
