//! Many runs at the same time: none is lost, and none runs twice. Prints the speed, but does not check it.

use std::collections::HashSet;
use std::time::Instant;

use chrono_flow_model::RunState;

use crate::support::{World, lines, stage_in, with_spec};

const RUNS: usize = 2_000;
const BATCH: usize = 500;

#[tokio::test(flavor = "multi_thread")]
async fn thousands_of_runs_that_are_due_at_once_all_run_once() {
    let world = World::with(|config| config.slots = 64).await;
    let witness = world.path("witness");
    let mut runs = Vec::new();
    for _ in 0..RUNS / BATCH {
        let stages = (0..BATCH).map(|_| {
            let stage = stage_in("", 1_000);
            let command = format!("echo {} >> {}", stage.run, witness.display());
            with_spec(stage, |spec| spec.command = Some(command.into()))
        });
        runs.extend(world.stage(stages.collect()).await);
    }
    let start = Instant::now();
    for run in &runs {
        let ended = world.leader.ended(*run).await;
        assert_eq!((ended.outcome.state, ended.reports), (RunState::Succeeded, 1), "{ended:?}");
    }
    eprintln!("{RUNS} runs ended within {:.2} s", start.elapsed().as_secs_f64());
    let witnesses = lines(&witness);
    assert_eq!(witnesses.len(), RUNS);
    assert_eq!(witnesses.into_iter().collect::<HashSet<_>>(), runs.iter().map(ToString::to_string).collect());
}
