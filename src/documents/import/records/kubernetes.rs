//! Imports CronJobs of Kubernetes: from manifests, or from the lists that kubectl and the API return.

use serde_json::json;

use super::reader::{Node, Reader};
use super::{go, job, pod, pod_template};
use crate::import::carried::{Carried, Import};
use chrono_flow_model::input::encoding::Text;
use chrono_flow_model::limits;
use chrono_flow_model::schedule::names_zone;

const BACKOFF_LIMIT_DEFAULT: u64 = 6;
/// The fields in `metadata` that the cluster keeps for itself.
const BOOKKEEPING: &[&str] = &[
    "creationTimestamp",
    "deletionGracePeriodSeconds",
    "finalizers",
    "generation",
    "managedFields",
    "ownerReferences",
    "resourceVersion",
    "selfLink",
    "uid",
];
/// The prefixes of annotations in which deployment tools keep their state.
const TOOLS: &[&str] = &[
    "kubectl.kubernetes.io/",
    "meta.helm.sh/",
    "helm.sh/",
    "argocd.argoproj.io/",
    "kustomize.toolkit.fluxcd.io/",
    "config.kubernetes.io/",
    "checksum/",
];

#[derive(Clone, Copy)]
struct Options<'a> {
    zone: &'a str,
    /// The jobs run as Pods, and not as commands of a worker.
    has_pods: bool,
}

pub fn read(path: &str, text: &Text, zone: &str, import: &mut Import) {
    read_with(path, text, Options { zone, has_pods: false }, import);
}

pub fn read_as_pods(path: &str, text: &Text, zone: &str, import: &mut Import) {
    read_with(path, text, Options { zone, has_pods: true }, import);
}

fn read_with(path: &str, text: &Text, options: Options, import: &mut Import) {
    let reader = Reader::of(text);
    job::for_documents(path, text, import, |place, document, import| {
        let reading = reader.read(document, |object| object_or_list(place, object, None, options, import));
        job::add(place, reading, import);
    });
}

/// `listed` is the kind of the items in the list around the object. The API leaves it out of the items.
fn object_or_list(place: &str, object: &Node, listed: Option<&str>, options: Options, import: &mut Import) -> Option<Carried> {
    let (kind, items) = (object.get("kind"), object.get("items"));
    object.dismiss_keys(&["apiVersion"]);
    let kind = match listed.or(items.is_list().then_some("List")) {
        Some(implied) if kind.is_empty() => implied.to_owned(),
        _ => kind.required().text()?,
    };
    let lowercase = kind.to_ascii_lowercase();
    if lowercase == "cronjob" {
        return Some(cron_job(place, object, options));
    }
    if !matches!(lowercase.as_str(), "list" | "cronjoblist") {
        let name = object.cosmetic().get("metadata").get("name");
        let name = job::name(&name).map(|name| format!(" {name}")).unwrap_or_default();
        object.warn(format!("{kind}{name} is skipped, because it is not a CronJob"));
        return None;
    }
    if !object.get("metadata").get("continue").is_empty() {
        object.get("metadata").get("continue").refuse::<()>("the list is only one page. Get it without `limit`");
    }
    object.dismiss_keys(&["metadata"]);
    let listed = (lowercase == "cronjoblist").then_some("CronJob");
    for (index, item) in items.required().items().iter().enumerate() {
        let reading = item.record(|item| object_or_list(place, item, listed, options, import));
        job::add(&format!("{place}: items[{index}]"), reading, import);
    }
    None
}

fn cron_job(place: &str, object: &Node, options: Options) -> Carried {
    let (metadata, spec) = (object.get("metadata"), object.get("spec"));
    let generated = job::name(&metadata.get("generateName")).map(|name| name.trim_end_matches('-').to_owned());
    let name = job::name(&metadata.get("name")).or(generated).unwrap_or_else(|| "job".to_owned());
    let namespace = job::name(&metadata.get("namespace"));
    let name = namespace.as_ref().map_or(name.clone(), |namespace| format!("{namespace}/{name}"));
    let mut job = Carried::new(format!("{place}: CronJob {name}"), name);
    object.dismiss_keys(&["status"]);
    set_metadata(&mut job, &metadata);
    set_schedule(&mut job, &spec, options.zone);
    set_missed_runs(&mut job, &spec);
    let (template, work) = (spec.get("jobTemplate"), spec.get("jobTemplate").get("spec"));
    set_attempts(&mut job, &work);
    let mut unused = vec![template.get("metadata")];
    if options.has_pods {
        pod_template::set(&mut job, &work.get("template"), namespace);
    } else {
        pod::set(&mut job, &work.get("template").get("spec"));
        unused.push(work.get("template").get("metadata"));
    }
    for metadata in unused {
        // These name and select the objects of a run, which don't exist here.
        metadata.cosmetic().dismiss_keys(&["name", "namespace", "labels", "creationTimestamp"]);
        set_annotations(&mut job, &metadata);
    }
    job
}

