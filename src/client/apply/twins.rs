//! Finds the new jobs of a plan that do the work of a job which stays, as after a rename in a file without `--prune`.

use std::collections::HashMap;

use serde::Deserialize;
use serde_json::Value;

use crate::api::Api;
use chrono_flow_api::parameters::{FOLDER, LIMIT};
use chrono_flow_api::views::escape::encode;
use chrono_flow_documents::plan::Changes;
use chrono_flow_model::input::tree::FilePosition;
use chrono_flow_model::jobs::folder::split;
use chrono_flow_model::{Code, JobSpec, Warning, limits};

/// A plan with more new jobs is an import, and no rename. Each costs at most one request.
const CREATED_MAX: usize = 20;

pub fn warnings(api: &Api, plan: &Changes) -> Vec<(FilePosition, Warning)> {
    let created = Vec::from_iter(plan.steps.iter().filter(|step| step.creates_job()));
    if created.len() > CREATED_MAX {
        return Vec::new();
    }
    let is_planned = |name: &str| plan.accepted.iter().any(|it| it.name == name) || plan.steps.iter().any(|step| step.name == name);
    let mut folders = HashMap::new();
    let mut found = Vec::new();
    for (place, new) in created.into_iter().filter_map(|step| step.place.clone().zip(step.job())).filter(|(_, new)| starts_by_itself(new)) {
        let folder = split(&new.name).0;
        let others: &Vec<JobSpec> = folders.entry(folder.to_owned()).or_insert_with(|| jobs_in(api, folder));
        let Some(old) = others.iter().find(|old| does_same_work(old, &new) && !is_planned(&old.name)) else { continue };
        let text = format!("job `{}`: It has the command and the times of `{}`, which stays. Both do the work.", new.name, old.name);
        let warning = Code::LooksRenamed.warn(text, "For a rename, do this before you apply: chrono-flow job edit JOB --name NAME");
        found.extend((!warning.is_among(&new.ignore_warnings)).then_some((place, warning)));
    }
    found
}

fn starts_by_itself(job: &JobSpec) -> bool {
    job.is_enabled && (job.schedule.is_some() || job.at.is_some() || !job.after.is_empty())
}

fn does_same_work(old: &JobSpec, new: &JobSpec) -> bool {
    let action = |it: &JobSpec| (it.command.clone(), it.exec.clone(), it.http.clone(), it.container.clone());
    let inputs = |it: &JobSpec| (it.env.clone(), it.parameters.clone(), it.worker_selector.clone(), it.stdin.clone());
    let place = |it: &JobSpec| (it.working_dir.clone(), it.user.clone());
    let days = |it: &JobSpec| (it.calendar.clone(), it.business_days.clone(), it.when_closed, it.at, it.starts_at, it.ends_at);
    let times = |it: &JobSpec| (it.schedule.clone(), it.time_zone.clone(), it.after.clone());
    let is_same_work = action(old) == action(new) && inputs(old) == inputs(new) && place(old) == place(new);
    old.is_enabled && is_same_work && times(old) == times(new) && days(old) == days(new)
}

/// The first page of the jobs directly in a folder. It is only for a warning, so an error counts as none.
fn jobs_in(api: &Api, folder: &str) -> Vec<JobSpec> {
    let within = if folder.is_empty() { String::new() } else { format!("&{FOLDER}={}", encode(folder)) };
    let page = api.get(format!("/jobs?{LIMIT}={}{within}", limits::PAGE_ROWS_MAX)).and_then(|page| page.read::<Vec<Value>>());
    page.iter().flatten().filter_map(|job| JobSpec::deserialize(job).ok()).filter(|job| split(&job.name).0 == folder).collect()
}
