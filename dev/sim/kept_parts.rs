//! A fan-out is half done, and its repair brings another value from the step before it. No later step starts with that (PROTOCOL I5).

use chrono_flow_driver::EngineHandle;
use chrono_flow_interface::*;
use chrono_flow_model::{Flow, JobSpec, RepairRequest, Run, RunId, RunState, Values};
use serde_json::{from_value, json};

use crate::promises::Observer;
use crate::shrink::Storm;
use crate::sim::Sim;

pub fn live(seed: u64) {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_time().start_paused(true).build().expect("a runtime");
    runtime.block_on(async {
        // Each run of `list` writes another value.
        let jobs = [
            json!({"name": "list", "command": "2500 0 0", "description": "A"}),
            json!({
                "name": "sum", "command": "2500 0 0", "after": ["list"], "parameters": {"A": null},
                "fan_out": {"shards": 2, "parallel_max": 1},
            }),
            json!({"name": "send", "command": "30 0 0", "after": ["sum"], "parameters": {"A": null}}),
        ];
        let mut sim = calm(seed, jobs.map(|job| from_value(job).unwrap())).await;
        let list = sim.job_named("list").expect("it was created").id;
        sim.ask(sim.leader().expect("a leader"), async move |engine, _| {
            engine.trigger_flow(list, Values::new(), keyed("run")).await.expect("nothing has failed");
        });
        sim.run_until(sim.now_ms + 6_500).await;
        let root = runs_of(&sim, "list").next().expect("it has ended").id;
        assert_eq!(runs_of(&sim, "sum").filter(|run| run.state == RunState::Succeeded).count(), 1);

        sim.ask(sim.leader().expect("a leader"), async move |engine, _| {
            engine.cancel_flow(&flow_of(&engine, root).await, keyed("stop the second part")).await.expect("it is open");
        });
        sim.run_until(sim.now_ms + 4_000).await;
        sim.ask(sim.leader().expect("a leader"), async move |engine, _| {
            let plan = engine.plan_repair(root, RepairRequest::RepeatOnly(vec![list]), &keyed("repeat")).await.expect("it has ended");
            engine.repair(plan, keyed("repeat")).await.expect("nothing has failed");
        });
        sim.run_until(sim.now_ms + 1_000).await;
        sim.ask(sim.leader().expect("a leader"), async move |engine, _| {
            engine.cancel_flow(&flow_of(&engine, root).await, keyed("stop the repeat")).await.expect("it is open");
        });
        sim.run_until(sim.now_ms + 4_000).await;
        sim.ask(sim.leader().expect("a leader"), async move |engine, _| {
            engine.resume_flow(&flow_of(&engine, root).await, None, keyed("resume")).await.expect("it has work left");
        });
        sim.run_until(sim.now_ms + 10_000).await;

        let mixed = runs_of(&sim, "send").find(|run| run.state == RunState::Succeeded);
        check!(RightValues, mixed.is_none(), "no part has worked for the value of {mixed:?}");
        assert!(runs_of(&sim, "sum").any(|run| run.error.as_ref().is_some_and(|error| error.contains("has got another value"))));
    });
}

/// A cluster without faults or other users, which has these jobs.
pub async fn calm<const N: usize>(seed: u64, jobs: [JobSpec; N]) -> Sim {
    let mut sim = Sim::new(seed, &Storm { calendars_every: 1, ..Storm::with(None) });
    sim.witness.calendars = None;
    sim.observer = Some(Observer::default());
    sim.users.next_ms = u64::MAX;
    sim.is_calm = true;
    sim.run_until(sim.now_ms + 8_000).await;

    sim.ask(sim.leader().expect("a leader"), async move |engine, _| {
        for job in jobs {
            engine.change(JobChange::Create(job), Requester::default()).await.expect("nothing has failed");
        }
    });
    sim.run_until(sim.now_ms + 3_000).await;
    sim
}

pub async fn flow_of(engine: &EngineHandle, run: RunId) -> Flow {
    engine.flow(run).await.expect("nothing has failed").expect("a flow")
}

pub fn keyed(key: &str) -> Requester {
    Requester { key: Some(key.into()), ..Requester::default() }
}

pub fn runs_of<'a>(sim: &'a Sim, job: &'a str) -> impl Iterator<Item = &'a Run> {
    sim.witness.history.rows.values().map(|(_, run)| run).filter(move |run| run.job_name == job)
}

#[test]
fn a_repair_gives_no_later_step_a_value_for_which_no_part_has_worked() {
    live(1);
}
