//! Stores and tests notification targets, and checks the names of targets in jobs, folders and rules.

use std::time::Duration;

use async_trait::async_trait;
use tokio::time::Instant;
use uuid::Uuid;

use crate::notify::{self, Delivered, Progress, Setback};
use crate::state::shared::{EngineHandle, EngineState, Unreached};
use chrono_flow_engine::query::namers::NamerIndex;
use chrono_flow_engine::query::occurrences::deadlines;
use chrono_flow_engine::query::recorded::ON_HOLD;
use chrono_flow_engine::query::target_health;
use chrono_flow_interface::{DeadlineQuery, EngineError, Notifications, NotificationsApi, NotificationsChange, Requester};
use chrono_flow_ledger::{Command, Ledger, Request};
use chrono_flow_model::jobs::namer::{self, Namer};
use chrono_flow_model::level::{OCCURRENCES, TEAMS};
use chrono_flow_model::notifications::health::{Condition, Health};
use chrono_flow_model::notifications::target;
use chrono_flow_model::rights::audit_object::of_owner;
use chrono_flow_model::settings::{ANNOUNCEMENTS, HEALTH, TARGET};
use chrono_flow_model::{Deadline, JobId, Notify, Target, TargetKind};
use chrono_flow_platform::os::lock::Locked;

/// The pause between checks for names that reach no target. If a check takes long, the pause is this many times longer, up to a limit.
const LOOK: Duration = Duration::from_secs(1);
const REST: u32 = 50;
const REST_MAX: Duration = Duration::from_secs(30);
/// A new cluster raises its level within this time.
const LEVEL_WAIT: Duration = Duration::from_secs(3);
const LEVEL_LOOK: Duration = Duration::from_millis(20);
/// The timeout of a test. A mail server may take longer than a client waits.
const TEST_MAX: Duration = Duration::from_secs(35);

#[async_trait]
impl NotificationsApi for EngineHandle {
    fn notifications(&self) -> Notifications {
        self.inner.notifications()
    }

    async fn deadlines(&self, query: DeadlineQuery) -> Vec<Deadline> {
        if self.inner.shared.current().watches().iter().next().is_none() {
            return Vec::new();
        }
        let now = self.inner.clock.wall();
        self.inner.look_aside(self.inner.shared.ledger(), move |ledger| deadlines::list(ledger, &query, now)).await
    }

    fn deadline(&self, job: JobId) -> Option<Deadline> {
        deadlines::of_job(&self.inner.shared.current(), job, self.inner.clock.wall())
    }

