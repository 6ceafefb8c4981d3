//! Requests to the main loop, and their replies.

use std::path::PathBuf;
use std::sync::Arc;

use tokio::sync::{oneshot, watch};

use crate::runs::{Claims, Counts, Granted, Now, Runs};
use chrono_flow_model::{ClusterId, RunId, SessionId};
use chrono_flow_rpc::services::wire::{Cancel, HeldRun, Order, OutputPage, ReadOutput, Refusal, RevokeAck, RunRef, Stage, StageAck};

/// Receives the reply to a request.
pub type Reply<T> = oneshot::Sender<T>;

/// A request to the main loop.
pub enum AgentRequest {
    Stage {
        order: Order<Vec<Stage>>,
        connection: u64,
        reply: Reply<Result<Vec<StageAck>, Refusal>>,
    },
    Revoke {
        order: Order<Vec<RunRef>>,
        connection: u64,
        reply: Reply<Result<Vec<RevokeAck>, Refusal>>,
    },
    Cancel {
        order: Order<Vec<Cancel>>,
        connection: u64,
        reply: Reply<Result<(), Refusal>>,
    },
    List {
        order: Order<()>,
        connection: u64,
        reply: Reply<Result<Vec<HeldRun>, Refusal>>,
    },
    ReadOutput {
        request: ReadOutput,
        reply: Reply<Result<OutputSource, Refusal>>,
    },
    Session(SessionRequest),
    Stop,
    /// Stop, and leave the running commands to their guardians.
    HandOver,
}

/// A request of the tasks that call the controllers. It needs only the run table.
pub enum SessionRequest {
    /// Ends the open session, and returns the data for the next `OpenSession`.
    Claims {
        reply: Reply<Claims>,
    },
    Opened {
        cluster: ClusterId,
        granted: Granted,
        reply: Reply<()>,
    },
    Granted(Granted),
    /// A controller has refused a call. See `Runs::refused` for the reply.
    Refused {
        refusal: Refusal,
        reply: Reply<bool>,
    },
    /// The leader has applied these ends, at these indexes.
    Acknowledged(Vec<(RunId, u64)>),
    Drain {
        in_us: i64,
        grace_max_ms: u64,
    },
}

/// Sends a reply. Call it after the journal is written and the status is published.
pub type PendingReply = Box<dyn FnOnce()>;

/// If the caller is gone, the request is done anyway. The caller can repeat it.
pub fn pending<T: 'static>(reply: Reply<T>, answer: T) -> PendingReply {
    Box::new(move || drop(reply.send(answer)))
}

impl SessionRequest {
    pub fn apply(self, now: Now, runs: &mut Runs) -> Option<PendingReply> {
        match self {
            SessionRequest::Claims { reply } => {
                runs.lapse(now);
                return Some(pending(reply, runs.claims()));
            }
            SessionRequest::Opened { cluster, granted, reply } => {
                runs.opened(now, cluster, &granted);
                return Some(pending(reply, ()));
            }
            SessionRequest::Refused { refusal, reply } => return Some(pending(reply, runs.refused(now, &refusal))),
            SessionRequest::Granted(granted) => runs.granted(now, &granted),
            SessionRequest::Acknowledged(ends) => ends.into_iter().for_each(|(run, closed_at)| runs.acknowledged(now, run, closed_at)),
            SessionRequest::Drain { in_us, grace_max_ms } => runs.drain(now, in_us, grace_max_ms),
        }
        None
    }
}

/// Tells a reader where to find the output of a run.
pub enum OutputSource {
    Page(OutputPage),
    /// There is no output after `page` yet. The receiver gets the readable length, which grows until the run has ended.
    Growing {
        page: OutputPage,
        readable: watch::Receiver<u64>,
    },
    /// The run has not started yet.
    NotYet,
    /// The output is complete, and in this file.
    Spooled {
        path: PathBuf,
        has_ended: bool,
    },
}

/// The state of the agent.
#[derive(Clone, PartialEq, Debug, Default)]
pub struct AgentStatus {
    pub cluster: Option<ClusterId>,
    pub ledger: u64,
    pub session: Option<SessionId>,
    pub counts: Counts,
    pub is_draining: bool,
    /// The reason why the worker takes no new runs.
    pub trouble: Option<Arc<str>>,
}

impl AgentStatus {
    /// Publishes the state of an agent with this run table, if it has changed.
    pub fn publish(runs: &Runs, to: &watch::Sender<AgentStatus>) {
        let status = AgentStatus {
            cluster: runs.cluster(),
            ledger: runs.ledger(),
            session: runs.session(),
            counts: runs.counts(),
            is_draining: runs.is_draining(),
            trouble: runs.trouble(),
        };
        to.send_if_modified(|published| std::mem::replace(published, status) != *published);
    }
}
