//! Serves the connections of workers, for a controller and for a server without `--role`.

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::broadcast::error::RecvError;
use tokio::time::{Instant, sleep};

use chrono_flow_driver::EngineHandle;
use chrono_flow_rpc::auth::credentials::{Caller, Credentials};
use chrono_flow_rpc::auth::handshake::{Name, Service};
use chrono_flow_rpc::link::{Connection, Purpose};
use chrono_flow_rpc::offers::{Offers, SILENCE_MAX};

use super::admission::AdmissionService;

/// The pause between checks whether the ledger knows a worker by now.
const LOOK_AGAIN: Duration = Duration::from_millis(50);

#[derive(Clone)]
pub struct WorkerGate {
    pub engine: EngineHandle,
    pub credentials: Arc<Credentials>,
    pub offers: Arc<Offers>,
}

impl WorkerGate {
    /// Serves one connection until it closes.
    pub async fn serve(self, Caller { hello, key }: Caller, stream: Connection) {
        let (WorkerGate { engine, credentials, offers }, Name::Worker(worker)) = (self, hello.from) else { return };
        let purpose = match hello.service {
            Service::Controller => return engine.serve_worker(worker, key, stream).await,
            Service::Join => return Box::pin(AdmissionService { engine, credentials, worker, key }.serve_connection(stream)).await,
            Service::Orders => Purpose::Orders,
            Service::Output => Purpose::Output,
            Service::Worker | Service::Peer | Service::PeerSnapshots => return,
        };
        // The worker may just have joined at another controller. The wait also slows down a revoked worker that keeps trying.
        let (is_welcome, since) = (|| engine.is_welcome(&worker, key.as_deref()), Instant::now());
        while !is_welcome() {
            if since.elapsed() > SILENCE_MAX {
                return;
            }
            sleep(LOOK_AGAIN).await;
        }
        offers.keep(worker, key, purpose, stream).await;
    }

    /// The work for all workers together. Never returns.
    pub async fn tend(self) {
        let offers = self.offers.tend(|| self.engine.standing(), |worker, key| self.engine.is_welcome(worker, key));
        tokio::join!(offers, self.note_refusals());
    }

    /// Tells the engine about workers that are refused before they reach it.
    async fn note_refusals(&self) {
        let mut refused = self.credentials.refused.subscribe();
        loop {
            match refused.recv().await {
                Ok((worker, cause)) => self.engine.note_refusal(&worker, &cause, None),
                Err(RecvError::Lagged(_)) => {}
                Err(RecvError::Closed) => return,
            }
        }
    }
}
