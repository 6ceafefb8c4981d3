//! The notifications that the ledger keeps: messages that are not delivered yet, and the troubles that were reported.

use std::collections::BTreeMap;
use std::sync::Arc;

use imbl::OrdMap;
use serde::{Deserialize, Deserializer, Serialize};
use uuid::Uuid;

use chrono_flow_model::notifications::rules::Overlaps;
use chrono_flow_model::{ClusterTrouble, DeliveryState, Event, JobId, JobTrouble, Run, UnixMs};

/// Stands for all jobs, in place of a folder.
pub(crate) const ALL: &str = "";
/// The level from which PagerDuty and Healthchecks get messages of their own shape, and hung runs are reported. Below it, other members
/// would get a different ledger.
pub const MONITORS_LEVEL: u32 = 4;

/// A message to one target.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
pub struct Message {
    /// Stays the same when the message is repeated.
    pub id: Uuid,
    pub target: Box<str>,
    pub at: UnixMs,
    pub about: About,
    /// The message can collect more runs.
    pub is_open: bool,
}

#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
pub enum About {
    Jobs {
        event: Event,
        /// The folder that the message is about. `""` stands for all jobs, None for a single job.
        folder: Option<Box<str>>,
        /// The first runs, each with the number of consecutive failures up to it.
        runs: Vec<(Arc<Run>, u32)>,
        count: u64,
    },
    Cluster {
        trouble: ClusterTrouble,
        is_over: bool,
    },
}

impl Message {
    /// The key of this message while it is open. A message about one job has the same key for all events.
    pub(super) fn open_key(&self) -> Option<(Box<str>, Event, Box<str>)> {
        match &self.about {
            About::Jobs { event, folder: Some(folder), .. } => Some((self.target.clone(), *event, folder.clone())),
            // No folder starts with a slash.
            About::Jobs { runs, .. } => Some((self.target.clone(), Event::Failure, format!("/{}", runs.first()?.0.job_id).into())),
            About::Cluster { .. } => None,
        }
    }
}

/// The state of all notifications.
#[derive(Clone, Default, PartialEq, Debug, Serialize, Deserialize)]
pub struct NotificationState {
    /// Jobs with a problem, if a rule asks for notifications about them.
    #[serde(deserialize_with = "read_map")]
    pub troubles: OrdMap<JobId, JobTrouble>,
    /// Messages that are not delivered yet, by number.
    #[serde(deserialize_with = "read_map")]
    pub messages: OrdMap<u64, Arc<Message>>,
    pub last: u64,
    /// Messages that can collect more runs, by [`Message::open_key`].
    #[serde(deserialize_with = "read_map")]
    pub open: OrdMap<(Box<str>, Event, Box<str>), u64>,
    #[serde(deserialize_with = "read_map")]
    pub targets: OrdMap<Box<str>, DeliveryState>,
    /// Reported troubles of the cluster, by code.
    #[serde(deserialize_with = "read_map")]
    pub cluster: OrdMap<Box<str>, ClusterTrouble>,
    /// Jobs whose open run makes them skip fires, if a rule asks for `missed`. A snapshot has them in the part of level 4.
    #[serde(skip)]
    pub(super) overlaps: OrdMap<JobId, Overlaps>,
}

impl NotificationState {
    pub fn seal(&mut self, number: u64, level: u32) {
        let Some(message) = self.messages.get_mut(&number).map(Arc::make_mut) else { return };
        message.is_open = false;
        // The key may belong to a later message. Below the level, that one stops collecting too.
        if let Some(key) = message.open_key().filter(|key| level < MONITORS_LEVEL || self.open.get(key) == Some(&number)) {
            self.open.remove(&key);
        }
    }

    /// Removes messages and returns them.
    pub fn take(&mut self, numbers: &[u64], level: u32) -> Vec<Arc<Message>> {
        let mut taken = Vec::new();
        for number in numbers {
            self.seal(*number, level);
            let Some(message) = self.messages.remove(number) else { continue };
            if let Some(delivery) = self.targets.get_mut(&message.target) {
                delivery.waiting = delivery.waiting.saturating_sub(1);
            }
            taken.push(message);
        }
        taken
    }

    /// Forgets the state of a target without failures.
    pub fn forget_idle(&mut self, target: &str) {
        if self.targets.get(target).is_some_and(|delivery| *delivery == DeliveryState::default()) {
            self.targets.remove(target);
        }
    }
}

/// Reads a map without trusting its length: imbl would allocate memory for as many entries as damaged bytes claim.
pub(super) fn read_map<'de, D, K, V>(deserializer: D) -> Result<OrdMap<K, V>, D::Error>
where
    D: Deserializer<'de>,
    K: Deserialize<'de> + Ord + Clone,
    V: Deserialize<'de> + Clone,
{
    BTreeMap::deserialize(deserializer).map(|map| map.into_iter().collect())
}
