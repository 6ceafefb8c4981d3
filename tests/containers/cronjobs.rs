//! An imported CronJob gives the Pod that Kubernetes makes of it, or the import names the difference.
//!
//! `CHRONO_FLOW_CRONJOBS` names a file with other CronJobs. They must be in the namespace `cronjobs`, and their Pods need not start.

use std::collections::BTreeSet;
use std::fs;

use serde_json::{Value, json};

use chrono_flow_test_support::examples::bash;
use chrono_flow_test_support::server::Place;

use crate::sandbox::{Backend, Sandbox, inside, until};

const PODS: &str = "/api/v1/namespaces/cronjobs/pods";
const TOKEN_VOLUME: &str = "kube-api-access-";
/// The places at which the Pods may differ, if the notes of the job have these words.
const NOTED: &[(&str, &str)] = &[
    ("/spec/restartPolicy", "`restartPolicy` is `Never`"),
    ("/spec/activeDeadlineSeconds", "a longer `activeDeadlineSeconds`"),
    ("/spec/terminationGracePeriodSeconds", "`kill_grace_s`"),
    ("/spec/automountServiceAccountToken", "gets no token"),
    ("/has_token", "gets no token"),
    ("/spec/containers/0/image", "the full name of the image"),
    ("/spec/containers/0/imagePullPolicy", "`imagePullPolicy` is"),
    ("/spec/containers/0/terminationMessagePath", "termination message"),
    ("/spec/containers/0/terminationMessagePolicy", "`terminationMessagePolicy`"),
];

#[test]
#[ignore = "needs root and Kubernetes"]
fn an_imported_cron_job_gives_the_same_pod_or_names_the_difference() {
    inside(Backend::Kubernetes, |sandbox| {
        let file = fs::canonicalize(std::env::var("CHRONO_FLOW_CRONJOBS").unwrap_or("tests/containers/cronjobs.yaml".into())).unwrap();
        let place = Place::new();
        let documents = bash(place.as_ref(), &format!("chrono-flow import kubernetes --pod-templates templates {file:?} | tee jobs.yaml"));
        let mut env = sandbox.worker_env("cronjobs");
        env.push(("CHRONO_FLOW_POD_TEMPLATES", place.path("templates").display().to_string()));
        let server = place.start_with(&[], &Vec::from_iter(env.iter().map(|(name, value)| (*name, value.as_str()))));
        let api = server.api();
        sandbox.sh(&format!("kubectl create -n cronjobs -f {file:?}"));
        bash(place.as_ref(), &format!("CHRONO_FLOW_SERVER=http://{} chrono-flow apply -f jobs.yaml", server.address()));

        let jobs = api.get("/jobs").json().as_array().unwrap().clone();
        assert_eq!(jobs.len(), sandbox.get("/apis/batch/v1/namespaces/cronjobs/cronjobs")["items"].as_array().unwrap().len());
        for job in &jobs {
            let name = job["container"]["template"].as_str().unwrap();
            sandbox.sh(&format!("kubectl create job -n cronjobs {name} --from cronjob/{name}"));
            let theirs = until("the Pod of the Job", || pod(sandbox, &format!("job-name={name}")));
            let run = api.run_now(job, None)["id"].as_str().unwrap().to_owned();
            let go_on = || {
                let run = api.get(&format!("/runs/{run}")).json();
                assert!(run["finished_at"].is_null(), "{run}");
            };
            let ours = until("the Pod of the run", || {
                go_on();
                pod(sandbox, &format!("chrono-flow/run={run}"))
            });

            let notes = documents.split("\n---\n").find(|text| text.contains(&format!("template: {name}\n"))).unwrap();
            for (pointer, values) in differences("", &comparable(&theirs), &comparable(&ours)) {
                println!("{name}: {pointer}: {values}");
                assert!(NOTED.iter().any(|(known, words)| *known == pointer && notes.contains(words)), "no note names this:\n{notes}");
            }
            if job["labels"]["prints"] == "yes" {
                let whole = |text: String| text.trim_end().strip_suffix("\nend").map(str::to_owned);
                let printed = until("the output of the run", || {
                    go_on();
                    whole(api.output(&run))
                });
                let logs = format!("kubectl logs -n cronjobs job/{name}");
                assert_eq!(printed, until("the log of the Job", || whole(sandbox.try_sh(&logs, "").ok()?)));
            }
        }
    });
}

