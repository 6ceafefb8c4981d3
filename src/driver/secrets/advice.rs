//! The facts for the warnings about secrets. They depend on the workers of this moment, so in doubt there is no warning.

use std::collections::BTreeSet;

use crate::state::shared::EngineState;
use chrono_flow_ledger::{Ledger, Session};
use chrono_flow_model::jobs::folder::{folders_of, lies_in, split};
use chrono_flow_model::secrets::places;
use chrono_flow_model::settings::SECRET;
use chrono_flow_model::{FolderInfo, JobSpec, WorkerId, WorkerInfo};

/// A warning names this many workers.
pub const NAMED_MAX: usize = 5;
/// The candidates for a mistyped name: on each side of it in a folder, and in all folders.
const NEIGHBOURS_MAX: usize = 32;
const SUGGESTED_MAX: usize = 128;

/// If a job surely finds no secret with this name: the paths of some stored ones that it would find.
pub fn instead_of(inner: &EngineState, job: &JobSpec, name: &str) -> Option<Vec<String>> {
    let ledger = inner.shared.current();
    let paths = Vec::from_iter(places(&job.name, name));
    if paths.iter().any(|path| ledger.secrets().has_secret(path)) || inner.volatile.workers.may_have_secret_file(&paths) {
        return None;
    }
    // A worker that is away, or that has yet to come, may bring the file.
    let mut workers = inner.volatile.workers.list(&ledger, inner.is_led(), inner.clock.boot_ms());
    workers.retain(|worker| worker.matches(job) && worker.runs_kind_of(job));
    if workers.is_empty() || !workers.iter().all(WorkerInfo::is_connected) {
        return None;
    }
    Some(paths.iter().flat_map(|path| neighbours(&ledger, path)).take(SUGGESTED_MAX).map(str::to_owned).collect())
}

/// The secrets of the same folder that are next to a path in the alphabet. A typo seldom moves a name far, and a batch can ask for
/// thousands of names, so this does not visit all secrets.
fn neighbours<'a>(ledger: &'a Ledger, path: &str) -> Vec<&'a str> {
    let folder = split(path).0;
    let place: (Box<str>, Box<str>) = (SECRET.name.into(), path.into());
    let before = ledger.all_settings().range(..place.clone()).rev().take(NEIGHBOURS_MAX);
    let after = ledger.all_settings().range(place..).take(NEIGHBOURS_MAX);
    let near = before.chain(after).filter(|((kind, path), _)| **kind == *SECRET.name && split(path).0 == folder);
    near.map(|((_, path), _)| &**path).collect()
}

/// The workers on which the folder of a secret shares a user with another top folder. The selectors of jobs don't count, because their
/// editors can change them.
pub fn workers_exposing(ledger: &Ledger, path: &str, folders: &[FolderInfo]) -> Vec<WorkerId> {
    let Some(team) = folders_of(path).last() else { return Vec::new() };
    let jobs = Vec::from_iter(folders.iter().map(|folder| format!("{}/job", folder.path)).chain([path.to_owned()]));
    let is_shared = |session: &Session| {
        // A worker of an earlier release gets no stored secrets. Containers can't read those of each other.
        let Some(accounts) = ledger.workers().accounts_of(session).filter(|accounts| accounts.run_commands()) else { return false };
        let invited = ledger.invited_worker(&session.worker);
        let can_land =
            |job: &&String| invited.as_ref().is_none_or(|it| it.limits.allow(job)) && ledger.workers().allows_worker(job, &session.worker);
        let own = jobs.iter().filter(|job| lies_in(job, split(path).0)).filter(can_land);
        let users = BTreeSet::from_iter(own.flat_map(|job| accounts.users_of(job)));
        let others = jobs.iter().filter(|job| !lies_in(job, team)).filter(can_land);
        !users.is_empty() && others.flat_map(|job| accounts.users_of(job)).any(|user| users.contains(user))
    };
    ledger.sessions().filter(|session| is_shared(session)).map(|session| session.worker.clone()).take(NAMED_MAX).collect()
}
