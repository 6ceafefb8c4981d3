//! The RPC service of the worker. Passes orders to the main loop in the order in which they arrived, and returns the replies.

use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use futures::StreamExt;
use tarpc::context::Context;
use tarpc::server::{BaseChannel, Channel};
use tokio::sync::{Notify, Semaphore, mpsc, oneshot, watch};
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use crate::output::buffer;
use chrono_flow_rpc::link::Io;
use chrono_flow_rpc::services::wire::{
    Cancel, FRAME_BYTES_MAX, HeldRun, OUTPUT_PAGE_BYTES_MAX, Order, OutputPage, ReadOutput, Refusal, RevokeAck, RunRef, Stage, StageAck,
    WorkerHealth,
};
use chrono_flow_rpc::{Worker, codec};

use super::requests::{AgentRequest, AgentStatus, OutputSource, Reply};

/// Maximum number of concurrent calls on one connection. Each follower of output holds one, so this leaves room beside 256 of them.
const CALLS_MAX: usize = 512;
/// Maximum number of reads in the queue of the main loop, so that they neither fill it nor delay an order.
const READS_QUEUED_MAX: usize = 4;
/// How long one call may wait for more output.
const READ_WAIT_MAX: Duration = Duration::from_secs(30);
/// The pause between checks for output of a run that has not started, or that has closed its output.
const LOOK_AGAIN: Duration = Duration::from_millis(50);

/// Serves the connections over which controllers call this worker.
#[derive(Clone)]
pub struct Server {
    requests: mpsc::Sender<AgentRequest>,
    status: watch::Receiver<AgentStatus>,
    shutdown: CancellationToken,
    /// The number of the newest connection (PROTOCOL C8).
    newest: Arc<AtomicU64>,
    reads: Arc<Semaphore>,
}

impl Server {
    pub fn new(requests: mpsc::Sender<AgentRequest>, status: watch::Receiver<AgentStatus>, shutdown: CancellationToken) -> Server {
        Server { requests, status, shutdown, newest: Arc::default(), reads: Arc::new(Semaphore::new(READS_QUEUED_MAX)) }
    }

    /// Gives a connection its number now. The future serves it until it closes, or the agent stops. Each call notifies `called`.
    pub fn serve<I: Io>(&self, io: I, called: Arc<Notify>) -> impl Future<Output = ()> + use<I> {
        let Server { requests, status, shutdown, newest, reads } = self.clone();
        let connection = newest.fetch_add(1, Ordering::Relaxed) + 1;
        serve(io, WorkerService { requests, connection, status, reads }, called, shutdown)
    }
}

/// The service for one connection.
#[derive(Clone)]
struct WorkerService {
    requests: mpsc::Sender<AgentRequest>,
    connection: u64,
    status: watch::Receiver<AgentStatus>,
    reads: Arc<Semaphore>,
}

async fn serve(io: impl Io, service: WorkerService, called: Arc<Notify>, shutdown: CancellationToken) {
    let channel = BaseChannel::with_defaults(codec::serving(io, FRAME_BYTES_MAX)).max_concurrent_requests(CALLS_MAX);
    let mut calls = std::pin::pin!(channel.execute(service.serve()));
    while let Some(Some(call)) = shutdown.run_until_cancelled(calls.next()).await {
        called.notify_one();
        // Polling once here passes the order on, so orders keep their sequence.
        let mut call = Box::pin(call);
        if futures::poll!(call.as_mut()).is_pending() {
            let shutdown = shutdown.clone();
            tokio::spawn(async move { shutdown.run_until_cancelled(call).await });
        }
    }
}

impl WorkerService {
    /// Sends a request to the main loop. If the queue is full, refuses it, because waiting would change the sequence.
    async fn ask<T>(&self, request: impl FnOnce(Reply<Result<T, Refusal>>) -> AgentRequest) -> Result<T, Refusal> {
        let (reply, answer) = oneshot::channel();
        match self.requests.try_send(request(reply)) {
            Ok(()) => answer.await.unwrap_or_else(|_| Err(stopped())),
            Err(mpsc::error::TrySendError::Full(_)) => Err(Refusal::Busy { what: "the worker's queue of orders is full".into() }),
            Err(mpsc::error::TrySendError::Closed(_)) => Err(stopped()),
        }
    }

