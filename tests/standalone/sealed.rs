//! Tests of the settings in the database (PROTOCOL F8), and of the hold after a restore (A6).

use std::fs;

use rusqlite::Connection;
use serde_json::{Value, json};

use crate::api::{Api, instant};
use crate::backups::Admin;
use crate::inbox::{Inbox, Manner};
use crate::server::{Place, Server, eventually, now_ms, wait_until_ms};
use crate::witness::Witness;

const SECRET: &str = "data/cluster-secret";

fn database(place: &Place) -> Connection {
    Connection::open(place.path("data/chrono-flow.sqlite")).unwrap()
}

/// Waits until a query returns this number.
#[track_caller]
fn wait_count(place: &Place, rows: &str, count: i64) {
    let found = || database(place).query_row(&format!("SELECT count(*) FROM {rows}"), [], |row| row.get(0)).ok();
    eventually(&format!("there are {count} of {rows}"), || (found() == Some(count)).then_some(()));
}

fn lose_ledger(place: &Place, mut server: Server) {
    server.stop();
    fs::remove_dir_all(place.path("data/raft")).unwrap();
}

/// Returns the id and the text of a new token.
fn token(api: &Api, name: &str) -> (String, String) {
    let made = api.call("POST", "/tokens", &[], Some(&json!({"name": name, "grants": [{"role": "admin"}]}).to_string())).expect(201);
    (made["id"].as_str().unwrap().to_owned(), made["token"].as_str().unwrap().to_owned())
}

fn status(api: &Api, (_, token): &(String, String)) -> u16 {
    api.call("GET", "/jobs", &[("authorization", &format!("Bearer {token}"))], None).status
}

fn trouble(api: &Api, code: &str) -> Option<String> {
    let troubles = api.get("/cluster").expect(200)["troubles"].clone();
    troubles.as_array()?.iter().find(|trouble| trouble["code"] == code).map(|trouble| trouble["summary"].to_string())
}

#[test]
fn forged_replayed_and_removed_rows_grant_nothing_and_are_named() {
    let (place, other) = (Place::new(), Place::new());
    let (server, stranger) = (place.start(), other.start());
    let [kept, revoked, removed, swapped] = ["kept", "revoked", "removed", "swapped"].map(|name| token(&server.api(), name));
    let forged = token(&stranger.api(), "forged");
    wait_count(&other, "settings", 2);
    wait_count(&place, "settings", 5);
    let db = database(&place);
    db.execute("CREATE TEMP TABLE copied AS SELECT * FROM settings WHERE name = ?1", [&revoked.0]).unwrap();
    server.api().call("DELETE", &format!("/tokens/{}", revoked.0), &[], None);
    wait_count(&place, "settings", 4);
    lose_ledger(&place, server);

    db.execute("ATTACH ?1 AS other", [other.path("data/chrono-flow.sqlite").to_str()]).unwrap();
    db.execute("INSERT INTO settings SELECT * FROM copied UNION SELECT * FROM other.settings", []).unwrap();
    db.execute("DELETE FROM settings WHERE name = ?1", [&removed.0]).unwrap();
    db.execute("UPDATE settings SET (name, sealed) = (SELECT name, sealed FROM copied) WHERE name = ?1", [&swapped.0]).unwrap();
    let server = place.start();
    let api = server.api();
    assert_eq!([&kept, &revoked, &removed, &swapped, &forged].map(|token| status(&api, token)), [200, 401, 401, 401, 401]);
    for (code, tokens) in [("settings_unreadable", [&revoked, &forged]), ("settings_missing", [&removed, &swapped])] {
        let named = eventually(code, || trouble(&api, code));
        assert!(tokens.iter().all(|(id, _)| named.contains(id)) && !named.contains(&kept.0), "{named}");
    }

    // The advice of the trouble.
    db.execute("DELETE FROM settings", []).unwrap();
    wait_count(&place, "settings", 2);
    eventually("the trouble ends", || trouble(&api, "settings_unreadable").is_none().then_some(()));
}

