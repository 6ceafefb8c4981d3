//! Tests of a run's processes in the whole program: wrappers, helpers, setuid programs, and processes that can't be killed.

use std::os::unix::fs::PermissionsExt;

use rustix::process::{Pid, Signal, kill_process};
use serde_json::{Value, json};

use crate::api::{Api, Row};
use crate::server::{Place, eventually};

fn start(api: &Api, job: &Value) -> String {
    Row::read(&api.run_now(job, None)).id
}

fn error_of(api: &Api, run: &str) -> String {
    api.get(&format!("/runs/{run}")).json()["error"].as_str().unwrap_or_default().to_owned()
}

#[test]
fn a_command_behind_timeout_is_gone_before_the_next_run_replaces_it() {
    let place = Place::new();
    let server = place.start();
    let api = server.api();
    let command = "timeout 60 flock --nonblock lock sh -c 'echo alone; sleep 60' || echo overlap";
    let job = api.create(json!({"name": "a", "schedule": "* * * * * *", "overlap": "replace", "command": command}));
    let outputs = eventually("three runs are replaced", || {
        let ended = api.runs_of(&job).into_iter().filter(Row::is_final);
        let outputs: Vec<String> = ended.map(|run| api.output(&run.id)).filter(|output| !output.is_empty()).collect();
        (outputs.len() >= 3).then_some(outputs)
    });
    assert!(outputs.iter().all(|output| !output.contains("overlap")), "{outputs:?}");
}

#[test]
fn a_failed_run_keeps_the_output_of_its_helpers_and_names_those_that_were_stopped() {
    let place = Place::new();
    let server = place.start();
    let api = server.api();
    let command = "exec > >(sleep 0.3; tee job.log) 2>&1; echo why it failed; exit 1";
    let run = start(&api, &api.create(json!({"name": "tee", "shell": "/bin/bash", "command": command, "kill_grace_s": 600})));
    assert_eq!(api.wait_ended(&run).state, "failed");
    assert_eq!((api.output(&run).as_str(), error_of(&api, &run).as_str()), ("why it failed\n", ""));
    assert_eq!(std::fs::read_to_string(place.path("job.log")).unwrap(), "why it failed\n");

    let run = start(&api, &api.create(json!({"name": "left", "command": "sleep 1000 & echo $!; exit 1", "kill_grace_s": 1})));
    assert_eq!(api.wait_ended(&run).state, "failed");
    let error = error_of(&api, &run);
    assert!(error.contains(&format!("(process {})", api.output(&run).trim())), "{error}");
}

/// Copies a program into the place, as a setuid program of root.
fn setuid_copy(place: &Place, program: &str) -> String {
    let flags = rustix::fs::statvfs(place.as_ref()).unwrap().f_flag;
    let is_forbidden = flags.contains(rustix::fs::StatVfsMountFlags::NOSUID) || rustix::thread::no_new_privs().unwrap();
    assert!(rustix::process::geteuid().is_root() && !is_forbidden, "this test needs root, and a temporary directory that allows setuid");
    // Only the group of the user `nobody` can start it.
    let copy = place.path(program);
    std::fs::copy(format!("/usr/bin/{program}"), &copy).unwrap();
    std::os::unix::fs::chown(&copy, Some(0), Some(65_534)).unwrap();
    std::fs::set_permissions(&copy, std::fs::Permissions::from_mode(0o4750)).unwrap();
    copy.display().to_string()
}

/// Kills a process of root that a test has started.
struct OfRoot(Pid);

impl Drop for OfRoot {
    fn drop(&mut self) {
        let _ = kill_process(self.0, Signal::KILL);
    }
}

/// Starts a run whose process becomes root entirely, as with sudo, and cancels it. Returns the run, the process, and its name.
fn cancel_root(api: &Api, setpriv: &str, name: &str, lost_after_s: u32) -> (String, OfRoot, String) {
    let command = format!("timeout 1000 {setpriv} --reuid 0 sh -c 'echo $$; exec sleep 1000'; :");
    let run = start(api, &api.create(json!({"name": name, "command": command, "kill_grace_s": 0, "lost_after_s": lost_after_s})));
    let pid: i32 = eventually("it is root", || api.output(&run).trim().parse().ok());
    let process = OfRoot(Pid::from_raw(pid).unwrap());
    api.call("POST", &format!("/runs/{run}/cancel"), &[], None).expect(202);
    (run, process, format!("`sleep` (process {pid})"))
}

