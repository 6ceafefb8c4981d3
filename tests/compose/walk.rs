//! Runs the commands of docs/compose.md, one block after the other.

use crate::cluster::{Cluster, Container};
use crate::examples::blocks;
use crate::shell::docker;
use crate::wait::{eventually, now_ms, wait_until_ms};

/// Whether all lines of a block only read something. Such a block can be repeated until its result is right.
fn is_look(block: &str) -> bool {
    let looks = ["docker logs", "docker compose logs", "docker compose ps", "curl http", "docker exec chrono-controller-1 chrono-flow"];
    block.lines().filter(|line| !line.starts_with('#')).all(|line| looks.iter().any(|look| line.starts_with(look)))
}

/// The instants at which Date Printer ran.
fn fires(cluster: &Cluster) -> Vec<i64> {
    let rows = cluster.api().runs();
    let mut fires: Vec<i64> = rows.iter().filter(|row| row.trigger == "schedule").map(|row| row.at_ms).collect();
    assert!(rows.iter().filter(|row| row.is_final()).all(|row| row.state == "succeeded"), "{rows:#?}");
    fires.sort_unstable();
    fires
}

#[test]
#[ignore = "needs Docker"]
fn the_tour_of_the_documents_works_to_the_letter() {
    let mut cluster = Cluster::prepare();
    let blocks = blocks("docs/compose.md", "sh");
    assert!(blocks.len() >= 6, "{blocks:#?}");
    let (last, others) = blocks.split_last().expect("blocks");
    for block in others {
        if is_look(block) {
            let told = eventually(&format!("this goes well:\n{block}"), || cluster.shell.run(block).ok());
            eprintln!("$ {block}{told}");
        } else {
            if block.contains("curl ") {
                // A log can name a leader while the controller on port 8080 is still starting.
                cluster.wait_ready();
            }
            let started_ms = now_ms();
            cluster.shell(block);
            eprintln!("$ {block}({} ms)", now_ms() - started_ms);
        }
    }
    // There were two leaders, and the stopped controller is back. Docker reports all containers as healthy.
    cluster.wait_ready();
    let health = |word: &str| docker(&["ps", "-q", "--filter", "name=chrono-", "--filter", &format!("health={word}")]).lines().count();
    eventually("all five containers are healthy", || (health("healthy") == 5).then_some(()));
    cluster.check_one_leader_a_term();
    assert_eq!(cluster.api().get("/invitations").expect(200)[0]["joined"][0], "worker-1");
    let worker = docker(&["inspect", "chrono-worker-1"]);
    assert!(!worker.contains("CLUSTER_SECRET"));
    assert!(!worker.contains("no-new-privileges"), "with Docker from a snap, no container would start");
    let builds = cluster.shell("docker compose --profile more-workers config | grep -c ' build:'");
    assert_eq!(builds.trim(), "1", "parallel builds of one tag can fail");
    let lines = cluster.shell("docker compose logs | grep LEADER");
    assert!(lines.lines().count() >= 2, "{lines}");
    let next_ms = (now_ms() / 10_000 + 2) * 10_000 + 1_500;
    wait_until_ms(next_ms);
    let fires =
        eventually("history is whole", || Some(fires(&cluster)).filter(|fires| fires.last().is_some_and(|last| *last >= next_ms - 11_500)));
    assert!(fires.len() >= 3 && fires.windows(2).all(|pair| pair[1] - pair[0] == 10_000), "a fire is missing or doubled: {fires:?}");
    // The history has a run before its command prints. Both counts are read again, because the job still fires.
    eventually("each run has printed once", || {
        let log = Container("chrono-worker-1".into()).log();
        let printed = log.iter().filter(|line| line.contains("The current date is")).count();
        let rows = cluster.api().runs();
        (rows.iter().all(|row| row.state == "succeeded") && printed == rows.len()).then_some(())
    });
    cluster.shell(last);
    assert_eq!(docker(&["ps", "-a", "-q", "--filter", "name=chrono-"]), "");
}

/// `scripts/release --check` checks its size, with the program that users get.
#[test]
#[ignore = "needs Docker"]
fn the_image_runs_without_privileges() {
    let said = docker(&["run", "--rm", "--entrypoint", "sh", "chrono-flow", "-c", "id -u; touch /usr/local/bin/x 2>&1; cat /proc/1/comm"]);
    assert!(said.starts_with("10001\n") && said.contains("Permission denied"), "{said}");
    let version = docker(&["run", "--rm", "chrono-flow", "--version"]);
    assert_eq!(version.trim(), concat!("chrono-flow ", env!("CARGO_PKG_VERSION")));
}
