//! Stored secrets (PROTOCOL L4): the check of every stage, and histories in which their jobs move between folders during faults.

use std::cell::Cell;
use std::sync::Arc;

use chrono_flow_interface::{JobChange, Requester, RightsApi};
use chrono_flow_model::secrets::{Handed, HandedSecret};
use chrono_flow_model::{EnvValue, JobId, JobSpec};
use chrono_flow_rpc::auth::secret::ClusterSecret;
use chrono_flow_rpc::services::wire::Stage;

use crate::calendars::any;
use crate::checks::Outcome;
use crate::faults::Trouble::{BadWeather, CrashesController, IsolatesController, KillsWorker, StopsStore};
use crate::random::{OnPanic, seeds};
use crate::shrink::Storm;
use crate::sim::Sim;

pub const NAME: &str = "db";
const FOLDERS: [&str; 2] = ["red", "blue"];

thread_local! {
    /// The number of values that workers have got in the histories of this thread.
    static HANDED: Cell<usize> = const { Cell::new(0) };
}

pub fn value_at(path: &str) -> String {
    format!("the value at {path}")
}

pub fn name_in(job: &mut JobSpec) {
    job.env.insert("DB".into(), EnvValue::Secret(NAME.into()));
}

pub fn check_stage(stage: &Stage) {
    for (path, secret) in Handed::read(&stage.spec).unwrap().0 {
        let HandedSecret::Value { text, .. } = secret else { continue };
        let job = stage.spec.read().unwrap();
        let is_named = job.env.contains_key("DB") || job.container.as_ref().is_some_and(|container| container.login.is_some());
        let is_own = is_named && path.strip_suffix(NAME).is_some_and(|folder| job.name.starts_with(folder));
        check!(OnlyOwnSecrets, is_own && text == value_at(&path), "a run of `{}` gets {text:?} as `{path}`", job.name);
        HANDED.set(HANDED.get() + 1);
    }
}

pub fn live(seed: u64) -> Outcome {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_time().start_paused(true).build().expect("a runtime");
    runtime.block_on(async {
        let kinds = [BadWeather, CrashesController, IsolatesController, KillsWorker, StopsStore].into();
        let mut sim = Sim::new(seed, &Storm { ms: 0, kinds, ..Storm::with(None) });
        sim.store.lock().unwrap().secret = Some(Arc::new(ClusterSecret::from_text("the secret of the cluster", "a test").unwrap()));
        for _ in 0..100 {
            sim.run_until(sim.now_ms + 200).await;
            sim.move_a_job();
        }
        let ledger = String::from_utf8_lossy(&sim.witness.ledger.encode()).into_owned();
        check!(OnlyOwnSecrets, !ledger.contains(&value_at("")), "the ledger has a plain value");
        sim.come_to_rest().await
    })
}

impl Sim {
    fn move_a_job(&mut self) {
        let node = self.some_node();
        let folder = self.random.pick(&FOLDERS);
        let path = format!("{folder}/{NAME}");
        if !self.witness.ledger.secrets().has_secret(&path) {
            self.ask(node, async move |engine, _| drop(engine.set_secret(&path, Some(&value_at(&path)), Requester::default()).await));
        } else if let Some(job) = any(&mut self.random, self.witness.ledger.jobs_after(JobId(0))) {
            let mut job = job.unpack();
            job.spec.name = format!("{folder}/job {}", job.id).into();
            name_in(&mut job.spec);
            self.change(node, JobChange::Replace { id: job.id, expected: Some(job.revision), spec: job.spec });
        }
    }
}

#[test]
fn a_run_gets_the_secrets_of_its_own_revision_while_its_job_moves() {
    for seed in seeds(1) {
        let _name_the_seed = OnPanic(seed);
        live(seed);
    }
    assert!(HANDED.get() > 0, "no worker has got a secret");
}
