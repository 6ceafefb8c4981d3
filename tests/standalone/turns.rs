//! Runs that must wait for their turn: behind `parallel_max`, `needs` or another message, or for a worker that is old or has just returned.

use std::fs;
use std::process::{Child, Command, Stdio};

use rustix::process::{Pid, Signal, kill_process};
use serde_json::{Value, json};

use crate::api::{Api, instant};
use crate::caller::{Caller, text};
use crate::server::{Place, Server, eventually, now_ms};

const DAY_MS: i64 = 86_400_000;

struct Scene {
    server: Server,
    api: Api,
    admin: Caller,
    place: Place,
}

impl Scene {
    fn new() -> Scene {
        let place = Place::new();
        let server = place.start_with(&["--rpc-listen", "127.0.0.1:0"], &[]);
        Scene { api: server.api(), admin: Caller::admin(&server), server, place }
    }

    fn job(&self, name: &str, mut job: Value) -> Value {
        job["working_dir"] = json!(self.place.path(""));
        job["timeout_s"] = json!(300);
        self.admin.create(name, job, 201)
    }

    fn start(&self, job: &Value) -> String {
        text(&self.api.run_now(job, None)["id"]).to_owned()
    }

    fn touch(&self, file: &str) {
        fs::write(self.place.path(file), "").unwrap();
    }

    /// The lines that commands have written to the file `said`, once there are so many.
    fn said(&self, count: usize) -> Vec<String> {
        eventually("the commands write", || {
            let lines = Vec::from_iter(fs::read_to_string(self.place.path("said")).ok()?.lines().map(str::to_owned));
            (lines.len() >= count).then_some(lines)
        })
    }

    /// Waits until a run of the job waits for something of this kind, with these words.
    fn waits(&self, job: &Value, kind: &str, words: &str) {
        let run = eventually(words, || {
            let runs = self.admin.get(&format!("/jobs/{}/runs", job["id"]));
            runs.as_array()?.iter().find(|run| run["waits_for"]["kind"] == kind && text(&run["waits_for"]["text"]).contains(words)).cloned()
        });
        assert_eq!(run["error"], format!("it waits for {}", text(&run["waits_for"]["text"])));
    }

    /// Starts a worker with the label `far=yes`.
    fn worker(&self, name: &str, level: &str) -> Worker {
        let home = Place::new();
        let program = || {
            let mut command = Command::new(env!("CARGO_BIN_EXE_chrono-flow"));
            command.current_dir(&home).env_clear().env("HOME", home.as_ref()).stderr(Stdio::null());
            command
        };
        let server = format!("http://{}", self.server.address());
        let invited = program().args(["--server", &server, "worker", "invite", name, "--label", "far=yes"]).output().unwrap();
        let invitation = String::from_utf8(invited.stdout).unwrap();
        let variables = [("CHRONO_FLOW_INVITATION", invitation.trim()), ("CHRONO_FLOW_LEVEL_MAX", level)];
        Worker { process: program().args(["--role", "worker"]).envs(variables).spawn().unwrap(), _home: home }
    }

    /// Asks for a backfill of the last two days.
    fn backfill(&self, job: &Value, dry_run: bool) -> Value {
        let body = json!({"from": instant(now_ms() - 2 * DAY_MS), "until": instant(now_ms()), "dry_run": dry_run});
        self.admin.send(&format!("POST /jobs/{}/backfills", job["id"]), body, if dry_run { 200 } else { 201 })
    }

    fn end_of(&self, backfill: &Value) -> Value {
        let path = format!("/backfills/{}", text(&backfill["id"]));
        let end = eventually("the backfill ends", || Some(self.admin.get(&path)).filter(|it| !it["ended_at"].is_null()));
        json!([end["succeeded"], end["failed"]])
    }
}

struct Worker {
    process: Child,
    _home: Place,
}

impl Drop for Worker {
    fn drop(&mut self) {
        let _ = self.process.kill().and(self.process.wait());
    }
}

/// A daily schedule that is not due during a test.
fn daily() -> String {
    format!("0 {} * * *", (now_ms() / 3_600_000 + 12) % 24)
}

