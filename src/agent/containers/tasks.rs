//! The executor for containers: starts a task for each run, and passes orders to it.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result, anyhow};
use tokio::runtime::{Builder, Runtime};
use tokio::sync::{Semaphore, mpsc, watch};

use crate::config::{AgentConfig, ContainerConfig, Endpoint};
use crate::executor::{Executor, Lease, StartOrder, environment};
use crate::output::mask::Mask;
use crate::runs::{ContainerStage, Ending, Launch, Token};
use crate::users::{RunAs, Users};
use chrono_flow_model::{ClusterId, Epoch, JobId, RunId};
use chrono_flow_platform::os::lock::Locked;

use super::course::Stop;
use super::docker::Docker;
use super::kubernetes::Kubernetes;
use super::notes::{Note, Notes};
use super::output::Earlier;
use super::plan;
use super::service::Service;
use super::shared::{News, Orders, Shared, Trouble};
use super::start::Staged;
use super::task::Task;

const NEWS_QUEUED_MAX: usize = 1024;
/// How long the end of the process waits for starts and removals.
const LEAVE_WAIT: Duration = Duration::from_secs(4);

pub struct Containers {
    shared: Arc<Shared>,
    base: environment::Base,
    tasks: HashMap<RunId, Handle>,
    pub news: mpsc::Receiver<(RunId, News)>,
    /// None only during the drop.
    runtime: Option<Runtime>,
}

struct Handle {
    name: String,
    job: JobId,
    orders: watch::Sender<Orders>,
}

impl Containers {
    /// It does not call the back end, which may start after the worker.
    pub fn new(config: ContainerConfig, agent: &AgentConfig, run_as: &[RunAs], notes: Notes) -> Result<Containers> {
        notes.create()?;
        let users = Users::of(run_as).map_err(|why| anyhow!("--run-as: {why}"))?;
        let all_users = users.all().cloned().collect();
        let service: Box<dyn Service> = match &config.endpoint {
            Endpoint::Socket(path) => Box::new(Docker::new(path, config.rules.clone(), users)),
            Endpoint::Kubernetes(pods) => Box::new(Kubernetes::new(pods, config.start_s, users)?),
        };
        let (sender, news) = mpsc::channel(NEWS_QUEUED_MAX);
        let shared = Arc::new(Shared {
            config,
            worker: agent.worker.clone(),
            secrets_dir: agent.secrets_dir.clone(),
            users: all_users,
            service,
            notes,
            news: sender,
            lease: Default::default(),
            known: Default::default(),
            has_swept: Default::default(),
            trouble: Default::default(),
            ahead: Semaphore::new(agent.slots as usize),
            busy: Default::default(),
        });
        shared.check_users().map_err(anyhow::Error::msg)?;
        let runtime = Builder::new_multi_thread().worker_threads(1).thread_name("containers").enable_all().build();
        let runtime = runtime.context("can't start a runtime")?;
        runtime.spawn(shared.clone().sweep());
        Ok(Containers {
            shared,
            base: environment::Base::of_containers(&agent.worker),
            tasks: HashMap::new(),
            news,
            runtime: Some(runtime),
        })
    }

    /// Goes on with a container of the last process, which has stored so much of its output.
    pub fn take_over(&mut self, note: Note, stored_bytes: u64) {
        let run = note.kept.run;
        let handle = self.spawn(note.place.name.clone(), note.kept.origin.job, |task| task.follow(note, Earlier::Process { stored_bytes }));
        self.tasks.insert(run, handle);
    }

    /// Removes a container of the last process whose run is over, or has gone back to the leader.
    pub fn clean_up(&mut self, note: Note, is_unrecorded: bool) {
        let name = note.place.name.clone();
        let run = note.kept.run;
        let job = note.kept.origin.job;
        if is_unrecorded && note.kept.stage == ContainerStage::Starting {
            let handle = self.spawn(name, job, |task| task.remove_when_recorded(note));
            self.tasks.insert(run, handle);
        } else {
            self.spawn(name.clone(), job, |task| task.remove(note));
            self.shared.give_up(&name, job);
        }
    }

    fn spawn<F: Future<Output = ()> + Send + 'static>(&self, name: String, job: JobId, work: impl FnOnce(Task) -> F) -> Handle {
        let handle = Handle { name: name.clone(), job, orders: Default::default() };
        let shared = self.shared.clone();
        shared.known.send_modify(|known| _ = known.insert(name.clone(), None));
        let work = work(Task { shared: shared.clone(), orders: handle.orders.subscribe() });
        if let Some(runtime) = &self.runtime {
            runtime.spawn(async move {
                work.await;
                shared.known.send_modify(|known| _ = known.remove(&name));
            });
        }
        handle
    }

    /// A command that starts during a drain would be stopped halfway.
    pub fn hold_back(&self) {
        self.tasks.values().for_each(|handle| handle.orders.send_modify(|orders| orders.is_held_back = true));
    }

    /// Lets the starts and removals finish that are under way, and allows no further start.
    pub async fn leave(&self) {
        let finish = async {
            std::mem::forget(self.shared.busy.write().await);
            let is_held = |name: &String| self.tasks.values().any(|handle| handle.name == *name);
            let _ = self.shared.known.subscribe().wait_for(|known| known.keys().all(is_held)).await;
        };
        let _ = tokio::time::timeout(LEAVE_WAIT, finish).await;
    }
}

impl Executor for Containers {
    fn prepare(&mut self, cluster: ClusterId, launch: Arc<Launch>, epoch: Epoch) {
        let staged = Staged { cluster, epoch, env: self.base.of_run(&launch), launch: launch.clone() };
        let handle = self.spawn(plan::name_of(cluster, &launch, epoch), launch.origin.job, |task| task.begin(staged));
        self.tasks.insert(launch.run, handle);
    }

    fn start(&mut self, order: StartOrder) -> Result<Option<Mask>, String> {
        let handle = self.tasks.get(&order.launch.run).ok_or("its container was not prepared")?;
        handle.orders.send_modify(|orders| orders.is_due = true);
        Ok(None)
    }

    fn stop(&mut self, _: Token, run: RunId, grace_ms: u64, why: Ending) {
        let Some(handle) = self.tasks.get(&run) else { return };
        if why == Ending::GivenUp {
            self.shared.give_up(&handle.name, handle.job);
        }
        handle.orders.send_modify(|orders| orders.stop = Some(Stop { why: orders.stop.map_or(why, |first| first.why), grace_ms }));
    }

    fn release(&mut self, run: RunId) {
        if let Some(handle) = self.tasks.remove(&run) {
            handle.orders.send_modify(|orders| orders.is_released = true);
        }
    }

    fn set_lease(&mut self, lease: Lease) {
        self.shared.lease.send_replace(Some(lease));
    }

    fn trouble(&mut self) -> Option<String> {
        match self.shared.trouble.locked().clone()? {
            // Commands need no back end.
            Trouble::Service(_) if !self.shared.users.is_empty() => None,
            Trouble::Service(why) | Trouble::Exposed(why) => Some(why),
        }
    }
}

impl Drop for Containers {
    fn drop(&mut self) {
        if let Some(runtime) = self.runtime.take() {
            runtime.shutdown_background();
        }
    }
}
