//! Restricts notification targets to those that the caller may use. Only admins change them, and see their secrets.

use chrono_flow_engine::api::{DeadlineQuery, EngineError, Notifications, NotificationsChange, Requester};
use chrono_flow_model::jobs::namer::{self, Namer};
use chrono_flow_model::settings::{ANNOUNCEMENTS, TARGET};
use chrono_flow_model::{Deadline, DeliveryState, JobId, Notify, Role, Target, TargetKind, Trouble};

use super::checks::{EngineGuard, Outcome};

impl EngineGuard {
    /// Authors of jobs must know the targets.
    pub fn notifications(&self) -> Notifications {
        if self.caller.rights.somewhere() < Some(Role::Editor) {
            return Notifications::default();
        }
        let all = self.engine.read(|engine| engine.notifications());
        if self.caller.may_do_all() { all } else { self.show_notifications(all) }
    }

    pub async fn change_notifications(&self, change: NotificationsChange, requester: Requester) -> Outcome<()> {
        let engine = match &change {
            NotificationsChange::Target { name, .. } | NotificationsChange::DeleteUnnamed { name } => self.to_change(TARGET, name)?,
            NotificationsChange::Announcements(_) => self.to_change(ANNOUNCEMENTS, "")?,
        };
        engine.change_notifications(change, requester).await
    }

    pub async fn deadlines(&self, folder: Option<String>, limit: usize) -> Outcome<Vec<Deadline>> {
        Ok(self.engine.get()?.deadlines(DeadlineQuery { folder, within: self.within(), limit }).await)
    }

    pub fn deadline(&self, job: JobId) -> Option<Deadline> {
        self.engine.read(|engine| engine.deadline(job)).filter(|_| self.sees(job))
    }

    pub async fn test_target(&self, name: &str, requester: Requester) -> Outcome<()> {
        self.as_admin()?.test_target(name, requester).await
    }

    /// Admins get the reason why a target fails. Teams learn only that one fails which they may use.
    pub(super) fn show_target_troubles(&self, troubles: &mut Vec<Trouble>) {
        let usable = std::cell::LazyCell::new(|| self.notifications().targets);
        troubles.retain(|trouble| match trouble.code {
            "target_failing" => self.sees_all() || usable.iter().any(|(name, ..)| Some(name) == trouble.subject.as_ref()),
            "target_losing" | "target_untested" => self.sees_all(),
            _ => true,
        });
        let has_reason = |trouble: &&mut Trouble| self.caller.may_do_all() && matches!(trouble.code, "target_failing" | "target_losing");
        for trouble in troubles.iter_mut().filter(has_reason) {
            let state = usable.iter().find(|(name, ..)| Some(name) == trouble.subject.as_ref());
            if let Some(why) = state.and_then(|(.., state)| state.trouble.as_deref()) {
                trouble.summary = format!("{}: {}.", trouble.summary.trim_end_matches('.'), why.trim_end_matches('.'));
            }
        }
    }

    /// The targets and rules without their secrets, and without the parts that tell of other folders.
    fn show_notifications(&self, all: Notifications) -> Notifications {
        let targets = all.targets.into_iter().filter_map(|(name, target, standing)| {
            // The counts are those of all folders, and an error can repeat a message about any of them.
            let counts = if self.sees_all() { standing.clone() } else { DeliveryState::default() };
            Some((name, self.show_target(target)?, DeliveryState { failing_since: standing.failing_since, trouble: None, ..counts }))
        });
        Notifications { targets: targets.collect(), announcements: all.announcements.without_secrets() }
    }

    /// None if the target is limited to the folders of others.
    fn show_target(&self, mut target: Target) -> Option<Target> {
        let (rights, is_limited) = (&self.caller.rights, !target.folders.is_empty());
        target.folders.retain(|folder| rights.overlap(folder));
        target.job = target.job.filter(|job| rights.on_job(job).is_some());
        (!is_limited || !target.folders.is_empty()).then(|| target.without_secrets())
    }

    /// Refuses names that a change adds, unless the caller sees their targets, and may run the jobs that they start.
    pub(super) async fn need_targets(&self, namer: Namer, new: &Notify, old: Option<&Notify>) -> Outcome<()> {
        let added = namer::added(new.to.as_deref(), old.and_then(|old| old.to.as_deref()));
        if added.is_empty() {
            return Ok(());
        }
        // Another controller may have just changed a target.
        if !self.catch_up().await {
            return Err(EngineError::NoLeader("can't check the notification targets now".into()));
        }
        let targets = self.show_notifications(self.engine.read(|engine| engine.notifications())).targets;
        for name in added {
            let target = namer.choose(name, &targets).map_err(EngineError::Conflict)?;
            if target.kind == TargetKind::Job {
                let own = target.job.as_deref().and_then(|job| self.caller.rights.on_job(job));
                self.need(own, Role::Operator, &format!("the job that the target `{name}` starts"))?;
            }
        }
        Ok(())
    }
}
