//! Histories in which a worker is gone for good, and its alarm must outlast the faults of the controllers (PROTOCOL K2).

use chrono_flow_interface::{NotificationsApi, NotificationsChange, Requester};
use chrono_flow_ledger::{Command, Request, encode_entry};
use chrono_flow_model::settings::INVITED_WORKER;
use chrono_flow_model::worker::Stay;
use chrono_flow_model::{Announcements, InvitedWorker, Target, TargetKind, WorkerLimits};
use uuid::Uuid;

use crate::faults::Trouble::{BadWeather, CrashesController, IsolatesController, LeaderSleeps, PausesController, StopsStore};
use crate::random::{OnPanic, seeds};
use crate::shrink::Storm;
use crate::sim::Sim;

/// The place of the worker `c`.
const GONE: usize = 2;
/// Its lease ends, and then the trouble must last for a minute.
const TOLD_AFTER_MS: u64 = 130_000;

pub fn live(seed: u64) {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_time().start_paused(true).build().expect("a runtime");
    runtime.block_on(async {
        let kinds = [BadWeather, CrashesController, IsolatesController, LeaderSleeps, PausesController, StopsStore].into();
        let mut sim = Sim::new(seed, &Storm { kinds, ..Storm::with(None) });
        let stay = [Stay::Expiring, Stay::Permanent, Stay::Temporary][seed as usize % 3];
        sim.controllers.values_mut().for_each(|controller| controller.keeps_alarms = true);
        sim.is_calm = true;
        sim.run_until(8_000).await;
        sim.tell_of_cluster();
        sim.give_stay("c", stay);
        sim.run_until(10_000).await;
        sim.workers[GONE].power_off();
        sim.worker_is_down(GONE, u64::MAX);
        sim.run_until(sim.now_ms + TOLD_AFTER_MS).await;
        sim.check_alarm(stay);

        // From here on, the witness checks each entry.
        sim.is_calm = false;
        sim.run_until(sim.now_ms + 40_000).await;
        sim.is_calm = true;
        sim.heal();
        sim.worker_is_down(GONE, u64::MAX);
        sim.run_until(sim.now_ms + 80_000).await;
        sim.check_alarm(stay);
    });
}

impl Sim {
    /// Stores what the ledger has of a worker that has joined by an invitation. Simulated workers have no certificates to join with.
    pub fn give_stay(&mut self, worker: &str, stay: Stay) -> Option<()> {
        let limits = WorkerLimits { folders: Vec::new(), labels: [("name".into(), worker.into())].into() };
        let invited = InvitedWorker {
            key: Some("00".into()),
            limits,
            invitation: "00".into(),
            joined_at: self.now(),
            stay: Some(stay),
            chose_name: false,
        };
        let request = Request { id: Uuid::from_u128(self.now_ms.into()), is_named: false };
        let entry = encode_entry(&[Command::put(request, INVITED_WORKER, worker, Some(&invited)).unwrap()]);
        let leader = self.leader()?;
        let node = self.controllers[&leader].life.as_ref()?.node.clone();
        self.ask(leader, async move |_, _| drop(node.propose(entry).await));
        Some(())
    }

    fn tell_of_cluster(&mut self) {
        self.ask(self.leader().expect("a leader"), async |engine, _| {
            // Nothing is sent to it.
            let target = Some(Target { kind: TargetKind::Webhook, url: Some("https://example.invalid".into()), ..Target::default() });
            let rule = Announcements { cluster_to: vec!["ops".into()], ..Announcements::default() };
            for change in [NotificationsChange::Target { name: "ops".into(), target }, NotificationsChange::Announcements(rule)] {
                engine.change_notifications(change, Requester::default()).await.expect("nothing has failed yet");
            }
        });
    }

    fn check_alarm(&self, stay: Stay) {
        let is_open = self.witness.ledger.cluster_troubles().any(|alarm| &*alarm.code == "worker_away c");
        check_eq!(AlarmEndsWithCause, is_open, stay != Stay::Temporary, "whether a worker with the stay {stay:?} has an alarm");
    }
}

#[test]
fn a_vanished_worker_is_missed_through_all_faults_unless_it_is_temporary() {
    for seed in seeds(3) {
        let _name_the_seed = OnPanic(seed);
        live(seed);
    }
}
