//! The troubles of the cluster that its targets have heard of.

use imbl::OrdMap;
use serde::{Deserialize, Serialize};

use crate::maps::read_map;
use chrono_flow_model::ClusterTrouble;

/// By code. A format of level 3.
#[derive(Clone, Default, PartialEq, Debug, Serialize, Deserialize)]
pub(crate) struct ClusterAlarms(#[serde(deserialize_with = "read_map")] OrdMap<Box<str>, ClusterTrouble>);

impl ClusterAlarms {
    pub fn iter(&self) -> impl Iterator<Item = &ClusterTrouble> {
        self.0.values()
    }

    /// Those of these troubles that have no alarm.
    pub fn unknown(&self, troubles: &[ClusterTrouble]) -> Vec<ClusterTrouble> {
        troubles.iter().filter(|trouble| !self.0.contains_key(&trouble.code)).cloned().collect()
    }

    pub fn change(&mut self, ended: &[ClusterTrouble], begun: &[ClusterTrouble]) {
        for trouble in ended {
            self.0.remove(&trouble.code);
        }
        for trouble in begun {
            self.0.insert(trouble.code.clone(), trouble.clone());
        }
    }
}
