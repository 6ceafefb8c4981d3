//! Recognizes repetitions (PROTOCOL M3): those of clients by ended timers and ids, and those of controllers by their requests.

use std::sync::Arc;

use serde::{Deserialize, Serialize};
use uuid::Uuid;

use crate::command::TimerResult;
use crate::maps::Tree;
use chrono_flow_model::runs::timer::{digest, past_ms};
use chrono_flow_model::{JobId, RunId, UnixMs, Values};

/// A controller repeats a request only for seconds.
const REQUEST_KEPT_MS: i64 = 30_000;
const REQUESTS_MAX: usize = 200_000;

/// The hash of a job and a key with a time, or the id of a delivery.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
pub(crate) struct Mark(u64, u64);

impl Mark {
    pub fn of_timer(job: JobId, key: &str, at: UnixMs) -> Mark {
        Mark(digest(job, key.as_bytes()), at.0 as u64)
    }

    pub fn of_delivery(id: [u8; 16]) -> Mark {
        let (high, low) = Uuid::from_bytes(id).as_u64_pair();
        Mark(high, low)
    }
}

#[derive(Clone, Copy, PartialEq, Debug, Serialize, Deserialize)]
pub(crate) enum Trace {
    /// With the hash of its parameters.
    Timer(u64),
    Delivery(RunId),
}

impl Trace {
    pub fn of_timer(job: JobId, parameters: &Values) -> Trace {
        Trace::Timer(digest(job, &postcard::to_vec(parameters).expect("parameters are plain data")))
    }
}

#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Memory {
    pub(super) traces: Tree<Mark, Trace>,
    pub(super) by_expiry: Tree<(UnixMs, Mark), JobId>,
}

impl Memory {
    pub fn get(&self, mark: Mark) -> Option<Trace> {
        self.traces.get(&mark).copied()
    }

    /// The trace of an ended timer. It expires after its time, so a later time needs no hash.
    pub fn of_timer(&self, job: JobId, key: &str, at: UnixMs) -> Option<Trace> {
        self.by_expiry.last().filter(|((until, _), _)| at <= *until)?;
        self.get(Mark::of_timer(job, key, at))
    }

    /// Whether a timer with this key has ended, whatever its time was.
    pub fn has_key(&self, job: JobId, key: &str) -> bool {
        let Mark(hash, _) = Mark::of_timer(job, key, UnixMs(0));
        self.traces.range(Mark(hash, 0)..=Mark(hash, u64::MAX)).next().is_some()
    }
}

/// Begins with an index of the log, so results are appended, and forgotten in order.
type RequestId = (u64, u64);

/// The results of recent changes.
#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Requests {
    results: Tree<RequestId, (UnixMs, Arc<[TimerResult]>)>,
    /// A request up to this one may have been applied, so it is refused.
    forgotten: Option<RequestId>,
}

impl Requests {
    pub fn len(&self) -> usize {
        self.results.len()
    }

    pub fn results(&self, request: (u64, u64)) -> Option<Vec<TimerResult>> {
        self.results.get(&request).map(|(_, results)| results.to_vec())
    }

    pub fn may_be_forgotten(&self, request: (u64, u64)) -> bool {
        Some(request) <= self.forgotten
    }

    pub fn remember(&mut self, request: (u64, u64), at: UnixMs, results: &[TimerResult]) {
        self.results.insert(request, (at + REQUEST_KEPT_MS.min(past_ms()), results.into()));
        if self.len() > REQUESTS_MAX {
            self.forget_oldest(UnixMs::MAX);
        }
    }

    pub fn next_expiry(&self) -> Option<UnixMs> {
        self.results.first().map(|(_, (until, _))| *until)
    }

    /// Returns whether one had expired by this time.
    pub fn forget_oldest(&mut self, before: UnixMs) -> bool {
        let Some(&(request, _)) = self.results.first().filter(|(_, (until, _))| *until <= before) else { return false };
        self.results.remove(&request);
        self.forgotten = Some(request);
        true
    }
}
