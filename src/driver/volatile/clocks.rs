//! The clock of this node, compared with the clocks of the other nodes. `engine::clock` judges it.

use std::sync::{Mutex, MutexGuard};

use tokio::sync::Notify;

use chrono_flow_engine::clock::{ClockJudge, Reading, Source};
use chrono_flow_engine::steady::Steady;
use chrono_flow_model::{NodeId, SessionId, UnixMs};
use chrono_flow_platform::os::clock::Clock;
use chrono_flow_platform::os::lock::Locked;

pub fn reading(clock: &Clock) -> Reading {
    let now = clock.now();
    Reading { wall: now.wall, boot_ms: now.boot_ms as i64 }
}

pub struct Clocks {
    state: Mutex<State>,
    samples_wanted: Notify,
}

struct State {
    judge: ClockJudge,
    steady: Steady,
    /// The last state of this node's clock: whether it was good, and whether it was outvoted.
    was: Option<(bool, bool)>,
}

impl Clocks {
    pub fn new(skew_ms_max: i64) -> Clocks {
        Clocks {
            state: Mutex::new(State { judge: ClockJudge::new(skew_ms_max), steady: Steady::default(), was: None }),
            samples_wanted: Notify::new(),
        }
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        // No code that can panic runs under this lock.
        self.state.locked()
    }

    /// Adds a sample of another clock: how far it is ahead of this one, and the round trip, or 0 for a heartbeat (PROTOCOL H2).
    pub fn sample(&self, source: Source, offset_ms: i64, rtt_ms: i64, now_boot_ms: i64) {
        self.lock().judge.sample(source, offset_ms, rtt_ms, now_boot_ms);
    }

    /// The time by which old data is deleted. It ignores a jump forward for a day.
    pub fn steady(&self, clock: &Clock) -> UnixMs {
        self.lock().steady.observe(reading(clock))
    }

    pub fn set_other_voters(&self, others: impl IntoIterator<Item = NodeId>) {
        self.lock().judge.set_others(others);
    }

    pub fn forget_worker(&self, session: SessionId) {
        self.lock().judge.forget_worker(session);
    }

    /// Reads this node's clock. Returns the jump, if there was one, and the problem with the clock, if that has changed. After a jump, the
    /// other controllers are asked at once.
    pub fn observe(&self, reading: Reading) -> (Option<i64>, Option<Option<String>>) {
        let mut state = self.lock();
        let jump_ms = state.judge.observe(reading);
        if jump_ms.is_some() {
            self.samples_wanted.notify_one();
        }
        let is = (state.judge.is_good(), state.judge.is_outvoted());
        // A clock that is good from the start is not worth a message.
        let is_news = state.was.replace(is).unwrap_or((true, false)) != is;
        (jump_ms, is_news.then(|| state.judge.trouble()))
    }

    /// Waits until the clock jumps.
    pub async fn samples_wanted(&self) {
        self.samples_wanted.notified().await;
    }

    /// Whether the wall clock has jumped since the last look.
    pub fn has_jumped(&self, reading: Reading) -> bool {
        self.lock().judge.has_jumped(reading)
    }

    pub fn is_good(&self) -> bool {
        self.lock().judge.is_good()
    }

    /// The majority of the controllers has another time (PROTOCOL H1).
    pub fn is_outvoted(&self) -> bool {
        self.lock().judge.is_outvoted()
    }

    /// Too few other controllers have sent their time yet.
    pub fn is_unproved(&self) -> bool {
        self.lock().judge.is_unproved()
    }

    /// The reason why the clock is not good.
    pub fn trouble(&self) -> Option<String> {
        self.lock().judge.trouble()
    }

    /// The time by which a worker's clock is behind. 0 within the limit.
    pub(crate) fn worker_lag_ms(&self, session: SessionId) -> i64 {
        let judge = &self.lock().judge;
        judge.offset_of(session).filter(|_| judge.is_worker_off(session)).map_or(0, |ahead_ms| (-ahead_ms).max(0))
    }

    pub fn is_worker_off(&self, session: SessionId) -> bool {
        self.lock().judge.is_worker_off(session)
    }
}
