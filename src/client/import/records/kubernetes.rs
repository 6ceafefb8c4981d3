//! Imports CronJobs of Kubernetes, from manifests or from the output of `kubectl get cronjobs -A -o yaml`.

use serde_json::{Map, Value, json};

use super::go;
use crate::client::apply::Documents;
use crate::client::import::carried::{Carried, Import};
use crate::client::import::units::{bytes, cores};
use crate::model::limits::ENV_BYTES_MAX;

/// In Kubernetes, a missed run starts even after a long time, unless there is a deadline.
const WINDOW_S_MAX: u64 = 2_678_400;
const BACKOFF_LIMIT_DEFAULT: u64 = 6;

/// Unsupported parts of a pod and a container, with the alternatives.
const OF_POD: &[(&str, &str)] = &[
    ("initContainers", "init containers are not supported"),
    ("volumes", "volumes are not supported. Use paths of the worker instead"),
    ("serviceAccountName", "the service account is not used"),
    ("securityContext", "the security context is not supported. To run the job as another user, set `user`"),
    ("affinity", "affinity is not supported. To choose workers, set `worker_selector`"),
    ("tolerations", "tolerations are not supported"),
];
const OF_CONTAINER: &[(&str, &str)] = &[
    ("envFrom", "envFrom is not supported. Add each variable to `env` instead"),
    ("lifecycle", "lifecycle hooks are not supported"),
    ("securityContext", "the security context of the container is not supported"),
];

pub fn read(path: &str, text: &crate::model::input::encoding::Text, zone: &str, import: &mut Import) {
    let mut documents = Documents::default();
    documents.add(path, text);
    for (place, why) in &documents.broken {
        import.fail(place.to_string(), why.clone());
    }
    for document in documents.read {
        let place = document.place.to_string();
        let object = Value::Object(document.fields);
        let listed = object["items"].as_array().cloned();
        for item in listed.unwrap_or_else(|| vec![object]) {
            match item["kind"].as_str() {
                Some("CronJob") => cron_job(&place, &item, zone, import),
                Some(kind) => import.lose(&place, format!("it is not a CronJob, but a {kind}")),
                None => import.fail(&place, "it is not a CronJob, but a document without `kind`"),
            }
        }
    }
}

fn cron_job(place: &str, item: &Value, zone: &str, import: &mut Import) {
    let (metadata, spec) = (&item["metadata"], &item["spec"]);
    let name = metadata["name"].as_str().unwrap_or("job");
    let full_name = metadata["namespace"].as_str().map_or(name.to_owned(), |namespace| format!("{namespace}/{name}"));
    let mut job = Carried::new(format!("{place}: CronJob {full_name}"), full_name);
    match go::schedule(spec["schedule"].as_str().unwrap_or_default()) {
        Ok(schedule) => job.set("schedule", schedule),
        Err(why) => return import.fail(job.source, why),
    }
    if !crate::schedule::names_zone(job.fields["schedule"].as_str().unwrap_or_default()) {
        job.set("time_zone", spec["timeZone"].as_str().unwrap_or(zone));
    }
    let work = &spec["jobTemplate"]["spec"];
    let pod = &work["template"]["spec"];
    let container = &pod["containers"][0];
    job.set_rules(spec, work);
    let env = job.set_env(container);
    job.set_action(container, &env);
    if let Some(labels) = metadata["labels"].as_object().filter(|labels| !labels.is_empty()) {
        job.set("labels", labels.clone());
    }
    if let Some(nodes) = pod["nodeSelector"].as_object().filter(|nodes| !nodes.is_empty()) {
        job.set("worker_selector", nodes.clone());
        job.note("Start the workers for this job with these labels (`--label`).");
    }
    let is_there = |value: &Value| !value.is_null() && *value != json!({}) && *value != json!([]);
    let mut lost: Vec<&str> = OF_POD.iter().filter(|(name, _)| is_there(&pod[*name])).map(|(_, what)| *what).collect();
    lost.extend(OF_CONTAINER.iter().filter(|(name, _)| is_there(&container[*name])).map(|(_, what)| *what));
    if pod["containers"].as_array().is_some_and(|containers| containers.len() > 1) {
        lost.push("only the first container is converted");
    }
    if ["parallelism", "completions"].iter().any(|name| work[*name].as_u64().is_some_and(|count| count > 1)) {
        lost.push("parallel pods are not supported. A run is one command");
    }
    lost.into_iter().for_each(|what| import.lose(&job.source, what));
    import.jobs.push(job);
}

/// The folder and the limits are flags, because the fields of a job would apply to the Docker client and not to the container.
///
/// The client passes SIGTERM on to process 1 of the container, which ignores it unless it has a handler. With `--init`, process 1 is an
/// init process that passes it on to the program.
fn docker_run(container: &Value, image: &str) -> Vec<Value> {
    let limits = &container["resources"]["limits"];
    let flags = [
        container["workingDir"].as_str().map(|folder| format!("--workdir={folder}")),
        cores(&limits["cpu"]).map(|cores| format!("--cpus={cores}")),
        bytes(&limits["memory"]).map(|bytes| format!("--memory={bytes}")),
    ];
    let flags = flags.iter().flatten().map(String::as_str);
    ["docker", "run", "--rm", "--init"].into_iter().chain(flags).chain([image]).map(Value::from).collect()
}

