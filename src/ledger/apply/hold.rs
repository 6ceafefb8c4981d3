//! The hold of a ledger that began with a restored backup (PROTOCOL A6).

use serde::{Deserialize, Serialize};

use crate::command::Reply;
use crate::state::Ledger;
use chrono_flow_model::settings::RESTORED;
use chrono_flow_model::{JobId, Reason, Run, UnixMs};

#[derive(Clone, Copy, Serialize, Deserialize)]
pub struct Restored {
    pub backup_at: UnixMs,
    /// Jobs fire after this instant. None while on hold.
    pub resumed_after: Option<UnixMs>,
}

impl Ledger {
    #[doc(hidden)]
    pub fn restored(&self) -> Option<Restored> {
        if self.settings.is_empty() {
            return None;
        }
        serde_json::from_str(self.setting(RESTORED.name, "")?).ok()
    }

    /// The time of the backup, while the ledger is on hold.
    pub fn on_hold_since(&self) -> Option<UnixMs> {
        self.restored().filter(|restored| restored.resumed_after.is_none()).map(|restored| restored.backup_at)
    }

    /// The end of the unknown time, as long as some of its fires have no fate.
    #[doc(hidden)]
    pub fn unknown_until(&self) -> Option<UnixMs> {
        Some(self.restored()?.resumed_after.unwrap_or(UnixMs::MAX)).filter(|until| self.watermark < *until)
    }

    /// The row for a fire whose run had not ended at the backup. None if the fire is after the unknown time.
    #[doc(hidden)]
    pub fn unknown_row(&self, job: JobId, scheduled_at: UnixMs, at: UnixMs) -> Option<Run> {
        (scheduled_at <= self.restored()?.resumed_after?).then(|| self.skipped_row(job, scheduled_at, Reason::Unknown, at))
    }

    pub(super) fn resume(&mut self, after: Option<UnixMs>) -> Reply {
        if !self.has_begun || after.is_none() {
            return Reply::NotYet;
        }
        let Some(backup_at) = self.on_hold_since() else { return Reply::Refused };
        self.keep(RESTORED.name, "", serde_json::to_string(&Restored { backup_at, resumed_after: after }).ok());
        Reply::Done
    }
}
