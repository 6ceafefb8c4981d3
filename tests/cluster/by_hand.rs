//! Starts a cluster with the commands of docs/operations.md, and runs the examples that need a cluster.

use crate::cluster::unshared_address;
use crate::examples::{bash, example};
use crate::postgres::Postgres;

/// Kills the nodes at the end, and prints their logs. `eventually` repeats a command until it succeeds.
const PRELUDE: &str = r#"
trap 'set +e; kill -9 $(jobs -p); wait; tail -n 30 ./*.log >&2' EXIT
status() { chrono-flow --server http://127.0.0.1:808$1 cluster status; }
eventually() { until eval "$1"; do test $SECONDS -lt 120; sleep 0.2; done; }
"#;

#[test]
fn the_commands_of_the_documents_start_and_operate_a_cluster() {
    let postgres = Postgres::start();
    let dir = tempfile::tempdir().expect("a temporary directory");
    let operations = |part: &str| example("docs/operations.md", part);
    let steps = [
        PRELUDE.to_owned(),
        operations("--role controller"),
        // Invitations need level 3.
        "for n in 1 2 3; do eventually 'status $n | grep \"^level *[3-9]\"'; done".to_owned(),
        operations("grep LEADER"),
        "eventually 'test $(chrono-flow worker list | grep -cw ready) = 2'".to_owned(),
        "chrono-flow job run date-printer --wait".to_owned(),
        operations("worker drain"),
        operations("worker invite worker-7"),
        example("docs/security.md", "worker invite"),
        operations("new-secret"),
        "eventually 'grep \"reloaded the cluster secret\" controller-1.log'".to_owned(),
    ];
    // The examples add the number of the node to these ports, as the last digit.
    let (host, port) = unshared_address();
    let mut script = steps.join("\n");
    for (ours, theirs) in (port / 10..).zip(["127.0.0.1:1200", "127.0.0.1:808", "127.0.0.1:5005"]) {
        script = script.replace(theirs, &format!("{host}:{ours}"));
    }
    bash(dir.path(), &script.replace("postgres://USER:PASSWORD@127.0.0.1:5432/DATABASE", &postgres.url()));
}
