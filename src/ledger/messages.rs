//! The notifications that the ledger keeps: messages that are not delivered yet, and the troubles that were reported.

use std::collections::BTreeMap;
use std::sync::Arc;

use imbl::OrdMap;
use serde::{Deserialize, Deserializer, Serialize};
use uuid::Uuid;

use crate::model::{ClusterTrouble, DeliveryState, Event, JobId, JobTrouble, Run, UnixMs};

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
    /// Messages that can collect more runs, by target, event and folder.
    #[serde(deserialize_with = "read_map")]
    pub open: OrdMap<(Box<str>, Event, Box<str>), u64>,
    #[serde(deserialize_with = "read_map")]
    pub targets: OrdMap<Box<str>, DeliveryState>,
    /// Reported troubles of the cluster, by code.
    #[serde(deserialize_with = "read_map")]
    pub cluster: OrdMap<Box<str>, ClusterTrouble>,
}

impl NotificationState {
    pub fn seal(&mut self, number: u64) {
        let Some(message) = self.messages.get_mut(&number).map(Arc::make_mut) else { return };
        message.is_open = false;
        if let About::Jobs { event, folder: Some(folder), .. } = &message.about {
            self.open.remove(&(message.target.clone(), *event, folder.clone()));
        }
    }

    /// Removes messages and returns them.
    pub fn take(&mut self, numbers: &[u64]) -> Vec<Arc<Message>> {
        let mut taken = Vec::new();
        for number in numbers {
            self.seal(*number);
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
fn read_map<'de, D, K, V>(deserializer: D) -> Result<OrdMap<K, V>, D::Error>
where
    D: Deserializer<'de>,
    K: Deserialize<'de> + Ord + Clone,
    V: Deserialize<'de> + Clone,
{
    BTreeMap::deserialize(deserializer).map(|map| map.into_iter().collect())
}
