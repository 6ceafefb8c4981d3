//! Tests with a guardian or a start that does not respond.

use chrono_flow_model::{Reason, RunState};
use chrono_flow_rpc::services::wire::{Stage, StageResult};
use rustix::process::{Pid, Signal, kill_process};

use crate::dead_disk::DeadDisk;
use crate::leader::State;
use crate::support::{World, stage, until, with_spec};

fn trouble(state: &mut State) -> Option<String> {
    state.heartbeats.back()?.trouble.clone()
}

#[tokio::test]
async fn a_guardian_that_was_stopped_is_noticed_and_the_worker_takes_no_work_until_it_goes_on() {
    let world = World::new().await;
    let pid = std::fs::read_to_string(world.path("data/guardian.lock")).unwrap().trim().to_owned();
    let guardian = Pid::from_raw(pid.parse().unwrap()).unwrap();
    kill_process(guardian, Signal::STOP).unwrap();
    let said = world.leader.until("trouble in the heartbeat", trouble).await;
    assert!(said.contains("guardian") && said.contains(&format!("kill -CONT {pid}")), "{said}");
    let answer = world.stage_answers(vec![stage("true")]).await.remove(0);
    assert_eq!(answer.result, StageResult::Declined(said));
    kill_process(guardian, Signal::CONT).unwrap();
    world.leader.until("no trouble", |state| state.heartbeats.back()?.trouble.is_none().then_some(())).await;
    assert_eq!(world.run("true").await.outcome.state, RunState::Succeeded);
}

fn stage_in(disk: &DeadDisk, timeout_s: Option<u32>) -> Stage {
    let dir = disk.path().to_str().unwrap();
    with_spec(stage("echo here"), |spec| (spec.working_dir, spec.timeout_s) = (Some(dir.into()), timeout_s))
}

#[tokio::test]
#[ignore = "needs root and FUSE"]
async fn a_hanging_directory_blocks_one_slot_and_is_reported() {
    let disk = DeadDisk::mount();
    let world = World::with(|config| config.slots = 4).await;
    let runs = world.stage((0..10).map(|_| stage_in(&disk, None)).collect()).await;
    let mut status = world.agent.watch_status();
    status.wait_for(|status| status.counts.running == 1 && status.counts.waiting == 9).await.unwrap();
    let place = disk.path().display().to_string();
    let hanging = world.leader.until("who hangs", |state| state.hanging.iter().next().map(|(run, why)| (*run, why.clone()))).await;
    assert!(runs.contains(&hanging.0) && hanging.1.contains(&place) && hanging.1.contains(" has not responded since "), "{hanging:?}");
    assert_eq!(world.run("true").await.outcome.state, RunState::Succeeded, "others go on");

    disk.revive();
    for run in runs {
        assert_eq!(world.leader.ended(run).await.outcome.state, RunState::Succeeded);
    }
    // The worker updates its counts shortly after it has reported the ends.
    status.wait_for(|status| status.counts.running == 0).await.unwrap();
}

#[tokio::test]
#[ignore = "needs root and FUSE"]
async fn a_start_that_hangs_ends_by_its_time_out_or_a_cancellation_even_if_the_kernel_keeps_its_process() {
    let disk = DeadDisk::mount();
    let world = World::new().await;
    disk.hold();
    let runs = world.stage(vec![stage_in(&disk, Some(1))]).await;
    let ended = world.leader.ended(runs[0]).await.outcome;
    assert_eq!((ended.state, ended.started_at, ended.exit_code), (RunState::TimedOut, None, None));
    assert!(ended.error.unwrap().starts_with("the command never ran: its working directory "));
    assert_eq!(world.agent.status().counts.running, 1, "its process is still there");

    let runs = world.stage(vec![stage_in(&disk, None)]).await;
    world.cancel(runs[0]).await;
    let ended = world.leader.ended(runs[0]).await.outcome;
    assert_eq!((ended.state, ended.reason), (RunState::Cancelled, Some(Reason::Requested)));
    disk.revive();
    until("its slot is free", || world.agent.status().counts.running == 0).await;
}