fn set_metadata(job: &mut Carried, metadata: &Node) {
    metadata.dismiss_keys(BOOKKEEPING);
    if metadata.get("deletionTimestamp").text().is_some() {
        job::pause(job, "Kubernetes is deleting the CronJob");
    }
    for (name, value) in metadata.get("labels").cosmetic().entries() {
        job::label(job, name, &value);
    }
    set_annotations(job, metadata);
}

fn set_annotations(job: &mut Carried, metadata: &Node) {
    for (name, value) in metadata.get("annotations").cosmetic().entries() {
        if name.rsplit('/').next() == Some("description") && !job.fields.contains_key("description") {
            job::describe(job, &value);
        } else if TOOLS.iter().any(|prefix| name.starts_with(prefix)) {
            value.dismiss();
        }
    }
}

fn set_schedule(job: &mut Carried, spec: &Node, zone: &str) {
    let (schedule, time_zone) = (spec.get("schedule"), spec.get("timeZone"));
    let named = time_zone.text();
    let Some(text) = schedule.required().text() else { return };
    if names_zone(&text) && named.is_some() {
        time_zone.warn("it is not converted, because the time zone in `schedule` wins");
    }
    if let Err(why) = go::set_schedule(job, &text, 5, named.as_deref().unwrap_or(zone)) {
        schedule.refuse::<()>(why);
    }
    if spec.get("suspend").flag() == Some(true) {
        job.set("is_enabled", false);
    }
}

fn set_missed_runs(job: &mut Carried, spec: &Node) {
    spec.dismiss_keys(&["successfulJobsHistoryLimit", "failedJobsHistoryLimit"]);
    match spec.get("concurrencyPolicy").word(&["Allow", "Forbid", "Replace"]) {
        Some("Forbid") => {
            job.set("overlap", "queue_one");
            job.note("With `Forbid`, a missed run starts when the previous one has ended. `queue_one` does the same, and `skip` drops it.");
        }
        Some("Replace") => job.set("overlap", "replace"),
        _ => {}
    }
    job.set("catch_up", "last");
    // Without a deadline, a missed run starts even after a long time.
    let deadline = spec.get("startingDeadlineSeconds").count().unwrap_or(limits::CATCH_UP_WINDOW_S_MAX.into());
    job.set_at_most("catch_up_window_s", deadline, limits::CATCH_UP_WINDOW_S_MAX);
    if deadline < limits::START_DEADLINE_S_DEFAULT.into() {
        job.set("start_deadline_s", deadline.max(1));
    }
}

