//! Jobs with `container`, and their workers: `a` has Docker, `b` has Kubernetes, and `c` has neither.

use chrono_flow_model::containers::{AllowedMount, Backend, ContainerRules};
use chrono_flow_model::{Accounts, JobSpec, OnWorkerLost};
use serde_json::{from_value, json};

use crate::random::Random;
use crate::worker::Worker;

/// Histories from this seed on have containers.
pub const FROM_SEED: u64 = 500_000;

pub fn equip(worker: &mut Worker) {
    let mounts = vec![(String::new(), AllowedMount::parse("/srv").unwrap())];
    let containers = match &*worker.name.0 {
        "a" => Some(ContainerRules { mounts, ..ContainerRules::new(Backend::Docker) }),
        "b" => Some(ContainerRules::new(Backend::Kubernetes)),
        _ => None,
    };
    let has_pods = worker.name.0 == "b";
    let runs_commands = !has_pods || worker.random.chance(50);
    let rules = Vec::from_iter(runs_commands.then(|| (String::new(), "nobody".into())));
    worker.containers.accounts = Some(Accounts { own: "server".into(), rules, containers });
    worker.containers.backend.has_pods = has_pods;
}

pub fn add_field(random: &mut Random, spec: &mut JobSpec) {
    // The timers of a job without any worker would wait for ever.
    if spec.http.is_some() || spec.worker_selector.values().any(|name| name == "c") || random.chance(35) {
        return;
    }
    let mut container = match random.below(12) {
        0 | 1 => json!({"mounts": ["/srv:/data"], "network": "none"}),
        2 => json!({"network": "forbidden"}),
        3 | 4 if spec.user.is_none() && spec.processes_max.is_none() => json!({"template": "large"}),
        5 | 6 => json!({"pull": "always", "login": {"secret": crate::secrets::NAME}}),
        _ => json!({}),
    };
    container["image"] = "report:3".into();
    container["args"] = json!(spec.exec.take().unwrap_or_default());
    spec.container = from_value(container).unwrap();
    spec.stdin = None;
    spec.on_worker_lost = OnWorkerLost::Wait;
}
