//! Records as Kubernetes, Dkron and Cronicle return them, with their state and their defaults, and helpers to import them in tests.

use serde_json::{Value, json};

use crate::import::carried::Import;
use chrono_flow_model::input::encoding::Text;

pub type Importer = fn(&str, &Text, &str, &mut Import);

pub const ZONE: &str = "Europe/Rome";
/// The pointer to the pod in [`CRON_JOB`].
pub const POD: &str = "/spec/jobTemplate/spec/template/spec";

pub const CRON_JOB: &str = r#"{"apiVersion": "batch/v1", "kind": "CronJob", "status": {"lastScheduleTime": "2026-01-02T02:00:00Z"},
"metadata": {"name": "report", "namespace": "shop", "labels": {"team": "ops"}, "creationTimestamp": "2026-01-01T00:00:00Z",
  "generation": 1, "resourceVersion": "7", "uid": "0f",
  "annotations": {"kubernetes.io/description": "Sales of the day", "meta.helm.sh/release-name": "shop"}},
"spec": {"schedule": "0 3 */2 * FRI", "timeZone": "Europe/Berlin", "suspend": false, "concurrencyPolicy": "Forbid",
  "startingDeadlineSeconds": 600, "failedJobsHistoryLimit": 1, "successfulJobsHistoryLimit": 3,
  "jobTemplate": {"metadata": {"creationTimestamp": null}, "spec": {"backoffLimit": 2, "activeDeadlineSeconds": 90,
    "template": {"metadata": {"creationTimestamp": null, "labels": {"app": "report"}},
      "spec": {"nodeSelector": {"disk": "ssd"}, "dnsPolicy": "ClusterFirst", "restartPolicy": "OnFailure", "securityContext": {},
        "schedulerName": "default-scheduler", "terminationGracePeriodSeconds": 45, "activeDeadlineSeconds": 60,
        "containers": [{"name": "report", "image": "shop:1", "imagePullPolicy": "IfNotPresent", "workingDir": "/srv",
          "command": ["report"], "args": ["--day", "today"], "resources": {"limits": {"cpu": "500m", "memory": "128Mi"}},
          "terminationMessagePath": "/dev/termination-log", "terminationMessagePolicy": "File",
          "env": [{"name": "A", "value": "1"}, {"name": "PASSWORD", "valueFrom": {"secretKeyRef": {"name": "db", "key": "password"}}}]
}]}}}}}}"#;

pub const DKRON_SHELL: &str = r#"{"id": "backup", "name": "backup", "displayname": "A job", "timezone": "Europe/Berlin",
"schedule": "0 30 2 */2 * FRI", "owner": "Kim", "owner_email": "", "success_count": 4, "error_count": 1, "last_error": null,
"last_success": "2026-01-02T01:30:00Z", "disabled": false, "tags": {"role": "web:1"}, "metadata": {"team": "ops"}, "retries": 2,
"dependent_jobs": null, "parent_job": "", "processors": {}, "concurrency": "forbid", "status": "success", "ephemeral": false,
"next": "2026-01-03T01:30:00Z", "starts_at": null, "expires_at": "2037-01-01T00:00:00Z", "executor": "shell",
"executor_config": {"command": "backup --to 'a b'", "shell": "false", "env": "A=1,B=2", "cwd": "/srv", "timeout": "1m30s",
  "su": "shop", "payload": "eA==", "mem_limit": "512MB"}}"#;

pub const DKRON_HTTP: &str = r#"{"name": "ping", "schedule": "@at 2037-01-01T00:00:00Z", "tags": {}, "executor": "http",
"executor_config": {"url": "https://a.example", "method": "post", "headers": "[\"A: 1\"]", "body": "x", "expectCode": "200,204"}}"#;

/// The lists for [`export`].
pub const CRONICLE: &str = r##"{
"plugins": [{"id": "shellplug", "title": "Shell Script", "enabled": 1, "command": "bin/shell-plugin.js", "username": "admin",
  "modified": 1, "created": 1, "uid": "batch", "cwd": "/srv", "params": [
    {"id": "script", "type": "textarea", "rows": 10, "title": "Script", "value": "#!/bin/sh"},
    {"id": "annotate", "type": "checkbox", "title": "Time stamps", "value": 0}]}],
"categories": [{"id": "general", "title": "General", "enabled": 1, "description": "All", "max_children": 0, "memory_limit": 104857600}],
"schedule": [{"id": "e1", "title": "Night/Report", "enabled": 1, "category": "general", "plugin": "shellplug", "target": "db",
  "params": {"script": "#!/bin/bash\nreport | mail\n", "annotate": 0, "json": 0}, "algo": "random", "notes": "For sales",
  "timing": {"days": [1, 15], "weekdays": [1, 2, 3, 4, 5], "hours": [6], "minutes": [15, 45]}, "timezone": "America/New_York",
  "max_children": 1, "catch_up": 1, "retries": 2, "retry_delay": 30, "timeout": 3600, "multiplex": 0, "stagger": 0, "detached": 0,
  "queue": 0, "queue_max": 1000, "chain": "", "chain_error": "", "notify_success": "", "notify_fail": "", "web_hook": "",
  "cpu_limit": 0, "cpu_sustain": 0, "memory_limit": 0, "memory_sustain": 0, "log_max_size": 0, "modified": 1, "username": "admin"}]}"##;

pub const CRONICLE_URL: &str = r#"{"title": "A ping", "enabled": 1, "plugin": "urlplug", "timing": {"minutes": [0]}, "timeout": 3600,
"params": {"method": "POST", "url": "https://a.example/?e=[event_title]&f[x]=1", "headers": "A: 1", "data": "x", "timeout": "30",
  "follow": 0, "ssl_cert_bypass": 0, "success_match": "", "error_match": ""}}"#;

/// An export of Cronicle with one page for each list.
pub fn export(lists: &Value) -> String {
    let list = |name: &str| {
        let header = json!({"type": "list", "page_size": 50, "first_page": -1, "last_page": -1, "length": 1});
        format!("global/{name} - {header}\nglobal/{name}/-1 - {}\n", json!({"type": "list_page", "items": lists[name]}))
    };
    format!("# Cronicle Data Export v1.0\n{}", ["plugins", "categories", "schedule"].map(list).concat())
}

pub fn parsed(sample: &str) -> Value {
    serde_json::from_str(sample).expect("the sample is JSON")
}

/// A sample with a new or another value at a JSON pointer.
pub fn changed(sample: &str, pointer: &str, value: Value) -> Value {
    let (mut sample, (parent, key)) = (parsed(sample), pointer.rsplit_once('/').expect("it is a pointer"));
    match sample.pointer_mut(pointer) {
        Some(old) => *old = value,
        None => sample.pointer_mut(parent).expect("the parent exists")[key] = value,
    }
    sample
}

pub fn import(read: Importer, text: &str) -> Import {
    let mut import = Import::default();
    read("f", &text.into(), ZONE, &mut import);
    import
}

/// The fields of the only job.
#[track_caller]
pub fn only(import: &Import) -> Value {
    assert_eq!((import.jobs.len(), &import.failed), (1, &Vec::new()));
    import.jobs[0].fields.clone().into()
}

/// The errors and the warnings, each on a line.
pub fn messages(import: &Import) -> String {
    import.failed.iter().chain(&import.lost).map(|(_, message)| format!("{message}\n")).collect()
}
