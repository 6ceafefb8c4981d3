//! Tests of starts that hang, because the file system of the working directory does not respond.

use std::time::Duration;

use chrono_flow_agent::guardian::{End, Notice, SpawnError, Spawned};
use tokio::task::JoinHandle;

use crate::dead_disk::DeadDisk;
use crate::support::{Fixture, in_ms, is_alive, kept_by, soon, spec, until};

/// More than the limits of the client and of the guardian.
const MANY: usize = 100;

/// Begins a start in that directory. The result comes later.
fn start_in(fixture: &mut Fixture, disk: &DeadDisk, not_after_boot_ms: u64) -> (u64, JoinHandle<Result<Spawned, SpawnError>>) {
    let (mut spawn, _, _) = fixture.request("touch started");
    spawn.spec = spec("touch started", disk.path().to_str());
    spawn.not_after_boot_ms = not_after_boot_ms;
    let (guardian, token) = (fixture.guardian.clone(), spawn.token);
    (token, tokio::spawn(async move { guardian.spawn(spawn).await }))
}

async fn hangs(fixture: &mut Fixture, token: u64) {
    let Notice::Hangs { token: hanging, hang } = fixture.notice().await else { panic!("it hangs") };
    assert_eq!((hanging, hang.is_in_working_dir), (token, true));
    assert!(hang.since.boot_ms < in_ms(0));
}

#[tokio::test]
#[ignore = "needs root and FUSE"]
async fn hanging_starts_are_reported_and_block_nothing_else() {
    let disk = DeadDisk::mount();
    let mut fixture = Fixture::new();
    let starts: Vec<_> = (0..MANY).map(|_| start_in(&mut fixture, &disk, u64::MAX)).collect();
    for _ in 0..MANY {
        assert!(matches!(fixture.notice().await, Notice::Hangs { .. }));
    }
    assert_eq!(fixture.run("echo here").await.stdout, "here\n");
    for (token, _) in &starts {
        fixture.guardian.stop(*token, 3_600_000);
    }
    for (token, start) in starts {
        assert!(matches!(soon(start).await.unwrap(), Err(SpawnError::GivenUp)), "without the grace that a command would have");
        assert!(matches!(fixture.notice().await, Notice::GroupGone { .. }), "{token}");
    }
    let pid = fixture.pid;
    until("nothing is left of them", || kept_by(pid).is_empty()).await;
}

#[tokio::test]
#[ignore = "needs root and FUSE"]
async fn a_start_goes_on_when_its_directory_answers_unless_it_is_too_late() {
    let disk = DeadDisk::mount();
    let mut fixture = Fixture::new();
    let (token, start) = start_in(&mut fixture, &disk, u64::MAX);
    hangs(&mut fixture, token).await;
    let latest = in_ms(2_000);
    let (late, late_start) = start_in(&mut fixture, &disk, latest);
    hangs(&mut fixture, late).await;
    until("it is too late", || in_ms(0) > latest).await;
    disk.revive();
    assert!(soon(start).await.unwrap().is_ok());
    assert!(matches!(soon(late_start).await.unwrap(), Err(SpawnError::TooLate)));
    assert!(matches!(fixture.ended(token).await.0, End::Code(_)), "it ran");
}

#[tokio::test]
#[ignore = "needs root and FUSE"]
async fn a_start_that_hangs_in_the_kernel_never_runs_and_does_not_keep_the_guardian() {
    let disk = DeadDisk::mount();
    let mut fixture = Fixture::new();
    disk.hold();
    let (token, start) = start_in(&mut fixture, &disk, u64::MAX);
    hangs(&mut fixture, token).await;
    assert!(soon(fixture.guardian.revoke(token)).await, "it surely never runs");
    assert!(matches!(soon(start).await.unwrap(), Err(SpawnError::GivenUp)));
    let stuck = kept_by(fixture.pid);
    assert_eq!((stuck.len(), fixture.notices.try_recv().ok()), (1, None), "its process is still there");

    soon(fixture.guardian.clone().shutdown()).await;
    assert!(!is_alive(fixture.pid) && is_alive(stuck[0]));
    let launch = crate::support::launch_on(fixture.dir.path());
    let next = chrono_flow_agent::guardian::Guardian::launch_within(&launch, Duration::from_secs(5));
    assert!(next.is_ok(), "the data directory is free for the next one");
    disk.revive();
    until("it is gone", || !is_alive(stuck[0])).await;
}

#[tokio::test]
#[ignore = "needs root and FUSE"]
async fn a_guardian_that_dies_is_noticed_in_spite_of_a_start_that_hangs() {
    let disk = DeadDisk::mount();
    let mut fixture = Fixture::new();
    let (token, start) = start_in(&mut fixture, &disk, u64::MAX);
    hangs(&mut fixture, token).await;
    let stuck = kept_by(fixture.pid);
    crate::support::signal(fixture.pid as i32, "KILL");
    assert_eq!(fixture.notice().await, Notice::GuardianLost);
    assert!(matches!(soon(start).await.unwrap(), Err(SpawnError::Lost)));
    until("its keeper has killed it", || !is_alive(stuck[0])).await;
}
