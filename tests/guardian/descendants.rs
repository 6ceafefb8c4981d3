//! Tests that a run is all of its processes: every kind of stop reaches them, however they have regrouped, and helpers get time to finish.

use chrono_flow_agent::guardian::{End, Guardian, Leftover, Notice, Spawn};
use chrono_flow_platform::os::clock::boottime_ms;
use tokio::io::AsyncReadExt;

use crate::dead_disk::DeadDisk;
use crate::support::{Fixture, PATIENCE, Running, in_ms, is_alive, launch_on, number_in, parent_of, signal, soon, until};

/// Each leaves the run's process group, prints `up`, and keeps the standard output open. The loops that keep changing their id end by
/// themselves after a while, in case that a test fails.
const ESCAPES: [&str; 8] = [
    "timeout 1000 sh -c 'echo up; exec sleep 1000'; :",
    "setsid sh -c 'echo up; exec sleep 1000' & wait",
    "(setsid sh -c '(trap \"\" TERM; echo up; exec sleep 1000) &' &); exec sleep 1000",
    "env -i /usr/bin/setsid /bin/sh -c 'trap \"\" TERM; echo up; exec /bin/sleep 1000' & wait",
    "setsid sh -c 'trap \"\" TERM; echo up; kill -STOP $$; exec sleep 1000' & wait",
    "perl -e '$| = 1; $SIG{TERM} = q(IGNORE); setpgrp; print qq(up\\n); while (time < $^T + 70) { exit if fork }' & exec sleep 1000",
    "perl -MPOSIX -e '$| = 1; $SIG{TERM} = q(IGNORE); print qq(up\\n); while (time < $^T + 70) { exit if fork; setsid }' & exec sleep 1000",
    "perl -e '$| = 1; setpgrp 0, getppid; print qq(up\\n); sleep 1000' & perl -e 'setpgrp 0, shift; sleep 1000' $PPID & wait",
];

/// Whether a process still has the standard output of this run. Does not wait.
fn has_process(running: &Running) -> bool {
    loop {
        match rustix::io::read(&running.stdout, &mut [0; 256]) {
            Ok(0) => return false,
            Ok(_) => {}
            Err(_) => return true,
        }
    }
}

async fn escaped(fixture: &mut Fixture, command: &str) -> Running {
    let mut running = fixture.start_with(command, |spawn| (spawn.kill_on_lease_end, spawn.kill_grace_ms) = (true, 50)).await;
    running.says("up").await;
    running
}

#[tokio::test]
#[ignore = "needs Perl"]
async fn a_run_that_is_stopped_is_over_only_when_all_its_descendants_are_gone() {
    let mut fixture = Fixture::new();
    let bystander = fixture.start("setsid sleep 1000 & wait").await;
    let stops: [fn(&Guardian, u64); 3] =
        [|guardian, token| guardian.stop(token, 50), Guardian::kill, |guardian, _| guardian.set_lease(in_ms(0), in_ms(0))];
    for command in ESCAPES {
        for stop in stops {
            fixture.guardian.set_lease(u64::MAX, u64::MAX);
            let running = escaped(&mut fixture, command).await;
            stop(&fixture.guardian, running.token);
            fixture.ended(running.token).await;
            assert!(!has_process(&running), "{command}");
        }
    }
    assert!(is_alive(bystander.spawned.pid));
}

#[tokio::test]
#[ignore = "needs Perl"]
async fn all_descendants_die_with_the_agent_or_the_guardian_before_the_next_guardian_is_ready() {
    for is_guardian_killed in [false, true] {
        let mut fixture = Fixture::new();
        let mut all = Vec::new();
        for command in ESCAPES {
            all.push(escaped(&mut fixture, command).await);
        }
        if is_guardian_killed {
            signal(fixture.pid as i32, "KILL");
            assert_eq!(fixture.notice().await, Notice::GuardianLost);
        }
        drop(fixture.guardian);
        let launch = launch_on(fixture.dir.path());
        soon(tokio::task::spawn_blocking(move || Guardian::launch_within(&launch, PATIENCE).map(drop))).await.unwrap().unwrap();
        for (running, command) in all.iter().zip(ESCAPES) {
            assert!(!has_process(running), "{command}");
        }
    }
}

#[tokio::test]
#[ignore = "needs Perl"]
async fn a_keeper_that_is_killed_takes_only_its_own_run_along_and_one_that_is_stopped_goes_on() {
    let mut fixture = Fixture::new();
    let bystander = fixture.start("exec sleep 1000").await;
    for command in ESCAPES {
        let running = escaped(&mut fixture, command).await;
        signal(parent_of(running.spawned.pid) as i32, "KILL");
        assert_eq!(fixture.ended(running.token).await.0, End::Signal(9));
        assert!(!has_process(&running), "{command}");
    }
    assert_eq!(fixture.run("kill -STOP $PPID; exit 4").await.end, End::Code(4));
    assert!(is_alive(bystander.spawned.pid));
}

