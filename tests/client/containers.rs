//! `container` in flags, files and pages, and the import of CronJobs as Pods. tests/containers runs such jobs.

use std::fs;

use serde_json::{Value, json};

use crate::examples::blocks;
use crate::flows::has;
use crate::server::Place;
use crate::shell::{Left, Shell};
use crate::teams::Teams;

const PAGE: &str = "docs/from-kubernetes.md";

#[test]
fn a_container_shows_everywhere_and_a_file_or_an_editor_can_remove_it() {
    let teams = Teams::start();
    let admin = teams.admin();
    let shell = &admin.shell;
    shell.ok(&["job", "create", "a", "--container-image", "shop:1", "--container-arg", "--to=b, c", "--container-mount", "/in:/in:ro"]);
    has(&shell.ok(&["job", "show", "a"]), &["image: shop:1", r#"args: ["--to=b, c"]"#]);
    has(&admin.get("/ui/jobs/1").text, &["shop:1", "Arguments", "--to=b, c", "/in:/in:ro"]);
    let run = shell.ok(&["job", "run", "-q", "a"]);
    has(&admin.get(&format!("/ui/runs/{}", run.trim())).text, &["shop:1", "--to=b, c", "--containers"]);

    let apply = |file: &str| shell.run_with_input(&["apply", "-f", "-"], file);
    has(&apply(&shell.ok(&["export"])).out, &["no changes"]);
    has(&apply("{name: b, container: {image: 'shop:1', args: 'a, b'}}").err, &["`container.args`"]);
    let boxed = "{name: b, command: x, container: {image: 'shop:1', network: none}}";
    let created = apply(boxed);
    has(&created.out, &["container.image: shop:1", "container.network: none"]);
    has(&created.err, &["[runs_nowhere]"]);
    has(&apply("{name: b, command: x}").out, &["-> none", "1 changed"]);
    has(&apply(boxed).out, &[r#"container.image: none -> "shop:1""#, "container.network"]);
    let edited = shell.command(&["job", "edit", "b"]).env("VISUAL", "sed -i /^container/,+2d").output().unwrap();
    assert!(shell.json(&["job", "show", "b"])["container"].is_null(), "{edited:?}");
}

#[test]
fn warnings_know_images_and_their_arguments() {
    let cases = json!([
        [{"container": {"image": "a"}}, "stale_image"],
        [{"container": {"image": "a:latest", "pull": "always"}}, ""],
        [{"container": {"image": "localhost/a"}}, ""],
        [{"container": {"image": "a:1", "args": ["--day=$CHRONO_FLOW_DATE"]}}, "not_expanded"],
        [{"container": {"image": "a:1", "args": ["-c", "a.conf", "$(A)"]}, "env": {"A": "1"}}, "not_expanded"],
        [{"container": {"image": "a:1", "args": ["b $A $(date)"]}, "exec": ["sh", "-ec"], "env": {"A": "1"}}, ""],
        [{"container": {"image": "a:1", "args": ["{print $NF}"]}}, ""],
        [{"container": {"image": "curlimages/curl:8", "args": ["-u", "me:hunter2"]}}, "password_in_command"],
        [{"container": {"image": "a:1", "args": ["-phunter2"]}, "exec": ["mysqldump"]}, "password_in_command"],
        [{"container": {"image": "a:1", "args": ["pg_dump | gzip"]}, "exec": ["sh", "-c"]}, "pipe_hides_failure"],
        [{"container": {"image": "a:1"}, "command": "set -o pipefail; pg_dump | gzip"}, ""],
        [{"container": {"image": "a:1"}, "success_exit_codes": [0, 137]}, "kill_hidden"],
        [{"container": {"image": "a:1"}, "idle_exit_codes": [137]}, "kill_hidden"],
        [{"container": {"image": "a:1"}, "success_exit_codes": [0, 137], "memory_max_bytes": "64MiB"}, ""],
        [{"container": {"image": "a:1", "args": ["a; b"]}, "exec": ["sh", "-c"], "memory_max_bytes": "64MiB"}, "kill_hidden"],
        [{"container": {"image": "a:1"}, "command": "a\nb", "shell": "/bin/bash", "memory_max_bytes": "64MiB"}, "kill_hidden"],
        [{"container": {"image": "a:1"}, "command": "a\nb", "shell": "/bin/bash -e", "memory_max_bytes": "64MiB"}, ""],
        [{"container": {"image": "a:1"}, "command": "a\nb", "memory_max_bytes": "64MiB"}, ""],
        [{"container": {"image": "a:1"}, "exec": ["sh", "-c", "set -eu; a; b"], "memory_max_bytes": "64MiB"}, ""],
        [{"container": {"image": "a:1"}, "exec": ["sh", "-c", "date; cd /x; a && b"], "memory_max_bytes": "64MiB"}, ""],
        [{"container": {"image": "a:1"}, "same_worker": true}, "files_not_shared"],
        [{"container": {"image": "a:1", "mounts": ["/a:/a"]}, "same_worker": true}, ""],
    ]);
    for case in cases.as_array().unwrap() {
        let mut job = case[0].clone();
        job["name"] = "a".into();
        let left = Shell::at("http://127.0.0.1:1").run_with_input(&["check", "-f", "-"], &job.to_string());
        let codes: String = left.out.lines().filter_map(|line| line.strip_suffix(']')?.rsplit('[').next()).collect();
        assert!(left.code == 0 && case[1] == codes && !left.out.contains("hunter2"), "{job}: {}", left.out);
    }
}

fn import(place: &Place, input: &str) -> Left {
    let dir = place.path("templates");
    Shell::at("http://127.0.0.1:1").run_with_input(&["import", "kubernetes", "--pod-templates", dir.to_str().unwrap()], input)
}

fn cron_job(namespace: &str, name: &str, pod: Value) -> String {
    let spec = json!({"schedule": "@daily", "jobTemplate": {"spec": {"template": {"spec": pod}}}});
    json!({"kind": "CronJob", "metadata": {"namespace": namespace, "name": name}, "spec": spec}).to_string()
}

#[test]
fn an_import_writes_the_documented_template_and_never_changes_one() {
    let place = Place::new();
    let input = &blocks(PAGE, "kubernetes")[0];
    let file = place.path("templates/shop/report.yaml");
    for _ in 0..2 {
        assert_eq!(import(&place, input).code, 0);
    }
    let refused = import(&place, &input.replace("reporter", "other"));
    assert!(refused.code == 1 && !refused.out.contains("name:"), "{}", refused.out);
    has(&refused.err, &["shop/report.yaml exists with other content"]);
    assert_eq!(fs::read_to_string(file).unwrap(), blocks(PAGE, "yaml")[1]);
}

#[test]
fn a_template_stays_in_its_directory_and_applies_to_no_other_job() {
    let place = Place::new();
    let pod = json!({"containers": [{"name": "a", "image": "a:1"}]});
    let privileged = json!({"containers": pod["containers"], "initContainers": [{"securityContext": {"privileged": "True"}}]});
    for (input, why) in [
        (cron_job("..", "a", pod.clone()), "begins with a dot"),
        (cron_job("a", "a", privileged), "no privileged container"),
        (cron_job("a", "a", json!({"containers": [{"name": "a", "image": "${IMAGE}"}]})), "`container.image`"),
    ] {
        let left = import(&place, &input);
        assert!(left.code == 1 && left.err.contains(why) && !place.path("templates").exists(), "{}", left.err);
    }
    has(&import(&place, &cron_job("a", "default", pod)).out, &["template: default_job"]);
    assert!(place.path("templates/a/default_job.yaml").exists());
}

#[test]
fn an_import_warns_of_work_that_a_pod_would_lose() {
    let job_name = json!({"name": "JOB", "valueFrom": {"fieldRef": {"fieldPath": "metadata.labels['job-name']"}}});
    let first = json!({"name": "a", "image": "a:1", "env": [job_name, {"name": "A", "vaule": "1"}]});
    let left = import(&Place::new(), &cron_job("a", "a", json!({"containers": [first, {"name": "upload", "image": "a:1"}]})));
    has(&left.err, &["containers[1]`: the run ends with the first", "JOB will be empty", "env[1].vaule", "Warnings: 3.", "all editors"]);
}
