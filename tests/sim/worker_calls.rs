//! Makes the calls of a worker to controllers in virtual time, as `agent::session` and `agent::reports` do with tokio. The agent's own code
//! decides what a call says, and what a refusal means. All times are the BOOTTIME of the machine.

use std::sync::Arc;
use std::time::Duration;

use chrono_flow::agent::AgentStatus;
use chrono_flow::agent::calls::{CLOSE_DEADLINE, Caller, HEARTBEAT_DEADLINE, OPEN_DEADLINE, REPORT_DEADLINE, granted};
use chrono_flow::agent::ends::{Ends, reports};
use chrono_flow::agent::runs::{Claims, Ended, Now, Runs};
use chrono_flow::model::limits::HEARTBEAT_MS;
use chrono_flow::model::{Epoch, NodeId, RunId, SessionId};
use chrono_flow::rpc::link::Backoff;
use chrono_flow::rpc::wire::{Grant, Refusal, ReportAck, SessionOpened};

use crate::network::{Ask, Message, Place, Told};
use crate::random::Random;

pub struct Calls {
    caller: Caller,
    next_call: u64,
    controllers: Vec<NodeId>,
    /// The index of the presumed leader.
    leader: usize,
    open: Turn<i64>,
    /// The data for the next session. Used when the session is requested.
    claims: Option<Claims>,
    claimed: Vec<(RunId, Epoch)>,
    beats: Vec<Turn<(SessionId, i64)>>,
    report: Turn<Vec<Arc<Ended>>>,
    ends: Ends,
    /// The worker has given up its session and wants no other, so it sends no more heartbeats.
    left: Option<SessionId>,
    close: Turn<()>,
    is_session_closed: bool,
}

/// Calls of one kind. At most one is in flight.
struct Turn<T> {
    due_ms: u64,
    backoff: Backoff,
    /// Its number, its deadline, and its data.
    call: Option<(u64, u64, T)>,
}

impl<T> Turn<T> {
    fn new(due_ms: u64) -> Turn<T> {
        Turn { due_ms, backoff: Backoff::default(), call: None }
    }

    fn back_off(&mut self, now_ms: u64) {
        self.due_ms = now_ms + self.backoff.pause().as_millis() as u64;
    }

    fn begin(&mut self, call: u64, now_ms: u64, deadline: Duration, with: T) {
        self.call = Some((call, now_ms + deadline.as_millis() as u64, with));
    }

    fn is_due(&self, now_ms: u64) -> bool {
        self.call.is_none() && now_ms >= self.due_ms
    }

    fn next_due_ms(&self) -> u64 {
        self.call.as_ref().map_or(self.due_ms, |(_, deadline_ms, _)| *deadline_ms)
    }

    fn is_late(&self, now_ms: u64) -> bool {
        self.call.as_ref().is_some_and(|(_, deadline_ms, _)| now_ms >= *deadline_ms)
    }

    fn answered(&mut self, call: u64) -> Option<T> {
        self.call.take_if(|(of, _, _)| *of == call).map(|(_, _, with)| with)
    }
}

impl Calls {
    pub fn new(number: u64, caller: Caller, controllers: &[NodeId], now_ms: u64) -> Calls {
        Calls {
            caller,
            next_call: number << 32,
            controllers: controllers.to_vec(),
            leader: 0,
            open: Turn::new(now_ms),
            claims: None,
            claimed: Vec::new(),
            beats: controllers.iter().map(|_| Turn::new(now_ms)).collect(),
            report: Turn::new(now_ms),
            ends: Ends::default(),
            left: None,
            close: Turn::new(now_ms),
            is_session_closed: false,
        }
    }

    /// Reports the drain immediately instead of with the next heartbeat.
    pub fn beat_at_once(&mut self, now: Now) {
        self.beats.iter_mut().for_each(|beat| beat.due_ms = now.boot_us as u64 / 1_000);
    }

    /// The session should be closed.
    pub fn leave(&mut self, now: Now, session: SessionId) {
        (self.left, self.close) = (Some(session), Turn::new(now.boot_us as u64 / 1_000));
    }

    pub fn is_session_closed(&self) -> bool {
        self.is_session_closed
    }

    pub fn ended(&mut self, ended: Arc<Ended>) {
        self.ends.push(ended);
    }

