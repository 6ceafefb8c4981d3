//! One team fills all slots with urgent shards, and the leader changes. The others miss no fire (PROTOCOL L3).

use chrono_flow_interface::*;
use chrono_flow_model::RunState;
use serde_json::{from_value, json};

use crate::promises::Observer;
use crate::shrink::Storm;
use crate::sim::Sim;

pub fn live(seed: u64) {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_time().start_paused(true).build().expect("a runtime");
    runtime.block_on(async {
        let mut sim = Sim::new(seed, &Storm { calendars_every: 1, ..Storm::with(None) });
        sim.witness.calendars = None;
        sim.observer = Some(Observer::default());
        sim.users.next_ms = u64::MAX;
        sim.is_calm = true;
        sim.workers.iter_mut().for_each(|worker| worker.slots = 4);
        sim.run_until(sim.now_ms + 8_000).await;

        let bulk = json!({"name": "a/bulk", "at": sim.now() + 5_000, "command": "900 0 0", "priority": 1, "fan_out": {"shards": 400}});
        let ticks = ["b/1", "b/2", "b/3", "c/1"].map(|name| {
            json!({"name": name, "schedule": "* * * * * *", "command": "30 0 0", "overlap": "allow", "catch_up": "none", "start_deadline_s": 6})
        });
        sim.ask(sim.leader().expect("a leader"), async |engine, _| {
            for job in ticks.into_iter().chain([bulk]) {
                engine.change(JobChange::Create(from_value(job).unwrap()), Requester::default()).await.expect("nothing has failed");
            }
        });
        sim.run_until(sim.now_ms + 12_000).await;
        sim.ask(sim.leader().expect("a leader"), async |engine, _| _ = engine.transfer_leadership(None, Requester::default()).await);
        sim.run_until(sim.now_ms + 10_000).await;

        assert!(sim.witness.ledger.policies().runs_in("a") > 100, "the flood is over");
        let ticks = Vec::from_iter(sim.witness.history.rows.values().map(|(_, run)| run).filter(|run| run.job_name != "a/bulk"));
        let missed = ticks.iter().find(|run| run.state != RunState::Succeeded);
        check!(NobodyStarves, missed.is_none() && ticks.len() > 60, "of {} fires, this one did not run: {missed:?}", ticks.len());
    });
}

#[test]
fn no_team_misses_a_fire_in_the_flood_of_another_one() {
    live(1);
}
