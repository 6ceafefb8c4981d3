//! Data of a newer version is refused as such. It is never called damaged, never causes a panic, and stays as it is.

use std::collections::BTreeMap;
use std::fs;
use std::time::Duration;

use chrono_flow::consensus::{self, NoPeers, NodeConfig, StateMachine, Status, StoredLog};
use chrono_flow::ledger::{Command, encode_entry};

use crate::stored::{Standalone, Stored, releases};
use crate::wait::eventually;

const JOURNAL: &str = "worker/journal-0000000001";

fn of_last_release() -> Standalone {
    Standalone::with(&Stored::of(releases().pop().unwrap()))
}

#[track_caller]
fn check_refused(standalone: &mut Standalone, what: &str) {
    let log = standalone.refusal();
    let last = log.lines().rfind(|line| line.contains("ERROR")).unwrap_or_default();
    assert!(last.contains("newer version") && last.contains(what), "{what}: {last}");
    assert!(!["damaged", "corrupt", "is ready"].iter().any(|word| log.contains(word)), "{what}");
}

/// Changes a file as a newer version would write it.
#[track_caller]
fn check_file(file: &str, change: impl FnOnce(&mut Vec<u8>)) {
    let mut standalone = of_last_release();
    let path = standalone.path(file);
    let mut bytes = fs::read(&path).unwrap_or_default();
    change(&mut bytes);
    fs::create_dir_all(path.parent().unwrap()).unwrap();
    fs::write(&path, &bytes).unwrap();
    check_refused(&mut standalone, file);
    assert!(fs::read(&path).unwrap() == bytes, "{file} has changed");
}

fn replace(bytes: &mut Vec<u8>, old: &str, new: &str) {
    *bytes = String::from_utf8_lossy(bytes).replace(old, new).into_bytes();
}

#[test]
fn files_of_a_newer_version_are_named_as_such() {
    check_file(JOURNAL, |bytes| bytes[8] = 99);
    check_file(JOURNAL, |bytes| {
        let record = [99, 1, 2];
        bytes.extend([&3u32.to_le_bytes()[..], &crc32fast::hash(&record).to_le_bytes(), &record].concat());
    });
    check_file("worker/worker.id", |bytes| replace(bytes, "worker 1", "worker 99"));
    check_file("worker/spool/01a2af2c-5198-7ab4-8bab-73a30530bb67.out", |bytes| {
        bytes.extend(b"CFSPOOL\n\x63");
        bytes.resize(60, 0);
        bytes.extend(crc32fast::hash(bytes).to_le_bytes());
    });
    check_file("raft/identity", |bytes| replace(bytes, "format 1", "format 99"));
    // Each of the two commit slots of redb begins with its format.
    check_file("raft/log.redb", |bytes| (bytes[64], bytes[192]) = (99, 99));
}

#[test]
fn a_newer_schema_is_named_as_such() {
    let mut standalone = of_last_release();
    let database = rusqlite::Connection::open(standalone.path("chrono-flow.sqlite")).unwrap();
    database.execute("INSERT INTO refinery_schema_history VALUES (999, 'later', '2030-01-01T00:00:00Z', '1')", []).unwrap();
    drop(database);
    check_refused(&mut standalone, "schema 999");
}

/// The state machine of a newer version. Its snapshots have a later format.
struct Later;

impl StateMachine for Later {
    type Outcome = ();
    fn apply(&mut self, _: u64, _: u64, _: &[u8]) {}
    fn snapshot(&self) -> Box<dyn FnOnce() -> Vec<u8> + Send> {
        Box::new(|| vec![99, 1, 2])
    }
    fn restore(&mut self, _: u64, _: &[u8]) -> Result<(), String> {
        Ok(())
    }
    fn publish(&mut self, _: &Status) {}
}

/// Commits an entry to the log, as a newer version would.
fn commit(standalone: &Standalone, entry: Vec<u8>, takes_snapshot: bool) {
    let dir = standalone.path("raft");
    let cluster = consensus::describe(&dir).unwrap().unwrap().cluster_id;
    let mut config = NodeConfig::new(1, dir.clone(), cluster, BTreeMap::from([(1, "here".to_owned())]));
    if takes_snapshot {
        config.limits.snapshot_entries = 1;
    }
    let runtime = tokio::runtime::Runtime::new().unwrap();
    eventually("the log has it", || {
        let node = consensus::start(config.clone(), Later, NoPeers).unwrap();
        eventually("it is committed", || runtime.block_on(node.propose(entry.clone())).ok());
        // Another thread writes the snapshot.
        std::thread::sleep(Duration::from_millis(100));
        runtime.block_on(node.stop());
        (StoredLog::read(&dir)?.snapshot().unwrap().is_some() == takes_snapshot).then_some(())
    });
}

#[test]
fn entries_and_snapshots_of_a_newer_version_are_named_as_such() {
    let version = encode_entry(&[])[0];
    let entries = [
        (vec![version + 1, 0], false, "the entry has version"),
        (vec![version, 1, 127], false, "the entry can't be read"),
        (encode_entry(&[Command::Raise { level: 99 }]), false, "level 99"),
        (encode_entry(&[]), true, "the snapshot has version 99"),
    ];
    for (entry, takes_snapshot, what) in entries {
        let mut standalone = of_last_release();
        commit(&standalone, entry, takes_snapshot);
        check_refused(&mut standalone, what);
    }
}
