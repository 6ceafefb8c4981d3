//! Scenarios in which an editor asks for more than the owner of the worker allows.

use std::os::unix::fs::MetadataExt;

use serde_json::{Value, json};

use super::scenario::Scenario;
use crate::sandbox::{BUSYBOX, Backend};

/// The server refuses to save a job with these fields.
#[track_caller]
fn is_invalid(s: &Scenario, fields: Value) {
    s.api.call("POST", "/jobs", &[], Some(&s.complete("invalid", fields).to_string())).expect(422);
}

/// The run fails with this text, and its command never starts.
#[track_caller]
fn is_refused(s: &Scenario, name: &str, container: Value, said: &str) {
    let run = s.run_new(name, json!({"command": s.witness.greet(), "container": container}));
    s.fails(&run, said);
    assert!(!s.witness.has_seen(&run));
}

/// Lets the worker run as `daemon`, and its jobs as `nobody`. Returns the socket or the token, which `daemon` then owns.
fn separate_users(s: &mut Scenario) -> String {
    let key = match s.sandbox.backend {
        Backend::Docker => "/run/docker.sock".to_owned(),
        Backend::Podman => "/run/podman/podman.sock".to_owned(),
        Backend::Kubernetes => s.own_account().join("token").display().to_string(),
    };
    s.sandbox.sh(&format!("mkdir -p {:?}; chown -R daemon: {:?} {key}", s.worker.data_dir(), s.worker.dir()));
    s.worker.add_flag("--run-as", "/=nobody");
    key
}

pub fn a_job_gets_only_the_allowed_images(s: &mut Scenario) {
    let rules = format!("{0}/a={BUSYBOX},{0}/b=127.0.0.1:5001/public/*", s.folder);
    s.start(&[("--allow-image", &rules)]);
    is_refused(s, "b/of-a", json!({}), "--allow-image");
    is_refused(s, "without-rule", json!({}), "--allow-image");
    is_refused(s, "b/beside", json!({"image": "127.0.0.1:5001/private/busybox:1"}), "--allow-image");
    is_invalid(s, json!({"container": {"image": "127.0.0.1:5001/public/../private/busybox:1"}}));
    is_invalid(s, json!({"container": {"privileged": true}}));
    is_invalid(s, json!({"on_worker_lost": "retry"}));

    const CAP_SYS_ADMIN: u64 = 1 << 21;
    let capabilities = s.prints(&s.run_new("a/allowed", json!({"command": "grep CapBnd /proc/self/status | cut -f2"})));
    assert_eq!(u64::from_str_radix(capabilities.trim(), 16).unwrap() & CAP_SYS_ADMIN, 0);
}

pub fn a_command_runs_only_as_a_user_without_the_back_end(s: &mut Scenario) {
    s.start(&[]);
    let plain = s.run_new("plain", json!({"container": null, "command": "true"}));
    s.wait(&plain, "it waits for another worker", |shown| shown["state"] == "queued" && shown.to_string().contains("--run-as"));
    s.cancel(&plain);
    s.worker.stop();
    let key = separate_users(s);
    for user in ["/=root", "/=daemon"] {
        s.worker.set_flag("--run-as", user);
        s.worker.start();
        assert!(!s.worker.wait_exit().success() && s.worker.log_of_life().concat().contains("--run-as"));
    }
    s.worker.set_flag("--run-as", "/=nobody");
    s.start(&[]);
    let run = s.run_new("as-nobody", json!({"container": null, "command": format!("test ! -r {key} && test ! -w {key} && id -un")}));
    assert_eq!(s.prints(&run), "nobody\n");
}

