//! The orders for each worker session, and which of them are acknowledged: an index of the open runs in the ledger. Pure.
//!
//! A stage without an acknowledgement proves nothing (PROTOCOL D1). It is repeated, and only to the same session, which notices the
//! repetition. So this state may be lost with a leader: the next one sends all orders for assigned runs again.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};

use chrono_flow_ledger::OpenRun;
use chrono_flow_model::{Epoch, Reason, RunId, SessionId, UnixMs};

/// Maximum number of stages in one batch of orders.
pub const STAGES_PER_BATCH_MAX: usize = 1_000;

#[derive(Default)]
pub struct Staging {
    sessions: BTreeMap<SessionId, SessionOrders>,
    runs: BTreeMap<RunId, (SessionId, Epoch, UnixMs)>,
    /// Sessions that may have got orders since `take_touched`.
    touched: BTreeSet<SessionId>,
    /// The sessions in the last call of `hand_back`.
    draining: Vec<SessionId>,
}

#[derive(Default)]
struct SessionOrders {
    /// All its open runs, by start time.
    outstanding: BTreeSet<(UnixMs, RunId)>,
    /// The worker starts nothing more, so all runs that it has not started are asked back.
    hands_back: bool,
    to_stage: BTreeSet<(UnixMs, RunId)>,
    to_revoke: BTreeSet<RunId>,
    to_cancel: BTreeMap<RunId, Reason>,
    revoked: BTreeSet<RunId>,
    cancelled: BTreeSet<RunId>,
}

/// The next orders for one session: first stages, then the others.
#[derive(Default, Debug, PartialEq)]
pub struct Orders {
    pub stage: Vec<RunId>,
    pub revoke: Vec<(RunId, Epoch)>,
    pub cancel: Vec<(RunId, Epoch, Reason)>,
}

impl Orders {
    pub fn is_empty(&self) -> bool {
        self.stage.is_empty() && self.revoke.is_empty() && self.cancel.is_empty()
    }
}

impl Staging {
    /// Updates the index after a run was opened, assigned, marked or closed.
    pub fn look_at(&mut self, id: RunId, run: Option<&OpenRun>) {
        let assigned = run.and_then(|run| run.assigned.as_ref());
        let (Some(run), Some(assigned)) = (run, assigned) else { return self.forget(id) };
        let current = (assigned.session, assigned.epoch, run.start_at);
        let is_new = match self.runs.entry(id) {
            Entry::Occupied(known) if (known.get().0, known.get().1) == (assigned.session, assigned.epoch) => false,
            Entry::Occupied(mut known) => {
                let (session, _, start_at) = known.insert(current);
                self.drop_orders(id, session, start_at);
                true
            }
            Entry::Vacant(place) => {
                place.insert(current);
                true
            }
        };
        self.touched.insert(assigned.session);
        let pending = self.sessions.entry(assigned.session).or_default();
        if is_new {
            pending.outstanding.insert((run.start_at, id));
            pending.to_stage.insert((run.start_at, id));
        }
        if (run.recalled.is_some() || pending.hands_back) && !pending.revoked.contains(&id) {
            pending.to_revoke.insert(id);
        }
        if let Some(reason) = run.cancel.filter(|_| !pending.cancelled.contains(&id)) {
            pending.to_cancel.insert(id, reason);
        }
    }

    fn forget(&mut self, id: RunId) {
        if let Some((session, _, start_at)) = self.runs.remove(&id) {
            self.drop_orders(id, session, start_at);
        }
    }

    fn drop_orders(&mut self, id: RunId, session: SessionId, start_at: UnixMs) {
        let Some(pending) = self.sessions.get_mut(&session) else { return };
        pending.outstanding.remove(&(start_at, id));
        pending.to_stage.remove(&(start_at, id));
        pending.to_revoke.remove(&id);
        pending.to_cancel.remove(&id);
        pending.revoked.remove(&id);
        pending.cancelled.remove(&id);
        if pending.outstanding.is_empty() {
            self.sessions.remove(&session);
            self.touched.remove(&session);
        }
    }

    /// Open runs that are assigned to a session.
    pub fn outstanding(&self, session: SessionId) -> u32 {
        self.sessions.get(&session).map_or(0, |pending| pending.outstanding.len() as u32)
    }

    /// The times of the runs of this session that are not due yet, in order.
    pub(super) fn starts_after(&self, session: SessionId, now: UnixMs) -> impl Iterator<Item = UnixMs> {
        self.sessions.get(&session).into_iter().flat_map(|pending| &pending.outstanding).map(|(at, _)| *at).skip_while(move |at| *at <= now)
    }

    /// Open runs of this session that are due.
    pub fn due(&self, session: SessionId, now: UnixMs) -> u32 {
        let due = |pending: &SessionOrders| pending.outstanding.iter().take_while(|(start_at, _)| *start_at <= now).count() as u32;
        self.sessions.get(&session).map_or(0, due)
    }

    /// Assigned runs that were due at `since`, the earliest first for each session.
    pub fn waiting_since(&self, since: UnixMs) -> Vec<(SessionId, RunId)> {
        let due = self.sessions.iter().flat_map(|(session, pending)| {
            pending.outstanding.iter().take_while(|(start_at, _)| *start_at <= since).map(|(_, run)| (*session, *run))
        });
        due.collect()
    }

