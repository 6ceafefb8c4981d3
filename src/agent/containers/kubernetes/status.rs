//! The meaning of the status of a Pod. Only the job's container counts, because a sidecar keeps the Pod running. Pure.

use serde_json::Value;

use crate::containers::registry::{self, PullFailure};
use crate::containers::service::{Exited, Interruption, State};
use crate::runs::Limit;
use chrono_flow_model::UnixMs;
use chrono_flow_model::time::SECOND_MS;

/// The annotation with the name of the job's container. A webhook may put another one first.
pub const CONTAINER_ANNOTATION: &str = "chrono-flow/container";
/// The kubelet cuts the last message of a container to this size, and to its share of the size for all containers.
const MESSAGE_BYTES_MAX: usize = 4 * 1024;
const MESSAGES_BYTES_MAX: usize = 12 * 1024;
const QUOTED_CHARS_MAX: usize = 500;
/// The times of a node and the server have whole seconds, and come from two clocks.
const CLOCK_MARGIN_MS: i64 = 5_000;

pub fn items(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}

fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

fn time(value: &Value) -> Option<UnixMs> {
    text(value).parse().ok().filter(|at: &UnixMs| at.0 > 0)
}

/// The `reason` and the `message` of an object.
fn words(object: &Value) -> String {
    Vec::from_iter([text(&object["reason"]), text(&object["message"]).trim()].into_iter().filter(|part| !part.is_empty())).join(": ")
}

fn with<'a>(list: &'a Value, key: &str, wanted: &str) -> &'a Value {
    items(list).find(|item| item[key] == wanted).unwrap_or(&Value::Null)
}

pub fn own_name(pod: &Value) -> &str {
    pod["metadata"]["annotations"][CONTAINER_ANNOTATION].as_str().unwrap_or(text(&pod["spec"]["containers"][0]["name"]))
}

/// Whether a deleted Pod has outlived its grace. Then its node is dead or hangs, and waiting does not help.
pub fn is_overdue(pod: &Value, now: UnixMs) -> bool {
    const PATIENCE_MS: i64 = 30_000;
    time(&pod["metadata"]["deletionTimestamp"]).is_some_and(|grace_end| now > grace_end + PATIENCE_MS)
}

/// `last` is the Pod at the moment of its deletion, or null.
pub fn of_deleted(last: &Value) -> State {
    match of(last, &Value::Null) {
        _ if last.is_null() => State::Unknown("its Pod is missing, and no node has confirmed the end".into()),
        _ if last["spec"]["nodeName"].is_null() => State::NeverRan("its Pod was deleted before it had a node".into()),
        proof @ (State::Exited(_) | State::NeverRan(_) | State::Killed(_) | State::Removed(_)) => proof,
        _ => State::Unknown(format!("its Pod was deleted, and the node `{}` has not confirmed the end", text(&last["spec"]["nodeName"]))),
    }
}

pub fn of(pod: &Value, events: &Value) -> State {
    let status = &pod["status"];
    let own = with(&status["containerStatuses"], "name", own_name(pod));
    let end = &own["state"]["terminated"];
    let is_deleted = !pod["metadata"]["deletionTimestamp"].is_null();
    // The control plane also fails the Pods of a node that it has given up.
    let is_given_up = with(&status["conditions"], "type", "DisruptionTarget")["reason"] == "DeletionByPodGC";
    let has_existed = !own["containerID"].is_null() || !own["lastState"]["terminated"].is_null();
    if matches!(text(&end["reason"]), "StartError" | "ContainerCannotRun") {
        State::NeverRan(format!("can't start its container: {}", text(&end["message"])))
    } else if let Some(started_at) = time(&end["startedAt"]) {
        State::Exited(Box::new(exited(pod, own, started_at)))
    } else if status["phase"] == "Failed" && status["reason"] == "Evicted" && own["state"]["running"].is_null() {
        State::Killed(failure(pod))
    } else if !end.is_null() && has_existed {
        State::Removed(format!("{}, and its result is unknown", failure(pod)))
    } else if !end.is_null() || status["phase"] == "Failed" && own["state"]["running"].is_null() && !is_given_up {
        State::NeverRan(failure(pod))
    } else if is_deleted || is_given_up {
        State::Terminating(format!("its Pod is being deleted, and the node `{}` has not confirmed the end", text(&pod["spec"]["nodeName"])))
    } else if let Some(since) = time(&own["state"]["running"]["startedAt"]) {
        State::Running { since }
    } else {
        pending(pod, own, events)
    }
}

