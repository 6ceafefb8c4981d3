//! Scenarios in which the fields of a job work as they do for a command.

use chrono_flow_test_support::program;
use serde_json::{Value, json};

use super::scenario::{LOGIN, Scenario, name_of};
use crate::sandbox::{Backend, until};

/// The output of billing/report, of 1,000 bytes each.
const LINES: usize = 36_000;
/// The shell around a command says this. The report of a back end can come too late.
const KILLED: &str = "the kernel has killed a process for its memory";
const GAP: &str = "output may be missing";

pub fn one_file_runs_unchanged(s: &mut Scenario) {
    s.folder = "billing".into();
    s.invite();
    s.start(&[]);
    s.set_secret("registry", LOGIN);
    s.set_secret("db", "correct horse");
    let file = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/containers/suite/jobs.yaml");
    s.sandbox.sh(&format!("CHRONO_FLOW_SERVER=http://{} {:?} apply -f {file:?}", s.address, program()));
    let [extract, report] = ["extract", "report"].map(|name| s.api.get(&format!("/jobs/by-name/billing/{name}")).expect(200));
    let first = s.api.call("POST", &format!("/jobs/{}/run", extract["id"]), &[], Some(r#"{"flow": true}"#)).expect(202);
    assert_eq!(s.prints(first["id"].as_str().unwrap()), "the password is ***\n");

    let second = until("the step has its turn", || s.api.runs_of(&report).pop()).id;
    let output = s.prints(&second);
    // Only the kubelet rotates logs here.
    assert!(s.is_kubernetes() || !output.contains(GAP));
    assert_eq!(s.show(&second)["output_truncated"], output.contains(GAP));
    assert_eq!(s.show(&second)["output_bytes"], output.len());
    check_whole_or_marked(&output, LINES);
}

/// Lines are missing or cut only beside a mark.
pub fn check_whole_or_marked(output: &str, count: usize) {
    let lines: Vec<&str> = output.lines().collect();
    let mut next = 0;
    let mut is_after_mark = false;
    for (index, line) in lines.iter().enumerate() {
        let around = &lines[index.saturating_sub(1)..lines.len().min(index + 2)];
        let shown = || around.iter().map(|line| (line.len(), line.trim_start_matches('0'))).collect::<Vec<_>>();
        if line.len() == 999 {
            let number: usize = line.parse().unwrap();
            assert!(number == next || number > next && is_after_mark, "expected line {next}: {:?}", shown());
            next = number + 1;
        } else {
            assert!(around.iter().any(|line| line.contains(GAP)), "line {next} is broken: {:?}", shown());
        }
        is_after_mark = line.len() != 999;
    }
    assert!(next == count || is_after_mark, "the lines from {next} on are missing without a mark");
}

pub fn texts_arrive_as_they_are_written(s: &mut Scenario) {
    const TEXT: &str = "$$ $(A) $$(A) ü";
    s.start(&[]);
    let by_exec = json!({"exec": ["sh", "-c", r#"echo "$0|$1|$B|$PWD""#, TEXT], "container": {"args": [TEXT]},
        "env": {"A": "replaced", "B": TEXT}, "working_dir": "/tmp"});
    let by_exec = s.run_new("exec", by_exec);
    let by_shell = s.run_new("shell", json!({"shell": "/bin/awk -f", "command": format!(r#"BEGIN {{ printf "{TEXT}" }}"#)}));
    assert_eq!(s.prints(&by_exec), format!("{TEXT}|{TEXT}|{TEXT}|/tmp\n"));
    assert_eq!(s.prints(&by_shell), TEXT);
}

pub fn each_attempt_has_its_exit_code(s: &mut Scenario) {
    s.start(&[]);
    let command = format!("{}; echo attempt $CHRONO_FLOW_ATTEMPT >&2; exit $((6 + CHRONO_FLOW_ATTEMPT))", s.witness.greet());
    let job = s.job("twice", json!({"command": command, "success_exit_codes": [8], "retry": {"max_attempts": 2, "backoff_s": 0}}));
    let first = s.run(&job);
    let absent = s.run_new("absent", json!({"exec": ["no-such-program"]}));
    assert_eq!(s.ends(&first, "failed")["exit_code"], 7);
    let second = until("the retry exists", || s.api.runs_of(&job).into_iter().find(|run| run.attempt == 2));
    assert_eq!(s.prints(&second.id), "attempt 2\n");
    let said = format!("{} {}", s.ends(&absent, "failed")["error"], s.output(&absent));
    assert!(said.contains("no-such-program") || said.contains("No such file"), "{said}");
}

pub fn too_little_memory_is_named(s: &mut Scenario) {
    s.start(&[]);
    // containerd misses the event if it comes before it watches the container.
    let command = format!("{}; exec dd if=/dev/zero of=/dev/null bs=200M count=1", s.witness.hold());
    let run = s.run_new("greedy", json!({"command": command, "memory_max_bytes": 32 << 20}));
    s.wait_running(&run);
    s.witness.release(&run);
    s.fails(&run, "exceeded `memory_max_bytes`");
}

pub fn a_child_that_is_killed_for_its_memory_is_no_success(s: &mut Scenario) {
    s.start(&[]);
    let command = format!("{}; dd if=/dev/zero bs=200M count=1 | gzip >/dev/null", s.witness.hold());
    let run = s.run_new("greedy", json!({"command": command, "memory_max_bytes": 32 << 20}));
    s.wait_running(&run);
    s.witness.release(&run);
    s.fails(&run, "exceeded `memory_max_bytes`");
    assert!(s.output(&run).contains(KILLED));

    let limits = |mut job: Value| {
        job["memory_max_bytes"] = json!(32 << 20);
        job["max_output_bytes"] = json!(32 << 20);
        job
    };
    let modest = s.job("modest", limits(json!({"command": "echo fits"})));
    assert_eq!(s.prints(&s.run(&modest)), "fits\n");
    let apply = format!("CHRONO_FLOW_SERVER=http://{} {:?} apply -f - 2>&1", s.address, program());
    let applied = s.sandbox.try_sh(&apply, &s.complete("unwatched", limits(json!({"exec": ["true"]}))).to_string()).unwrap();
    let answers = [modest.to_string(), s.job("plain", json!({"exec": ["true"]})).to_string(), applied];
    let are_warned = answers.map(|answer| answer.contains("[back_end_hides]"));
    assert_eq!(are_warned, [false, false, s.sandbox.backend != Backend::Docker]);
}

/// A limit from outside stands for a machine that runs out of memory.
pub fn a_killed_child_counts_also_without_a_limit_of_the_job(s: &mut Scenario) {
    s.start(&[]);
    let run = s.run_new("greedy", json!({"command": format!("{}; dd if=/dev/zero bs=200M count=1 | gzip >/dev/null", s.witness.hold())}));
    s.wait_running(&run);
    s.admin(&format!("update --memory 32m --memory-swap 32m {}", name_of(&s.objects(&run)[0])));
    s.witness.release(&run);
    s.ends(&run, "failed");
    assert!(s.output(&run).contains(KILLED));
}

/// With cgroup v1, rootless Podman accepts a limit, and ignores it.
pub fn a_limit_that_rootless_podman_ignores_is_refused(s: &mut Scenario) {
    let home = format!("/run/rootless-{}", s.namespace);
    s.sandbox.sh(&format!(
        "install -d -o daemon {home}; cd {home}
        HOME={home} XDG_RUNTIME_DIR={home} CONTAINERS_CONF=/dev/null setpriv --reuid daemon --regid daemon --clear-groups \
            podman --storage-driver vfs system service --time 180 unix://{home}/socket >$SANDBOX/log/rootless.log 2>&1 &"
    ));
    s.start(&[("--container-socket", &format!("{home}/socket"))]);
    s.fails(&s.run_new("limited", json!({"command": "true", "memory_max_bytes": 32 << 20})), "can't enforce `memory_max_bytes`");
}
