//! Tells the time, and lifts the wait after a clock that was ahead (PROTOCOL H).

use std::time::Duration;

use async_trait::async_trait;

use crate::state::shared::{EngineHandle, EngineState};
use crate::volatile::clocks::reading;
use chrono_flow_interface::{ClockApi, ClockWait, EngineError, Requester};
use chrono_flow_ledger::{Command, Forgive, Reply};
use chrono_flow_model::UnixMs;

/// How long a request waits until the clock is compared, and the pause between checks.
const CLOCK_WAIT: Duration = Duration::from_secs(2);
const CLOCK_LOOK: Duration = Duration::from_millis(10);

impl EngineState {
    /// The time by a good clock (PROTOCOL H2). What is decided only once must use it.
    pub(crate) fn good_now(&self) -> Result<UnixMs, EngineError> {
        let reading = reading(&self.clock);
        match self.volatile.clocks.trouble() {
            None if self.volatile.clocks.has_jumped(reading) => {
                Err(EngineError::Unavailable("the clock of this machine was changed just now".into()))
            }
            None => Ok(reading.wall),
            Some(trouble) => Err(EngineError::Unavailable(trouble)),
        }
    }
}

#[async_trait]
impl ClockApi for EngineHandle {
    fn now(&self) -> Result<UnixMs, EngineError> {
        self.inner.good_now()
    }

    async fn checked_now(&self) -> Result<UnixMs, EngineError> {
        let settled = async {
            while self.now().is_err() && !self.inner.volatile.clocks.is_outvoted() {
                tokio::time::sleep(CLOCK_LOOK).await;
            }
        };
        let _ = tokio::time::timeout(CLOCK_WAIT, settled).await;
        self.now()
    }

    fn clock_wait(&self) -> Option<ClockWait> {
        let (ledger, now) = (self.inner.shared.ledger(), self.inner.clock.wall());
        let until = ledger.waits_until(now)?;
        Some(ClockWait { until, jobs: ledger.all_jobs().keys().filter(|job| ledger.floor(**job) > now).count() as u64 })
    }

    fn forgiven_after(&self) -> Option<UnixMs> {
        self.inner.shared.current().forgiven().map(|forgiven| forgiven.from)
    }

    async fn forgive_clock(&self, until: UnixMs, requester: Requester) -> Result<(), EngineError> {
        let forgive = Forgive { request: self.inner.request(&requester), author: requester.author.as_str().into(), until, times: None };
        let audit = self.inner.audited(&requester, "forgive_clock", format!("until {until}"));
        if self.inner.propose_all([Command::ForgiveClock(forgive)].into_iter().chain(audit).collect()).await? == Reply::Refused {
            let other = self.clock_wait().map(|wait| wait.until).filter(|other| *other != until);
            return Err(EngineError::Conflict(match other {
                Some(other) => format!("jobs wait until {other}, not until {until}. Look at the wait again"),
                None => "no job waits because of a clock, or the wait is about to end".to_owned(),
            }));
        }
        log::warn!(
            "{} has forgiven the clock that was ahead. Jobs run again, also for times up to {until} that have a run",
            requester.author
        );
        Ok(())
    }
}
