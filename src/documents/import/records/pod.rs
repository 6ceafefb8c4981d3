//! Converts the pod of a Kubernetes CronJob to a command: its first container, with the variables and limits.

use serde_json::{Map, Value, json};

use super::job;
use super::reader::Node;
use crate::import::carried::Carried;
use crate::import::units;
use chrono_flow_model::limits;

const GRACE_S_DEFAULT: u64 = 30;
/// How many bytes all references in a container may add. Values that refer to each other can double in size at each step.
const EXPANDED_BYTES_MAX: usize = 2 * limits::ENV_BYTES_MAX;

const RUN_AS: &str = "To run the job as another user, set `user`";
const WORKERS: &str = "To choose workers, set `worker_selector`";
/// Settings that we don't have, with the alternatives.
const OF_POD: &[(&str, &str)] = &[
    ("initContainers", "Add the commands of the init containers to the job"),
    ("volumes", "Use paths of the worker"),
    ("imagePullSecrets", "If Docker pulls the image, run `docker login` on the workers"),
    ("securityContext", RUN_AS),
    ("affinity", WORKERS),
    ("tolerations", WORKERS),
    ("nodeName", WORKERS),
];
const OF_CONTAINER: &[(&str, &str)] = &[
    ("envFrom", "Add each variable to `env`"),
    ("volumeMounts", "Use paths of the worker"),
    ("lifecycle", "Add the commands of the hooks to the job"),
    ("securityContext", RUN_AS),
];

/// The variables of a container, as far as they are read.
struct Variables {
    env: Map<String, Value>,
    room_bytes: usize,
}

pub fn set(job: &mut Carried, pod: &Node) {
    pod.lose_keys(OF_POD);
    for (name, default) in [("dnsPolicy", "ClusterFirst"), ("schedulerName", "default-scheduler"), ("hostNetwork", "true")] {
        pod.get(name).dismiss_if(default);
    }
    for name in ["automountServiceAccountToken", "enableServiceLinks", "hostNetwork"] {
        pod.get(name).dismiss_if("false");
    }
    // Both policies retry up to `backoffLimit`.
    pod.get("restartPolicy").word(&["OnFailure", "Never"]);
    // kubectl prints the account under its old name too.
    let accounts = ["serviceAccountName", "serviceAccount"].map(|name| pod.get(name));
    accounts.iter().for_each(Node::dismiss);
    if let Some(account) = accounts.iter().find(|account| !account.is_empty() && !account.dismiss_if("default")) {
        account.lose("If the job calls the Kubernetes API, give it credentials in `env`");
    }
    set_times(job, pod);
    let mut selector = Map::new();
    for (name, value) in pod.get("nodeSelector").entries() {
        selector.insert(job::label_name(name, &selector, &value).to_owned(), value.text().unwrap_or_default().into());
    }
    job::select_workers(job, selector);
    if let Some((first, others)) = pod.get("containers").required().items().split_first() {
        set_container(job, first);
        others.iter().for_each(|other| other.warn("it is not converted. A run is one command, that of the first container"));
    }
}

pub fn set_times(job: &mut Carried, pod: &Node) {
    if let Some(deadline) = pod.get("activeDeadlineSeconds").count() {
        job::limit_time(job, deadline);
    }
    let grace = pod.get("terminationGracePeriodSeconds").count().unwrap_or(GRACE_S_DEFAULT);
    job.set_at_most("kill_grace_s", grace, limits::KILL_GRACE_S_MAX);
}

fn set_container(job: &mut Carried, container: &Node) {
    container.lose_keys(OF_CONTAINER);
    container.dismiss_keys(&["name", "terminationMessagePath", "terminationMessagePolicy"]);
    let mut variables = Variables { env: Map::new(), room_bytes: EXPANDED_BYTES_MAX };
    container.get("env").items().iter().for_each(|variable| variables.add(job, variable));
    let [command, arguments]: [Vec<String>; 2] =
        ["command", "args"].map(|name| container.get(name).items().iter().map(|word| variables.expand(word)).collect());
    let (image, folder) = (container.get("image"), container.get("workingDir").text());
    let pull = container.get("imagePullPolicy").word(&["Always", "IfNotPresent", "Never"]);
    let (cores, bytes) = resources(job, &container.get("resources"));
    if command.is_empty() {
        // The program is in the image. The settings are flags, because the fields of a job would apply to the Docker client. The client
        // passes SIGTERM on to process 1 of the container, which ignores it unless it has a handler. `--init` adds such a process.
        let flags = [
            pull.filter(|pull| *pull != "IfNotPresent").map(|pull| format!("--pull={}", pull.to_lowercase())),
            folder.map(|folder| format!("--workdir={folder}")),
            cores.map(|cores| format!("--cpus={cores}")),
            bytes.map(|bytes| format!("--memory={bytes}")),
        ];
        let flags = flags.into_iter().flatten().chain(variables.env.keys().map(|name| format!("--env={name}")));
        let name = image.required().text();
        if name.as_ref().is_some_and(|name| name.starts_with('-')) {
            image.refuse::<()>("the name of an image can't begin with `-`");
        }
        let docker = ["docker", "run", "--rm", "--init"].map(str::to_owned);
        job.set("exec", docker.into_iter().chain(flags).chain(name).chain(arguments).collect::<Value>());
        job.note("Docker runs the program of the image.");
        job.note("A stop sends SIGTERM to the container, but SIGKILL only to the Docker client. The program must end on SIGTERM.");
    } else {
        job.set("exec", [command, arguments].concat());
        if let Some(image) = image.text() {
            job.note(format!("The command runs on the worker, not in the image {image}. Install its programs there."));
        }
        let fields = [("working_dir", folder.map(Value::from)), ("cpu_max", cores), ("memory_max_bytes", bytes.map(Value::from))];
        job.fields.extend(fields.into_iter().filter_map(|(name, value)| Some((name.to_owned(), value?))));
    }
    if !variables.env.is_empty() {
        job.set("env", variables.env);
    }
}

