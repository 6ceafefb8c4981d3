//! The likely mistakes in grants and targets.

use chrono_flow_model::text::shell::quoted;
use chrono_flow_model::{Code, Target, TargetKind, Warning};

/// For a folder that has no jobs, and the name of one.
pub fn grant_on_job(folder: &str) -> Warning {
    let text = format!("`{folder}` is a job, and a role on the folder `{folder}` does not cover it.");
    let remedy = format!("Give the role on the job with `job` in place of `folder`, as in `--job {}`.", quoted(folder));
    Code::GrantOnJob.warn(text, remedy).at("grants")
}

pub fn of_target(target: &Target) -> Option<Warning> {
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