    /// Asks a run back, because its worker can't start it in time, or another worker can start it earlier.
    pub fn ask_back(&mut self, id: RunId) {
        self.touched.extend(self.runs.get(&id).map(|(session, ..)| *session));
        if let Some(pending) =
            self.runs.get(&id).and_then(|(session, ..)| self.sessions.get_mut(session)).filter(|pending| !pending.revoked.contains(&id))
        {
            pending.to_revoke.insert(id);
        }
    }

    /// Whether there are orders to send or repeat to this session.
    pub fn has_orders(&self, session: SessionId) -> bool {
        let has = |pending: &SessionOrders| !pending.to_stage.is_empty() || !pending.to_revoke.is_empty() || !pending.to_cancel.is_empty();
        self.sessions.get(&session).is_some_and(has)
    }

    /// Lets `take_touched` name this session.
    #[doc(hidden)]
    pub fn touch(&mut self, session: SessionId) {
        if self.has_orders(session) {
            self.touched.insert(session);
        }
    }

    /// The sessions that may have new orders since the last call.
    #[doc(hidden)]
    pub fn take_touched(&mut self) -> BTreeSet<SessionId> {
        std::mem::take(&mut self.touched)
    }

    /// The first time of an assigned run after this one.
    pub(super) fn first_start_after(&self, after: UnixMs) -> Option<UnixMs> {
        let first = |pending: &SessionOrders| pending.outstanding.range((after + 1, RunId(uuid::Uuid::nil()))..).next().map(|(at, _)| *at);
        self.sessions.values().filter_map(first).min()
    }

    /// The sessions that have assigned runs.
    pub fn sessions(&self) -> impl Iterator<Item = SessionId> + '_ {
        self.sessions.keys().copied()
    }

    /// Asks back the runs of these draining sessions that have not started, so that other workers get them in time. A worker keeps a run
    /// that it has started, and says so.
    pub fn hand_back(&mut self, draining: &[SessionId]) {
        let before = std::mem::replace(&mut self.draining, draining.to_vec());
        self.draining.sort_unstable();
        for session in before.iter().chain(draining) {
            let Some(pending) = self.sessions.get_mut(session) else { continue };
            let hands_back = self.draining.binary_search(session).is_ok();
            if hands_back && !pending.hands_back {
                self.touched.insert(*session);
                let its_own = pending.outstanding.iter().map(|(_, id)| *id);
                pending.to_revoke.extend(its_own.filter(|id| !pending.revoked.contains(id)));
            }
            pending.hands_back = hands_back;
        }
    }

    /// Asks again for runs that were not given back and are not running. Their start may have failed, and then they wait again.
    pub fn ask_again(&mut self, has_started: impl Fn(RunId) -> bool) {
        for (session, pending) in self.sessions.iter_mut().filter(|(_, pending)| !pending.revoked.is_empty()) {
            self.touched.insert(*session);
            pending.to_revoke.extend(pending.revoked.extract_if(.., |id| !has_started(*id)));
        }
    }

    /// Takes the next orders for a session. If they are not acknowledged, the caller passes them to `failed`.
    pub fn take_orders(&mut self, session: SessionId) -> Orders {
        let Some(pending) = self.sessions.get_mut(&session) else { return Orders::default() };
        let runs = &self.runs;
        let epoch = |id: &RunId| runs.get(id).map(|(_, epoch, _)| *epoch);
        let mut orders = Orders::default();
        while orders.stage.len() < STAGES_PER_BATCH_MAX
            && let Some((_, id)) = pending.to_stage.pop_first()
        {
            orders.stage.push(id);
        }
        if !pending.to_stage.is_empty() {
            return orders; // The worker must get a run before it is asked to give it back.
        }
        for id in std::mem::take(&mut pending.to_revoke) {
            pending.revoked.insert(id);
            orders.revoke.extend(epoch(&id).map(|epoch| (id, epoch)));
        }
        for (id, reason) in std::mem::take(&mut pending.to_cancel) {
            pending.cancelled.insert(id);
            orders.cancel.extend(epoch(&id).map(|epoch| (id, epoch, reason)));
        }
        orders
    }

    /// Repeats orders that were not acknowledged, as far as they are still needed.
    pub fn failed(&mut self, orders: &Orders) {
        let (runs, sessions) = (&self.runs, &mut self.sessions);
        let mut pending_of = |id: &RunId, repeat: &mut dyn FnMut(&mut SessionOrders, UnixMs)| {
            if let Some((session, _, start_at)) = runs.get(id)
                && let Some(pending) = sessions.get_mut(session)
            {
                repeat(pending, *start_at);
                self.touched.insert(*session);
            }
        };
        for id in &orders.stage {
            pending_of(id, &mut |pending, start_at| {
                pending.to_stage.insert((start_at, *id));
            });
        }
        for (id, _) in &orders.revoke {
            pending_of(id, &mut |pending, _| {
                pending.revoked.remove(id);
                pending.to_revoke.insert(*id);
            });
        }
        for (id, _, reason) in &orders.cancel {
            pending_of(id, &mut |pending, _| {
                pending.cancelled.remove(id);
                pending.to_cancel.insert(*id, *reason);
            });
        }
    }
}
