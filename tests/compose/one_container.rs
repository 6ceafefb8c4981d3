//! Runs the examples of docs/operations.md that need Docker, or that need root and change the machine.

use crate::examples::example;
use crate::shell::{docker, run};

#[test]
#[ignore = "needs Docker"]
fn one_container_serves_calls_from_outside() {
    // The reader's own container and volume stay as they are.
    let names =
        [("--name chrono-flow", "-d --name $name"), ("exec chrono-flow", "exec $name"), ("-v chrono-flow", "-v $name"), (":8080:", "::")];
    let commands = names.iter().fold(example("docs/operations.md", "docker run"), |text, (from, to)| text.replace(from, to));
    let (start, create_token) = commands.split_once('\n').expect("two commands");
    let script = format!(
        r#"name=example-$$ USER=alice
        trap 'docker logs $name; docker rm -f $name; docker volume rm $name' EXIT
        {start}
        until token=$({create_token}); do test $SECONDS -lt 60; sleep 0.5; done
        curl -fsS -H "Authorization: Bearer $token" "http://$(docker port $name 8080)/whoami" | grep alice"#
    );
    run("bash", &["-euxc", &script]);
}

/// The page says that these flags also apply to a server without `--role`.
#[test]
#[ignore = "needs Docker"]
fn commands_run_as_the_user_of_their_folder_and_get_its_secret() {
    let of_server = |page, part| example(page, part).replace("chrono-flow --role worker …", "server");
    let (run_as, secrets) = (of_server("docs/operations.md", "--run-as billing"), of_server("docs/secrets.md", "--secrets-dir"));
    let script = format!(
        r#"for user in chrono-flow-worker deploy backup postgres; do id $user || useradd -m $user; done
        install -d -o chrono-flow-worker /data
        cd /data
        server() {{
          env chrono-flow --data-dir /data --user chrono-flow-worker --run-as billing=deploy "$@" &
          until chrono-flow healthcheck; do test $SECONDS -lt 60; sleep 0.2; done
        }}
        chrono-flow() {{ runuser -u chrono-flow-worker -- chrono-flow "$@"; }}
        {run_as}
        chrono-flow job create ops/db/who --command 'test $(id -un) = postgres'
        chrono-flow job run ops/db/who --wait
        kill $!; wait
        echo 'test "$(id -un) $DB_PASSWORD" = "deploy sesame"' | install /dev/stdin ~deploy/report
        {{ {secrets} }} <<< sesame
        chrono-flow job run billing/report --wait"#
    );
    docker(&["run", "--rm", "--network=none", "--user=root", "--entrypoint=bash", "chrono-flow", "-euxc", &script]);
}