    /// The current page, and a channel that reports more output, if there is one.
    async fn read_once(&self, request: &ReadOutput) -> Result<(OutputPage, Option<watch::Receiver<u64>>), Refusal> {
        let asked = request.clone();
        let place = self.reads.acquire().await;
        let source = self.ask(|reply| AgentRequest::ReadOutput { request: asked, reply }).await?;
        drop(place);
        match source {
            OutputSource::Page(page) => Ok((page, None)),
            OutputSource::Growing { page, readable } => Ok((page, Some(readable))),
            OutputSource::NotYet => Ok((OutputPage { parts: Vec::new(), next: request.from, is_complete: false }, None)),
            OutputSource::Spooled { path, has_ended } => {
                let mut page = read_spooled(path, request.clone()).await?;
                page.is_complete &= has_ended;
                Ok((page, None))
            }
        }
    }
}

impl Worker for WorkerService {
    async fn stage(self, _: Context, order: Order<Vec<Stage>>) -> Result<Vec<StageAck>, Refusal> {
        self.ask(|reply| AgentRequest::Stage { order, connection: self.connection, reply }).await
    }

    async fn revoke(self, _: Context, order: Order<Vec<RunRef>>) -> Result<Vec<RevokeAck>, Refusal> {
        self.ask(|reply| AgentRequest::Revoke { order, connection: self.connection, reply }).await
    }

    async fn cancel(self, _: Context, order: Order<Vec<Cancel>>) -> Result<(), Refusal> {
        self.ask(|reply| AgentRequest::Cancel { order, connection: self.connection, reply }).await
    }

    async fn list(self, _: Context, order: Order<()>) -> Result<Vec<HeldRun>, Refusal> {
        self.ask(|reply| AgentRequest::List { order, connection: self.connection, reply }).await
    }

    async fn health(self, _: Context) -> WorkerHealth {
        let status = self.status.borrow();
        let trouble = status.trouble.as_deref().map(str::to_owned);
        WorkerHealth { session: status.session, is_draining: status.is_draining, trouble }
    }

    async fn read_output(self, _: Context, mut request: ReadOutput) -> Result<OutputPage, Refusal> {
        request.bytes_max = request.bytes_max.clamp(1, OUTPUT_PAGE_BYTES_MAX);
        let until = Instant::now() + Duration::from_millis(request.wait_ms.into()).min(READ_WAIT_MAX);
        loop {
            let (page, readable) = self.read_once(&request).await?;
            if !page.parts.is_empty() || page.is_complete || Instant::now() >= until {
                return Ok(page);
            }
            // Checks again after more output, at the end of the run, and at the end of the wait.
            match readable {
                Some(mut readable) => drop(tokio::time::timeout_at(until, readable.wait_for(|readable| *readable > page.next)).await),
                None => tokio::time::sleep_until(until.min(Instant::now() + LOOK_AGAIN)).await,
            }
        }
    }
}

async fn read_spooled(path: PathBuf, request: ReadOutput) -> Result<OutputPage, Refusal> {
    let ReadOutput { run, from, bytes_max, .. } = request;
    let read = tokio::task::spawn_blocking(move || buffer::read_spooled(&path, run, from, u64::from(bytes_max))).await;
    match read {
        Ok(Ok(page)) => Ok(page),
        // The run was recorded in the meantime, and its file is deleted.
        Ok(Err(error)) if error.kind() == std::io::ErrorKind::NotFound => Err(Refusal::UnknownRun(run)),
        Ok(Err(error)) => Err(Refusal::Failed(format!("can't read the output of run {run}: {error}"))),
        Err(_) => Err(stopped()),
    }
}

fn stopped() -> Refusal {
    Refusal::Failed("the worker has stopped".into())
}
