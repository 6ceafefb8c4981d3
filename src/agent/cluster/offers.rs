//! Keeps a connection open to each controller, over which that controller calls this worker (PROTOCOL C8).

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::Notify;
use tokio::task::JoinSet;
use tokio::time::{Instant, timeout};

use chrono_flow_rpc::link::{Backoff, Dial, Purpose};
use chrono_flow_rpc::offers::{SILENCE_MAX, SPARE_SILENCE_MAX, begin, is_watched};

use super::service::Server;
use super::session::AgentContext;

/// A controller of release 2 refuses every offer. After this many failures in a row, the worker tries less often.
const QUICK_ATTEMPTS: u32 = 10;
const SLOW_PAUSE: Duration = Duration::from_secs(3);

/// Makes offers to all controllers, including those that are added later. Never returns.
pub async fn run(shared: Arc<AgentContext>, dial: Arc<dyn Dial>, purpose: Purpose, server: Server) {
    let (mut count, mut tasks) = (shared.links.count(), JoinSet::new());
    while count.wait_for(|count| *count > tasks.len()).await.is_ok() {
        tasks.spawn(keep_open(shared.clone(), tasks.len(), dial.clone(), purpose, server.clone()));
    }
}

/// Waits until an offer has had no call for too long.
async fn silence(called: &Notify, is_watched: impl Fn() -> bool) {
    let mut called_at = Instant::now();
    loop {
        let was_watched = is_watched();
        if timeout(SILENCE_MAX, called.notified()).await.is_ok() {
            called_at = Instant::now();
        } else if was_watched && is_watched() || called_at.elapsed() >= SPARE_SILENCE_MAX {
            return;
        }
    }
}

async fn keep_open(shared: Arc<AgentContext>, index: usize, dial: Arc<dyn Dial>, purpose: Purpose, server: Server) {
    let (link, data_dir) = (shared.links.get(index), shared.caller.data_dir);
    let (mut backoff, mut failures) = (Backoff::default(), 0_u32);
    loop {
        // The link waits for a controller that is down, and logs that.
        link.is_connected().await;
        let offer = async {
            let mut connection = dial.dial(link.address()).await?;
            begin(&mut connection, data_dir).await.map(|()| connection)
        };
        match offer.await {
            Ok(connection) => {
                let (since, called) = (Instant::now(), Arc::new(Notify::new()));
                tokio::select! {
                    () = server.serve(connection, called.clone()) => {}
                    () = silence(&called, || shared.links.grants(index) && is_watched(purpose, shared.links.is_large_fleet())) => {}
                    // The heartbeats test the way to this controller for all three connections.
                    () = link.is_lost() => {}
                }
                backoff.reset_after(since.elapsed());
                failures = 0;
            }
            Err(error) => {
                log::debug!("can't open a connection for the calls of {}: {error}", link.address());
                failures = failures.saturating_add(1);
            }
        }
        let pause = if failures < QUICK_ATTEMPTS { backoff.pause() } else { SLOW_PAUSE };
        if timeout(pause, link.is_lost()).await.is_ok() {
            (backoff, failures) = (Backoff::default(), 0);
        }
    }
}
