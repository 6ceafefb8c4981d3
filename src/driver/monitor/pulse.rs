//! Asks the other controllers for their pulse: whether they answer, what time they have, and what they support.

use std::collections::HashSet;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use futures::StreamExt;
use futures::stream::FuturesUnordered;

use crate::state::peers::Heard;
use crate::state::shared::EngineState;
use crate::volatile::clocks::reading;
use chrono_flow_consensus::Member;
use chrono_flow_engine::clock::Source;
use chrono_flow_ledger::Command;
use chrono_flow_model::NodeId;
use chrono_flow_model::level::level_max;
use chrono_flow_model::testing::mutation::{self, Mutation};
use chrono_flow_platform::os::shutdown::Shutdown;
use chrono_flow_rpc::services::peer::Pulse;

/// How often to ask each peer.
const PULSE_EVERY: Duration = Duration::from_secs(1);
/// The same while this node's clock is unproved.
const PULSE_SOON: Duration = Duration::from_millis(50);
/// A slower answer is ignored.
const PULSE_TIMEOUT: Duration = Duration::from_secs(1);

/// Asks all other members for their pulse, repeatedly. A silent member does not delay the others.
pub async fn run(inner: Arc<EngineState>, shutdown: Shutdown) {
    let (mut asked, mut busy) = (FuturesUnordered::new(), HashSet::new());
    while !shutdown.is_requested() {
        let status = inner.shared.status();
        let others: Vec<NodeId> = status.members.iter().map(|member| member.id).filter(|id| *id != status.node_id).collect();
        inner.pulses.lock().retain(|id, _| others.contains(id));
        for id in others.into_iter().filter(|id| busy.insert(*id)).collect::<Vec<_>>() {
            asked.push(ask(&inner, id));
        }
        raise_level(&inner, &status.members).await;
        // Until a majority has answered, this node can't decide. A single node can raise its level as soon as it leads.
        let can_raise = status.members.len() == 1 && inner.shared.current().level() < level_max();
        let is_urgent = inner.volatile.clocks.is_unproved() || can_raise;
        let mut pause = pin!(async { if is_urgent { tokio::time::sleep(PULSE_SOON).await } else { inner.clock.rest(PULSE_EVERY).await } });
        loop {
            tokio::select! {
                biased;
                () = shutdown.requested() => return,
                Some(id) = asked.next() => drop(busy.remove(&id)),
                () = inner.volatile.clocks.samples_wanted() => break,
                () = &mut pause => break,
            }
        }
    }
}

/// Raises the level of the cluster as soon as all members can read the new one. Until then, the cluster uses the old formats.
async fn raise_level(inner: &EngineState, members: &[Member]) {
    let level = inner.shared.current().level();
    let Some(common) = inner.common_level().filter(|_| inner.is_licensed()) else { return };
    if common > level && inner.proposer.propose(vec![Command::Raise { level: common }]).await.is_ok() && members.len() > 1 {
        log::info!("all controllers support level {common}, so the cluster uses it from now on");
    }
}

/// Asks a peer for its pulse. Its time counts for the middle of the round trip (PROTOCOL H2), calculated back from the answer: if the wall
/// clock jumped during the call, the reading before the call would hide the jump (H3).
async fn ask(inner: &EngineState, of: NodeId) -> NodeId {
    let sent = reading(&inner.clock);
    let Ok(Ok(pulse)) = tokio::time::timeout(PULSE_TIMEOUT, inner.peers.pulse(of)).await else { return of };
    let now = reading(&inner.clock);
    let Pulse { applied, level, zone_data, version, git_commit, .. } = pulse;
    inner.pulses.lock().insert(of, Heard { at_boot_ms: now.boot_ms, applied, level, zone_data, version, git_commit });
    let rtt_ms = now.boot_ms - sent.boot_ms;
    let wall = if mutation::is(Mutation::ComparesAsAsked) { sent.wall + rtt_ms } else { now.wall };
    inner.volatile.clocks.sample(Source::Controller(of), pulse.now.since(wall).saturating_add(rtt_ms / 2), rtt_ms, now.boot_ms);
    if inner.volatile.clocks.is_unproved() {
        inner.shared.wake(); // The clock may be good now.
    }
    of
}
