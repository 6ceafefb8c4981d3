//! Runs the HTTP server with the engine and the database of another program.

use std::sync::Arc;

use crate::Server;
use chrono_flow_interface::EngineSlot;
use chrono_flow_interface::released::Engine;
use chrono_flow_store::released::Store;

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
