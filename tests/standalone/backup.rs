//! Tests of `backup` and `restore` on one machine. `tests/cluster/moved.rs` moves a server into a cluster and back.

use std::fs;
use std::io::Read;
use std::os::unix::fs::PermissionsExt;
use std::process::{Child, Stdio};

use serde_json::json;

use crate::backups::{Admin, FORMAT_1, count, database};
use crate::server::{Place, Server, eventually, now_ms, wait_until_ms};
use crate::witness::Witness;

fn started() -> (Place, Server, Admin) {
    let place = Place::new();
    let server = place.start();
    let admin = Admin::new(&place, server.address());
    (place, server, admin)
}

fn status_with(server: &Server, token: &str) -> u16 {
    server.api().call("GET", "/whoami", &[("authorization", &format!("Bearer {}", token.trim()))], None).status
}

/// Makes the part of a backup that precedes the runs larger than the buffers between server and client.
fn add_ballast(place: &Place) {
    let rows = "WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 500)
                INSERT INTO set_aside (what, error) SELECT i, hex(zeroblob(50000)) FROM n";
    database(&place.path("data")).execute_batch(rows).unwrap();
}

/// A backup that has begun and waits for its reader, and its bytes so far.
fn stalled(admin: &Admin) -> (Child, Vec<u8>) {
    let (mut child, mut first) = (admin.command("", "backup -").stderr(Stdio::piped()).spawn().unwrap(), vec![0; 100_000]);
    child.stdout.as_mut().unwrap().read_exact(&mut first).unwrap();
    (child, first)
}

#[test]
fn a_restore_names_the_backfills_and_messages_that_it_drops() {
    let place = Place::new();
    let server = place.start_with(&["--private-targets"], &[]);
    let admin = Admin::new(&place, server.address());
    let silent = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    admin.ok(&format!("target set ops kind=webhook url=http://{}/", silent.local_addr().unwrap()));
    admin.ok("job create fails --command false --notify-to ops");
    server.api().create(json!({"name": "report", "schedule": "@daily", "command": "sleep 600"}));
    let warnings = || {
        admin.ok("backup file");
        String::from_utf8(admin.command("", "restore file --dry-run").stderr(Stdio::piped()).output().unwrap().stderr).unwrap()
    };
    assert_eq!(warnings(), "");

    admin.ok("job backfill report --from 7d --only all --yes");
    admin.ok("job run fails");
    eventually("a message waits", || (server.api().get("/targets/ops").json()["waiting"] == 1).then_some(()));
    let said = warnings();
    assert!(said.contains("0 of its times had failed") && said.contains("--only all"), "{said}");
    assert!(said.contains("a backfill of `report` was open") && said.contains("`ops` had messages waiting at the backup (1)"), "{said}");
}

#[test]
fn a_restored_server_runs_nothing_until_it_is_resumed_and_catches_nothing_up() {
    let (place, mut original, admin) = started();
    let witness = Witness::new(&place);
    let job = original.api().create(json!({"name": "tick", "schedule": "* * * * * *", "catch_up": "all", "command": witness.command("")}));
    let token = admin.ok("token create deploy --role editor");
    fs::write(place.path("token"), &token).unwrap();
    admin.fails("backup file --token-file token", "admin");
    admin.fails("cluster resume", "not on hold");
    witness.wait_starts(&job, 1);
    admin.ok("backup file");
    original.stop();

    let said = admin.ok("restore file --data-dir copy");
    assert!(said.contains("deploy") && said.contains("cluster resume"), "{said}");
    for file in ["file", "copy/cluster-secret", "copy/chrono-flow.sqlite"] {
        assert_eq!(fs::metadata(place.path(file)).unwrap().permissions().mode() & 0o777, 0o600, "{file}");
    }
    let before = witness.starts_of(&job).len();
    let copy = place.start_in("copy");
    let admin = Admin::new(&place, copy.address());
    assert_eq!(status_with(&copy, &token), 200);
    assert!(admin.ok("cluster status").contains("chrono-flow cluster resume"));
    admin.fails("job run tick", "hold");
    wait_until_ms(now_ms() + 7_000);
    assert_eq!(witness.starts_of(&job).len(), before);

    let resumed_ms = now_ms();
    admin.ok("cluster resume");
    assert!(witness.wait_starts(&job, before + 2)[before..].iter().all(|start| start.at_ms >= resumed_ms));
    assert!(copy.api().runs_of(&job).iter().any(|run| run.reason == "unknown"));
    assert!(!admin.ok("cluster status").contains("cluster resume"));
    let audit = copy.api().get("/audit").text;
    assert!(audit.contains("\"backup\"") && audit.contains("\"resume_cluster\""), "{audit}");
    admin.ok("audit verify");
}

