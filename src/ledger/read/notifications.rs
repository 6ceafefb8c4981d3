//! Finds the notification rule of a job, its targets, and what they have heard.

use std::sync::Arc;

use crate::messages::{ALL, Message};
use crate::occurrences::Detail;
use crate::packed::PackedJob;
use crate::state::Ledger;
use chrono_flow_model::jobs::folder::folders_of;
use chrono_flow_model::settings::{ANNOUNCEMENTS, FOLDER, TARGET};
use chrono_flow_model::time::secs_to_ms;
use chrono_flow_model::{
    Announcements, ClusterTrouble, DeliveryState, Event, JobId, JobSpec, JobTrouble, Notify, Rule, Target, TargetKind, level,
};

/// The rules and targets of messages.
#[derive(Clone, Copy)]
pub struct Notifications<'a> {
    pub(super) ledger: &'a Ledger,
}

impl Ledger {
    #[doc(hidden)]
    pub fn notifications(&self) -> Notifications<'_> {
        Notifications { ledger: self }
    }

    /// Whether a job has a reported problem, and reports to this target.
    pub fn is_in_trouble_for(&self, job: JobId, target: &str) -> bool {
        self.notifications().troubled_targets(job).iter().any(|name| **name == *target)
    }

    /// Whether any job that reports to this target has a reported problem, or the cluster if it does.
    pub fn has_trouble_for(&self, target: &str) -> bool {
        let is_for_cluster = || self.announcements().cluster_to.iter().any(|name| **name == *target);
        self.cluster_troubles().next().is_some() && is_for_cluster()
            || self.notifications().jobs_with_alarms().any(|job| self.is_in_trouble_for(job, target))
    }

    pub fn target(&self, name: &str) -> Option<Target> {
        self.value(TARGET, name)
    }

    /// All targets, by name.
    pub fn targets(&self) -> impl Iterator<Item = (&str, Target)> {
        // Leaves out targets of a later version that this one can't read.
        self.settings_of(TARGET.name).filter_map(|(name, text)| Some((name, serde_json::from_str(text).ok()?)))
    }

    pub fn has_targets(&self) -> bool {
        self.targets_len > 0
    }

    pub fn announcements(&self) -> Announcements {
        self.setting(ANNOUNCEMENTS.name, "").and_then(|text| serde_json::from_str(text).ok()).unwrap_or_default()
    }

    /// The delivery state of a target.
    pub fn standing(&self, target: &str) -> DeliveryState {
        self.outbox.state_of(target)
    }

    /// Messages that are not delivered yet, oldest first.
    pub fn messages(&self) -> impl Iterator<Item = (u64, &Arc<Message>)> {
        self.outbox.iter()
    }

    pub fn message(&self, number: u64) -> Option<&Arc<Message>> {
        self.outbox.get(number)
    }

    /// The reported troubles of the cluster.
    pub fn cluster_troubles(&self) -> impl Iterator<Item = &ClusterTrouble> {
        self.cluster_alarms.iter()
    }

    /// Whether this event was reported for a job and is not over.
    pub fn was_told(&self, job: JobId, event: Event) -> bool {
        self.alarms.told(job).contains(&event)
    }

    /// Whether a problem was reported for a job, or for a job in a folder, and is not over.
    pub fn is_in_trouble(&self, job: JobId, folder: Option<&str>) -> bool {
        let is_told = |trouble: &JobTrouble| !trouble.told.is_empty();
        match folder {
            None => self.alarms.trouble(job).is_some_and(is_told) || self.digests.of(job).is_some_and(|it| it.sent.is_some()),
            Some(folder) => {
                self.alarms.troubles().values().any(|trouble| is_told(trouble) && trouble.folder.as_deref() == Some(folder))
                    || self.digests.iter().flat_map(|(_, digest)| &digest.sent).any(|sent| sent.folder.as_deref() == Some(folder))
            }
        }
    }

    /// The notification rule for a job. None if nobody wants notifications.
    pub fn rule_of(&self, job: &PackedJob) -> Option<Rule> {
        if !self.has_targets() {
            return None;
        }
        self.notifications().rule_of_spec(&job.unpack().spec)
    }
}

