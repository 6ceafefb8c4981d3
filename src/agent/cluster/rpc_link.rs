//! The connection of a worker to one controller. It stays open, and is opened again after a failure.

use std::io;
use std::sync::Arc;
use std::time::{Duration, Instant};

use async_trait::async_trait;
use tarpc::client::{NewClient, RpcError};
use tarpc::context::Context;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

use chrono_flow_rpc::client::Connected;
use chrono_flow_rpc::link::{Backoff, Connection, Dial};
use chrono_flow_rpc::services::wire::{CloseSession, Grant, Heartbeat, OpenSession, Refusal, Report, ReportAck, SessionOpened};
use chrono_flow_rpc::{ControllerClient, codec};

use super::calls::{CLOSE_DEADLINE, HEARTBEAT_DEADLINE, OPEN_DEADLINE, REPORT_DEADLINE};
use super::links::{Link, Missed};

const DIAL_TIMEOUT: Duration = Duration::from_secs(5);

pub struct RpcLink {
    address: String,
    connected: watch::Sender<Option<Connected<ControllerClient>>>,
    is_retired: watch::Sender<bool>,
}

impl RpcLink {
    /// Starts a task that keeps the connection open until `shutdown`.
    pub fn start(address: String, dial: Arc<dyn Dial>, shutdown: CancellationToken) -> Arc<dyn Link> {
        let link = Arc::new(RpcLink { address, connected: watch::Sender::new(None), is_retired: watch::Sender::new(false) });
        let for_task = link.clone();
        tokio::spawn(async move { shutdown.run_until_cancelled(for_task.keep_open(&*dial)).await });
        link
    }

    async fn keep_open(&self, dial: &dyn Dial) {
        let mut backoff = Backoff::default();
        let mut is_said = false;
        loop {
            // The sender lives as long as `self`.
            drop(self.is_retired.subscribe().wait_for(|is_retired| !is_retired).await);
            match tokio::time::timeout(DIAL_TIMEOUT, dial.dial(&self.address)).await.unwrap_or_else(|_| Err(io::ErrorKind::TimedOut.into()))
            {
                Ok(io) => {
                    if std::mem::take(&mut is_said) {
                        log::debug!("connected to {}", self.address);
                    }
                    let since = Instant::now();
                    self.converse(io).await;
                    backoff.reset_after(since.elapsed());
                }
                Err(error) if !is_said => {
                    is_said = true;
                    log::warn!("can't reach {}, retrying: {error}", self.address);
                }
                Err(error) => log::debug!("can't reach {}: {error}", self.address),
            }
            backoff.wait().await;
        }
    }

    /// Uses a connection until it fails or is given up.
    async fn converse(&self, io: Connection) {
        let NewClient { client, dispatch } = ControllerClient::new(tarpc::client::Config::default(), codec::transport(io));
        let connected = Connected::new(client, dispatch);
        self.connected.send_replace(Some(connected.clone()));
        connected.hold().await;
        log::debug!("the connection to {} has ended", self.address);
        self.connected.send_replace(None);
    }

    /// Calls the controller. If the call times out, closes the connection, because it may be dead.
    async fn call<T, F>(&self, timeout: Duration, call: impl FnOnce(ControllerClient, Context) -> F) -> Result<T, Missed>
    where
        F: Future<Output = Result<Result<T, Refusal>, RpcError>>,
    {
        let Some(connected) = self.connected.borrow().clone() else { return Err(Missed::NotConnected) };
        connected.call(timeout, call).await.map_err(Missed::Broken)?.map_err(Missed::Refused)
    }
}

#[async_trait]
impl Link for RpcLink {
    fn address(&self) -> &str {
        &self.address
    }

    async fn is_connected(&self) {
        // The sender lives as long as `self`.
        let _ = self.connected.subscribe().wait_for(Option::is_some).await;
    }

    async fn is_lost(&self) {
        let _ = self.connected.subscribe().wait_for(Option::is_none).await;
    }

    fn set_retired(&self, is_retired: bool) {
        self.is_retired.send_replace(is_retired);
    }

    fn is_retired(&self) -> bool {
        *self.is_retired.borrow()
    }

    async fn open_session(&self, request: OpenSession) -> Result<SessionOpened, Missed> {
        self.call(OPEN_DEADLINE, |client, context| async move { client.open_session(context, request).await }).await
    }

    async fn heartbeat(&self, heartbeat: Heartbeat) -> Result<Grant, Missed> {
        self.call(HEARTBEAT_DEADLINE, |client, context| async move { client.heartbeat(context, heartbeat).await }).await
    }

    async fn report(&self, report: Report) -> Result<ReportAck, Missed> {
        self.call(REPORT_DEADLINE, |client, context| async move { client.report(context, report).await }).await
    }

    async fn close_session(&self, request: CloseSession) -> Result<(), Missed> {
        self.call(CLOSE_DEADLINE, |client, context| async move { client.close_session(context, request).await }).await
    }
}
