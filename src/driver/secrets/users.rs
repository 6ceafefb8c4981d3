//! Lists the stored secrets with the jobs and targets that name them. Pure.

use std::collections::{BTreeMap, BTreeSet};

use chrono_flow_interface::SecretInfo;
use chrono_flow_ledger::Ledger;
use chrono_flow_model::secrets::StoredSecret;
use chrono_flow_model::settings::{SECRET, TARGET};
use chrono_flow_model::{EnvValue, Target};

/// Reads all jobs, but parses only those that name a secret.
pub fn list(ledger: &Ledger) -> Vec<SecretInfo> {
    if !ledger.secrets().has_secrets() {
        return Vec::new();
    }
    let mut jobs = by_secret(
        ledger.all_jobs().values().flat_map(|job| ledger.secrets().secrets_of(job).into_iter().map(|path| (path, job.head().name))),
    );
    let of_targets = ledger.settings_of(TARGET.name).flat_map(|(name, _)| {
        ledger.target(name).into_iter().flat_map(|target| secrets_of_target(ledger, &target)).map(move |path| (path, name))
    });
    let of_heartbeat = name_in(ledger.announcements().heartbeat_url.as_ref()).map(|path| (path, "heartbeat_url"));
    let mut targets = by_secret(of_targets.chain(of_heartbeat));
    let info = |(path, _): (&str, _)| {
        let StoredSecret { changed_at, changed_by, .. } = ledger.value(SECRET, path)?;
        let jobs = Vec::from_iter(jobs.remove(path).unwrap_or_default());
        let targets = Vec::from_iter(targets.remove(path).unwrap_or_default());
        Some(SecretInfo { path: path.to_owned(), changed_at, changed_by, job_count: jobs.len(), jobs, targets })
    };
    ledger.settings_of(SECRET.name).filter_map(info).collect()
}

fn by_secret<'a>(uses: impl Iterator<Item = (String, &'a str)>) -> BTreeMap<String, BTreeSet<String>> {
    let mut users: BTreeMap<String, BTreeSet<String>> = BTreeMap::new();
    for (path, user) in uses {
        users.entry(path).or_default().insert(user.to_owned());
    }
    users
}

/// The paths of the secrets that a target would open.
fn secrets_of_target(ledger: &Ledger, target: &Target) -> Vec<String> {
    let nearest = |name: String| target.secret_paths(&name).into_iter().find(|path| ledger.secrets().has_secret(path));
    [&target.url, &target.key].into_iter().filter_map(|value| nearest(name_in(value.as_ref())?)).collect()
}

fn name_in(value: Option<&EnvValue>) -> Option<String> {
    if let EnvValue::Secret(name) = value? { Some(name.clone()) } else { None }
}