#[test]
fn overlap_applies_to_a_whole_fan_out_while_an_earlier_one_fills_parallel_max() {
    for (overlap, states, shards) in [
        ("skip", ["succeeded", "skipped"], "012"),
        ("queue_one", ["succeeded", "succeeded"], "012012"),
        ("replace", ["cancelled", "succeeded"], "01012"),
    ] {
        let scene = Scene::new();
        let command = "echo $CHRONO_FLOW_SHARD >> said; until test $CHRONO_FLOW_SHARD = 0 -o -e go; do sleep 0.05; done";
        let job = scene.job("roll", json!({"command": command, "overlap": overlap, "fan_out": {"shards": 3, "parallel_max": 1}}));
        let first = scene.start(&job);
        scene.said(2);
        let second = scene.start(&job);
        match overlap {
            "skip" => assert_eq!(scene.api.wait_ended(&second).reason, "overlap"),
            "replace" => assert_eq!(scene.api.wait_ended(&first).reason, "replaced"),
            _ => {
                scene.waits(&job, "overlap", "`parallel_max`");
                assert_eq!(scene.api.wait_ended(&scene.start(&job)).reason, "queue_full");
            }
        }
        scene.touch("go");
        assert_eq!([first, second].map(|run| scene.api.wait_ended(&run).state), states, "{overlap}");
        assert_eq!(scene.said(0).concat(), shards, "{overlap}");
    }
}

#[test]
fn a_part_of_an_earlier_run_takes_one_place_of_parallel_max() {
    let scene = Scene::new();
    let command = "echo $CHRONO_FLOW_SHARD >> said; until test -e go || rm once$CHRONO_FLOW_SHARD; do sleep 0.05; done";
    let job = scene.job("roll", json!({"command": command, "overlap": "queue_all", "fan_out": {"shards": 3, "parallel_max": 2}}));
    scene.touch("once0");
    scene.touch("once1");
    scene.start(&job);
    scene.said(3);
    let second = scene.start(&job);
    scene.said(4);
    scene.waits(&job, "overlap", "`parallel_max`");
    assert_eq!(scene.said(0)[3..], ["0"]);
    scene.touch("go");
    assert_eq!(scene.api.wait_ended(&second).state, "succeeded");
}

#[test]
fn a_job_target_handles_each_message_once_whatever_its_overlap_is() {
    for overlap in ["skip", "queue_one", "replace"] {
        let scene = Scene::new();
        let page = scene.job("page", json!({"command": "sleep 0.3; echo $CHRONO_FLOW_EVENT_JOB >> said", "overlap": overlap}));
        scene.admin.send("PUT /targets/pager", json!({"kind": "job", "job": "page"}), 201);
        for name in ["a", "b", "c", "d"] {
            scene.job(name, json!({"command": "false", "schedule": "* * * * * *", "notify": {"to": ["pager"], "on": ["failure"]}}));
        }
        let mut said = scene.said(4);
        said.sort();
        assert_eq!(said, ["a", "b", "c", "d"], "{overlap}");
        assert_eq!(scene.api.runs_of(&page).len(), 4, "{overlap}");
    }
}

#[test]
fn a_skipped_run_of_a_job_target_is_no_delivery_also_after_a_restart() {
    let mut scene = Scene::new();
    scene.admin.send("PUT /locks/phone", json!({"max": 0}), 201);
    scene.job("page", json!({"command": "echo $CHRONO_FLOW_EVENT_JOB >> said", "locks": ["phone"], "wait_max_s": 0}));
    scene.admin.send("PUT /targets/pager", json!({"kind": "job", "job": "page"}), 201);
    scene.job("a", json!({"command": "false", "schedule": "* * * * * *", "notify": {"to": ["pager"], "on": ["failure"]}}));
    eventually("the target fails", || {
        scene.admin.get("/targets/pager")["trouble"].as_str()?.contains("did not get its locks").then_some(())
    });

    scene.server.stop();
    scene.server = scene.place.start();
    let admin = Caller::admin(&scene.server);
    admin.send("PUT /locks/phone", json!({"max": 1}), 200);
    eventually("the target works", || admin.get("/targets/pager")["trouble"].is_null().then_some(()));
    assert_eq!(scene.said(1), ["a"]);
}

