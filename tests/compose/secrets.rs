//! The secrets of the stack: its own, those of `.env`, and the mistakes with both.

use serde_json::json;

use crate::cluster::{CONTROLLERS, Cluster, Container};
use crate::shell::docker;
use crate::wait::{eventually, now_ms, wait_until_ms};
use crate::work::Work;

fn in_controller(script: &str) -> String {
    docker(&["exec", "chrono-controller-1", "sh", "-ec", script])
}

/// The start fails, and the log of controller 1 says why.
#[track_caller]
fn check_refused(cluster: &mut Cluster, words: &str) {
    cluster.shell.run("docker compose up -d").expect_err("the stack must not start");
    let controller = Container("chrono-controller-1".into());
    eventually(words, || controller.log().into_iter().find(|line| line.contains(words)));
}

#[test]
#[ignore = "needs Docker"]
fn the_stack_keeps_its_own_secrets_from_workers_and_from_a_later_env() {
    let mut cluster = Cluster::start(1);
    let secrets = in_controller("cat /compose/secrets/cluster-secret /compose/secrets/database-password");
    let [cluster_secret, password] = secrets.lines().collect::<Vec<_>>()[..] else { panic!("two secrets are expected") };
    assert_eq!((cluster_secret.len(), password.len()), (64, 64));
    assert_ne!(cluster_secret, password);
    let authority = in_controller("chrono-flow ca");

    in_controller("chrono-flow job create look --command 'env; cat /proc/mounts; find /compose -type f | xargs cat'");
    let seen = in_controller("chrono-flow job run look --wait");
    assert!(seen.contains("/compose/invitation") && !seen.contains("/compose/secrets"), "{seen}");
    let logs = cluster.shell("docker compose logs");
    for secret in [cluster_secret, password] {
        assert!(!seen.contains(secret) && !logs.contains(secret));
    }

    cluster.shell("docker compose down && scripts/make-env");
    check_refused(&mut cluster, "CHRONO_FLOW_CLUSTER_SECRET is set, but this stack has made its own");
    cluster.shell("rm .env");
    cluster.start_with(1);
    assert_eq!(in_controller("chrono-flow ca"), authority);
    in_controller("chrono-flow job run look --wait");
    eventually("the database has both runs", || (cluster.api().runs().len() == 2).then_some(()));
    assert_eq!(cluster.api().get("/invitations").expect(200).as_array().map(Vec::len), Some(1), "the previous one is revoked");
}

#[test]
#[ignore = "needs Docker"]
fn a_stack_with_env_upgrades_node_by_node_and_says_if_it_has_lost_that_file() {
    let mut cluster = Cluster::prepare();
    cluster.shell("scripts/make-env && mv compose.yaml new.yaml && cp release-4.yaml compose.yaml");
    cluster.start_with(2);
    let authority = in_controller("chrono-flow ca");
    let mut work = Work::default();
    work.add(&cluster, "tick", 1, "w end", json!({}));
    cluster.witness.wait_starts(&work.jobs[0].value, 2);

    cluster.shell("mv new.yaml compose.yaml");
    let mut names = vec!["chrono-worker-1".to_owned(), "chrono-worker-2".to_owned()];
    names.extend(CONTROLLERS.iter().rev().map(|id| format!("chrono-controller-{id}")));
    names.push("chrono-postgres".to_owned());
    for name in names {
        cluster.shell(&format!("docker compose up -d --no-deps {name}"));
        cluster.wait_ready();
    }
    wait_until_ms(now_ms() + 3_000);
    work.finish(&cluster).check_undisturbed(&work);

    cluster.shell("docker compose --profile more-workers down && mv .env lost");
    check_refused(&mut cluster, "CHRONO_FLOW_CLUSTER_SECRET is missing, but this stack already has data. Restore the file .env");
    cluster.shell("mv lost .env");
    cluster.start_with(2);
    assert_eq!(in_controller("chrono-flow ca"), authority);
    eventually("the database has the history", || cluster.api().runs().pop());
}

#[test]
#[ignore = "needs Docker"]
fn a_new_stack_uses_the_secrets_of_env_and_makes_none_for_a_replaced_controller() {
    let mut cluster = Cluster::prepare();
    cluster.shell("scripts/make-env");
    cluster.start_with(1);
    assert_eq!(in_controller("ls /compose/secrets"), "postgres-password\n");
    let sign_in = "docker exec -e PGPASSWORD=$CHRONO_FLOW_DATABASE_PASSWORD chrono-postgres psql -h chrono-postgres -U chrono_flow -l";
    cluster.shell(&format!("(. ./.env && {sign_in})"));

    cluster.shell("docker compose down && docker volume rm chrono-flow-test_controller-1 && rm .env");
    check_refused(&mut cluster, "Restore the file .env");
}
