//! Runs the HTTP server with the engine and the database of another program.

use std::sync::Arc;

use crate::engine::api::EngineSlot;
use crate::http::Server;

use super::engine::Engine;
use super::store::Store;

/// The engine and the database behind the API.
#[derive(Clone)]
pub struct Services {
    pub store: Arc<dyn Store>,
    pub engine: Arc<dyn Engine>,
}

impl Server {
    /// Serves until `shutdown` is ready. Then waits for responses in progress, up to a limit.
    pub async fn run(self, services: Services, shutdown: impl Future<Output = ()>) {
        self.serve(Arc::new(EngineSlot::filled(services.engine.into_api())), services.store.into_writer(), shutdown).await;
    }
}
