//! Tests of the file from which a job's `shell` reads its command.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use chrono_flow_agent::guardian::{End, Guardian, Spawn};
use tokio::io::AsyncReadExt;

use crate::support::{Fixture, PATIENCE, kill_guardian_and_keeper, launch_on, signal, soon, until};

fn with_shell(shell: &'static str) -> impl FnOnce(&mut Spawn) {
    move |spawn| Arc::make_mut(&mut spawn.spec).shell = Some(shell.into())
}

#[tokio::test]
async fn a_script_is_a_real_file_that_its_interpreter_can_open_again() {
    let mut fixture = Fixture::new();
    let own_path = "cat \"$(readlink -f \"$0\")\"";
    let executed = "#!/bin/sh\n[ \"$1\" ] || exec \"$0\" x\necho executed";
    for (shell, script, expected) in [("bash", own_path, own_path), ("sh", executed, "executed\n")] {
        let running = fixture.start_with(script, with_shell(shell)).await;
        let outcome = fixture.finish(running).await;
        assert_eq!((outcome.end, outcome.stdout.as_str()), (End::Code(0), expected), "{}", outcome.stderr);
    }
}

#[tokio::test]
#[ignore = "needs Python"]
async fn a_python_script_can_start_itself_again() {
    let mut fixture = Fixture::new();
    let script =
        "import subprocess, sys\nif sys.argv[1:]: print('again')\nelse: subprocess.run([sys.executable, __file__, 'x'], check=True)";
    let running = fixture.start_with(script, with_shell("python3")).await;
    let outcome = fixture.finish(running).await;
    assert_eq!((outcome.end, outcome.stdout.as_str()), (End::Code(0), "again\n"), "{}", outcome.stderr);
}

#[tokio::test]
#[ignore = "needs Node.js"]
async fn node_runs_a_script() {
    let path = std::env::var("PATH").unwrap();
    assert!(path.split(':').any(|dir| Path::new(dir).join("node").exists()), "node is missing: install the package `nodejs`");
    let mut fixture = Fixture::new();
    let running = fixture
        .start_with("console.log('hi')", |spawn| {
            spawn.env = vec![("PATH".into(), path)];
            with_shell("node")(spawn);
        })
        .await;
    assert_eq!(fixture.finish(running).await.stdout, "hi\n");
}

#[tokio::test]
async fn a_script_is_private_and_is_gone_after_its_run_with_the_files_beside_it() {
    let mut fixture = Fixture::new();
    let running = fixture.start_with("cd \"${0%/*}\"; stat -c %a . \"$0\"; mkdir cache; touch cache/x; pwd >&2", with_shell("sh")).await;
    let outcome = fixture.finish(running).await;
    assert_eq!(outcome.stdout, "700\n700\n");
    until("it is gone", || !Path::new(outcome.stderr.trim()).exists()).await;
}

#[tokio::test]
async fn a_script_is_gone_after_a_crash() {
    for victims in ["agent", "guardian", "guardian and keeper"] {
        let mut fixture = Fixture::new();
        let mut running = fixture.start_with("echo \"$0\"; exec sleep 1000 > /dev/null", with_shell("sh")).await;
        let mut path = String::new();
        soon(running.stdout.read_to_string(&mut path)).await.unwrap();
        let (path, main) = (PathBuf::from(path.trim()), running.spawned.pid);
        assert!(path.is_file());
        match victims {
            "guardian" => signal(fixture.pid as i32, "KILL"),
            "guardian and keeper" => kill_guardian_and_keeper(&mut fixture, main).await,
            _ => {}
        }
        drop(fixture.guardian);
        if victims == "guardian and keeper" {
            let mut next = Guardian::launch_within(&launch_on(fixture.dir.path()), PATIENCE).unwrap();
            next.kill_leftover(main, running.spawned.start_time_ticks);
        }
        until(victims, || !path.parent().unwrap().exists()).await;
    }
}
