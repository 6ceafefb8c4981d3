//! The orders that every executor takes.

use std::sync::Arc;

use crate::output::mask::Mask;
use crate::runs::{Ending, Launch, Token};
use chrono_flow_model::{ClusterId, Epoch, JobSpec, RunId};

pub struct StartOrder {
    pub token: Token,
    pub launch: Arc<Launch>,
    /// The end of the current permit (BOOTTIME).
    pub not_after_us: i64,
}

/// The times are BOOTTIME.
#[derive(Clone, Copy)]
pub struct Lease {
    pub cluster: ClusterId,
    pub permit_end_us: i64,
    pub lease_end_us: i64,
}

/// No method waits. The main loop listens for the results.
pub trait Executor {
    /// Does the work that can come before the turn of a run.
    fn prepare(&mut self, _: ClusterId, _: Arc<Launch>, _: Epoch) {}
    /// Starts a run at most once, and only with a permit. Returns the mask that its output still needs.
    fn start(&mut self, order: StartOrder) -> Result<Option<Mask>, String>;
    /// Sends SIGTERM, and SIGKILL after the grace.
    fn stop(&mut self, token: Token, run: RunId, grace_ms: u64, why: Ending);
    /// The run is recorded, or will not start. It may be that of another executor.
    fn release(&mut self, _: RunId) {}
    fn set_lease(&mut self, lease: Lease);
    /// The reason why the worker should take no runs.
    fn trouble(&mut self) -> Option<String>;
}

/// The leader has sent the values of the run as the defaults. A slow pattern must hold up only its own run.
pub async fn check_parameters(spec: &Arc<JobSpec>) -> Result<(), String> {
    if !spec.declared().have_rules() {
        return Ok(());
    }
    let spec = spec.clone();
    let check = move || spec.declared().check(&Default::default()).map_err(|refusal| refusal.to_string());
    tokio::task::spawn_blocking(check).await.unwrap_or_else(|error| Err(error.to_string()))
}
