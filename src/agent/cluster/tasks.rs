//! Starts the tasks that call the controllers, and drains a worker. This code, `session` and `reports` reach the network and the clock only
//! through `AgentContext`, so the simulation runs them too.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use futures::future::BoxFuture;

use chrono_flow_model::time::MILLISECOND_US;
use chrono_flow_platform::os::clock::Clock;
use chrono_flow_platform::os::lock::Locked;
use chrono_flow_platform::os::secrets;

use super::reports::{self, ReportQueue};
use super::requests::SessionRequest;
use super::session::{self, AgentContext};

/// The longest grace for a run that a drain stops.
const DRAIN_GRACE_MS_MAX: u64 = 10_000;
/// The additional time that a drain waits, first for processes to end, and then for reports to be acknowledged.
const DRAIN_MARGIN_MS: u64 = 3_000;
const DRAIN_REPORTS_MS: u64 = 5_000;
/// How long it then waits until the database has all output, and the pause between checks.
const DRAIN_OUTPUT_MS: u64 = 10_000;
const DRAIN_OUTPUT_POLL: Duration = Duration::from_millis(100);
/// A handover waits this long for the leader.
const HAND_BACK_WAIT: Duration = Duration::from_secs(1);
/// The drain of a handover must stop no command.
const NEVER_US: i64 = 365 * 86_400_000_000;

/// Starts all tasks with `spawn`. Each controller gets heartbeats and reports of starts, including those that are added later.
pub fn start(shared: Arc<AgentContext>, report_queue: Arc<ReportQueue>, spawn: impl Fn(BoxFuture<'static, ()>) + Clone + Send + 'static) {
    spawn(Box::pin(session::run(shared.clone())));
    spawn(Box::pin(reports::run(shared.clone(), report_queue.clone())));
    let spawn_later = spawn.clone();
    spawn(Box::pin(async move {
        let (mut count, mut index) = (shared.links.count(), 0);
        while count.wait_for(|count| *count > index).await.is_ok() {
            spawn_later(Box::pin(session::heartbeats(shared.clone(), index)));
            spawn_later(Box::pin(reports::tell_starts(shared.clone(), report_queue.clone(), index)));
            index += 1;
        }
    }));
}

/// Prepares a stop, with a time limit for each step:
/// - Starts no more runs, and lets running commands finish. After `drain_ms`, stops them.
/// - Waits until all ends are acknowledged and the database has all output.
/// - Closes the session, so that other workers get the runs that were not started. If there is no leader, the journal keeps the proof
///   for the next start.
pub async fn drain(shared: &AgentContext, drain_ms: u64) {
    let in_us = i64::try_from(drain_ms).unwrap_or(i64::MAX).saturating_mul(MILLISECOND_US);
    if !shared.request(SessionRequest::Drain { in_us, grace_max_ms: DRAIN_GRACE_MS_MAX }).await {
        return;
    }
    let mut status = shared.status.clone();
    let runs_ms = drain_ms.saturating_add(DRAIN_GRACE_MS_MAX + DRAIN_MARGIN_MS);
    let runs_end = status.wait_for(|status| status.is_draining && status.counts.live == 0);
    if tokio::time::timeout(Duration::from_millis(runs_ms), runs_end).await.is_err() {
        log::warn!("killing {} runs that do not end", shared.status.borrow().counts.live);
        return;
    }
    let reports = status.wait_for(|status| status.counts.unreported == 0);
    if tokio::time::timeout(Duration::from_millis(DRAIN_REPORTS_MS), reports).await.is_err() {
        log::warn!(
            "no leader has confirmed the ends of {} runs. This worker reports them again after its next start",
            shared.status.borrow().counts.unreported
        );
        return;
    }
    let outputs = async {
        while shared.status.borrow().counts.unrecorded > 0 {
            shared.grant_wish.wish(); // The grant says what the database has.
            tokio::time::sleep(DRAIN_OUTPUT_POLL).await;
        }
    };
    if tokio::time::timeout(Duration::from_millis(DRAIN_OUTPUT_MS), outputs).await.is_err() {
        log::warn!(
            "the output of {} runs is not in the database yet. This worker keeps it, and sends it after its next start",
            shared.status.borrow().counts.unrecorded
        );
    }
    session::leave(shared).await;
}

/// Prepares a handover: starts no more runs, and gives the leader a moment to take back those that wait. The session stays open, because
/// closing it would prove that nothing runs.
pub async fn hand_back(shared: &AgentContext) {
    shared.request(SessionRequest::Drain { in_us: NEVER_US, grace_max_ms: DRAIN_GRACE_MS_MAX }).await;
    let mut status = shared.status.clone();
    let is_done = status.wait_for(|status| status.is_draining && status.counts.waiting + status.counts.unreported == 0);
    let _ = tokio::time::timeout(HAND_BACK_WAIT, is_done).await;
}

/// Keeps the list of secret files up to date, so that controllers can tell a mistyped name from that of a file.
pub(crate) async fn list_secret_files(shared: Arc<AgentContext>, dir: Option<PathBuf>) {
    const LIST_EVERY: Duration = Duration::from_secs(2);
    let Some(dir) = dir else {
        *shared.secret_files.locked() = Some(Default::default());
        return;
    };
    loop {
        let dir = dir.clone();
        let files = tokio::task::spawn_blocking(move || secrets::list(&dir)).await;
        *shared.secret_files.locked() = files.ok().flatten();
        Clock::default().rest(LIST_EVERY).await;
    }
}