    async fn change_notifications(&self, change: NotificationsChange, requester: Requester) -> Result<(), EngineError> {
        let name = match change {
            NotificationsChange::Target { name, target: Some(target) } => return self.inner.set_target(&name, &target, requester).await,
            NotificationsChange::Announcements(all) => {
                self.inner.check_level_of_rule(&all.notify).await?;
                let of_jobs = |ledger: &Ledger| ledger.announcements().notify.to;
                self.inner.check_targets(Namer::AllJobs, all.notify.to.as_deref(), of_jobs).await?;
                self.inner.check_targets(Namer::Cluster, Some(&all.cluster_to), |ledger| Some(ledger.announcements().cluster_to)).await?;
                return self.inner.change_setting(ANNOUNCEMENTS, "", Some(&all), requester).await;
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
        self.inner.put_target(&name, None, Some(put_health(&name, None)), &requester).await
    }

    /// Sends the message from this controller, and records the result as the health of the target.
    async fn test_target(&self, name: &str, requester: Requester) -> Result<(), EngineError> {
        let ledger = self.inner.shared.ledger();
        let target = ledger.target(name).ok_or_else(|| EngineError::Conflict(format!("there is no target `{name}`")))?;
        if ledger.on_hold_since().is_some() {
            return Err(EngineError::Conflict(ON_HOLD.into()));
        }
        let letter = notify::test(Uuid::new_v4(), self.inner.clock.wall(), name, self.inner.mailer.settings.public_url.as_deref());
        let sending = async {
            match target.kind {
                TargetKind::Job => self.inner.trigger_for(&target, &letter, &requester, "a test").await.map(|_| Delivered::Fully),
                _ => self.inner.attempt_delivery(&target, &letter, &mut Progress::default()).await,
            }
        };
        let late = |_| Err(Setback::away(format!("no response within {} s", TEST_MAX.as_secs())));
        let (condition, why) = match tokio::time::timeout(TEST_MAX, sending).await.unwrap_or_else(late) {
            Ok(Delivered::Fully | Delivered::Needless) => (Condition::Works, None),
            Ok(Delivered::Partly { why, .. }) => (Condition::Partial, Some(why)),
            Err(setback) => (Condition::Fails, Some(setback.why)),
        };
        let health = Health { is_tested: condition != Condition::Fails, ..Health::new(condition, self.inner.clock.wall(), why.clone()) };
        if self.inner.shared.current().setting(TARGET.name, name) == ledger.setting(TARGET.name, name)
            && let Err(error) = self.inner.propose(put_health(name, Some(&health))).await
        {
            log::warn!("can't record the test of the target `{name}`: {error}");
        }
        self.inner.note_done(&requester, "test_target", of_owner(name, target.owner.as_deref())).await;
        let what = if condition == Condition::Partial { "has accepted the message only in part" } else { "has not accepted the message" };
        why.map_or(Ok(()), |why| Err(EngineError::Conflict(format!("the target `{name}` {what}: {why}"))))
    }
}

impl EngineState {
    fn notifications(&self) -> Notifications {
        let ledger = self.shared.ledger();
        let targets = ledger.targets().map(|(name, target)| (name.to_owned(), target, target_health::state(&ledger, name))).collect();
        Notifications { targets, announcements: ledger.announcements() }
    }

    /// Refuses a field of a setting that an older controller would ignore.
    pub(super) async fn need_level(&self, field: &str, needs: u32) -> Result<(), EngineError> {
        let until = Instant::now() + LEVEL_WAIT;
        while self.shared.current().level() < needs {
            if Instant::now() >= until {
                return Err(EngineError::Conflict(format!(
                    "`{field}` needs a newer version on all controllers (level {needs}, the cluster has {}). Upgrade and start all of them",
                    self.shared.current().level()
                )));
            }
            tokio::time::sleep(LEVEL_LOOK).await;
        }
        Ok(())
    }

    pub(super) async fn check_level_of_rule(&self, notify: &Notify) -> Result<(), EngineError> {
        if let Some(field) = notify.field_of_level_7() { self.need_level(field, OCCURRENCES).await } else { Ok(()) }
    }

    async fn set_target(&self, name: &str, target: &Target, requester: Requester) -> Result<(), EngineError> {
        let ledger = self.shared.ledger();
        let others = Vec::from_iter(ledger.targets().filter(|(known, _)| *known != name).map(|(_, other)| other));
        target.check_room(others.iter()).map_err(EngineError::Conflict)?;
        if target.owner.is_some() {
            self.need_level("owner", TEAMS).await?;
            // These rules keep the name of a deleted target, and messages about the cluster tell of all teams.
            let all = ledger.announcements();
            if all.cluster_to.iter().chain(all.notify.to.iter().flatten()).any(|named| **named == *name) {
                return Err(EngineError::Conflict(format!(
                    "a rule for the whole cluster names `{name}`, so it can't be an owner's target"
                )));
            }
        }
        if !target.folders.is_empty() {
            self.need_level("folders", target::LIMITS_LEVEL).await?;
        }
        // The old health still applies if messages take the same way.
        let way = |target: &Target| Target { output_lines: 0, folders: Vec::new(), ..target.clone() };
        let now = self.clock.wall();
        let health = target_health::of_job(&ledger, target, now).unwrap_or(Health::new(Condition::Untested, now, None));
        let is_same = ledger.target(name).is_some_and(|old| way(&old) == way(target));
        self.put_target(name, Some(target), (!is_same).then(|| put_health(name, Some(&health))), &requester).await
    }

    /// Stores or deletes a target, together with its health.
    async fn put_target(
        &self,
        name: &str,
        target: Option<&Target>,
        health: Option<Command>,
        requester: &Requester,
    ) -> Result<(), EngineError> {
        let owner = self.shared.current().target(name).and_then(|old| old.owner).or_else(|| target?.owner.clone());
        let audit = self.audited(requester, TARGET.writer.action(target.is_some()), of_owner(name, owner.as_deref()));
        self.keep([self.put(TARGET, name, target, requester)?].into_iter().chain(audit).chain(health).collect()).await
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

/// The command that stores or removes the health of a target.
pub(crate) fn put_health(target: &str, health: Option<&Health>) -> Command {
    let request = || Request { id: Uuid::new_v4(), is_named: false };
    Command::put(request(), HEALTH, target, health).unwrap_or_else(|_| Command::unset(request(), HEALTH, target))
}

/// Keeps the list of names that reach no target up to date, for the troubles of the cluster.
pub async fn watch(inner: &EngineState) {
    let (mut index, mut seen) = (NamerIndex::default(), None);
    loop {
        let (began, applied) = (Instant::now(), inner.shared.current().applied());
        if seen.replace(applied) != Some(applied) {
            let look = move |ledger: &Ledger| {
                let unreached = index.unreached(ledger);
                let by = unreached.iter().map(|(target, _)| (target.clone(), index.refused_by(ledger, target))).collect();
                (Unreached { reasons: unreached, by }, index)
            };
            let (unreached, updated) = inner.look_aside(inner.shared.ledger(), look).await;
            index = updated;
            *inner.trouble_facts.unreached.locked() = unreached;
        }
        inner.clock.rest((began.elapsed() * REST).clamp(LOOK, REST_MAX)).await;
    }
}
