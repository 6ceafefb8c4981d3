//! The processor time and the peak memory of runs, compared with what their processes measure themselves.

use chrono_flow_agent::guardian::Notice;
use chrono_flow_model::Usage;
use tokio::io::AsyncReadExt;

use crate::support::{Fixture, Running, signal, soon};

const MIB: u64 = 1 << 20;
/// Works for about a tenth of a second, and prints the processor time of this shell and of its children.
const BUSY: &str = "i=0; while [ $i -lt 100000 ]; do i=$((i + 1)); done; times";

fn allocates(mib: u64) -> String {
    format!("dd if=/dev/zero of=/dev/null bs={} count=1 2>/dev/null", mib * MIB)
}

async fn usage(fixture: &mut Fixture) -> Option<Usage> {
    loop {
        if let Notice::GroupGone { usage, .. } = fixture.notice().await {
            return usage;
        }
    }
}

/// Checks the processor time of a run against the sum of all times that it prints, such as `0m0.120000s`.
async fn check_time(fixture: &mut Fixture, mut running: Running) {
    let mut printed = String::new();
    soon(running.stdout.read_to_string(&mut printed)).await.unwrap();
    let seconds = |time: &str| time.strip_prefix("0m").unwrap().trim_end_matches('s').parse::<f64>().unwrap();
    let own_ms = (printed.split_whitespace().map(seconds).sum::<f64>() * 1000.0) as u64;
    let cpu_ms = usage(fixture).await.unwrap().cpu_ms;
    // Shells round each time down to 10 ms.
    assert!(own_ms >= 30 && (own_ms - 2..own_ms + own_ms / 4 + 50).contains(&cpu_ms), "{cpu_ms} ms, but it printed {printed}");
}

#[tokio::test]
async fn the_processor_time_counts_each_process_once() {
    let mut fixture = Fixture::new();
    let children = format!("({BUSY}) & ({BUSY}) & ({BUSY}); wait");
    let orphan = format!("( ({BUSY}) & ); {BUSY}");
    let outlives_main = format!("({BUSY}) &");
    let killed = format!("{BUSY}; kill -KILL $$");
    for command in [BUSY, &children, &orphan, &outlives_main, &killed] {
        let running = fixture.start(command).await;
        check_time(&mut fixture, running).await;
    }
}

#[tokio::test]
async fn a_run_that_is_stopped_counts_the_children_that_die_with_it() {
    let mut fixture = Fixture::new();
    let mut running = fixture.start(&format!("({BUSY}; echo done >&2; exec sleep 100) & wait")).await;
    soon(running.stderr.read_exact(&mut [0; 5])).await.unwrap();
    signal(-(running.spawned.pid as i32), "KILL");
    check_time(&mut fixture, running).await;
}

#[tokio::test]
async fn the_peak_is_that_of_the_largest_process_and_not_of_an_earlier_run_or_the_guardian() {
    let mut fixture = Fixture::new();
    let several = format!("{} & {} & wait", allocates(100), allocates(80));
    // One run at a time, so all have the same keeper.
    for (command, mib) in [(allocates(150), 150), (several, 100), (format!("({} &)", allocates(70)), 70)] {
        let _running = fixture.start(&command).await;
        let peak = usage(&mut fixture).await.unwrap().memory_peak_bytes.unwrap();
        assert!((mib * MIB..(mib + 8) * MIB).contains(&peak), "{command}: {peak}");
    }
    let _running = fixture.start("exit 0").await;
    let small = usage(&mut fixture).await.unwrap();
    assert!(small.cpu_ms < 30 && small.memory_peak_bytes.is_none(), "{small:?}");
}

#[tokio::test]
async fn a_run_that_leaves_a_daemon_has_no_figures() {
    let mut fixture = Fixture::new();
    let _running = fixture.start("setsid sleep 100 >/dev/null 2>&1 &").await;
    assert_eq!(usage(&mut fixture).await, None);
}
