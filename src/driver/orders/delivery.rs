//! Delivers one batch of orders to a worker: chooses the next call, and collects the results. `link` makes the calls.

use std::collections::VecDeque;
use std::sync::Arc;

use chrono_flow_engine::clock::Reading;
use chrono_flow_engine::staging::Orders;
use chrono_flow_ledger::{Ledger, OpenRun, PackedJob, Session};
use chrono_flow_model::secrets::SecretKeys;
use chrono_flow_model::{Origin, RunId, SessionId, UnixMs};
use chrono_flow_rpc::services::wire::{Cancel, RevokeAck, RunRef, STAGE_BATCH_BYTES_MAX, STAGE_BATCH_RUNS_MAX, Stage, StageAck};

use super::secrets::Opener;

/// Orders for one session, for one term of the leader.
pub struct OrderBatch {
    pub session: Arc<Session>,
    /// The ledger and term that the orders come from (PROTOCOL C2).
    pub ledger: u64,
    pub term: u64,
    /// The clock reading that was judged as good.
    pub reading: Reading,
    pub stages: Vec<Stage>,
    pub orders: Orders,
    /// The state that the stages come from, if they may need secrets from it. They are opened outside the main loop.
    pub with_secrets: Option<Box<Ledger>>,
}

impl OrderBatch {
    pub fn new(session: Arc<Session>, term: u64, reading: Reading, orders: Orders, ledger: &Ledger) -> OrderBatch {
        let stages = orders.stage.iter().filter_map(|id| stage(ledger, ledger.open_run(*id)?)).collect();
        let names_secret = |id: &RunId| ledger.open_run(*id).and_then(|run| run.job(ledger)).is_some_and(PackedJob::may_have_secrets);
        let with_secrets = (ledger.secrets().has_secrets() && orders.stage.iter().any(names_secret)).then(|| Box::new(ledger.clone()));
        OrderBatch { session, ledger: ledger.number(), term, reading, stages, orders, with_secrets }
    }
}

/// The result of a batch.
#[derive(Default)]
pub struct LinkEvent {
    pub session: SessionId,
    pub staged: Vec<StageAck>,
    pub revoked: Vec<RevokeAck>,
    /// Orders that were not acknowledged.
    pub failed: Orders,
}

/// The data that a worker needs to start a run. `in_ms` is set when the order is sent.
fn stage(ledger: &Ledger, run: &OpenRun) -> Option<Stage> {
    let assigned = run.assigned.as_ref()?;
    let head = assigned.job.head();
    // A worker can claim any run of a lost ledger. If it really has the run, it needs no order.
    if ledger.earlier_ledger().is_adopted(run.id) && ledger.policies().is_at_forbidden_worker(run) {
        return None;
    }
    let text =
        ledger.policies().priority_max(head.name).map_or_else(|| assigned.job.text(), |max| assigned.job.text().with_priority_up_to(max));
    let text = text.with_idempotency_key(ledger.idempotency_key(run.id));
    Some(Stage {
        run: run.id,
        epoch: run.epoch,
        origin: Origin {
            job: run.job,
            job_name: head.name.to_owned(),
            revision: head.revision,
            trigger: run.trigger,
            is_by_hand: run.is_by_hand,
            retry_of: run.retry_of,
            scheduled_at: run.scheduled_at,
            attempt: run.attempt,
            dies_with_lease: assigned.dies_with_lease,
        },
        start_at: run.start_at,
        in_ms: 0,
        max_skew_ms: 0,
        spec: match ledger.variables(run.id) {
            Some(parameters) => text.with_parameters(&parameters),
            None => text,
        },
    })
}

/// A call to a worker.
pub enum Call {
    Stage(Vec<Stage>),
    Revoke(Vec<RunRef>),
    Cancel(Vec<Cancel>),
}

/// The result of a call.
pub enum CallResult {
    Staged(Vec<StageAck>),
    Revoked(Vec<RevokeAck>),
    Cancelled,
    /// No answer, or a refusal.
    Failed,
}

