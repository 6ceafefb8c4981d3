//! Scenarios that only Kubernetes has.

use chrono_flow_test_support::api::instant_ms;
use chrono_flow_test_support::wait::now_ms;
use serde_json::json;

use super::jobs::check_whole_or_marked;
use super::scenario::{Scenario, name_of};
use crate::sandbox::{BUSYBOX, NODE, until};

/// More than a kubelet keeps in one file.
const FLOOD: &str = r#"awk 'BEGIN { for (n = 0; n < 11000; n++) printf "%0999d\n", n }'"#;

/// After a forced deletion, the API knows no Pod, but its command lives on for some seconds.
pub fn a_vanished_pod_keeps_its_place_until_it_is_lost(s: &mut Scenario) {
    const LOST_AFTER_S: i64 = 25;
    s.start(&[]);
    let job = s.job("long", json!({"command": s.witness.hold_stubbornly(), "overlap": "queue_one", "lost_after_s": LOST_AFTER_S}));
    let old = s.run(&job);
    s.wait_running(&old);
    let new = s.run(&job);
    let deleted_ms = now_ms();
    s.admin(&format!("delete pod {} --force --wait=false", name_of(&s.objects(&old)[0])));
    s.ends(&old, "lost");
    s.wait_running(&new);
    s.witness.release(&new);
    // Kubernetes rounds its times down to seconds.
    assert!(instant_ms(&s.ends(&new, "succeeded")["started_at"]) >= deleted_ms + (LOST_AFTER_S - 1) * 1000);
}

pub fn a_deleted_pod_fails_even_if_it_exits_with_0(s: &mut Scenario) {
    s.start(&[]);
    let command = format!("trap 'sleep 2; exit 0' TERM; echo begun; {} & wait", s.witness.hold());
    let run = s.run_new("polite", json!({"exec": ["sh", "-c", command], "kill_grace_s": 600}));
    s.wait_running(&run);
    s.wait(&run, "the output is live", |_| s.output(&run) == "begun\n");
    s.admin(&format!("delete pod {} --wait=false", name_of(&s.objects(&run)[0])));
    assert_eq!(s.fails(&run, "its Pod was deleted")["exit_code"], 0);
    assert!(s.output(&run).starts_with("begun\n"));
}

pub fn a_pending_pod_says_why_and_is_given_up(s: &mut Scenario) {
    s.set_template(&s.folder, "nowhere", json!({"nodeSelector": {"disk": "tape"}, "containers": [{"name": "job"}]}));
    s.set_template(&s.folder, "incomplete", json!({"containers": [{"name": "job", "envFrom": [{"secretRef": {"name": "forgotten"}}]}]}));
    s.start(&[]);
    let job = |name| s.job(name, json!({"command": "true", "container": {"template": name}}));
    let nowhere = job("nowhere");
    let [waiting, cancelled, incomplete] = [&nowhere, &nowhere, &job("incomplete")].map(|job| s.run(job));
    let shown = s.wait_error(&waiting, "node affinity/selector");
    let why = s.api.get(&format!("/jobs/{}/explain?at={}", nowhere["id"], shown["scheduled_at"].as_str().unwrap())).text;
    assert!(why.contains("node affinity/selector"), "{why}");
    // `activeDeadlineSeconds` does not end such a Pod.
    s.wait_error(&cancelled, "has no node");
    s.cancel(&cancelled);
    s.wait(&cancelled, "it is cancelled", |shown| shown["reason"] == "requested");
    s.wait_error(&incomplete, "forgotten");
    // Until then, only the newest event has the cause, and each new try of the kubelet hides it for a moment.
    until("the status has the cause", || s.objects(&incomplete)[0]["status"].to_string().contains("forgotten").then_some(()));

    // With this limit from the beginning, a busy machine would end the runs before the checks above.
    s.worker.stop();
    s.start(&[("--container-start-s", "1")]);
    s.fails(&waiting, "has no node");
    s.fails(&incomplete, "forgotten");
}

