//! A simulated Docker or Kubernetes. Its containers outlive their worker. It makes its own faults: silence, lost starts, and deleted Pods.

use std::collections::BTreeMap;
use std::sync::Arc;

use chrono_flow_agent::containers::course::Call;
use chrono_flow_agent::containers::{Exited, State};
use chrono_flow_agent::runs::{Ending, Exit, Launch, Now};
use chrono_flow_model::{Epoch, RunId};

use crate::flows::written;
use crate::guardian::{Guardian, Notice, Started};
use crate::random::Random;

pub type Name = (RunId, Epoch);

#[derive(Default)]
pub struct Backend {
    pub has_pods: bool,
    pub containers: BTreeMap<Name, Container>,
    /// Runs the commands. No lease limits it.
    pub node: Guardian,
    created: u64,
    silent_until_ms: i64,
}

pub struct Container {
    launch: Arc<Launch>,
    token: u64,
    state: State,
    starts_at_ms: Option<i64>,
    /// Somebody deletes the Pod by force once it runs, and its node does not notice.
    vanishes: bool,
    /// Since then, nobody can see its state.
    unseen_since_ms: Option<i64>,
}

impl Backend {
    pub fn responds(&self, now: Now) -> bool {
        now.boot_us / 1_000 >= self.silent_until_ms
    }

    pub fn create(&mut self, name: Name, launch: Arc<Launch>, random: &mut Random) {
        self.created += 1;
        let vanishes = self.has_pods && random.chance(4);
        let container =
            Container { launch, token: self.created, state: State::Created, starts_at_ms: None, vanishes, unseen_since_ms: None };
        self.containers.insert(name, container);
    }

    pub fn start(&mut self, now: Now, name: Name, random: &mut Random) {
        let boot_ms = now.boot_us / 1_000;
        if random.chance(2) {
            self.silent_until_ms = boot_ms + random.pick(&[500, 3_000]);
        }
        let Some(container) = self.containers.get_mut(&name).filter(|_| random.chance(99)) else { return };
        container.starts_at_ms = Some(boot_ms + if self.has_pods { random.pick(&[100, 100, 100, 1_500]) } else { 0 });
        if self.has_pods {
            container.state = State::Pending("its Pod has no node".into());
        }
    }

    pub fn state(&self, now: Now, name: Name) -> State {
        match self.containers.get(&name) {
            _ if !self.responds(now) => State::Unknown("the back end does not respond".into()),
            Some(container) if container.is_hidden() => State::Unknown("its Pod is gone".into()),
            Some(container) => container.state.clone(),
            None => State::Removed("its container is gone".into()),
        }
    }

    pub fn call(&mut self, now: Now, name: Name, call: Call, random: &mut Random) {
        let token = self.containers[&name].token;
        match call {
            Call::Withdraw => self.remove(name),
            Call::Terminate => self.node.stop(now.boot_us / 1_000, random, token, None, Ending::GivenUp),
            Call::Kill => self.node.stop(now.boot_us / 1_000, random, token, Some(0), Ending::GivenUp),
        }
    }

    pub fn remove(&mut self, name: Name) {
        if let Some(container) = self.containers.remove(&name).filter(|container| !container.is_hidden()) {
            self.node.processes.remove(&container.token);
        }
    }

    /// Pods run on other machines.
    pub fn power_off(&mut self) {
        if !self.has_pods {
            self.containers.clear();
            self.node.processes.clear();
        }
    }

    /// Lets the containers continue. Returns those that have started.
    pub fn run(&mut self, now: Now, random: &mut Random) -> Vec<Started> {
        let boot_ms = now.boot_us / 1_000;
        let responds = self.responds(now);
        let mut started = Vec::new();
        for ((_, epoch), container) in &mut self.containers {
            if container.starts_at_ms.take_if(|at_ms| *at_ms <= boot_ms).is_some() {
                container.state = State::Running { since: now.wall() };
                started.push(self.node.spawn(boot_ms, random, container.token, container.launch.clone(), *epoch));
            }
            container.unseen_since_ms = (container.is_hidden() || !responds).then(|| container.unseen_since_ms.unwrap_or(boot_ms));
        }
        self.node.run(boot_ms, random);
        for (_, notice) in std::mem::take(&mut self.node.notices) {
            let Notice::Exited { token, exit } = notice else { continue };
            // All processes of a container end with its first one.
            self.node.processes.remove(&token);
            self.containers.values_mut().filter(|it| it.token == token).for_each(|container| container.exit(now, exit));
        }
        started
    }

    /// A worker may end the run of a running container only after it could not see it for `lost_after_s`.
    pub fn check_end(&self, now: Now, name: Name) {
        let Some(container) = self.containers.get(&name).filter(|it| self.node.processes.contains_key(&it.token)) else { return };
        let unseen_ms = container.unseen_since_ms.map_or(0, |since_ms| now.boot_us / 1_000 - since_ms);
        check!(EndHasProof, unseen_ms >= i64::from(container.launch.spec.lost_after_s) * 1_000, "{name:?} ends, and its container runs");
    }
}

impl Container {
    fn is_hidden(&self) -> bool {
        self.vanishes && self.starts_at_ms.is_none()
    }

    fn exit(&mut self, now: Now, exit: Exit) {
        let State::Running { since } = self.state else { unreachable!("it had a process") };
        let lines = written(&self.launch).into_iter().map(|(name, value)| format!("{name}={value}\n"));
        self.state = State::Exited(Box::new(Exited {
            code: match exit {
                Exit::Code(code) => code,
                Exit::Signal(signal) => 128 + signal,
            },
            started_at: since,
            finished_at: now.wall(),
            interruption: None,
            values: Ok(String::from_iter(lines).into()),
            image_digest: Some(format!("sha256:{:064x}", self.token)),
        }));
    }
}
