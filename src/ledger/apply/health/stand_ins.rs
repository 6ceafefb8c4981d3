//! Rows and alarms that stand in for those of an earlier level or ledger.

use crate::occurrences::{Remark, Report};
use crate::state::{Ledger, blank};
use chrono_flow_model::{Event, JobId, Run, RunId, RunState, Trigger, UnixMs};

/// Stands in for a row that only the database has.
pub(super) fn failed_row(ledger: &Ledger, job: JobId, id: RunId, due: UnixMs) -> Run {
    Run { finished_at: Some(due), ..blank(id, job, ledger.packed_job(job), Trigger::Schedule, due, RunState::Failed) }
}

/// Opens an alarm without a message, so that its reminders go on.
pub(super) fn inherit_alarm(ledger: &mut Ledger, event: Event, run: &Run, heard_by: &[Box<str>]) {
    ledger.alarms.inherit(ledger.watermark, event, &Report::of(run.clone()).with(Remark::Inherited), heard_by);
}