impl<'a> Notifications<'a> {
    pub(crate) fn jobs_with_alarms(self) -> impl Iterator<Item = JobId> {
        let troubles = self.ledger.alarms.troubles();
        troubles.keys().copied().chain(self.ledger.digests.iter().map(|(job, _)| job).filter(|job| !troubles.contains_key(job)))
    }

    /// The targets of a job, if it has a reported problem.
    pub(crate) fn troubled_targets(self, job: JobId) -> Vec<Box<str>> {
        self.ledger.is_in_trouble(job, None).then(|| self.rule_for(job)).flatten().map(|rule| rule.to).unwrap_or_default()
    }

    pub(crate) fn is_monitor(self, target: &str, kind: TargetKind) -> bool {
        self.ledger.level() >= level::MONITORS && self.ledger.target(target).is_some_and(|target| target.kind == kind)
    }

    /// Parses only the targets that can have this kind, because each success asks.
    pub(crate) fn has_monitor(self, kind: TargetKind) -> bool {
        self.ledger.has_targets()
            && self.ledger.settings_of(TARGET.name).any(|(name, text)| text.contains(kind.name()) && self.is_monitor(name, kind))
    }

    /// The checks that a job reports to.
    pub(crate) fn checks_of(self, job: JobId) -> Vec<Box<str>> {
        let rule = self.has_monitor(TargetKind::Healthchecks).then(|| self.rule_for(job)).flatten();
        rule.into_iter().flat_map(|rule| rule.to).filter(|target| self.is_monitor(target, TargetKind::Healthchecks)).collect()
    }

    /// The same for a job that need not be stored.
    pub fn rule_of_spec(self, spec: &JobSpec) -> Option<Rule> {
        let name = &*spec.name;
        let mut layers = vec![(None, spec.notify.clone())];
        for folder in folders_of(name) {
            layers.extend(self.ledger.setting(FOLDER.name, folder).map(|text| (Some(folder), notify_of(text))));
        }
        layers.push((Some(ALL), self.ledger.announcements().notify));
        if self.ledger.level() >= level::FOLDERS_OF_TARGETS {
            layers.iter_mut().for_each(|(_, layer)| self.keep_reached(layer, name));
        }
        let mut rule = Rule::of(&layers)?;
        // A run that waits because of jitter is not late.
        let jitter_ms = secs_to_ms(spec.jitter_s);
        rule.late_after_ms += jitter_ms;
        rule.overdue_after_ms += jitter_ms;
        Some(rule)
    }

    pub(crate) fn rule_for(self, job: JobId) -> Option<Rule> {
        self.ledger.rule_of(self.ledger.jobs.get(&job)?)
    }

    /// A timer that waits is never missed. So `missed` also stands for the two events that report it (PROTOCOL M4).
    pub(crate) fn rule_for_open(self, job: JobId) -> Option<Rule> {
        let mut rule = self.rule_for(job)?;
        if rule.on.contains(&Event::Missed)
            && self.ledger.graph().with_ancestors([job]).iter().any(|job| self.ledger.timers.len_of(*job) > 0)
        {
            rule.on.extend([Event::Late, Event::LongRunning]);
        }
        Some(rule)
    }

    /// Removes the names that reach no target for this job. If that leaves none, the next rule applies, so that the job is not silenced.
    pub(crate) fn keep_reached(self, notify: &mut Notify, job: &str) {
        if let Some(to) = notify.to.as_mut().filter(|to| !to.is_empty()) {
            to.retain(|name| self.ledger.target(name).is_some_and(|target| target.serves_job(job)));
            notify.to.take_if(|to| to.is_empty());
        }
    }

    /// The detail for the run at this place of a message. Messages from below level 7 have none.
    pub fn detail(self, message: &Message, place: usize) -> Option<&'a Arc<Detail>> {
        self.ledger.outbox.detail(message, place)
    }
}

fn notify_of(folder: &str) -> Notify {
    serde_json::from_str::<chrono_flow_model::Folder>(folder).unwrap_or_default().notify
}