#[test]
fn a_backfill_waits_beyond_wait_max_only_for_work_that_is_under_way() {
    let scene = Scene::new();
    let schedule = daily();
    let import = scene.job("import", json!({"schedule": schedule, "command": "until test -e go; do sleep 0.05; done"}));
    let report = scene.job("report", json!({"schedule": schedule, "needs": [{"job": "import"}], "wait_max_s": 0}));
    assert_eq!(scene.end_of(&scene.backfill(&report, false)), json!([0, 2]));
    let skipped = &scene.admin.get(&format!("/jobs/{}/runs", report["id"]))[0];
    assert_eq!(skipped["reason"], "needs");
    assert!(text(&skipped["error"]).contains(&format!("`import` due at {}", text(&skipped["scheduled_at"]))), "{skipped}");

    scene.backfill(&import, false);
    let again = scene.backfill(&report, false);
    scene.waits(&report, "needs", "whose result is `open`");
    scene.touch("go");
    assert_eq!(scene.end_of(&again), json!([2, 0]));
}

#[test]
fn the_preview_of_a_backfill_names_the_steps_that_would_go_wrong() {
    let scene = Scene::new();
    scene.job("import", json!({}));
    let root = scene.job("root", json!({"schedule": daily(), "command": "date -d $CHRONO_FLOW_DATE"}));
    let warns = || {
        let warnings = scene.backfill(&root, true)["warnings"].to_string();
        ["of `load` calls `date`", "paused: `pay`. Those times will be `incomplete`", "of `sum` has `within_s`"]
            .map(|it| warnings.contains(it))
    };
    scene.job("load", json!({"after": ["root"], "command": "echo $(date +%F)"}));
    assert_eq!(warns(), [true, false, false]);
    scene.job("pay", json!({"after": ["load"], "is_enabled": false}));
    scene.job("sum", json!({"after": ["root"], "needs": [{"job": "import", "within_s": 60}]}));
    assert_eq!(warns(), [true; 3]);
}

#[test]
fn a_repeat_and_a_job_that_names_its_date_wait_for_an_upgraded_worker() {
    let scene = Scene::new();
    let _old = scene.worker("old", "6");
    let plain = scene.job("plain", json!({"command": "echo $CHRONO_FLOW_WORKER >> said", "worker_selector": {"far": "yes"}}));
    let first = scene.api.wait_ended(&scene.start(&plain));
    scene.admin.send(&format!("POST /runs/{}/repeat", first.id), json!({}), 202);
    scene.waits(&plain, "worker", "can't run a repeat");
    let dated = scene.job("dated", json!({"command": "test -n \"$CHRONO_FLOW_DATE\"", "worker_selector": {"far": "yes"}}));
    let run = scene.start(&dated);
    scene.waits(&dated, "worker", "CHRONO_FLOW_DATE");

    let _new = scene.worker("new", "7");
    assert_eq!(scene.said(2), ["old", "new"]);
    let run = scene.api.wait_ended(&run);
    assert_eq!([run.state, run.worker], ["succeeded", "new"]);
}

#[test]
fn a_frozen_worker_brings_its_success_before_it_gets_the_retry() {
    let scene = Scene::new();
    let worker = scene.worker("w", "7");
    let command = "echo $CHRONO_FLOW_ATTEMPT >> said; until test -e go; do sleep 0.05; done";
    let job =
        scene.job("pay", json!({"command": command, "on_worker_lost": "retry", "kill_grace_s": 0, "worker_selector": {"far": "yes"}}));
    let run = scene.start(&job);
    scene.said(1);
    kill_process(Pid::from_child(&worker.process), Signal::STOP).unwrap();
    scene.touch("go");
    assert_eq!(scene.api.wait_ended(&run).state, "lost");
    let retry = eventually("a retry waits", || scene.api.open_runs_of(&job).pop());

    kill_process(Pid::from_child(&worker.process), Signal::CONT).unwrap();
    assert_eq!(scene.api.wait_ended(&retry.id).reason, "superseded");
    assert_eq!(scene.api.wait_ended(&run).state, "succeeded");
    assert_eq!(scene.said(1), ["1"]);
}