    pub fn take_claims(&mut self) -> Vec<(RunId, Epoch)> {
        std::mem::take(&mut self.claimed)
    }

    pub fn next_due_ms(&self, runs: &Runs) -> Option<u64> {
        if self.left.is_some() {
            return (!self.is_session_closed).then(|| self.close.next_due_ms());
        }
        if runs.session().is_none() {
            let report = self.report.call.as_ref().map(|(_, deadline_ms, _)| *deadline_ms);
            return report.into_iter().chain([self.open.next_due_ms()]).min();
        }
        let report = (self.report.call.is_some() || !self.ends.is_empty()).then(|| self.report.next_due_ms());
        self.beats.iter().map(Turn::next_due_ms).chain(report).min()
    }

    /// Gives up calls that took too long. A request for a session gets the current data, after the journal is written.
    pub fn prepare(&mut self, now: Now, runs: &mut Runs) {
        let now_ms = now.boot_us as u64 / 1_000;
        if self.open.is_late(now_ms) {
            self.open.call = None;
            self.try_another();
            self.open.back_off(now_ms);
        }
        for beat in self.beats.iter_mut().filter(|beat| beat.is_late(now_ms)) {
            beat.call = None;
        }
        if self.report.is_late(now_ms) {
            self.put_back(now_ms);
        }
        if self.close.is_late(now_ms) {
            self.close.call = None;
            self.try_another();
            self.close.back_off(now_ms);
        }
        if runs.session().is_none() && self.left.is_none() && self.open.is_due(now_ms) {
            runs.lapse(now);
            self.claims = Some(runs.claims());
        }
    }

    fn put_back(&mut self, now_ms: u64) {
        if let Some((_, _, batch)) = self.report.call.take() {
            self.ends.put_back(batch);
        }
        self.report.back_off(now_ms);
    }

    fn try_another(&mut self) {
        self.leader = (self.leader + 1) % self.controllers.len();
    }

    /// Handles a hint about the leader, which this worker may not know.
    fn refer(&mut self, refusal: &Refusal) {
        if let Refusal::NotLeader { leader: Some(leader), address: Some(_) } = refusal
            && !self.controllers.contains(leader)
        {
            self.controllers.push(*leader);
            self.beats.push(Turn::new(0));
        }
    }

    fn call(&mut self) -> u64 {
        self.next_call += 1;
        self.next_call
    }

    /// The calls to make now.
    pub fn ask(&mut self, now: Now, runs: &Runs, random: &mut Random) -> Vec<(Place, Message)> {
        let now_ms = now.boot_us as u64 / 1_000;
        let status = AgentStatus::of(runs);
        let mut asked = Vec::new();
        if let Some(claims) = self.claims.take().filter(|_| runs.session().is_none()) {
            self.claimed.extend(claims.not_started.iter().map(|of| (of.run, of.epoch)));
            let call = self.call();
            self.open.begin(call, now_ms, OPEN_DEADLINE, now.boot_us);
            let request = self.caller.open_session(claims, now.wall());
            asked.push((Place::Controller(self.controllers[self.leader]), Message::Ask { call, ask: Ask::Open(request) }));
        }
        if let Some(session) = self.left {
            if !self.is_session_closed
                && self.close.is_due(now_ms)
                && let Some(request) = self.caller.close_session(&status, session)
            {
                let call = self.call();
                self.close.begin(call, now_ms, CLOSE_DEADLINE, ());
                asked.push((Place::Controller(self.controllers[self.leader]), Message::Ask { call, ask: Ask::Close(request) }));
            }
            return asked;
        }
        let Some(session) = runs.session() else { return asked };
        for place in 0..self.beats.len() {
            if !self.beats[place].is_due(now_ms) {
                continue;
            }
            let Some(heartbeat) = self.caller.heartbeat(&status, session, now.wall()) else { continue };
            let call = self.call();
            self.beats[place].due_ms = now_ms + HEARTBEAT_MS as u64;
            self.beats[place].begin(call, now_ms, HEARTBEAT_DEADLINE, (session, now.boot_us));
            asked.push((Place::Controller(self.controllers[place]), Message::Ask { call, ask: Ask::Beat(heartbeat) }));
        }
        if !self.ends.is_empty() && self.report.is_due(now_ms) {
            let batch = self.ends.take(1 + random.below(50) as usize);
            let report = self.caller.report(&status, session, reports(&batch)).expect("a session belongs to a cluster");
            let call = self.call();
            self.report.begin(call, now_ms, REPORT_DEADLINE, batch);
            asked.push((Place::Controller(self.controllers[self.leader]), Message::Ask { call, ask: Ask::Report(report) }));
        }
        asked
    }

