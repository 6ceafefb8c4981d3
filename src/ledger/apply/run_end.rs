//! The end of a run, as the event that `runs::end` gives to each part of the ledger.

use std::sync::Arc;

use crate::open_run::OpenRun;
use crate::state::Ledger;
use chrono_flow_model::testing::mutation::{self, Mutation};
use chrono_flow_model::{Outcome, Run, RunId, Trigger, Verdict};

pub(super) struct RunEnd<'a> {
    /// The run as it was while it was open.
    pub run: &'a OpenRun,
    pub outcome: &'a Outcome,
    /// Its row for the database.
    pub row: Arc<Run>,
    pub sequel: &'a Sequel,
}

/// The meaning of an end for the work of the run.
pub(super) enum Sequel {
    /// The work has its result.
    Result,
    /// The same, but a cancellation, a pause or other work has taken the run back before its start. Below level 7, that sends no message.
    TakenBack,
    /// The same, for a retry that is needless, because the lost attempt before it has succeeded (PROTOCOL F3).
    Spared,
    /// The work goes on with another attempt.
    Retry(Box<Retry>),
}

pub(super) struct Retry {
    pub run: OpenRun,
    /// The idempotency key that its request keeps (PROTOCOL D2).
    pub key: Option<RunId>,
}

impl RunEnd<'_> {
    pub fn verdict(&self) -> Verdict {
        Verdict::of_try(self.outcome.state, self.outcome.reason, self.outcome.started_at.is_some())
    }

    /// The row that health judges. If a retry never started, that is the attempt before it (PROTOCOL K1).
    pub fn counted_row(&self, ledger: &Ledger) -> Arc<Run> {
        if mutation::is(Mutation::LeavesFailureToRetry) {
            return self.row.clone();
        }
        if self.run.trigger == Trigger::Retry
            && !Verdict::of_run(&self.row).result.has_run()
            && let Some(before) = ledger.retries.row_before(self.run.id)
        {
            return before.clone();
        }
        self.row.clone()
    }
}
