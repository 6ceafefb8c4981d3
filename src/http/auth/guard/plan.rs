//! Keeps the plan for the next 24 hours. Calculating it reads every job, so all callers within some minutes get the same plan.

use std::sync::{Arc, Mutex};

use chrono_flow_interface::{EngineError, EngineSlot, Plan};
use chrono_flow_model::UnixMs;
use chrono_flow_model::time::HOUR_MS;
use chrono_flow_platform::os::lock::Locked;

/// The maximum age of a plan. An older one is still shown while a new one is calculated.
const FRESH_MS: i64 = 300_000;
const SHOWN_MS: i64 = HOUR_MS;

#[derive(Default)]
pub(super) struct PlanCache {
    plan: Mutex<Option<(UnixMs, Arc<Plan>)>>,
    making: Arc<tokio::sync::Mutex<()>>,
}

impl PlanCache {
    /// Returns the plan, or the last one while a new one is calculated.
    pub async fn current(self: &Arc<Self>, engine: &Arc<EngineSlot>, now: UnixMs) -> Result<Arc<Plan>, EngineError> {
        if let Some(known) = self.known(engine, now) {
            return Ok(known);
        }
        let _making = self.making.lock().await;
        match self.get(now, SHOWN_MS) {
            Some(plan) => Ok(plan),
            None => self.make(engine, now).await,
        }
    }

    /// Returns the last plan immediately. If it is old or missing, starts a new one in the background.
    pub fn known(self: &Arc<Self>, engine: &Arc<EngineSlot>, now: UnixMs) -> Option<Arc<Plan>> {
        if self.get(now, FRESH_MS).is_none()
            && let Ok(making) = self.making.clone().try_lock_owned()
        {
            let (cache, engine) = (self.clone(), engine.clone());
            tokio::spawn(async move {
                if let Err(error) = cache.make(&engine, now).await {
                    log::debug!("can't calculate the plan: {error}");
                }
                drop(making);
            });
        }
        self.get(now, SHOWN_MS)
    }

    fn get(&self, now: UnixMs, age_ms_max: i64) -> Option<Arc<Plan>> {
        let kept = self.plan.locked();
        kept.as_ref().filter(|(at, _)| now.since(*at).abs() <= age_ms_max).map(|(_, plan)| plan.clone())
    }

    async fn make(&self, engine: &EngineSlot, now: UnixMs) -> Result<Arc<Plan>, EngineError> {
        let plan = Arc::new(engine.get()?.plan(now).await?);
        *self.plan.locked() = Some((now, plan.clone()));
        Ok(plan)
    }
}
