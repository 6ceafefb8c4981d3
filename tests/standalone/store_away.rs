//! Tests without the database, which is locked by another process: everything continues, and nothing is missing afterwards.

use rusqlite::Connection;
use serde_json::json;

use crate::audit::{Span, Story, is_taken_back};
use crate::server::{Place, eventually, now_ms};
use crate::witness::Witness;

#[test]
fn while_the_database_is_away_jobs_fire_are_made_edited_and_run_and_the_record_is_whole_afterwards() {
    let place = Place::new();
    let witness = Witness::new(&place);
    let server = place.start();
    let api = server.api();
    let ticking = api.create(json!({"name": "ticking", "schedule": "* * * * * *", "command": witness.command("echo tick; w end")}));
    witness.wait_starts(&ticking, 1);

    let other = Connection::open(place.path("data/chrono-flow.sqlite")).expect("the database");
    other.busy_timeout(std::time::Duration::from_secs(20)).unwrap();
    other.execute_batch("BEGIN EXCLUSIVE").expect("a lock");
    let locked_ms = now_ms();
    let made = api.create(json!({"name": "made meanwhile", "schedule": "* * * * * *", "command": witness.command("w end")}));
    let edited = api.patch(&made, json!({"labels": {"edited": "yes"}}));
    api.run_now(&made, None);
    assert_eq!(api.get("/jobs?name=meanwhile").expect(200)[0]["revision"], 2);
    assert_eq!(api.get("/jobs?label=edited").expect(200)[0]["revision"], 2);
    eventually("fires go on", || (witness.starts_of(&ticking).iter().filter(|line| line.at_ms > locked_ms).count() >= 5).then_some(()));
    // Reads still work, even for new runs.
    let newest = witness.starts_of(&ticking).pop().unwrap().run;
    assert_eq!(api.wait_ended(&newest).state, "succeeded");
    assert_eq!(api.output(&newest), "tick\n");
    assert_eq!(api.get("/jobs").expect(200)[0]["name"], "ticking");
    other.execute_batch("ROLLBACK").unwrap();
    drop(other);

    let paused = api.patch(&ticking, json!({"is_enabled": false}));
    let other_paused = api.patch(&made, json!({"is_enabled": false}));
    let (rows, lines) = (api.wait_settled(), witness.lines());
    let fates = Story::of(&ticking, &rows, &lines).check(&[Span::between(1, &ticking, &paused)]);
    assert!(fates.values().all(|fate| fate.0 == "succeeded" || is_taken_back(fate)), "{fates:?}");
    Story::of(&made, &rows, &lines).check(&[Span::between(1, &made, &edited), Span::between(1, &edited, &other_paused)]);
    // The database itself has the same history.
    let store = Connection::open(place.path("data/chrono-flow.sqlite")).unwrap();
    let count = |query: &str| store.query_row(query, [], |row| row.get::<_, i64>(0)).unwrap();
    eventually("the database has it all", || (count("SELECT count(*) FROM runs") == rows.len() as i64).then_some(()));
    eventually("with every revision", || (count("SELECT count(*) FROM job_revisions") == 5).then_some(()));
    for row in rows.iter().filter(|row| !row.is_skipped() && row.job == 1) {
        assert_eq!(api.output(&row.id), "tick\n");
    }
}
