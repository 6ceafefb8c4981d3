//! The likely mistakes in grants, targets and hooks.

use url::Url;

use chrono_flow_model::text::shell::quoted;
use chrono_flow_model::{Code, EnvValue, Target, TargetKind, Warning};

const TOPIC_BYTES_MAX: usize = 64;

/// For a folder that has no jobs, and the name of one.
pub fn grant_on_job(folder: &str) -> Warning {
    let text = format!("`{folder}` is a job, and a role on the folder `{folder}` does not cover it.");
    let remedy = format!("Give the role on the job with `job` in place of `folder`, as in `--job {}`.", quoted(folder));
    Code::GrantOnJob.warn(text, remedy).at("grants")
}

/// For a job that is renamed or deleted.
pub fn target_broken(target: Option<&str>, job: &str) -> Warning {
    let target = target.map_or("A target".to_owned(), |name| format!("The target `{name}`"));
    let text = format!("{target} starts the job `{job}`. Without a job of this name, its alarms reach nobody.");
    Code::TargetBroken.warn(text, "Change the `job` of the target. Its messages wait for a day.")
}

/// For a job that is deleted, or moves out of the reach of its hook.
pub fn hook_broken(hook: &str) -> Warning {
    let text = format!("The hook `{hook}` loses its job, and refuses all calls with 409. A sender may not try again.");
    Code::HookBroken.warn(text, "Give it a job with `chrono-flow hook set HOOK --job JOB`, or delete it.")
}

pub fn of_target(target: &Target) -> Option<Warning> {
    no_topic(target).or_else(|| shared_check(target))
}

/// It needs the target with its secrets.
pub fn no_topic(target: &Target) -> Option<Warning> {
    let (TargetKind::Ntfy, Some(EnvValue::Text(url))) = (target.kind, &target.url) else { return None };
    let url = Url::parse(url).ok()?;
    let topic = url.path().trim_end_matches('/').rsplit('/').next()?;
    let is_valid = (1..=TOPIC_BYTES_MAX).contains(&topic.len()) && topic.chars().all(|c| c.is_ascii_alphanumeric() || "-_".contains(c));
    let remedy = format!("End it with up to {TOPIC_BYTES_MAX} letters, digits, `-` and `_`, as in `https://ntfy.sh/my-topic`.");
    (!is_valid).then(|| Code::NoTopic.warn("The `url` has no valid topic, so no message arrives.", remedy).at("url"))
}

fn shared_check(target: &Target) -> Option<Warning> {
    let mut teams = target.folders.iter().map(|folder| folder.split('/').next());
    let who = match teams.next() {
        _ if target.kind != TargetKind::Healthchecks => return None,
        None => "any folder",
        Some(first) if teams.any(|other| other != first) => "several top folders",
        Some(_) => return None,
    };
    let text = format!("Jobs of {who} can name this target. The success of another team's job would ping the check, and hide a dead job.");
    Some(Code::SharedCheck.warn(text, "Set `folders` to the folder of the job that it watches.").at("folders"))
}
