//! A restart keeps the runs.

use std::os::unix::fs::PermissionsExt;
use std::process::Command;

use rustix::process::{Pid, Resource, Rlimit, Signal, kill_process, prlimit};
use serde_json::json;

use crate::api::{Api, instant_ms};
use crate::server::{Place, Server, eventually, now_ms};
use chrono_flow_test_support::long_run;

use long_run::{COUNTS, LongRun, is_alive};

const KEEP: &[&str] = &["--keep-runs-s", "60"];
const PROGRAM: &str = env!("CARGO_BIN_EXE_chrono-flow");

/// The guardian of the newest server.
fn guardian(place: &Place) -> Pid {
    Pid::from_raw(std::fs::read_to_string(place.path("data/worker/guardian.lock")).unwrap().trim().parse().unwrap()).unwrap()
}

#[track_caller]
fn wait_gone(pid: Pid) {
    eventually("the process ends", || (!is_alive(pid.as_raw_nonzero())).then_some(()));
}

#[test]
fn commands_survive_a_crash_and_sigterm_and_their_old_guardians_end_with_them() {
    let place = Place::new();
    let mut server = place.start_with(KEEP, &[]);
    let (first, first_guardian) = (LongRun::start(&server.api(), COUNTS, json!({})), guardian(&place));
    first.wait_progress();
    server.kill();
    first.wait_progress();
    server = place.start_with(KEEP, &[]);
    let (second, second_guardian) = (LongRun::start(&server.api(), COUNTS, json!({})), guardian(&place));
    let closes = LongRun::start(&server.api(), "echo early; exec >&- 2>&-; await go; test -e $0", json!({"shell": "sh"}));
    for flags in [KEEP, &["--slots", "1"]] {
        server.hand_over();
        second.wait_progress();
        server = place.start_with(flags, &[]);
        second.wait_progress();
    }
    let api = server.api();
    first.finish_counting(&api, 1);
    wait_gone(first_guardian);
    second.finish_counting(&api, 0);
    closes.allow("go");
    closes.wait_state(&api, "succeeded");
    assert_eq!(api.output(&closes.id), "early\n");
    wait_gone(second_guardian);
    LongRun::start(&api, "await go", json!({}));
    eventually("their files are removed", || (place.path("data/worker/kept").read_dir().unwrap().count() == 0).then_some(()));
}

fn limit_open_files(pid: Pid, limit: u64) {
    prlimit(Some(pid), Resource::Nofile, Rlimit { current: Some(limit), maximum: Some(limit) }).unwrap();
}

#[test]
fn at_the_limit_of_open_files_new_runs_fail_and_the_others_survive_a_restart() {
    let place = Place::new();
    let mut server = place.start_with(KEEP, &[]);
    let api = server.api();
    limit_open_files(guardian(&place), 64);
    let run = LongRun::start(&api, COUNTS, json!({}));
    let job = api.create(json!({"name": "many", "command": "sleep 60", "overlap": "allow"}));
    (0..40).for_each(|_| drop(api.run_now(&job, None)));
    server.wait_log("too many commands run for the limit of 64 open files");
    server.hand_over();
    run.finish_counting(&place.start().api(), 0);
}

#[test]
fn a_guardian_that_can_open_no_file_still_kills_everything_before_it_ends() {
    let place = Place::new();
    let mut server = place.start_with(KEEP, &[]);
    let run = LongRun::start(&server.api(), "setsid sleep 60 & echo $! > $D/daemon; await go", json!({}));
    let daemon: i32 = eventually("the daemon runs", || std::fs::read_to_string(run.path("daemon")).ok()?.trim().parse().ok());
    limit_open_files(guardian(&place), 8);
    server.api().create(json!({"name": "next", "command": "true", "schedule": "* * * * * *"}));
    server.wait_log("descriptors were lost");
    assert!(!is_alive(daemon) && !run.is_alive());
    assert!(!server.wait_exit().success());
}