    /// Handles an answer. Returns the ledger and the term that it shows.
    pub fn told(&mut self, now: Now, call: u64, told: Told, runs: &mut Runs) -> Option<(u64, u64)> {
        match told {
            Told::Nothing => {
                self.nothing(now, call);
                None
            }
            Told::Opened(answer) => self.opened(now, call, answer, runs),
            Told::Granted(answer) => self.granted(now, call, answer, runs),
            Told::Closed(answer) => {
                self.closed(now, call, answer);
                None
            }
            Told::Reported(answer) => {
                self.reported(now, call, answer, runs);
                None
            }
        }
    }

    fn nothing(&mut self, now: Now, call: u64) {
        let now_ms = now.boot_us as u64 / 1_000;
        if self.open.answered(call).is_some() {
            self.try_another();
            self.open.back_off(now_ms);
        }
        for beat in &mut self.beats {
            beat.answered(call);
        }
        if self.report.call.as_ref().is_some_and(|(of, _, _)| *of == call) {
            self.put_back(now_ms);
            self.try_another();
        }
        if self.close.answered(call).is_some() {
            self.try_another();
            self.close.back_off(now_ms);
        }
    }

    fn closed(&mut self, now: Now, call: u64, answer: Result<(), Refusal>) {
        if self.close.answered(call).is_none() {
            return;
        }
        match answer {
            Ok(()) => self.is_session_closed = true,
            Err(refusal) => {
                self.refer(&refusal);
                self.try_another();
                self.close.back_off(now.boot_us as u64 / 1_000);
            }
        }
    }

    fn opened(&mut self, now: Now, call: u64, answer: Result<SessionOpened, Refusal>, runs: &mut Runs) -> Option<(u64, u64)> {
        let sent_us = self.open.answered(call)?;
        let SessionOpened { cluster, session, grant } = match answer {
            Ok(opened) => opened,
            Err(refusal) => {
                if !runs.refused(now, &refusal) {
                    self.refer(&refusal);
                    self.try_another();
                    self.open.back_off(now.boot_us as u64 / 1_000);
                }
                return None;
            }
        };
        self.open = Turn::new(0);
        runs.opened(now, cluster, &granted(sent_us, session, &grant));
        Some((grant.ledger, grant.term))
    }

    fn granted(&mut self, now: Now, call: u64, answer: Result<Grant, Refusal>, runs: &mut Runs) -> Option<(u64, u64)> {
        let place = self.beats.iter().position(|beat| beat.call.as_ref().is_some_and(|(of, _, _)| *of == call))?;
        let (session, sent_us) = self.beats[place].answered(call)?;
        match answer {
            Ok(grant) => {
                self.leader = place;
                runs.granted(now, &granted(sent_us, session, &grant));
                None
            }
            Err(refusal) => {
                runs.refused(now, &refusal);
                self.refer(&refusal);
                None
            }
        }
    }

    fn reported(&mut self, now: Now, call: u64, answer: Result<ReportAck, Refusal>, runs: &mut Runs) {
        let Some(batch) = self.report.answered(call) else { return };
        let now_ms = now.boot_us as u64 / 1_000;
        match answer {
            Ok(ack) => {
                let reported = batch.len();
                let acknowledged = self.ends.acknowledged(batch, &ack.closed_at);
                let is_whole = acknowledged.len() == reported;
                for (run, closed_at) in acknowledged {
                    runs.acknowledged(now, run, closed_at);
                }
                if is_whole {
                    self.report = Turn::new(0);
                } else {
                    self.report.back_off(now_ms);
                }
            }
            Err(refusal) => {
                self.ends.put_back(batch);
                self.report.back_off(now_ms);
                runs.refused(now, &refusal);
                if matches!(refusal, Refusal::NotLeader { .. }) {
                    self.try_another();
                }
            }
        }
    }
}