/// Converts the `spec` of the Job that each run creates.
fn set_attempts(job: &mut Carried, work: &Node) {
    work.dismiss_keys(&["ttlSecondsAfterFinished", "podReplacementPolicy"]);
    work.get("completionMode").dismiss_if("NonIndexed");
    work.get("manualSelector").dismiss_if("false");
    work.get("podFailurePolicy").lose("Every failure is retried. To accept an exit code, set `success_exit_codes`");
    let attempts = job.attempts(work.get("backoffLimit").count().unwrap_or(BACKOFF_LIMIT_DEFAULT));
    if attempts > 1 {
        job.set("retry", json!({"max_attempts": attempts, "backoff_s": 10, "max_backoff_s": 360}));
    }
    if let Some(deadline) = work.get("activeDeadlineSeconds").count() {
        job::limit_time(job, deadline);
        job.note("`activeDeadlineSeconds` of the Job limits all attempts together. `timeout_s` limits each attempt.");
    }
    if work.get("suspend").flag() == Some(true) {
        job::pause(job, "its Jobs are suspended");
    }
    for name in ["parallelism", "completions"] {
        match work.get(name).count() {
            Some(0) => job::pause(job, &format!("`{name}` is 0")),
            Some(2..) => work.get(name).warn("it is not converted. A run is one command"),
            _ => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::Value;

    use super::super::tests::samples::{self, CRON_JOB, POD, changed, messages, only};
    use super::*;

    fn imported(document: &Value) -> Import {
        samples::import(read, &document.to_string())
    }

    fn with(pointer: &str, value: Value) -> Import {
        imported(&changed(CRON_JOB, pointer, value))
    }

    #[test]
    fn the_output_of_kubectl_keeps_its_rules_without_warnings() {
        let import = samples::import(read, &format!(r#"{{"kind": "List", "metadata": {{"resourceVersion": ""}}, "items": [{CRON_JOB}]}}"#));
        let expected = json!({
            "schedule": "0 3 1-31/2 * FRI", "time_zone": "Europe/Berlin", "overlap": "queue_one", "catch_up": "last",
            "catch_up_window_s": 600, "retry": {"max_attempts": 3, "backoff_s": 10, "max_backoff_s": 360}, "timeout_s": 60,
            "kill_grace_s": 45, "exec": ["report", "--day", "today"], "working_dir": "/srv", "description": "Sales of the day",
            "env": {"A": "1", "PASSWORD": {"secret": "db-password"}}, "cpu_max": 0.5, "memory_max_bytes": 134_217_728,
            "labels": {"team": "ops"}, "worker_selector": {"disk": "ssd"},
        });
        assert_eq!((import.jobs[0].name.as_str(), only(&import), messages(&import)), ("shop/report", expected, String::new()));
    }

    #[test]
    fn a_cron_job_that_starts_nothing_is_paused() {
        for (pointer, value) in [
            ("/spec/suspend", json!("yes")),
            ("/spec/jobTemplate/spec/suspend", json!(true)),
            ("/spec/jobTemplate/spec/parallelism", json!(0)),
            ("/metadata/deletionTimestamp", json!("2026-01-01T00:00:00Z")),
        ] {
            assert_eq!(only(&with(pointer, value))["is_enabled"], false, "{pointer}");
        }
        assert!(with("/spec/suspend", json!("maybe")).jobs.is_empty());
    }

    #[test]
    fn items_get_their_kind_from_the_list_and_other_objects_are_reported() {
        let item = changed(CRON_JOB, "/kind", Value::Null);
        let import = imported(&json!({"kind": "CronJobList", "items": [item, {"kind": "Pod", "metadata": {"name": "p"}, "spec": 1}]}));
        assert_eq!((import.jobs.len(), messages(&import).as_str()), (1, "Pod p is skipped, because it is not a CronJob\n"));
        for list in [json!({"kind": "List", "items": [item]}), json!({"kind": "List", "items": []}), json!({"kind": "List", "items": [1]})]
        {
            assert_eq!(imported(&list).failed.len(), 1, "{list}");
        }
        assert!(messages(&imported(&json!({"kind": "CronJobList", "metadata": {"continue": "x"}, "items": [item]}))).contains("one page"));
    }

    #[test]
    fn a_label_that_does_not_fit_does_not_cost_the_job() {
        let import = with("/metadata/labels", json!({format!("{}.example/team", "a".repeat(60)): "x", "b": "1\n2", "c": 3}));
        assert_eq!((&only(&import)["labels"], import.lost.len()), (&json!({"team": "x", "c": "3"}), 2));
    }

    #[test]
    fn a_pod_without_a_program_fails() {
        for containers in [json!([]), json!([{"name": "a"}]), json!([{"image": "--privileged"}])] {
            assert!(with(&format!("{POD}/containers"), containers).failed[0].1.contains("containers"));
        }
    }

    #[test]
    fn references_to_variables_are_replaced_or_reported() {
        let secret = json!({"name": "S", "valueFrom": {"secretKeyRef": {"name": "a", "key": "b"}}});
        let env = json!([{"name": "A", "value": 80}, {"name": "B", "value": "$(A)/y $(C)"}, {"name": "C", "value": "c"}, secret]);
        let command = json!(["$(A)$(C)", "$$(A) $A $", "$(S)", "$(date) $($$", ""]);
        let import = with(&format!("{POD}/containers"), json!([{"command": command, "env": env}]));
        assert_eq!(only(&import)["env"]["B"], "80/y $(C)", "only earlier variables count");
        assert_eq!(only(&import)["exec"], json!(["80c", "$(A) $A $", "$(S)", "$(date) $($", ""]));
        assert!(import.lost.len() == 2 && messages(&import).contains("command[2]`: `$(S)`"), "{:?}", import.lost);
    }

    #[test]
    fn variables_that_double_at_each_step_fail() {
        let doubled = std::iter::repeat_n(json!({"name": "A", "value": "$(A)$(A)"}), 60);
        let env: Value = std::iter::once(json!({"name": "A", "value": "x"})).chain(doubled).collect();
        assert!(with(&format!("{POD}/containers/0/env"), env).failed[0].1.contains("too large"));
    }

    #[test]
    fn docker_gets_the_settings_of_a_container_without_a_command() {
        let job = only(&with(&format!("{POD}/containers/0/command"), Value::Null));
        let exec = "docker run --rm --init --workdir=/srv --cpus=0.5 --memory=134217728 --env=A --env=PASSWORD shop:1 --day today";
        assert_eq!(job["exec"], exec.split(' ').collect::<Value>());
        assert!(job["memory_max_bytes"].is_null() && job["cpu_max"].is_null() && job["working_dir"].is_null());
    }

    #[test]
    fn a_suggested_command_is_quoted() {
        let import = with(&format!("{POD}/nodeSelector"), json!({"a": "$(x); 'b'"}));
        assert!(import.jobs[0].notes.concat().contains(r"`--label 'a=$(x); '\''b'\'''`"), "{:?}", import.jobs[0].notes);
    }
}
