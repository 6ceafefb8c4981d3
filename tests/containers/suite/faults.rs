//! Scenarios in which the worker dies, or the back end stands still.

use std::fs;

use chrono_flow_test_support::api::{Row, instant};
use chrono_flow_test_support::wait::now_ms;
use serde_json::json;

use super::scenario::{Scenario, name_of};
use crate::sandbox::{BUSYBOX, Backend, Sandbox, until};

/// The failpoints of commands that a container passes too.
pub const WORKER_PLACES: &[&str] = &["worker-after-accepted", "worker-after-starting", "worker-after-ended", "worker-after-report"];

pub fn killed_at(s: &mut Scenario, place: &str) {
    s.start(&[]);
    fs::write(s.path("failpoint"), place).unwrap();
    let container = json!({"image": "127.0.0.1:5001/private/busybox:1", "pull": "always"});
    // There, the next worker can't know whether the start was sent. For a run that is due, the journal has it before there is a note.
    let is_in_doubt = matches!(place, "container-before-start" | "worker-after-accepted" | "worker-after-starting");
    let command = format!("{}; echo once", s.witness.greet());
    let run = s.run_new("once", json!({"container": container, "command": command, "lost_after_s": if is_in_doubt { 5 } else { 600 }}));
    until("the worker dies", || s.worker.has_exited().then_some(()));
    assert!(!s.path("failpoint").exists(), "it has died at another place");
    s.worker.kill();
    s.start(&[]);
    let ended = s.wait(&run, "the run ends", |shown| Row::read(shown).is_final());
    if is_in_doubt && ended["state"] == "lost" {
        assert!(!s.witness.has_seen(&run));
    } else {
        assert_eq!(s.prints(&run), "once\n");
        assert!(s.witness.has_seen(&run));
    }
}

pub fn a_restarted_worker_takes_over_with_each_line_once(s: &mut Scenario) {
    s.start(&[("--keep-runs-s", "30")]);
    s.set_secret("db", "correct horse");
    let command = format!("echo same; echo same; {}; echo same; echo $PASSWORD", s.witness.hold());
    let job = s.job("long", json!({"command": command, "env": {"PASSWORD": {"secret": "db"}}, "overlap": "queue_one"}));
    let first = s.run(&job);
    s.wait_running(&first);
    s.wait(&first, "the output is live", |_| s.output(&first) == "same\nsame\n");
    let second = s.run(&job);
    s.worker.kill();
    s.start(&[]);
    // The new worker has had its chance to start the second run.
    s.prints(&s.run_new("other", json!({"command": "true"})));
    s.witness.release(&first);
    assert_eq!(s.prints(&first), "same\nsame\nsame\n***\n");

    // This one ends while there is no worker.
    s.wait_running(&second);
    s.worker.stop();
    s.witness.release(&second);
    s.witness.wait_gone(&second);
    s.start(&[]);
    assert_eq!(s.prints(&second), "same\nsame\nsame\n***\n");
}

pub fn a_time_out_holds_across_a_restart(s: &mut Scenario) {
    s.start(&[]);
    let run = s.run_new("slow", json!({"command": s.witness.hold_stubbornly(), "timeout_s": 15}));
    s.wait(&run, "the command starts", |_| s.witness.has_seen(&run));
    s.worker.kill();
    s.start(&[]);
    s.ends(&run, "timed_out");
}

pub fn a_worker_without_its_data_removes_only_its_own_containers(s: &mut Scenario) {
    if s.is_kubernetes() {
        // Only the template leads the worker to its Pod.
        let other = format!("{}-other", s.namespace);
        s.worker.env.extend(s.sandbox.worker_env(&other).into_iter().map(|(name, value)| (name, value.into())));
        s.admin(&format!("create rolebinding other --role worker --serviceaccount {other}:worker"));
        s.set_template(&s.folder, "default", json!({"containers": [{"name": "job"}]}));
    }
    s.start(&[]);
    let job = s.job("long", json!({"command": s.witness.hold_stubbornly(), "overlap": "queue_one", "lost_after_s": 1, "kill_grace_s": 6}));
    let old = s.run(&job);
    s.wait_running(&old);
    // Its labels differ only in the owner.
    let foreign = format!("chrono-{}", s.namespace);
    let labels = [format!("chrono-flow/run={old}"), "chrono-flow/owner=another".into()];
    let arguments = if s.is_kubernetes() {
        format!(
            "{foreign} --restart Never --labels {} --env CHRONO_FLOW_JOB_ID=0 --env CHRONO_FLOW_RUN_ID=foreign --image {BUSYBOX} --",
            labels.join(",")
        )
    } else {
        format!("-d --name {foreign} -l {} -e CHRONO_FLOW_JOB_ID=0 -e CHRONO_FLOW_RUN_ID=foreign {BUSYBOX}", labels.join(" -l "))
    };
    s.admin(&format!("run {arguments} {}", s.witness.hold()));
    until("the foreign container runs", || s.witness.has_seen("foreign").then_some(()));

    s.worker.kill();
    s.worker.wipe();
    s.invite();
    s.start(&[]);
    // One slow answer must not lose the next run.
    s.api.patch(&job, json!({"lost_after_s": 600}));
    let new = s.run(&job);
    s.wait_running(&new);
    s.ends(&old, "lost");
    s.witness.release(&new);
    s.ends(&new, "succeeded");
    s.witness.release("foreign");
    s.witness.wait_gone("foreign");
}

