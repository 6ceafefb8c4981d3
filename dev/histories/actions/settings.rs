//! Writes targets, folders, locks, policies, secrets, and the settings of workers.

use std::collections::BTreeMap;

use chrono_flow_ledger::{Command, Ledger, SecretCommand};
use chrono_flow_model::settings::{ACCOUNTS, ANNOUNCEMENTS, DRAINED, FOLDER, LOCK, POLICY, SECRET, TARGET, WORKER_LABELS};
use chrono_flow_model::worker::NAME_LABEL;
use chrono_flow_model::{Accounts, Announcements, Folder, Lock, Pause, Per, Policy, Target, TargetKind};
use serde::Serialize;
use serde_json::json;
use uuid::Uuid;

use super::{rights, specs};
use crate::world::{FOLDERS, HOUR_MS, LOCKS, TARGETS, WORKERS, World};

/// The kind of each of `TARGETS`.
const TARGET_KINDS: [TargetKind; 4] = [TargetKind::Slack, TargetKind::Email, TargetKind::Pagerduty, TargetKind::Healthchecks];

pub fn set(world: &mut World, kind: &str, key: &str, value: &impl Serialize) -> Command {
    let value = Some(serde_json::to_string(value).unwrap().into());
    Command::Put { request: world.dice.request(), kind: kind.into(), key: key.into(), value }
}

pub fn set_or_delete(world: &mut World, kind: &str, key: &str, value: &impl Serialize) -> Command {
    if world.dice.chance(75) {
        return set(world, kind, key, value);
    }
    Command::Put { request: world.dice.request(), kind: kind.into(), key: key.into(), value: None }
}

pub fn all_targets(world: &mut World, _: &Ledger, entry: &mut Vec<Command>) {
    if world.dice.chance(5) {
        return;
    }
    for (name, kind) in TARGETS.into_iter().zip(TARGET_KINDS) {
        entry.push(set(world, TARGET.name, name, &Target { kind, ..Target::default() }));
    }
}

pub fn target(world: &mut World, _: &Ledger, entry: &mut Vec<Command>) {
    let name = world.dice.pick(&TARGETS);
    let folders = world.dice.some_of(20, FOLDERS.map(Into::into));
    let target = Target { kind: world.dice.pick(&TARGET_KINDS), folders, ..Target::default() };
    entry.push(set_or_delete(world, TARGET.name, name, &target));
}

pub fn announcements(world: &mut World, ledger: &Ledger, entry: &mut Vec<Command>) {
    let mut announcements = Announcements { cluster_to: world.dice.some_of(40, TARGETS.map(Into::into)), ..Announcements::default() };
    if world.dice.chance(70) {
        announcements.notify = specs::rule(world, ledger);
    }
    entry.push(set(world, ANNOUNCEMENTS.name, "", &announcements));
}

pub fn folder(world: &mut World, ledger: &Ledger, entry: &mut Vec<Command>) {
    let mut folder = Folder::default();
    if world.dice.chance(40) {
        let until = world.dice.maybe(80, &[world.now - 5_000, world.now + 15_000, world.now + 40_000, world.now + HOUR_MS]);
        folder.pause = Some(Pause { reason: None, until });
    }
    if world.dice.chance(60) {
        folder.notify = specs::rule(world, ledger);
    }
    let path = world.dice.pick(&FOLDERS);
    entry.push(set_or_delete(world, FOLDER.name, path, &folder));
    rights::maybe_audit(world, entry);
}

pub fn all_locks(world: &mut World, _: &Ledger, entry: &mut Vec<Command>) {
    for name in world.dice.some_of(95, LOCKS) {
        let lock = invent_lock(world);
        entry.push(set(world, LOCK.name, name, &lock));
    }
}

pub fn lock(world: &mut World, _: &Ledger, entry: &mut Vec<Command>) {
    let name = world.dice.pick(&LOCKS);
    let lock = invent_lock(world);
    entry.push(set_or_delete(world, LOCK.name, name, &lock));
}

fn invent_lock(world: &mut World) -> Lock {
    Lock { max: world.dice.pick(&[1, 2]), per: world.dice.pick(&[Per::Cluster, Per::Worker]) }
}

pub fn policy(world: &mut World, _: &Ledger, entry: &mut Vec<Command>) {
    let dice = &mut world.dice;
    let label = dice.maybe(35, &[("zone", "east"), ("zone", "east"), (NAME_LABEL, "w-1")]);
    let policy = Policy {
        workers: BTreeMap::from_iter(label.map(|(name, value)| (name.into(), value.into()))),
        runs_max: dice.maybe(50, &[1, 2, 4]),
        jobs_max: dice.maybe(30, &[1, 3]),
        timers_max: dice.maybe(30, &[1, 3]),
        priority_max: dice.maybe(40, &[0]),
    };
    let path = dice.pick(&FOLDERS);
    entry.push(set_or_delete(world, POLICY.name, path, &policy));
}

pub fn of_worker(world: &mut World, ledger: &Ledger, entry: &mut Vec<Command>) {
    let worker = world.dice.pick(&WORKERS);
    if world.dice.chance(30) {
        entry.push(set_or_delete(world, DRAINED.name, worker, &0));
    }
    if world.dice.chance(70) {
        let zone = world.dice.maybe(85, &["east", "east", "west"]);
        entry.push(set_or_delete(world, WORKER_LABELS.name, &format!("{worker}/zone"), &zone));
    }
    if let Some(session) = world.dice.one_of(ledger.sessions()) {
        let rules = world.dice.some_of(50, [("a".into(), "batch".into())]);
        let accounts = Accounts { own: "chrono".into(), rules, containers: None };
        entry.push(set_or_delete(world, ACCOUNTS.name, &session.data_dir.to_string(), &accounts));
    }
}

pub fn secret(world: &mut World, _: &Ledger, entry: &mut Vec<Command>) {
    const PATH: &str = "a/password";
    let salts = [Uuid::from_u128(1), Uuid::from_u128(2)];
    let salt = world.dice.pick(&salts);
    let stored = json!({"changed_at": world.now, "changed_by": "ann", "salt": salt, "seals": ["00"]});
    if world.dice.chance(50) {
        entry.push(set_or_delete(world, SECRET.name, PATH, &stored));
    } else {
        entry.push(Command::Secret(SecretCommand::Reseal { path: PATH.into(), salt, text: stored.to_string() }));
    }
}