impl Carried {
    /// Sets the schedule, and the rules for missed and parallel runs.
    fn set_rules(&mut self, spec: &Value, work: &Value) {
        if spec["suspend"] == true {
            self.set("is_enabled", false);
        }
        match spec["concurrencyPolicy"].as_str() {
            Some("Forbid") => {
                self.set("overlap", "queue_one");
                self.note("With `Forbid`, a missed run starts when the previous one has ended. `queue_one` does the same, and `skip` drops the missed run.");
            }
            Some("Replace") => self.set("overlap", "replace"),
            _ => {}
        }
        self.set("catch_up", "last");
        self.set("catch_up_window_s", spec["startingDeadlineSeconds"].as_u64().unwrap_or(WINDOW_S_MAX).min(WINDOW_S_MAX));
        let attempts = self.attempts(work["backoffLimit"].as_u64().unwrap_or(BACKOFF_LIMIT_DEFAULT));
        if attempts > 1 {
            self.set("retry", json!({"max_attempts": attempts, "backoff_s": 10, "max_backoff_s": 360}));
        }
        if let Some(deadline) = work["activeDeadlineSeconds"].as_u64() {
            self.set("timeout_s", deadline);
            self.note("`activeDeadlineSeconds` limits all attempts together. `timeout_s` limits each attempt.");
        }
    }

    fn set_action(&mut self, container: &Value, env: &Map<String, Value>) {
        let [command, arguments] = ["command", "args"].map(|name| {
            let words = container[name].as_array().into_iter().flatten();
            words.map(|word| word.as_str().map_or_else(|| word.clone(), |word| self.expand(word, env).into())).collect::<Vec<Value>>()
        });
        let image = container["image"].as_str().unwrap_or_default().to_owned();
        if command.is_empty() {
            // The program is in the image, so the image must run.
            self.set("exec", docker_run(container, &image).into_iter().chain(arguments).collect::<Vec<_>>());
            self.note("Docker runs the program of the image. To pass a variable from `env`, add `--env NAME` to the command.");
            self.note("A stop sends SIGTERM to the container, but SIGKILL only to the Docker client. The program must end on SIGTERM.");
            return;
        }
        self.set("exec", command.into_iter().chain(arguments).collect::<Vec<_>>());
        self.note(format!("The command runs on the worker, not in the image {image}. Install its programs there."));
        if let Some(folder) = container["workingDir"].as_str() {
            self.set("working_dir", folder);
        }
        self.set_limits(container);
    }

    fn set_env(&mut self, container: &Value) -> Map<String, Value> {
        let mut env = Map::new();
        for variable in container["env"].as_array().into_iter().flatten() {
            let name = variable["name"].as_str().unwrap_or_default().to_owned();
            let secret = &variable["valueFrom"]["secretKeyRef"];
            if let (Some(of), Some(key)) = (secret["name"].as_str(), secret["key"].as_str()) {
                let file = format!("{of}-{key}");
                self.note(format!(
                    "{name} comes from a secret. Put its value into the file `{file}` in the `--secrets-dir` of the workers."
                ));
                env.insert(name, json!({"secret": file}));
            } else if variable["valueFrom"].is_object() {
                self.note(format!("{name} is missing, because its value came from the Kubernetes cluster."));
            } else {
                let value = self.expand(variable["value"].as_str().unwrap_or_default(), &env);
                env.insert(name, value.into());
            }
        }
        if !env.is_empty() {
            self.set("env", env.clone());
        }
        env
    }

    /// Replaces `$(NAME)` by its value and `$$` by `$`, as Kubernetes does. A reference without a known value stays.
    fn expand(&mut self, text: &str, env: &Map<String, Value>) -> String {
        let (mut expanded, mut rest) = (String::new(), text);
        while let Some((before, after)) = rest.split_once('$') {
            expanded.push_str(before);
            let Some((name, behind)) = after.strip_prefix('(').and_then(|inside| inside.split_once(')')) else {
                expanded.push('$');
                rest = after.strip_prefix('$').unwrap_or(after);
                continue;
            };
            // Values that refer to each other can double in size at each step.
            match env.get(name).and_then(Value::as_str).filter(|value| expanded.len() + value.len() <= ENV_BYTES_MAX) {
                Some(value) => expanded.push_str(value),
                None => {
                    expanded.extend(["$(", name, ")"]);
                    if !name.contains(char::is_whitespace) {
                        self.note(format!("`$({name})` is not replaced. If it is a variable, use `command` with `${name}`."));
                    }
                }
            }
            rest = behind;
        }
        expanded + rest
    }

