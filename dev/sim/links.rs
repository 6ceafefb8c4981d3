//! A leader's links to its workers, as in the driver: one batch at a time, one call at a time, and a connection that closes when a call
//! fails.

use std::collections::BTreeMap;

use chrono_flow_driver::{CallResult, Delivery, LinkEvent, OrderBatch, Peers, secret_keys};
use chrono_flow_engine::clock::Reading;
use chrono_flow_engine::staging::Orders;
use chrono_flow_ledger::Ledger;
use chrono_flow_model::SessionId;
use chrono_flow_rpc::link::Backoff;

use crate::network::{Message, Place};

const CALL_TIMEOUT_MS: u64 = 2_000;

#[derive(Default)]
pub struct Links {
    links: BTreeMap<SessionId, WorkerLink>,
    /// Unique among all starts of all controllers.
    next: u64,
}

/// Ledger and term of the sender.
type Sender = (u64, u64);

struct WorkerLink {
    worker: usize,
    connection: Option<u64>,
    waiting: Option<OrderBatch>,
    carried: Option<(Delivery, Sender, Reading)>,
    call: Option<(u64, u64)>,
    rests_until_ms: u64,
    backoff: Backoff,
}

impl Links {
    pub fn new(life: u64) -> Links {
        Links { links: BTreeMap::new(), next: life << 32 }
    }

    pub fn clear(&mut self) {
        self.links.clear();
    }

    pub fn follow(&mut self, ledger: &Ledger) {
        self.links.retain(|session, _| ledger.session(*session).is_some());
    }

    /// Accepts a batch if there is room.
    pub fn send(&mut self, batch: OrderBatch) -> Result<(), Orders> {
        let worker = batch.session.address.parse().expect("a worker's address is its number");
        let new = || WorkerLink {
            worker,
            connection: None,
            waiting: None,
            carried: None,
            call: None,
            rests_until_ms: 0,
            backoff: Backoff::default(),
        };
        let link = self.links.entry(batch.session.id).or_insert_with(new);
        match link.waiting {
            Some(_) => Err(batch.orders),
            None => {
                link.waiting = Some(batch);
                Ok(())
            }
        }
    }

    pub fn answered(&mut self, session: SessionId, call: u64, answer: CallResult) {
        let Some(link) = self.links.get_mut(&session).filter(|link| link.call.is_some_and(|(of, _)| of == call)) else { return };
        link.call = None;
        if let Some((delivery, ..)) = &mut link.carried {
            delivery.answered(answer);
        }
    }

    pub fn next_due_ms(&self) -> Option<u64> {
        let due = |link: &WorkerLink| match (link.call, &link.carried, &link.waiting) {
            (Some((_, deadline_ms)), ..) => Some(deadline_ms),
            (None, Some(_), _) => Some(0),
            (None, None, Some(_)) => Some(link.rests_until_ms),
            (None, None, None) => None,
        };
        self.links.values().filter_map(due).min()
    }

    /// Continues all links. Returns messages to send and finished batches.
    pub fn pump(&mut self, now_ms: u64, skew_ms: i64, peers: &dyn Peers) -> (Vec<(Place, Message)>, Vec<LinkEvent>) {
        let (mut messages, mut events) = (Vec::new(), Vec::new());
        for (session, link) in &mut self.links {
            if link.call.is_some_and(|(_, deadline_ms)| now_ms >= deadline_ms) {
                link.call = None;
                if let Some((delivery, ..)) = &mut link.carried {
                    delivery.answered(CallResult::Failed);
                }
            }
            if link.carried.is_none() && now_ms >= link.rests_until_ms {
                link.carried = link.waiting.take().map(|batch| {
                    let OrderBatch { ledger, term, reading, .. } = batch;
                    (Delivery::of(batch, || secret_keys(peers.secret().as_deref())), (ledger, term), reading)
                });
            }
            let Some((delivery, (ledger, term), reading)) = link.carried.as_mut().filter(|_| link.call.is_none()) else { continue };
            // Uses the clocks as they were judged, because the wall clock may have changed since.
            let wall = reading.wall + (now_ms as i64 - reading.boot_ms);
            if let Some(order) = delivery.next(wall, skew_ms) {
                self.next += 2;
                let connection = *link.connection.get_or_insert(self.next - 1);
                link.call = Some((self.next, now_ms + CALL_TIMEOUT_MS));
                let message = Message::Order { call: self.next, connection, ledger: *ledger, term: *term, session: *session, order };
                messages.push((Place::Worker(link.worker), message));
                continue;
            }
            let Some((delivery, ..)) = link.carried.take() else { continue };
            let event = delivery.finish();
            if event.failed.is_empty() {
                link.backoff.reset();
            } else {
                link.connection = None;
                link.rests_until_ms = now_ms + link.backoff.pause().as_millis() as u64;
            }
            events.push(event);
        }
        (messages, events)
    }
}
