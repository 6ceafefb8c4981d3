//! Single fires that don't run at their instant. `Move` and `SkipOrder` are formats: the ledger stores them as settings.

use std::sync::Arc;

use imbl::OrdMap;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::{JobId, UnixMs};

/// A run that a calendar moves.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize, JsonSchema)]
pub struct Move {
    /// The job.
    pub job_id: JobId,
    /// The name of the job at that time.
    pub job_name: String,
    /// The time by the schedule.
    pub from: UnixMs,
    /// The time by the calendar.
    pub to: UnixMs,
    /// The reason, as a text for people.
    pub cause: String,
}

/// A request to skip one run.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize, JsonSchema)]
pub struct SkipOrder {
    /// The job.
    pub job_id: JobId,
    /// When the run is due.
    pub at: UnixMs,
    /// If a calendar moves the run: its time by the schedule.
    pub moved_from: Option<UnixMs>,
    /// The user who asked for it.
    pub author: String,
}

/// The moves and skips of one job. Clones share them.
#[derive(Clone, PartialEq, Debug, Default)]
pub struct Marks {
    pub moves_from: OrdMap<UnixMs, Arc<Move>>,
    pub moves_to: OrdMap<UnixMs, Arc<Move>>,
    /// By `at`.
    pub skips: OrdMap<UnixMs, Arc<SkipOrder>>,
}

impl SkipOrder {
    /// An edit may move the fire, or move another one to its place. So both instants count (PROTOCOL J3).
    pub fn instants(&self) -> impl Iterator<Item = UnixMs> + use<> {
        self.moved_from.into_iter().chain([self.at])
    }
}

impl Marks {
    pub fn is_empty(&self) -> bool {
        self.moves_from.is_empty() && self.skips.is_empty()
    }

    pub fn add(&mut self, moved: &Arc<Move>) {
        self.moves_from.insert(moved.from, moved.clone());
        self.moves_to.insert(moved.to, moved.clone());
    }

    /// The moves that land after this instant, in order.
    pub fn landing_after(&self, after: UnixMs) -> impl Iterator<Item = &Arc<Move>> {
        self.moves_to.range(after + 1..).map(|(_, moved)| moved)
    }

    pub fn skip_at(&self, at: UnixMs) -> Option<&Arc<SkipOrder>> {
        self.skips.get(&at).or_else(|| self.skips.values().find(|skip| skip.moved_from == Some(at)))
    }
}
