//! The editors of a folder set its secrets. They also see the names of those in the folders above, because their jobs can use them.

use chrono_flow_api::views::secrets::SecretInfo;
use chrono_flow_api::warnings::secrets::{file_wins, shared_user, target_secret_open};
use chrono_flow_interface::{EngineError, FlowError, Requester};
use chrono_flow_model::jobs::folder::{lies_in, split};
use chrono_flow_model::settings::SECRET;
use chrono_flow_model::{EnvValue, ErrorCode, JobSpec, Target, Warning};

use super::checks::Outcome;
use super::topics::SecretGuard;

impl SecretGuard<'_> {
    pub async fn secrets(&self) -> Vec<SecretInfo> {
        let mut secrets = self.engine.read_async(|engine| engine.secrets()).await;
        let own = self.edited_folders();
        let is_inherited = |path: &str| own.iter().any(|folder| split(path).0.is_empty() || lies_in(folder, split(path).0));
        secrets.retain(|secret| self.may_set_secret(&secret.path) || is_inherited(&secret.path));
        for secret in &mut secrets {
            if !self.may_set_secret(&secret.path) {
                secret.jobs.retain(|job| self.may_set_secret(job));
                secret.targets.clear();
            }
            secret.job_count = secret.jobs.len();
            secret.jobs.truncate(SecretInfo::JOBS_MAX);
        }
        secrets
    }

    /// The folders in the grants of the caller, if it may set their secrets.
    fn edited_folders(&self) -> Vec<Box<str>> {
        let folders = self.caller.rights.clone().into_grants().into_iter().filter_map(|grant| grant.folder);
        folders.filter(|folder| self.may_set_secret(&format!("{folder}/any"))).collect()
    }

    pub fn may_set_secret(&self, path: &str) -> bool {
        self.to_change(SECRET, path).is_ok()
    }

    /// The stored spelling of a path, and its secret if there is one. Refuses a caller who may not change it.
    pub async fn secret_to_change(&self, typed: &str) -> Outcome<(String, Option<SecretInfo>)> {
        self.for_cluster().catch_up().await;
        let all = self.secrets().await;
        let path = match split(typed) {
            (folder, name) if !folder.is_ascii() && all.iter().all(|it| it.path != typed) => {
                format!("{}/{name}", self.folder_meant(folder).await)
            }
            _ => typed.to_owned(),
        };
        self.to_change(SECRET, &path).map_err(|error| match (error, self.edited_folders().first()) {
            (EngineError::Forbidden(why), Some(folder)) if !path.contains('/') => {
                EngineError::Forbidden(format!("{why}. Did you mean `{folder}/{path}`?"))
            }
            (error, _) => error,
        })?;
        let found = all.into_iter().find(|secret| secret.path == path);
        Ok((path, found))
    }

    pub async fn set_secret(&self, path: &str, value: &str, requester: Requester) -> Outcome<()> {
        self.to_change(SECRET, path)?.set_secret(path, Some(value), requester).await
    }

    pub async fn delete_secret(&self, secret: &SecretInfo, is_forced: bool, requester: Requester) -> Outcome<()> {
        let engine = self.to_change(SECRET, &secret.path)?;
        let users = secret.users_in_words();
        if !is_forced && !users.is_empty() {
            let cause = format!("the secret `{}` is used by {users}", secret.path);
            return Err(FlowError::new(ErrorCode::SecretNamed, cause, "Change them first, or delete it with `force`").into());
        }
        engine.set_secret(&secret.path, None, requester).await
    }

    /// They name no other folder, because the caller may not see it.
    pub async fn secret_warnings(&self, path: &str) -> Vec<Warning> {
        let Ok(engine) = self.to_change(SECRET, path) else { return Vec::new() };
        let shared = shared_user(path, &engine.workers_exposing(path.to_owned()).await);
        let mut warnings = Vec::from_iter(file_wins(path, &engine.workers_with_file(path)).into_iter().chain(shared));
        // The target may have been set before its secret.
        let named = Some(EnvValue::Secret(path.to_owned()));
        let is_user = |target: &Target| target.owner.is_none() && (target.url == named || target.key == named);
        if self.caller.may_do_all()
            && self.for_notifications().notifications().targets.iter().any(|(_, target, _)| is_user(target))
            && self.can_jobs_read(path).await
        {
            warnings.push(target_secret_open(path));
        }
        warnings
    }

    /// The secrets of an admin's target that jobs can read. That of an owner shares the secrets of its folder by design.
    pub async fn open_secrets_of(&self, target: &Target) -> Vec<Warning> {
        let mut warnings = Vec::new();
        if target.owner.is_some() || !self.caller.may_do_all() {
            return warnings;
        }
        for (field, value) in [("url", &target.url), ("key", &target.key)] {
            if let Some(EnvValue::Secret(path)) = value
                && self.can_jobs_read(path).await
            {
                warnings.push(target_secret_open(path).at(field));
            }
        }
        warnings
    }

    async fn can_jobs_read(&self, path: &str) -> bool {
        let Ok(engine) = self.to_change(SECRET, path) else { return false };
        let is_stored = self.secrets().await.iter().any(|secret| secret.path == path);
        // No job gets a file that only controllers have.
        if !is_stored && engine.workers_with_file(path).is_empty() {
            return false;
        }
        let folder = split(path).0;
        folder.is_empty() || self.folders().await.unwrap_or_default().iter().any(|known| known.path == folder && known.jobs > 0)
    }

    /// The warning about a shared user, for the outermost secret in a folder.
    pub async fn exposure_in(&self, folder: &str) -> Option<Warning> {
        let paths = self.secrets().await.into_iter().map(|secret| secret.path);
        let path = paths.filter(|path| lies_in(path, folder)).min_by_key(|path| split(path).0.len())?;
        shared_user(&path, &self.to_change(SECRET, &path).ok()?.workers_exposing(path.clone()).await)
    }

    /// Only the editors of a job learn which secrets exist for it.
    pub fn secrets_instead_of(&self, job: &JobSpec, name: &str) -> Option<Vec<String>> {
        self.to_change(SECRET, &job.name).ok()?.secrets_instead_of(job, name)
    }
}