    fn set_limits(&mut self, container: &Value) {
        let limits = &container["resources"]["limits"];
        if let Some(cores) = cores(&limits["cpu"]) {
            self.set("cpu_max", cores);
        }
        if let Some(bytes) = bytes(&limits["memory"]) {
            self.set("memory_max_bytes", bytes);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const CRON_JOB: &str = "
apiVersion: batch/v1
kind: CronJob
metadata: {name: report, namespace: shop, labels: {team: ops}}
spec:
  schedule: '0 3 */2 * FRI'
  timeZone: Europe/Berlin
  suspend: true
  concurrencyPolicy: Forbid
  startingDeadlineSeconds: 600
  jobTemplate:
    spec:
      backoffLimit: 2
      activeDeadlineSeconds: 60
      template:
        spec:
          nodeSelector: {disk: ssd}
          volumes: [{name: a}]
          containers:
          - image: shop:1
            command: [report]
            args: [--day, today]
            workingDir: /srv
            env:
            - {name: A, value: '1'}
            - {name: PASSWORD, valueFrom: {secretKeyRef: {name: db, key: password}}}
            - {name: POD, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
            resources: {limits: {cpu: 500m, memory: 128Mi}}
";

    #[test]
    fn a_cron_job_keeps_its_rules() {
        let mut import = Import::default();
        read("f", &CRON_JOB.into(), "UTC", &mut import);
        let job = &import.jobs[0];
        assert_eq!(job.name, "shop/report");
        let expected = json!({
            "schedule": "0 3 1-31/2 * FRI", "time_zone": "Europe/Berlin", "is_enabled": false, "overlap": "queue_one", "catch_up": "last",
            "catch_up_window_s": 600, "retry": {"max_attempts": 3, "backoff_s": 10, "max_backoff_s": 360}, "timeout_s": 60,
            "exec": ["report", "--day", "today"], "working_dir": "/srv", "env": {"A": "1", "PASSWORD": {"secret": "db-password"}},
            "cpu_max": 0.5, "memory_max_bytes": 134_217_728, "labels": {"team": "ops"}, "worker_selector": {"disk": "ssd"},
        });
        assert_eq!(Value::Object(job.fields.clone()), expected);
        assert!(job.notes.iter().any(|note| note.contains("POD is missing")) && job.notes.iter().any(|note| note.contains("shop:1")));
        assert_eq!(import.lost.len(), 1, "the volumes: {:?}", import.lost);
    }

    #[test]
    fn a_list_can_have_several_cron_jobs_and_other_objects_are_reported() {
        let item = |name: &str| {
            json!({"kind": "CronJob", "metadata": {"name": name}, "spec": {"schedule": "@daily", "jobTemplate": {"spec": {"template": {"spec":
            {"containers": [{"image": "i", "args": ["x"]}]}}}}}})
        };
        let list = json!({"kind": "List", "items": [item("a"), {"kind": "Pod"}, item("b")]});
        let mut import = Import::default();
        read("f", &list.to_string().as_str().into(), "Asia/Tokyo", &mut import);
        assert_eq!((import.jobs.len(), import.lost.len()), (2, 1));
        assert_eq!(
            (&import.jobs[0].fields["exec"], &import.jobs[0].fields["time_zone"]),
            (&json!(["docker", "run", "--rm", "--init", "i", "x"]), &json!("Asia/Tokyo"))
        );
        assert_eq!(import.jobs[0].fields["retry"]["max_attempts"], 7, "six retries are the default there");
    }

    fn with_container(container: &Value) -> Carried {
        let spec = json!({"schedule": "@daily", "jobTemplate": {"spec": {"template": {"spec": {"containers": [container]}}}}});
        let mut import = Import::default();
        read("f", &json!({"kind": "CronJob", "spec": spec}).to_string().as_str().into(), "UTC", &mut import);
        import.jobs.remove(0)
    }

    #[test]
    fn references_to_variables_are_replaced_or_get_a_comment() {
        let secret = json!({"name": "S", "valueFrom": {"secretKeyRef": {"name": "a", "key": "b"}}});
        let env = json!([{"name": "A", "value": "/x"}, {"name": "B", "value": "$(A)/y $(C)"}, {"name": "C", "value": "c"}, secret]);
        let job = with_container(&json!({"image": "i", "args": ["$(A)$(C)", "$$(A) $A $", "$(S)"], "env": env}));
        assert_eq!(job.fields["env"]["B"], "/x/y $(C)", "only earlier variables count");
        assert_eq!(job.fields["exec"], json!(["docker", "run", "--rm", "--init", "i", "/xc", "$(A) $A $", "$(S)"]));
        assert_eq!(job.notes.iter().filter(|note| note.contains("is not replaced")).count(), 2, "{:?}", job.notes);
    }

    #[test]
    fn docker_gets_the_folder_and_the_limits_of_the_container() {
        let job = with_container(&json!({"image": "i", "workingDir": "/srv", "resources": {"limits": {"cpu": "500m", "memory": "8Mi"}}}));
        assert_eq!(job.fields["exec"], json!(["docker", "run", "--rm", "--init", "--workdir=/srv", "--cpus=0.5", "--memory=8388608", "i"]));
        assert!(!job.fields.contains_key("memory_max_bytes") && !job.fields.contains_key("cpu_max"));
    }
}