fn pod(sandbox: &Sandbox, label: &str) -> Option<Value> {
    sandbox.get(&format!("{PODS}?labelSelector={label}"))["items"].get(0).cloned()
}

/// A Pod without the names of its Job or its run, and without the parts that differ between any two Pods.
fn comparable(pod: &Value) -> Value {
    let pairs = |field: &str| {
        let is_of_owner = |key: &str| key.starts_with("chrono-flow/") || key.ends_with("job-name") || key.ends_with("controller-uid");
        Value::from_iter(pod["metadata"][field].as_object().cloned().into_iter().flatten().filter(|(key, _)| !is_of_owner(key)))
    };
    let mut spec = pod["spec"].clone();
    let has_token = spec["volumes"].to_string().contains(TOKEN_VOLUME);
    spec["nodeName"].take();
    remove_named(&mut spec["volumes"], TOKEN_VOLUME);
    for list in ["containers", "initContainers"] {
        spec[list].as_array_mut().into_iter().flatten().for_each(|container| remove_named(&mut container["volumeMounts"], TOKEN_VOLUME));
    }
    // The outputs show that the order of the variables and the escapes of `$` keep their meaning.
    let first = &mut spec["containers"][0];
    remove_named(&mut first["env"], "CHRONO_FLOW_");
    remove_named(&mut first["env"], "TRACEPARENT");
    first["env"].as_array_mut().unwrap().sort_by_key(|variable| variable["name"].to_string());
    let mut text = Vec::from_iter(first.to_string().chars());
    text.dedup_by(|one, other| *one == '$' && *other == '$');
    *first = serde_json::from_str(&String::from_iter(text)).unwrap();
    if let Some(limit) = first.pointer_mut("/resources/limits/memory") {
        *limit = in_bytes(limit.as_str().unwrap()).into();
    }
    if let Some(request) = first.pointer_mut("/resources/requests/memory") {
        *request = in_bytes(request.as_str().unwrap()).into();
    }
    json!({"labels": pairs("labels"), "annotations": pairs("annotations"), "has_token": has_token, "spec": spec})
}

fn remove_named(list: &mut Value, prefix: &str) {
    *list = list.as_array().into_iter().flatten().filter(|item| !item["name"].as_str().unwrap().starts_with(prefix)).cloned().collect();
}

fn in_bytes(amount: &str) -> f64 {
    let units = [("Ki", 1_024.0), ("Mi", 1_048_576.0), ("Gi", 1_073_741_824.0), ("m", 1e-3), ("k", 1e3), ("M", 1e6), ("G", 1e9), ("", 1.0)];
    units.iter().find_map(|(unit, factor)| Some(amount.strip_suffix(unit)?.parse::<f64>().ok()? * factor)).unwrap()
}

/// The pointers to the values that differ, each with both values.
fn differences(pointer: &str, theirs: &Value, ours: &Value) -> Vec<(String, String)> {
    match (theirs, ours) {
        _ if theirs == ours => Vec::new(),
        (Value::Object(one), Value::Object(other)) => {
            let keys = BTreeSet::from_iter(one.keys().chain(other.keys()));
            keys.into_iter().flat_map(|key| differences(&format!("{pointer}/{key}"), &theirs[key], &ours[key])).collect()
        }
        (Value::Array(one), Value::Array(other)) if one.len() == other.len() => {
            (0..one.len()).flat_map(|index| differences(&format!("{pointer}/{index}"), &one[index], &other[index])).collect()
        }
        _ => vec![(pointer.to_owned(), format!("{theirs} -> {ours}"))],
    }
}
