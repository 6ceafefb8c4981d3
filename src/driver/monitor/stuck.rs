//! A leader whose main loop stands still hands over. Raft has threads of its own, so the others would not notice.

use std::sync::atomic::Ordering;
use std::time::Duration;

use crate::state::shared::EngineHandle;
use chrono_flow_consensus::MemberRole;

const LOOK: Duration = Duration::from_secs(1);
/// The loop takes a turn at least once a second. Counting looks, and not time, forgives a pause of the whole process.
const STUCK_LOOKS: u32 = 4;

impl EngineHandle {
    /// Never returns. It must run on another thread than the engine.
    #[doc(hidden)]
    pub async fn step_down_if_stuck(self) {
        let inner = self.inner;
        let mut seen = 0;
        let mut looks = 0;
        loop {
            inner.clock.rest(LOOK).await;
            let turns = inner.volatile.turns.load(Ordering::Relaxed);
            let status = inner.consensus.status().borrow().clone();
            let is_still = std::mem::replace(&mut seen, turns) == turns;
            let voters = status.members.iter().filter(|member| member.role == MemberRole::Voter).count();
            looks = if is_still && status.is_leader() && voters > 1 { looks + 1 } else { 0 };
            if looks >= STUCK_LOOKS {
                log::error!("this leader has decided nothing for {looks} s, so another controller takes over");
                if let Err(error) = inner.consensus.transfer_leadership(None).await {
                    log::warn!("can't transfer the leadership: {error}");
                }
            }
        }
    }
}