pub fn a_container_that_somebody_else_ends_is_no_success(s: &mut Scenario) {
    s.start(&[]);
    // After a restart, it does not call the witness again: that second start is not the worker's.
    let script = format!("trap 'exit 0' TERM; mkdir /tmp/once || exit 0; {} & wait", s.witness.hold());
    let job = s.job("long", json!({"exec": ["sh", "-c", script], "lost_after_s": 600}));
    for order in ["stop", "restart", "rm --force"] {
        let run = s.run(&job);
        s.wait_running(&run);
        // The worker may remove the container before the order is complete.
        s.admin(&format!("{order} {} || true", name_of(&s.objects(&run)[0])));
        s.wait(&run, "the run fails", |shown| shown["state"] == "failed" || order == "rm --force" && shown["state"] == "lost");
    }
}

pub fn a_frozen_back_end_proves_nothing(s: &mut Scenario) {
    s.start(&[]);
    let queued = s.job("queued", json!({"command": format!("echo before; {}; echo after", s.witness.hold()), "overlap": "queue_one"}));
    let replaced = s.job("replaced", json!({"command": s.witness.hold_stubbornly(), "overlap": "replace"}));
    let [ending, old] = [&queued, &replaced].map(|job| s.run(job));
    let given_up = s.run_new("given-up", json!({"command": s.witness.hold_stubbornly(), "lost_after_s": 5}));
    let due = s.job("due", json!({"command": s.witness.greet()}));
    for run in [&ending, &old, &given_up] {
        s.wait_running(run);
    }
    // Its start call goes to the frozen back end, which executes it later.
    s.api.patch(&due, json!({"at": instant((now_ms() / 1000 + 10) * 1000)}));
    let due = until("the run is staged", || s.api.runs_of(&due).pop()).id;
    until("it is prepared", || (!s.objects(&due).is_empty() || s.witness.has_seen(&due)).then_some(()));

    let frozen = Frozen::new(s.sandbox);
    s.witness.release(&ending);
    let next = [&queued, &replaced].map(|job| s.run(job));
    s.wait(&given_up, "the run is given up", |shown| shown["state"] == "lost");
    for run in [&ending, &old] {
        assert_eq!(s.wait_error(run, s.sandbox.backend.title())["state"], "running");
    }
    drop(frozen);

    assert_eq!(s.prints(&ending), "before\nafter\n");
    s.ends(&old, "cancelled");
    s.ends(&due, "succeeded");
    for run in &next {
        s.wait_running(run);
        s.witness.release(run);
    }
    for run in &next {
        s.ends(run, "succeeded");
    }
}

/// Pauses the API of the sandbox's back end. Containers go on.
struct Frozen<'a> {
    sandbox: &'a Sandbox,
    pid: String,
}

impl Frozen<'_> {
    fn new(sandbox: &Sandbox) -> Frozen<'_> {
        let file = match sandbox.backend {
            Backend::Docker => "dockerd.pid",
            Backend::Podman => "podman.pid",
            Backend::Kubernetes => "kube-apiserver.pid",
        };
        let pid = fs::read_to_string(sandbox.dir.join(file)).unwrap();
        sandbox.sh(&format!("kill -STOP {pid}"));
        Frozen { sandbox, pid }
    }
}

impl Drop for Frozen<'_> {
    fn drop(&mut self) {
        self.sandbox.sh(&format!("kill -CONT {}", self.pid));
    }
}

pub fn a_container_that_is_pruned_before_its_turn_is_made_again(s: &mut Scenario) {
    s.start(&[("--slots", "1")]);
    let job = s.job("long", json!({"command": s.witness.hold()}));
    let first = s.run(&job);
    s.wait_running(&first);
    let second = s.run(&job);
    let name = until("it is created", || s.objects(&second).first().map(|container| name_of(container).to_owned()));
    until("it has its files", || s.sandbox.try_sh(&format!("{} cp {name}:/.chrono-flow/values -", s.sandbox.name()), "").ok());
    s.admin(&format!("rm {name}"));
    s.witness.release(&first);
    s.wait_running(&second);
    s.witness.release(&second);
    s.ends(&second, "succeeded");
}

/// Containers outlive such a restart, but Docker drops the lines that it has not finished.
pub fn a_restart_of_docker_with_live_restore_is_marked(s: &mut Scenario) {
    let sandbox = s.sandbox;
    let restart = || {
        sandbox.sh("cd $SANDBOX; old=$(cat dockerd.pid); call=$(tr '\\0' ' ' </proc/$old/cmdline)
            kill $old; while test -e /run/docker.pid; do sleep 0.1; done; sleep 2
            $call --live-restore >>log/dockerd.log 2>&1 </dev/null & echo $! >dockerd.pid");
        until("Docker is back", || sandbox.try_sh("docker ps", "").ok());
    };
    restart();
    s.start(&[]);
    let job = s.job("long", json!({"command": format!("echo begun; printf working; {}; echo", s.witness.hold())}));
    for (restarts_worker, restarts_docker) in [(true, false), (false, true), (true, true)] {
        let run = s.run(&job);
        s.wait_running(&run);
        s.wait(&run, "the output is live", |_| s.output(&run) == "begun\n");
        if restarts_worker {
            s.worker.kill();
        }
        if restarts_docker {
            restart();
        }
        if restarts_worker {
            s.start(&[]);
        }
        s.witness.release(&run);
        let output = s.prints(&run);
        assert!(if restarts_docker { output.contains("output may be missing") } else { output == "begun\nworking\n" }, "{output}");
    }
}
