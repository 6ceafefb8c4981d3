//! A user who sends one call, and notes it for the oracle.

use std::ops::RangeInclusive;
use std::sync::{Arc, Mutex};

use chrono_flow_driver::EngineHandle;
use chrono_flow_interface::{EngineError, Requester};
use chrono_flow_model::{JobId, NodeId, UnixMs, Values};
use chrono_flow_test_support::promises::{Ask, Call, Ms};

use crate::random::Random;
use crate::sim::Sim;

use super::observer::Request;
use super::parameters;

pub const EVER: RangeInclusive<Ms> = Ms::MIN..=Ms::MAX;

/// One call in the making.
pub struct User<'a> {
    pub sim: &'a mut Sim,
    pub controller: NodeId,
    pub random: Random,
    pub now: UnixMs,
    pub job: Option<JobId>,
    pub call: Option<Call>,
}

pub fn me() -> Requester {
    Requester::default()
}

impl User<'_> {
    /// Says what the next call means for the oracle.
    pub fn means(&mut self, ask: Ask, times: RangeInclusive<Ms>) {
        self.call = Some(Call { at: self.now.0, ask, job: self.job.map(|job| job.0), times });
    }

    pub fn send<T, F>(&mut self, route: &'static str, call: impl FnOnce(EngineHandle) -> F)
    where
        F: Future<Output = Result<T, EngineError>> + Send + 'static,
    {
        self.send_for_time(route, |engine| {
            let answer = call(engine);
            async { answer.await.map(|_| None) }
        });
    }

    /// The answer may name the due time that the call is about.
    pub fn send_for_time<F>(&mut self, route: &'static str, call: impl FnOnce(EngineHandle) -> F)
    where
        F: Future<Output = Result<Option<UnixMs>, EngineError>> + Send + 'static,
    {
        let request = Arc::new(Mutex::new(Request { route, job: self.job, call: self.call.take(), is_accepted: false }));
        self.sim.observer.as_mut().unwrap().requests.push(request.clone());
        self.sim.trace(route, self.job.map_or(0, |job| job.0 as u64), self.controller);
        self.sim.ask(self.controller, |engine, _| {
            let answer = call(engine);
            async move {
                let answer = answer.await;
                let mut request = request.lock().unwrap();
                request.is_accepted = answer.is_ok();
                match answer {
                    Ok(Some(due)) => request.call.iter_mut().for_each(|call| call.times = due.0..=due.0),
                    Ok(None) | Err(EngineError::NoLeader(_) | EngineError::Unavailable(_)) => {}
                    Err(_) => request.call = None,
                }
            }
        });
    }

    /// Without a key, the ids of new runs would not follow from the seed.
    pub fn with_key(&mut self) -> Requester {
        Requester { key: Some(self.random.next().to_string()), ..me() }
    }

    pub fn values(&mut self) -> Values {
        if super::is_steered(self.sim.seed) { parameters::values(&mut self.random) } else { Values::new() }
    }
}
