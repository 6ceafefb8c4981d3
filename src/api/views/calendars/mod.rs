//! Calendars and skips. `exceptions` lists the runs that a preview shows as skipped or moved.
//! `effects` has the runs that an edit affects.

pub mod effects;
pub mod exceptions;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::json;

use chrono_flow_model::{Calendar, CalendarRevision, Move, Revision, UnixMs};

pub use exceptions::{Exception, exceptions};

/// A calendar with its version.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct CalendarView {
    /// The name of the calendar, with its folder.
    pub name: String,
    #[serde(flatten)]
    pub calendar: Calendar,
    /// The number of the version. Each change raises it.
    pub revision: Revision,
    /// This version applies to runs after this time.
    pub effective_from: UnixMs,
    /// The user who wrote this version.
    pub author: String,
    /// The names of the jobs that use the calendar now, if you may see them. Not in lists.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub jobs: Option<Vec<String>>,
    /// Likely mistakes, such as dates that have no effect.
    pub warnings: Vec<String>,
}

impl CalendarView {
    pub fn new(stored: &CalendarRevision, jobs: Option<Vec<String>>) -> CalendarView {
        let CalendarRevision { name, revision, effective_from, author, calendar, .. } = stored.clone();
        CalendarView { name, warnings: calendar.warnings(), calendar, revision, effective_from, author, jobs }
    }
}

/// A calendar after a change, and the runs for which the change comes too late.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct CalendarChanged {
    #[serde(flatten)]
    pub view: CalendarView,
    /// The runs that are skipped, because they would move into the past.
    pub skipped: Vec<Move>,
    /// The runs that have moved already. They stay there, although this version would not move them there.
    pub kept: Vec<Move>,
    /// For jobs with `business_days`: the runs that this month loses or gets twice, and those that leave their skip behind.
    pub renumbered: Vec<Move>,
    /// Whether one of these lists is cut.
    pub has_more: bool,
}

/// The run to skip.
#[derive(Serialize, Deserialize, JsonSchema)]
#[schemars(example = json!({"at": null}))]
pub struct SkipRequest {
    /// When the run is due. For a moved run, its time by the schedule works too. null: the next run.
    #[serde(default)]
    pub at: Option<UnixMs>,
}

/// The time for a backfill.
#[derive(Clone, Copy, PartialEq, Debug, Serialize, Deserialize, JsonSchema)]
pub struct BackfillOffer {
    /// The first instant.
    pub from: UnixMs,
    /// The end, which is not included.
    pub until: UnixMs,
}