#[test]
fn a_database_without_its_secret_gives_no_access_and_loses_nothing() {
    let place = Place::new();
    let server = place.start();
    let first = token(&server.api(), "first");
    server.api().call("PUT", "/targets/ops", &[], Some(r#"{"kind": "webhook", "url": "http://127.0.0.1/hush"}"#)).expect(201);
    wait_count(&place, "settings", 3);
    lose_ledger(&place, server);
    assert!(!String::from_utf8_lossy(&fs::read(place.path("data/chrono-flow.sqlite")).unwrap()).contains("/hush"));

    fs::rename(place.path(SECRET), place.path("secret")).unwrap();
    let server = place.start();
    assert_eq!((status(&server.api(), &first), server.api().get("/targets/ops").status), (401, 404));
    assert!(eventually("they are named", || trouble(&server.api(), "settings_unreadable")).contains("target ops"));
    let second = token(&server.api(), "second");
    wait_count(&place, "settings", 5);
    lose_ledger(&place, server);

    fs::rename(place.path("secret"), place.path(SECRET)).unwrap();
    let server = place.start();
    assert_eq!([status(&server.api(), &first), server.api().get("/targets/ops").status, status(&server.api(), &second)], [200, 200, 401]);
}

#[test]
fn a_lost_database_gets_settings_and_jobs_without_a_change() {
    let place = Place::new();
    let mut server = place.start();
    let job = server.api().create_manual("kept", "true");
    wait_count(&place, "jobs", 1);
    let token = token(&server.api(), "kept");
    server.stop();
    fs::remove_file(place.path("data/chrono-flow.sqlite")).unwrap();
    let server = place.start();
    wait_count(&place, "settings", 2);
    wait_count(&place, "jobs", 1);
    lose_ledger(&place, server);
    let server = place.start();
    assert_eq!((status(&server.api(), &token), server.api().get(&format!("/jobs/{}", job["id"])).status), (200, 200));
}

/// Leaves a database as `restore` does for a backup that is ten minutes old. Its job fires every second and catches up, and five of its
/// runs were open at the backup. Returns the job and the time of the backup.
fn restored(place: &Place, inbox: &Inbox, is_on_hold: bool) -> (Value, i64) {
    let server = place.start_with(&["--private-targets"], &[]);
    let api = server.api();
    let command = Witness::new(place).command("w end");
    let job = api.create(json!({"name": "tick", "schedule": "0 0 29 2 *", "command": command, "catch_up": "all", "overlap": "allow"}));
    api.call("PUT", "/targets/ops", &[], Some(&json!({"kind": "webhook", "url": inbox.url()}).to_string())).expect(201);
    let rules = json!({"notify": {"to": ["ops"]}, "cluster_to": ["ops"], "heartbeat_url": inbox.url()});
    api.call("PUT", "/notifications", &[], Some(&rules.to_string())).expect(200);
    wait_count(place, "settings", 3);
    wait_count(place, "jobs", 1);
    eventually("the original calls its monitor", || inbox.letters().pop());
    lose_ledger(place, server);
    let backup_ms = now_ms() / 1_000 * 1_000 - 600_000;
    let from_ms = backup_ms - 5_000;
    let older = format!("SET spec = replace(spec, '0 0 29 2 *', '* * * * * *'), effective_from = {from_ms}, created_at = {from_ms}");
    database(place).execute_batch(&format!("UPDATE jobs {older}; UPDATE job_revisions {older}; UPDATE due SET up_to = {from_ms}")).unwrap();
    database(place).execute("INSERT INTO restored VALUES (?1, ?2)", (backup_ms, is_on_hold)).unwrap();
    (job, backup_ms)
}

fn why(api: &Api, job: &Value, at_ms: i64) -> String {
    api.get(&format!("/jobs/{}/explain?at={}", job["id"], instant(at_ms))).expect(200)["answer"].to_string()
}

/// The job runs again, and every fire up to `resumed_ms` is recorded as unknown.
fn check_resumed(place: &Place, api: &Api, job: &Value, backup_ms: i64, resumed_ms: i64) {
    let starts = Witness::new(place).wait_starts(job, 2);
    assert!(starts.iter().all(|start| start.at_ms > resumed_ms), "caught up: {starts:?}");
    wait_count(place, "runs WHERE reason = 'unknown'", 1 + 5);
    assert!(why(api, job, backup_ms + 1_000).contains("It is unknown whether it ran"));
    wait_count(place, &format!("fates WHERE due <> skipped AND step < {}", resumed_ms / 300_000), 0);
    assert_eq!(api.get("/fates").expect(200)["unexplained"], json!([]));
    wait_count(place, "restored", 0);
}

#[test]
fn a_restored_server_does_nothing_until_it_is_resumed_and_catches_nothing_up() {
    let (place, inbox) = (Place::new(), Inbox::new(Manner::Answers(200)));
    let (job, backup_ms) = restored(&place, &inbox, true);
    let letters = inbox.letters().len();
    lose_ledger(&place, place.start());
    place.start().kill();
    let server = place.start_with(&["--private-targets"], &[("CHRONO_FLOW_TROUBLE_LASTS_MS", "1")]);
    let api = server.api();
    assert!(trouble(&api, "on_hold").is_some() && api.get("/metrics").text.contains("chrono_flow_on_hold 1"));
    assert!(why(&api, &job, backup_ms + 1_000).contains("on hold"));
    for path in [&format!("/jobs/{}/run", job["id"]), "/targets/ops/test"] {
        assert!(api.call("POST", path, &[], None).expect(409).to_string().contains("cluster resume"));
    }
    wait_until_ms(now_ms() + 5_000);
    assert_eq!((api.runs(), api.get("/workers").expect(200), inbox.letters().len()), (Vec::new(), json!([]), letters));

    let resumed_ms = now_ms();
    api.call("POST", "/cluster/resume", &[], None).expect(200);
    api.call("POST", "/cluster/resume", &[], None).expect(409);
    assert_eq!(api.get("/audit").expect(200)[0]["action"], "resume_cluster");
    check_resumed(&place, &api, &job, backup_ms, resumed_ms);
}

#[test]
fn a_restore_without_a_hold_catches_nothing_up_either() {
    let (place, inbox) = (Place::new(), Inbox::new(Manner::Answers(200)));
    let (job, backup_ms) = restored(&place, &inbox, false);
    let (started_ms, server) = (now_ms(), place.start());
    check_resumed(&place, &server.api(), &job, backup_ms, started_ms);
}

#[test]
fn runs_that_are_open_at_a_backup_are_unknown_in_its_copy() {
    let place = Place::new();
    let server = place.start();
    let job = server.api().create(json!({"name": "long", "command": "sleep 600", "overlap": "queue_one"}));
    let runs = [(); 2].map(|()| server.api().run_now(&job, None));
    let admin = Admin::new(&place, server.address());
    admin.ok("backup file");
    admin.ok("restore file --data-dir copy");
    let since = |copy: &Server| copy.api().get("/cluster").expect(200)["troubles"][0]["since"].clone();
    let mut copy = place.start_in("copy");
    assert_eq!(runs.map(|run| copy.api().wait_ended(run["id"].as_str().unwrap()).reason), ["unknown"; 2]);
    assert!(copy.api().create(json!({"name": "new", "command": "true"}))["warnings"][0].as_str().unwrap().contains("on hold"));
    let first = since(&copy);
    copy.stop();
    assert_eq!(since(&place.start_in("copy")), first, "the hold keeps its beginning");
}
