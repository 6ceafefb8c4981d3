//! The coming runs that don't start at their time in the schedule.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::views::open::Open;
use chrono_flow_model::limits::MOVE_DAYS_MAX;
use chrono_flow_model::schedule::{Agenda, Entry};
use chrono_flow_model::time::DAY_MS;
use chrono_flow_model::{Move, Reason, UnixMs};

/// A run that moves, or consecutive runs that are skipped.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize, JsonSchema)]
pub struct Exception {
    /// The time of the run, or of the first one.
    pub at: UnixMs,
    /// The time of the last run. null: there is only one.
    pub until: Option<UnixMs>,
    /// The number of runs.
    pub count: u64,
    /// The new time of the run. null: it is skipped.
    pub moved_to: Option<UnixMs>,
    /// The reason for the skip. null: the run moves.
    #[schemars(with = "Option<Reason>")]
    pub reason: Option<Open<Reason>>,
    /// The cause, as a text for people.
    pub cause: String,
}

/// The first `max` skips and moves with an instant in (`after`, `to`], by `at`. The fires up to `decided_up_to` have their fates.
pub fn exceptions(agenda: &Agenda, decided_up_to: UnixMs, after: UnixMs, to: UnixMs, max: usize) -> Vec<Exception> {
    let of_move = |moved: &Move| {
        [moved.from, moved.to].iter().any(|at| after < *at && *at <= to).then(|| Exception {
            at: moved.from,
            until: None,
            count: 1,
            moved_to: Some(moved.to),
            reason: None,
            cause: moved.cause.clone(),
        })
    };
    let start = decided_up_to.clamp(after - i64::from(MOVE_DAYS_MAX + 2) * DAY_MS, after);
    let coming = agenda.clone().walk(start, to).filter_map(|entry| match entry {
        Entry::Moved(moved) => of_move(&moved),
        Entry::Skipped { fires, reason, cause } => {
            let (at, last, count) = fires.range(after, to)?;
            Some(Exception { at, until: (count > 1).then_some(last), count, moved_to: None, reason: Some(Open::Known(reason)), cause })
        }
        Entry::Due(_) | Entry::Landed(_) => None,
    });
    let mut found: Vec<_> = agenda.marks().moves_from.values().filter_map(|moved| of_move(moved)).chain(coming.take(max)).collect();
    found.sort_by_key(|exception| exception.at);
    found.truncate(max);
    found
}