#[test]
fn output_credentials_and_the_hold_can_be_left_out() {
    let (place, original, admin) = started();
    original.api().create_manual("a", "echo printed-$((6 * 7))");
    admin.ok("job run a --wait");
    admin.ok("folder pause shop --reason closed");
    let token = admin.ok("token create deploy --role editor");
    let has_output = || String::from_utf8_lossy(&fs::read(place.path("file")).unwrap()).contains("printed-42");
    admin.ok("backup file");
    assert!(has_output());
    admin.ok("backup file --without-output");
    assert!(!has_output());

    assert_eq!(admin.json("restore file --data-dir copy --without-credentials --resume")["tokens"][0]["name"], "deploy");
    let copy = place.start_in("copy");
    assert_eq!(status_with(&copy, &token), 401);
    assert_eq!(copy.api().get("/folders/shop").expect(200)["pause"]["reason"], "closed");
    assert!(copy.api().get("/runs").text.contains("a backup without output"));
    assert_eq!(Admin::new(&place, copy.address()).ok("job run a --wait"), "printed-42\n");
}

#[test]
fn a_damaged_backup_is_refused_before_anything_is_written_and_no_data_is_overwritten() {
    let (place, mut server, admin) = started();
    server.api().create_manual("a", "true");
    admin.ok("backup file");
    let whole = fs::read(place.path("file")).unwrap();
    let mut flipped = whole.clone();
    *flipped.last_mut().unwrap() ^= 1;
    let cases =
        [(&whole[..whole.len() - 1], "cut off"), (&flipped, "damaged"), (&whole.repeat(2), "damaged"), (b"name: a", "not a backup")];
    for (bytes, cause) in cases {
        fs::write(place.path("bad"), bytes).unwrap();
        admin.fails("restore bad --data-dir copy", cause);
        admin.fails("restore - --dry-run < bad", cause);
    }
    assert_eq!(admin.json("restore file --data-dir copy --dry-run")["contents"]["jobs"], 1);
    assert!(!place.path("copy").exists());

    admin.fails("backup bad", "is not a backup");
    admin.fails("backup data", "directory");
    admin.fails("restore file", "--data-dir");
    server.api().create_manual("b", "true");
    server.stop();
    admin.fails("restore file --data-dir data", "not empty");
    admin.fails("restore file --data-dir data --dry-run", "not empty");
    assert_eq!(count(&place.path("data"), "jobs"), 2);
}

#[test]
fn a_slow_backup_is_one_snapshot_and_holds_up_no_run() {
    let (place, mut server, admin) = started();
    server.api().create_manual("a", "true");
    add_ballast(&place);
    let ((backup, first), (other, _)) = (stalled(&admin), stalled(&admin));
    assert_eq!(server.api().call("POST", "/backup", &[], None).expect(503)["code"], "busy");
    admin.ok("job run a --wait");
    eventually("the run is recorded", || (count(&place.path("data"), "runs") == 1).then_some(()));
    fs::write(place.path("file"), [first, backup.wait_with_output().unwrap().stdout].concat()).unwrap();
    assert_eq!(admin.json("restore file --dry-run")["contents"]["runs"], 0);

    server.kill();
    let other = other.wait_with_output().unwrap();
    assert!(other.status.code() == Some(1) && String::from_utf8_lossy(&other.stderr).contains("broke off"));
}

#[test]
fn an_interrupted_backup_or_restore_leaves_nothing_that_looks_whole() {
    let (place, mut server, admin) = started();
    server.api().create_manual("a", "true");
    add_ballast(&place);
    // The kernel kills the process when a file reaches this size.
    let interrupt = |line| assert_eq!(admin.command("ulimit -f 4000", line).output().unwrap().status.code(), None);
    interrupt("backup file");
    assert!(!place.path("file").exists());
    admin.ok("backup file");
    database(&place.path("data")).execute_batch("DROP TABLE set_aside").unwrap();
    admin.fails("backup file", "no such table: set_aside");
    assert!(!place.path("file.partial").exists());
    server.stop();
    fs::remove_dir_all(place.path("data")).unwrap();

    interrupt("restore file --data-dir data");
    let mut refused = place.launch(&[], &[]);
    refused.wait_log("was interrupted");
    assert_eq!(refused.wait_exit().code(), Some(1));
    admin.ok("restore file --data-dir data");
    place.start().api().get("/jobs/by-name/a").expect(200);
}

#[test]
fn a_backup_of_format_1_is_restored_whole() {
    let place = Place::new();
    fs::copy(FORMAT_1, place.path("file")).unwrap();
    assert_eq!(Admin::new(&place, "").json("restore file --data-dir data")["tokens"][0]["name"], "deploy");
    let server = place.start_with(&["--history-days", "36500"], &[]);
    let (api, admin) = (server.api(), Admin::new(&place, server.address()));
    assert_eq!(api.get("/jobs/1/revisions").expect(200).as_array().unwrap().len(), 2);
    assert_eq!(api.output(&api.runs()[0].id), "printed\n");
    assert_eq!(api.get("/folders/shop").expect(200)["pause"]["reason"], "closed");
    assert_eq!(api.get("/targets/ops").expect(200)["kind"], "webhook");
    admin.ok("audit verify");
}
