//! Restricts notification targets to those that the caller may use. Admins change all of them, and owners those of their folders.

use chrono_flow_interface::{DeadlineQuery, EngineError, Notifications, NotificationsChange, Requester};
use chrono_flow_model::codes::troubles::Audience;
use chrono_flow_model::jobs::folder::{common_folder, folders_of};
use chrono_flow_model::jobs::namer::{self, Namer};
use chrono_flow_model::settings::{ANNOUNCEMENTS, TARGET};
use chrono_flow_model::{Deadline, DeliveryState, JobId, Notify, Permit, Permits, Target, TargetKind, Trouble};

use super::checks::Outcome;
use super::topics::NotificationGuard;

impl NotificationGuard<'_> {
    /// Authors of jobs must know the targets.
    pub fn notifications(&self) -> Notifications {
        if !self.caller.rights.over_any().has(Permit::Edit) {
            return Notifications::default();
        }
        let all = self.engine.read(|engine| engine.notifications());
        if self.caller.may_do_all() { all } else { self.show_notifications(all) }
    }

    pub async fn change_notifications(&self, change: NotificationsChange, requester: Requester) -> Outcome<()> {
        match &change {
            NotificationsChange::Target { name, target } => self.need_target(name, target.as_ref()).await?,
            NotificationsChange::DeleteUnnamed { name } => self.need_target(name, None).await?,
            NotificationsChange::Announcements(_) => self.to_change(ANNOUNCEMENTS, "").map(drop)?,
        }
        let mut outcome = self.engine.get()?.change_notifications(change, requester).await;
        // A job keeps the name of the target when it moves to another team.
        if let Err(EngineError::TargetNamed { by, .. }) = &mut outcome {
            by.first.retain(|namer| match namer {
                Namer::Job(name) => self.for_flows().sees_name(name),
                Namer::Folder(path) => self.caller.rights.overlap(path),
                Namer::AllJobs | Namer::Cluster => true,
            });
        }
        outcome
    }

    pub fn manages(&self, target: &Target) -> bool {
        self.caller.may_do_all() || target.owner.as_deref().is_some_and(|folder| self.caller.rights.over_folder(folder).has(Permit::Manage))
    }

    /// The target with the `owner` that it gets from an owner. For a new one, that is the caller's outermost folder around its folders.
    pub fn with_owner(&self, target: Target, old: Option<&Target>) -> Outcome<Target> {
        let common = common_folder(&Vec::from_iter(target.folders.iter().map(Box::as_ref)));
        let around = common.into_iter().chain(common.into_iter().flat_map(folders_of));
        let own = Vec::from_iter(around.filter(|folder| self.caller.rights.over_folder(folder).has(Permit::Manage)));
        let kept = old.and_then(|old| old.owner.as_deref()).filter(|owner| own.contains(owner));
        let why = || format!("the target of an owner needs `folders`, all within one folder that {} owns", self.caller.name);
        let owner = kept.or(own.last().copied()).map(Box::from).ok_or_else(|| EngineError::Forbidden(why()))?;
        Ok(Target { owner: target.owner.or(Some(owner)), ..target })
    }

    /// Refuses a caller who does not manage both the stored target with this name and the `new` one.
    pub async fn need_target(&self, name: &str, new: Option<&Target>) -> Outcome<()> {
        if self.to_change(TARGET, name).is_ok() {
            return Ok(());
        }
        let stored = self.current_notifications().await?.targets;
        if stored.iter().any(|(known, old, _)| known == name && !self.manages(old)) {
            return Err(EngineError::Forbidden(format!(
                "the target `{name}` belongs to an admin or to another folder. Ask an admin, or use another name"
            )));
        }
        let is_own = new.is_none_or(|new| self.manages(new) && new.check_owner().is_ok());
        self.need(if is_own { self.caller.rights.over_any() } else { Permits::default() }, Permit::Manage, "the folder of this target")
    }

    pub async fn deadlines(&self, folder: Option<String>, limit: usize) -> Outcome<Vec<Deadline>> {
        Ok(self.engine.get()?.deadlines(DeadlineQuery { folder, within: self.within(), limit }).await)
    }

    pub fn deadline(&self, job: JobId) -> Option<Deadline> {
        self.engine.read(|engine| engine.deadline(job)).filter(|_| self.sees(job))
    }

    pub async fn test_target(&self, name: &str, requester: Requester) -> Outcome<()> {
        self.need_target(name, None).await?;
        self.engine.get()?.test_target(name, requester).await
    }

    /// Those who manage a target get the reason why it fails. Teams learn only that one fails which they may use.
    pub(super) fn show_target_troubles(&self, troubles: &mut Vec<Trouble>) {
        let usable = std::cell::LazyCell::new(|| self.notifications().targets);
        troubles.retain(|trouble| match trouble.audience() {
            Audience::UsersOfTarget => self.inspects_all() || usable.iter().any(|(name, ..)| Some(name) == trouble.subject.as_ref()),
            Audience::ManagersOfTarget { .. } => {
                self.inspects_all() || usable.iter().any(|(name, target, _)| Some(name) == trouble.subject.as_ref() && self.manages(target))
            }
            // `own_part` decides.
            Audience::AllTeams
            | Audience::InspectorsOfAll
            | Audience::TeamsOfJobs
            | Audience::HolderOfToken
            | Audience::ViewersOfCalendar => true,
        });
        let has_reason = |trouble: &&mut Trouble| {
            matches!(trouble.audience(), Audience::UsersOfTarget | Audience::ManagersOfTarget { with_error: true })
        };
        for trouble in troubles.iter_mut().filter(has_reason) {
            let state = usable.iter().find(|(name, ..)| Some(name) == trouble.subject.as_ref());
            if let Some(why) = state.and_then(|(.., state)| state.trouble.as_deref()) {
                trouble.summary = format!("{}: {}.", trouble.summary.trim_end_matches('.'), why.trim_end_matches('.'));
            }
        }
    }

    /// The targets and rules without the parts that tell of other folders. Only those that the caller manages have their secrets.
    fn show_notifications(&self, all: Notifications) -> Notifications {
        let targets = all.targets.into_iter().filter_map(|(name, target, standing)| {
            if self.manages(&target) {
                return Some((name, target, standing));
            }
            // The counts are those of all folders, and an error can repeat a message about any of them.
            let counts = if self.inspects_all() { standing.clone() } else { DeliveryState::default() };
            Some((name, self.show_target(target)?, DeliveryState { failing_since: standing.failing_since, trouble: None, ..counts }))
        });
        Notifications { targets: targets.collect(), announcements: all.announcements.without_secrets() }
    }

    /// None if the target is limited to the folders of others.
    fn show_target(&self, mut target: Target) -> Option<Target> {
        let (rights, is_limited) = (&self.caller.rights, !target.folders.is_empty());
        target.folders.retain(|folder| rights.over_part_of(folder).has(Permit::Inspect));
        target.job = target.job.filter(|job| rights.over_job(job).has(Permit::See));
        (!is_limited || !target.folders.is_empty()).then(|| target.without_secrets())
    }

    /// Refuses names that a change adds, unless the caller sees their targets, and may run the jobs that they start.
    pub(super) async fn need_targets(&self, namer: Namer, new: &Notify, old: Option<&Notify>) -> Outcome<()> {
        let added = namer::added(new.to.as_deref(), old.and_then(|old| old.to.as_deref()));
        if added.is_empty() {
            return Ok(());
        }
        let targets = self.show_notifications(self.current_notifications().await?).targets;
        for name in added {
            let target = namer.choose(name, &targets).map_err(EngineError::Conflict)?;
            if target.kind == TargetKind::Job {
                let own = target.job.as_deref().map(|job| self.caller.rights.over_job(job)).unwrap_or_default();
                self.need(own, Permit::Operate, &format!("the job that the target `{name}` starts"))?;
            }
        }
        Ok(())
    }

    /// Another controller may have just changed a target.
    async fn current_notifications(&self) -> Outcome<Notifications> {
        if !self.for_cluster().catch_up().await {
            return Err(EngineError::NoLeader("can't check the notification targets now".into()));
        }
        Ok(self.engine.read(|engine| engine.notifications()))
    }
}
