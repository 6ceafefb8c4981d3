//! Promises about the audit: records don't change, and manipulations are noticed.

use chrono_flow_model::{AuditRecord, RunId, UnixMs};
use chrono_flow_store::{AUDIT_OF_FOLDER_MAX, HistoryReader, HistoryWriter};

use super::{Harness, open_fresh};

pub async fn the_audit_reads_back_newest_first_and_shows_tampering<H: Harness>() {
    let (harness, store) = open_fresh::<H>().await;
    let mut written: Vec<AuditRecord> = Vec::new();
    let (run, other) = (RunId::at(UnixMs(7), 1), RunId::at(UnixMs(7), 2));
    let done = [
        ("run_job", format!("job 1 a b, run {run}")),
        ("cancel_run", run.to_string()),
        ("cancel_run", other.to_string()),
        ("", run.to_string()),
    ];
    for ((ledger, number), (action, object)) in [(1, 1), (1, 2), (1, 3), (2, 1)].into_iter().zip(done) {
        let previous = written.last().filter(|_| number > 1).map_or(String::new(), |last| last.hash.to_string());
        let record = AuditRecord {
            ledger,
            number,
            at: UnixMs(7),
            actor: "alice\0\u{1A}".into(),
            changed: vec!["env.A".into()],
            action: action.into(),
            object: object.into(),
            ..AuditRecord::default()
        };
        written.push(record.behind(&previous));
    }
    store.record_audit(written[..2].to_vec()).await.unwrap();
    store.record_audit(written.clone()).await.unwrap();
    assert_eq!(store.audit_of_run(run).await.unwrap(), written[..2]);
    written.reverse();
    assert_eq!(store.audit(None, 9).await.unwrap(), written);
    assert_eq!(store.audit(Some((1, 3)), 1).await.unwrap(), written[2..3]);
    assert_eq!(store.audit(Some((1, 1)), 9).await.unwrap(), []);

    harness.tamper("UPDATE audit SET record = replace(record, 'alice', 'bob') WHERE ledger = 1 AND number = 2").await;
    harness.tamper("UPDATE audit SET record = 'x' WHERE ledger = 1 AND number = 3").await;
    let whole: Vec<(u64, bool)> = store.audit(None, 9).await.unwrap().iter().map(|record| (record.number, record.is_whole())).collect();
    assert_eq!(whole, [(1, true), (3, false), (2, false), (1, true)]);
}

pub async fn the_audit_of_a_folder_has_the_nearest_records<H: Harness>() {
    let (_harness, store) = open_fresh::<H>().await;
    let record = |ledger: u64, number: u32, action: &str, object: &str| AuditRecord {
        ledger,
        number: number.into(),
        at: UnixMs(number.into()),
        action: action.into(),
        object: object.into(),
        ..AuditRecord::default()
    };
    let middle = AUDIT_OF_FOLDER_MAX + 1;
    let of_a: Vec<AuditRecord> = (1..=2 * middle).map(|number| record(1, number, "set_folder", "a // paused")).collect();
    let others = vec![
        record(2, 1, "set_folder", "a/b // not paused"),
        record(3, middle, "set_folder", "a/c // paused"),
        record(4, middle, "set_target", "a"),
    ];
    let expected = [&of_a[1..of_a.len() - 1], &others[..1]].concat();
    store.record_audit(of_a).await.unwrap();
    store.record_audit(others).await.unwrap();
    let mut found = store.audit_of_folders(&["a".to_owned(), "a/b".to_owned()], UnixMs(middle.into())).await.unwrap();
    found.sort_by_key(|record| (record.ledger, record.number));
    assert_eq!(found, expected);
}

pub async fn the_audit_of_a_run_has_its_repairs<H: Harness>() {
    let (_harness, store) = open_fresh::<H>().await;
    let run = RunId::at(UnixMs(7), 1);
    let repairs = [(1, "repeat_run"), (2, "mark_done")].map(|(number, action)| AuditRecord {
        number,
        action: action.into(),
        object: format!("job 1 a, due at {}, run {run}", run.instant()).into(),
        ..AuditRecord::default()
    });
    store.record_audit(repairs.to_vec()).await.unwrap();
    assert_eq!(store.audit_of_run(run).await.unwrap(), repairs);
}
