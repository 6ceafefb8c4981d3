//! A flow is stopped, and an edit changes the default of its later step. Each repeat keeps the old one (PROTOCOL K4).

use std::sync::mpsc::channel;

use chrono_flow_interface::*;
use chrono_flow_model::{JobSpec, OccurrenceResult, RepairRequest, Values};
use serde_json::{from_value, json};

use crate::kept_parts::{calm, flow_of, keyed, runs_of};

fn close(month: &str) -> JobSpec {
    from_value(json!({"name": "close", "command": "30 0 0", "after": ["list"], "parameters": {"MONTH": month}})).unwrap()
}

pub fn live(seed: u64) {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_time().start_paused(true).build().expect("a runtime");
    runtime.block_on(async {
        let mut sim = calm(seed, [from_value(json!({"name": "list", "command": "2500 0 0"})).unwrap(), close("old")]).await;
        let [list, id] = ["list", "close"].map(|name| sim.job_named(name).expect("it was created").id);
        sim.ask(sim.leader().expect("a leader"), async move |engine, _| {
            let root = engine.trigger_flow(list, Values::new(), keyed("run")).await.expect("nothing has failed").run.id;
            engine.cancel_flow(&flow_of(&engine, root).await, keyed("stop")).await.expect("it is open");
        });
        sim.run_until(sim.now_ms + 5_000).await;
        let root = runs_of(&sim, "list").next().expect("it has ended").id;
        sim.ask(sim.leader().expect("a leader"), async move |engine, _| {
            engine.change(JobChange::Replace { id, expected: None, spec: close("new") }, keyed("edit")).await.expect("nothing has failed");
        });

        sim.run_until(sim.now_ms + 5_000).await;

        // The ledger keeps the flow for the first repeat. The second one comes from the history.
        for (key, request) in [("rest", RepairRequest::RepeatRest), ("all", RepairRequest::Repeat)] {
            sim.ask(sim.leader().expect("a leader"), async move |engine, _| {
                let plan = engine.plan_repair(root, request, &keyed(key)).await.expect("it has ended");
                engine.repair(plan, keyed(key)).await.expect("nothing has failed");
            });
            sim.run_until(sim.now_ms + 8_000).await;
            let (sender, receiver) = channel();
            sim.ask(sim.leader().expect("a leader"), async move |engine, _| {
                sender.send(engine.occurrences_with(root).await.expect("nothing has failed").pop()).expect("the test waits");
            });
            sim.run_until(sim.now_ms + 1_000).await;
            let step = receiver.try_recv().ok().flatten().expect("it was read");
            check_eq!(RightValues, (step.result, &*step.parameters["MONTH"]), (OccurrenceResult::Done, "old"), "the repeat of {key}");
        }
    });
}

#[test]
fn a_repeat_keeps_the_defaults_that_its_steps_had() {
    live(1);
}
