//! Resolves the incident at PagerDuty of a job that has a problem, and stops reporting there. No recovery would do that.

use std::sync::Arc;

use crate::messages::News;
use crate::state::Ledger;
use chrono_flow_model::jobs::folder::lies_in;
use chrono_flow_model::settings::{ANNOUNCEMENTS, FOLDER, TARGET};
use chrono_flow_model::{ClusterTrouble, Event, JobId, Reason, Run, TargetKind, UnixMs};

use super::send::sender;

/// An open incident at a target.
pub(crate) enum Incident {
    /// The run is in no history. It only names the job, which may be gone when the message is sent.
    Job(Box<str>, Arc<Run>),
    Cluster(Box<str>, ClusterTrouble),
}

pub(crate) fn incidents_of(ledger: &Ledger, job: JobId) -> Vec<Incident> {
    let targets = ledger
        .notifications()
        .troubled_targets(job)
        .into_iter()
        .filter(|target| ledger.notifications().is_monitor(target, TargetKind::Pagerduty));
    targets
        .map(|target| Incident::Job(target, ledger.ids().skipped_row(job, ledger.watermark, Reason::Deleted, ledger.watermark).into()))
        .collect()
}

/// The incidents that a change of this setting can end.
pub(crate) fn incidents_under(ledger: &Ledger, kind: &str, key: &str) -> Vec<Incident> {
    if ![FOLDER.name, ANNOUNCEMENTS.name, TARGET.name].contains(&kind) || !ledger.notifications().has_monitor(TargetKind::Pagerduty) {
        return Vec::new();
    }
    let is_under = |job: &JobId| kind != FOLDER.name || ledger.jobs.get(job).is_some_and(|job| lies_in(job.head().name, key));
    let mut incidents: Vec<Incident> =
        ledger.notifications().jobs_with_alarms().filter(is_under).flat_map(|job| incidents_of(ledger, job)).collect();
    for target in
        ledger.announcements().cluster_to.into_iter().filter(|target| ledger.notifications().is_monitor(target, TargetKind::Pagerduty))
    {
        incidents.extend(ledger.cluster_troubles().map(|trouble| Incident::Cluster(target.clone(), trouble.clone())));
    }
    incidents
}

/// Resolves those of the incidents before a change whose targets would never get a recovery.
pub(crate) fn resolve_ended(ledger: &mut Ledger, at: UnixMs, incidents: Vec<Incident>) {
    for incident in incidents {
        match incident {
            Incident::Job(target, run) if !ledger.is_in_trouble_for(run.job_id, &target) => {
                // The job may still fail, and its new targets must learn that.
                if ledger.alarms.trouble(run.job_id).is_some() {
                    ledger.alarms.tell_again(run.job_id);
                }
                ledger.digests.forget_target(run.job_id, &target);
                if ledger.notifications().is_monitor(&target, TargetKind::Pagerduty) {
                    ledger.outbox.page(sender(ledger), &target, News { at, event: Event::Recovery, run, failures: 0 });
                }
            }
            Incident::Cluster(target, trouble) if !ledger.announcements().cluster_to.contains(&target) => {
                if ledger.notifications().is_monitor(&target, TargetKind::Pagerduty) {
                    ledger.outbox.post_about_cluster(sender(ledger), &target, at, &trouble, true);
                }
            }
            Incident::Job(..) | Incident::Cluster(..) => {}
        }
    }
}