pub fn a_job_gets_only_the_allowed_mounts(s: &mut Scenario) {
    // Everybody can write to /tmp.
    let top = format!("/run/{}", s.namespace);
    s.sandbox.sh(&format!(
        "mkdir -p {top}/{{in,out/below,out-2,private}}; cd {top}
        echo hello >in/file; ln -s ../private in/link; chown -R nobody out in/file"
    ));
    separate_users(s);
    let rules = format!("{0}/a={top}/in:ro,{0}/a={top}/out", s.folder);
    s.start(&[("--allow-mount", &rules)]);
    for (name, mount, said) in [
        ("b/of-a", "out:/out", "--allow-mount"),
        ("a/beside", "out-2:/out", "--allow-mount"),
        ("a/writing", "in:/in", "only for reading"),
        ("a/linked", "in/link:/in:ro", " link"),
        // Another run could replace it by a link after the check.
        ("a/replaceable", "out/below:/out", "out/below"),
    ] {
        is_refused(s, name, json!({"mounts": [format!("{top}/{mount}")]}), said);
    }
    is_invalid(s, json!({"container": {"mounts": [format!("{top}/out/../private:/out")]}}));

    let container = json!({"mounts": [format!("{top}/in:/in:ro"), format!("{top}/out:/out")]});
    s.fails(&s.run_new("a/as-root", json!({"container": container, "command": "true", "user": "root"})), "root");
    // The daemon would write into the mount as root.
    s.fails(&s.run_new("a/inside", json!({"container": container, "command": "true", "working_dir": "/out/new"})), "`working_dir`");
    s.sandbox.sh(&format!("cd {top}; mkdir -p root/.chrono-flow; ln -s /.chrono-flow root/out; make-image localhost/linked:1 root"));
    is_refused(s, "a/by-image", json!({"image": "localhost/linked:1", "mounts": [format!("{top}/out:/out")]}), "takes the place");
    assert_eq!(s.sandbox.sh(&format!("cd {top}/out; stat -c %U .; ls -A")), "nobody\nbelow");

    let command = r#"cp /in/file /out; echo A=1 >"$CHRONO_FLOW_VALUES"; ! touch /in/file"#;
    let output = s.prints(&s.run_new("a/allowed", json!({"container": container, "command": command, "shell": "/bin/sh -e"})));
    assert!(output.contains("Read-only"), "{output}");
    assert_eq!(std::fs::metadata(format!("{top}/out/file")).unwrap().uid().to_string(), s.sandbox.sh("id -u nobody"));
}

pub fn a_job_gets_only_the_allowed_networks(s: &mut Scenario) {
    let network = s.namespace;
    s.admin(&format!("network create --internal {network}"));
    let rules = format!("{0}/a={network},{0}/b=none", s.folder);
    s.start(&[("--allow-network", &rules)]);
    is_refused(s, "a/host", json!({"network": "host"}), "--allow-network");
    is_refused(s, "b/of-a", json!({"network": network}), "--allow-network");
    let addresses = |name, network| s.prints(&s.run_new(name, json!({"command": "ip -o -4 address", "container": {"network": network}})));
    let allowed = addresses("a/allowed", Some(network));
    assert!(allowed.contains("eth0") && !allowed.contains("10.244."), "{allowed}");
    assert!(!addresses("b/cut-off", None).contains("eth0"));
}

pub fn only_a_template_of_the_folder_gives_an_account_or_a_volume(s: &mut Scenario) {
    s.admin("create serviceaccount reporter");
    let folder = format!("{}/a", s.folder);
    let container = json!({"name": "job", "volumeMounts": [{"name": "scratch", "mountPath": "/scratch"}]});
    let spec = json!({"serviceAccountName": "reporter", "volumes": [{"name": "scratch", "emptyDir": {}}], "containers": [container]});
    s.set_template(&folder, "reporter", spec);
    s.set_template(&folder, "mighty", json!({"containers": [{"name": "job", "securityContext": {"privileged": true}}]}));
    s.set_template(&format!("{}/b", s.folder), "unused", json!({}));
    s.start(&[]);
    let command = "for path in /scratch /var/run/secrets/*/*/token; do if test -e $path; then basename $path; fi; done";
    let with = s.run_new("a/below/with", json!({"command": command, "container": {"template": "reporter"}}));
    let without = s.run_new("a/without", json!({"command": command}));
    is_refused(s, "b/of-a", json!({"template": "reporter"}), "reporter");
    is_refused(s, "b/../a/by-name", json!({"template": "reporter"}), "reporter");
    is_refused(s, "a/mighty", json!({"template": "mighty"}), "privileged");
    is_refused(s, "a/mount", json!({"mounts": [format!("{}:/in", s.worker.dir().display())]}), "container.mounts");
    is_refused(s, "a/network", json!({"network": "host"}), "container.network");
    is_invalid(s, json!({"container": {"template": "../a/reporter"}}));
    assert_eq!(s.prints(&with), "scratch\ntoken\n");
    assert_eq!(s.prints(&without), "");
}