pub fn a_sidecar_does_not_keep_the_run_open(s: &mut Scenario) {
    // The statuses are sorted by name, so that of the sidecar comes first.
    let sidecar = json!({"name": "a-proxy", "image": BUSYBOX, "command": ["sleep", "3600"]});
    s.set_template(&s.folder, "default", json!({"containers": [{"name": "job"}, sidecar]}));
    s.start(&[]);
    s.set_secret("db", "correct horse");
    let run = s.run_new("main", json!({"command": format!("{}; echo $DB", s.witness.hold()), "env": {"DB": {"secret": "db"}}}));
    s.wait_running(&run);
    let pod = &s.objects(&run)[0];
    assert_eq!(pod["spec"]["containers"][1]["name"], "a-proxy");
    assert_eq!(pod["spec"]["restartPolicy"], "Never");
    assert!(pod["metadata"]["ownerReferences"].is_null() && !pod.to_string().contains("horse"), "{pod}");
    s.witness.release(&run);
    assert_eq!(s.prints(&run), "***\n");
}

pub fn a_new_token_is_used_without_a_restart(s: &mut Scenario) {
    let dir = s.own_account().display().to_string();
    s.admin("create secret generic old-token");
    s.admin(&format!("create token worker --bound-object-kind Secret --bound-object-name old-token >{dir}/token"));
    s.start(&[]);
    s.admin(&format!("create token worker >{dir}/new; cd {dir}; cp token old; mv new token"));
    s.admin("delete secret old-token");
    let ask = format!(r#"cd {dir}; curl -s --cacert ca.crt --oauth2-bearer "$(cat old)" https://{NODE}:6443/api"#);
    until("the old token has expired", || s.sandbox.sh(&ask).contains("Unauthorized").then_some(()));
    s.prints(&s.run_new("later", json!({"command": "true"})));
}

/// Until the new file exists, the kubelet may still undo it.
fn wait_for_rotation(s: &Scenario, run: &str) {
    until("the kubelet rotates the log", || s.sandbox.try_sh(&format!("cd /var/log/pods/*{run}*/*; ls 0.log.* 0.log"), "").ok());
}

pub fn output_that_was_rotated_away_is_marked(s: &mut Scenario) {
    s.start(&[]);
    let run =
        s.run_new("loud", json!({"command": format!("echo first; {}; {FLOOD}; while sleep 1; do echo last; done", s.witness.hold())}));
    s.wait_running(&run);
    s.wait(&run, "the output is live", |_| s.output(&run) == "first\n");
    s.worker.stop();
    s.witness.release(&run);
    wait_for_rotation(s, &run);
    s.start(&[]);
    s.wait(&run, "the output goes on", |_| s.output(&run).ends_with("last\n"));
    s.cancel(&run);
    assert_eq!(s.ends(&run, "cancelled")["output_truncated"], true);
    let output = s.output(&run);
    assert!(output.starts_with("first\n") && output.contains("output may be missing"), "{output:.200}");
}

/// A kubelet goes on with the new file of a log, and does not read the rest of the old one.
pub fn a_rotation_under_the_reader_is_marked(s: &mut Scenario) {
    s.start(&[]);
    let lines = |from, to| format!(r#"awk 'BEGIN {{ for (n = {from}; n < {to}; n++) printf "%0999d\n", n }}'"#);
    let command = format!("{}; {}; {}", lines(0, 11_000), s.witness.hold(), lines(11_000, 11_010));
    let run = s.run_new("loud", json!({"command": command, "max_output_bytes": 64 << 20}));
    s.wait_running(&run);
    wait_for_rotation(s, &run);
    s.witness.release(&run);
    check_whole_or_marked(&s.prints(&run), 11_010);
    assert_eq!(s.show(&run)["output_truncated"], true);
}

/// Without `command`, the log has no first line that the worker could miss.
pub fn a_beginning_that_was_rotated_away_unseen_is_marked(s: &mut Scenario) {
    let dir = s.own_account().display().to_string();
    s.admin("create serviceaccount blind");
    s.admin("create role blind --verb '*' --resource pods,secrets,events");
    let bind = |role| format!("create rolebinding as-{role} --role {role} --serviceaccount {}:blind", s.namespace);
    let [without_logs, with_logs] = ["blind", "worker"].map(bind);
    s.admin(&without_logs);
    s.admin(&format!("create token blind >{dir}/token"));
    s.start(&[]);
    let run = s.run_new("loud", json!({"exec": ["sh", "-c", format!("sleep 10; {FLOOD}; {}; echo last", s.witness.hold())]}));
    s.wait_running(&run);
    wait_for_rotation(s, &run);
    s.admin(&with_logs);
    s.witness.release(&run);
    let output = s.prints(&run);
    assert!(output.starts_with("\n[chrono-flow: output may be missing"), "{output:.200}");
}

/// On a busy node, containerd before 1.7.29 can close a log before it has copied all output.
pub fn an_end_that_the_node_has_lost_is_marked(s: &mut Scenario) {
    s.start(&[]);
    let command = format!("echo kept; {}; printf last", s.witness.hold());
    let [whole, cut] = ["whole", "cut"].map(|name| s.run_new(name, json!({"command": command})));
    s.wait_running(&whole);
    s.wait_running(&cut);
    s.worker.stop();
    s.witness.release(&whole);
    s.witness.release(&cut);
    until("the Pod ends", || (s.objects(&cut)[0]["status"]["phase"] == "Succeeded").then_some(()));
    s.sandbox.sh(&format!("sed -i '/last/,$d' /var/log/pods/*{cut}*/*/0.log"));
    s.start(&[]);
    assert_eq!(s.prints(&whole), "kept\nlast");
    let output = s.prints(&cut);
    assert!(output.starts_with("kept\n\n[chrono-flow: output may be missing"), "{output}");
    assert_eq!(s.show(&cut)["output_truncated"], true);
}

pub fn a_misspelt_field_of_a_template_is_named(s: &mut Scenario) {
    s.set_template(&s.folder, "default", json!({"containers": [{"volumeMount": []}]}));
    s.start(&[]);
    s.fails(&s.run_new("main", json!({"command": "true"})), "volumeMount");
}

pub fn an_evicted_pod_fails(s: &mut Scenario) {
    s.set_template(&s.folder, "default", json!({"containers": [{"resources": {"limits": {"ephemeral-storage": "1Mi"}}}]}));
    s.start(&[]);
    s.fails(&s.run_new("greedy", json!({"command": format!("head -c 5000000 /dev/zero >/tmp/large; {}", s.witness.hold())})), "Evicted");
}

pub fn a_failed_init_container_is_quoted(s: &mut Scenario) {
    let init = json!({"name": "setup", "image": BUSYBOX, "command": ["sh", "-c", "echo no vault >/dev/termination-log; exit 3"]});
    s.set_template(&s.folder, "default", json!({"initContainers": [init]}));
    s.start(&[]);
    s.fails(&s.run_new("main", json!({"command": "true"})), "no vault");
}

pub fn a_pod_that_waits_for_a_volume_can_be_cancelled(s: &mut Scenario) {
    let container = json!({"volumeMounts": [{"name": "keys", "mountPath": "/keys"}]});
    let volume = json!({"name": "keys", "secret": {"secretName": "forgotten"}});
    s.set_template(&s.folder, "default", json!({"containers": [container], "volumes": [volume]}));
    s.start(&[]);
    let run = s.run_new("main", json!({"command": "true"}));
    s.wait_error(&run, "forgotten");
    s.cancel(&run);
    s.ends(&run, "cancelled");
}
