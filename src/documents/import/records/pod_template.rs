//! Converts the pod of a Kubernetes CronJob to `container` and a Pod template.
//!
//! The job takes the settings that it has fields for, and the template keeps all others. A worker joins them to the Pod that Kubernetes
//! would make. Each difference gets a note.

use std::collections::{HashMap, HashSet};

use serde_json::{Map, Value, json};

use super::pod::{self, expand};
use super::reader::{Node, flag};
use crate::import::carried::Carried;
use crate::import::units;
use chrono_flow_model::containers::{DEFAULT_REGISTRY, Image, as_kubectl_reads};
use chrono_flow_model::limits;

/// `template` is that of the Job, with `metadata` and `spec`.
pub fn set(job: &mut Carried, template: &Node, namespace: Option<String>) {
    let pod = template.get("spec");
    pod::set_times(job, &pod);
    note_end(job, &pod);
    let containers = pod.get("containers").required().items();
    for container in containers.iter().chain(&pod.get("initContainers").items()) {
        let privileged = container.get("securityContext").get("privileged");
        if privileged.peek().and_then(|text| flag(&text)) == Some(true) {
            privileged
                .refuse::<()>("workers start no privileged container. Keep the CronJob, or give it only the `capabilities` that it needs");
        }
    }
    let Some((first, others)) = containers.split_first() else { return };
    set_container(job, first);
    for other in others {
        job.note("The run ends with the first container. The others are then stopped, and their failures and output go unseen.");
        other.remark("the run ends with the first container. If this one must succeed, make it an init container or a job of its own");
    }

    // kubectl prints the account under its old name too.
    let account = pod.get("serviceAccountName").text().or(pod.get("serviceAccount").text());
    let mut spec = pod.take_rest();
    if let (Some(account), Some(spec)) = (account, spec.as_object_mut()) {
        spec.shift_insert(0, "serviceAccountName".into(), account.into());
    }
    as_kubectl_reads(&mut spec);
    note_access(job, &spec);
    let metadata = metadata(job, &template.get("metadata"), namespace);
    job.pod_template = Some(json!({"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": spec}));
}

fn metadata(job: &mut Carried, metadata: &Node, namespace: Option<String>) -> Map<String, Value> {
    job.note("The Pod has no Job, and no label `job-name`.");
    job.note("The worker sets its name and its termination message, and adds labels, TRACEPARENT and CHRONO_FLOW_….");
    if namespace.is_none() {
        job.note("The CronJob names no namespace, so the Pod runs in that of the worker (--pod-namespace).");
    }
    // Kubernetes ignores these too.
    metadata.dismiss_keys(&["name", "namespace", "creationTimestamp"]);
    let mut kept = Map::from_iter(namespace.map(|name| ("namespace".to_owned(), name.into())));
    for field in ["labels", "annotations"] {
        for (name, value) in metadata.get(field).entries() {
            kept.entry(field).or_insert(Value::Null)[name] = value.text().unwrap_or_default().into();
        }
    }
    kept
}

fn note_end(job: &mut Carried, pod: &Node) {
    if pod.get("restartPolicy").word(&["OnFailure", "Never"]) == Some("OnFailure") {
        job.note("`restartPolicy` is `Never`. Each retry is a new Pod, so init containers run again, and an `emptyDir` starts empty.");
    }
    if job.fields.contains_key("timeout_s") {
        job.note("`timeout_s` begins after the pull and the init containers. So the Pod gets a longer `activeDeadlineSeconds`.");
    }
    if job.fields["kill_grace_s"] == 0 {
        job.note("With a `kill_grace_s` of 0, the Pod still has a grace period of 1 s.");
    }
    if !pod.get("initContainers").is_empty() {
        job.note("Init containers count towards --container-start-s of the worker. The run does not keep their output.");
    }
}

fn note_access(job: &mut Carried, spec: &Value) {
    if spec["serviceAccountName"].is_null() && spec["automountServiceAccountToken"].is_null() {
        job.note("The Pod gets no token of the account `default`. If it needs one, set `automountServiceAccountToken` in the template.");
    }
    let has_host_path = spec["volumes"].as_array().into_iter().flatten().any(|volume| volume["hostPath"].is_object());
    if has_host_path || ["hostNetwork", "hostPID", "hostIPC"].iter().any(|name| spec[name] == true) {
        job.note("The template reaches files, processes or the network of the node. So can everybody who may use it.");
    }
}

