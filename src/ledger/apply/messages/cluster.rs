//! Sends messages about the cluster. The leader names all its troubles, and the targets hear of the changes.

use std::collections::BTreeSet;

use crate::state::Ledger;
use chrono_flow_model::notifications::cluster::bundled;
use chrono_flow_model::notifications::health::is_failure_of;
use chrono_flow_model::{ClusterTrouble, TargetKind, UnixMs, level};

use super::send::sender;

/// Sends one message for each trouble that has begun or ended.
pub(crate) fn tell_cluster(ledger: &mut Ledger, at: UnixMs, troubles: Vec<ClusterTrouble>) {
    let begun = ledger.cluster_alarms.unknown(&troubles);
    let goes_on = |told: &ClusterTrouble| troubles.iter().any(|trouble| trouble.code == told.code);
    let ended: Vec<ClusterTrouble> = ledger.cluster_alarms.iter().filter(|told| !goes_on(told)).cloned().collect();
    ledger.cluster_alarms.change(&ended, &begun);
    for (trouble, is_over) in begun.iter().map(|trouble| (trouble, false)).chain(ended.iter().map(|trouble| (trouble, true))) {
        for target in ledger.announcements().cluster_to {
            // A target can't be told that it fails.
            if ledger.level() < level::SILENT_FAILING_TARGETS || !is_failure_of(&trouble.code, &target) {
                ledger.outbox.post_about_cluster(sender(ledger), &target, at, trouble, is_over);
            }
        }
    }
}

/// Like `tell_cluster`, with one message for many alike, and with no recovery for the alarms in `given_up`.
pub(crate) fn change_alarms(ledger: &mut Ledger, at: UnixMs, troubles: Vec<ClusterTrouble>, given_up: &[Box<str>]) {
    let codes = BTreeSet::from_iter(troubles.iter().map(|trouble| &*trouble.code));
    let kinds = BTreeSet::from_iter(troubles.iter().map(ClusterTrouble::kind));
    let is_gone = |told: &&ClusterTrouble| if told.is_group() { !kinds.contains(told.kind()) } else { !codes.contains(&*told.code) };
    let gone = Vec::from_iter(ledger.cluster_alarms.iter().filter(is_gone).cloned());
    let new = ledger.cluster_alarms.unknown(&troubles);
    let begun = bundled(&new);
    ledger.cluster_alarms.change(&gone, &[&new[..], &begun].concat());

    let (groups, singles): (Vec<_>, Vec<_>) = gone.into_iter().partition(ClusterTrouble::is_group);
    let (abandoned, over): (Vec<_>, Vec<_>) = singles.into_iter().partition(|told| given_up.contains(&told.code));
    let resolved_groups = Vec::from_iter(groups.into_iter().filter(|group| abandoned.iter().all(|told| told.kind() != group.kind())));
    let last_words = Vec::from_iter(bundled(&abandoned).into_iter().map(ClusterTrouble::given_up));
    for target in ledger.announcements().cluster_to {
        // An incident is resolved by its own code, whether that is of one alarm or of a group. One that is given up stays open.
        let has_incidents = ledger.target(&target).is_some_and(|target| target.kind == TargetKind::Pagerduty);
        let good = if has_incidents { [&over[..], &resolved_groups].concat() } else { bundled(&over) };
        let bad = begun.iter().chain(last_words.iter().filter(|_| !has_incidents));
        let news = bad.map(|trouble| (trouble, false)).chain(good.iter().map(|trouble| (trouble, true)));
        for (trouble, is_over) in news.filter(|(trouble, _)| !is_failure_of(&trouble.code, &target)) {
            ledger.outbox.post_about_cluster(sender(ledger), &target, at, trouble, is_over);
        }
    }
}
