//! The runs that an edit of a calendar affects.

use std::sync::Arc;

use chrono_flow_model::{CalendarRevision, Move};

#[derive(Clone, Debug, Default)]
pub struct CalendarEffects {
    /// The revision after the change.
    pub revision: Arc<CalendarRevision>,
    pub is_new: bool,
    /// The runs that are skipped, because they would move into the past.
    pub skipped: Vec<Move>,
    /// The runs that have moved already, and stay there although this revision would put them elsewhere.
    pub kept: Vec<Move>,
    /// The runs on `business_days` that are lost, repeated or no longer skipped, because the working days get other numbers.
    pub renumbered: Vec<Move>,
    /// Whether one of the lists is cut.
    pub has_more: bool,
}
