//! Stores and tests notification targets, and checks the names of targets in jobs, folders and rules.

use std::time::Duration;

use async_trait::async_trait;
use tokio::time::Instant;
use uuid::Uuid;

use crate::engine::api::{EngineError, Notifications, NotificationsApi, NotificationsChange, Requester};
use crate::engine::driver::state::shared::{EngineHandle, EngineState};
use crate::engine::query::namers::NamerIndex;
use crate::ledger::{ANNOUNCEMENTS, Ledger, TARGET};
use crate::model::jobs::namer::{self, Namer};
use crate::model::notifications::target;
use crate::model::{Target, limits};
use crate::notify;
use crate::os::lock::Locked;

/// The pause between checks for names that reach no target. If a check takes long, the pause is this many times longer, up to a limit.
const LOOK: Duration = Duration::from_secs(1);
const REST: u32 = 50;
const REST_MAX: Duration = Duration::from_secs(30);
/// A new cluster raises its level within this time.
const LEVEL_WAIT: Duration = Duration::from_secs(3);
const LEVEL_LOOK: Duration = Duration::from_millis(20);

#[async_trait]
impl NotificationsApi for EngineHandle {
    fn notifications(&self) -> Notifications {
        self.inner.notifications()
    }

    async fn change_notifications(&self, change: NotificationsChange, requester: Requester) -> Result<(), EngineError> {
        let name = match change {
            NotificationsChange::Target { name, target: Some(target) } => return self.inner.set_target(&name, &target, requester).await,
            NotificationsChange::Announcements(all) => {
                let of_jobs = |ledger: &Ledger| ledger.announcements().notify.to;
                self.inner.check_targets(Namer::AllJobs, all.notify.to.as_deref(), of_jobs).await?;
                self.inner.check_targets(Namer::Cluster, Some(&all.cluster_to), |ledger| Some(ledger.announcements().cluster_to)).await?;
                return self.inner.change_setting(ANNOUNCEMENTS, "", Some(&all), "set_notifications", requester).await;
            }
            NotificationsChange::Target { name, target: None } => name,
            NotificationsChange::DeleteUnnamed { name } => {
                let wanted = name.clone();
                let by =
                    self.inner.look_aside(self.inner.shared.ledger(), move |ledger| NamerIndex::default().namers(ledger, &wanted)).await;
                if by.count > 0 {
                    return Err(EngineError::TargetNamed { name, by });
                }
                name
            }
        };
        self.inner.change_setting(TARGET, &name, None::<&Target>, "delete_target", requester).await
    }

    /// Sends the message from this controller.
    async fn test_target(&self, name: &str, requester: Requester) -> Result<(), EngineError> {
        let ledger = self.inner.shared.ledger();
        let target = ledger.target(name).ok_or_else(|| EngineError::Conflict(format!("there is no target `{name}`")))?;
        let letter = notify::test(Uuid::new_v4(), self.inner.clock.wall(), name, self.inner.mailer.settings.public_url.as_deref());
        let sent = self.inner.hand_over(&ledger, &target, &letter, &requester, "a test").await;
        self.inner.note_done(&requester, "test_target", name.to_owned()).await;
        sent.map_err(|failure| EngineError::Conflict(format!("the target `{name}` has not accepted the message: {failure}")))
    }
}

impl EngineState {
    fn notifications(&self) -> Notifications {
        let ledger = self.shared.ledger();
        let targets = ledger.targets().map(|(name, target)| (name.to_owned(), target, ledger.standing(name))).collect();
        Notifications { targets, announcements: ledger.announcements() }
    }

    async fn set_target(&self, name: &str, target: &Target, requester: Requester) -> Result<(), EngineError> {
        let ledger = self.shared.ledger();
        if ledger.target(name).is_none() && ledger.targets().count() >= limits::TARGETS_MAX {
            let why = format!("there are already {} targets, which is the limit. Delete some", limits::TARGETS_MAX);
            return Err(EngineError::Conflict(why));
        }
        // An older controller would ignore the limit.
        let (needs, until) = (target::LIMITS_LEVEL, Instant::now() + LEVEL_WAIT);
        while !target.folders.is_empty() && self.shared.ledger().level() < needs {
            if Instant::now() >= until {
                return Err(EngineError::Conflict(format!(
                    "`folders` needs a newer version on all controllers (level {needs}, the cluster has {}). Upgrade and start all of them",
                    self.shared.ledger().level()
                )));
            }
            tokio::time::sleep(LEVEL_LOOK).await;
        }
        self.change_setting(TARGET, name, Some(target), "set_target", requester).await
    }

    /// Refuses names that a change adds, if their targets don't exist or don't serve the namer. `old` reads the names before the change.
    pub async fn check_targets(
        &self,
        namer: Namer,
        new: Option<&[Box<str>]>,
        old: impl Fn(&Ledger) -> Option<Vec<Box<str>>>,
    ) -> Result<(), EngineError> {
        let check = || {
            let added = namer::added(new, old(&self.shared.ledger()).as_deref());
            let targets = if added.is_empty() { Vec::new() } else { self.notifications().targets };
            added.into_iter().try_for_each(|name| namer.choose(name, &targets).map(drop))
        };
        if new.is_none() || check().is_ok() {
            return Ok(());
        }
        // Another controller may have just created the target.
        self.catch_up().await;
        check().map_err(EngineError::Conflict)
    }
}

/// Keeps the list of names that reach no target up to date, for the troubles of the cluster.
pub async fn watch(inner: &EngineState) {
    let mut index = NamerIndex::default();
    loop {
        let began = Instant::now();
        let look = move |ledger: &Ledger| (index.unreached(ledger), index);
        let (unreached, updated) = inner.look_aside(inner.shared.ledger(), look).await;
        index = updated;
        *inner.trouble_facts.unreached.locked() = unreached;
        tokio::time::sleep((began.elapsed() * REST).clamp(LOOK, REST_MAX)).await;
    }
}
