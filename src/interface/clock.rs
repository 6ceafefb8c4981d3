//! The time, and the wait after a clock that was ahead (PROTOCOL H).

use async_trait::async_trait;

use chrono_flow_model::UnixMs;

use super::error::EngineError;
use super::requester::Requester;

#[async_trait]
pub trait ClockApi: Send + Sync + 'static {
    /// The time, if the clock is good (PROTOCOL H).
    fn now(&self) -> Result<UnixMs, EngineError>;
    /// Like `now`, but waits briefly if the clock has not been compared yet.
    async fn checked_now(&self) -> Result<UnixMs, EngineError>;
    /// None if no job waits because of a clock.
    fn clock_wait(&self) -> Option<ClockWait>;
    /// The instant after which fires are decided again, if an admin has lifted such a wait.
    fn forgiven_after(&self) -> Option<UnixMs>;
    /// Lifts the wait that ends at `until`. Instants up to then may run a second time (PROTOCOL H5).
    async fn forgive_clock(&self, until: UnixMs, requester: Requester) -> Result<(), EngineError>;
}

/// The wait of existing jobs after a clock that was ahead (PROTOCOL H4).
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct ClockWait {
    pub until: UnixMs,
    pub jobs: u64,
}
