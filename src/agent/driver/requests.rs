//! Requests to the driver, and their replies.

use std::path::PathBuf;
use std::sync::Arc;

use tokio::sync::{oneshot, watch};

use crate::agent::runs::{Claims, Counts, Granted, Runs};
use crate::model::{ClusterId, RunId, SessionId};
use crate::rpc::wire::{Cancel, HeldRun, Order, OutputPage, ReadOutput, Refusal, RevokeAck, RunRef, Stage, StageAck};

/// Receives the reply to a request.
pub type Reply<T> = oneshot::Sender<T>;

/// A request to the driver.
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
    Stop,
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
    /// The state of an agent with this run table.
    pub fn of(runs: &Runs) -> AgentStatus {
        AgentStatus {
            cluster: runs.cluster(),
            ledger: runs.ledger(),
            session: runs.session(),
            counts: runs.counts(),
            is_draining: runs.is_draining(),
            trouble: runs.trouble(),
        }
    }
}
