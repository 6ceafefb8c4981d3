//! Everybody may read the time. Only admins see and lift the wait after a wrong clock.

use chrono_flow_interface::{ClockWait, Requester};
use chrono_flow_model::UnixMs;

use super::checks::Outcome;
use super::topics::ClusterGuard;

impl ClusterGuard<'_> {
    pub fn now(&self) -> Outcome<UnixMs> {
        self.engine.get()?.now()
    }

    pub async fn checked_now(&self) -> Outcome<UnixMs> {
        self.engine.get()?.checked_now().await
    }

    pub fn clock_wait(&self) -> Option<ClockWait> {
        self.as_admin().ok()?.clock_wait()
    }

    pub fn forgiven_after(&self) -> Option<UnixMs> {
        self.engine.read(|engine| engine.forgiven_after())
    }

    pub async fn forgive_clock(&self, until: UnixMs, requester: Requester) -> Outcome<()> {
        self.as_admin()?.forgive_clock(until, requester).await
    }
}
