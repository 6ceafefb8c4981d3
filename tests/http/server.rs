//! A server for one test.

use std::net::SocketAddr;
use std::sync::Arc;

use chrono_flow_http::{Server, Settings};
use chrono_flow_interface::EngineSlot;
use chrono_flow_model::{OutputPart, Run, RunId};
use chrono_flow_store::released::Store;
use chrono_flow_store::sqlite::SqliteStore;
use chrono_flow_store::{OutputRecord, RecordBatch, Recorded, RunRecord, Step};
use serde_json::{Value, json};
use tempfile::TempDir;
use tokio::runtime::Runtime;
use tokio::sync::oneshot;
use tokio::task::JoinHandle;

use crate::client::{Connection, Response, send};
use crate::engine::TestEngine;
use crate::store::SwitchedStore;

pub const JSON: &str = "content-type: application/json";

/// The ledger that writes the history.
const LEDGER: u64 = 1;

pub struct TestServer {
    pub address: SocketAddr,
    pub engine: Arc<TestEngine>,
    pub store: Arc<SwitchedStore>,
    pub runtime: Runtime,
    stop: Option<oneshot::Sender<()>>,
    running: Option<JoinHandle<()>>,
    _directory: TempDir,
}

impl TestServer {
    pub fn start() -> TestServer {
        TestServer::with(Settings::default())
    }

    pub fn with(settings: Settings) -> TestServer {
        TestServer::listening("127.0.0.1:0", settings)
    }

    pub fn listening(listen: &str, settings: Settings) -> TestServer {
        let directory = TempDir::new().unwrap();
        let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(2).enable_all().build().unwrap();
        let store = Arc::new(SwitchedStore::new(SqliteStore::open(&directory.path().join("store.sqlite")).unwrap()));
        runtime.block_on(store.claim(LEDGER)).unwrap();
        let engine = Arc::new(TestEngine::new(store.clone().into_writer()));
        let server = runtime.block_on(Server::bind(listen, settings)).unwrap();
        let address = server.local_addr();
        let slot = Arc::new(EngineSlot::filled(engine.clone()));
        let (stop, stopped) = oneshot::channel::<()>();
        let running = runtime.spawn(server.serve(slot, store.clone().into_writer(), async move { drop(stopped.await) }));
        TestServer { address, engine, store, runtime, stop: Some(stop), running: Some(running), _directory: directory }
    }

    /// Stops the server, and waits for its end.
    pub fn stop(&mut self) {
        drop(self.stop.take());
        if let Some(running) = self.running.take() {
            self.runtime.block_on(running).unwrap();
        }
    }

    pub fn connect(&self) -> Connection {
        Connection::open(self.address)
    }

    pub fn get(&self, target: &str) -> Response {
        send(self.address, "GET", target, &[], b"")
    }

    pub fn send(&self, method: &str, target: &str, headers: &[&str], body: &str) -> Response {
        send(self.address, method, target, headers, body.as_bytes())
    }

    pub fn send_json(&self, method: &str, target: &str, body: &Value) -> Response {
        self.send(method, target, &[JSON], &body.to_string())
    }

    /// Creates a job with these additional fields, and returns it.
    pub fn create(&self, name: &str, extra: Value) -> Value {
        let mut job = json!({"name": name, "schedule": "0 * * * *", "command": "true"});
        job.as_object_mut().unwrap().extend(extra.as_object().unwrap().clone());
        let answer = self.send_json("POST", "/jobs", &job);
        assert_eq!(answer.status, 201);
        answer.json()
    }

    pub fn record(&self, runs: &[Run]) {
        let records = runs.iter().enumerate().map(|(index, run)| RunRecord::new(index as u64 + 1, run.clone()));
        let batch = RecordBatch { last_successes: Default::default(), runs: records.collect(), output: Vec::new() };
        self.record_batch(batch);
    }

    fn record_batch(&self, batch: RecordBatch) {
        let step = Step { ledger: LEDGER, from: 0, to: 0 };
        assert_eq!(self.runtime.block_on(self.store.record_runs(step, batch)).unwrap(), Recorded::default());
    }

    pub fn record_output(&self, run: RunId, parts: Vec<OutputPart>) {
        let offset = parts.first().map_or(0, |part| part.offset);
        let batch = RecordBatch { last_successes: Default::default(), runs: Vec::new(), output: vec![OutputRecord { run, offset, parts }] };
        self.record_batch(batch);
    }
}

impl Drop for TestServer {
    fn drop(&mut self) {
        if !std::thread::panicking() {
            self.stop();
        }
    }
}