fn set_container(job: &mut Carried, container: &Node) {
    container.get("name").required();
    let mut field = image(job, container);
    let variables = container.get("env").items();
    let names = Vec::from_iter(variables.iter().map(|variable| variable.get("name").required().peek().unwrap_or_default()));
    set_variables(job, &variables, &names);

    // `$(date)` is for a shell. A name in capitals can also be the address of a Service.
    let names: HashSet<&str> = names.iter().map(String::as_str).collect();
    let has_unknown_names = !container.get("envFrom").is_empty();
    let may_be_set = |name: &String| names.contains(&**name) || pod::is_in_capitals(name) || has_unknown_names && !name.contains(' ');
    let command = container.get("command").items();
    let arguments = container.get("args").items();
    if command.iter().chain(&arguments).any(|word| references(word).iter().any(may_be_set)) {
        job.note("`command` and `args` stay in the template, because Kubernetes replaces `$(NAME)` only there.");
    } else {
        if !command.is_empty() {
            job.set("exec", Value::from_iter(command.iter().map(literal)));
        }
        if !arguments.is_empty() {
            field["args"] = arguments.iter().map(literal).collect();
        }
    }
    job.set("container", field);
    set_limits(job, &container.get("resources").get("limits"));
    let folder = container.get("workingDir");
    if folder.peek().is_some_and(|path| path.starts_with('/')) {
        job.set("working_dir", folder.text());
    }
    for (name, default) in [("terminationMessagePath", "/dev/termination-log"), ("terminationMessagePolicy", "File")] {
        if container.get(name).text().is_some_and(|value| value != default) {
            job.note(format!("`{name}` is left out, because the termination message carries the values for later steps."));
        }
    }
}

/// The field `container` with `image` and `pull`.
fn image(job: &mut Carried, container: &Node) -> Value {
    let name = container.get("image").required().text().unwrap_or_default();
    let image = Image::parse(&name).ok();
    if let Some(image) = image.as_ref().filter(|image| image.registry == DEFAULT_REGISTRY && !name.starts_with(DEFAULT_REGISTRY)) {
        job.note(format!("The Pod has the full name of the image, {image}."));
    }
    let is_latest = name.contains(":latest@") || image.as_ref().is_some_and(|image| image.version() == "latest");
    let default = if is_latest { "Always" } else { "IfNotPresent" };
    let policy = container.get("imagePullPolicy").word(&["Always", "IfNotPresent", "Never"]).unwrap_or(default);
    match policy {
        _ if image.is_some_and(|image| image.is_local()) => job.note("`imagePullPolicy` is `Never` for the images of `localhost/`."),
        "IfNotPresent" => job.note("`imagePullPolicy` is `Always` until the registry has accepted a pull, so the image must be there."),
        "Never" => job.note("`pull: never` needs an --allow-image of the worker that names this image."),
        _ => {}
    }
    if policy == "IfNotPresent" { json!({"image": name}) } else { json!({"image": name, "pull": policy.to_lowercase()}) }
}

/// Moves plain values to the job. Its variables come first in the Pod, so a variable stays if its position matters.
fn set_variables(job: &mut Carried, variables: &[Node], names: &[String]) {
    let mut counts = HashMap::<&str, usize>::new();
    names.iter().for_each(|name| *counts.entry(name).or_default() += 1);
    let mut named_earlier = HashSet::new();
    let mut env = Map::new();
    for (variable, name) in variables.iter().zip(names) {
        let source = variable.get("valueFrom");
        let named = references(&variable.get("value"));
        if source.is_empty() && named.is_empty() && counts[&**name] == 1 && !named_earlier.contains(name) {
            variable.dismiss_keys(&["name", "valueFrom"]);
            env.insert(name.clone(), literal(&variable.get("value")).into());
            variable.report_the_rest();
            variable.dismiss();
        }
        named_earlier.extend(named);
        let path = source.get("fieldRef").get("fieldPath").peek().unwrap_or_default();
        if ["job-name']", "controller-uid']", "job-completion-index']"].iter().any(|label| path.ends_with(label)) {
            source.remark(format!("{name} will be empty, because the Pod has no Job. CHRONO_FLOW_RUN_ID names the run"));
        }
    }
    if !env.is_empty() {
        job.set("env", env);
    }
}

/// A limit that a job can't have stays in the template.
fn set_limits(job: &mut Carried, of_container: &Node) {
    let cpu = of_container.get("cpu");
    if let Some(cores) = units::cores(&cpu.peek().into()).filter(|cores| cores.as_f64() >= Some(limits::CORES_MIN)) {
        job.set("cpu_max", cores);
        cpu.dismiss();
    }
    let memory = of_container.get("memory");
    // Kubernetes rounds `0.1Gi` up. One byte less could be below the request.
    let exact = units::quantity(&memory.peek().into()).filter(|bytes| bytes.fract() == 0.0);
    if let Some(bytes) = exact.map(|bytes| bytes as u64).filter(|bytes| *bytes >= limits::MEMORY_MAX_BYTES_MIN) {
        job.set("memory_max_bytes", bytes);
        memory.dismiss();
    }
}

/// The names in the `$(NAME)` of a text.
fn references(node: &Node) -> Vec<String> {
    let mut names = Vec::new();
    expand(&node.peek().unwrap_or_default(), |name| {
        names.push(name.to_owned());
        None
    });
    names
}

/// Takes a text whose references have no values.
fn literal(node: &Node) -> String {
    expand(&node.text().unwrap_or_default(), |_| None)
}
