//! Messages for the targets that keep a state: PagerDuty has an incident for each job, and Healthchecks has one check for all its jobs.
//!
//! Invariants:
//! - A message for PagerDuty is about one job. If a job with a problem stops reporting to PagerDuty, its incident is resolved.
//! - All messages about jobs for a check have the same subject, so they arrive in order. Its successes collect in one message.

use std::sync::Arc;

use crate::messages::{ALL, About, MONITORS_LEVEL, Message};
use crate::state::Ledger;
use chrono_flow_model::jobs::folder::lies_in;
use chrono_flow_model::settings::{ANNOUNCEMENTS, FOLDER, TARGET};
use chrono_flow_model::{ClusterTrouble, Event, JobId, Reason, Run, TargetKind, UnixMs};

/// An open incident at a target.
pub(super) enum Incident {
    /// The run is in no history. It only names the job, which may be gone when the message is sent.
    Job(Box<str>, Arc<Run>),
    Cluster(Box<str>, ClusterTrouble),
}

impl Ledger {
    /// Whether a job has a reported problem, and reports to this target.
    pub fn is_in_trouble_for(&self, job: JobId, target: &str) -> bool {
        self.troubled_targets(job).iter().any(|name| **name == *target)
    }

    /// Whether any job that reports to this target has a reported problem, or the cluster if it does.
    pub fn has_trouble_for(&self, target: &str) -> bool {
        let is_for_cluster = || self.announcements().cluster_to.iter().any(|name| **name == *target);
        !self.notifications.cluster.is_empty() && is_for_cluster()
            || self.jobs_with_alarms().any(|job| self.is_in_trouble_for(*job, target))
    }

    fn jobs_with_alarms(&self) -> impl Iterator<Item = &JobId> {
        let troubles = &self.notifications.troubles;
        troubles.keys().chain(self.work.digests.keys().filter(|job| !troubles.contains_key(*job)))
    }

    /// The targets of a job, if it has a reported problem.
    fn troubled_targets(&self, job: JobId) -> Vec<Box<str>> {
        self.is_in_trouble(job, None).then(|| self.rule_for(job)).flatten().map(|rule| rule.to).unwrap_or_default()
    }

    pub(super) fn is_monitor(&self, target: &str, kind: TargetKind) -> bool {
        self.level() >= MONITORS_LEVEL && self.target(target).is_some_and(|target| target.kind == kind)
    }

    /// Parses only the targets that can have this kind, because each success asks.
    fn has_monitor(&self, kind: TargetKind) -> bool {
        self.has_targets() && self.settings_of(TARGET.name).any(|(name, text)| text.contains(kind.name()) && self.is_monitor(name, kind))
    }

    // ---- Healthchecks

    /// The checks that a job reports to.
    pub(super) fn checks_of(&self, job: JobId) -> Vec<Box<str>> {
        let rule = self.has_monitor(TargetKind::Healthchecks).then(|| self.rule_for(job)).flatten();
        rule.into_iter().flat_map(|rule| rule.to).filter(|target| self.is_monitor(target, TargetKind::Healthchecks)).collect()
    }

    /// Reports a problem. Returns the number of its message.
    pub(super) fn fail_check(&mut self, target: &str, at: UnixMs, event: Event, run: (Arc<Run>, u32)) -> u64 {
        let last = self.notifications.last;
        let number = self.collect(target, at, event, ALL, run);
        // Later successes must arrive after a new problem, so they need a new message.
        if let Some(successes) =
            self.notifications.open.get(&(target.into(), Event::Recovery, ALL.into())).copied().filter(|_| number > last)
        {
            self.notifications.seal(successes, self.level());
        }
        number
    }

    // ---- PagerDuty

    /// Adds a message. If too many wait, it stays open, and the next one about its job replaces it.
    pub(super) fn page(&mut self, target: Box<str>, at: UnixMs, about: About) -> u64 {
        let new = Message { id: uuid::Uuid::nil(), is_open: self.is_full(&target), target, at, about };
        let key = new.open_key();
        let open = key.as_ref().and_then(|key| self.notifications.open.get(key));
        if let Some(number) = open
            && let Some(open) = self.notifications.messages.get_mut(number).map(Arc::make_mut)
        {
            (open.at, open.about) = (at, new.about);
            self.work.details.remove(&(open.id, 0));
            return *number;
        }
        let key = key.filter(|_| new.is_open);
        let number = self.add(new.target, at, new.about, key.is_some());
        self.notifications.open.extend(key.map(|key| (key, number)));
        number
    }

    pub(super) fn incidents_of(&self, job: JobId) -> Vec<Incident> {
        let targets = self.troubled_targets(job).into_iter().filter(|target| self.is_monitor(target, TargetKind::Pagerduty));
        targets.map(|target| Incident::Job(target, self.skipped_row(job, self.watermark, Reason::Deleted, self.watermark).into())).collect()
    }

    /// The incidents that a change of this setting can end.
    pub(super) fn incidents_under(&self, kind: &str, key: &str) -> Vec<Incident> {
        if ![FOLDER.name, ANNOUNCEMENTS.name, TARGET.name].contains(&kind) || !self.has_monitor(TargetKind::Pagerduty) {
            return Vec::new();
        }
        let is_under = |job: &&JobId| kind != FOLDER.name || self.jobs.get(*job).is_some_and(|job| lies_in(job.head().name, key));
        let mut incidents: Vec<Incident> = self.jobs_with_alarms().filter(is_under).flat_map(|job| self.incidents_of(*job)).collect();
        for target in self.announcements().cluster_to.into_iter().filter(|target| self.is_monitor(target, TargetKind::Pagerduty)) {
            incidents.extend(self.cluster_troubles().map(|trouble| Incident::Cluster(target.clone(), trouble.clone())));
        }
        incidents
    }

    /// Resolves those of the incidents before a change whose targets would never get a recovery.
    pub(super) fn resolve_ended(&mut self, at: UnixMs, incidents: Vec<Incident>) {
        for incident in incidents {
            let (target, about) = match incident {
                Incident::Job(target, run) if !self.is_in_trouble_for(run.job_id, &target) => {
                    // The job may still fail, and its new targets must learn that.
                    if let Some(trouble) = self.notifications.troubles.get_mut(&run.job_id) {
                        trouble.tell_again();
                    }
                    if let Some(sent) = self.work.digests.get_mut(&run.job_id).and_then(|digest| Arc::make_mut(digest).sent.as_mut()) {
                        sent.to.retain(|name| *name != target);
                    }
                    (target, About::Jobs { event: Event::Recovery, folder: None, runs: vec![(run, 0)], count: 1 })
                }
                Incident::Cluster(target, trouble) if !self.announcements().cluster_to.contains(&target) => {
                    (target, About::Cluster { trouble, is_over: true })
                }
                _ => continue,
            };
            if self.is_monitor(&target, TargetKind::Pagerduty) {
                self.page(target, at, about);
            }
        }
    }
}
