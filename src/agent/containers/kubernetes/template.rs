//! Finds and checks the Pod template of a job. Like a secret, a template serves its folder and all folders below it.

use std::collections::BTreeSet;
use std::io::ErrorKind;
use std::path::Path;

use serde_json::{Value, json};

use chrono_flow_model::containers::as_kubectl_reads;
use chrono_flow_model::input::tree::Documents;
use chrono_flow_model::secrets::places;
use chrono_flow_platform::os::files;

use super::status::items;

const DEFAULT: &str = "default";
const LISTED_MAX: usize = 10_000;
const FILE_BYTES_MAX: usize = 1024 * 1024;
/// The places that `manifest` adds to. The API server checks the others.
const OBJECTS: [&str; 7] = [
    "/metadata",
    "/metadata/labels",
    "/metadata/annotations",
    "/spec",
    "/spec/containers/0",
    "/spec/containers/0/resources",
    "/spec/containers/0/resources/limits",
];
const LISTS: [&str; 5] =
    ["/spec/containers", "/spec/volumes", "/spec/imagePullSecrets", "/spec/containers/0/env", "/spec/containers/0/volumeMounts"];

/// The result has at least one container. Blocks.
pub fn find(dir: Option<&Path>, job: &str, wanted: Option<&str>) -> Result<Value, String> {
    // The names come from the authors of jobs.
    let is_plain = |path: &String| path.split('/').all(|part| !part.is_empty() && !part.starts_with('.'));
    let name = wanted.unwrap_or(DEFAULT);
    let paths = places(job, name).filter(|path| is_plain(path) && !name.contains('/'));
    for file in paths.flat_map(|path| ["yaml", "yml", "json"].map(|extension| format!("{path}.{extension}"))) {
        let Some(dir) = dir else { break };
        if let Some(template) = read(&dir.join(&file), &file)? {
            return Ok(template);
        }
    }
    match wanted {
        Some(name) => Err(format!("the worker does not allow the template `{name}`: --pod-templates has no {name}.yaml for this folder")),
        None => Ok(built_in()),
    }
}

/// `file` is its name in messages.
fn read(path: &Path, file: &str) -> Result<Option<Value>, String> {
    let text = match files::document(path, FILE_BYTES_MAX) {
        Err(error) if matches!(error.kind(), ErrorKind::NotFound | ErrorKind::NotADirectory | ErrorKind::InvalidFilename) => {
            return Ok(None);
        }
        other => other.map_err(|error| format!("can't read the Pod template {file}: {error}"))?,
    };
    let mut documents = Documents::within(FILE_BYTES_MAX);
    documents.add(file, &text);
    match (documents.broken.first(), &documents.read[..]) {
        (Some((place, why)), _) => Err(format!("the Pod template {place} is not valid: {why}")),
        (None, [one]) => checked(Value::Object(one.fields.clone())).map(Some).map_err(|why| format!("the Pod template {file} {why}")),
        (None, _) => Err(format!("the Pod template {file} must have exactly one document")),
    }
}

fn built_in() -> Value {
    let context = json!({"allowPrivilegeEscalation": false, "capabilities": {"drop": ["NET_RAW", "MKNOD"]}});
    json!({"apiVersion": "v1", "kind": "Pod", "spec": {
        "enableServiceLinks": false,
        "securityContext": {"seccompProfile": {"type": "RuntimeDefault"}},
        "containers": [{"securityContext": context}],
    }})
}

fn checked(mut pod: Value) -> Result<Value, String> {
    if pod["apiVersion"] != "v1" || pod["kind"] != "Pod" {
        return Err("needs `apiVersion: v1` and `kind: Pod`".into());
    }
    as_kubectl_reads(&mut pod["spec"]);
    let given = |place: &str| pod.pointer(place).filter(|value| !value.is_null());
    let no_object = OBJECTS.iter().find(|place| given(place).is_some_and(|value| !value.is_object())).map(|place| ("an object", place));
    let no_list = LISTS.iter().find(|place| given(place).is_some_and(|value| !value.is_array())).map(|place| ("a list", place));
    if let Some((kind, place)) = no_object.or(no_list) {
        return Err(format!("needs {kind} at `{}`", place[1..].replace('/', ".")));
    }
    if given("/metadata/namespace").is_some_and(|name| !name.as_str().is_some_and(is_namespace)) {
        return Err("has no valid name at `metadata.namespace`".into());
    }
    if ["/spec/restartPolicy", "/spec/containers/0/restartPolicy"].iter().any(|place| given(place).is_some_and(|policy| policy != "Never"))
        || given("/spec/containers/0/restartPolicyRules").is_some()
    {
        return Err("restarts the command. Remove its `restartPolicy`, and give the job a `retry`".into());
    }
    let is_privileged = |container: &Value| container["securityContext"]["privileged"] == true;
    if items(&pod["spec"]["containers"]).chain(items(&pod["spec"]["initContainers"])).any(is_privileged) {
        return Err("has a `privileged` container, which no job may use".into());
    }
    if items(&pod["spec"]["containers"]).next().is_none() {
        pod["spec"]["containers"] = json!([{}]);
    }
    Ok(pod)
}

/// The namespaces that the templates in a folder name. Blocks.
pub fn namespaces(dir: &Path) -> BTreeSet<String> {
    let mut names = BTreeSet::new();
    let mut paths = vec![dir.to_owned()];
    // The limit ends a circle of links.
    for _ in 0..LISTED_MAX {
        let Some(path) = paths.pop() else { break };
        let entries = path.read_dir().into_iter().flatten().flatten();
        paths.extend(entries.filter(|entry| !entry.file_name().as_encoded_bytes().starts_with(b".")).map(|entry| entry.path()));
        let template = path.is_file().then(|| read(&path, "").ok()?).flatten().unwrap_or_default();
        names.extend(template["metadata"]["namespace"].as_str().map(str::to_owned));
    }
    names
}

pub fn is_namespace(name: &str) -> bool {
    !name.is_empty() && name.chars().all(|c| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '-')
}
