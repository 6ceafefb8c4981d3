//! Every place that shows the version shows its commit, too. A build for trying says what it is.

use crate::backups::Admin;
use crate::server::{Place, eventually};

const VERSION: &str = env!("CARGO_PKG_VERSION");

#[test]
fn the_version_and_its_commit_are_shown_everywhere() {
    let place = Place::new();
    let server = place.start_with(&[], &[("CHRONO_FLOW_COMMIT", "00c0ffee12345678")]);
    let api = server.api();
    let worker = eventually("a heartbeat arrives", || Some(api.get("/workers").json()[0].take()).filter(|it| it["version"] == VERSION));
    let admin = Admin::new(&place, server.address());
    for node in [worker, api.get("/cluster").json()["members"][0].take(), admin.json("backup file")] {
        assert!(node["version"] == VERSION && node["git_commit"] == "00c0ffe", "{node}");
    }
    let whole = format!("{VERSION}+00c0ffe");
    server.wait_log(&whole);
    for line in ["cluster status", "worker list", "restore file --dry-run"] {
        assert!(admin.ok(line).contains(&whole), "{line}");
    }
    assert!(api.get("/ui/cluster").text.contains(&whole));
    assert!(api.get("/metrics").text.contains("chrono_flow_build_info{git_commit=\"00c0ffe\","));

    let said = admin.command("export CHRONO_FLOW_COMMIT=00c0ffe", "--version").output().unwrap();
    assert_eq!(String::from_utf8_lossy(&said.stdout), format!("chrono-flow {VERSION}\n"));
    assert!(String::from_utf8_lossy(&said.stderr).ends_with("\ncommit 00c0ffe\n"));
}

#[test]
fn a_server_that_is_not_optimised_says_so_once() {
    let place = Place::new();
    let server = place.start();
    let lines = server.log().iter().filter(|line| line.contains("build for trying")).count();
    // `cargo test --release` tests an optimised program.
    assert_eq!(lines, usize::from(env!("BUILT_WITH_PROFILE") == "debug"));
}
