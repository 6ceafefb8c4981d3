//! The link of a worker to a controller, over the simulated network. If one call fails, all calls on that connection fail.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use async_trait::async_trait;
use chrono_flow_agent::cluster::calls::{CLOSE_DEADLINE, HEARTBEAT_DEADLINE, OPEN_DEADLINE, REPORT_DEADLINE};
use chrono_flow_agent::cluster::links::{Link, Missed};
use chrono_flow_rpc::services::wire::{CloseSession, Grant, Heartbeat, OpenSession, Report, ReportAck, SessionOpened};
use tarpc::client::RpcError;
use tokio::sync::{Notify, oneshot};

use crate::network::{Ask, Message, Place, Told};

/// The calls of one start of a worker.
#[derive(Default)]
pub struct Calls {
    /// Unique among all starts.
    pub last: u64,
    pub outgoing: Vec<(Place, Message)>,
    pub waiting: BTreeMap<u64, (Place, oneshot::Sender<Told>)>,
}

struct SimLink {
    address: String,
    to: Place,
    calls: Arc<Mutex<Calls>>,
    lost: Notify,
}

pub fn connect(address: String, calls: Arc<Mutex<Calls>>) -> Arc<dyn Link> {
    let id = address.trim_start_matches("node-").trim_end_matches(":1").parse().expect("a controller's address has its number");
    Arc::new(SimLink { address, to: Place::Controller(id), calls, lost: Notify::new() })
}

impl SimLink {
    async fn call(&self, timeout: Duration, ask: Ask) -> Result<Told, Missed> {
        let (answer, answered) = oneshot::channel();
        {
            let calls = &mut *self.calls.lock().unwrap();
            calls.last += 1;
            calls.waiting.insert(calls.last, (self.to, answer));
            calls.outgoing.push((self.to, Message::Ask { call: calls.last, ask }));
        }
        let missed = match tokio::time::timeout(timeout, answered).await {
            Ok(Ok(Told::Nothing)) => Missed::NotConnected,
            Ok(Ok(told)) => return Ok(told),
            Ok(Err(_)) => return Err(Missed::Broken(RpcError::Shutdown)),
            Err(_) => Missed::Broken(RpcError::DeadlineExceeded),
        };
        self.calls.lock().unwrap().waiting.retain(|_, (to, _)| *to != self.to);
        self.lost.notify_waiters();
        Err(missed)
    }
}

#[async_trait]
impl Link for SimLink {
    fn address(&self) -> &str {
        &self.address
    }

    /// Here, the next call makes the connection.
    async fn is_connected(&self) {}

    async fn is_lost(&self) {
        self.lost.notified().await;
    }

    async fn open_session(&self, request: OpenSession) -> Result<SessionOpened, Missed> {
        let Told::Opened(answer) = self.call(OPEN_DEADLINE, Ask::Open(Box::new(request))).await? else {
            panic!("an answer to something else")
        };
        answer.map_err(Missed::Refused)
    }

    async fn heartbeat(&self, request: Heartbeat) -> Result<Grant, Missed> {
        let Told::Granted(answer) = self.call(HEARTBEAT_DEADLINE, Ask::Beat(request)).await? else { panic!("an answer to something else") };
        answer.map_err(Missed::Refused)
    }

    async fn report(&self, request: Report) -> Result<ReportAck, Missed> {
        let Told::Reported(answer) = self.call(REPORT_DEADLINE, Ask::Report(request)).await? else { panic!("an answer to something else") };
        answer.map_err(Missed::Refused)
    }

    async fn close_session(&self, request: CloseSession) -> Result<(), Missed> {
        let Told::Closed(answer) = self.call(CLOSE_DEADLINE, Ask::Close(request)).await? else { panic!("an answer to something else") };
        answer.map_err(Missed::Refused)
    }
}
