//! Output that is not in the database yet. Small output is in memory, because it comes with the report of its run. The rest is read from
//! the worker.

use std::collections::HashMap;
use std::io::ErrorKind;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use async_trait::async_trait;

use crate::orders::link::connect;
use crate::volatile::VolatileState;
use chrono_flow_interface::{EngineError, LiveOutput};
use chrono_flow_ledger::{Ledger, Session};
use chrono_flow_model::{ClusterId, RunId, SessionId, WorkerId};
use chrono_flow_platform::os::lock::Locked;
use chrono_flow_rpc::client::Reconnecting;
use chrono_flow_rpc::link::{Dial, Purpose, ToWorker};
use chrono_flow_rpc::services::wire::{OutputPage, ReadOutput, Refusal};

use super::machine::SharedLedger;

/// The timeout of a read, in addition to the wait that the reader asks for.
const READ_TIMEOUT: Duration = Duration::from_secs(5);
/// A worker opens its connections one by one. So it may have ended a run before the one for output is there.
const OFFER_WAIT: Duration = Duration::from_secs(2);

pub struct Outputs {
    spools: Arc<dyn Spools>,
    shared: Arc<SharedLedger>,
    volatile: Arc<VolatileState>,
    cluster: ClusterId,
}

impl Outputs {
    pub fn new(spools: Arc<dyn Spools>, shared: Arc<SharedLedger>, volatile: Arc<VolatileState>, cluster: ClusterId) -> Outputs {
        Outputs { spools, shared, volatile, cluster }
    }

    /// A page of the output of a run that is open or not recorded yet. None for other runs.
    pub async fn live(&self, run: RunId, from: u64, bytes_max: u32, wait: Duration) -> Result<Option<LiveOutput>, EngineError> {
        let ledger = self.shared.current();
        if let Some(open) = ledger.open_run(run) {
            let session = open.assigned.as_ref().and_then(|assigned| ledger.session(assigned.session));
            let Some(session) = session else {
                tokio::time::sleep(wait).await;
                return Ok(Some(LiveOutput { parts: Vec::new(), next: from, is_complete: false }));
            };
            return match self.read(session, run, from, bytes_max, wait).await {
                Ok(page) => Ok(Some(page)),
                // The run is assigned, but its worker does not know it yet.
                Err(Refusal::UnknownRun(_)) => {
                    tokio::time::sleep(wait.min(Duration::from_millis(100))).await;
                    Ok(Some(LiveOutput { parts: Vec::new(), next: from, is_complete: false }))
                }
                Err(refusal) => Err(EngineError::Unavailable(refusal.to_string())),
            };
        }
        let missing = ledger.missing_output(run).map(|output| output.worker.clone());
        let Some(row) = ledger.run(run) else {
            return match missing {
                Some(worker) => self.read_ended(&ledger, Some(&worker), run, from, bytes_max).await.map(Some),
                None => Ok(None),
            };
        };
        if !row.state.is_final() {
            tokio::time::sleep(wait).await;
            return Ok(Some(LiveOutput { parts: Vec::new(), next: from, is_complete: false }));
        }
        if row.output_bytes == 0 {
            return Ok(Some(LiveOutput { parts: Vec::new(), next: from, is_complete: true }));
        }
        if let Some(parts) = self.volatile.runs.output(run) {
            return Ok(Some(from_memory(parts, from)));
        }
        self.read_ended(&ledger, row.worker_id.as_ref(), run, from, bytes_max).await.map(Some)
    }

    /// Returns `NoSuchRun` if the worker answers but does not have the run.
    async fn read_ended(
        &self,
        ledger: &Ledger,
        worker: Option<&WorkerId>,
        run: RunId,
        from: u64,
        bytes_max: u32,
    ) -> Result<LiveOutput, EngineError> {
        let Some(session) = ledger.sessions().find(|session| Some(&session.worker) == worker) else {
            let name = worker.map_or("its worker".to_owned(), |worker| format!("worker {worker}"));
            return Err(EngineError::Unavailable(format!("the output is still on {name}, which is not connected")));
        };
        self.read(session, run, from, bytes_max, Duration::ZERO).await.map_err(|refusal| match refusal {
            Refusal::UnknownRun(_) => EngineError::NoSuchRun,
            refusal => EngineError::Unavailable(refusal.to_string()),
        })
    }

    async fn read(&self, session: &Session, run: RunId, from: u64, bytes_max: u32, wait: Duration) -> Result<LiveOutput, Refusal> {
        let wait_ms = u32::try_from(wait.as_millis()).unwrap_or(u32::MAX);
        let request = ReadOutput { cluster: self.cluster, run, from, bytes_max, wait_ms };
        let OutputPage { parts, next, is_complete } = self.spools.read(session, request, wait + READ_TIMEOUT).await?;
        Ok(LiveOutput { parts, next, is_complete })
    }
}

/// Reads output from workers.
#[async_trait]
pub trait Spools: Send + Sync + 'static {
    async fn read(&self, session: &Session, request: ReadOutput, patience: Duration) -> Result<OutputPage, Refusal>;
}

/// Open connections to workers, kept for further reads.
pub struct Connections {
    workers: Arc<dyn Dial>,
    shared: Arc<SharedLedger>,
    clients: Mutex<HashMap<SessionId, Arc<Reconnecting<ToWorker>>>>,
}

impl Connections {
    pub fn new(workers: Arc<dyn Dial>, shared: Arc<SharedLedger>) -> Connections {
        Connections { workers, shared, clients: Mutex::default() }
    }
}

#[async_trait]
impl Spools for Connections {
    async fn read(&self, session: &Session, request: ReadOutput, patience: Duration) -> Result<OutputPage, Refusal> {
        let away = |error: &dyn std::fmt::Display| Refusal::Failed(format!("can't reach worker {}: {error}", session.worker));
        let client = {
            let ledger = self.shared.current();
            let mut clients = self.clients.locked();
            if !clients.contains_key(&session.id) {
                clients.retain(|id, _| ledger.session(*id).is_some());
            }
            clients.entry(session.id).or_default().clone()
        };
        let worker = match connect(&client, &*self.workers, session, Purpose::Output).await {
            Err(error) if error.kind() == ErrorKind::NotConnected => {
                let offered = self.workers.offered(&session.worker, session.data_dir, Purpose::Output);
                tokio::time::timeout(OFFER_WAIT, offered).await.map_err(|_| away(&error))?
            }
            connected => connected.map_err(|error| away(&error))?,
        };
        let answer = worker.call(patience, |client, context| async move { client.read_output(context, request).await }).await;
        answer.map_err(|error| away(&error))?
    }
}

fn from_memory(mut parts: Vec<chrono_flow_model::OutputPart>, from: u64) -> LiveOutput {
    let end = parts.last().map_or(0, |part| part.end());
    parts.retain(|part| part.end() > from);
    if let Some(first) = parts.first_mut().filter(|first| first.offset < from) {
        first.bytes.drain(..(from - first.offset) as usize);
        first.offset = from;
    }
    LiveOutput { parts, next: end.max(from), is_complete: true }
}