#[test]
#[ignore = "needs root"]
fn a_process_of_root_is_named_and_holds_only_its_run_and_no_restart() {
    let place = Place::of_ordinary_user();
    let setpriv = setuid_copy(&place, "setpriv");
    let mut server = place.start_with(&["--slots", "1"], &[]);
    let api = server.api();
    let trouble = |api: &Api| {
        let troubles = api.get("/cluster").json()["troubles"].as_array().unwrap().clone();
        troubles.into_iter().find(|trouble| trouble["code"] == "process_unkillable").map(|trouble| trouble.to_string())
    };
    let (run, process, name) = cancel_root(&api, &setpriv, "waits", 3_600);
    let said = eventually("it is a trouble", || trouble(&api));
    assert!(said.contains(&name) && said.contains(&run) && error_of(&api, &run).contains(&name), "{said}");
    assert_eq!(api.wait_ended(&start(&api, &api.create_manual("other", "true"))).state, "succeeded");
    assert_eq!(api.get(&format!("/runs/{run}")).json()["state"], "running");
    drop(process);
    assert_eq!(api.wait_ended(&run).state, "cancelled");
    assert!(error_of(&api, &run).contains(&name) && trouble(&api).is_none());

    let (run, _process, name) = cancel_root(&api, &setpriv, "gives up", 1);
    assert_eq!(api.wait_ended(&run).state, "cancelled");
    assert!(error_of(&api, &run).contains(&format!("{name}, which may still run")));

    for is_crash in [false, true] {
        let (run, _process, name) = cancel_root(&server.api(), &setpriv, &format!("restart {is_crash}"), 3_600);
        eventually("it is a trouble", || trouble(&server.api()));
        server.signal(if is_crash { Signal::KILL } else { Signal::TERM });
        server.wait_exit();
        server = place.start();
        server.api().wait_ended(&run);
        let error = error_of(&server.api(), &run);
        assert!(error.contains(&name), "{error}");
    }
}

#[test]
#[ignore = "needs root"]
fn flags_and_variables_decide_whether_setuid_programs_work() {
    let user_of = |place: &Place, flags: &[&str], variable: &str| {
        let id = setuid_copy(place, "id");
        let server = place.start_with(flags, &[("CHRONO_FLOW_HTTP_OPEN", "true"), (variable, "true")]);
        let api = server.api();
        let run = start(&api, &api.create_manual("id", &format!("{id} -un")));
        api.wait_ended(&run);
        api.output(&run)
    };
    assert_eq!(user_of(&Place::of_ordinary_user(), &[], "OTHER"), "root\n");
    assert_eq!(user_of(&Place::of_ordinary_user(), &["--no-new-privileges"], "OTHER"), "nobody\n");
    for (variable, expected) in [("OTHER", "nobody\n"), ("CHRONO_FLOW_ALLOW_SETUID", "root\n")] {
        let place = Place::owned_by(1);
        std::fs::set_permissions(&place, std::fs::Permissions::from_mode(0o755)).unwrap();
        assert_eq!(user_of(&place, &["--run-as", "/=nobody"], variable), expected);
    }
}

#[test]
fn a_script_stays_for_its_daemon_and_is_no_part_of_a_node_project() {
    let place = Place::new();
    let server = place.start();
    let api = server.api();
    let command = r#"[ $# = 1 ] && { cat "${0%/*}/package.json" > seen; exit; }
        echo "$0"; setsid sh -c 'until [ -e go ]; do sleep 0.05; done; sh "$0" again' "$0" >/dev/null 2>&1 &"#;
    let run = start(&api, &api.create(json!({"name": "daemon", "shell": "/bin/sh -e", "command": command})));
    assert_eq!(api.wait_ended(&run).state, "succeeded");
    std::fs::write(place.path("go"), "").unwrap();
    eventually("the daemon runs the script", || std::fs::read_to_string(place.path("seen")).ok().filter(|text| text == "{}"));
    let script = std::path::PathBuf::from(api.output(&run).trim());
    eventually("the script ends with the daemon", || (!script.exists()).then_some(()));
}