#[test]
fn sigterm_during_a_start_loses_no_output() {
    let place = Place::new();
    let mut server = place.start_with(KEEP, &[]);
    let run = LongRun::start(&server.api(), COUNTS, json!({}));
    server.hand_over();
    // The next server takes the run over, and then waits for its database.
    let database = rusqlite::Connection::open(place.path("data/chrono-flow.sqlite")).unwrap();
    database.execute_batch("BEGIN EXCLUSIVE").unwrap();
    let mut starting = place.launch(KEEP, &[]);
    eventually("there are two guardians", || (place.path("data/worker/kept").read_dir().unwrap().count() == 4).then_some(()));
    starting.signal(Signal::TERM);
    drop(database);
    eventually("it ends", || starting.has_exited().then_some(()));
    run.finish_counting(&place.start_with(KEEP, &[]).api(), 0);
}

#[test]
fn commands_end_time_out_and_flood_their_output_while_no_server_is_there() {
    let place = Place::new();
    let mut server = place.start_with(KEEP, &[]);
    let api = server.api();
    let floods = LongRun::start(&api, "echo first; await go; seq 400000", json!({"max_output_bytes": 100_000}));
    let cancelled = LongRun::start(&api, "trap 'touch $D/term; await go; exit 0' TERM; await never", json!({"kill_grace_s": 60}));
    api.call("POST", &format!("/runs/{}/cancel", cancelled.id), &[], None).expect(202);
    eventually("it gets SIGTERM", || cancelled.path("term").exists().then_some(()));
    let hangs = LongRun::start(&api, "sleep 300", json!({"timeout_s": 6}));
    server.hand_over();
    for run in [&floods, &cancelled, &hangs] {
        run.allow("go");
        run.wait_dead();
    }
    let back_ms = now_ms();
    let server = place.start_with(KEEP, &[]);
    let api = server.api();
    hangs.wait_state(&api, "timed_out");
    cancelled.wait_state(&api, "cancelled");
    let run = floods.wait_state(&api, "succeeded");
    assert!(instant_ms(&run["finished_at"]) <= back_ms, "{run}");
    let all = (1..=400_000).fold("first\n".to_owned(), |all, number| all + &number.to_string() + "\n");
    assert_eq!(run["output_bytes"], all.len());
    let output = api.output(&floods.id);
    assert!(output.starts_with(&all[..50_000]) && output.ends_with(&all[all.len() - 50_000..]) && output.len() < 100_200);
}

#[test]
fn nothing_is_left_if_no_server_returns_and_a_late_one_still_gets_the_results() {
    let place = Place::new();
    let mut server = place.start_with(&["--keep-runs-s", "5"], &[]);
    let ends = LongRun::start(&server.api(), "await go; echo done; exit 3", json!({}));
    let stubborn = LongRun::start(&server.api(), "trap '' TERM; sleep 300", json!({"kill_grace_s": 1}));
    let left_ms = now_ms();
    server.hand_over();
    ends.allow("go");
    stubborn.wait_dead();
    assert!(now_ms() >= left_ms + 6_000, "it has its time and its grace");
    wait_gone(guardian(&place));
    let server = place.start();
    assert_eq!(ends.wait_state(&server.api(), "failed")["exit_code"], 3);
    assert_eq!(server.api().output(&ends.id), "done\n");
    let error = &stubborn.wait_state(&server.api(), "lost")["error"];
    assert!(error.to_string().contains("did not return within --keep-runs-s"), "{error}");
}

/// A forced power-off sends SIGTERM to all processes, and then waits for them.
#[test]
fn a_guardian_that_gets_sigterm_ends_with_its_last_command_and_leaves_the_result() {
    let place = Place::new();
    let mut server = place.start_with(&["--keep-runs-s", "600"], &[]);
    let run = LongRun::start(&server.api(), "await go; echo done; exit 3", json!({}));
    server.hand_over();
    kill_process(guardian(&place), Signal::TERM).unwrap();
    run.allow("go");
    wait_gone(guardian(&place));
    let server = place.start();
    assert_eq!(run.wait_state(&server.api(), "failed")["exit_code"], 3);
    assert_eq!(server.api().output(&run.id), "done\n");
}

