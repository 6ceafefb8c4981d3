//! Runs the agent's own tasks for sessions, heartbeats, reports and the drain, in simulated time.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use chrono_flow_agent::cluster::calls::Caller;
use chrono_flow_agent::cluster::links::Links;
use chrono_flow_agent::cluster::tasks;
use chrono_flow_agent::runs::{Now, Runs};
use chrono_flow_agent::{AgentContext, AgentRequest, AgentStatus, ReportQueue};
use chrono_flow_model::NodeId;
use futures::future::BoxFuture;
use tokio::sync::{mpsc, watch};

use crate::network::Told;
use crate::tasks::Tasks;
use crate::worker_link::{Calls, connect};

pub struct WorkerTasks {
    pub context: Arc<AgentContext>,
    pub reports: Arc<ReportQueue>,
    pub requests: mpsc::Receiver<AgentRequest>,
    pub calls: Arc<Mutex<Calls>>,
    pub is_stopping: bool,
    status: watch::Sender<AgentStatus>,
    now: Arc<Mutex<Now>>,
    spawned: std::sync::mpsc::Receiver<BoxFuture<'static, ()>>,
    tasks: Tasks,
}

impl WorkerTasks {
    /// `number` must be unique among all starts.
    pub fn start(number: u64, caller: Caller, controllers: &[NodeId], now: Now) -> WorkerTasks {
        let calls = Arc::new(Mutex::new(Calls { last: number << 32, ..Calls::default() }));
        let (now, status) = (Arc::new(Mutex::new(now)), watch::Sender::default());
        let (for_links, for_clock) = (calls.clone(), now.clone());
        let (request_sender, requests) = mpsc::channel(64);
        let addresses = controllers.iter().map(|id| format!("node-{id}:1")).collect();
        let context = Arc::new(AgentContext {
            caller,
            requests: request_sender,
            status: status.subscribe(),
            links: Links::new(addresses, move |address| connect(address, for_links.clone())),
            clock: Box::new(move || *for_clock.lock().unwrap()),
            grant_wish: Arc::default(),
            has_left: AtomicBool::new(false),
            findings: Default::default(),
            secret_files: Default::default(),
        });
        let reports = Arc::new(ReportQueue::default());
        let (spawn, spawned) = std::sync::mpsc::channel();
        tasks::start(context.clone(), reports.clone(), move |task| drop(spawn.send(task)));
        WorkerTasks { context, reports, requests, calls, is_stopping: false, status, now, spawned, tasks: Tasks::default() }
    }

    pub fn publish(&self, runs: &Runs) {
        AgentStatus::publish(runs, &self.status);
    }

    /// Continues the tasks until all of them wait.
    pub fn poll(&mut self, now: Now) {
        *self.now.lock().unwrap() = now;
        loop {
            self.spawned.try_iter().for_each(|task| self.tasks.spawn(task));
            if !self.tasks.poll() {
                return;
            }
        }
    }

    pub fn answered(&self, call: u64, told: Told) {
        if let Some((_, waiting)) = self.calls.lock().unwrap().waiting.remove(&call) {
            let _ = waiting.send(told);
        }
    }

    /// Drains the worker. The process ends `exit_ms` after that.
    pub fn stop(&mut self, drain_ms: u64, exit_ms: u64) {
        self.is_stopping = true;
        let context = self.context.clone();
        self.tasks.spawn(async move {
            tasks::drain(&context, drain_ms).await;
            tokio::time::sleep(Duration::from_millis(exit_ms)).await;
            let _ = context.requests.send(AgentRequest::Stop).await;
        });
    }

    pub fn hand_over(&mut self) {
        self.is_stopping = true;
        let context = self.context.clone();
        self.tasks.spawn(async move {
            tasks::hand_back(&context).await;
            let _ = context.requests.send(AgentRequest::HandOver).await;
        });
    }

    pub fn has_left(&self) -> bool {
        self.context.has_left.load(Ordering::Relaxed)
    }
}
