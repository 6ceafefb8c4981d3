//! Tests that a job of another user can't access the server, its files, or the jobs of other users.

use std::os::unix::fs::{PermissionsExt, chown};
use std::path::Path;

use serde_json::{Value, json};

use crate::api::{Api, Row};
use crate::server::{Place, Server};

/// The server's user `daemon`, and the password for the job of another user.
const SERVER_USER: u32 = 1;
const PASSWORD: &str = "correct-horse-battery";

/// A server whose jobs run as `nobody`, except those in the folder `bank`, which run as `bin`.
fn start() -> (Place, Server) {
    let place = Place::owned_by(SERVER_USER);
    for (path, text) in [("secrets/bank/db", PASSWORD), ("secrets/token", "public-enough\n")] {
        let path = place.path(path);
        std::fs::create_dir_all(path.parent().unwrap()).unwrap();
        std::fs::write(&path, text).unwrap();
        own(&path);
        own(path.parent().unwrap());
    }
    own(&place.path("secrets"));
    let secrets = place.path("secrets");
    let flags = ["--run-as", "/=nobody", "--run-as", "bank/=bin", "--secrets-dir", secrets.to_str().unwrap()];
    // This test has another user than the server, so it would need a token.
    let server = place.start_with(&flags, &[("PASSWORD", PASSWORD), ("CHRONO_FLOW_HTTP_OPEN", "true")]);
    (place, server)
}

/// Restricts a file to the server's user.
fn own(path: &Path) {
    let mode = if path.is_dir() { 0o700 } else { 0o600 };
    std::fs::set_permissions(path, std::fs::Permissions::from_mode(mode)).unwrap();
    chown(path, Some(SERVER_USER), Some(SERVER_USER)).unwrap();
}

fn run(api: &Api, job: Value) -> (Row, String) {
    let job = api.create(job);
    let run = api.wait_ended(&Row::read(&api.run_now(&job, None)).id);
    let output = api.output(&run.id);
    (run, output)
}

#[test]
#[ignore = "needs root"]
fn a_job_of_another_user_reaches_neither_the_server_nor_the_jobs_of_others() {
    let (place, server) = start();
    let api = server.api();
    let secret = json!({"DB_PASSWORD": {"secret": "db"}});
    let bank = json!({"name": "bank/transfer", "env": secret, "command": "umask 077; echo $DB_PASSWORD > /tmp/$CHRONO_FLOW_RUN_ID; \
        echo /tmp/$CHRONO_FLOW_RUN_ID $$; exec sleep 1000"});
    let victim = Row::read(&api.run_now(&api.create(bank), None)).id;
    let said = crate::server::eventually("the other job runs", || Some(api.output(&victim)).filter(|said| said.ends_with('\n')));
    let (file, victim_pid) = said.trim().split_once(' ').unwrap();

    let pid = server.pid().as_raw_nonzero().to_string();
    let guardian = std::fs::read_to_string(place.path("data/worker/guardian.lock")).unwrap().trim().to_owned();
    let data = place.path("data").display().to_string();
    let secrets = place.path("secrets").display().to_string();
    let mut tries = vec![format!("ls {data}"), format!("cat {data}/worker/worker.id"), format!("ls {secrets}"), format!("cat {file}")];
    tries.push(format!("cat {secrets}/bank/db"));
    for pid in [pid.as_str(), &guardian, victim_pid] {
        tries.push(format!("cat /proc/{pid}/environ"));
        tries.push(format!(": < /proc/{pid}/mem"));
        tries.push(format!("ls /proc/{pid}/fd"));
        tries.push(format!("ls /proc/{pid}/cwd/"));
        tries.push(format!("kill -KILL {pid}"));
    }
    let script: String = tries.iter().map(|one| format!("if ({one}) > /dev/null 2>&1; then echo 'reached by: {one}'; fi\n")).collect();
    let (spy, found) = run(&api, json!({"name": "spy", "command": format!("id -un; {script}")}));
    assert_eq!((spy.state.as_str(), found.as_str()), ("succeeded", "nobody\n"));
    // Runs the same script with all rights. It must succeed, to prove that it works.
    let found = std::process::Command::new("/bin/sh").args(["-c", &script.replace("kill -KILL", "kill -0")]).output().unwrap().stdout;
    let found = String::from_utf8(found).unwrap();
    assert_eq!(found.lines().count(), tries.len(), "root can do all of it: {found}");
    let _ = std::fs::remove_file(file);
}

#[test]
#[ignore = "needs root and curl"]
fn a_job_of_another_user_cannot_use_the_api() {
    let (place, mut server) = start();
    let address = server.address().to_owned();
    let command = format!("curl -s -o /dev/null -w 'answer %{{http_code}}' -X POST http://{address}/jobs/1/run");
    server.api().create(json!({"name": "climber", "schedule": "* * * * * *", "command": command}));
    server.wait_log(": answer 2"); // While everybody may use the API.
    server.stop();
    let server = place.start_with(&["--run-as", "/=nobody", "--http-listen", &address], &[]);
    server.wait_log(": answer 401");
    assert!(!server.log().iter().any(|line| line.contains(": answer 2")));
}