#[test]
fn a_server_that_keeps_failing_at_its_start_does_not_renew_the_wait() {
    let (place, flags) = (Place::new(), ["--keep-runs-s", "3"]);
    let mut server = place.start_with(&flags, &[]);
    let run = LongRun::start(&server.api(), "sleep 300", json!({}));
    server.hand_over();
    rusqlite::Connection::open(place.path("data/chrono-flow.sqlite")).unwrap().execute_batch("DROP TABLE meta").unwrap();
    eventually("the command is stopped", || {
        let mut failing = place.launch(&flags, &[]);
        eventually("the start fails", || failing.has_exited().then_some(()));
        std::thread::sleep(std::time::Duration::from_millis(300));
        (!run.is_alive()).then_some(())
    });
}

/// Prints a secret across both ends of the time without a server, while its file changes.
fn masks_through_a_restart(place: &Place, flags: &[&str], user: &str) {
    std::fs::create_dir(place.path("secrets")).unwrap();
    std::fs::write(place.path("secrets/key"), "correct-horse").unwrap();
    let (flags, env) = ([KEEP, &["--secrets-dir", "secrets"], flags].concat(), [("CHRONO_FLOW_HTTP_OPEN", "true")]);
    let mut server = place.start_with(&flags, &env);
    let command =
        format!("printf 'a corr'; await away; printf \"ect-horse $KEY correct\"; touch $D/said; await back; echo -horse $KEY; {user}");
    let run = LongRun::start(&server.api(), &command, json!({"env": {"KEY": {"secret": "key"}}}));
    eventually("the server has read it", || (server.api().output(&run.id) == "a ").then_some(()));
    server.hand_over();
    std::fs::write(place.path("secrets/key"), "another").unwrap();
    run.allow("away");
    eventually("it has printed", || run.path("said").exists().then_some(()));
    let server = place.start_with(&flags, &env);
    run.allow("back");
    run.wait_state(&server.api(), "succeeded");
    assert_eq!(server.api().output(&run.id), "a *** *** *** ***\n");
    assert!(!server.log().concat().contains("horse"));
}

#[test]
fn a_kept_run_is_masked_with_the_secrets_of_its_start() {
    masks_through_a_restart(&Place::new(), &[], "true");
}

#[test]
#[ignore = "needs root"]
fn a_run_of_another_user_is_kept_and_cannot_reach_its_guardian() {
    let place = Place::owned_by(1);
    let check = format!("[ $(id -un) = nobody ] && ! ls {} 2>&-", place.path("data/worker/kept").display());
    masks_through_a_restart(&place, &["--run-as", "/=nobody"], &check);
}

#[test]
fn kept_runs_end_with_their_guardian_with_ctrl_c_and_with_a_server_that_keeps_nothing() {
    let place = Place::new();
    let mut server = place.start_with(KEEP, &[]);
    for (how, flags, reason) in [("guardian", KEEP, "worker_restarted"), ("ctrl-C", KEEP, "drained"), ("crash", &[], "worker_restarted")] {
        let (run, guardian) = (LongRun::start(&server.api(), "sleep 300", json!({})), guardian(&place));
        server.hand_over();
        server = place.start_with(flags, &[("CHRONO_FLOW_DRAIN_S", "0")]);
        assert!(run.is_alive());
        if how == "guardian" {
            kill_process(guardian, Signal::KILL).unwrap();
        } else {
            server.signal(if how == "crash" { Signal::KILL } else { Signal::INT });
            server.wait_exit();
            wait_gone(guardian);
            server = place.start_with(KEEP, &[]);
        }
        assert_eq!(run.wait_state(&server.api(), "lost")["reason"], reason, "{how}");
        assert!(!run.is_alive());
    }
}

/// Waits for this start of a supervised server.
fn api_of_start(supervisor: &Server, number: usize) -> Api {
    let address = || supervisor.log().iter().filter_map(|line| Some(line.split_once("  API   http://")?.1.to_owned())).nth(number - 1);
    Api::new(&eventually("the server starts again", address))
}

