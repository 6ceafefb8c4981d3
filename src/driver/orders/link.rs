//! The leader's connection to one worker session. Its task sends one batch of orders at a time, and reports the result.

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::mpsc;

use chrono_flow_engine::staging::Orders;
use chrono_flow_ledger::Session;
use chrono_flow_model::ClusterId;
use chrono_flow_model::failpoint;
use chrono_flow_model::secrets::SecretKeys;
use chrono_flow_platform::os::clock::Clock;
use chrono_flow_rpc::client::{Connected, Reconnecting};
use chrono_flow_rpc::link::{BACKOFF_MAX, Backoff, Dial, Purpose, ToWorker};
use chrono_flow_rpc::offers;
use chrono_flow_rpc::services::wire::{Order, Refusal};

use super::delivery::{Call, CallResult, Delivery, LinkEvent, OrderBatch};

/// A call that takes longer counts as failed, and closes the connection.
const CALL_TIMEOUT: Duration = Duration::from_secs(2);

/// The pause after a failure grows by this much for each worker. After a takeover, all of them refuse orders until they have a new grant,
/// and quick retries would hold up those grants.
const PAUSE_PER_SESSION: Duration = Duration::from_micros(100);

/// The driver's side of a link.
pub struct WorkerLink {
    batches: mpsc::Sender<OrderBatch>,
}

/// Settings that all links share.
#[derive(Clone)]
pub struct LinkConfig {
    pub cluster: ClusterId,
    pub skew_ms: i64,
    pub workers: Arc<dyn Dial>,
    pub secret_keys: Arc<dyn Fn() -> SecretKeys + Send + Sync>,
    pub events: mpsc::Sender<LinkEvent>,
    pub clock: Clock,
    pub count_sessions: Arc<dyn Fn() -> usize + Send + Sync>,
}

impl WorkerLink {
    /// Starts the link. It ends when it is dropped.
    pub fn start(session: Arc<Session>, config: LinkConfig) -> WorkerLink {
        let (batches, inbox) = mpsc::channel(1);
        let carrier = Carrier { session, config, client: Reconnecting::default(), backoff: Backoff::default() };
        tokio::spawn(carrier.run(inbox));
        WorkerLink { batches }
    }

    /// Sends a batch. Returns the orders if the link is busy: its channel has room for one batch. This can happen if the driver takes an
    /// event of an earlier link to the same session for one of this link.
    pub fn send(&self, batch: OrderBatch) -> Result<(), Orders> {
        self.batches.try_send(batch).map_err(|error| match error {
            mpsc::error::TrySendError::Full(batch) | mpsc::error::TrySendError::Closed(batch) => batch.orders,
        })
    }
}

struct Carrier {
    session: Arc<Session>,
    config: LinkConfig,
    client: Reconnecting<ToWorker>,
    backoff: Backoff,
}

/// The worker refused, or did not answer.
struct Failed;

impl Carrier {
    async fn run(mut self, mut inbox: mpsc::Receiver<OrderBatch>) {
        while let Some(batch) = inbox.recv().await {
            let event = self.carry(batch).await;
            let has_failed = !event.failed.is_empty();
            if self.config.events.send(event).await.is_err() {
                return;
            }
            if has_failed {
                self.client = Reconnecting::default();
                let for_fleet = PAUSE_PER_SESSION * (self.config.count_sessions)() as u32;
                tokio::time::sleep(self.backoff.pause().max(for_fleet.min(BACKOFF_MAX))).await;
            } else {
                self.backoff.reset();
            }
        }
    }

    async fn carry(&mut self, batch: OrderBatch) -> LinkEvent {
        let OrderBatch { ledger, term, reading, .. } = batch;
        let mut delivery = Delivery::of(batch, &*self.config.secret_keys);
        while !delivery.is_done() {
            // Connects first, because `in_ms` is relative to the time of sending.
            let client = connect(&self.client, &*self.config.workers, &self.session, Purpose::Orders).await;
            // The clock may have jumped since it was judged, and the worker trusts this time more than its own (PROTOCOL C6).
            let now = reading.wall + (self.config.clock.boot_ms() - reading.boot_ms);
            let Some(call) = delivery.next(now, self.config.skew_ms) else { break };
            let answer = match client {
                Ok(client) => self.call(client, (ledger, term), call).await.unwrap_or(CallResult::Failed),
                Err(error) => {
                    log::debug!("can't reach worker {}: {error}", self.session.worker);
                    CallResult::Failed
                }
            };
            delivery.answered(answer);
        }
        delivery.finish()
    }

    async fn call(&self, worker: Connected<ToWorker>, of: (u64, u64), call: Call) -> Result<CallResult, Failed> {
        Ok(match call {
            Call::Stage(stages) => {
                let acks = worker.call(CALL_TIMEOUT, |client, context| async move { client.stage(context, self.order(of, stages)).await });
                let acks = self.done(&worker, "prepare upcoming runs", acks.await)?;
                failpoint!("after-stage");
                CallResult::Staged(acks)
            }
            Call::Revoke(runs) => {
                let acks = worker.call(CALL_TIMEOUT, |client, context| async move { client.revoke(context, self.order(of, runs)).await });
                CallResult::Revoked(self.done(&worker, "give back unstarted runs", acks.await)?)
            }
            Call::Cancel(runs) => {
                let ack = worker.call(CALL_TIMEOUT, |client, context| async move { client.cancel(context, self.order(of, runs)).await });
                self.done(&worker, "cancel runs", ack.await)?;
                CallResult::Cancelled
            }
        })
    }

    fn order<T>(&self, (ledger, term): (u64, u64), body: T) -> Order<T> {
        Order { cluster: self.config.cluster, ledger, term, session: self.session.id, body }
    }

    fn done<T>(
        &self,
        connection: &Connected<ToWorker>,
        what: &str,
        result: Result<Result<T, Refusal>, tarpc::client::RpcError>,
    ) -> Result<T, Failed> {
        let worker = &self.session.worker;
        match result {
            Ok(Ok(answer)) => Ok(answer),
            Ok(Err(refusal)) => {
                log::debug!("worker {worker} has refused to {what}: {refusal}");
                if matches!(refusal, Refusal::Failed(_)) {
                    connection.close(); // The worker may know a newer one. It then makes a new offer (PROTOCOL C8).
                }
                Err(Failed)
            }
            Err(error) => {
                log::warn!("can't tell worker {worker} to {what}: {error}");
                Err(Failed)
            }
        }
    }
}

/// The connection that a worker offers. If there is none, dials the worker, unless `dialled` has a connection.
pub async fn connect(
    dialled: &Reconnecting<ToWorker>,
    workers: &dyn Dial,
    session: &Session,
    purpose: Purpose,
) -> std::io::Result<Connected<ToWorker>> {
    let dial = async { workers.dial_worker(&session.address, &session.worker).await.map(offers::client) };
    tokio::select! {
        biased;
        offered = workers.offered(&session.worker, session.data_dir, purpose) => Ok(offered),
        dialled = dialled.get(CALL_TIMEOUT, dial) => dialled,
    }
}
