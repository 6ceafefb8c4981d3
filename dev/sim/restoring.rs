//! Histories with a cluster secret: users change tokens during faults, the ledger is lost, and a restored one is on hold during more faults
//! (PROTOCOL A5, A6, F8).

use std::collections::BTreeMap;
use std::sync::Arc;

use chrono_flow_interface::Requester;
use chrono_flow_interface::RightsApi;
use chrono_flow_ledger::Ledger;
use chrono_flow_model::{Reason, Token, Trigger, UnixMs};
use chrono_flow_rpc::auth::secret::ClusterSecret;
use chrono_flow_store::{RestoreMark, SettingRow};

use crate::checks::Outcome;
use crate::clocks::DAY;
use crate::faults::Trouble::{BadWeather, CrashesController, IsolatesController, PausesController, RestoresStore, StopsStore};
use crate::random::{OnPanic, seeds};
use crate::shrink::Storm;
use crate::sim::Sim;

pub fn live(seed: u64) -> Outcome {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_time().start_paused(true).build().expect("a runtime");
    runtime.block_on(async {
        let kinds = [BadWeather, CrashesController, IsolatesController, PausesController, RestoresStore, StopsStore].into();
        let mut sim = Sim::new(seed, &Storm { ms: 0, kinds, ..Storm::with(None) });
        sim.store.lock().unwrap().secret = Some(Arc::new(ClusterSecret::from_text("the secret of the cluster", "a test").unwrap()));
        let mut rows = sim.change_tokens().await;
        sim.calm_for(15_000).await;
        let original = sim.witness.ledger.clone();
        sim.found_anew();
        {
            // Every row that the database ever had is back, except the old seals.
            let kept = &mut sim.store.lock().unwrap().kept;
            rows.extend(kept.settings.rows.drain(..).map(|row| (row.id.clone(), row)));
            kept.settings.rows = rows.into_values().collect();
            (kept.settings.mark, kept.prunes) = (Some(RestoreMark { backup_at: DAY + sim.now_ms as i64, is_on_hold: true }), 0);
        }
        sim.hold(&original).await;
        sim.resume().await
    })
}

impl Sim {
    /// Returns the rows of settings that the database has had meanwhile, by id.
    async fn change_tokens(&mut self) -> BTreeMap<String, SettingRow> {
        let mut rows = BTreeMap::new();
        for number in 0..60 {
            self.run_until(self.now_ms + 500).await;
            let (id, token) = if number % 3 == 2 { (number - 2, None) } else { (number, Some(token())) };
            let node = self.some_node();
            self.ask(node, async move |engine, _| drop(engine.put_token(&id.to_string(), token, Requester::default()).await));
            let store = self.store.lock().unwrap();
            rows.extend(store.kept.settings.rows.iter().filter(|row| row.kind != "seal").map(|row| (row.id.clone(), row.clone())));
        }
        rows
    }

    async fn calm_for(&mut self, ms: u64) {
        self.is_calm = true;
        self.heal();
        self.run_until(self.now_ms + ms).await;
    }

    async fn hold(&mut self, original: &Ledger) {
        self.kinds.remove(&RestoresStore);
        self.is_calm = false;
        self.run_until(self.now_ms + 20_000).await;
        // Old history is deleted every minute.
        self.calm_for(65_000).await;
        let ledger = &self.witness.ledger;
        let ids = |ledger: &Ledger| ledger.tokens().map(|(id, _)| id.to_owned()).collect::<Vec<_>>();
        check_eq!(SettingsKept, ids(ledger), ids(original), "the tokens of the new ledger, and of the lost one");
        for agent in self.workers.iter().filter_map(|worker| worker.agent.as_ref()) {
            check!(NoWorkerOnHold, agent.runs.claims().ledger != ledger.number(), "a worker has left its ledger");
        }
        check_eq!(IdleOnHold, ledger.open_runs().next(), None, "a run is launched on hold");
        let prunes = self.store.lock().unwrap().kept.prunes;
        check_eq!(IdleOnHold, prunes, 0, "history is deleted on hold");
    }

    async fn resume(&mut self) -> Outcome {
        let (node, resumed_at) = (self.random.pick(&self.members()), DAY + self.now_ms as i64);
        self.ask(node, async |engine, _| assert!(engine.end_hold(Requester::default()).await.is_ok()));
        self.run_until(self.now_ms + 10_000).await;
        let outcome = self.come_to_rest().await;
        let own = self.witness.history.rows.values().map(|(_, run)| run).filter(|run| !self.witness.earlier.contains(&run.id));
        for run in own.filter(|run| run.scheduled_at <= resumed_at && run.trigger != Trigger::Retry) {
            check_eq!(IdleOnHold, run.reason, Some(Reason::Unknown), "{run:?} was due before the resume");
        }
        let mark = self.store.lock().unwrap().kept.settings.mark;
        check_eq!(RecorderCatchesUp, mark, None, "the next ledger would be on hold again");
        outcome
    }
}

fn token() -> Token {
    Token {
        name: "t".into(),
        hash: "".into(),
        grants: Vec::new(),
        created_at: DAY,
        expires_at: UnixMs::MAX,
        made_by: "".into(),
        session_of: None,
        subject: None,
        makers: None,
        sponsors: Vec::new(),
    }
}

#[test]
fn a_restored_cluster_has_its_settings_and_waits_for_its_resume() {
    for seed in seeds(2) {
        let _name_the_seed = OnPanic(seed);
        live(seed);
    }
}
