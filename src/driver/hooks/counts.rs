//! Counts the calls to each hook, and limits their rate. Both are in memory, because a refused call must not write to the log.

use std::collections::BTreeMap;
use std::time::Duration;

use futures::future::join_all;

use crate::state::shared::EngineState;
use chrono_flow_model::hooks::{CallCount, CallResult};
use chrono_flow_model::settings::HOOK;
use chrono_flow_model::time::MILLISECOND_US;
use chrono_flow_platform::os::lock::Locked;
use chrono_flow_platform::telemetry::metrics;
use chrono_flow_rpc::services::peer::Proposed;

/// The start of a question for a peer's counts. It travels by `propose`, because a new call would break the programs that implement the
/// released trait `Peer`. No entry of the log starts like this.
const QUESTION: &[u8] = b"?hook calls";
const PEER_TIMEOUT: Duration = Duration::from_secs(1);
const MINUTE_US: i64 = 60_000_000;

type Counts = BTreeMap<String, Vec<CallCount>>;

impl EngineState {
    pub(super) fn count_call(&self, name: &str, result: CallResult, last_reason: Option<String>) {
        metrics::hook_called(result);
        // Anybody can invent names.
        if self.shared.current().setting(HOOK.name, name).is_some() {
            let call = CallCount { result, count: 1, last_at: self.clock.wall(), last_reason };
            call.add_to(&mut self.volatile.hooks.calls.locked().entry(name.to_owned()).or_default().counts);
        }
    }

    /// Uses up a place, if there is one. The places of a whole minute may be used at once.
    pub(super) fn is_within_rate(&self, name: &str, per_minute: u32) -> bool {
        let now_us = self.clock.boot_ms() * MILLISECOND_US;
        let mut all = self.volatile.hooks.calls.locked();
        let calls = all.entry(name.to_owned()).or_default();
        let until_us = calls.used_until_us.max(now_us) + MINUTE_US / i64::from(per_minute.max(1));
        let is_within = until_us <= now_us + MINUTE_US;
        if is_within {
            calls.used_until_us = until_us;
        }
        is_within
    }

    pub fn forget_deleted_hooks(&self) {
        let ledger = self.shared.current();
        self.volatile.hooks.calls.locked().retain(|name, _| ledger.setting(HOOK.name, name).is_some());
    }

    pub(super) async fn calls_in_cluster(&self, names: &[String]) -> Counts {
        let mut all = self.own_calls(names);
        let mut question = QUESTION.to_vec();
        postcard::to_extend(names, &mut question).expect("names are plain data");
        let status = self.shared.status();
        let peers = status.members.iter().map(|member| member.id).filter(|id| self.pulses.of(*id, self.clock.boot_ms()).is_some());
        let asked = Vec::from_iter(peers.map(|id| tokio::time::timeout(PEER_TIMEOUT, self.peers.propose(id, question.clone()))));
        for answer in join_all(asked).await {
            let Ok(Ok(Ok(Proposed { replies, .. }))) = answer else { continue };
            for (name, counts) in serde_json::from_slice::<Counts>(&replies).unwrap_or_default() {
                let sum = all.entry(name).or_default();
                counts.into_iter().for_each(|count| count.add_to(sum));
            }
        }
        all
    }

    /// None if these bytes are not the question.
    pub fn calls_for_peer(&self, question: &[u8]) -> Option<Proposed> {
        let names: Vec<String> = postcard::from_bytes(question.strip_prefix(QUESTION)?).ok()?;
        Some(Proposed { index: 0, term: 0, replies: serde_json::to_vec(&self.own_calls(&names)).ok()?.into() })
    }

    fn own_calls(&self, names: &[String]) -> Counts {
        let all = self.volatile.hooks.calls.locked();
        names.iter().filter_map(|name| Some((name.clone(), all.get(name)?.counts.clone()))).collect()
    }
}
