//! Applies the reports of the leader about notifications.

use crate::apply::{health, messages};
use crate::command::{NotificationUpdate, Reply};
use crate::state::Ledger;

pub(super) fn apply_tell(ledger: &mut Ledger, update: NotificationUpdate) -> Reply {
    let cluster_level = ledger.level();
    match update {
        NotificationUpdate::Runs { at, runs } => {
            for (run, event, started_at) in runs {
                health::tell_slow(ledger, at, run, event, started_at);
            }
        }
        NotificationUpdate::Deadlines { at, jobs } => {
            for (job, version, update) in jobs {
                health::update_deadline(ledger, at, job, version, update);
            }
        }
        NotificationUpdate::Cluster { at, troubles } => messages::tell_cluster(ledger, at, troubles),
        NotificationUpdate::ClusterAlarms { at, troubles, given_up } => messages::change_alarms(ledger, at, troubles, &given_up),
        NotificationUpdate::Seal { messages } => {
            for number in messages {
                ledger.outbox.seal(number, cluster_level);
            }
        }
        NotificationUpdate::Arrived { messages } => ledger.outbox.note_arrived(&messages, cluster_level),
        NotificationUpdate::GivenUp { messages } => ledger.outbox.note_given_up(&messages, cluster_level),
        NotificationUpdate::Failing { target, at, why } => ledger.outbox.note_failing(target, at, why),
    }
    Reply::Done
}