#[tokio::test]
#[ignore = "needs Perl"]
async fn a_process_in_another_group_or_session_gets_sigterm_once_and_time_to_end() {
    let mut fixture = Fixture::new();
    let polite = "$| = 1; $SIG{TERM} = sub { $n++ }; print qq(up\\n); sleep 1 until $n; select undef, undef, undef, 0.2; print $n";
    for leave in ["setpgrp", "setsid"] {
        let mut running = fixture.start(&format!("perl -MPOSIX -e '{leave}; {polite}' & wait")).await;
        running.says("up").await;
        (0..2).for_each(|_| fixture.guardian.stop(running.token, 600_000));
        assert_eq!(fixture.finish(running).await.stdout, "1");
    }
}

/// Waits until the main process has ended before others.
async fn main_ends(fixture: &mut Fixture) -> u64 {
    let Notice::Exited { at, is_last: false, .. } = fixture.notice().await else { panic!("the main process ends first") };
    at.boot_ms
}

async fn stopped(fixture: &mut Fixture) -> String {
    let Notice::Stopped { token, processes } = fixture.notice().await else { panic!("the run names what is stopped") };
    assert!(matches!(fixture.notice().await, Notice::GroupGone { token: gone, .. } if gone == token));
    processes
}

#[tokio::test]
async fn helpers_finish_after_the_main_process_and_their_output_is_kept() {
    let mut fixture = Fixture::new();
    for (wrapper, code) in [("", 0), ("", 1), ("timeout 1000", 0), ("setsid", 1)] {
        let helper = format!("{wrapper} sh -c 'until [ -e go ]; do sleep 0.01; done; rm go; echo delivered' & exit {code}");
        let mut running = fixture.start_with(&helper, |spawn| spawn.kill_grace_ms = 600_000).await;
        main_ends(&mut fixture).await;
        std::fs::write(fixture.path("go"), "").unwrap();
        assert!(matches!(fixture.notice().await, Notice::GroupGone { token, .. } if token == running.token));
        let mut said = String::new();
        soon(running.stdout.read_to_string(&mut said)).await.unwrap();
        assert_eq!(said, "delivered\n", "{helper}");
    }
}

#[tokio::test]
async fn a_helper_that_does_not_finish_and_the_daemon_of_a_failed_run_are_stopped_after_the_grace_and_named() {
    let mut fixture = Fixture::new();
    for (wrapper, code) in [("", 0), ("", 1), ("setsid", 1)] {
        let named = "until [ \"$(cat /proc/$!/comm)\" = sleep ]; do sleep 0.01; done";
        let command = format!("{wrapper} sleep 1000 & {named}; echo $! > helper; exit {code}");
        let began = boottime_ms();
        let running = fixture.start_with(&command, |spawn| spawn.kill_grace_ms = 200).await;
        main_ends(&mut fixture).await;
        assert_eq!(stopped(&mut fixture).await, format!("`sleep` (process {})", number_in(&fixture.path("helper")).await));
        assert!(boottime_ms() >= began + 200 && !has_process(&running));
    }
}

#[tokio::test]
#[ignore = "needs Perl"]
async fn a_helper_that_keeps_changing_its_id_is_not_overlooked_beside_a_daemon() {
    let mut fixture = Fixture::new();
    let daemon = "setsid sh -c 'echo $$ > daemon; exec sleep 1000' > /dev/null & until [ -s daemon ]; do sleep 0.01; done";
    let command = format!("{daemon}; perl -e 'while (time < $^T + 70) {{ exit if fork }}'");
    let running = fixture.start_with(&command, |spawn| spawn.kill_grace_ms = 300).await;
    fixture.ended(running.token).await;
    assert!(!has_process(&running) && is_alive(number_in(&fixture.path("daemon")).await));
}

#[tokio::test]
async fn a_lapsed_lease_ends_the_time_of_helpers_at_once() {
    let mut fixture = Fixture::new();
    let marked = |spawn: &mut Spawn| (spawn.kill_on_lease_end, spawn.kill_grace_ms) = (true, 600_000);
    let running = fixture.start_with("sleep 1000 & exit 0", marked).await;
    main_ends(&mut fixture).await;
    fixture.guardian.set_lease(in_ms(0), in_ms(0));
    stopped(&mut fixture).await;
    assert!(!has_process(&running));
}

#[tokio::test]
#[ignore = "needs root and FUSE"]
async fn a_process_that_hangs_in_the_kernel_is_named_and_blocks_neither_other_runs_nor_the_next_guardian() {
    let disk = DeadDisk::mount();
    let mut fixture = Fixture::new();
    disk.hold();
    let command = format!("timeout 1000 sh -c 'echo $$ > stuck; exec stat {}/file'; :", disk.path().display());
    let running = fixture.start(&command).await;
    let stuck = number_in(&fixture.path("stuck")).await;
    // Until the file system has taken the request, the kernel would let the process go.
    until("it waits for the disk", || disk.has_request()).await;
    fixture.guardian.kill(running.token);
    main_ends(&mut fixture).await;
    let name = format!("`stat` (process {stuck})");
    assert_eq!(fixture.notice().await, Notice::Unkillable { token: running.token, processes: name.clone() });
    assert_eq!(fixture.run("echo here").await.stdout, "here\n");

    soon(fixture.guardian.clone().shutdown()).await;
    let mut next = Guardian::launch_within(&launch_on(fixture.dir.path()), PATIENCE).unwrap();
    let Leftover::Survives(survivor) = next.kill_leftover(running.spawned.pid, running.spawned.start_time_ticks) else {
        panic!("the next guardian knows it")
    };
    assert_eq!(survivor.to_string(), name);
}