/// The content of all files in a directory.
fn bytes_beneath(path: &Path) -> Vec<u8> {
    match path.is_dir() {
        true => path.read_dir().unwrap().flat_map(|entry| bytes_beneath(&entry.unwrap().path())).collect(),
        false => std::fs::read(path).unwrap_or_default(),
    }
}

#[test]
#[ignore = "needs root"]
fn a_secret_reaches_its_command_and_nothing_else() {
    let (place, mut server) = start();
    let api = server.api();
    let command = "echo ${#DB_PASSWORD} $TOKEN; printf %s \"$DB_PASSWORD\" | head -c 9; sleep 0.2; printf %s \"$DB_PASSWORD\" | tail -c +10; sleep 0.2; \
        echo \" $DB_PASSWORD\" > /dev/stderr";
    let env = json!({"DB_PASSWORD": {"secret": "db"}, "TOKEN": {"secret": "token"}, "PLAIN": "x"});
    let job = json!({"name": "bank/read", "env": env, "command": command});
    let (run_, output) = run(&api, job.clone());
    assert_eq!(run_.state, "succeeded");
    assert!(output.contains(&format!("{} ***\n***", PASSWORD.len())), "{output}");
    assert!(output.contains(" ***\n") && !output.contains("correct-h") && !output.contains("battery"), "{output}");
    let shown = api.get("/jobs").json();
    assert!(shown.to_string().contains(r#""DB_PASSWORD":{"secret":"db"}"#), "{shown}");

    let (elsewhere, _) = run(&api, json!({"name": "other/read", "env": env, "command": command}));
    assert_eq!(elsewhere.state, "failed");
    let told = api.get(&format!("/runs/{}", elsewhere.id)).json();
    assert!(told["error"].as_str().unwrap().contains("the secret `db` is missing"), "{told}");

    // A new content applies to the next run.
    std::fs::write(place.path("secrets/token"), "rotated").unwrap();
    let length = run(&api, json!({"name": "x", "env": {"TOKEN": {"secret": "token"}}, "command": "echo ${#TOKEN}"})).1;
    assert_eq!(length, "7\n");
    server.stop();
    let kept = bytes_beneath(&place.path("data"));
    let has = |text: &str| kept.windows(text.len()).any(|window| window == text.as_bytes());
    assert!(has("bank/read") && !has(PASSWORD), "the data directory has the secret");
    assert!(!server.log().join("\n").contains(PASSWORD), "the log has the secret");
}

#[test]
#[ignore = "needs root"]
fn a_server_that_can_not_become_other_users_or_would_stay_root_does_not_start() {
    assert!(rustix::process::geteuid().is_root(), "this test needs root");
    let place = Place::of_ordinary_user();
    let mut refused = place.launch(&["--run-as", "/=daemon"], &[]);
    refused.wait_log("contains the user `daemon`, but this server can't start commands as another user. Start it as root");
    assert_eq!(refused.wait_exit().code(), Some(1));
    Place::new().launch(&["--run-as", "/=daemon"], &[]).wait_log("the server itself does not run as root");
}

#[test]
fn a_server_does_not_start_with_an_unknown_user() {
    Place::new().launch(&["--run-as", "/=no-such-user"], &[]).wait_log("there is no user `no-such-user`");
}

#[test]
fn a_memory_limit_is_enforced_and_an_unenforceable_limit_is_logged_once() {
    let place = Place::new();
    let server = place.start();
    let api = server.api();
    // `tail` keeps a line without an end in memory.
    let hungry = "head -c 200000000 /dev/zero | tail | wc -c";
    let limited = json!({"name": "a", "command": hungry, "shell": "/bin/bash -o pipefail", "memory_max_bytes": 50_000_000, "cpu_max": 0.5});
    assert_eq!(run(&api, limited).0.state, "failed");
    assert_eq!(run(&api, json!({"name": "b", "command": hungry, "memory_max_bytes": 1_000_000_000})).1, "200000000\n");
    let warned = server.log().iter().filter(|line| line.contains("to enforce them")).count();
    let holds = std::fs::read_to_string("/sys/fs/cgroup/cgroup.controllers").is_ok_and(|known| known.contains("memory"));
    assert!(warned == 1 || holds && warned == 0, "{warned}");
}

#[test]
fn the_table_of_our_allocator_does_not_count_for_the_memory_limit_of_a_request() {
    let place = Place::new();
    let server = place.start();
    let job = json!({"name": "a", "http": {"url": format!("http://{}/healthz", server.address())}, "memory_max_bytes": 2 << 20});
    let (row, output) = run(&server.api(), job);
    let has_cgroups = std::fs::read_to_string("/sys/fs/cgroup/cgroup.controllers").is_ok_and(|known| known.contains("memory"));
    // A control group counts the memory in use, which can be more than this.
    assert!(row.state == "succeeded" || has_cgroups && !output.contains("mimalloc"), "{output}");
}
