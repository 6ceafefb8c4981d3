//! The invitation for the workers of a Compose stack. Controller 1 writes it into a volume, and the workers wait for it there.

use std::fs;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, Result};

use crate::config::{SecretConfig, WorkerConfig};
use crate::node::setup::host_name;
use chrono_flow_driver::EngineHandle;
use chrono_flow_interface::{ClockApi, ClusterApi, EngineError, Requester, WorkersApi};
use chrono_flow_model::time::DAY_MS;
use chrono_flow_model::{Invitation, WorkerId};
use chrono_flow_platform::os::new_file::NewFile;

const WORKERS: &str = "worker-*";
const USES: u32 = 1_000;
const VALID_MS: i64 = 3_650 * DAY_MS;
const LOOK_EVERY: Duration = Duration::from_millis(200);
const RETRY_AFTER: Duration = Duration::from_secs(2);

pub fn file(dir: &Path) -> PathBuf {
    dir.join("invitation/invitation")
}

/// The file with the host name of the container that has written the invitation.
fn author_file(dir: &Path) -> PathBuf {
    dir.join("invitation/author")
}

/// A new container may have a new cluster or a new secret. So it removes the invitation before the workers start, and they wait for a new
/// one. A mere restart keeps it: a worker with a new invitation must join again, and can't before its old lease has ended.
pub fn remove_if_outdated(dir: &Path) -> Result<()> {
    if fs::read_to_string(author_file(dir)).ok() == Some(host_name()) {
        return Ok(());
    }
    match fs::remove_file(file(dir)) {
        Err(error) if error.kind() != ErrorKind::NotFound => Err(error).with_context(|| format!("can't remove {}", file(dir).display())),
        _ => Ok(()),
    }
}

/// Writes an invitation if the volume has none. Retries until it succeeds.
pub async fn provide(dir: PathBuf, engine: EngineHandle) {
    let mut logged = String::new();
    while !file(&dir).exists() {
        // This fails while there is no leader, which needs no warning.
        if !engine.catch_up().await {
            tokio::time::sleep(LOOK_EVERY).await;
            continue;
        }
        if let Err(error) = invite(&dir, &engine).await {
            let warning = format!("can't invite the workers yet: {error:#}");
            if warning != logged {
                log::warn!("{warning}");
                logged = warning;
            }
            tokio::time::sleep(RETRY_AFTER).await;
        }
    }
}

async fn invite(dir: &Path, engine: &EngineHandle) -> Result<()> {
    // Comes first, so that a volume that can't be written does not fill the audit with invitations.
    NewFile::write(&author_file(dir), host_name().as_bytes()).with_context(|| format!("can't write {}", author_file(dir).display()))?;

    // Revokes the previous invitation. Workers that have joined by it stay.
    let requester = Requester { author: "compose.yaml".into(), address: "local".into(), key: None };
    match engine.revoke_worker(WorkerId(WORKERS.into()), requester.clone()).await {
        Ok(()) | Err(EngineError::NoSuchWorker) => {}
        Err(error) => return Err(error.into()),
    }

    let expires_at = engine.checked_now().await? + VALID_MS;
    let invitation = Invitation { worker: WORKERS.into(), uses_left: USES, expires_at, ..Invitation::default() };
    let text = engine.invite_worker(invitation, requester).await?;
    NewFile::write(&file(dir), format!("{text}\n").as_bytes()).with_context(|| format!("can't write {}", file(dir).display()))?;
    log::info!("the workers can join now: their invitation is in the volume `invitation`");
    Ok(())
}

/// Blocks until the invitation exists, unless the worker has got another one.
pub fn wait(dir: &Path, worker: &WorkerConfig) {
    let file = file(dir);
    if worker.invitation != SecretConfig::File(file.clone()) || file.exists() {
        return;
    }
    log::info!("waiting for an invitation from chrono-controller-1");
    while !file.exists() {
        std::thread::sleep(LOOK_EVERY);
    }
}