/// The limits for cores and bytes.
fn resources(job: &mut Carried, resources: &Node) -> (Option<Value>, Option<u64>) {
    if !resources.get("requests").is_empty() {
        job.note("`resources.requests` is not converted. Workers don't reserve memory or processor cores for a run.");
    }
    resources.dismiss_keys(&["requests"]);
    // 0 means no limit.
    let limit = |name: &str| Some(resources.get("limits").get(name)).filter(|limit| !limit.dismiss_if("0"));
    let mut cores = limit("cpu").and_then(|cpu| cpu.parsed("cores such as `2` or `500m`", |text| units::cores(&text.into())));
    if cores.as_ref().and_then(Value::as_f64).is_some_and(|cores| cores < limits::CORES_MIN) {
        job.note(format!("The CPU limit is raised to its minimum, {}.", limits::CORES_MIN));
        cores = Some(limits::CORES_MIN.into());
    }
    (cores, limit("memory").and_then(|memory| memory.parsed("a size such as `128Mi`", |text| units::bytes(&text.into()))))
}

impl Variables {
    fn add(&mut self, job: &mut Carried, variable: &Node) {
        let Some(name) = variable.get("name").required().text() else { return };
        let (from, secret) = (variable.get("valueFrom"), variable.get("valueFrom").get("secretKeyRef"));
        if !secret.is_empty() {
            secret.get("optional").lose("A run fails if the file of the secret is missing");
            let file = ["name", "key"].map(|part| secret.get(part).required().text().unwrap_or_default()).join("-");
            job.note(format!("{name} comes from a secret. Put its value into the file `{file}` in the `--secrets-dir` of the workers."));
            self.env.insert(name, json!({"secret": file}));
        } else if from.lose(format!("{name} is missing, because its value came from the cluster. Add it to `env`")) {
            self.env.remove(&name);
        } else {
            let value = self.expand(&variable.get("value"));
            self.env.insert(name, value.into());
        }
    }

    fn expand(&mut self, node: &Node) -> String {
        let mut is_too_large = false;
        let expanded = expand(&node.text().unwrap_or_default(), |name| match self.env.get(name) {
            Some(Value::String(value)) if value.len() > self.room_bytes => {
                is_too_large = true;
                None
            }
            Some(Value::String(value)) => {
                self.room_bytes -= value.len();
                Some(value.clone())
            }
            secret => {
                // `$(date)` is for a shell. A name in capitals can come from `envFrom` or from the cluster.
                if secret.is_some() || is_in_capitals(name) {
                    node.warn(format!("`$({name})` stays, because its value is not known here. In `command`, write `\"${name}\"`"));
                }
                None
            }
        });
        if is_too_large {
            let why = format!("the values of the references are too large; allowed: {EXPANDED_BYTES_MAX} bytes together");
            return node.refuse(why).unwrap_or_default();
        }
        expanded
    }
}

pub fn is_in_capitals(name: &str) -> bool {
    name.chars().all(|c| c.is_ascii_uppercase() || c.is_ascii_digit() || c == '_')
}

/// Replaces `$(NAME)` by its value and `$$` by `$`, as Kubernetes does. A reference without a value stays.
pub fn expand(text: &str, mut value_of: impl FnMut(&str) -> Option<String>) -> String {
    let mut expanded = String::new();
    let mut rest = text;
    // Without this, each `$(` that is never closed would search to the end of the text.
    let unclosed_bytes = text.len() - text.rfind(')').map_or(0, |at| at + 1);
    while let Some((before, after)) = rest.split_once('$') {
        expanded.push_str(before);
        let inside = after.strip_prefix('(').filter(|inside| inside.len() > unclosed_bytes);
        let Some((name, behind)) = inside.and_then(|inside| inside.split_once(')')) else {
            expanded.push('$');
            rest = after.strip_prefix('$').unwrap_or(after);
            continue;
        };
        expanded += &value_of(name).unwrap_or_else(|| format!("$({name})"));
        rest = behind;
    }
    expanded + rest
}