/// Replaces the program that a supervisor starts by a script.
fn install(place: &Place, script: &str) {
    std::fs::write(place.path("next"), format!("#!/bin/sh\n{script}\n")).unwrap();
    std::fs::set_permissions(place.path("next"), PermissionsExt::from_mode(0o755)).unwrap();
    std::fs::rename(place.path("next"), place.path("installed")).unwrap();
}

#[test]
fn a_supervisor_reloads_and_restarts_its_server_with_the_runs_and_drains_it_at_a_stop() {
    let place = Place::new();
    let mut supervisor = place.start_with(&["supervise", "--keep-runs-s", "60", "--drain-s", "60"], &[]);
    let run = LongRun::start(&supervisor.api(), COUNTS, json!({}));
    assert_eq!(Place::new().launch(&["supervise", "--http-listen", supervisor.address()], &[]).wait_exit().code(), Some(1), "no port");
    let reload = |script: &str| {
        let script = script.replace("RELOAD", &format!("{PROGRAM} reload {}", supervisor.pid().as_raw_nonzero()));
        let output = Command::new("/bin/sh").args(["-c", &script]).env_clear().output().unwrap();
        if output.status.success() { Ok(()) } else { Err(String::from_utf8(output.stderr).unwrap()) }
    };
    assert!(reload("CHRONO_FLOW_SLOTS=0 exec RELOAD").unwrap_err().contains("--slots is 0"));
    assert!(reload("RELOAD; exit $?").unwrap_err().contains("the same parent"));
    assert!(reload(&format!("{PROGRAM} reload $$")).unwrap_err().contains("Restart the service once"));
    assert_eq!(run.show(&supervisor.api())["state"], "running", "the first server is still there");

    std::fs::remove_file(place.path("installed")).unwrap();
    assert!(reload("exec RELOAD").unwrap_err().contains("can't start"));
    install(&place, &format!("sleep 1.5\necho $$ > server.pid\n[ -n \"$NEXT\" ] && exec {PROGRAM} \"$@\""));
    run.wait_progress();
    reload("NEXT=1 CHRONO_FLOW_SLOTS=7 exec RELOAD").unwrap();
    assert!(place.path("server.pid").exists(), "the reload waits for a slow start");
    assert!(api_of_start(&supervisor, 2).get("/workers").text.contains("\"slots\":7"));

    let server = std::fs::read_to_string(place.path("server.pid")).unwrap();
    kill_process(Pid::from_raw(server.trim().parse().unwrap()).unwrap(), Signal::KILL).unwrap();
    api_of_start(&supervisor, 3);
    assert!(reload("NEXT=1 CHRONO_FLOW_RUN_AS=x=no-such-user exec RELOAD").unwrap_err().contains("the previous ones"));
    assert!(api_of_start(&supervisor, 4).get("/workers").text.contains("\"slots\":7"), "it has the previous settings");

    // The stop comes in the middle of a reload.
    supervisor.signal(Signal::HUP);
    supervisor.signal(Signal::TERM);
    supervisor.wait_log("waiting up to 60 s for running commands");
    run.wait_progress();
    run.allow("go");
    assert!(supervisor.wait_exit().success());
    run.finish_counting(&place.start().api(), 1);
}

#[test]
#[ignore = "takes half a minute"]
fn a_reload_fails_if_the_server_does_not_get_ready_and_lets_it_go_on() {
    let place = Place::new();
    let mut supervisor = place.start_with(&["supervise", "--keep-runs-s", "120"], &[]);
    let run = LongRun::start(&supervisor.api(), COUNTS, json!({}));
    install(&place, &format!("until [ -e may-start ]; do sleep 0.1; done\nexec {PROGRAM} \"$@\""));
    let output = Command::new(PROGRAM).args(["reload", &supervisor.pid().as_raw_nonzero().to_string()]).env_clear().output().unwrap();
    assert!(!output.status.success() && String::from_utf8_lossy(&output.stderr).contains("is not ready yet"), "{output:?}");

    std::fs::write(place.path("may-start"), "").unwrap();
    run.finish_counting(&api_of_start(&supervisor, 2), 0);
    supervisor.signal(Signal::TERM);
    assert!(supervisor.wait_exit().success());
}
