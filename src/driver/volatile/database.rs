//! The state of the database as this controller knows it: whether it works, and which ledger has claimed it.

use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use tokio::time::Instant;

use chrono_flow_ledger::Ledger;
use chrono_flow_platform::os::lock::Locked;
use chrono_flow_rpc::auth::secret::ClusterSecret;
use chrono_flow_store::{Recorded, StoreError};

/// After output was dropped, the trouble stays this long. A checkpoint frees the room of the write-ahead log, but only for a few runs.
const DROPPED_FOR: Duration = Duration::from_secs(300);

#[derive(Default)]
pub struct Database {
    state: Mutex<State>,
}

#[derive(Clone, Default)]
pub struct State {
    /// The term in which this leader claimed the database for its ledger (PROTOCOL A5).
    claimed_in: Option<u64>,
    /// The number of a later ledger that has claimed the database (PROTOCOL F1).
    pub shut_out_by: Option<u64>,
    pub trouble: Option<String>,
    /// The version of the database software.
    pub version: Option<String>,
    history: History,
    /// While output is dropped: the room that the disk needs to store it again.
    pub needs_room: Option<u64>,
    output_dropped_at: Option<Instant>,
    pub settings: SettingsSeen,
}

/// The settings in the database, at the last look.
#[derive(Clone, Default)]
pub struct SettingsSeen {
    /// It has neither settings nor the mark of a restore.
    pub is_blank: bool,
    /// The rows that don't count.
    pub left_out: Option<String>,
    /// The secret of that time, if the rows did not need its old part.
    pub sealed_with: Option<Arc<ClusterSecret>>,
}

/// The last writes of runs.
#[derive(Clone, Copy, Default, PartialEq)]
enum History {
    #[default]
    Fine,
    Failed,
    /// They fail while other calls work, as with a missing right. So those calls don't prove that the database works.
    Stuck,
}

impl Database {
    fn lock(&self) -> MutexGuard<'_, State> {
        // No code that can panic runs under this lock.
        self.state.locked()
    }

    pub fn state(&self) -> State {
        self.lock().clone()
    }

    /// Notes whether the database works. Logs a message when that changes.
    pub fn note<T>(&self, result: Result<T, StoreError>) -> Result<T, StoreError> {
        if result.is_ok() && self.lock().history == History::Stuck {
            return result;
        }
        let trouble = result.as_ref().err().map(|error| match error {
            StoreError::Unavailable(why) => why.clone(),
            _ => error.to_string(),
        });
        let before = std::mem::replace(&mut self.lock().trouble, trouble.clone());
        match trouble {
            Some(text) if before.is_none() => log::error!("can't use the database ({text}). Jobs keep running, and the history waits"),
            None if before.is_some() => log::info!("the database works again"),
            _ => {}
        }
        result
    }

    /// Notes whether a write of runs has failed, before [`Database::stepped`] gets its result. If there is nothing to write, none has.
    pub fn note_history(&self, has_failed: bool) {
        let mut state = self.lock();
        state.history = match state.history {
            _ if !has_failed => History::Fine,
            History::Failed if state.trouble.is_none() => History::Stuck,
            History::Fine | History::Failed => History::Failed,
            History::Stuck => History::Stuck,
        };
    }

    /// Handles the result of a write. If the database belongs to another ledger, it must be claimed again before the next write.
    pub fn stepped(&self, result: Result<Recorded, StoreError>) -> Result<Recorded, StoreError> {
        if matches!(result, Err(StoreError::ClaimedBy(_) | StoreError::Refused(_))) {
            self.set_claimed(None);
        }
        let recorded = self.note(result)?;
        for aside in &recorded.aside {
            log::error!("can't write {} to the database, so it is skipped: {}", aside.what, aside.error);
        }
        Ok(recorded)
    }

    pub fn works(&self) -> bool {
        self.lock().trouble.is_none()
    }

    /// Notes the term in which the database was claimed, so that history may be written. None: it must be claimed again.
    pub fn set_claimed(&self, term: Option<u64>) {
        self.lock().claimed_in = term;
    }

    pub fn has_claimed(&self, term: u64) -> bool {
        self.lock().claimed_in == Some(term)
    }

    /// Returns whether this has changed.
    pub fn set_shut_out(&self, by: Option<u64>) -> bool {
        std::mem::replace(&mut self.lock().shut_out_by, by) != by
    }

    /// A later ledger has claimed the database, so this one decides nothing more.
    pub fn is_shut_out(&self) -> bool {
        self.lock().shut_out_by.is_some()
    }

    pub fn set_version(&self, version: Option<String>) {
        self.lock().version = version;
    }

    pub(crate) fn set_settings(&self, seen: SettingsSeen) {
        self.lock().settings = seen;
    }

    /// Whether this new ledger may still get settings or a hold from the database.
    pub(crate) fn has_settings_for(&self, ledger: &Ledger) -> bool {
        !ledger.earlier_ledger().has_its_settings() && !self.lock().settings.is_blank
    }

    /// Output of this size does not fit.
    pub(crate) fn lacks_room(&self, bytes: u64) {
        let needed = &mut self.lock().needs_room;
        if needed.is_none() {
            log::warn!("the disk of the database is nearly full, so the output of runs is no longer stored");
        }
        *needed = Some(bytes).max(*needed);
    }

    pub(crate) fn drops_output(&self, bytes: u64, now: Instant) {
        self.lock().output_dropped_at = Some(now);
        self.lacks_room(bytes);
    }

    /// The room changes with each write, so the trouble ends only when the largest dropped output would fit twice.
    pub(crate) fn has_room(&self, bytes: u64, now: Instant) {
        let mut state = self.lock();
        let is_calm = state.output_dropped_at.is_none_or(|at| now >= at + DROPPED_FOR);
        if state.needs_room.take_if(|needed| is_calm && bytes / 2 >= *needed).is_some() {
            log::info!("the disk of the database has room for output again");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn room_right_after_a_dropped_output_does_not_end_the_trouble() {
        let (database, began) = (Database::default(), Instant::now());
        database.drops_output(100, began);
        let is_over = |(room, after)| {
            database.has_room(room, began + after);
            database.lock().needs_room.is_none()
        };
        assert_eq!([(5_000, Duration::from_secs(1)), (150, DROPPED_FOR), (200, DROPPED_FOR)].map(is_over), [false, false, true]);
    }

    #[test]
    fn other_calls_do_not_hide_that_the_history_is_never_written() {
        let database = Database::default();
        let works_after_a_read = |has_write_failed: bool| {
            database.note_history(has_write_failed);
            let _ = database.note(if has_write_failed { Err(StoreError::Unavailable("must be owner".into())) } else { Ok(()) });
            let _ = database.note(Ok(()));
            database.works()
        };
        // After the first failure, the read may mean that an outage is over.
        assert_eq!([true, true, true, false].map(works_after_a_read), [true, false, false, true]);
    }
}