/// Sends all stages first, in calls of limited size, then revokes, then cancellations. So a worker gets a run before it is asked to give it
/// back.
pub struct Delivery {
    rest: VecDeque<Stage>,
    /// The runs of the current stage call.
    staging: Vec<RunId>,
    /// Orders that are not acknowledged yet.
    orders: Orders,
    event: LinkEvent,
    has_asked: Asked,
    opener: Option<Opener>,
}

#[derive(PartialEq, Eq)]
enum Asked {
    Stage,
    Revoke,
    Cancel,
}

impl Delivery {
    pub fn new(session: SessionId, stages: Vec<Stage>, orders: Orders) -> Delivery {
        let event = LinkEvent { session, ..LinkEvent::default() };
        Delivery { rest: stages.into(), staging: Vec::new(), orders, event, has_asked: Asked::Stage, opener: None }
    }

    /// Delivers a batch with its stored secrets.
    pub fn of(batch: OrderBatch, keys: impl FnOnce() -> SecretKeys) -> Delivery {
        let opener = batch.with_secrets.map(|ledger| Opener { ledger, keys: keys() });
        Delivery { opener, ..Delivery::new(batch.session.id, batch.stages, batch.orders) }
    }

    /// Whether all calls are made.
    pub fn is_done(&self) -> bool {
        let may_revoke = self.has_asked == Asked::Stage && !self.orders.revoke.is_empty();
        let may_cancel = self.has_asked != Asked::Cancel && !self.orders.cancel.is_empty();
        self.rest.is_empty() && !may_revoke && !may_cancel
    }

    /// The next call. None if there are no more.
    pub fn next(&mut self, now: UnixMs, skew_ms: i64) -> Option<Call> {
        if !self.rest.is_empty() {
            let mut chunk = self.next_chunk();
            self.staging = chunk.iter().map(|stage| stage.run).collect();
            for stage in &mut chunk {
                stage.in_ms = stage.start_at.since(now);
                stage.max_skew_ms = skew_ms;
            }
            return Some(Call::Stage(chunk));
        }
        if self.has_asked == Asked::Stage {
            self.has_asked = Asked::Revoke;
            if !self.orders.revoke.is_empty() {
                return Some(Call::Revoke(self.orders.revoke.iter().map(|(run, epoch)| RunRef { run: *run, epoch: *epoch }).collect()));
            }
        }
        if self.has_asked == Asked::Revoke {
            self.has_asked = Asked::Cancel;
            if !self.orders.cancel.is_empty() {
                let cancel = |(run, epoch, reason): &(RunId, _, _)| Cancel { run: *run, epoch: *epoch, reason: *reason };
                return Some(Call::Cancel(self.orders.cancel.iter().map(cancel).collect()));
            }
        }
        None
    }

    pub fn answered(&mut self, answer: CallResult) {
        match (answer, &self.has_asked) {
            (CallResult::Staged(acks), _) => self.event.staged.extend(acks),
            (CallResult::Revoked(acks), _) => self.event.revoked = acks,
            (CallResult::Cancelled, _) => {}
            (CallResult::Failed, Asked::Stage) => {
                // The stages after this one were not sent.
                let unsent = std::mem::take(&mut self.rest).into_iter().map(|stage| stage.run);
                let stage = std::mem::take(&mut self.staging).into_iter().chain(unsent).collect();
                self.event.failed = Orders { stage, ..std::mem::take(&mut self.orders) };
            }
            (CallResult::Failed, Asked::Revoke) => self.event.failed.revoke = std::mem::take(&mut self.orders.revoke),
            (CallResult::Failed, Asked::Cancel) => self.event.failed.cancel = std::mem::take(&mut self.orders.cancel),
        }
    }

    pub fn finish(self) -> LinkEvent {
        self.event
    }

    /// As many stages as one call can carry.
    fn next_chunk(&mut self) -> Vec<Stage> {
        let mut chunk = Vec::new();
        let mut bytes = 0;
        while let Some(stage) = self.rest.front_mut() {
            if let Some(opener) = &self.opener {
                opener.complete(stage);
            }
            bytes += 500 + stage.spec.as_str().len();
            if !chunk.is_empty() && (bytes > STAGE_BATCH_BYTES_MAX || chunk.len() >= STAGE_BATCH_RUNS_MAX) {
                break;
            }
            chunk.extend(self.rest.pop_front());
        }
        chunk
    }
}
