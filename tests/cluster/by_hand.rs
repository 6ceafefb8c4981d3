//! Starts a cluster with the commands of docs/operations.md, and runs the examples that need a cluster.

use crate::cluster::unshared_address;
use crate::examples::{bash, example};
use crate::postgres::Postgres;

/// Kills the nodes at the end, and prints their logs. `eventually` repeats a command until it succeeds.
const PRELUDE: &str = r#"
trap 'set +e; kill -9 $(jobs -p); wait; tail -n 30 ./*.log >&2' EXIT
status() { chrono-flow --server http://127.0.0.1:808$1 cluster status "${@:2}"; }
eventually() { until eval "$1"; do test $SECONDS -lt 240; sleep 0.2; done; }
curl() { command curl --fail-with-body -sS "$@"; }
controller() {
  CHRONO_FLOW_DATABASE_URL=$DB chrono-flow --role controller --node-id $1 --cluster-secret-file cluster-secret \
    --rpc-listen 127.0.0.1:1200$1 "${@:2}" 2> controller-$1.log &
}
crash() { pkill -9 -P $$ -f -- "--node-id $1( |$)"; }
crash_all() { local ids; ids=$(pgrep -P $$ -f -- '--role controller'); kill -9 $ids; wait $ids || true; }
"#;

#[test]
#[ignore = "needs PostgreSQL"]
fn the_commands_of_the_documents_start_and_operate_a_cluster() {
    let steps = [
        example("docs/monitoring.md", "chrono-flow ca").replace("/etc/prometheus/", ""),
        operations("worker drain"),
        operations("worker invite worker-7"),
        example("docs/security.md", "worker invite"),
        "crash worker-1".to_owned(),
        "controller 4 --cluster $ALL,4=127.0.0.1:12004 --http-listen 0.0.0.0:0".to_owned(),
        operations("cluster add").replace("controller-4:12000", "127.0.0.1:12004"),
        r"port=$(grep -oP -m1 'https://\S+:\K\d+' controller-4.log)".to_owned(),
        "export CHRONO_FLOW_TOKEN=$(chrono-flow token create me --role admin)".to_owned(),
        r#"eventually 'curl -k -H "Authorization: Bearer $CHRONO_FLOW_TOKEN" https://localhost:$port/jobs'"#.to_owned(),
        operations("--cacert").replace("controller-1.example:8080", "localhost:$port"),
        operations("cluster remove"),
        "crash 2".to_owned(),
        format!("({}) & replacing=$!", operations("cluster replace")),
        "eventually 'status 1 -o json | grep learner'".to_owned(),
        "controller 2 --cluster $ALL --http-listen 127.0.0.1:8082 --data-dir empty; wait $replacing".to_owned(),
        // This is refused until the lease of the worker has ended.
        format!("eventually '{}'", operations("worker forget")),
        "chrono-flow job run date-printer --wait".to_owned(),
        operations("new-secret"),
        "eventually 'grep \"reloaded the cluster secret\" controller-1.log'".to_owned(),
        "test $(stat -c %a cluster-secret) = 600".to_owned(),
    ];
    run_in_a_cluster(&steps);
}

#[test]
#[ignore = "needs PostgreSQL"]
fn the_commands_of_the_documents_recover_a_cluster_and_restore_its_backup() {
    let second = Postgres::start();
    let start_all = "for n in 1 2 3; do controller $n --cluster $ALL --http-listen 127.0.0.1:808$n; done";
    let steps = [
        example("docs/backup.md", "chrono-flow backup chrono-flow.backup"),
        "crash_all; rm -r chrono-flow-data/controller-[23]".to_owned(),
        operations("chrono-flow recover"),
        start_all.to_owned(),
        "eventually 'chrono-flow job run date-printer --wait'".to_owned(),
        "crash_all; rm -r chrono-flow-data/controller-* cluster-secret".to_owned(),
        example("docs/backup.md", "--database-url").replace("postgres://chrono_flow@db/chrono_flow", &second.url()),
        format!("DB={}; {start_all}", second.url()),
        "for n in 1 2 3; do eventually 'status $n | grep \"on hold\"'; done".to_owned(),
        example("docs/backup.md", "cluster resume"),
        "eventually 'chrono-flow job run date-printer --wait'".to_owned(),
    ];
    run_in_a_cluster(&steps);
}

fn operations(part: &str) -> String {
    example("docs/operations.md", part)
}

fn run_in_a_cluster(steps: &[String]) {
    let postgres = Postgres::start();
    let dir = tempfile::tempdir().expect("a temporary directory");
    let first = [
        PRELUDE.to_owned(),
        operations("--role controller"),
        // A backup and `recover` need the newest level.
        format!("for n in 1 2 3; do eventually 'status $n | grep \"^level *{}\"'; done", chrono_flow_model::level::level_max()),
        operations("grep LEADER"),
        "eventually 'test $(chrono-flow worker list | grep -cw ready) = 2'".to_owned(),
        "chrono-flow job run date-printer --wait".to_owned(),
    ];
    // The examples add the number of the node to these ports, as the last digit.
    let (host, port) = unshared_address();
    let mut script = [&first, steps].concat().join("\n");
    for (ours, theirs) in (port / 10..).zip(["127.0.0.1:1200", "127.0.0.1:808"]) {
        script = script.replace(theirs, &format!("{host}:{ours}"));
    }
    bash(dir.path(), &script.replace("postgres://USER:PASSWORD@127.0.0.1:5432/DATABASE", &postgres.url()));
}
