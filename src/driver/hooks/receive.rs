//! Takes a call from the check of its sender to the commit of its delivery.

use std::time::Duration;

use tokio::time::{Instant, sleep, timeout};

use crate::state::peers::secret_keys;
use crate::state::shared::EngineState;
use chrono_flow_engine::api::EngineError;
use chrono_flow_ledger::Ledger;
use chrono_flow_model::RunId;
use chrono_flow_model::hooks::{Call, CallResult, HookAnswer, Refused, Selection, StoredHook, Verified, key_path};
use chrono_flow_model::settings::{HOOK, HOOK_KEY};

use super::binding::{NO_KEY, job_to_start};

/// A verified call waits this long for a leader. GitHub waits 10 seconds, and never tries again by itself.
const LEADER_PATIENCE: Duration = Duration::from_secs(5);
const AGAIN: Duration = Duration::from_millis(50);
const LOOKUP_TIMEOUT: Duration = Duration::from_millis(500);

impl EngineState {
    pub(super) async fn receive_call(&self, name: &str, call: &Call) -> Result<HookAnswer, Refused> {
        self.catch_up_for(name, call).await?;
        let ledger = self.shared.current();
        // Once more, because the key may just have been replaced.
        let (stored, verified) = self.verify(&ledger, name, call)?;
        if let Some(run) = ledger.timers().delivered(&verified.ids) {
            return Ok(answer(CallResult::Repeated, run));
        }
        let parameters = match stored.hook.select(call)? {
            Selection::Start(parameters) => parameters,
            Selection::Filtered(why) => return Ok(HookAnswer { result: CallResult::Filtered, run_id: None, reason: Some(why) }),
        };
        let job = job_to_start(&ledger, name, &stored).map_err(|problem| CallResult::Broken.because(problem))?;
        drop(ledger);
        self.check_values(job, &parameters, true).map_err(refusal)?;
        let rate = stored.hook.rate_per_minute;
        if !self.is_within_rate(name, rate) {
            return Err(CallResult::Limited.because(format_args!("the hook has reached its `rate_per_minute` of {rate}")));
        }
        let delivered = self.accept_delivery(job, &verified.key(name), verified.ids, parameters).await.map_err(refusal)?;
        Ok(answer(if delivered.is_new { CallResult::Accepted } else { CallResult::Repeated }, delivered.run))
    }

    /// Makes the ledger current. Only a sender with the key may keep the server waiting for that.
    async fn catch_up_for(&self, name: &str, call: &Call) -> Result<(), Refused> {
        let no_leader = || CallResult::Unavailable.because("the cluster has no leader, or is starting. Send the call again");
        let known = self.verify(&self.shared.current(), name, call);
        if let Err(refused) = known {
            if self.needs_leader().is_err() || !self.shared.current().has_begun() {
                return Err(no_leader());
            }
            let _place = self.volatile.hooks.lookups.try_acquire().map_err(|_| refused.clone())?;
            return if timeout(LOOKUP_TIMEOUT, self.catch_up()).await == Ok(true) { Ok(()) } else { Err(refused) };
        }
        let until = Instant::now() + LEADER_PATIENCE;
        while !self.catch_up().await {
            if Instant::now() >= until {
                return Err(no_leader());
            }
            sleep(AGAIN).await;
        }
        Ok(())
    }

    fn verify(&self, ledger: &Ledger, name: &str, call: &Call) -> Result<(StoredHook, Verified), Refused> {
        let stored = ledger.value(HOOK, name).ok_or_else(|| CallResult::Unverified.because("there is no such hook"))?;
        let key = self.key_of_hook(ledger, name).ok_or_else(|| CallResult::Unverified.because(NO_KEY))?;
        let verified = stored.hook.verify.check(name, &key, call, self.clock.wall())?;
        Ok((stored, verified))
    }

    pub(super) fn key_of_hook(&self, ledger: &Ledger, name: &str) -> Option<String> {
        let path = key_path(name);
        secret_keys(self.peers.secret().as_deref()).open(&path, &ledger.value(HOOK_KEY, &path)?).ok()
    }
}

fn answer(result: CallResult, run: RunId) -> HookAnswer {
    HookAnswer { result, run_id: Some(run), reason: None }
}

/// The sender learns no names of jobs.
fn refusal(error: EngineError) -> Refused {
    match error {
        EngineError::Flow(error) if error.field.is_some() => CallResult::Invalid.because(error.cause),
        EngineError::Flow(error) => CallResult::Limited.because(error.cause),
        EngineError::Busy(why) => CallResult::Limited.because(why),
        EngineError::NoSuchJob => CallResult::Broken.because("the hook's job was deleted"),
        other => CallResult::Unavailable.because(other),
    }
}