fn failure(pod: &Value) -> String {
    let status = &pod["status"];
    let disruption = with(&status["conditions"], "type", "DisruptionTarget");
    let code = |init: &Value| init["state"]["terminated"]["exitCode"].as_i64().filter(|code| *code != 0);
    let failed_init = items(&status["initContainerStatuses"]).find_map(|init| Some((init, code(init)?)));
    match failed_init {
        _ if !status["reason"].is_null() => format!("Kubernetes has ended its Pod ({})", words(status)),
        _ if disruption["status"] == "True" => format!("its Pod was evicted ({})", words(disruption)),
        _ if !pod["metadata"]["deletionTimestamp"].is_null() => "its Pod was deleted".into(),
        Some((init, code)) => {
            let last_words = String::from_iter(words(&init["state"]["terminated"]).chars().take(QUOTED_CHARS_MAX));
            format!("the init container `{}` of its Pod has failed with the exit code {code} ({last_words})", text(&init["name"]))
        }
        None => "its Pod has failed".into(),
    }
}

fn exited(pod: &Value, own: &Value, started_at: UnixMs) -> Exited {
    let end = &own["state"]["terminated"];
    let finished_at = time(&end["finishedAt"]).unwrap_or(started_at);
    let containers = ["containers", "initContainers", "ephemeralContainers"].iter().flat_map(|kind| items(&pod["spec"][kind])).count();
    let bytes_max = MESSAGE_BYTES_MAX.min(MESSAGES_BYTES_MAX / containers.max(1));
    let values = match text(&end["message"]) {
        cut if cut.len() >= bytes_max => Err(format!("Kubernetes passes on less than {bytes_max} bytes of it. Store large data elsewhere")),
        changed if changed.contains(char::REPLACEMENT_CHARACTER) => Err("it is not UTF-8".into()),
        whole => Ok(whole.into()),
    };
    Exited {
        code: end["exitCode"].as_i64().and_then(|code| code.try_into().ok()).unwrap_or(-1),
        started_at,
        finished_at,
        interruption: interruption(pod, end, finished_at),
        values,
        image_digest: text(&own["imageID"]).rsplit_once("sha256:").map(|(_, hash)| format!("sha256:{hash}")),
    }
}

fn interruption(pod: &Value, end: &Value, finished_at: UnixMs) -> Option<Interruption> {
    let status = &pod["status"];
    let ms = |seconds: &Value| seconds.as_i64().unwrap_or(0) * SECOND_MS;
    // With a sidecar, the Pod can be ended long after the job's container.
    let has_met = |at: Option<UnixMs>| at.is_some_and(|at| finished_at + CLOCK_MARGIN_MS >= at);
    let deleted_at = time(&pod["metadata"]["deletionTimestamp"]).map(|at| at - ms(&pod["metadata"]["deletionGracePeriodSeconds"]));
    // The deadline of 1 second is the worker's own request, whose cause it knows.
    let deadline_ms = Some(ms(&pod["spec"]["activeDeadlineSeconds"])).filter(|ms| *ms > 1000);
    let is_disrupted = with(&status["conditions"], "type", "DisruptionTarget")["status"] == "True";
    let limit = with(&pod["spec"]["containers"], "name", own_name(pod))["resources"]["limits"]["memory"].as_str();
    if end["reason"] == "OOMKilled" {
        let exceeded = limit.map(|limit| format!("{} or the limit of its Pod template ({limit})", Limit::Memory.error()));
        Some(Interruption::Memory(exceeded.unwrap_or_else(|| "its node ran out of memory, so the kernel killed it".into())))
    } else if status["reason"] == "DeadlineExceeded" {
        has_met(time(&status["startTime"]).zip(deadline_ms).map(|(at, ms)| at + ms)).then_some(Interruption::Deadline)
    } else if has_met(deleted_at) || is_disrupted || !status["reason"].is_null() {
        Some(Interruption::Outside(format!("{} while the command was running", failure(pod))))
    } else {
        Interruption::guess(end["exitCode"].as_i64()?, limit.is_some())
    }
}

