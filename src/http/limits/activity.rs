//! Tracks for each connection whether the server is working or waiting for the client. The server closes connections on which it waits too
//! long, and earlier if it needs their places.

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::{Duration, Instant};

use tokio::time::sleep_until;

use chrono_flow_platform::os::lock::Locked;

use super::teams::TeamName;

pub struct Activity {
    state: Mutex<State>,
}

struct State {
    /// Requests without a complete response.
    under_way: usize,
    /// Requests whose bodies are still arriving.
    arriving: usize,
    /// Responses that the client must read before they continue: since when, and a unique number.
    untaken: BTreeSet<(Instant, u64)>,
    pieces: u64,
    /// Since when the server waits for the client. None while the server is working.
    waits_since: Option<Instant>,
    /// The team of the last response.
    team: Option<TeamName>,
}

impl Default for Activity {
    fn default() -> Activity {
        let state = State { under_way: 0, arriving: 0, untaken: BTreeSet::new(), pieces: 0, waits_since: Some(Instant::now()), team: None };
        Activity { state: Mutex::new(state) }
    }
}

impl Activity {
    /// A request has arrived.
    pub fn begin(self: &Arc<Self>) -> Busy {
        self.change(|state| state.under_way += 1);
        Busy(self.clone())
    }

    /// A request has arrived, but not all of its body.
    pub fn await_body(self: &Arc<Self>) -> Arriving {
        self.change(|state| state.arriving += 1);
        Arriving(self.clone())
    }

    pub fn answers_to(&self, team: TeamName) {
        self.lock().team = Some(team);
    }

    pub fn is_of(&self, team: &TeamName) -> bool {
        self.lock().team.as_ref() == Some(team)
    }

    /// A part of a response is being sent.
    pub fn hand_over(self: &Arc<Self>) -> Untaken {
        let mut piece = (Instant::now(), 0);
        self.change(|state| {
            state.pieces += 1;
            piece.1 = state.pieces;
            state.untaken.insert(piece);
        });
        Untaken { activity: self.clone(), piece }
    }

    /// Since when the server waits for the client. None while the server is working.
    pub fn waits_since(&self) -> Option<Instant> {
        self.lock().waits_since
    }

    /// Since when the client has not read a response, which uses memory. The server may be working on other requests of the client at the
    /// same time.
    pub fn untaken_since(&self) -> Option<Instant> {
        self.lock().untaken.first().map(|(since, _)| *since)
    }

    /// Waits until the server has waited for the client for `limit`. A change never brings that time forward, so it wakes nobody.
    pub async fn waited_for(&self, limit: Duration) {
        loop {
            let since = self.waits_since();
            sleep_until((since.unwrap_or_else(Instant::now) + limit).into()).await;
            if since.is_some() && self.waits_since() == since {
                return;
            }
        }
    }

    fn change(&self, change: impl FnOnce(&mut State)) {
        let mut state = self.lock();
        change(&mut state);
        let is_clients_turn = state.under_way <= state.arriving + state.untaken.len();
        state.waits_since = if is_clients_turn { state.waits_since.or_else(|| Some(Instant::now())) } else { None };
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        // No code that can panic runs under this lock.
        self.state.locked()
    }
}

/// Counts as a request in progress until it is dropped.
pub struct Busy(Arc<Activity>);

impl Drop for Busy {
    fn drop(&mut self) {
        self.0.change(|state| state.under_way -= 1);
    }
}

/// Counts as an arriving body until it is dropped.
pub struct Arriving(Arc<Activity>);

impl Drop for Arriving {
    fn drop(&mut self) {
        self.0.change(|state| state.arriving -= 1);
    }
}

/// Counts as an unread part of a response until it is dropped.
pub struct Untaken {
    activity: Arc<Activity>,
    piece: (Instant, u64),
}

impl Drop for Untaken {
    fn drop(&mut self) {
        self.activity.change(|state| {
            state.untaken.remove(&self.piece);
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::time::timeout;

    const SOON: Duration = Duration::from_millis(1);

    #[tokio::test]
    async fn a_connection_waits_for_its_client_only_while_no_request_is_in_progress() {
        let activity = Arc::new(Activity::default());
        assert!(activity.waits_since().is_some());
        let (first, second) = (activity.begin(), activity.begin());
        drop(first);
        assert!(timeout(20 * SOON, activity.waited_for(SOON)).await.is_err());
        drop(second);
        activity.waited_for(SOON).await;
    }

    #[tokio::test]
    async fn a_request_that_is_blocked_by_its_client_counts_as_waiting() {
        let activity = Arc::new(Activity::default());
        let (_first, _second, piece) = (activity.begin(), activity.begin(), activity.hand_over());
        assert_eq!(activity.waits_since(), None, "the server works on the other one");
        let (body, next_piece) = (activity.await_body(), activity.hand_over());
        activity.waited_for(SOON).await;
        assert_eq!(activity.untaken_since(), Some(piece.piece.0), "the oldest");
        drop(piece);
        assert_eq!(activity.untaken_since(), Some(next_piece.piece.0));
        drop((body, next_piece));
        assert_eq!((activity.waits_since(), activity.untaken_since()), (None, None));
    }
}
