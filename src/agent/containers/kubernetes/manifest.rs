//! The Pod and the Secret of a run. Pure.

use std::collections::BTreeMap;

use base64::prelude::{BASE64_STANDARD, Engine};
use serde_json::{Value, json};

use crate::containers::plan::{ContainerPlan, FAIL_AFTER_MEMORY_KILL, FIRST_LINE, JOB_LABEL, Variable, last_line, values_path};
use crate::containers::registry;
use chrono_flow_model::Pull;

use super::status::{CONTAINER_ANNOTATION, items};

/// It always comes from the Secret, so that a Pod can't start after its Secret is deleted.
const GATE_VARIABLE: &str = "CHRONO_FLOW_RUN_ID";
const VARIABLE_KEY: &str = "env.";
const SCRIPT_KEY: &str = "script";
const SCRIPT_VOLUME: &str = "chrono-flow-script";

fn is_in_secret(variable: &Variable) -> bool {
    variable.is_secret || variable.name == GATE_VARIABLE
}

pub fn secret(plan: &ContainerPlan) -> Value {
    let mut secret = json!({"apiVersion": "v1", "kind": "Secret", "metadata": {"name": plan.place.name, "labels": plan.labels()}});
    for variable in plan.env.iter().filter(|variable| is_in_secret(variable)) {
        secret["stringData"][format!("{VARIABLE_KEY}{}", variable.name)] = json!(variable.value);
    }
    if let Some((_, text)) = plan.script() {
        secret["stringData"][SCRIPT_KEY] = json!(text);
    }
    if let Some(login) = &plan.login {
        let config = json!({"auths": {&plan.image.registry: {"username": login.user, "password": login.password}}});
        secret["type"] = json!("kubernetes.io/dockerconfigjson");
        secret["stringData"][".dockerconfigjson"] = json!(config.to_string());
    }
    secret
}

/// The variables in a Secret that the server returns.
pub fn variables(secret: &Value) -> BTreeMap<String, String> {
    let decode = |value: &Value| String::from_utf8(BASE64_STANDARD.decode(value.as_str()?).ok()?).ok();
    let all = secret["data"].as_object().into_iter().flatten();
    all.filter_map(|(key, value)| Some((key.strip_prefix(VARIABLE_KEY)?.to_owned(), decode(value)?))).collect()
}

/// Fills in a checked template.
pub fn pod(mut pod: Value, plan: &ContainerPlan, start_s: u64) -> Result<Value, String> {
    let job = &plan.launch.spec;
    let name = &plan.place.name;
    let spec = &mut pod["spec"];
    fill_container(&mut spec["containers"][0], plan)?;
    spec["restartPolicy"] = json!("Never");
    // With 0, each deletion would be a forced one, which leaves no proof of the end.
    spec["terminationGracePeriodSeconds"] = json!(job.kill_grace_s.max(1));
    if let Some(timeout_s) = job.timeout_s {
        // This acts only while the worker is away. It includes the pull.
        let of_template = spec["activeDeadlineSeconds"].as_u64().unwrap_or(u64::MAX);
        spec["activeDeadlineSeconds"] = json!(of_template.min(u64::from(timeout_s) + start_s));
    }
    if ["serviceAccountName", "serviceAccount", "automountServiceAccountToken"].iter().all(|field| spec[field].is_null()) {
        spec["automountServiceAccountToken"] = json!(false);
    }
    if plan.login.is_some() {
        push(&mut spec["imagePullSecrets"], json!({"name": name}));
    }
    if let Some((path, _)) = plan.script() {
        let source = json!({"secretName": name, "items": [{"key": SCRIPT_KEY, "path": SCRIPT_KEY, "mode": 0o555}]});
        push(&mut spec["volumes"], json!({"name": SCRIPT_VOLUME, "secret": source}));
        push(&mut spec["containers"][0]["volumeMounts"], json!({"name": SCRIPT_VOLUME, "mountPath": path, "subPath": SCRIPT_KEY}));
    }
    let container = spec["containers"][0]["name"].clone();
    let metadata = &mut pod["metadata"];
    metadata["name"] = json!(name);
    metadata["annotations"][JOB_LABEL] = json!(job.name);
    metadata["annotations"][CONTAINER_ANNOTATION] = container;
    for (label, value) in plan.labels() {
        metadata["labels"][label] = json!(value);
    }
    Ok(pod)
}

fn fill_container(container: &mut Value, plan: &ContainerPlan) -> Result<(), String> {
    let job = &plan.launch.spec;
    if container["name"].is_null() {
        container["name"] = json!("job");
    }
    container["image"] = json!(plan.image.to_string());
    container["imagePullPolicy"] = json!(match (plan.container.pull, plan.may_use_cache) {
        _ if plan.image.is_local() => "Never",
        (Pull::Never, true) => "Never",
        (Pull::Never, false) => return Err(registry::not_vouched_for(&plan.image)),
        (Pull::Missing, true) => "IfNotPresent",
        (Pull::Missing, false) | (Pull::Always, _) => "Always",
    });
    // With one pipe, no error message overtakes the first line.
    let prelude = format!("exec 2>&1; echo '{FIRST_LINE}'; {FAIL_AFTER_MEMORY_KILL}");
    if let Some(words) = plan.entry_point(&prelude, &format!("echo '{}'; ", last_line(plan.launch.run).trim_end())) {
        container["command"] = words.iter().map(|word| literal(word)).collect();
        container["args"] = Value::Null;
    }
    if let Some(words) = plan.arguments() {
        container["args"] = words.iter().map(|word| literal(word)).collect();
    }
    if let Some(dir) = &job.working_dir {
        container["workingDir"] = json!(dir);
    }
    if let Some(bytes) = job.memory_max_bytes {
        container["resources"]["limits"]["memory"] = json!(bytes.to_string());
    }
    if let Some(cores) = job.cpu_max {
        container["resources"]["limits"]["cpu"] = json!(format!("{}m", cores.thousandths));
    }
    container["terminationMessagePath"] = json!(values_path());
    container["terminationMessagePolicy"] = json!("File");
    container["env"] = env(plan, &container["env"])?;
    Ok(())
}

/// Those of the job come first, so that the template can refer to them.
fn env(plan: &ContainerPlan, of_template: &Value) -> Result<Value, String> {
    if let Some(twice) = plan.env.iter().find(|variable| items(of_template).any(|other| other["name"] == variable.name.as_str())) {
        return Err(format!("the job and its Pod template both set the variable `{}`. Remove one of them", twice.name));
    }
    let of_job = plan.env.iter().map(|variable| {
        let Variable { name, value, .. } = variable;
        if is_in_secret(variable) {
            json!({"name": name, "valueFrom": {"secretKeyRef": {"name": plan.place.name, "key": format!("{VARIABLE_KEY}{name}")}}})
        } else {
            json!({"name": name, "value": literal(value)})
        }
    });
    Ok(of_job.chain(items(of_template).cloned()).collect())
}

/// The kubelet replaces `$(NAME)` by a variable, and `$$` by `$`.
fn literal(text: &str) -> String {
    text.replace('$', "$$")
}

fn push(list: &mut Value, item: Value) {
    *list = items(list).cloned().chain([item]).collect();
}