fn pending(pod: &Value, own: &Value, events: &Value) -> State {
    let status = &pod["status"];
    if pod["spec"]["nodeName"].is_null() {
        let why = with(&status["conditions"], "type", "PodScheduled")["message"].as_str();
        return State::Pending(format!("its Pod has no node: {}", why.unwrap_or("the scheduler has not decided yet")));
    }
    let has_login = items(&pod["spec"]["imagePullSecrets"]).next().is_some();
    for container in items(&status["initContainerStatuses"]).chain([own]) {
        let waiting = &container["state"]["waiting"];
        let image = text(&container["image"]);
        let message = text(&waiting["message"]);
        return match text(&waiting["reason"]) {
            "" | "ContainerCreating" | "PodInitializing" => continue,
            "ErrImageNeverPull" => State::Hopeless(registry::not_on_machine(image)),
            "ErrImagePull" | "ImagePullBackOff" => match registry::explain(image, has_login, message) {
                PullFailure::Final(_) if has_login && lacked_login(pod, events) => {
                    State::Pending(format!("the node could not read the login for the image `{image}`, and tries again: {message}"))
                }
                PullFailure::Final(why) => State::Hopeless(why),
                PullFailure::Passing(why) => State::Pending(why),
            },
            reason if reason == "InvalidImageName" || message.contains("runAsNonRoot") || message.contains("no command specified") => {
                State::Hopeless(format!("can't start its container: {message}"))
            }
            _ => State::Pending(format!("its Pod is pending: {}", words(waiting))),
        };
    }
    let node = text(&pod["spec"]["nodeName"]);
    let initialising = items(&status["initContainerStatuses"]).filter(|init| !init["state"]["running"].is_null()).last();
    State::Pending(match (latest(events), initialising) {
        (Some(event), _) if event["reason"] == "Pulling" => {
            let image = text(&event["message"]).split('"').nth(1).unwrap_or_default();
            format!("pulling the image `{image}` on the node `{node}`, since {}", text(&event["lastTimestamp"]))
        }
        (Some(event), _) if event["type"] == "Warning" => format!("its Pod is pending: {}", words(event)),
        (_, Some(init)) => format!("its Pod waits for the init container `{}`", text(&init["name"])),
        _ => format!("its Pod is starting on the node `{node}`"),
    })
}

/// Whether each failed pull may have lacked the login. A busy kubelet that can't read the Secret of a Pod in time pulls without it.
fn lacked_login(pod: &Value, events: &Value) -> bool {
    let count = |reason: &str, words: &str| -> u64 {
        let fitting = items(&events["items"]).filter(|event| event["reason"] == reason && text(&event["message"]).contains(words));
        fitting.map(|event| event["count"].as_u64().unwrap_or(1)).fold(0, u64::saturating_add)
    };
    count("FailedToRetrieveImagePullSecret", text(&pod["metadata"]["name"])) >= count("Failed", "Failed to pull image").max(1)
}

/// The list has the order in which the events first happened.
pub fn latest(events: &Value) -> Option<&Value> {
    items(&events["items"]).max_by_key(|event| time(&event["lastTimestamp"]))
}

/// Whether the kubelet is pulling an image, and has never had that of the job's container.
pub fn is_before_own_pull_ends(pod: &Value, events: &Value) -> bool {
    let own = format!("spec.containers{{{}}}", own_name(pod));
    let mut of_own = items(&events["items"]).filter(|event| event["involvedObject"]["fieldPath"] == own.as_str());
    let has_had_image = of_own.any(|event| matches!(text(&event["reason"]), "Pulled" | "Created" | "Started"));
    !has_had_image && latest(events).is_some_and(|event| event["reason"] == "Pulling")
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_refusal_is_final_only_if_the_node_had_the_login() {
        let pod = json!({"metadata": {"name": "run-1"}, "spec": {"nodeName": "n", "imagePullSecrets": [{"name": "run-1"}]}});
        let own = json!({"image": "a", "state": {"waiting": {"reason": "ErrImagePull", "message": "401 Unauthorized"}}});
        for (unread, failed_pulls, is_final) in [("run-1", 1, false), ("run-1", 2, true), ("of-template", 1, true)] {
            let events = json!({"items": [
                {"reason": "FailedToRetrieveImagePullSecret", "message": format!("Unable to retrieve some image pull secrets ({unread})")},
                {"reason": "Failed", "message": "Failed to pull image", "count": failed_pulls},
            ]});
            assert_eq!(matches!(pending(&pod, &own, &events), State::Hopeless(_)), is_final, "{events}");
        }
        assert!(matches!(pending(&pod, &own, &Value::Null), State::Hopeless(_)));
    }
}
