//! Takes a call from the check of its sender to the commit of its delivery.

use std::time::Duration;

use tokio::time::{Instant, sleep, timeout};

use crate::state::binding::{NO_KEY, job_to_start};
use crate::state::peers::secret_keys;
use crate::state::shared::EngineState;
use crate::step_rules::refusals::Source;
use chrono_flow_interface::EngineError;
use chrono_flow_ledger::Ledger;
use chrono_flow_model::hooks::{Call, CallResult, HookAnswer, Refused, Selection, StoredHook, Verified, is_in_folder_of, key_path};
use chrono_flow_model::settings::{HOOK, HOOK_KEY};
use chrono_flow_model::{JobId, RunId, Values};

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
        let sees = |job: &str| is_in_folder_of(job, name);
        let job = job_to_start(&ledger, name, &stored, &sees).map_err(|problem| CallResult::Broken.because(problem))?;
        let sees_job = ledger.packed_job(job).is_some_and(|job| sees(job.head().name));
        drop(ledger);
        let refusal = |error| refusal(error, name, sees_job);
        self.check_delivered_values(name, job, &parameters).await.map_err(refusal)?;
        let rate = stored.hook.rate_per_minute;
        if !self.is_within_rate(name, rate) {
            return Err(CallResult::Limited.because(format_args!("the hook has reached its `rate_per_minute` of {rate}")));
        }
        let delivered = self.accept_delivery(job, &verified.key(name), verified.ids, parameters).await.map_err(refusal)?;
        Ok(answer(if delivered.is_new { CallResult::Accepted } else { CallResult::Repeated }, delivered.run))
    }

    async fn check_delivered_values(&self, name: &str, job: JobId, parameters: &Values) -> Result<(), EngineError> {
        let checked = self.check_values(job, parameters, true);
        if let Err(EngineError::Flow(error)) = &checked {
            self.note_step_refusal(job, Source::Hook(name), error).await;
        }
        checked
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

/// The sender learns no names of jobs. The viewers of the hook read the reason too, so it has only the rules and limits of their folder.
fn refusal(error: EngineError, hook: &str, sees_job: bool) -> Refused {
    match error {
        EngineError::Flow(error) if error.field.is_some() => {
            let is_of_step = !error.jobs.is_empty();
            let sees_rule = if is_of_step { error.jobs.iter().all(|step| is_in_folder_of(step, hook)) } else { sees_job };
            CallResult::Invalid.because(if sees_rule { error.cause } else { error.without_rule(is_of_step).cause })
        }
        EngineError::Flow(_) | EngineError::Busy(_) if !sees_job => CallResult::Limited.because("too many deliveries wait"),
        EngineError::Flow(error) => CallResult::Limited.because(error.cause),
        EngineError::Busy(why) => CallResult::Limited.because(why),
        EngineError::NoSuchJob => CallResult::Broken.because("the hook's job was deleted"),
        other => CallResult::Unavailable.because(other),
    }
}
