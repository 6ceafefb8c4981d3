//! Confirms the term of the leader for many heartbeats with one round of Raft. A heartbeat only joins a round that has not begun
//! (PROTOCOL C3).

use std::sync::{Arc, Mutex};
use std::time::Duration;

use futures::StreamExt as _;
use tokio::sync::{Notify, oneshot};
use tokio::time::{Instant, timeout_at};

use chrono_flow_consensus::Handle;
use chrono_flow_ledger::Reply;
use chrono_flow_platform::os::lock::Locked;
use chrono_flow_platform::os::shutdown::Shutdown;

use super::machine::SharedLedger;

/// The pause between rounds grows with the workers. It shortens their permits, so it has a limit.
const PAUSE_PER_SESSION: Duration = Duration::from_millis(2);
const PAUSE_MAX: Duration = Duration::from_millis(150);
/// A worker takes no orders until a grant has told it the term. So no round waits for Raft's heartbeat in a term this young.
const YOUNG_TERM: Duration = Duration::from_secs(3);

#[derive(Clone, Default)]
pub struct Quorum(Arc<NextRound>);

#[derive(Default)]
struct NextRound {
    /// The limits of connections and their calls bound this list.
    callers: Mutex<Vec<Caller>>,
    is_wanted: Notify,
    is_urgent: Notify,
    /// The term of the last call, and the time of the first call in it.
    term: Mutex<Option<(u64, Instant)>>,
}

struct Caller {
    term: oneshot::Sender<Option<u64>>,
    can_wait: bool,
}

impl Quorum {
    /// The term in which a majority has confirmed this node as the leader, after the call. An urgent call waits for no pause,
    /// and for no heartbeat of Raft.
    pub async fn confirm(&self, shared: &SharedLedger, is_urgent: bool) -> Option<u64> {
        let (term, members) = shared.with_status(|status| status.is_leader().then_some((status.term, status.members.len())))?;
        if members == 1 {
            return Some(term); // A new member shows as a learner before it can vote.
        }
        let can_wait = self.age_of(term) > YOUNG_TERM && !is_urgent;
        let (term, answer) = oneshot::channel();
        self.0.callers.locked().push(Caller { term, can_wait });
        self.0.is_wanted.notify_one();
        if is_urgent {
            self.0.is_urgent.notify_one();
        }
        answer.await.ok()?
    }

    fn age_of(&self, term: u64) -> Duration {
        let mut known = self.0.term.locked();
        known.take_if(|(known, _)| *known != term);
        known.get_or_insert_with(|| (term, Instant::now())).1.elapsed()
    }

    pub async fn run(self, consensus: Handle<Vec<Reply>>, shared: Arc<SharedLedger>, shutdown: Shutdown) {
        let wishes = futures::stream::repeat(()).then(|()| async {
            let next_at = Instant::now() + (PAUSE_PER_SESSION * shared.current().sessions_len() as u32).min(PAUSE_MAX);
            self.0.is_wanted.notified().await;
            if Instant::now() < next_at {
                let _ = timeout_at(next_at, self.0.is_urgent.notified()).await;
            }
        });
        let rounds = wishes.for_each_concurrent(None, |()| async {
            let callers = std::mem::take(&mut *self.0.callers.locked());
            if !callers.is_empty() {
                let confirmed = if callers.iter().all(|caller| caller.can_wait) {
                    consensus.confirm_leader_with_heartbeat().await
                } else {
                    consensus.confirm_leader().await
                };
                let term = confirmed.ok().and_then(|confirmed| confirmed.leader_term);
                for caller in callers {
                    let _ = caller.term.send(term);
                }
            }
        });
        tokio::select! {
            biased;
            () = shutdown.requested() => {}
            () = rounds => {}
        }
    }
}
